//! Tests the bounds on staleness on three members. One of them misses a change that ends access, and then gets every RPC and route.

use crate::auth::access_table::send_call;
use crate::client::{GrpcTestClient, block_on};
use crate::etcdctl::EtcdctlRunner;
use crate::harness::GatehouseCluster;
use crate::replication::cluster::find_leader;
use crate::replication::slow_links::relay::{NetworkLinkConfig, TcpRelay};
use crate::transport::http::client::http_request;
use base64::Engine as _;
use futures_util::future::join_all;
use gatehouse::internal::state::{CALLS, CallerPrivilegeLevel};
use gatehouse::pb::etcdserverpb as pb;
use std::process::Command;
use std::thread;
use std::time::Duration;
use tonic::{Code, Status};

/// Administrators in both APIs, and what is left of each after the changes.
const USERS: [(&str, CallerPrivilegeLevel); 3] = [
    ("revoked", CallerPrivilegeLevel::Powerless),
    ("changed", CallerPrivilegeLevel::BadToken),
    ("deleted", CallerPrivilegeLevel::BadToken),
];

const V2_REQUESTS: [&str; 9] = [
    "GET /v2/keys/k",
    "GET /v2/keys/k?wait=true&waitIndex=1",
    "PUT /v2/keys/k?value=v",
    "POST /v2/keys/queue?value=v",
    "GET /v2/auth/users",
    "GET /v2/auth/users/root",
    "GET /v2/auth/roles",
    "GET /v2/auth/roles/root",
    "DELETE /v2/auth/enable",
];

/// A request for every route of the gateway, which ignores unknown fields.
const GATEWAY_BODY: &str = r#"{"key": "aw==", "serializable": true, "create_request": {"key": "aw=="}, "ID": 7, "keys": true,
    "success": [{"request_range": {"key": "aw==", "serializable": true}}]}"#;

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    CutOff,
    Pause,
}

#[test]
fn member_that_is_cut_off_grants_no_revoked_access() {
    run(Fault::CutOff, true);
}

#[test]
fn member_that_is_cut_off_grants_no_anonymous_access_after_auth_enable() {
    run(Fault::CutOff, false);
}

#[test]
fn paused_member_grants_no_revoked_access() {
    run(Fault::Pause, true);
}

#[test]
fn paused_member_grants_no_anonymous_access_after_auth_enable() {
    run(Fault::Pause, false);
}

#[test]
fn by_default_member_with_users_needs_a_quorum_only_for_keys_and_backups() {
    let answers = |flags: &[&str], has_users: bool| {
        let flags = [
            flags,
            &[
                "--enable-v2",
                "--v2-auth=receiver",
                "--election-timeout=500",
            ],
        ];
        let mut cluster = GatehouseCluster::start(2, &flags.concat());
        let address = cluster.members[0].address();
        v2_as_root(&address, "PUT /v2/keys/k?value=v", "");
        if has_users {
            etcdctl(&address, "user add root --no-password");
        }
        cluster.members[1].kill();
        thread::sleep(Duration::from_secs(1));
        let caller = &Caller::anonymous(&address);
        thread::scope(|scope| {
            let v3 = [
                "kv/range",
                "kv/txn",
                "maintenance/snapshot",
                "maintenance/status",
                "cluster/member/list",
            ];
            let v3 = v3.map(|path| scope.spawn(move || caller.gateway_allows(path, GATEWAY_BODY)));
            let v2 = [V2_REQUESTS[0], "GET /v2/members", "GET /livez"];
            let v2 = v2.map(|request| scope.spawn(move || caller.v2_status(request) == 200));
            Vec::from_iter(v3.into_iter().chain(v2).map(|it| it.join().unwrap()))
        })
    };
    let bounded = [false, false, false, true, true, false, true, true];
    assert_eq!(answers(&[], true), bounded);
    let without_backup = [true, true, false, true, true, true, true, true];
    assert_eq!(answers(&[], false), without_backup);
    assert_eq!(answers(&["--max-staleness=off"], true), [true; 8]);
}

