//! Hashes that detect divergence between members. They cover each applied log entry with its outcome, the auth store,
//! and the keys. Every value except a member's list of alarms is length-prefixed or of fixed size, which keeps the
//! encodings of different states apart.

use super::command::{
    Alarm, KeyAndRangeEnd, LeaseGrant, Permission, PermissionKind, SimpleTokenId,
};
pub(super) use super::fingerprint::StateHasher;
use super::name::{RoleName, UserName};
use super::outcome::{
    AppliedEntry, ApplyError, ApplyResponse, DeleteResult, KeyValue, RangeResult, StoreWrite,
    TxnOpResponse, TxnResponse,
};
use super::record::{
    KvRecord, KvRevision, LeaseRecord, MemberRecord, MemberRole, StateMeta, TokenRecord, UserRecord,
};
use super::{RoleSet, Version};

const SUCCESS_TAG: u8 = 0;
const TXN_TAG: u8 = 2;
const NESTED_TXN_TAG: u8 = 3;

/// Most roles of a user whose names go into the digest one by one. Beyond that it takes their checksum, so that a change
/// of the user takes constant time.
const LISTED_ROLES_MAX: usize = 64;

/// Computes the digest after one more log entry. The digest is a running hash over all applied log entries. `applied`
/// is the outcome of the new entry. `meta` must be the metadata after that entry, except that `meta.digest` must still
/// hold the previous digest. `txn` is given if the entry's response has been hashed already.
pub(super) fn of_entry(meta: &StateMeta, applied: &AppliedEntry, txn: Option<TxnDigest>) -> u64 {
    let is_hashed = txn.is_some();
    let mut fingerprint = txn.map_or_else(StateHasher::default, |txn| *txn.hasher);
    if !is_hashed {
        fingerprint.position(meta, applied.index);
        fingerprint.result(&applied.result);
    }
    fingerprint.length(applied.writes.len());
    for write in &applied.writes {
        fingerprint.write(write, meta);
    }
    fingerprint.finish()
}

/// The digest of a transaction that is being executed. It hashes the response one operation at a time, with the same
/// result as for the whole response, so that a member need not hold all reads in memory.
pub(super) struct TxnDigest {
    hasher: Box<StateHasher>,
    /// Size of the further keys and values that the response may keep.
    room: usize,
}

impl TxnDigest {
    /// `meta` is the metadata for [`of_entry`], and `index` the index of the entry.
    pub(super) fn begin(meta: &StateMeta, index: u64, room: usize) -> TxnDigest {
        let mut fingerprint = Box::<StateHasher>::default();
        fingerprint.position(meta, index);
        fingerprint.tag(SUCCESS_TAG);
        fingerprint.tag(TXN_TAG);
        TxnDigest {
            hasher: fingerprint,
            room,
        }
    }

    /// Hashes the start of a transaction's response. Its `operations` must follow.
    pub(super) fn branch(&mut self, succeeded: bool, operations: usize) {
        self.hasher.flag(succeeded);
        self.hasher.length(operations);
    }

    /// Hashes that the next operation is a nested transaction. Its [`TxnDigest::branch`] must follow.
    pub(super) fn nested(&mut self) {
        self.hasher.tag(NESTED_TXN_TAG);
    }

    /// Hashes `response`. If it is a read without room, its keys are replaced by `more`, which no real response has alone.
    pub(super) fn operation(&mut self, response: &mut TxnOpResponse) {
        self.hasher.txn_operation(response);
        if let TxnOpResponse::Range(found) = response {
            let sizes = found
                .kvs
                .iter()
                .map(|it| size_of_val(it) + it.key.len() + it.value.len());
            match self.room.checked_sub(sizes.sum()) {
                Some(room) => self.room = room,
                None => (self.room, found.kvs, found.more) = (0, Vec::new(), true),
            }
        }
    }
}

/// Returns the hash of the auth store. The hash covers the auth fields of `meta`, followed by the users, the roles and
/// the tokens. Each of those three is hashed in sorted order.
pub(super) fn of_auth<'a>(
    meta: &StateMeta,
    users: impl ExactSizeIterator<Item = (&'a UserName, &'a UserRecord)>,
    roles: impl ExactSizeIterator<Item = (&'a RoleName, Vec<Permission>)>,
    tokens: impl ExactSizeIterator<Item = (&'a SimpleTokenId, &'a TokenRecord)>,
) -> u64 {
    let mut fingerprint = StateHasher::default();
    fingerprint.auth_meta(meta);
    fingerprint.length(users.len());
    for (name, user) in users {
        fingerprint.text(name.as_str());
        fingerprint.user(user);
    }
    fingerprint.length(roles.len());
    for (name, role) in roles {
        fingerprint.text(name.as_str());
        fingerprint.permissions(&role);
    }
    fingerprint.length(tokens.len());
    for (key, token) in tokens {
        fingerprint.token_key(key);
        fingerprint.token(token);
    }
    fingerprint.finish()
}

