//! The replicated state machine: auth store, permissions, key index, transactions. Pure: same state and same entry give
//! the same result on every member, so nothing here knows a clock, randomness, I/O, threads or async.
//!
//! [`State::apply`] is the only visible transition and [`State::restore`] the only constructor. A clone is cheap (the maps share
//! structure), which is how a member publishes one consistent view to its readers.

#![deny(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::float_arithmetic,
    clippy::unwrap_used,
    clippy::wildcard_enum_match_arm
)]

mod apply;
mod auth;
mod command;
mod digest;
mod effects;
mod fingerprint;
mod gate;
mod key_range;
mod kv;
mod lease;
mod members;
mod name;
mod outcome;
mod password;
mod record;
pub mod v2;
mod values;
mod version;

#[cfg(test)]
mod tests;

pub(crate) use auth::{role_row, whole_roles};
pub use command::*;
pub use gate::{CALLS, Gate, Who};
pub(crate) use kv::Sweep;
pub use name::*;
pub use outcome::*;
pub use password::PasswordHash;
pub use record::*;
pub use values::{ReadError, ValueError, Values};
pub use version::{NotAVersion, Version};

use crate::planted::{Bug, planted};
use auth::{Access, AuthStore};
use bytes::Bytes;
use fingerprint::Fingerprint;
use kv::KvIndex;
use lease::Leases;
use members::Members;
use std::collections::BTreeMap;
use v2::V2;

/// Replicated state at one log index.
#[derive(Clone, Debug, PartialEq)]
pub struct State {
    applied_index: u64,
    applied_term: u64,
    digest: u64,
    version: Version,
    auth: AuthStore,
    kv: KvIndex,
    members: Members,
    v2: V2,
}

/// What a login needs to know of a user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoginRecord {
    /// What to compare the password with; empty: no password can match.
    pub password: PasswordHash,
    /// Whether the user can be named by certificates only.
    pub no_password: bool,
    /// The epoch to carry in the `Authenticate` entry.
    pub epoch: u64,
}

impl State {
    /// Builds the state from what is stored, with every derived structure.
    pub fn restore(image: Image) -> State {
        let Image {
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
            version: meta.version,
            auth: AuthStore::restore(&meta, users, roles, tokens),
            kv: KvIndex::restore(
                meta.kv_revision,
                meta.compact_revision,
                Leases::restore(leases),
                history,
            ),
            members: Members::restore(members),
            v2: V2::restore(v2),
        }
    }

    /// For a planted bug: whoever was known before keeps the rights of then.
    pub(crate) fn keep_rights_of(&mut self, before: &State) {
        self.auth.keep_rights_of(&before.auth);
    }

    /// For a planted bug: nobody has any right.
    pub(crate) fn forget_rights(&mut self) {
        self.auth.forget_rights();
    }

    /// Starts a pass that removes the versions which are obsolete now.
    pub(crate) fn begin_sweep(&self) -> Sweep {
        Sweep::new(&self.kv)
    }

    /// Continues `sweep` for as long as the `budget` of versions lasts. Returns those that the store can remove, too; it must
    /// remove the older versions of a key first. The state remains equal to what it was.
    pub(crate) fn sweep(&mut self, sweep: &mut Sweep, budget: &mut usize) -> Vec<KvRevision> {
        sweep.step(&mut self.kv, budget)
    }

