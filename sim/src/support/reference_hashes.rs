//! A second implementation of the digest, the auth hash and the KV hash.
//!
//! `docs/design.md` says of the digest: "Its inputs are part of the store's format, because members that computed it
//! differently would never agree again." All members of a simulation run the same code, so only a comparison with this
//! file shows such a change. Its patterns name every field, so a new stored field does not compile until it is hashed.

use bytes::Bytes;
use gatehouse::state::v2::{
    self, Path, V2EventAction, V2KeyEvent, V2NodeContent, V2Row, V2StateMeta, V2TreeNode,
};
use gatehouse::state::{
    Alarm, AppliedEntry, ApplyError, ApplyResponse, DeleteResult, KeyAndRangeEnd, KeyValue,
    KvRecord, KvRevision, LeaseGrant, LeaseRecord, MaintenanceRole, MemberRecord, MemberRole,
    Permission, PermissionKind, PersistedStateRecords, RangeResult, RoleName, RoleSet,
    SimpleTokenId, StateMeta, StoreWrite, TokenRecord, TxnOpResponse, TxnResponse, UserName,
    UserRecord, Version,
};
use std::collections::{BTreeMap, BTreeSet};
use xxhash_rust::xxh3::xxh3_64;

/// A value with an encoding as an input of the hashes.
trait Hashed {
    fn encode(&self) -> Vec<u8>;
}

/// Concatenates the encodings of its arguments.
macro_rules! encoded {
    ($($value:expr),+) => { [$($value.encode()),+].concat() };
}

/// Implements [`Hashed`] for each `Type: pattern => encoding`.
macro_rules! encodings {
    ($($type:ty: $pattern:pat => $encoding:expr;)+) => {
        $(impl Hashed for $type {
            fn encode(&self) -> Vec<u8> {
                let $pattern = self;
                $encoding
            }
        })+
    };
}

