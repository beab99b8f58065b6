//! The calls of the matrix: every RPC, with each variant that a member decides in another way.

use crate::fuzz::ops::{
    add_role, add_user, change_password, grant_permission, grant_role, login_as, plain_get,
    plain_txn, plain_watch, revoke_permission, revoke_role, serializable_get,
};
use crate::fuzz::twins::APP;
use crate::plan::HeldAt;
use gatehouse::state::RpcAuthorisationRequirement;
use gatehouse::window::ServerDelayPoint;
use gatehouse_judge::record::{GrantKind, Op, V2Ask};
use gatehouse_judge::text::Text;

/// The number of a call within its cell: 1 for the warm-up, and 2 for the call itself.
pub(super) type Round = u8;

/// A value of the axis *call*.
#[derive(Debug)]
#[non_exhaustive]
pub struct MatrixCall {
    /// The name in a cell's name.
    pub name: &'static str,
    /// The RPC's name in the protocol, or the part of the v2 API.
    pub rpc: &'static str,
    pub(super) kind: Kind,
    pub(super) op: fn(Round) -> Op,
    /// The calls that root makes first. Each may need the one before it.
    pub(super) preparation: fn(Round) -> Vec<Op>,
}

impl PartialEq for MatrixCall {
    fn eq(&self, other: &MatrixCall) -> bool {
        self.name == other.name
    }
}

impl Eq for MatrixCall {}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Read,
    Write,
    /// A write that a warm-up would change too much.
    Once,
    Login,
    /// A write whose stream can stay open from the warm-up to the call.
    Renewal,
    /// A watch on the stream that the warm-up has left open.
    Reuse,
    /// A read whose response has several chunks, between which it can be held at this point.
    Chunks(HeldAt),
    /// A stream that stays open.
    Stream,
    /// A call that waits for root.
    Waiter,
}

const fn call(
    name: &'static str,
    rpc: &'static str,
    kind: Kind,
    op: fn(Round) -> Op,
    preparation: fn(Round) -> Vec<Op>,
) -> MatrixCall {
    MatrixCall {
        name,
        rpc,
        kind,
        op,
        preparation,
    }
}

const V2_KEYS: &str = "/v2/keys";
const V2_AUTH: &str = "/v2/auth";

/// The lease that no call revokes, and the one with which root holds a lock.
pub(super) const LEASE: i64 = 5;
const ROOTS_LEASE: i64 = 6;

/// The election that alice has won.
const ELECTION: &str = "a/election";

fn numbered(name: &str, round: Round) -> Text {
    format!("{name}{round}").into()
}

fn nothing(_: Round) -> Vec<Op> {
    Vec::new()
}

fn grant_lease(lease: i64) -> Op {
    Op::LeaseGrant { lease, ttl: 600 }
}

fn key(round: Round) -> Vec<Op> {
    vec![Op::put(numbered("a/", round), "0")]
}

fn shared_lease(_: Round) -> Vec<Op> {
    vec![grant_lease(LEASE), Op::leased_put("a/leased", "0", LEASE)]
}

fn own_lease(round: Round) -> Vec<Op> {
    vec![
        grant_lease(round.into()),
        Op::leased_put(numbered("a/leased", round), "0", round.into()),
    ]
}

fn lock(name: &str, round: Round, lease: i64) -> Op {
    Op::Lock {
        name: numbered(name, round),
        lease,
    }
}

fn campaign(name: Text) -> Op {
    Op::Campaign {
        name,
        lease: LEASE,
        value: "0".into(),
    }
}

fn elected(_: Round) -> Vec<Op> {
    vec![grant_lease(LEASE), campaign(ELECTION.into())]
}

/// The user and the role that calls change. Other calls delete those whose names begin with `gone`.
fn user(_: Round) -> Vec<Op> {
    vec![add_user("carol")]
}

fn role(name: &str, round: Round) -> Vec<Op> {
    vec![add_role(&numbered(name, round))]
}

fn learner(_: Round) -> Vec<Op> {
    vec![Op::MemberAdd {
        new: 5,
        learner: true,
    }]
}

fn in_parts(serializable: bool) -> Op {
    let (key, range_end) = ("a/".into(), "b0".into());
    Op::Get {
        key,
        range_end,
        serializable,
        limit: 0,
        revision: 0,
        count_only: false,
        in_parts: true,
        options: None,
    }
}

/// Returns a v2 request without a credential.
pub(super) fn v2(ask: V2Ask) -> Op {
    Op::V2 {
        user: Text::default(),
        password: Text::default(),
        ask,
    }
}

