//! The state transition, [`State::apply`]. It checks the caller's permissions against the state just before the log
//! entry, executes the entry, and adds the outcome to the digest (the running hash that members compare). A rejected
//! entry changes only the applied index and the digest, unless it is the first of a new or restored cluster (see
//! `history.rs` and `incarnation.rs`).

use super::auth_requirement::RpcAuthorisationRequirement;
use super::command::{Caller, CallerIdentity, Command, MemberOp, Op};
use super::effects::ApplyEffects;
use super::outcome::{AppliedEntry, ApplyError, ApplyResponse, StoreWrite};
use super::response_size::RESPONSE_BYTES_MAX;
use super::{
    KvReadRejectionOrFailure, KvValueReadError, KvValueSource, State, Version, digest, kv, v2,
};
use crate::planted::{Bug, planted};

/// Whether a caller at this member waits for the result of a log entry.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum ResponseUse {
    Awaited,
    /// A transaction's result lacks the keys that it has read. Together, they can be many times as large as the store.
    Unused,
}

impl ResponseUse {
    /// Returns the size of the keys and values that the result of a transaction may keep.
    fn room(self) -> usize {
        match self {
            // The simulator needs the keys, because it computes every member's digest a second time.
            _ if cfg!(simulated) => usize::MAX,
            ResponseUse::Awaited => RESPONSE_BYTES_MAX,
            ResponseUse::Unused => 0,
        }
    }
}

impl State {
    /// Applies one committed log entry. `command` is `None` for raft's own empty entries.
    ///
    /// # Errors
    /// Returns a [`KvValueReadError`] if the store fails. The state is then unusable and the member must stop.
    ///
    /// # Panics
    /// Panics if `index` is not exactly one above the last applied index.
    pub fn apply(
        &mut self,
        index: u64,
        term: u64,
        command: Option<Command>,
        values: &dyn KvValueSource,
    ) -> Result<AppliedEntry, KvValueReadError> {
        self.apply_for(ResponseUse::Awaited, index, term, command, values)
    }

    /// Like [`State::apply`], and says whether a caller waits for the result. The new state does not depend on that.
    pub(crate) fn apply_for(
        &mut self,
        response: ResponseUse,
        index: u64,
        term: u64,
        command: Option<Command>,
        values: &dyn KvValueSource,
    ) -> Result<AppliedEntry, KvValueReadError> {
        assert_eq!(
            index,
            self.applied_index + 1,
            "entries must be applied exactly once and in order"
        );
        let auth_revision_before = self.auth.revision();
        let mut effects = ApplyEffects::default();
        let executed = match command {
            Some(command) => self.execute(response, index, command, values, &mut effects),
            None => Ok(ApplyResponse::Done),
        };
        let result = match executed {
            Ok(response) => Ok(response),
            Err(KvReadRejectionOrFailure::Value(error)) => return Err(error),
            Err(KvReadRejectionOrFailure::Refused(rejection)) => {
                assert!(effects.is_empty(), "a rejected entry must have no effects");
                Err(rejection)
            }
        };
        assert!(
            self.auth.revision() >= auth_revision_before,
            "the auth revision must never decrease"
        );
        // Rejected entries advance the applied index too. Skipping one would make the replicas diverge.
        self.applied_index = index;
        self.applied_term = term;
        let ApplyEffects {
            writes,
            events,
            txn_digest,
        } = effects;
        let revision = self.kv.revision;
        let applied = AppliedEntry {
            index,
            revision,
            result,
            writes,
            events,
        };
        self.digest = digest::of_entry(&self.meta(), &applied, txn_digest);
        Ok(applied)
    }

    fn authorise_entry(&self, caller: &Caller, op: &Op) -> Result<(), ApplyError> {
        if !planted_checks_early(op) {
            self.permit(caller, op)?;
        }
        if planted(Bug::StaleStampRefused)
            && writes_keys(op)
            && (1..self.auth_revision()).contains(&caller.auth_revision)
        {
            return Err(ApplyError::AuthOldRevision);
        }
        Ok(())
    }

