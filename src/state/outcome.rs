//! The output of applying a log entry: a result for the caller, writes for the store and events for watchers.

use super::command::{LeaseGrant, Permission, SimpleTokenId};
use super::name::{RoleName, UserName};
use super::record::{KvRecord, KvRevision, LeaseRecord, MemberRecord, TokenRecord, UserRecord};
use super::v2;
use super::version::Version;
use bytes::Bytes;

/// Everything that applying one log entry produced: the result for the client, the writes for the store, and the events
/// for watchers.
#[derive(Clone, Debug, PartialEq)]
pub struct AppliedEntry {
    /// The entry's log index.
    pub index: u64,
    /// Key-value revision after the log entry was applied, for the response header.
    pub revision: i64,
    /// Result for the caller. An error means that the request was rejected; the entry still counts as applied.
    pub result: Result<ApplyResponse, ApplyError>,
    /// Changes that the store must persist, in order.
    pub writes: Vec<StoreWrite>,
    /// Events for watchers, in the order in which they happened. The list contains both key changes and auth changes.
    pub events: Vec<KeyOrAuthChangeEvent>,
}

impl AppliedEntry {
    /// Whether the caller was refused, which happens before the request reads or changes any key.
    pub(crate) fn is_denied(&self) -> bool {
        use ApplyError::{AuthOldRevision, InvalidAuthToken, PermissionDenied, UserEmpty};
        use v2::V2Rejection::{Again, Denied};
        matches!(
            self.result,
            Err(UserEmpty | InvalidAuthToken | AuthOldRevision | PermissionDenied)
                | Ok(ApplyResponse::V2(Err(Denied | Again)))
        )
    }
}

/// The response to a request that was applied successfully.
#[derive(Clone, Debug, PartialEq)]
pub enum ApplyResponse {
    /// Response to [`super::command::Put`]: the previous key-value pair, if it was requested and exists.
    Put(Option<KeyValue>),
    /// Response to [`super::command::DeleteRange`].
    DeleteRange(DeleteResult),
    /// Response to [`super::command::Txn`].
    Txn(TxnResponse),
    /// Response to a login that issued a simple token: the id under which the new token is stored.
    Authenticated(SimpleTokenId),
    /// Response to a login that must be retried. No token was issued. The user's credentials were invalidated, for
    /// example by a password change, after the password was checked but before the login's log entry was applied.
    AuthenticateAgain,
    /// Response to any request that returns no data.
    Done,
    /// Response to a successful login when the server issues JWTs. The field is an auth revision. The member that
    /// received the login must put this revision into the JWT that it signs.
    Admitted(u64),
    /// Response to a membership or alarm change: the members after the change, with their ids.
    Members(Vec<(u64, MemberRecord)>),
    /// Response to a lease grant: the id and TTL of the new lease.
    LeaseGranted(LeaseGrant),
    /// Response to a lease renewal: the full TTL in seconds, or `None` if the lease does not exist.
    LeaseRenewed(Option<i64>),
    /// Response to a command of the v2 API. If the command failed, its error is in this variant and not in an
    /// `ApplyError`, because the v2 API has its own error codes and texts.
    V2(Result<v2::V2Response, v2::V2Rejection>),
    /// Response to a cluster version change: the cluster version after the change was applied.
    ClusterVersion(Version),
}

/// Result of deleting a range of keys.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DeleteResult {
    /// Number of deleted keys.
    pub deleted: i64,
    /// The deleted key-value pairs, if they were requested.
    pub prev_kvs: Vec<KeyValue>,
}

/// Result of a range read.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RangeResult {
    /// The key-value pairs, sorted and limited as requested.
    pub kvs: Vec<KeyValue>,
    /// Whether the limit cut off the result, so that the range has more key-value pairs than were returned.
    pub more: bool,
    /// Total number of keys in the range, regardless of the limit.
    pub count: i64,
}

/// Result of a transaction.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TxnResponse {
    /// Whether all comparisons held, so that the success branch ran.
    pub succeeded: bool,
    /// One response for each operation of the branch that ran.
    pub responses: Vec<TxnOpResponse>,
}