fn run(fault: Fault, starts_with_auth: bool) {
    let (cluster, mut relays) = start();
    let addresses = Vec::from_iter(cluster.members.iter().map(|member| member.address()));
    let leader = block_on(async {
        find_leader(&Vec::from_iter(
            addresses.iter().map(|it| GrpcTestClient::anonymous(it)),
        ))
        .await
    });
    let (stale, leader) = ((leader + 1) % 3, &addresses[leader]);
    let signal = |name: &str| {
        let pid = cluster.members[stale].pid().to_string();
        assert!(
            Command::new("kill")
                .args([name, &pid])
                .status()
                .unwrap()
                .success()
        );
    };
    set_up(leader);
    let callers = if starts_with_auth {
        enable_auth(leader);
        USERS
            .map(|(user, level)| Caller::logged_in(&addresses[stale], user, level))
            .to_vec()
    } else {
        vec![Caller::anonymous(&addresses[stale])]
    };
    callers.iter().for_each(Caller::assert_has_access);

    match fault {
        Fault::CutOff => drop(relays.remove(stale)),
        Fault::Pause => signal("-STOP"),
    }
    if starts_with_auth {
        revoke(leader)
    } else {
        enable_auth(leader)
    }
    thread::sleep(Duration::from_secs(1));
    thread::scope(|scope| {
        for caller in &callers {
            scope.spawn(move || block_on(caller.assert_rpcs_fail(fault)));
            scope.spawn(move || caller.assert_routes_fail());
        }
        if fault == Fault::Pause {
            // The requests wait in the sockets, and race with the entries that the member has missed.
            thread::sleep(Duration::from_millis(200));
            signal("-CONT");
        }
    });
    for path in [
        "/livez",
        "/health?serializable=true",
        "/metrics",
        "/version",
        "/v2/stats/self",
    ] {
        assert_eq!(
            http_request(&addresses[stale], &format!("GET {path}"), &[], "").status,
            200,
            "{path}"
        );
    }
}

/// Starts members that receive their peers' messages through relays.
fn start() -> (GatehouseCluster, Vec<TcpRelay>) {
    let flags = [
        "--max-staleness=1s",
        "--enable-v2",
        "--v2-auth=receiver",
        "--bcrypt-cost=4",
    ];
    let (mut cluster, mut relays, mut peers) =
        (GatehouseCluster::prepare(3, &flags), Vec::new(), Vec::new());
    for member in &mut cluster.members {
        let relay = TcpRelay::start(member.peer_port, NetworkLinkConfig::with_round_trip_ms(0));
        member.advertised_peer_port = relay.port;
        peers.push(format!("{}={}", member.name(), member.peer_url()));
        relays.push(relay);
    }
    for member in &mut cluster.members {
        member.set_initial_cluster("new", &peers.join(","));
        member.start();
    }
    cluster
        .members
        .iter_mut()
        .for_each(|member| member.wait_until_ready(1));
    (cluster, relays)
}