impl StateHasher {
    pub(super) fn kv(&mut self, at: KvRevision, record: &KvRecord) {
        let KvRecord {
            key,
            value,
            create_revision,
            version,
            lease,
            tombstone,
        } = record;
        self.signed_array([at.main, at.sub]);
        self.bytes(key);
        self.bytes(value);
        self.signed_array([*create_revision, *version, *lease]);
        self.flag(*tombstone);
    }

    fn position(&mut self, meta: &StateMeta, index: u64) {
        self.number(meta.digest);
        self.number(index);
        self.auth_meta(meta);
        self.signed(meta.kv_revision);
    }

    fn auth_meta(&mut self, meta: &StateMeta) {
        self.flag(meta.auth_enabled);
        self.number(meta.auth_revision);
        self.number(meta.generation);
        self.number(meta.epoch_floor);
        // An empty set is not hashed, so that the result equals that of earlier releases, which have no maintenance
        // roles.
        if !meta.maintenance_roles.is_empty() {
            self.number(meta.maintenance_roles.bits().into());
        }
    }

    fn user(&mut self, user: &UserRecord) {
        let UserRecord {
            password,
            no_password,
            roles,
            created_revision,
            password_revision,
        } = user;
        self.bytes(&password.0);
        self.flag(*no_password);
        self.length(roles.len());
        for role in roles.iter() {
            self.text(role.as_str());
        }
        self.number(*created_revision);
        self.number(*password_revision);
    }

    fn permissions(&mut self, permissions: &[Permission]) {
        self.length(permissions.len());
        for Permission {
            kind,
            range: KeyAndRangeEnd { key, range_end },
        } in permissions
        {
            self.signed(match kind {
                PermissionKind::Read => 0,
                PermissionKind::Write => 1,
                PermissionKind::ReadWrite => 2,
                PermissionKind::Unknown(number) => i64::from(*number),
            });
            self.bytes(key);
            self.bytes(range_end);
        }
    }

    fn token_key(&mut self, key: &SimpleTokenId) {
        self.number(key.index);
        self.raw(&key.prefix_hash);
    }

    fn token(&mut self, token: &TokenRecord) {
        let TokenRecord {
            user,
            epoch,
            refresh_count,
            refresh_index,
        } = token;
        self.text(user.as_str());
        self.number(*epoch);
        self.number(*refresh_count);
        self.number(*refresh_index);
    }

    fn lease(&mut self, lease: &LeaseRecord) {
        let LeaseRecord {
            ttl,
            remaining_ttl,
            renewed_index,
        } = lease;
        self.signed(*ttl);
        self.signed(*remaining_ttl);
        self.number(*renewed_index);
    }

    fn member(&mut self, member: &MemberRecord) {
        let MemberRecord {
            name,
            peer_urls,
            client_urls,
            role,
            alarms,
        } = member;
        self.text(name);
        self.texts(peer_urls);
        self.texts(client_urls);
        self.tag(match role {
            MemberRole::Voter => 0,
            MemberRole::Learner => 1,
            MemberRole::Removed => 2,
        });
        for alarm in alarms {
            self.tag(match alarm {
                Alarm::NoSpace => 1,
                Alarm::Corrupt => 2,
            });
        }
    }

    fn write(&mut self, write: &StoreWrite, meta: &StateMeta) {
        match write {
            StoreWrite::Kv(at, record) => {
                self.tag(0);
                self.kv(*at, record);
            }
            StoreWrite::KvGone(at) => {
                self.tag(4);
                self.signed(at.main);
                self.signed(at.sub);
            }
            StoreWrite::User(name, Some(user))
                if user.roles.len() > LISTED_ROLES_MAX
                    && meta.cluster_version() >= Version::V0_6 =>
            {
                self.tag(8);
                self.text(name.as_str());
                self.user(&UserRecord {
                    roles: RoleSet::default(),
                    ..user.clone()
                });
                self.number(user.roles.checksum());
            }
            StoreWrite::User(name, user) => {
                self.tag(1);
                self.text(name.as_str());
                self.optional(user.as_ref(), Self::user);
            }
            StoreWrite::Role(name, role) => {
                self.tag(2);
                self.text(name.as_str());
                self.optional(role.as_ref(), |fingerprint, role| {
                    fingerprint.permissions(role)
                });
            }
            StoreWrite::Token(key, token) => {
                self.tag(3);
                self.token_key(key);
                self.optional(token.as_ref(), Self::token);
            }
            StoreWrite::Lease(id, lease) => {
                self.tag(5);
                self.signed(*id);
                self.optional(lease.as_ref(), Self::lease);
            }
            StoreWrite::Member(id, member) => {
                self.tag(6);
                self.number(*id);
                self.member(member);
            }
            StoreWrite::V2(row) => {
                self.tag(7);
                self.v2_row(row);
            }
        }
    }

    fn result(&mut self, result: &Result<ApplyResponse, ApplyError>) {
        match result {
            Ok(response) => {
                self.tag(SUCCESS_TAG);
                self.response(response);
            }
            Err(error) => {
                self.tag(1);
                self.tag(error_code(error));
            }
        }
    }