encodings! {
    u8: tag => vec![*tag];
    bool: flag => vec![u8::from(*flag)];
    u64: number => number.to_le_bytes().into();
    i64: number => number.to_le_bytes().into();
    usize: length => (*length as u64).encode();
    [u8]: bytes => [&bytes.len().encode(), bytes].concat();
    Bytes: bytes => bytes[..].encode();
    String: text => text.as_bytes().encode();
    UserName: name => name.as_str().as_bytes().encode();
    RoleName: name => name.as_str().as_bytes().encode();
    Path: path => path.as_bytes().encode();
    KvRevision: KvRevision { main, sub } => encoded![main, sub];
    KvRecord: KvRecord { key, value, create_revision, version, lease, tombstone } =>
        encoded![key, value, create_revision, version, lease, tombstone];
    KeyValue: KeyValue { key, value, create_revision, mod_revision, version, lease } =>
        encoded![key, value, create_revision, mod_revision, version, lease];
    UserRecord: UserRecord { password, no_password, roles, created_revision, password_revision } =>
        encoded![password.0, no_password, Vec::from_iter(roles.iter().cloned()), created_revision, password_revision];
    Permission: Permission { kind, range: KeyAndRangeEnd { key, range_end } } => encoded![kind, key, range_end];
    PermissionKind: kind => match kind {
        PermissionKind::Read => 0_i64,
        PermissionKind::Write => 1,
        PermissionKind::ReadWrite => 2,
        PermissionKind::Unknown(number) => (*number).into(),
    }.encode();
    SimpleTokenId: SimpleTokenId { index, prefix_hash } => [&index.encode()[..], prefix_hash].concat();
    TokenRecord: TokenRecord { user, epoch, refresh_count, refresh_index } =>
        encoded![user, epoch, refresh_count, refresh_index];
    LeaseRecord: LeaseRecord { ttl, remaining_ttl, renewed_index } => encoded![ttl, remaining_ttl, renewed_index];
    MemberRecord: MemberRecord { name, peer_urls, client_urls, role, alarms } => {
        let role = position(&[MemberRole::Voter, MemberRole::Learner, MemberRole::Removed], role);
        let alarms = alarms.iter().map(|alarm| 1 + position(&[Alarm::NoSpace, Alarm::Corrupt], alarm));
        encoded![name, peer_urls, client_urls, role].into_iter().chain(alarms).collect()
    };
    StoreWrite: write => match write {
        StoreWrite::Kv(at, record) => encoded![0_u8, at, record],
        StoreWrite::User(name, user) => encoded![1_u8, name, user],
        StoreWrite::Role(name, role) => encoded![2_u8, name, role],
        StoreWrite::Token(id, token) => encoded![3_u8, id, token],
        StoreWrite::KvGone(at) => encoded![4_u8, at],
        StoreWrite::Lease(id, lease) => encoded![5_u8, id, lease],
        StoreWrite::Member(id, member) => encoded![6_u8, id, member],
        StoreWrite::V2(row) => encoded![7_u8, row],
    };
    ApplyResponse: response => match response {
        ApplyResponse::Put(previous) => encoded![0_u8, previous],
        ApplyResponse::DeleteRange(deleted) => encoded![1_u8, deleted],
        ApplyResponse::Txn(txn) => encoded![2_u8, txn],
        ApplyResponse::Authenticated(id) => encoded![3_u8, id],
        ApplyResponse::AuthenticateAgain => vec![4],
        ApplyResponse::Done => vec![5],
        ApplyResponse::LeaseGranted(LeaseGrant { id, ttl }) => encoded![6_u8, id, ttl],
        ApplyResponse::LeaseRenewed(ttl) => encoded![7_u8, ttl],
        ApplyResponse::Admitted(revision) => encoded![8_u8, revision],
        ApplyResponse::Members(members) => encoded![9_u8, members],
        ApplyResponse::V2(result) => encoded![10_u8, result.as_ref().err().map(ToString::to_string)],
        ApplyResponse::ClusterVersion(version) => encoded![11_u8, u64::from(version.number())],
    };
    DeleteResult: DeleteResult { deleted, prev_kvs } => encoded![deleted, prev_kvs];
    TxnResponse: TxnResponse { succeeded, responses } => encoded![succeeded, responses];
    TxnOpResponse: response => match response {
        TxnOpResponse::Range(RangeResult { kvs, more, count }) => encoded![0_u8, kvs, more, count],
        TxnOpResponse::Put(previous) => encoded![1_u8, previous],
        TxnOpResponse::DeleteRange(deleted) => encoded![2_u8, deleted],
        TxnOpResponse::Txn(txn) => encoded![3_u8, txn],
    };
    V2Row: row => match row {
        V2Row::Meta(V2StateMeta { index, auth_enabled, told_from }) => encoded![0_u8, index, auth_enabled, told_from],
        V2Row::Node(path, node) => encoded![1_u8, path, node],
        V2Row::User(name, user) => encoded![2_u8, name, user],
        V2Row::Role(name, role) => encoded![3_u8, name, role],
        V2Row::Event(index, event) => encoded![4_u8, index, event],
    };
    V2TreeNode: V2TreeNode { content, created, modified, expires } => match content {
        V2NodeContent::Directory => encoded![0_u8, created, modified, expires],
        V2NodeContent::Value(value) => encoded![1_u8, value, created, modified, expires],
    };
    v2::User: v2::User { password, password_index, roles } => encoded![password.0, password_index, roles];
    v2::Role: v2::Role { read, write } => encoded![read, write];
    V2KeyEvent: V2KeyEvent { action, path, node, previous } => {
        use V2EventAction::{CompareAndDelete, CompareAndSwap, Create, Delete, Expire, Set, Update};
        let actions = [Set, Create, Update, CompareAndSwap, Delete, CompareAndDelete, Expire];
        encoded![position(&actions, action), path, node, previous]
    };
    ApplyError: error => {
        use ApplyError::*;
        let from_0 = [
            UserEmpty, InvalidAuthToken, AuthOldRevision, PermissionDenied, RootUserNotExist, RootRoleNotExist,
            UserAlreadyExist, UserNotFound, RoleAlreadyExist, RoleNotFound, RoleEmpty, AuthFailed, NoPasswordUser,
            AuthNotEnabled, InvalidAuthMgmt, PermissionNotGiven, RoleNotGranted, PermissionNotGranted, KeyNotFound,
            LeaseNotFound, Compacted, FutureRevision, TooManyTokens, LeaseExists, LeaseTtlTooLarge,
        ];
        let from_40 = [
            MemberNotFound, MemberExists, PeerUrlExists, NotALearner, TooManyLearners, NotEnoughStarted, NoSpace,
            Corrupt,
        ];
        vec![if from_0.contains(error) { position(&from_0, error) } else { 40 + position(&from_40, error) }]
    };
}

impl<T: Hashed> Hashed for Option<T> {
    fn encode(&self) -> Vec<u8> {
        self.as_ref().map_or(vec![0], |value| encoded![true, value])
    }
}

impl<T: Hashed> Hashed for Vec<T> {
    fn encode(&self) -> Vec<u8> {
        counted(self.iter().map(T::encode))
    }
}

impl<T: Hashed> Hashed for BTreeSet<T> {
    fn encode(&self) -> Vec<u8> {
        counted(self.iter().map(T::encode))
    }
}

impl<K: Hashed, V: Hashed> Hashed for BTreeMap<K, V> {
    fn encode(&self) -> Vec<u8> {
        counted(self.iter().map(|(key, value)| encoded![key, value]))
    }
}