const RANGE: Kind = Chunks(HeldAt::RangeChunk);
const BACKUP: Kind = Chunks(HeldAt::Window(ServerDelayPoint::BackupChunkToNext));

use Kind::{Chunks, Login, Once, Read, Renewal, Reuse, Stream, Waiter, Write};

/// All values of the axis.
#[rustfmt::skip]
pub static CALLS: [MatrixCall; 69] = [
    call("get",                       "Range",                Read,    |_| plain_get("a/k"), nothing),
    call("serializable-get",          "Range",                Read,    |_| serializable_get("a/k"), nothing),
    call("range-stream",              "RangeStream",          RANGE,   |_| in_parts(false), nothing),
    call("serializable-range-stream", "RangeStream",          RANGE,   |_| in_parts(true), nothing),
    call("put",                       "Put",                  Write,   |n| Op::put("a/k", numbered("", n)), nothing),
    call("put-with-lease",            "Put",                  Write,   |n| Op::leased_put("a/leased", numbered("", n), LEASE), shared_lease),
    call("delete",                    "DeleteRange",          Write,   |n| Op::Delete { key: numbered("a/", n), range_end: "".into(), prev_kv: true }, key),
    call("txn",                       "Txn",                  Write,   |n| plain_txn(vec![Op::put("a/k", numbered("t", n))]), nothing),
    call("nested-txn",                "Txn",                  Write,   |_| plain_txn(vec![plain_txn(vec![plain_get("a/k")])]), nothing),
    call("read-txn",                  "Txn",                  Read,    |_| plain_txn(vec![plain_get("a/k")]), nothing),
    call("serializable-txn",          "Txn",                  Read,    |_| plain_txn(vec![serializable_get("a/k")]), nothing),
    call("compact",                   "Compact",              Write,   |n| Op::Compact { revision: 1 + i64::from(n) }, nothing),
    call("watch",                     "Watch",                Stream,  |_| Op::Watch(plain_watch("a/k", "", 1)), nothing),
    call("second-watch",              "Watch",                Reuse,   |_| Op::Watch(plain_watch("a/k", "", 50)), nothing),
    call("lease-grant",               "LeaseGrant",           Write,   |n| grant_lease(20 + i64::from(n)), nothing),
    call("lease-revoke",              "LeaseRevoke",          Write,   |n| Op::LeaseRevoke { lease: n.into() }, own_lease),
    call("lease-keep-alive",          "LeaseKeepAlive",       Renewal, |_| Op::LeaseKeepAlive { lease: LEASE }, shared_lease),
    call("lease-ttl",                 "LeaseTimeToLive",      Read,    |_| Op::LeaseTimeToLive { lease: LEASE, keys: false }, shared_lease),
    call("lease-keys",                "LeaseTimeToLive",      Read,    |_| Op::LeaseTimeToLive { lease: LEASE, keys: true }, shared_lease),
    call("leases",                    "LeaseLeases",          Read,    |_| Op::Leases {}, shared_lease),
    call("lock",                      "Lock",                 Waiter,  |n| lock("a/lock", n, LEASE), shared_lease),
    call("unlock",                    "Unlock",               Write,   |n| Op::Unlock { name: numbered("a/held", n), lease: LEASE }, |n| vec![grant_lease(LEASE), lock("a/held", n, LEASE)]),
    call("campaign",                  "Campaign",             Waiter,  |n| campaign(numbered("a/campaign", n)), shared_lease),
    call("proclaim",                  "Proclaim",             Write,   |n| Op::Proclaim { name: ELECTION.into(), lease: LEASE, value: numbered("", n), elected: 0 }, elected),
    call("election-leader",           "Leader",               Read,    |_| Op::Leader { name: ELECTION.into() }, elected),
    call("observe",                   "Observe",              Stream,  |_| Op::Observe { name: ELECTION.into(), for_ms: 1 }, elected),
    call("resign",                    "Resign",               Write,   |n| Op::Resign { name: numbered("a/won", n), lease: LEASE, elected: 0 }, |n| vec![grant_lease(LEASE), campaign(numbered("a/won", n))]),
    call("auth-status",               "AuthStatus",           Read,    |_| Op::AuthStatus {}, nothing),
    call("login",                     "Authenticate",         Login,   |_| login_as("alice"), nothing),
    call("auth-enable",               "AuthEnable",           Once,    |_| Op::AuthEnable {}, nothing),
    call("auth-disable",              "AuthDisable",          Once,    |_| Op::AuthDisable {}, nothing),
    call("user-add",                  "UserAdd",              Write,   |n| add_user(&numbered("new", n)), nothing),
    call("user-get",                  "UserGet",              Read,    |_| Op::UserGet { user: "alice".into() }, nothing),
    call("other-user-get",            "UserGet",              Read,    |_| Op::UserGet { user: "root".into() }, nothing),
    call("user-list",                 "UserList",             Read,    |_| Op::UserList {}, nothing),
    call("user-delete",               "UserDelete",           Write,   |n| Op::UserDelete { user: numbered("gone", n) }, |n| vec![add_user(&numbered("gone", n))]),
    call("change-password",           "UserChangePassword",   Write,   |n| change_password("carol", &numbered("carol-1", n)), user),
    call("grant-role",                "UserGrantRole",        Write,   |n| grant_role("carol", if n == 1 { "App" } else { "root" }), user),
    call("revoke-role",               "UserRevokeRole",       Write,   |n| revoke_role("bob", &numbered("held", n)), |n| [role("held", n), vec![grant_role("bob", &numbered("held", n))]].concat()),
    call("role-add",                  "RoleAdd",              Write,   |n| add_role(&numbered("new", n)), nothing),
    call("role-get",                  "RoleGet",              Read,    |_| Op::RoleGet { role: APP.into() }, nothing),
    call("other-role-get",            "RoleGet",              Read,    |_| Op::RoleGet { role: APP.into() }, nothing),
    call("role-list",                 "RoleList",             Read,    |_| Op::RoleList {}, nothing),
    call("role-delete",               "RoleDelete",           Write,   |n| Op::RoleDelete { role: numbered("gone", n) }, |n| role("gone", n)),
    call("grant-permission",          "RoleGrantPermission",  Write,   |n| grant_permission("App", GrantKind::Read, &numbered("g/", n), ""), nothing),
    call("revoke-permission",         "RoleRevokePermission", Write,   |n| revoke_permission("App", &numbered("h/", n), ""), |n| vec![grant_permission("App", GrantKind::Read, &numbered("h/", n), "")]),
    call("member-list",               "MemberList",           Read,    |_| Op::MemberList { serializable: false }, nothing),
    call("serializable-member-list",  "MemberList",           Read,    |_| Op::MemberList { serializable: true }, nothing),
    call("member-add",                "MemberAdd",            Once,    |_| Op::MemberAdd { new: 5, learner: true }, nothing),
    call("member-remove",             "MemberRemove",         Once,    |_| Op::MemberRemove { old: 5 }, learner),
    call("member-update",             "MemberUpdate",         Write,   |n| Op::MemberUpdate { of: 1, second_url: n }, nothing),
    call("member-promote",            "MemberPromote",        Once,    |_| Op::MemberPromote { new: 5 }, learner),
    call("promote-voter",             "MemberPromote",        Write,   |_| Op::MemberPromote { new: 1 }, nothing),
    call("status",                    "Status",               Read,    |_| Op::Status {}, nothing),
    call("alarms",                    "Alarm",                Read,    |_| Op::Alarms {}, nothing),
    call("alarm-disarm",              "Alarm",                Write,   |_| Op::AlarmDisarm { of: 1 }, nothing),
    call("hash",                      "Hash",                 Read,    |_| Op::Hash {}, nothing),
    call("hash-kv",                   "HashKV",               Read,    |_| Op::HashKv {}, nothing),
    call("snapshot",                  "Snapshot",             BACKUP,  |_| Op::Snapshot {}, nothing),
    call("defragment",                "Defragment",           Read,    |_| Op::Defragment {}, nothing),
    call("move-leader",               "MoveLeader",           Once,    |_| Op::MoveLeader { to: 1 }, nothing),
    call("downgrade",                 "Downgrade",            Read,    |_| Op::Downgrade {}, nothing),
    call("v2-get",                    V2_KEYS,                Read,    |_| v2(V2Ask::Get { key: "/a/k".into(), quorum: false }), nothing),
    call("v2-put",                    V2_KEYS,                Write,   |n| v2(V2Ask::Put { key: "/a/k".into(), value: numbered("", n) }), nothing),
    call("v2-delete",                 V2_KEYS,                Write,   |n| v2(V2Ask::Delete { key: numbered("/a/", n), recursive: false }), key),
    call("v2-watch",                  V2_KEYS,                Waiter,  |n| v2(V2Ask::WatchHistory { key: numbered("/a/watched", n) }), |n| vec![Op::put(numbered("a/watched", n), "0")]),
    call("v2-user-get",               V2_AUTH,                Read,    |_| v2(V2Ask::UserGet { name: "root".into() }), nothing),
    call("v2-user-add",               V2_AUTH,                Write,   |n| v2(V2Ask::User { name: numbered("new", n), password: "new-1".into(), roles: Vec::new() }), nothing),
    call("v2-grant",                  V2_AUTH,                Write,   |n| v2(V2Ask::Grant { name: "carol".into(), role: if n == 1 { "App" } else { "root" }.into() }), user),
];

