//! State of the v2 model, and the effect of an authorised call on it.

use super::auth::{Auth, Role};
use super::call::{Answer, Call};
use super::past::Past;
use crate::record::V2Ask;
use crate::text::Text;
use std::collections::{BTreeMap, BTreeSet};

/// Complete state of the v2 API between two calls.
#[derive(Clone, Debug, Default, PartialEq, Hash)]
pub(super) struct State {
    pub(super) auth: Auth,
    /// All values that each key has had, newest last. Older values are kept because a watch may return them.
    pub(super) keys: BTreeMap<Text, Vec<Text>>,
    /// Earlier auth states that stale members may still hold. Empty unless anomalies are tolerated.
    pub(super) past: Past,
}

impl State {
    /// Executes a request. Returns `None` if it is invalid in this state; the caller must then discard the state, which
    /// may be partly changed.
    pub(super) fn carry_out(&mut self, ask: &V2Ask) -> Option<Answer> {
        match ask {
            V2Ask::Put { key, value } => {
                self.keys
                    .entry(key.clone())
                    .or_default()
                    .push(value.clone());
            }
            V2Ask::Get { key, .. } => {
                let newest = self.keys.get(key)?.last()?;
                return Some(Answer::Value(newest.clone()));
            }
            V2Ask::Watch { .. } => {}
            V2Ask::Enable {} => {
                let auth = &mut self.auth;
                let can = !auth.enabled && auth.users.contains_key("root");
                can.then_some(())?;
                auth.enabled = true;
                let all = || BTreeSet::from(["/*".into()]);
                let everything = Role {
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
            | V2Ask::Revoke { .. } => self.auth.change_user(ask)?,
            V2Ask::Role { .. }
            | V2Ask::RoleDelete { .. }
            | V2Ask::Allow { .. }
            | V2Ask::Forbid { .. } => self.auth.change_role(ask)?,
        }
        Some(Answer::Done)
    }

    /// Records the auth state from before a call, if the call changed it.
    pub(super) fn remember(&mut self, before: &State, call: &Call) {
        if let Some(seen) = &call.seen
            && self.auth != before.auth
        {
            self.past.add(&before.auth, &self.auth, seen);
        }
    }
}