    /// Checks the caller's permission, and executes the command.
    fn execute(
        &mut self,
        response: ResponseUse,
        index: u64,
        command: Command,
        values: &dyn KvValueSource,
        effects: &mut ApplyEffects,
    ) -> Result<ApplyResponse, KvReadRejectionOrFailure> {
        let Command {
            request_id,
            caller,
            op,
        } = command;
        if std::mem::take(&mut self.is_newly_restored) {
            self.auth.begin_incarnation(request_id);
        }
        let is_upgrade = matches!(op, Op::ClusterVersion(version) if version >= Version::V0_6);
        self.history.apply(request_id, is_upgrade);
        // Check permissions before the operation's own validation.
        self.authorise_entry(&caller, &op)?;
        self.check_alarms(&op)?;
        let auth = &mut self.auth;
        match op {
            Op::Put(put) => {
                let previous = kv::put(&mut self.kv, put, values, effects)?;
                return Ok(ApplyResponse::Put(previous));
            }
            Op::DeleteRange(delete) => {
                let deleted = kv::delete_range(&mut self.kv, &delete, values, effects)?;
                return Ok(ApplyResponse::DeleteRange(deleted));
            }
            Op::Txn(txn) => {
                let (position, room) = ((index, self.meta()), response.room());
                let done = kv::write_txn(&mut self.kv, txn, position, room, values, effects)?;
                return Ok(ApplyResponse::Txn(done));
            }
            Op::Compact(revision) => kv::compact(&mut self.kv, revision, self.version, effects)?,
            Op::LeaseGrant(grant) => {
                self.kv.leases.grant(index, grant, effects)?;
                return Ok(ApplyResponse::LeaseGranted(grant));
            }
            Op::LeaseRevoke(id) => kv::revoke_lease(&mut self.kv, id, values, effects)?,
            Op::LeaseRenew(id) => {
                let ttl = self.kv.leases.renew(index, id, effects);
                return Ok(ApplyResponse::LeaseRenewed(ttl));
            }
            Op::LeaseExpire(id, renewed) => {
                let lease = self.kv.leases.get(id);
                if lease.is_some_and(|lease| lease.renewed_index == renewed) {
                    kv::revoke_lease(&mut self.kv, id, values, effects)?;
                }
            }
            Op::LeaseCheckpoint(remaining) => self.kv.leases.checkpoint(&remaining, effects),
            Op::Member(op) => return Ok(self.change_members(&caller, op, effects)?),
            Op::Authenticate(login) => return Ok(auth.authenticate(index, login, effects)?),
            Op::AuthEnable => auth.enable(effects)?,
            Op::AuthDisable => auth.disable(effects),
            Op::UserAdd(add) => auth.user_add(add, effects)?,
            Op::UserDelete(user) => auth.user_delete(user, effects)?,
            Op::UserChangePassword(user, password) => {
                auth.user_change_password(user, password, self.version, effects)?;
            }
            Op::UserGrantRole(user, role) => auth.user_grant_role(user, role, effects)?,
            Op::UserRevokeRole(user, role) => auth.user_revoke_role(user, &role, effects)?,
            Op::RoleAdd(role) => auth.role_add(role, self.version, effects)?,
            Op::RoleDelete(role) => auth.role_delete(role, effects)?,
            Op::RoleGrantPermission(role, permission) => {
                auth.role_grant_permission(role, permission, effects)?;
            }
            Op::RoleRevokePermission(role, range) => {
                auth.role_revoke_permission(role, &range, effects)?;
            }
            Op::TokenRefresh(tokens) => auth.token_refresh(index, &tokens, effects),
            Op::TokenExpire(tokens) => auth.token_expire(&tokens, effects),
            Op::SkipRevisions(floor) => self.skip_revisions(floor, effects),
            Op::V2(command) => return Ok(self.execute_v2(*command, effects)),
            Op::ClusterVersion(version) => {
                self.version = self.version.max(version);
                return Ok(ApplyResponse::ClusterVersion(self.version));
            }
        }
        Ok(ApplyResponse::Done)
    }

    fn execute_v2(&mut self, command: v2::Command, effects: &mut ApplyEffects) -> ApplyResponse {
        let mut rows = Vec::new();
        let result = self.v2.apply(command, self.version, &mut rows);
        effects.writes.extend(rows.into_iter().map(StoreWrite::V2));
        ApplyResponse::V2(result)
    }