impl MatrixCall {
    pub(super) fn requirement(&self) -> RpcAuthorisationRequirement {
        match (self.rpc, self.kind) {
            ("Alarm", Write) => RpcAuthorisationRequirement::ALARM_CHANGE,
            _ if self.name.starts_with("other-") => RpcAuthorisationRequirement::Admin,
            (V2_KEYS, _) => RpcAuthorisationRequirement::Keys,
            (V2_AUTH, _) => RpcAuthorisationRequirement::Admin,
            (rpc, _) => RpcAuthorisationRequirement::of(rpc),
        }
    }

    /// Whether the call belongs to the v2 API.
    pub fn is_v2(&self) -> bool {
        [V2_KEYS, V2_AUTH].contains(&self.rpc)
    }

    pub(super) fn is_v2_read(&self) -> bool {
        self.is_v2() && self.kind != Write
    }

    /// Returns the role that gives a caller access.
    pub(super) fn role(&self) -> &'static str {
        match self.requirement() {
            RpcAuthorisationRequirement::Admin => "root",
            RpcAuthorisationRequirement::Maintenance(role) => role.name(),
            _ => APP,
        }
    }

    /// Returns the kind of permission that is not enough for the call.
    pub(super) fn insufficient_permission(&self) -> GrantKind {
        match self.kind {
            Write | Renewal | Waiter if self.name != "nested-txn" => GrantKind::Read,
            _ => GrantKind::Write,
        }
    }

    pub(super) fn changes_members(&self) -> bool {
        self.rpc.starts_with("Member") && self.kind != Read
    }

    /// Whether the call belongs to the Lock or the Election service.
    pub(super) fn uses_queue(&self) -> bool {
        [
            "Lock", "Unlock", "Campaign", "Proclaim", "Leader", "Observe", "Resign",
        ]
        .contains(&self.rpc)
    }

    /// Whether the call needs a permission on every key of [`LEASE`].
    pub(super) fn needs_leased_keys(&self) -> bool {
        [
            "put-with-lease",
            "lease-keep-alive",
            "lease-keys",
            "leases",
            "lock",
            "campaign",
            "proclaim",
        ]
        .contains(&self.name)
    }

    /// Returns the points at which the call can be held between its check and its effect.
    pub(super) fn hold_points(&self) -> Vec<HeldAt> {
        use ServerDelayPoint::{CheckToRead, PasswordCheckedToProposed, TokenResolvedToProposed};
        match self.kind {
            Login => vec![
                HeldAt::AfterCheck,
                HeldAt::Window(PasswordCheckedToProposed),
            ],
            _ if self.is_v2_read() => vec![HeldAt::Window(PasswordCheckedToProposed)],
            _ if self.rpc == "MoveLeader" => vec![HeldAt::AfterCheck],
            Write | Once | Renewal | Waiter => vec![HeldAt::Window(TokenResolvedToProposed)],
            Read if ["serializable-get", "serializable-txn"].contains(&self.name) => {
                vec![HeldAt::AfterCheck, HeldAt::Window(CheckToRead)]
            }
            Read | Reuse | Chunks(_) | Stream => vec![HeldAt::AfterCheck],
        }
    }

    /// Returns what root does so that the call, if it is open, has to wait.
    pub(super) fn obstacle(&self) -> Vec<Op> {
        match (self.op)(2) {
            Op::Lock { name, .. } | Op::Campaign { name, .. } => vec![
                grant_lease(ROOTS_LEASE),
                Op::Lock {
                    name,
                    lease: ROOTS_LEASE,
                },
            ],
            _ => Vec::new(),
        }
    }

    /// Returns the call of root that the call, if it is still open, would notice.
    pub(super) fn release(&self) -> Option<Op> {
        Some(match (self.op)(2) {
            Op::Lock { name, .. } | Op::Campaign { name, .. } => Op::Unlock {
                name,
                lease: ROOTS_LEASE,
            },
            Op::Observe { name, .. } => Op::leased_put(format!("{name}/{LEASE}"), "3", LEASE),
            Op::Watch(watch) => Op::put(watch.key, "3"),
            Op::V2 { .. } => Op::put("a/watched2", "3"),
            _ => return None,
        })
    }
}