/// The response to one operation of a transaction.
#[derive(Clone, Debug, PartialEq)]
pub enum TxnOpResponse {
    /// Result of a range read.
    Range(RangeResult),
    /// Result of a put: the previous key-value pair, if it was requested and exists.
    Put(Option<KeyValue>),
    /// Result of a deletion.
    DeleteRange(DeleteResult),
    /// Result of a nested transaction.
    Txn(TxnResponse),
}

impl TxnResponse {
    /// Returns the number of keys that the transaction's reads have returned.
    pub fn keys_read(&self) -> usize {
        let keys = self.responses.iter().map(|response| match response {
            TxnOpResponse::Range(found) => found.kvs.len(),
            TxnOpResponse::Txn(nested) => nested.keys_read(),
            TxnOpResponse::Put(_) | TxnOpResponse::DeleteRange(_) => 0,
        });
        keys.sum()
    }
}

/// A key and its value as clients see them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct KeyValue {
    /// The key.
    pub key: Bytes,
    /// The value; empty if the request asked for keys only.
    pub value: Bytes,
    /// Revision of the put that created the key.
    pub create_revision: i64,
    /// Revision of the last put.
    pub mod_revision: i64,
    /// Number of puts since the key was created.
    pub version: i64,
    /// Id of the lease that the key is attached to, or 0 if the key has no lease.
    pub lease: i64,
}

/// One change that an applied log entry makes to the on-disk store. The store makes these changes in order, in the same
/// transaction that records the applied index.
#[derive(Clone, Debug, PartialEq)]
pub enum StoreWrite {
    /// Writes a new version of a key, or a tombstone.
    Kv(KvRevision, KvRecord),
    /// Deletes one version of a key, which a compaction has made obsolete.
    KvGone(KvRevision),
    /// Stores the record of the user with this name. If the record is `None`, the user is deleted from the store.
    User(UserName, Option<UserRecord>),
    /// Writes one database row of a role's permissions, or deletes the row (`None`). The first field is the row's name.
    /// A small role has a single row, named after the role; a large role is split over several rows.
    Role(RoleName, Option<Vec<Permission>>),
    /// Stores the record of the simple token with this id. If the record is `None`, the token is deleted from the
    /// store.
    Token(SimpleTokenId, Option<TokenRecord>),
    /// Stores the record of the lease with this id. If the record is `None`, the lease is deleted from the store.
    Lease(i64, Option<LeaseRecord>),
    /// Writes a member record. Removed members keep a record too.
    Member(u64, MemberRecord),
    /// Writes or deletes one database row of the v2 API's state.
    V2(v2::V2Row),
}

impl StoreWrite {
    /// Whether this deletes a key of the v3 or the v2 API.
    pub fn deletes_key(&self) -> bool {
        matches!(self, StoreWrite::Kv(_, record) if record.tombstone)
            || matches!(self, StoreWrite::V2(v2::V2Row::Node(_, None)))
    }
}

/// A change that watchers may need to see.
#[derive(Clone, Debug, PartialEq)]
pub enum KeyOrAuthChangeEvent {
    /// A key was written.
    Put(KeyValue),
    /// A key was deleted. The fields are the key and the revision of the deletion.
    Delete(Bytes, i64),
    /// The auth store changed. Open watches must be rechecked against the state after the change.
    AuthChanged,
}

