//! Maps the gateway's URL paths below `/v3/` to RPCs. The paths are the same as in etcd.

use super::descriptors;
use prost_reflect::MethodDescriptor;

/// A gateway route: URL path, gRPC service name and method name.
type GatewayRoute = (&'static str, &'static str, &'static str);

const KV: &str = "etcdserverpb.KV";
const WATCH: &str = "etcdserverpb.Watch";
const LEASE: &str = "etcdserverpb.Lease";
const CLUSTER: &str = "etcdserverpb.Cluster";
const MAINTENANCE: &str = "etcdserverpb.Maintenance";
const AUTH: &str = "etcdserverpb.Auth";
const LOCK: &str = "v3lockpb.Lock";
const ELECTION: &str = "v3electionpb.Election";

#[rustfmt::skip]
const PATHS: &[GatewayRoute] = &[
    ("kv/range", KV, "Range"),
    ("kv/put", KV, "Put"),
    ("kv/deleterange", KV, "DeleteRange"),
    ("kv/txn", KV, "Txn"),
    ("kv/compaction", KV, "Compact"),
    ("watch", WATCH, "Watch"),
    ("lease/grant", LEASE, "LeaseGrant"),
    ("lease/revoke", LEASE, "LeaseRevoke"),
    ("lease/keepalive", LEASE, "LeaseKeepAlive"),
    ("lease/timetolive", LEASE, "LeaseTimeToLive"),
    ("lease/leases", LEASE, "LeaseLeases"),
    ("kv/lease/revoke", LEASE, "LeaseRevoke"),
    ("kv/lease/timetolive", LEASE, "LeaseTimeToLive"),
    ("kv/lease/leases", LEASE, "LeaseLeases"),
    ("cluster/member/add", CLUSTER, "MemberAdd"),
    ("cluster/member/remove", CLUSTER, "MemberRemove"),
    ("cluster/member/update", CLUSTER, "MemberUpdate"),
    ("cluster/member/list", CLUSTER, "MemberList"),
    ("cluster/member/promote", CLUSTER, "MemberPromote"),
    ("maintenance/alarm", MAINTENANCE, "Alarm"),
    ("maintenance/status", MAINTENANCE, "Status"),
    ("maintenance/defragment", MAINTENANCE, "Defragment"),
    ("maintenance/hash", MAINTENANCE, "Hash"),
    ("maintenance/hashkv", MAINTENANCE, "HashKV"),
    ("maintenance/snapshot", MAINTENANCE, "Snapshot"),
    ("maintenance/transfer-leadership", MAINTENANCE, "MoveLeader"),
    ("maintenance/downgrade", MAINTENANCE, "Downgrade"),
    ("auth/enable", AUTH, "AuthEnable"),
    ("auth/disable", AUTH, "AuthDisable"),
    ("auth/status", AUTH, "AuthStatus"),
    ("auth/authenticate", AUTH, "Authenticate"),
    ("auth/user/add", AUTH, "UserAdd"),
    ("auth/user/get", AUTH, "UserGet"),
    ("auth/user/list", AUTH, "UserList"),
    ("auth/user/delete", AUTH, "UserDelete"),
    ("auth/user/changepw", AUTH, "UserChangePassword"),
    ("auth/user/grant", AUTH, "UserGrantRole"),
    ("auth/user/revoke", AUTH, "UserRevokeRole"),
    ("auth/role/add", AUTH, "RoleAdd"),
    ("auth/role/get", AUTH, "RoleGet"),
    ("auth/role/list", AUTH, "RoleList"),
    ("auth/role/delete", AUTH, "RoleDelete"),
    ("auth/role/grant", AUTH, "RoleGrantPermission"),
    ("auth/role/revoke", AUTH, "RoleRevokePermission"),
    ("lock/lock", LOCK, "Lock"),
    ("lock/unlock", LOCK, "Unlock"),
    ("election/campaign", ELECTION, "Campaign"),
    ("election/proclaim", ELECTION, "Proclaim"),
    ("election/leader", ELECTION, "Leader"),
    ("election/observe", ELECTION, "Observe"),
    ("election/resign", ELECTION, "Resign"),
];

/// Returns the descriptor of the RPC that is served at `path`.
pub(super) fn find(path: &str) -> Option<MethodDescriptor> {
    let (_, service, name) = PATHS.iter().find(|(known, ..)| *known == path)?;
    descriptors::method(service, name)
}

/// The beginnings of the gateway's URL paths.
pub(super) const PREFIXES: [&str; 2] = ["/v3/", "/v3beta/"];

/// Whether the RPC at `url_path`, such as `/v3/watch`, takes a stream of requests.
pub(in crate::api::http) fn has_request_stream(url_path: &str) -> bool {
    let path = PREFIXES.iter().find_map(|it| url_path.strip_prefix(it));
    path.and_then(find)
        .is_some_and(|method| method.is_client_streaming())
}

/// Returns the first path of the RPC with this gRPC path, such as `/etcdserverpb.KV/Put`, and its descriptor.
pub fn gateway_route(grpc_path: &str) -> Option<(&'static str, MethodDescriptor)> {
    let rpc = grpc_path.strip_prefix('/')?.split_once('/')?;
    let (path, ..) = PATHS.iter().find(|it| (it.1, it.2) == rpc)?;
    Some((path, find(path)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn json_gateway_has_a_path_for_every_rpc_except_range_stream() {
        for (path, ..) in PATHS {
            assert!(find(path).is_some(), "{path}");
        }
        let known: BTreeSet<String> = PATHS
            .iter()
            .map(|(_, service, name)| format!("{service}.{name}"))
            .collect();
        let all = descriptors::methods().map(|method| method.full_name().to_owned());
        let missing: Vec<String> = all.filter(|name| !known.contains(name)).collect();
        // etcd has no gateway path for `RangeStream`.
        assert_eq!(missing, ["etcdserverpb.KV.RangeStream"]);
    }
}
