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

impl Command {
    /// Returns the alarm for a permitted write that exceeded the quota of the member `id` at the log index `checked_at`.
    pub(crate) fn quota_alarm(request_id: u64, id: u64, checked_at: u64) -> Command {
        let (alarm, active) = (Alarm::NoSpace, true);
        Command {
            request_id,
            caller: Caller {
                identity: CallerIdentity::Internal,
                auth_revision: checked_at,
            },
            op: Op::Member(MemberOp::Alarm(AlarmChange { id, alarm, active })),
        }
    }

    /// Returns the log index at which the quota was checked, if this is the alarm for an exceeded quota.
    pub fn quota_checked_at(&self) -> Option<u64> {
        let is_own_alarm = matches!(self.op, Op::Member(MemberOp::Alarm(_)))
            && self.caller.identity == CallerIdentity::Internal;
        Some(self.caller.auth_revision).filter(|index| is_own_alarm && *index > 0)
    }
}

/// The sender of a request. It consists of the sender's identity, and the auth revision at which the receiving member
/// looked up the sender's credential.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// The identity that the request's credential stands for.
    pub identity: CallerIdentity,
    /// The auth revision at which the caller's credential was looked up. The lookup is made by the member that received
    /// the request. The value is 0 for an anonymous caller, and `u64::MAX` for a JWT from an external identity
    /// provider. In the alarm for an exceeded quota, it is the log index at which the member checked the rejected write.
    pub auth_revision: u64,
}

impl Caller {
    /// A caller without a credential.
    pub const ANONYMOUS: Caller = Caller {
        identity: CallerIdentity::Anonymous,
        auth_revision: 0,
    };

    /// The caller that is recorded in log entries which no client requested. A member proposes such entries itself, for
    /// example to expire a lease.
    pub const INTERNAL: Caller = Caller {
        identity: CallerIdentity::Internal,
        auth_revision: 0,
    };

    /// Returns the `Caller` for a request that authenticates `user` with a JWT from an external identity provider.
    ///
    /// Such a JWT contains no auth revision, so the caller gets an ordinary JWT credential with the revision
    /// `u64::MAX`. A client cannot claim that revision in a token of its own.
    ///
    /// The credential never becomes stale, not even after a password change. It is valid as long as the user exists.
    /// Older releases treat it in the same way, so its log entry requires no minimum cluster version.
    pub(crate) fn with_provider_token(user: UserName) -> Caller {
        Caller {
            identity: CallerIdentity::User(user, Credential::Jwt(u64::MAX)),
            auth_revision: u64::MAX,
        }
    }
}

/// The party on whose behalf a request runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallerIdentity {
    /// No credential was presented, or auth was disabled on the member that received the request.
    Anonymous,
    /// A user and the credential it presented. The credential may become invalid before the request is applied.
    User(UserName, Credential),
    /// The request comes from a member itself and not from a client. Members make such requests to expire leases, to
    /// refresh tokens and to expire tokens, for example.
    Internal,
}

/// The credential that a user presented with a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Credential {
    /// A simple token. The first field is the token's id. The second field is the user's credential epoch at the time
    /// when the receiving member looked the token up. The credential epoch is the auth revision from which the user's
    /// credentials are valid.
    SimpleToken(SimpleTokenId, u64),
    /// A JWT. The number is the auth revision in the JWT's `revision` claim.
    Jwt(u64),
    /// A client certificate. Its common name (CN) is the name of the user.
    Certificate,
}

/// Id under which a simple token is stored. Ids sort in login order and do not reveal the token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SimpleTokenId {
    /// Log index of the login that issued the token.
    pub index: u64,
    /// SHA-256 hash of the token's random prefix. A simple token has the form `<random prefix>.<log index>`, and the
    /// prefix is its secret part.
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
    /// Expires a lease that was not renewed in time. The first field is the lease id. The second field is the log index
    /// of the last renewal that the proposing member knew of. If the lease has been renewed after that index, the entry
    /// has no effect. Clients cannot request this operation.
    LeaseExpire(i64, u64),
    /// Records how much of their TTL some leases have left, so that a later leader can continue the countdown. Each
    /// pair holds a lease id and the remaining seconds. Clients cannot request this operation.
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
    /// Grants a permission to a role. The permission is `None` if the request omitted that field. Such a request is
    /// rejected, but the server first checks that the caller is an admin.
    RoleGrantPermission(RoleName, Option<Permission>),
    /// Revokes a role's permission on exactly this key and range end.
    RoleRevokePermission(RoleName, KeyAndRangeEnd),
    /// Records that simple tokens have been used, which postpones their expiry. Tokens that no longer exist are
    /// ignored. Clients cannot request this operation.
    TokenRefresh(Vec<SimpleTokenId>),
    /// Expires idle simple tokens. Each item holds a token's id and the refresh count that the token had when the
    /// expiry was proposed. A token is kept if its refresh count has changed since then. Clients cannot request this
    /// operation.
    TokenExpire(Vec<(SimpleTokenId, u64)>),
    /// A command of etcd's v2 API. The v2 API has its own users, separate from those of v3, so the command carries its
    /// own caller.
    V2(Box<v2::Command>),
    /// Raises the cluster version to one that all members support. The version never decreases. Clients cannot request
    /// this operation.
    ClusterVersion(Version),
    /// Lets a restored cluster continue at this revision or above, once. Clients cannot request this operation.
    SkipRevisions(i64),
}