    fn change_members(
        &mut self,
        caller: &Caller,
        op: MemberOp,
        effects: &mut ApplyEffects,
    ) -> Result<ApplyResponse, ApplyError> {
        if let MemberOp::Alarm(change) = &op
            && caller.identity == CallerIdentity::Internal
            && self.members.get(change.id).is_none()
        {
            // A member raised this alarm for a member that has since been removed, so the alarm no longer applies.
            return Err(ApplyError::MemberNotFound);
        }
        self.members.change(op, effects)?;
        let members = self.members.present();
        let members = members.map(|(id, member)| (id, member.clone()));
        Ok(ApplyResponse::Members(members.collect()))
    }

    /// Checks that the caller may execute `op` in this state. `Authenticate` needs no credential, because the member
    /// that received the login has already verified the password.
    ///
    /// # Errors
    /// Returns the first of these that applies: [`ApplyError::UserEmpty`], [`ApplyError::InvalidAuthToken`],
    /// [`ApplyError::AuthOldRevision`] (key-value requests with a JWT), [`ApplyError::UserNotFound`] (admin requests),
    /// [`ApplyError::PermissionDenied`].
    pub fn permit(&self, caller: &Caller, op: &Op) -> Result<(), ApplyError> {
        let requirement = match op {
            Op::Put(put) => return self.auth.access(caller)?.put(put, &self.kv.leases),
            Op::DeleteRange(delete) => return self.auth.access(caller)?.delete_range(delete),
            Op::Txn(txn) => return self.auth.access(caller)?.txn(txn, &self.kv.leases),
            Op::LeaseRevoke(id) | Op::LeaseRenew(id) => {
                self.check_user(caller)?;
                return self.permit_attached(caller, *id, |access, leases, id| {
                    access.write_attached(leases, id)
                });
            }
            // Only the cluster may propose these, even while auth is disabled. They control the expiry of tokens and
            // leases, a member's client URLs, the cluster version and the revision after a restore.
            Op::TokenRefresh(_)
            | Op::TokenExpire(_)
            | Op::LeaseExpire(..)
            | Op::LeaseCheckpoint(_)
            | Op::ClusterVersion(_)
            | Op::SkipRevisions(_)
            | Op::Member(MemberOp::Publish(_)) => {
                return match caller.identity {
                    CallerIdentity::Internal => Ok(()),
                    CallerIdentity::Anonymous | CallerIdentity::User(..) => {
                        Err(ApplyError::PermissionDenied)
                    }
                };
            }
            Op::V2(command) => {
                let is_internal_only = matches!(command.op, v2::Op::Expire(_));
                return match is_internal_only && caller.identity != CallerIdentity::Internal {
                    true => Err(ApplyError::PermissionDenied),
                    false => Ok(()),
                };
            }
            Op::Authenticate(_) => const { RpcAuthorisationRequirement::of("Authenticate") },
            Op::LeaseGrant(_) => return self.check_user(caller),
            Op::Compact(_) => const { RpcAuthorisationRequirement::of("Compact") },
            Op::AuthEnable => const { RpcAuthorisationRequirement::of("AuthEnable") },
            Op::AuthDisable => const { RpcAuthorisationRequirement::of("AuthDisable") },
            Op::UserAdd(_) => const { RpcAuthorisationRequirement::of("UserAdd") },
            Op::UserDelete(_) => const { RpcAuthorisationRequirement::of("UserDelete") },
            Op::UserChangePassword(..) => {
                const { RpcAuthorisationRequirement::of("UserChangePassword") }
            }
            Op::UserGrantRole(..) => const { RpcAuthorisationRequirement::of("UserGrantRole") },
            Op::UserRevokeRole(..) => const { RpcAuthorisationRequirement::of("UserRevokeRole") },
            Op::RoleAdd(_) => const { RpcAuthorisationRequirement::of("RoleAdd") },
            Op::RoleDelete(_) => const { RpcAuthorisationRequirement::of("RoleDelete") },
            Op::RoleGrantPermission(..) => {
                const { RpcAuthorisationRequirement::of("RoleGrantPermission") }
            }
            Op::RoleRevokePermission(..) => {
                const { RpcAuthorisationRequirement::of("RoleRevokePermission") }
            }
            Op::Member(MemberOp::Add(_)) => const { RpcAuthorisationRequirement::of("MemberAdd") },
            Op::Member(MemberOp::Remove(_)) => {
                const { RpcAuthorisationRequirement::of("MemberRemove") }
            }
            Op::Member(MemberOp::Update(..)) => {
                const { RpcAuthorisationRequirement::of("MemberUpdate") }
            }
            Op::Member(MemberOp::Promote(_)) => {
                const { RpcAuthorisationRequirement::of("MemberPromote") }
            }
            // Members raise alarms themselves.
            Op::Member(MemberOp::Alarm(_)) if caller.identity == CallerIdentity::Internal => {
                RpcAuthorisationRequirement::Open
            }
            Op::Member(MemberOp::Unchecked(op)) => {
                return self.permit(caller, &Op::Member(op.change().clone()));
            }
            Op::Member(MemberOp::Alarm(_)) => RpcAuthorisationRequirement::ALARM_CHANGE,
        };
        self.check_requirement(requirement, caller)
    }
}