fn set_up(leader: &str) {
    for user in ["root", "revoked", "changed", "deleted"] {
        etcdctl(leader, &format!("user add {user}:pw"));
        etcdctl(leader, &format!("user grant-role {user} root"));
        v2_as_root(
            leader,
            &format!("PUT /v2/auth/users/{user}"),
            &format!(r#"{{"user": "{user}", "password": "pw", "roles": ["root"]}}"#),
        );
    }
    v2_as_root(leader, "PUT /v2/auth/roles/guest", r#"{"role": "guest"}"#);
    v2_as_root(leader, "PUT /v2/keys/k?value=v", "");
    // Without a key, the lease calls would need no permission.
    assert_eq!(
        http_request(
            leader,
            "POST /v3/lease/grant",
            &[],
            r#"{"ID": 7, "TTL": 600}"#
        )
        .status,
        200
    );
    etcdctl(leader, "put k v --lease=7");
}

fn enable_auth(leader: &str) {
    etcdctl(leader, "auth enable");
    v2_as_root(leader, "PUT /v2/auth/enable", "");
}

fn revoke(leader: &str) {
    etcdctl(leader, "--user root:pw user revoke-role revoked root");
    etcdctl(leader, "--user root:pw user delete deleted");
    let root = Caller::logged_in(leader, "root", CallerPrivilegeLevel::Admin);
    assert!(root.gateway_allows(
        "auth/user/changepw",
        r#"{"name": "changed", "password": "new"}"#
    ));
    v2_as_root(
        leader,
        "PUT /v2/auth/users/revoked",
        r#"{"user": "revoked", "revoke": ["root"]}"#,
    );
    v2_as_root(
        leader,
        "PUT /v2/auth/users/changed",
        r#"{"user": "changed", "password": "new"}"#,
    );
    v2_as_root(leader, "DELETE /v2/auth/users/deleted", "");
}

fn etcdctl(address: &str, command: &str) {
    let result = EtcdctlRunner::anonymous(address).run(command);
    assert_eq!(result.code, 0, "{result:?}");
}

fn v2_as_root(address: &str, request: &str, body: &str) {
    let response = http_request(address, request, &[&basic_auth("root")], body);
    assert!(response.status < 300, "{request}: {response:?}");
}

fn basic_auth(user: &str) -> String {
    let encoded = base64::engine::general_purpose::STANDARD.encode(format!("{user}:pw"));
    format!("Authorization: Basic {encoded}")
}

#[derive(Clone)]
struct Caller<'a> {
    address: &'a str,
    user_and_token: Option<(&'a str, String)>,
    level: CallerPrivilegeLevel,
}

impl<'a> Caller<'a> {
    fn anonymous(address: &'a str) -> Caller<'a> {
        Caller {
            address,
            user_and_token: None,
            level: CallerPrivilegeLevel::Anonymous,
        }
    }

    fn logged_in(address: &'a str, user: &'a str, level: CallerPrivilegeLevel) -> Caller<'a> {
        let login = http_request(
            address,
            "POST /v3/auth/authenticate",
            &[],
            &format!(r#"{{"name": "{user}", "password": "pw"}}"#),
        );
        let token = login.json()["token"].as_str().unwrap().to_owned();
        Caller {
            address,
            user_and_token: Some((user, token)),
            level,
        }
    }

    fn client(&self) -> GrpcTestClient {
        let client = GrpcTestClient::anonymous(self.address).with_timeout(Duration::from_secs(30));
        match &self.user_and_token {
            Some((_, token)) => client.with_token("token", token),
            None => client,
        }
    }

    fn has_lost(&self, rpc: &str) -> bool {
        let (_, requirement) = CALLS.iter().find(|(name, _)| *name == rpc).unwrap();
        requirement.answer(self.level).is_err()
    }

    fn gateway_allows(&self, path: &str, body: &str) -> bool {
        let header = self
            .user_and_token
            .as_ref()
            .map(|(_, token)| format!("Authorization: {token}"));
        let response = http_request(
            self.address,
            &format!("POST /v3/{path}"),
            header.as_deref().as_slice(),
            body,
        );
        response.status == 200
            && !response.body.contains("\"error\"")
            && !response.body.contains("\"canceled\"")
    }

    fn v2_status(&self, request: &str) -> u16 {
        let header = self
            .user_and_token
            .as_ref()
            .map(|(user, _)| basic_auth(user));
        http_request(self.address, request, header.as_deref().as_slice(), "").status
    }

    fn assert_has_access(&self) {
        for path in [
            "lease/timetolive",
            "kv/range",
            "kv/txn",
            "maintenance/status",
            "maintenance/snapshot",
        ] {
            assert!(self.gateway_allows(path, GATEWAY_BODY), "{path}");
        }
        assert_eq!(self.v2_status(V2_REQUESTS[0]), 200);
    }

    async fn assert_rpcs_fail(&self, fault: Fault) {
        let client = &self.client();
        let check = |rpc: &str, result: Result<(), Status>| {
            let code = result.err().map(|status| status.code());
            let is_denied = matches!(
                code,
                Some(Code::PermissionDenied | Code::Unauthenticated | Code::InvalidArgument)
            );
            assert!(
                code == Some(Code::Unavailable)
                    || rpc == "Snapshot" && code == Some(Code::Aborted)
                    || fault == Fault::Pause && (is_denied || !self.has_lost(rpc)),
                "{rpc}: {code:?}"
            );
        };
        let all =
            join_all(CALLS.iter().map(async |(rpc, _)| {
                check(rpc, send_call(client, rpc, "http://127.0.0.1:1").await)
            }));
        let range = pb::RangeRequest {
            key: "k".into(),
            serializable: true,
            ..Default::default()
        };
        let request = Some(pb::request_op::Request::RequestRange(range.clone()));
        let txn = pb::TxnRequest {
            success: vec![pb::RequestOp { request }],
            ..Default::default()
        };
        tokio::join!(
            async { check("Range", client.range(range.clone()).await.map(drop)) },
            async {
                check(
                    "RangeStream",
                    client.range_stream(range.clone()).await.map(drop),
                )
            },
            async { check("Txn", client.txn(txn).await.map(drop)) },
            async {
                check(
                    "MemberList",
                    client
                        .member_list(pb::MemberListRequest::default())
                        .await
                        .map(drop),
                )
            },
            all,
        );
    }

    fn assert_routes_fail(&self) {
        let rows = include_str!("../../../src/api/http/gateway/paths.rs").lines();
        let routes =
            Vec::from_iter(
                rows.filter_map(|row| match Vec::from_iter(row.split('"'))[..] {
                    ["    (", path, _, rpc, "),"] => Some((path, rpc)),
                    _ => None,
                }),
            );
        assert!(
            routes.len() >= CALLS.len() - 1,
            "only RangeStream has no route"
        );
        thread::scope(|scope| {
            for (path, _) in routes.into_iter().filter(|(_, rpc)| self.has_lost(rpc)) {
                scope.spawn(move || assert!(!self.gateway_allows(path, GATEWAY_BODY), "{path}"));
            }
            for request in V2_REQUESTS {
                scope.spawn(move || {
                    assert!([401, 503].contains(&self.v2_status(request)), "{request}")
                });
            }
        });
    }
}
