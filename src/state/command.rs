//! The contents of a log entry: the [`Caller`] and the requested [`Op`]. These types are independent of protobuf. A
//! command is always well-formed, but its permissions have not been checked yet.

use super::name::{RoleName, UserName};
use super::password::PasswordHash;
use super::v2;
use super::version::Version;
use bytes::Bytes;

/// One committed request, with its caller.
#[derive(Clone, Debug, PartialEq)]
pub struct Command {
    /// Random id chosen by the member that received the request. That member uses it to find the client call that is
    /// waiting for this log entry. It also identifies the request in traces.
    pub request_id: u64,
    /// The caller, as identified from its credential when the request was proposed.
    pub caller: Caller,
    /// The requested operation.
    pub op: Op,
}

/// The sender of a request: its identity, and the auth revision at which the receiving member looked up its credential.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// The identity that the request's credential stands for.
    pub identity: CallerIdentity,
    /// Auth revision of the state in which the receiving member looked up the credential; 0 for an anonymous caller.
    pub auth_revision: u64,
}

impl Caller {
    /// A caller without a credential.
    pub const ANONYMOUS: Caller = Caller {
        identity: CallerIdentity::Anonymous,
        auth_revision: 0,
    };

    /// The caller of log entries that members propose on their own initiative, such as lease expiries.
    pub const INTERNAL: Caller = Caller {
        identity: CallerIdentity::Internal,
        auth_revision: 0,
    };
}

/// The party on whose behalf a request runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallerIdentity {
    /// No credential was presented, or auth was disabled on the member that received the request.
    Anonymous,
    /// A user and the credential it presented. The credential may become invalid before the request is applied.
    User(UserName, Credential),
    /// A member acting on its own initiative rather than for a client, for example to expire leases or to refresh and
    /// expire tokens.
    Internal,
}

/// The credential that a user presented with a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Credential {
    /// A simple token: its id, and the user's credential epoch when the token was looked up. The epoch is the auth
    /// revision from which the user's credentials are valid.
    SimpleToken(TokenKey, u64),
    /// A JWT, with the auth revision from its `revision` claim.
    Jwt(u64),
    /// The common name (CN) of a client certificate.
    Certificate,
}

/// Id under which a simple token is stored. Ids sort in login order and do not reveal the token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TokenKey {
    /// Log index of the login that issued the token.
    pub index: u64,
    /// SHA-256 of the token's secret random part (a simple token has the form `<random prefix>.<log index>`).
    pub prefix_hash: [u8; 32],
}

/// The operation that a log entry requests.
#[derive(Clone, Debug, PartialEq)]
pub enum Op {
    /// Writes one key.
    Put(Put),
    /// Deletes the keys of a range.
    DeleteRange(DeleteRange),
    /// Evaluates comparisons, then runs the success or the failure branch.
    Txn(Txn),
    /// Compacts the key history: discards the versions that are not needed to read at this revision or later.
    Compact(i64),
    /// Creates a lease.
    LeaseGrant(LeaseGrant),
    /// Revokes a lease and deletes the keys attached to it.
    LeaseRevoke(i64),
    /// Renews a lease for its full TTL.
    LeaseRenew(i64),
    /// Expires a lease that was not renewed in time. Holds the lease id and the log index of the last renewal known to
    /// the proposer. If the lease has been renewed since, the entry has no effect. Clients cannot request this
    /// operation.
    LeaseExpire(i64, u64),
    /// Records the remaining TTL of leases, as pairs of lease id and seconds, so that a later leader can continue the
    /// countdown. Clients cannot request this operation.
    LeaseCheckpoint(Vec<(i64, i64)>),
    /// Changes the cluster's membership or alarms.
    Member(MemberOp),
    /// Enables auth.
    AuthEnable,
    /// Disables auth and revokes all tokens.
    AuthDisable,
    /// Issues a token to a user whose password has been verified.
    Authenticate(Authenticate),
    /// Creates a user without roles.
    UserAdd(UserAdd),
    /// Deletes a user and its tokens.
    UserDelete(UserName),
    /// Replaces a user's password and revokes the user's tokens.
    UserChangePassword(UserName, PasswordHash),
    /// Grants a role to a user.
    UserGrantRole(UserName, RoleName),
    /// Revokes a role from a user.
    UserRevokeRole(UserName, RoleName),
    /// Creates a role without permissions.
    RoleAdd(RoleName),
    /// Deletes a role and revokes it from every user.
    RoleDelete(RoleName),
    /// Grants a permission to a role. `None` means that the request omitted the permission field. Such a request is
    /// rejected, but only after the check that the caller is an admin.
    RoleGrantPermission(RoleName, Option<Permission>),
    /// Revokes a role's permission on exactly this key and range end.
    RoleRevokePermission(RoleName, RawRange),
    /// Records that simple tokens have been used, which postpones their expiry. Tokens that no longer exist are
    /// ignored. Clients cannot request this operation.
    TokenRefresh(Vec<TokenKey>),
    /// Expires idle simple tokens. Each token is listed with its refresh count as the proposer saw it. A token whose
    /// count has changed since is kept. Clients cannot request this operation.
    TokenExpire(Vec<(TokenKey, u64)>),
    /// A command of etcd's v2 API. That API has separate users, so the command contains its own v2 caller.
    V2(Box<v2::Command>),
    /// Raises the cluster version to one that all members support. The version never decreases. Clients cannot request
    /// this operation.
    ClusterVersion(Version),
}