    fn response(&mut self, response: &ApplyResponse) {
        match response {
            ApplyResponse::Put(previous) => {
                self.tag(0);
                self.optional(previous.as_ref(), Self::key_value);
            }
            ApplyResponse::DeleteRange(deleted) => {
                self.tag(1);
                self.deleted(deleted);
            }
            ApplyResponse::Txn(txn) => {
                self.tag(TXN_TAG);
                self.txn(txn);
            }
            ApplyResponse::Authenticated(key) => {
                self.tag(3);
                self.token_key(key);
            }
            ApplyResponse::AuthenticateAgain => self.tag(4),
            ApplyResponse::Done => self.tag(5),
            ApplyResponse::Admitted(revision) => {
                self.tag(8);
                self.number(*revision);
            }
            ApplyResponse::Members(members) => {
                self.tag(9);
                self.length(members.len());
                for (id, member) in members {
                    self.number(*id);
                    self.member(member);
                }
            }
            // The changes of a successful v2 command are hashed with the entry's writes.
            ApplyResponse::V2(result) => {
                self.tag(10);
                self.optional(result.as_ref().err(), |fingerprint, error| {
                    fingerprint.text(&error.to_string());
                });
            }
            ApplyResponse::ClusterVersion(version) => {
                self.tag(11);
                self.number(version.number().into());
            }
            ApplyResponse::LeaseGranted(LeaseGrant { id, ttl }) => {
                self.tag(6);
                self.signed(*id);
                self.signed(*ttl);
            }
            ApplyResponse::LeaseRenewed(ttl) => {
                self.tag(7);
                self.optional(ttl.as_ref(), |fingerprint, ttl| fingerprint.signed(*ttl));
            }
        }
    }

    fn txn(&mut self, txn: &TxnResponse) {
        self.flag(txn.succeeded);
        self.length(txn.responses.len());
        for response in &txn.responses {
            self.txn_operation(response);
        }
    }

    fn txn_operation(&mut self, response: &TxnOpResponse) {
        match response {
            TxnOpResponse::Range(RangeResult { kvs, more, count }) => {
                self.tag(0);
                self.key_values(kvs);
                self.flag(*more);
                self.signed(*count);
            }
            TxnOpResponse::Put(previous) => {
                self.tag(1);
                self.optional(previous.as_ref(), Self::key_value);
            }
            TxnOpResponse::DeleteRange(deleted) => {
                self.tag(2);
                self.deleted(deleted);
            }
            TxnOpResponse::Txn(txn) => {
                self.tag(NESTED_TXN_TAG);
                self.txn(txn);
            }
        }
    }

    fn deleted(&mut self, deleted: &DeleteResult) {
        self.signed(deleted.deleted);
        self.key_values(&deleted.prev_kvs);
    }

    fn key_values(&mut self, kvs: &[KeyValue]) {
        self.length(kvs.len());
        for kv in kvs {
            self.key_value(kv);
        }
    }

    fn key_value(&mut self, kv: &KeyValue) {
        let KeyValue {
            key,
            value,
            create_revision,
            mod_revision,
            version,
            lease,
        } = kv;
        self.bytes(key);
        self.bytes(value);
        for number in [create_revision, mod_revision, version, lease] {
            self.signed(*number);
        }
    }
}

/// Returns the numeric code of `error`. The code goes into the hash of applied log entries, which members compare with
/// each other. An existing code must therefore never change, and a new error must get a new code.
fn error_code(error: &ApplyError) -> u8 {
    match error {
        ApplyError::UserEmpty => 0,
        ApplyError::InvalidAuthToken => 1,
        ApplyError::AuthOldRevision => 2,
        ApplyError::PermissionDenied => 3,
        ApplyError::RootUserNotExist => 4,
        ApplyError::RootRoleNotExist => 5,
        ApplyError::UserAlreadyExist => 6,
        ApplyError::UserNotFound => 7,
        ApplyError::RoleAlreadyExist => 8,
        ApplyError::RoleNotFound => 9,
        ApplyError::RoleEmpty => 10,
        ApplyError::AuthFailed => 11,
        ApplyError::NoPasswordUser => 12,
        ApplyError::AuthNotEnabled => 13,
        ApplyError::InvalidAuthMgmt => 14,
        ApplyError::PermissionNotGiven => 15,
        ApplyError::RoleNotGranted => 16,
        ApplyError::PermissionNotGranted => 17,
        ApplyError::KeyNotFound => 18,
        ApplyError::LeaseNotFound => 19,
        ApplyError::Compacted => 20,
        ApplyError::FutureRevision => 21,
        ApplyError::TooManyTokens => 22,
        ApplyError::LeaseExists => 23,
        ApplyError::LeaseTtlTooLarge => 24,
        ApplyError::MemberNotFound => 40,
        ApplyError::MemberExists => 41,
        ApplyError::PeerUrlExists => 42,
        ApplyError::NotALearner => 43,
        ApplyError::TooManyLearners => 44,
        ApplyError::NotEnoughStarted => 45,
        ApplyError::NoSpace => 46,
        ApplyError::Corrupt => 47,
        ApplyError::TxnTooCostly => 48,
    }
}