/// Whether a planted bug checks the permission for `op` before it is proposed, instead of when it is applied.
pub(crate) fn planted_checks_early(op: &Op) -> bool {
    (planted(Bug::StaleMemberCheckA) || planted(Bug::CheckAtApiLayerA)) && writes_keys(op)
}

fn writes_keys(op: &Op) -> bool {
    matches!(op, Op::Put(_) | Op::DeleteRange(_) | Op::Txn(_))
}

#[cfg(test)]
mod tests {
    use super::super::tests::memory_store::MemoryStore;
    use super::super::*;

    fn put(key: &'static str, value: &'static str) -> Option<Command> {
        let put = Put {
            key: key.into(),
            value: value.into(),
            ..Put::default()
        };
        Some(Command {
            request_id: 1,
            caller: Caller::ANONYMOUS,
            op: Op::Put(put),
        })
    }

    fn digest_after(entries: Vec<Option<Command>>) -> u64 {
        let mut state = State::restore(PersistedStateRecords::default());
        for (index, entry) in (1..).zip(entries) {
            state
                .apply(index, 1, entry, &MemoryStore::default())
                .unwrap();
        }
        state.meta().digest
    }

    #[test]
    fn state_digests_are_equal_only_if_the_applied_logs_are_equal() {
        let enable = Command {
            request_id: 1,
            caller: Caller::ANONYMOUS,
            op: Op::AuthEnable,
        };
        let logs = [
            vec![],
            vec![None],
            vec![None, None],
            vec![put("a", "1")],
            vec![put("a", "2")],
            vec![put("a1", "")],
            vec![put("a", "1"), put("b", "1")],
            vec![put("b", "1"), put("a", "1")],
            // Rejected, because there is no user `root`.
            vec![Some(enable)],
        ];
        let mut digests: Vec<u64> = logs.iter().cloned().map(digest_after).collect();
        assert_eq!(
            digests,
            logs.map(digest_after),
            "the same log gives the same digest"
        );
        digests.sort_unstable();
        digests.dedup();
        assert_eq!(digests.len(), 9, "different logs give different digests");
    }

    #[test]
    fn empty_raft_entry_advances_applied_index_and_term() {
        let mut state = State::restore(PersistedStateRecords::default());
        let applied = state.apply(1, 3, None, &MemoryStore::default()).unwrap();
        assert_eq!(
            (applied.index, applied.result),
            (1, Ok(ApplyResponse::Done))
        );
        assert_eq!(
            (state.meta().applied_index, state.meta().applied_term),
            (1, 3)
        );
    }

    #[test]
    #[should_panic(expected = "entries must be applied exactly once and in order")]
    fn applying_the_same_index_twice_panics() {
        let mut state = State::restore(PersistedStateRecords::default());
        for _ in 0..2 {
            let _ = state.apply(1, 1, None, &MemoryStore::default());
        }
    }
}
