//! Everything that the v2 API keeps, and what a permitted call makes of it.

use super::auth::{Auth, Role};
use super::call::{Answer, Call};
use super::past::Past;
use crate::record::V2Ask;
use crate::text::Text;
use std::collections::{BTreeMap, BTreeSet};

/// Everything, between two calls.
#[derive(Clone, Debug, Default, PartialEq, Hash)]
pub(super) struct State {
    pub(super) auth: Auth,
    /// Every value that a key has had, the newest last. Whoever watches is told of older ones, too.
    pub(super) keys: BTreeMap<Text, Vec<Text>>,
    /// What some members may still believe; empty as long as nothing is forgiven.
    pub(super) past: Past,
}

impl State {
    /// Does what is asked; `None` if it makes no sense, and then nothing counts that was done.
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

    /// Keeps how users and roles were before a call, if it has changed them.
    pub(super) fn remember(&mut self, before: &State, call: &Call) {
        if let Some(seen) = &call.seen
            && self.auth != before.auth
        {
            self.past.add(&before.auth, &self.auth, seen);
        }
    }
}
