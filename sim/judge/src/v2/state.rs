//! State of the v2 model, and the effect of an authorised call on it.

use super::auth::{V2AuthState, V2Role};
use super::auth_history::V2AuthHistory;
use super::call::{V2Call, V2Response};
use crate::record::V2Ask;
use crate::text::Text;
use std::collections::{BTreeMap, BTreeSet};

/// Complete state of the v2 API between two calls.
#[derive(Clone, Debug, Default, PartialEq, Hash)]
pub(super) struct V2State {
    pub(super) auth: V2AuthState,
    /// All values that each key has had, newest last. Older values are kept because a watch may return them.
    pub(super) keys: BTreeMap<Text, Vec<Text>>,
    /// Earlier states of the users and roles, which a lagging member may still be using. This is filled in only while
    /// the checker looks for the cause of a violation, and is empty otherwise.
    pub(super) auth_history: V2AuthHistory,
}

impl V2State {
    /// Executes a request on this state and returns the response.
    ///
    /// Returns `None` if the request is invalid in this state. The state may then be partly changed, so the caller must
    /// discard it.
    pub(super) fn execute(&mut self, request: &V2Ask) -> Option<V2Response> {
        match request {
            V2Ask::Put { key, value } => {
                self.keys
                    .entry(key.clone())
                    .or_default()
                    .push(value.clone());
            }
            V2Ask::Get { key, .. } => {
                let newest = self.keys.get(key)?.last()?;
                return Some(V2Response::Value(newest.clone()));
            }
            V2Ask::Watch { .. } => {}
            V2Ask::Enable {} => {
                let auth = &mut self.auth;
                let is_valid = !auth.enabled && auth.users.contains_key("root");
                is_valid.then_some(())?;
                auth.enabled = true;
                let all = || BTreeSet::from(["/*".into()]);
                let everything = V2Role {
                    read: all(),
                    write: all(),
                };
                auth.roles.entry("guest".into()).or_insert(everything);
            }
            V2Ask::Disable {} => {
                self.auth.enabled.then_some(())?;
                self.auth.enabled = false;
            }
            V2Ask::User { .. }
            | V2Ask::UserDelete { .. }
            | V2Ask::Grant { .. }
            | V2Ask::Revoke { .. } => self.auth.change_user(request)?,
            V2Ask::Role { .. }
            | V2Ask::RoleDelete { .. }
            | V2Ask::Allow { .. }
            | V2Ask::Forbid { .. } => self.auth.change_role(request)?,
        }
        Some(V2Response::Done)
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
