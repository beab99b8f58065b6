//! The replicated state machine: auth store, permissions, key index and transactions. It is deterministic: the same
//! state and log entry give the same result on every member. This module therefore uses no clock, randomness, I/O,
//! threads or async.
//!
//! [`State::apply`] is the only observable state transition, and [`State::restore`] is the only constructor. Clones are
//! cheap because the maps share structure, so a member gives its readers a consistent snapshot by cloning the state.

#![deny(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::float_arithmetic,
    clippy::unwrap_used,
    clippy::wildcard_enum_match_arm
)]

mod apply;
mod auth;
mod auth_requirement;
mod command;
mod deletion_size;
mod digest;
mod effects;
mod fingerprint;
mod history;
mod incarnation;
mod key_permissions;
mod key_range;
mod kv;
mod kv_hash;
mod lease;
mod maintenance_role;
mod members;
mod name;
mod outcome;
mod password;
mod quota;
mod record;
mod recovery;
mod response_size;
mod revision_skip;
mod role_set;
mod uncommitted_tail;
pub mod v2;
mod values;
mod version;

#[cfg(test)]
mod tests;

pub(crate) use apply::{ResponseUse, planted_checks_early};
pub(crate) use auth::{merge_role_rows, role_row};
pub use auth_requirement::{CALLS, CallerPrivilegeLevel, RpcAuthorisationRequirement};
pub use command::*;
pub use history::{ClusterHistory, HistoryId};
pub(crate) use key_range::{KeyRange, KeyUpperBound};
pub(crate) use kv::CompactionSweep;
pub use maintenance_role::{MaintenanceRole, MaintenanceRoleSet};
pub use name::*;
pub use outcome::*;
pub use password::PasswordHash;
pub(crate) use quota::Growth;
pub use record::*;
pub(crate) use response_size::{RESPONSE_BYTES_MAX, WriteCost, WriteReads};
pub(crate) use revision_skip::{SKIP_MIN, is_skip_end, revision_floor, skip_counter};
pub use role_set::RoleSet;
pub(crate) use uncommitted_tail::UncommittedTail;
pub use values::{ByteUse, KvReadRejectionOrFailure, KvValueReadError, KvValueSource};
pub(crate) use values::{KEY_BYTES, MeteredValues};
pub use version::{ParseVersionError, Version};

use crate::planted::{Bug, planted};
use auth::{AuthStore, KeyAccess};
use bytes::Bytes;
use kv::KvIndex;
use lease::LeaseTable;
use members::MemberTable;
use std::collections::BTreeMap;
use v2::V2State;

/// The complete state of the replicated state machine, as it is after the log has been applied up to one particular
/// index.
#[derive(Clone, Debug, PartialEq)]
pub struct State {
    applied_index: u64,
    applied_term: u64,
    digest: u64,
    version: Version,
    is_newly_restored: bool,
    skips_revisions: bool,
    history: ClusterHistory,
    auth: AuthStore,
    kv: KvIndex,
    members: MemberTable,
    v2: V2State,
}

/// The part of a user's record that is needed to check a login.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoginRecord {
    /// Hash of the user's password, against which the password of a login is checked. If the hash is empty, no password
    /// matches.
    pub password: PasswordHash,
    /// Whether the user has no password and can authenticate only with a certificate.
    pub no_password: bool,
    /// The user's credential epoch, which is the auth revision from which the user's credentials are valid. A login
    /// copies the epoch into its `Authenticate` log entry. When that entry is applied, a different epoch reveals that
    /// the password has changed since it was checked.
    pub epoch: u64,
}

impl State {
    /// Builds the in-memory state, including all indexes and caches, from the stored records in `image`.
    pub fn restore(image: PersistedStateRecords) -> State {
        let PersistedStateRecords {
            meta,
            users,
            roles,
            tokens,
            leases,
            members,
            history,
            v2,
        } = image;
        State {
            applied_index: meta.applied_index,
            applied_term: meta.applied_term,
            digest: meta.digest,
            version: meta.cluster_version(),
            is_newly_restored: meta.version != meta.cluster_version(),
            skips_revisions: meta.skips_revisions,
            history: meta.history,
            auth: AuthStore::restore(&meta, users, roles, tokens),
            kv: KvIndex::restore(
                meta.kv_revision,
                meta.compact_revision,
                LeaseTable::restore(leases),
                history,
            ),
            members: MemberTable::restore(members),
            v2: V2State::restore(v2),
        }
    }