/// A key and a range end as sent by the client. An empty end selects the single key, and an end of one zero byte
/// selects all keys from `key` on.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RawRange {
    /// First key of the range.
    pub key: Bytes,
    /// Exclusive end of the range.
    pub range_end: Bytes,
}

impl RawRange {
    /// Returns the range that selects only `key`.
    pub fn single(key: &Bytes) -> RawRange {
        RawRange {
            key: key.clone(),
            range_end: Bytes::new(),
        }
    }
}

/// Request to write one key.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Put {
    /// The key, never empty.
    pub key: Bytes,
    /// The new value; empty with `ignore_value`.
    pub value: Bytes,
    /// Lease to attach, 0 for none.
    pub lease: i64,
    /// Whether to return the previous key-value pair.
    pub prev_kv: bool,
    /// Whether to keep the current value. The key must exist.
    pub ignore_value: bool,
    /// Whether to keep the current lease. The key must exist.
    pub ignore_lease: bool,
}

/// Request to create a lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaseGrant {
    /// Lease id; must not be 0.
    pub id: i64,
    /// Time to live in seconds.
    pub ttl: i64,
}

/// A change to the cluster's membership or alarms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberOp {
    /// Publishes a member's name and client URLs. Only the member itself proposes this.
    Publish(MemberPublish),
    /// Adds a member.
    Add(MemberAdd),
    /// Removes a member permanently.
    Remove(u64),
    /// Replaces a member's peer URLs.
    Update(u64, Vec<String>),
    /// Promotes a learner to a voter.
    Promote(u64),
    /// Raises or clears an alarm.
    Alarm(AlarmChange),
}

/// Request to add a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberAdd {
    /// Id of the new member, chosen at random by the member that received the request.
    pub id: u64,
    /// Peer URLs of the new member.
    pub peer_urls: Vec<String>,
    /// Whether the member joins as a non-voting learner.
    pub learner: bool,
}

/// A problem with a member. An alarm stays active until an administrator clears it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Alarm {
    /// The member's store has reached its size quota. The cluster rejects requests that need more space.
    NoSpace,
    /// The member's data differs from that of the other members. The cluster rejects reads and writes.
    Corrupt,
}

/// Request to raise or clear an alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AlarmChange {
    /// Id of the member that the alarm is for.
    pub id: u64,
    /// Type of the alarm.
    pub alarm: Alarm,
    /// `true` raises the alarm, and `false` clears it.
    pub active: bool,
}

/// The name and client URLs that a member publishes when it starts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberPublish {
    /// Id of the member.
    pub id: u64,
    /// Name of the member.
    pub name: String,
    /// Client URLs of the member.
    pub client_urls: Vec<String>,
}

/// Request to delete the keys of a range.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DeleteRange {
    /// Keys to delete.
    pub range: RawRange,
    /// Whether to return the deleted key-value pairs.
    pub prev_kv: bool,
}

/// Request to read the keys of a range.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Range {
    /// Keys to read.
    pub range: RawRange,
    /// Maximum number of keys to return; 0 means no limit.
    pub limit: i64,
    /// Key-value revision to read at; 0 or less means the latest.
    pub revision: i64,
    /// Sort order of the result; `None` means key order.
    pub sort: Option<(SortTarget, SortOrder)>,
    /// Whether to omit the values.
    pub keys_only: bool,
    /// Whether to return only the number of keys.
    pub count_only: bool,
    /// Minimum and maximum mod revision of the returned keys; 0 means no bound.
    pub mod_revision: (i64, i64),
    /// Minimum and maximum create revision of the returned keys; 0 means no bound.
    pub create_revision: (i64, i64),
}

