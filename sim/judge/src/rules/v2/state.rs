//! State of the v2 model, and the effect of an authorised call on it.

use super::auth::{V2AuthState, V2PathAccess};
use super::auth_history::V2AuthHistory;
use super::call::{V2Call, V2Response};
use super::keys::V2Keys;
use super::refusal::V2Refusal;
use super::request::V2Request;
use crate::text::Text;
use std::sync::Arc;

/// Complete state of the v2 API between two calls. States share their unchanged parts, because the search copies a
/// state in every step.
#[derive(Clone, Debug, Default, PartialEq, Hash)]
pub(super) struct V2State {
    pub(super) auth: Arc<V2AuthState>,
    pub(super) keys: Arc<V2Keys>,
    /// Earlier states of the users and roles, which a lagging member may still be using. This is filled in only while
    /// the checker looks for the cause of a violation, and is empty otherwise.
    pub(super) auth_history: V2AuthHistory,
}

impl V2State {
    /// Returns whether the user who makes `call` has the permission for it.
    pub(super) fn permits(&self, call: &V2Call) -> bool {
        match &call.request {
            V2Request::Get(scope) | V2Request::Delete(scope) if self.keys.is_key(&scope.path) => {
                let access = self.auth.access_of(call);
                self.auth
                    .path_access(&access, scope, call.request.is_read())
                    == V2PathAccess::Full
            }
            _ => self.auth.permits(call),
        }
    }

    /// Executes a request on this state and returns the response.
    ///
    /// # Errors
    /// Fails if the request is invalid in this state. The state may then be partly changed, so the caller must discard
    /// it.
    pub(super) fn execute(&mut self, request: &V2Request) -> Result<V2Response, V2Refusal> {
        match request {
            V2Request::Put(scope, value) => {
                Arc::make_mut(&mut self.keys).put(&scope.path, value.as_ref())?
            }
            V2Request::Delete(scope) => Arc::make_mut(&mut self.keys).delete(scope)?,
            V2Request::Get(scope) => {
                self.keys.check_exists(&scope.path)?;
                if self.keys.is_key(&scope.path) {
                    let value = self.keys.value(&scope.path).cloned();
                    return Ok(value.map_or(V2Response::UnreturnedValue, V2Response::Value));
                }
            }
            _ if request.is_read() => self.auth.check_readable(request)?,
            _ => Arc::make_mut(&mut self.auth).change(request)?,
        }
        Ok(V2Response::Done)
    }

    /// Returns the sorted contents of the response to `call`, which has succeeded and left this state.
    pub(super) fn contents(&self, call: &V2Call) -> Vec<String> {
        let mut contents = match &call.request {
            V2Request::Get(scope) => {
                let access = self.auth.access_of(call);
                self.keys.listing(scope, |entry| {
                    self.auth.path_access(&access, entry, true) != V2PathAccess::None
                })
            }
            request => self.auth.contents(request),
        };
        contents.sort();
        contents
    }

    /// Returns whether the permitted watch `call` may report `value`. That is any current or earlier value of a watched
    /// key, except of a plain key that the caller may access only as a directory. From the start, it is the first value.
    pub(super) fn watch_may_report(&self, call: &V2Call, value: &Text) -> bool {
        call.request.scope().is_some_and(|scope| {
            let access = self
                .auth
                .path_access(&self.auth.access_of(call), scope, true);
            let mut keys = self.keys.keys_written_with(scope, value);
            keys.any(|key| access == V2PathAccess::Full || *key != scope.path)
                && (!scope.from_start || self.keys.first_value(&scope.path) == Some(value))
        })
    }

    /// Adds the auth state `before` to `auth_history`, if `call` changed the auth state. `self` must be the state after
    /// the call.
    pub(super) fn record_auth_change(&mut self, before: &V2State, call: &V2Call) {
        if let Some(context) = &call.context
            && self.auth != before.auth
        {
            self.auth_history.add(&before.auth, &self.auth, context);
        }
    }
}