    /// Starts an incremental scan (a sweep) that removes the key versions made obsolete by the latest compaction.
    pub(crate) fn begin_sweep(&self) -> CompactionSweep {
        CompactionSweep::new(&self.kv)
    }

    /// Runs one step of `sweep`, the incremental scan that removes compacted key versions. The step examines at most
    /// `budget` versions. It does not change the result of any read.
    ///
    /// Returns the revisions of the removed versions, so that the store can delete them too. A tombstone is listed
    /// after the versions that it hides.
    pub(crate) fn sweep(
        &mut self,
        sweep: &mut CompactionSweep,
        budget: &mut usize,
    ) -> Vec<KvRevision> {
        sweep.step(&mut self.kv, budget)
    }

    /// Returns the whole state in the form of the records that the store persists. Passing the result to `restore`
    /// gives a state that is equal to this one.
    pub fn image(&self) -> PersistedStateRecords {
        PersistedStateRecords {
            meta: self.meta(),
            users: self.auth.users(),
            roles: self.auth.roles(),
            tokens: self.auth.tokens(),
            leases: self.kv.leases.records(),
            members: self.members.records(),
            history: self.kv.records(),
            v2: self.v2.image(),
        }
    }

    /// Whether the permission cache differs from one that is rebuilt from the users and roles.
    pub(crate) fn has_outdated_permissions(&self) -> bool {
        self.auth.has_outdated_permissions()
    }