/// A key and a range end as sent by the client. An empty end selects the single key, and an end of one zero byte
/// selects all keys from `key` on.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyAndRangeEnd {
    /// First key of the range.
    pub key: Bytes,
    /// Exclusive end of the range.
    pub range_end: Bytes,
}

impl KeyAndRangeEnd {
    /// Returns the range that selects only `key`.
    pub fn single(key: &Bytes) -> KeyAndRangeEnd {
        KeyAndRangeEnd {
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
    /// The new value of the key. It is empty if `ignore_value` is set.
    pub value: Bytes,
    /// Id of the lease to attach the key to, or 0 for no lease.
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
    /// Applies the wrapped change without checking that the cluster keeps its quorum. The wrapped change adds, removes
    /// or promotes a member. A member proposes this variant if it runs with `--strict-reconfig-check=false` and the
    /// cluster version is at least 0.5.
    Unchecked(Box<MemberOp>),
}

impl MemberOp {
    /// Returns the wrapped operation if `self` is [`MemberOp::Unchecked`], and `self` otherwise.
    pub fn change(&self) -> &MemberOp {
        if let MemberOp::Unchecked(op) = self {
            return op.change();
        }
        self
    }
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
    pub range: KeyAndRangeEnd,
    /// Whether to return the deleted key-value pairs.
    pub prev_kv: bool,
}

/// Request to read the keys of a range.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Range {
    /// Keys to read.
    pub range: KeyAndRangeEnd,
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
    /// The keys to compare. For a key that does not exist, all numeric fields count as zero, and every comparison of
    /// the value fails.
    pub range: KeyAndRangeEnd,
    /// The relation, such as "equal" or "greater", that must hold between the key's field and the value in `operand`.
    pub relation: CompareOperator,
    /// The field to compare and the value to compare it with.
    pub operand: CompareOperand,
}

/// The operator of a comparison in a transaction. It relates a field of the stored key to the value given in the
/// request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompareOperator {
    /// The comparison holds if the key's field (such as its version) equals the value given in the request.
    Equal,
    /// The comparison holds if the key's field (such as its version) is greater than the value given in the request.
    Greater,
    /// The comparison holds if the key's field (such as its version) is less than the value given in the request.
    Less,
    /// The comparison holds if the key's field (such as its version) differs from the value given in the request.
    NotEqual,
}

/// One operand of a comparison in a transaction. The variant selects which field of the key is compared, and it holds
/// the value to compare that field with.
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
    /// The user's credential epoch at the time when the password was checked. The credential epoch is the auth revision
    /// from which the user's credentials are valid; a password change, for example, advances it. If the epoch has
    /// changed by the time this login is applied, no token is issued.
    pub epoch: u64,
    /// Kind of token to issue.
    pub kind: TokenKind,
    /// SHA-256 hash of the new token's random prefix. A simple token has the form `<random prefix>.<log index>`, and
    /// the prefix is its secret part.
    pub prefix_hash: [u8; 32],
    /// The token limits that are configured on the member that received the login. The limits are carried in the log
    /// entry so that all members apply the entry identically, even if their own flags set different limits.
    pub limits: TokenLimits,
}

/// Limits on the number of live simple tokens. The default value imposes no limit. The default is used for log entries
/// from older server versions, because those entries contain no limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TokenLimits {
    /// Maximum number of live tokens per user; 0 means no limit. If a login would exceed this limit, the user's least
    /// recently refreshed token is evicted. The order of refreshes is their order in the raft log.
    pub per_user: u64,
    /// Maximum number of live tokens of all users together; 0 means no limit. A login that would exceed this limit is
    /// rejected. A user who is at the per-user limit can still log in, because the new token replaces one of that
    /// user's old tokens.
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
    /// The access that the permission allows: read, write or both. A kind that the server does not know is stored, but
    /// it allows nothing. etcd does the same (`range_perm_cache.go`).
    pub kind: PermissionKind,
    /// Keys that the permission covers.
    pub range: KeyAndRangeEnd,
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
