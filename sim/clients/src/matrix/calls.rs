//! The calls of the matrix: every RPC, with each variant that a member decides in another way.

use gatehouse::state::RpcAuthorisationRequirement;

/// A value of the axis *call*.
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MatrixCall {
    /// The name in a cell's name.
    pub name: &'static str,
    /// The RPC's name in the protocol, or the part of the v2 API.
    pub rpc: &'static str,
    pub(super) kind: Kind,
    /// The fields of the step. A `#` is 1 in the warm-up, and 2 in the call itself.
    pub(super) step: &'static str,
    /// The steps that root makes first, separated by `;`. Those with a `#` are made for both numbers.
    pub(super) preparation: &'static str,
}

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
    Chunks(&'static str),
    /// A stream that stays open, and would get the event of this step.
    Stream(&'static str),
    /// A write that waits behind root, until root makes this step.
    Waiter(&'static str),
}

const fn call(
    name: &'static str,
    rpc: &'static str,
    kind: Kind,
    step: &'static str,
    preparation: &'static str,
) -> MatrixCall {
    MatrixCall {
        name,
        rpc,
        kind,
        step,
        preparation,
    }
}

const V2_KEYS: &str = "/v2/keys";
const V2_AUTH: &str = "/v2/auth";

const KEY: &str = "do='put',key='a/#',value='0'";
const LEASE: &str = "do='lease-grant',lease=#,ttl=600";
const LEASED_KEY: &str = "do='lease-grant',lease=#,ttl=600;do='put',key='a/#',value='0',lease=#";
const LOCKED: &str = "do='lease-grant',lease=#,ttl=600;do='lock',name='a/#',lease=#";
const ELECTED: &str = "do='lease-grant',lease=#,ttl=600;do='campaign',name='a/#',lease=#,value='0'";
const USER: &str = "do='user-add',user='u#',password='u-1'";
const ROLE: &str = "do='role-add',role='r#'";
const USER_WITH_ROLE: &str =
    "do='user-add',user='u#',password='u-1';do='grant-role',user='u#',role='app'";
const ROLE_WITH_GRANT: &str =
    "do='role-add',role='r#';do='grant-permission',role='r#',grant={kind='read',key='b'}";
const LEARNER: &str = "do='member-add',new=5,learner=true";

const RANGE: Kind = Chunks("range-chunk-to-next");

use Kind::{Chunks, Login, Once, Read, Renewal, Reuse, Stream, Waiter, Write};

/// All values of the axis.
#[rustfmt::skip]
pub static CALLS: [MatrixCall; 69] = [
    call("get",                      "Range",                Read,  "do='get',key='a/k'", ""),
    call("serializable-get",         "Range",                Read,  "do='get',key='a/k',serializable=true", ""),
    call("range-stream",             "RangeStream",          RANGE, "do='get',key='a/',range_end='a0',in_parts=true", KEY),
    call("serializable-range-stream", "RangeStream",         RANGE, "do='get',key='a/',range_end='a0',in_parts=true,serializable=true", KEY),
    call("put",                      "Put",                  Write, "do='put',key='a/k',value='#'", ""),
    call("put-with-lease",           "Put",                  Write, "do='put',key='a/k',value='#',lease=#", LEASED_KEY),
    call("delete",                   "DeleteRange",          Write, "do='delete',key='a/#',prev_kv=true", KEY),
    call("txn",                      "Txn",                  Write, "do='txn',success=[{do='put',key='a/k',value='#'}]", ""),
    call("nested-txn",               "Txn",                  Write, "do='txn',success=[{do='txn',success=[{do='get',key='a/k'}]}]", ""),
    call("read-txn",                 "Txn",                  Read,  "do='txn',success=[{do='get',key='a/k'}]", ""),
    call("serializable-txn",         "Txn",                  Read,  "do='txn',success=[{do='get',key='a/k',serializable=true}]", ""),
    call("compact",                  "Compact",              Write, "do='compact',revision=#", ""),
    call("watch",                    "Watch",                Stream("do='put',key='a/k',value='3'"), "do='watch',key='a/k'", ""),
    call("second-watch",             "Watch",                Reuse, "do='watch',key='a/k',for_ms=50", ""),
    call("lease-grant",              "LeaseGrant",           Write, LEASE, ""),
    call("lease-revoke",             "LeaseRevoke",          Write, "do='lease-revoke',lease=#", LEASED_KEY),
    call("lease-keep-alive",         "LeaseKeepAlive",       Renewal, "do='lease-keep-alive',lease=#", LEASED_KEY),
    call("lease-ttl",                "LeaseTimeToLive",      Read,  "do='lease-time-to-live',lease=#", LEASED_KEY),
    call("lease-keys",               "LeaseTimeToLive",      Read,  "do='lease-time-to-live',lease=#,keys=true", LEASED_KEY),
    call("leases",                   "LeaseLeases",          Read,  "do='leases'", LEASED_KEY),
    call("lock",                     "Lock",                 Waiter("do='unlock',name='a/2',lease=3"), "do='lock',name='a/#',lease=#", LEASE),
    call("unlock",                   "Unlock",               Write, "do='unlock',name='a/#',lease=#", LOCKED),
    call("campaign",                 "Campaign",             Waiter("do='unlock',name='a/2',lease=3"), "do='campaign',name='a/#',lease=#,value='#'", LEASE),
    call("proclaim",                 "Proclaim",             Write, "do='proclaim',name='a/#',lease=#,value='#'", ELECTED),
    call("election-leader",          "Leader",               Read,  "do='leader',name='a/#'", ELECTED),
    call("observe",                  "Observe",              Stream("do='put',key='a/2/2',value='3',lease=2"), "do='observe',name='a/#'", ELECTED),
    call("resign",                   "Resign",               Write, "do='resign',name='a/#',lease=#", ELECTED),
    call("auth-status",              "AuthStatus",           Read,  "do='auth-status'", ""),
    call("login",                    "Authenticate",         Login, "do='login',user='alice',password='alice-1'", ""),
    call("auth-enable",              "AuthEnable",           Once,  "do='auth-enable'", ""),
    call("auth-disable",             "AuthDisable",          Once,  "do='auth-disable'", ""),
    call("user-add",                 "UserAdd",              Write, USER, ""),
    call("user-get",                 "UserGet",              Read,  "do='user-get',user='alice'", ""),
    call("other-user-get",           "UserGet",              Read,  "do='user-get',user='root'", ""),
    call("user-list",                "UserList",             Read,  "do='user-list'", ""),
    call("user-delete",              "UserDelete",           Write, "do='user-delete',user='u#'", USER),
    call("change-password",          "UserChangePassword",   Write, "do='change-password',user='u#',password='u-2'", USER),
    call("grant-role",               "UserGrantRole",        Write, "do='grant-role',user='u#',role='root'", USER),
    call("revoke-role",              "UserRevokeRole",       Write, "do='revoke-role',user='u#',role='app'", USER_WITH_ROLE),
    call("role-add",                 "RoleAdd",              Write, ROLE, ""),
    call("role-get",                 "RoleGet",              Read,  "do='role-get',role='app'", ""),
    call("other-role-get",           "RoleGet",              Read,  "do='role-get',role='app'", ""),
    call("role-list",                "RoleList",             Read,  "do='role-list'", ""),
    call("role-delete",              "RoleDelete",           Write, "do='role-delete',role='r#'", ROLE),
    call("grant-permission",         "RoleGrantPermission",  Write, "do='grant-permission',role='r#',grant={kind='read',key='b'}", ROLE),
    call("revoke-permission",        "RoleRevokePermission", Write, "do='revoke-permission',role='r#',key='b'", ROLE_WITH_GRANT),
    call("member-list",              "MemberList",           Read,  "do='member-list'", ""),
    call("serializable-member-list", "MemberList",           Read,  "do='member-list',serializable=true", ""),
    call("member-add",               "MemberAdd",            Once,  "do='member-add',new=5,learner=true", ""),
    call("member-remove",            "MemberRemove",         Once,  "do='member-remove',old=5", LEARNER),
    call("member-update",            "MemberUpdate",         Write, "do='member-update',of=1,second_url=#", ""),
    call("member-promote",           "MemberPromote",        Once,  "do='member-promote',new=5", LEARNER),
    call("promote-voter",            "MemberPromote",        Write, "do='member-promote',new=1", ""),
    call("status",                   "Status",               Read,  "do='status'", ""),
    call("alarms",                   "Alarm",                Read,  "do='alarms'", ""),
    call("alarm-disarm",             "Alarm",                Write, "do='alarm-disarm',of=1", ""),
    call("hash",                     "Hash",                 Read,  "do='hash'", ""),
    call("hash-kv",                  "HashKV",               Read,  "do='hash-kv'", ""),
    call("snapshot",                 "Snapshot",             Chunks("backup-chunk-to-next"), "do='snapshot'", ""),
    call("defragment",               "Defragment",           Read,  "do='defragment'", ""),
    call("move-leader",              "MoveLeader",           Once,  "do='move-leader',to=1", ""),
    call("downgrade",                "Downgrade",            Read,  "do='downgrade'", ""),
    call("v2-get",                   V2_KEYS,                Read,  "do='v2',ask={get={key='/a/k'}}", ""),
    call("v2-put",                   V2_KEYS,                Write, "do='v2',ask={put={key='/a/k',value='#'}}", ""),
    call("v2-delete",                V2_KEYS,                Write, "do='v2',ask={delete={key='/a/#'}}", KEY),
    call("v2-watch",                 V2_KEYS,                Waiter("do='put',key='a/2',value='3'"), "do='v2',ask={watch-history={key='/a/#'}}", KEY),
    call("v2-user-get",              V2_AUTH,                Read,  "do='v2',ask={user-get={name='root'}}", ""),
    call("v2-user-add",              V2_AUTH,                Write, "do='v2',ask={user={name='u#',password='u-1'}}", ""),
    call("v2-grant",                 V2_AUTH,                Write, "do='v2',ask={grant={name='u#',role='root'}}", USER),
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
            _ => "app",
        }
    }

    /// Returns the kind of permission that is not enough for the call.
    pub(super) fn insufficient_permission(&self) -> &'static str {
        match self.kind {
            Write | Renewal | Waiter(_) if self.name != "nested-txn" => "read",
            _ => "write",
        }
    }

    /// Returns the last point at which the call can be held before it takes effect.
    pub(super) fn hold_point(&self) -> &'static str {
        match self.kind {
            Login => "password-checked-to-proposed",
            _ if self.is_v2_read() => "password-checked-to-proposed",
            _ if self.rpc == "MoveLeader" => "after-check",
            Write | Once | Renewal | Waiter(_) => "token-resolved-to-proposed",
            Read | Reuse | Chunks(_) | Stream(_) => "after-check",
        }
    }
}