    /// Names the parts in which this state differs from `other`.
    pub(crate) fn differences(&self, other: &State) -> Vec<&'static str> {
        let position = |state: &State| (state.applied_index, state.applied_term, state.digest);
        let parts = [
            ("the applied index", position(self) != position(other)),
            (
                "the cluster version",
                self.meta().version != other.meta().version,
            ),
            ("the history's id", self.history != other.history),
            ("keys or leases", self.kv != other.kv),
            ("members or alarms", self.members != other.members),
            ("the v2 store", self.v2 != other.v2),
        ];
        let parts = parts.into_iter().chain(self.auth.differences(&other.auth));
        parts
            .filter_map(|(name, differs)| differs.then_some(name))
            .collect()
    }

    /// Returns the metadata of the state, which includes the applied index, the revisions and the running hash of the
    /// applied entries. The metadata must be stored in the same transaction as the writes of those entries.
    pub fn meta(&self) -> StateMeta {
        let mut meta = StateMeta {
            applied_index: self.applied_index,
            applied_term: self.applied_term,
            kv_revision: self.kv.revision,
            compact_revision: self.kv.compact_revision,
            digest: self.digest,
            history: self.history,
            skips_revisions: self.skips_revisions,
            version: match self.is_newly_restored {
                true if self.version == Version::V0_10 => Version::RESTORED_AT_0_10,
                true => Version::RESTORED,
                false => self.version,
            },
            ..StateMeta::default()
        };
        self.auth.fill_meta(&mut meta);
        meta
    }

    /// Checks the caller's permission and reads a range of keys.
    ///
    /// # Errors
    /// Returns the errors of `permit_range` first, then [`ApplyError::FutureRevision`] or [`ApplyError::Compacted`] for
    /// an unavailable revision, and [`KvReadRejectionOrFailure::Value`] if the store fails.
    pub fn range(
        &self,
        caller: &Caller,
        range: &Range,
        values: &dyn KvValueSource,
    ) -> Result<RangeResult, KvReadRejectionOrFailure> {
        self.permit_range(caller, range)?;
        kv::read_range(&self.kv, range, values)
    }

    /// Checks the caller's permission and runs a read-only transaction (no put, no deletion, no nested transaction).
    ///
    /// # Errors
    /// Returns the same errors as [`State::range`].
    ///
    /// # Panics
    /// Panics if the transaction is not read-only.
    pub fn read_txn(
        &self,
        caller: &Caller,
        txn: &Txn,
        values: &dyn KvValueSource,
    ) -> Result<TxnResponse, KvReadRejectionOrFailure> {
        self.permit_txn(caller, txn)?;
        kv::read_txn(&self.kv, txn, values)
    }

    /// Runs only the permission check of [`State::range`].
    ///
    /// # Errors
    /// Returns an error if the credential is missing, invalid or stale, or if the caller may not read the range.
    pub fn permit_range(&self, caller: &Caller, range: &Range) -> Result<(), ApplyError> {
        self.auth.access(caller)?.read(&range.range)
    }

    /// Runs only the permission check of [`State::read_txn`].
    ///
    /// # Errors
    /// Returns an error if the credential is missing, invalid or stale, or if the caller lacks a permission that the
    /// transaction needs.
    pub fn permit_txn(&self, caller: &Caller, txn: &Txn) -> Result<(), ApplyError> {
        self.auth.access(caller)?.txn(txn, &self.kv.leases)
    }

    /// Checks that the caller may create a watch on `range`.
    ///
    /// # Errors
    /// Returns an error if the credential is missing, invalid or stale, or if the caller may not read the range.
    pub fn permit_watch(&self, caller: &Caller, range: &KeyAndRangeEnd) -> Result<(), ApplyError> {
        self.auth.access(caller)?.read(range)
    }

    /// Checks that the caller is still allowed to use an existing watch on `range`.
    ///
    /// # Errors
    /// Returns [`ApplyError::UserEmpty`] for an anonymous caller, [`ApplyError::InvalidAuthToken`] if the user's
    /// credentials have been invalidated (for example by a password change) since the watch was opened, and
    /// [`ApplyError::PermissionDenied`] if the caller may no longer read the range.
    pub fn permit_open_watch(
        &self,
        caller: &Caller,
        range: &KeyAndRangeEnd,
    ) -> Result<(), ApplyError> {
        self.auth.long_running_access(caller)?.read(range)
    }

    /// Whether auth is disabled, or `caller` is an existing user whose credentials have not changed since its login.
    pub(crate) fn has_valid_identity(&self, caller: &Caller) -> bool {
        self.auth.long_running_access(caller).is_ok()
    }

    /// Whether [`State::permit_open_watch`] gives the same results in `other` for all callers with the name `user`.
    /// `None` stands for anonymous callers.
    pub(crate) fn has_same_watch_access(&self, other: &State, user: Option<&UserName>) -> bool {
        self.auth.has_same_long_running_access(&other.auth, user)
    }

    /// Returns the revisions of all changes in `range` from the revision `from` on, in ascending order. Returns `None`
    /// if there are more than `limit`. `from` must not have been compacted.
    pub(crate) fn changes_since(
        &self,
        range: &KeyAndRangeEnd,
        from: i64,
        limit: usize,
    ) -> Option<Vec<KvRevision>> {
        self.kv.changes_since(range, from, limit)
    }

    /// Checks that a caller may keep waiting to acquire a lock or to win an election of etcd's Election service.
    /// `queue` is the key range that holds one key for each waiting client, and `key` is the caller's own key in that
    /// range. The caller needs permission to read `queue` and to write `key`.
    ///
    /// # Errors
    /// Returns the same errors as [`State::permit_open_watch`].
    pub fn permit_waiting(
        &self,
        caller: &Caller,
        queue: &KeyAndRangeEnd,
        key: &Bytes,
    ) -> Result<(), ApplyError> {
        let access = self.auth.long_running_access(caller)?;
        access.read(queue)?;
        access.write(&KeyAndRangeEnd::single(key))
    }

    /// Checks that the caller of a long-running request, such as a wait for a lock, is still authenticated.
    ///
    /// Returns a `Caller` for the same user, to be used for the further operations of that request. The current state
    /// accepts the returned caller's credential even if the original token has expired.
    ///
    /// # Errors
    /// Returns the same errors as [`State::permit_open_watch`], except that key permissions are not checked.
    pub fn revalidate_caller(&self, caller: &Caller) -> Result<Caller, ApplyError> {
        self.auth.revalidate_caller(caller)
    }

    /// Returns the lease with this `id`, if it exists. If `keys` is true, the result also lists the keys that are
    /// attached to the lease. The caller then needs permission to read all of those keys.
    ///
    /// # Errors
    /// Returns the errors of [`State::check_identity`]. With `keys`, also fails if the caller may not read an attached
    /// key.
    pub fn lease(
        &self,
        caller: &Caller,
        id: i64,
        keys: bool,
    ) -> Result<Option<(LeaseRecord, Vec<Bytes>)>, ApplyError> {
        self.check_user(caller)?;
        if keys && !planted(Bug::LeaseKeysLeak) {
            self.permit_attached(caller, id, |access, leases, id| {
                access.read_attached(leases, id)
            })?;
        }
        Ok(self.kv.leases.get(id).map(|lease| {
            let keys = self.kv.leases.keys(id).filter(|_| keys);
            (lease, keys.cloned().collect())
        }))
    }

    /// Returns the ids of all leases. The caller needs permission to read every key that is attached to any lease.
    ///
    /// # Errors
    /// Returns an error if the credential is missing, invalid or stale, or if the caller may not read an attached key.
    pub fn lease_ids(&self, caller: &Caller) -> Result<Vec<i64>, ApplyError> {
        self.check_user(caller)?;
        let ids: Vec<i64> = self.kv.leases.records().into_keys().collect();
        for id in &ids {
            self.permit_attached(caller, *id, |access, leases, id| {
                access.read_attached(leases, id)
            })?;
        }
        Ok(ids)
    }

    /// Returns the cluster version: the version of Gatehouse that all members support.
    pub fn version(&self) -> Version {
        self.version
    }

    /// Returns the state of the v2 API.
    pub fn v2(&self) -> &V2State {
        &self.v2
    }

    /// Returns the number of live keys.
    pub fn key_count(&self) -> usize {
        self.kv.key_count()
    }

    /// Returns the approximate number of stored key versions, both current and superseded ones.
    pub(crate) fn version_count(&self) -> usize {
        self.kv.version_count()
    }

    /// Checks the counts in the key index, which equality ignores, and describes the first wrong one.
    pub(crate) fn recount_keys(&self) -> Result<(), String> {
        self.kv.recount()
    }

    /// Whether the key index still holds a version that a compaction has made obsolete. It visits every version.
    pub(crate) fn has_obsolete_versions(&self) -> bool {
        self.kv.has_obsolete_versions()
    }

    /// Returns all live leases by id, without a permission check. Used to track lease expiry.
    pub fn leases(&self) -> BTreeMap<i64, LeaseRecord> {
        self.kv.leases.records()
    }

    /// Returns the current members of the cluster with their ids.
    pub fn members(&self) -> impl Iterator<Item = (u64, &MemberRecord)> {
        self.members.present()
    }

    /// Whether a member has been removed from the cluster.
    pub fn is_removed(&self, id: u64) -> bool {
        self.members.is_removed(id)
    }

    /// Returns all active alarms. Each alarm is paired with the id of the member for which it was raised. As in etcd,
    /// that id does not have to belong to an existing member.
    pub fn alarms(&self) -> impl Iterator<Item = (u64, Alarm)> {
        self.members.alarms()
    }

    /// Returns the current member with this id, if there is one.
    pub fn member(&self, id: u64) -> Option<&MemberRecord> {
        self.members.get(id)
    }

    /// Runs the permission check `may` on the keys that are attached to the lease `id`.
    ///
    /// The check is skipped if the caller has the role `root` or if the lease has no keys. A JWT with a stale auth
    /// revision is therefore accepted in those two cases, as in etcd (`server/etcdserver/v3_server.go`).
    fn permit_attached(
        &self,
        caller: &Caller,
        id: i64,
        may: fn(&KeyAccess<'_>, &LeaseTable, i64) -> Result<(), ApplyError>,
    ) -> Result<(), ApplyError> {
        if self.auth.is_unrestricted(caller)? || self.kv.leases.keys(id).next().is_none() {
            return Ok(());
        }
        may(&self.auth.access(caller)?, &self.kv.leases, id)
    }

    /// Checks that the caller has a valid credential and the role `root`. Always passes while auth is disabled.
    ///
    /// # Errors
    /// Returns [`ApplyError::UserEmpty`] for an anonymous caller, [`ApplyError::InvalidAuthToken`] for an invalid
    /// credential, [`ApplyError::UserNotFound`] for an unknown user, and [`ApplyError::PermissionDenied`] if the user
    /// lacks the role.
    pub fn check_admin(&self, caller: &Caller) -> Result<(), ApplyError> {
        self.auth.check_admin(caller)
    }

    /// Whether the maintenance role `role`, such as `gatehouse:backup`, exists in name only and allows no maintenance
    /// RPCs. That is the case if the role was imported from etcd, or was created before the cluster version supported
    /// maintenance roles.
    pub(crate) fn is_inactive(&self, role: MaintenanceRole) -> bool {
        self.auth.is_inactive(role)
    }

    /// Whether `user` holds a role with the name of the maintenance role `role`, such as `gatehouse:backup`. This does
    /// not prove that the user may call the maintenance RPCs. A role of that name allows none if it was created before
    /// the cluster version supported maintenance roles.
    pub(crate) fn holds_role_named(&self, user: &UserName, role: MaintenanceRole) -> bool {
        self.auth.holds_role_named(user, role)
    }

    /// Checks that the caller has a valid credential. Always passes while auth is disabled.
    ///
    /// # Errors
    /// Returns [`ApplyError::UserEmpty`] for an anonymous caller and [`ApplyError::InvalidAuthToken`] for an invalid
    /// credential.
    pub fn check_identity(&self, caller: &Caller) -> Result<(), ApplyError> {
        self.auth.check_identity(caller)
    }

    /// Returns the roles of `user`. The caller must be an admin or that user.
    ///
    /// # Errors
    /// Returns the errors of [`State::check_admin`] first, then [`ApplyError::UserNotFound`].
    pub fn user_get(&self, caller: &Caller, user: &UserName) -> Result<Vec<RoleName>, ApplyError> {
        self.auth.user_get(caller, user)
    }

    /// Returns the names of all users. The caller must be an admin.
    ///
    /// # Errors
    /// Returns the errors of [`State::check_admin`].
    pub fn user_list(&self, caller: &Caller) -> Result<Vec<UserName>, ApplyError> {
        self.auth.user_list(caller)
    }

    /// Returns the permissions of `role`. The caller must be an admin or hold the role.
    ///
    /// # Errors
    /// Returns the errors of [`State::check_admin`] first, then [`ApplyError::RoleNotFound`].
    pub fn role_get(
        &self,
        caller: &Caller,
        role: &RoleName,
    ) -> Result<Vec<Permission>, ApplyError> {
        self.auth.role_get(caller, role)
    }

    /// Returns the names of all roles. The caller must be an admin.
    ///
    /// # Errors
    /// Returns the errors of [`State::check_admin`].
    pub fn role_list(&self, caller: &Caller) -> Result<Vec<RoleName>, ApplyError> {
        self.auth.role_list(caller)
    }

    /// If `op` is a grant that would enlarge a role or a user, returns the size of that role or user afterwards.
    pub(crate) fn bytes_after_grant(&self, op: &Op) -> Option<usize> {
        self.auth.bytes_after_grant(op)
    }

    /// Whether auth is enabled.
    pub fn auth_enabled(&self) -> bool {
        self.auth.enabled()
    }

    /// Whether a user of the v3 or the v2 API exists, even if auth is disabled.
    pub(crate) fn has_users(&self) -> bool {
        self.auth.has_users() || self.v2().has_users()
    }

    /// Whether checking permissions key by key is unnecessary for `caller`. This is true in two cases:
    /// - The caller may access all keys.
    /// - The caller's credential is missing or invalid, so its request is rejected whichever keys it names.
    pub(crate) fn is_unrestricted(&self, caller: &Caller) -> bool {
        self.auth.is_unrestricted(caller).unwrap_or(true)
    }

    /// Returns the current auth revision.
    pub fn auth_revision(&self) -> u64 {
        self.auth.revision()
    }

    /// Returns the data needed to check a login of `user`, including the password hash, or `None` for an unknown user.
    pub fn login_record(&self, user: &UserName) -> Option<LoginRecord> {
        self.auth.login_record(user)
    }

    /// Returns the record of the simple token identified by `key`, or `None` if the token has expired or been revoked.
    pub fn token(&self, key: &SimpleTokenId) -> Option<&TokenRecord> {
        self.auth.token(key)
    }

    pub(crate) fn has_simple_tokens(&self) -> bool {
        self.auth.has_simple_tokens()
    }

    /// Returns the simple tokens whose last refresh was at or before log index `index`. These tokens are candidates for
    /// expiry. For a token that has never been refreshed, its login counts as the last refresh.
    ///
    /// The least recently refreshed token comes first. Each item holds a token's id and the number of times that the
    /// token has been refreshed.
    pub fn tokens_refreshed_until(
        &self,
        index: u64,
    ) -> impl Iterator<Item = (SimpleTokenId, u64)> + use<'_> {
        self.auth.tokens_refreshed_until(index)
    }

    /// Returns a hash of the auth store: users, roles, tokens, the enabled flag and revisions. Takes time linear in the
    /// size of the auth store.
    pub fn auth_hash(&self) -> u64 {
        self.auth.hash(&self.meta())
    }
}