    /// The whole state as it would be stored: `restore(image()) == self`.
    pub fn image(&self) -> Image {
        Image {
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

    /// Small things, to be stored with the writes of the same batch.
    pub fn meta(&self) -> Meta {
        let mut meta = Meta {
            applied_index: self.applied_index,
            applied_term: self.applied_term,
            kv_revision: self.kv.revision,
            compact_revision: self.kv.compact_revision,
            digest: self.digest,
            version: self.version,
            ..Meta::default()
        };
        self.auth.describe(&mut meta);
        meta
    }

    /// A range read with its permission check.
    ///
    /// # Errors
    /// The decision's, then [`ApplyError::FutureRevision`], [`ApplyError::Compacted`]; [`ReadError::Value`].
    pub fn range(
        &self,
        caller: &Caller,
        range: &Range,
        values: &dyn Values,
    ) -> Result<Found, ReadError> {
        self.permit_range(caller, range)?;
        kv::read_range(&self.kv, range, values)
    }

    /// A transaction that only reads (no put, no deletion, no nested transaction), with its permission check.
    ///
    /// # Errors
    /// As [`State::range`].
    ///
    /// # Panics
    /// When the transaction does not only read.
    pub fn read_txn(
        &self,
        caller: &Caller,
        txn: &Txn,
        values: &dyn Values,
    ) -> Result<TxnResponse, ReadError> {
        self.permit_txn(caller, txn)?;
        kv::read_txn(&self.kv, txn, values)
    }

    /// The permission check of [`State::range`] alone.
    ///
    /// # Errors
    /// The decision's.
    pub fn permit_range(&self, caller: &Caller, range: &Range) -> Result<(), ApplyError> {
        self.auth.access(caller)?.read(&range.range)
    }

    /// The permission check of [`State::read_txn`] alone.
    ///
    /// # Errors
    /// The decision's.
    pub fn permit_txn(&self, caller: &Caller, txn: &Txn) -> Result<(), ApplyError> {
        self.auth.access(caller)?.txn(txn, &self.kv.leases)
    }

    /// Whether the caller may open a watch of a range.
    ///
    /// # Errors
    /// The decision's.
    pub fn permit_watch(&self, caller: &Caller, range: &RawRange) -> Result<(), ApplyError> {
        let access = self.auth.access(caller)?;
        if planted(Bug::WatchRangeRewritten) && *range.range_end == *b"\0" {
            return access.read(&RawRange::single(&range.key));
        }
        access.read(range)
    }

    /// Whether the caller may keep a watch that it was once allowed to open.
    ///
    /// # Errors
    /// [`ApplyError::UserEmpty`] for nobody, [`ApplyError::InvalidAuthToken`] if the user's epoch has moved since,
    /// [`ApplyError::PermissionDenied`].
    pub fn permit_open_watch(&self, caller: &Caller, range: &RawRange) -> Result<(), ApplyError> {
        self.auth.lasting_access(caller)?.read(range)
    }

    /// Whether the caller, who has put `key` into `queue`, may still wait there for its turn.
    ///
    /// # Errors
    /// As [`State::permit_open_watch`].
    pub fn permit_waiting(
        &self,
        caller: &Caller,
        queue: &RawRange,
        key: &Bytes,
    ) -> Result<(), ApplyError> {
        let access = self.auth.lasting_access(caller)?;
        access.read(queue)?;
        if planted(Bug::LockOutlivesPermission) {
            return Ok(());
        }
        access.write(&RawRange::single(key))
    }

    /// The caller of a request that has lasted for a while, as somebody who asks now.
    ///
    /// # Errors
    /// As [`State::permit_open_watch`], but for rights to keys.
    pub fn lasting_caller(&self, caller: &Caller) -> Result<Caller, ApplyError> {
        self.auth.lasting_caller(caller)
    }

    /// A live lease, and the keys attached to it if `keys` asks for them: those only whoever may read all of them is told.
    ///
    /// # Errors
    /// As [`State::check_identity`]; with keys, the decision's.
    pub fn lease(
        &self,
        caller: &Caller,
        id: i64,
        keys: bool,
    ) -> Result<Option<(LeaseRecord, Vec<Bytes>)>, ApplyError> {
        self.check_identity(caller)?;
        if keys && !planted(Bug::LeaseKeysLeak) {
            self.permit_attached(caller, id, |access, keys| access.read(keys))?;
        }
        Ok(self.kv.leases.get(id).map(|lease| {
            let keys = self.kv.leases.keys(id).filter(|_| keys);
            (lease, keys.cloned().collect())
        }))
    }

    /// The ids of all leases, for whoever may read every key that is attached to any.
    ///
    /// # Errors
    /// The decision's.
    pub fn lease_ids(&self, caller: &Caller) -> Result<Vec<i64>, ApplyError> {
        self.check_identity(caller)?;
        let ids: Vec<i64> = self.kv.leases.records().into_keys().collect();
        for id in &ids {
            self.permit_attached(caller, *id, |access, keys| access.read(keys))?;
        }
        Ok(ids)
    }

    /// What every member understands.
    pub fn version(&self) -> Version {
        self.version
    }

    /// What the v2 API keeps.
    pub fn v2(&self) -> &V2 {
        &self.v2
    }

    /// How many keys there are.
    pub fn key_count(&self) -> usize {
        self.kv.key_count()
    }

    /// Every live lease, for whoever keeps time.
    pub fn leases(&self) -> BTreeMap<i64, LeaseRecord> {
        self.kv.leases.records()
    }

    /// Who belongs to the cluster, by id.
    pub fn members(&self) -> impl Iterator<Item = (u64, &MemberRecord)> {
        self.members.present()
    }

    /// Whether a member has been removed from the cluster.
    pub fn is_removed(&self, id: u64) -> bool {
        self.members.is_removed(id)
    }

    /// Every alarm that sounds, with the id that it is about: a member's, or any other.
    pub fn alarms(&self) -> impl Iterator<Item = (u64, Alarm)> {
        self.members.alarms()
    }

    /// A member of the cluster.
    pub fn member(&self, id: u64) -> Option<&MemberRecord> {
        self.members.get(id)
    }

    /// Whether the caller may do `may` to every key attached to a lease. Without keys there is nothing to refuse, whatever
    /// the caller's auth revision; nor for `root` (`server/etcdserver/v3_server.go`).
    fn permit_attached(
        &self,
        caller: &Caller,
        id: i64,
        may: fn(&Access<'_>, &RawRange) -> Result<(), ApplyError>,
    ) -> Result<(), ApplyError> {
        let mut keys = self.kv.leases.keys(id).peekable();
        if self.auth.is_unrestricted(caller)? || keys.peek().is_none() {
            return Ok(());
        }
        let access = self.auth.access(caller)?;
        keys.try_for_each(|key| may(&access, &RawRange::single(key)))
    }

    /// Auth off, or a live credential whose user holds role `root`.
    ///
    /// # Errors
    /// [`ApplyError::UserEmpty`], [`ApplyError::InvalidAuthToken`], [`ApplyError::UserNotFound`],
    /// [`ApplyError::PermissionDenied`].
    pub fn check_admin(&self, caller: &Caller) -> Result<(), ApplyError> {
        self.auth.check_admin(caller)
    }

    /// Auth off, or a live credential.
    ///
    /// # Errors
    /// [`ApplyError::UserEmpty`], [`ApplyError::InvalidAuthToken`].
    pub fn check_identity(&self, caller: &Caller) -> Result<(), ApplyError> {
        self.auth.check_identity(caller)
    }

    /// The roles of a user, for an admin or the user itself.
    ///
    /// # Errors
    /// As [`State::check_admin`], then [`ApplyError::UserNotFound`].
    pub fn user_get(&self, caller: &Caller, user: &UserName) -> Result<Vec<RoleName>, ApplyError> {
        self.auth.user_get(caller, user)
    }

    /// Every user's name, for an admin.
    ///
    /// # Errors
    /// As [`State::check_admin`].
    pub fn user_list(&self, caller: &Caller) -> Result<Vec<UserName>, ApplyError> {
        self.auth.user_list(caller)
    }

    /// A role's permissions, for an admin or a holder.
    ///
    /// # Errors
    /// As [`State::check_admin`], then [`ApplyError::RoleNotFound`].
    pub fn role_get(
        &self,
        caller: &Caller,
        role: &RoleName,
    ) -> Result<Vec<Permission>, ApplyError> {
        self.auth.role_get(caller, role)
    }

    /// Every role's name, for an admin.
    ///
    /// # Errors
    /// As [`State::check_admin`].
    pub fn role_list(&self, caller: &Caller) -> Result<Vec<RoleName>, ApplyError> {
        self.auth.role_list(caller)
    }

    /// Whether auth is on.
    pub fn auth_enabled(&self) -> bool {
        self.auth.enabled()
    }

    /// Whether `caller` may do everything, or will be refused for what it is.
    pub(crate) fn is_unrestricted(&self, caller: &Caller) -> bool {
        self.auth.is_unrestricted(caller).unwrap_or(true)
    }

    /// Etcd's auth revision.
    pub fn auth_revision(&self) -> u64 {
        self.auth.revision()
    }

    /// What a login needs; `None` for an unknown user.
    pub fn login_record(&self, user: &UserName) -> Option<LoginRecord> {
        self.auth.login_record(user)
    }

    /// A live token.
    pub fn token(&self, key: &TokenKey) -> Option<&TokenRecord> {
        self.auth.token(key)
    }

    /// The tokens whose last report of use, or login, stands at `index` of the log or before it, each with the number of
    /// uses reported; those that were reported longest ago come first.
    pub fn tokens_refreshed_until(
        &self,
        index: u64,
    ) -> impl Iterator<Item = (TokenKey, u64)> + use<'_> {
        self.auth.tokens_refreshed_until(index)
    }

    /// Hash over users, roles, tokens, flag and revisions. Linear in what it hashes.
    pub fn auth_hash(&self) -> u64 {
        self.auth.hash(&self.meta())
    }

    /// Hash over every version of every key up to `revision` (0: the newest), values included.
    ///
    /// # Errors
    /// [`ApplyError::FutureRevision`], [`ApplyError::Compacted`]; [`ReadError::Value`].
    pub fn kv_hash(&self, revision: i64, values: &dyn Values) -> Result<u32, ReadError> {
        if revision > self.kv.revision {
            return Err(ApplyError::FutureRevision.into());
        }
        if revision > 0 && revision < self.kv.compact_revision {
            return Err(ApplyError::Compacted.into());
        }
        let last = if revision > 0 {
            revision
        } else {
            self.kv.revision
        };
        let mut fingerprint = Fingerprint::default();
        for (at, mut record) in self.kv.records() {
            if at.main > last {
                break;
            }
            if !record.tombstone {
                record.value = values.value(at)?;
            }
            fingerprint.kv(at, &record);
        }
        let folded = fingerprint.finish() & u64::from(u32::MAX);
        Ok(u32::try_from(folded).expect("the upper half was cut off"))
    }
}
