//! Answers questions about states of the v2 API that no history has had.

use super::auth::{V2AuthState, V2User};
use super::model_call;
use super::state::V2State;
use crate::model::Refusal;
use crate::record::{Grant, GrantKind, Op};
use std::collections::BTreeSet;

/// The users, roles and keys of the v2 API.
#[derive(Clone, Default)]
pub(crate) struct V2Replay(V2State);

impl V2Replay {
    /// Whether `op` is permitted if only its `user` exists, with its password and `roles`, and the roles have `grants`.
    pub(crate) fn permits<'r>(
        user: Option<&str>,
        roles: impl Iterator<Item = &'r str>,
        grants: impl Iterator<Item = (&'r str, Grant)>,
        op: &Op,
    ) -> bool {
        let Some(mut call) = model_call(op, &BTreeSet::new()) else {
            return false;
        };
        call.certificate = user.map(Into::into);
        let account = V2User {
            password: call.password.clone(),
            roles: roles.map(Into::into).collect(),
        };
        let mut auth = V2AuthState {
            enabled: true,
            users: user
                .map(|name| (name.into(), account))
                .into_iter()
                .collect(),
            ..V2AuthState::default()
        };
        for (role, grant) in grants {
            let role = auth.roles.entry(role.into()).or_default();
            match grant.kind {
                GrantKind::Read => role.read.insert(grant.key),
                _ => role.write.insert(grant.key),
            };
        }
        auth.permits(&call)
    }

    /// Executes `op` for a client whose certificate names the user `certified`, if that is not empty. After an error, the
    /// state may be partly changed.
    pub(crate) fn execute(&mut self, op: &Op, certified: &str) -> Result<(), Refusal> {
        let mut call = model_call(op, &BTreeSet::new()).ok_or(Refusal::KeyNotFound)?;
        call.certificate = Some(certified.into());
        if !self.0.permits(&call) {
            return Err(Refusal::PermissionDenied);
        }
        let result = self.0.execute(&call.request);
        result.map(drop).map_err(|_| Refusal::KeyNotFound)
    }
}