impl<A: Hashed, B: Hashed> Hashed for (A, B) {
    fn encode(&self) -> Vec<u8> {
        encoded![self.0, self.1]
    }
}

fn counted(items: impl ExactSizeIterator<Item = Vec<u8>>) -> Vec<u8> {
    let mut bytes = items.len().encode();
    items.for_each(|item| bytes.extend_from_slice(&item));
    bytes
}

fn position<T: PartialEq>(all: &[T], value: &T) -> u8 {
    let found = (0..).zip(all).find(|(_, other)| *other == value);
    found.expect("every variant is listed").0
}

fn auth_fields(meta: &StateMeta) -> Vec<u8> {
    let (enabled, revision) = (meta.auth_enabled, meta.auth_revision);
    let mut bytes = encoded![enabled, revision, meta.generation, meta.epoch_floor];
    let roles = [1, 2, 4].into_iter().zip(MaintenanceRole::ALL);
    let active = roles.filter(|&(_, role)| meta.maintenance_roles.contains(role));
    let mask: u64 = active.map(|(bit, _)| bit).sum();
    if mask != 0 {
        bytes.extend(mask.encode());
    }
    bytes
}

/// Returns the digest after `entry`, given the digest before it and the metadata after it.
pub(crate) fn digest(previous: u64, entry: &AppliedEntry, meta: &StateMeta) -> u64 {
    let outcome = match &entry.result {
        Ok(response) => encoded![meta.kv_revision, 0_u8, response],
        Err(error) => encoded![meta.kv_revision, 1_u8, error],
    };
    let position = encoded![previous, entry.index];
    let writes = entry.writes.iter().map(|write| match write {
        StoreWrite::User(name, Some(user))
            if user.roles.len() > 64 && meta.version >= Version::V0_6 =>
        {
            let hashes = user.roles.iter().map(|it| xxh3_64(it.as_str().as_bytes()));
            let user = UserRecord {
                roles: RoleSet::default(),
                ..user.clone()
            };
            encoded![8_u8, name, user, hashes.fold(0, u64::wrapping_add)]
        }
        write => write.encode(),
    });
    xxh3_64(&[position, auth_fields(meta), outcome, counted(writes)].concat())
}

/// Returns the auth hash of `records`, in which every role must have a single row.
pub(crate) fn auth_hash(records: &PersistedStateRecords) -> u64 {
    let tables = encoded![records.users, records.roles, records.tokens];
    xxh3_64(&[auth_fields(&records.meta), tables].concat())
}

/// Returns the KV hash of `versions`. The hash of the keys that exist at one revision also covers that `revision`.
pub(crate) fn kv_hash<'a>(
    revision: Option<i64>,
    versions: impl Iterator<Item = &'a (KvRevision, KvRecord)>,
) -> u32 {
    let mut bytes = revision.map_or(Vec::new(), |revision| revision.encode());
    bytes.extend(versions.flat_map(Hashed::encode));
    let [a, b, c, d, ..] = xxh3_64(&bytes).to_le_bytes();
    u32::from_le_bytes([a, b, c, d])
}

#[cfg(test)]
mod tests {
    use super::*;
    use gatehouse::state::{
        Caller, Command, KvValueReadError, KvValueSource, Op, PasswordHash, State, UserAdd,
    };

    struct NoValues;

    impl KvValueSource for NoValues {
        fn value(&self, at: KvRevision) -> Result<Bytes, KvValueReadError> {
            unreachable!("no key was written at {at:?}")
        }
    }

    /// No plan gives a user that many roles.
    #[test]
    fn digest_of_a_user_with_many_roles_matches_at_each_cluster_version() {
        for version in [Version::V0_5, Version::V0_6] {
            let mut records = PersistedStateRecords::default();
            records.meta.version = version;
            let mut state = State::restore(records);
            let add = Op::UserAdd(UserAdd {
                name: "u".into(),
                password: PasswordHash::default(),
                no_password: true,
            });
            let roles = (0..70).map(|number| RoleName(format!("r{number}")));
            let grants = roles.clone().flat_map(|role| {
                [
                    Op::RoleAdd(role.clone()),
                    Op::UserGrantRole("u".into(), role),
                ]
            });
            let ops = [add]
                .into_iter()
                .chain(grants)
                .chain(roles.map(Op::RoleDelete));
            for (index, op) in (1..).zip(ops) {
                let (before, caller) = (state.meta().digest, Caller::ANONYMOUS);
                let command = Command {
                    request_id: index,
                    caller,
                    op,
                };
                let entry = state.apply(index, 1, Some(command), &NoValues).unwrap();
                assert_eq!(entry.result, Ok(ApplyResponse::Done));
                let meta = state.meta();
                assert_eq!(meta.digest, digest(before, &entry, &meta), "{index}");
            }
        }
    }
}