/// Reason why the state machine rejected a log entry or a read. There is one variant for each reason that a caller can
/// act on. `api/grpc/status.rs` maps each to etcd's code and text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ApplyError {
    /// The caller is anonymous, or a user name is empty.
    #[error("user name is empty")]
    UserEmpty,
    /// The caller's token is no longer valid. It expired or was revoked after the receiving member looked it up.
    #[error("invalid auth token")]
    InvalidAuthToken,
    /// The caller's JWT carries an outdated auth revision. Users, roles or permissions have changed since the JWT was
    /// issued.
    #[error("revision of auth store is old")]
    AuthOldRevision,
    /// The caller lacks a required permission.
    #[error("permission denied")]
    PermissionDenied,
    /// AuthEnable was called, but the user `root` does not exist.
    #[error("root user does not exist")]
    RootUserNotExist,
    /// AuthEnable was called, but the user `root` lacks the role `root`.
    #[error("root user does not have root role")]
    RootRoleNotExist,
    /// UserAdd named a user that already exists.
    #[error("user name already exists")]
    UserAlreadyExist,
    /// The user does not exist.
    #[error("user name not found")]
    UserNotFound,
    /// RoleAdd named a role that already exists.
    #[error("role name already exists")]
    RoleAlreadyExist,
    /// The role does not exist.
    #[error("role name not found")]
    RoleNotFound,
    /// RoleAdd was called with an empty name.
    #[error("role name is empty")]
    RoleEmpty,
    /// The user is unknown or the password is wrong. The two cases are deliberately indistinguishable.
    #[error("authentication failed, invalid user ID or password")]
    AuthFailed,
    /// A user without a password tried to log in.
    #[error("authentication failed, password was given for no password user")]
    NoPasswordUser,
    /// A login was attempted while auth is disabled.
    #[error("authentication is not enabled")]
    AuthNotEnabled,
    /// A login would exceed the limit on the total number of simple tokens.
    #[error("too many requests")]
    TooManyTokens,
    /// The auth change is invalid. It would do one of the following:
    /// - delete the user `root` or the role `root` while auth is enabled;
    /// - revoke the role `root` from the user `root` while auth is enabled;
    /// - grant a permission on an empty key range.
    #[error("invalid auth management")]
    InvalidAuthMgmt,
    /// RoleGrantPermission was called without a permission.
    #[error("permission not given")]
    PermissionNotGiven,
    /// UserRevokeRole named a role that the user does not hold.
    #[error("role is not granted to the user")]
    RoleNotGranted,
    /// RoleRevokePermission named a permission that the role does not have.
    #[error("permission is not granted to the role")]
    PermissionNotGranted,
    /// A put used `ignore_value` or `ignore_lease` on a key that does not exist.
    #[error("key not found")]
    KeyNotFound,
    /// The lease does not exist.
    #[error("requested lease not found")]
    LeaseNotFound,
    /// LeaseGrant used an id that already exists.
    #[error("lease already exists")]
    LeaseExists,
    /// LeaseGrant requested a TTL above etcd's maximum.
    #[error("too large lease TTL")]
    LeaseTtlTooLarge,
    /// The member does not exist or has been removed.
    #[error("member not found")]
    MemberNotFound,
    /// MemberAdd used the id of a current or removed member.
    #[error("member ID already exist")]
    MemberExists,
    /// Another member already uses the peer URL.
    #[error("Peer URLs already exists")]
    PeerUrlExists,
    /// MemberPromote named a member that is already a voter.
    #[error("can only promote a learner member")]
    NotALearner,
    /// MemberAdd would exceed the maximum number of learners.
    #[error("too many learner members in cluster")]
    TooManyLearners,
    /// The membership change was rejected as unsafe. After the change, the voters that have ever started would be too
    /// few to form a quorum.
    #[error("re-configuration failed due to not enough started members")]
    NotEnoughStarted,
    /// A member's store has reached its size quota.
    #[error("mvcc: database space exceeded")]
    NoSpace,
    /// A transaction would compare, read or copy more bytes than a log entry may.
    #[error("transaction is too costly")]
    TxnTooCostly,
    /// A member's data differs from that of the other members.
    #[error("corrupt cluster")]
    Corrupt,
    /// The requested revision has been compacted.
    #[error("required revision has been compacted")]
    Compacted,
    /// The requested revision does not exist yet.
    #[error("required revision is a future revision")]
    FutureRevision,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn denial_is_recognised_in_both_apis() {
        let is_denied = |result| {
            let entry = AppliedEntry {
                index: 1,
                revision: 1,
                result,
                writes: Vec::new(),
                events: Vec::new(),
            };
            entry.is_denied()
        };
        let results = [
            Err(ApplyError::PermissionDenied),
            Ok(ApplyResponse::V2(Err(v2::V2Rejection::Denied))),
            Ok(ApplyResponse::V2(Ok(v2::V2Response::Done))),
        ];
        assert_eq!(results.map(is_denied), [true, true, false]);
    }
}