/// The field by which the result of a range read is sorted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SortTarget {
    /// Sort by key.
    Key,
    /// Sort by version, the number of puts since the key was created.
    Version,
    /// Sort by create revision.
    Create,
    /// Sort by mod revision.
    Mod,
    /// Sort by value, bytewise.
    Value,
}

/// Direction of a sort.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SortOrder {
    /// Lowest first.
    Ascend,
    /// Highest first.
    Descend,
}

/// A transaction: evaluates comparisons, then runs the success or the failure branch.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Txn {
    /// Comparisons that must all hold for `success` to run.
    pub compares: Vec<Compare>,
    /// Operations to run if every comparison holds.
    pub success: Vec<TxnOp>,
    /// Operations to run if any comparison fails.
    pub failure: Vec<TxnOp>,
}

/// One operation of a transaction.
#[derive(Clone, Debug, PartialEq)]
pub enum TxnOp {
    /// Reads a range of keys.
    Range(Range),
    /// Writes one key.
    Put(Put),
    /// Deletes a range of keys.
    DeleteRange(DeleteRange),
    /// A nested transaction.
    Txn(Txn),
}

/// One comparison of a transaction. A comparison on a range must hold for every key in the range.
#[derive(Clone, Debug, PartialEq)]
pub struct Compare {
    /// Keys to compare. A missing key is treated as having all numeric fields zero, and fails every value comparison.
    pub range: RawRange,
    /// Required relation between the key's field and the operand.
    pub relation: CompareOperator,
    /// The field to compare and the value to compare it with.
    pub operand: CompareOperand,
}

/// Comparison operator between a key's stored field and the operand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompareOperator {
    /// The key's field must equal the operand.
    Equal,
    /// The key's field must be greater than the operand.
    Greater,
    /// The key's field must be less than the operand.
    Less,
    /// The key's field must differ from the operand.
    NotEqual,
}

/// The field of a key that a transaction's comparison reads, with the value to compare it with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CompareOperand {
    /// Compares the version, the number of puts since the key was created.
    Version(i64),
    /// Compares the create revision.
    Create(i64),
    /// Compares the mod revision.
    Mod(i64),
    /// Compares the value.
    Value(Bytes),
    /// Compares the id of the attached lease.
    Lease(i64),
}

/// Request to issue a token for a login whose password has been verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authenticate {
    /// Name of the user who logs in.
    pub user: UserName,
    /// The user's credential epoch (the auth revision from which its credentials are valid) when the password was
    /// checked. If the epoch has changed by the time of apply, no token is issued.
    pub epoch: u64,
    /// Kind of token to issue.
    pub kind: TokenKind,
    /// SHA-256 of the new token's secret random part (a simple token has the form `<random prefix>.<log index>`).
    pub prefix_hash: [u8; 32],
    /// Token limits configured on the member that received the login. They are part of the log entry because flags may
    /// differ between members, but all members must apply the entry identically.
    pub limits: TokenLimits,
}

/// Limits on the number of live simple tokens. The default is unlimited. It applies to log entries from older server
/// versions, which carry no limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TokenLimits {
    /// Maximum number of live tokens per user; 0 means no limit. A login that would exceed it evicts the user's token
    /// whose last refresh is earliest in the log.
    pub per_user: u64,
    /// Maximum number of live tokens of all users together; 0 means no limit. A login that would exceed it is rejected,
    /// unless the per-user limit evicts one of that user's tokens and so makes space.
    pub total: u64,
}

/// The kind of token that a login issues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenKind {
    /// A random token that is kept in the replicated state.
    Simple,
    /// A signed JSON Web Token (JWT), which the server does not store.
    Jwt,
}

/// Request to create a user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserAdd {
    /// Name of the user. An empty name is rejected, but only after the check that the caller is an admin.
    pub name: UserName,
    /// Hash of the user's password; empty for a `no_password` user.
    pub password: PasswordHash,
    /// Whether the user has no password and can authenticate only with a certificate.
    pub no_password: bool,
}

/// A permission to read or write a range of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permission {
    /// The allowed access. An unknown kind is stored but grants nothing (etcd's `range_perm_cache.go`).
    pub kind: PermissionKind,
    /// Keys that the permission covers.
    pub range: RawRange,
}

/// The access that a permission allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PermissionKind {
    /// Read access.
    Read,
    /// Write access.
    Write,
    /// Read and write access.
    ReadWrite,
    /// A permission type number that this version does not know.
    Unknown(i32),
}
