//! Tests of leases and watches through Debian's `etcdctl`, on clusters of one and three members.

use crate::client::{GrpcTestClient, block_on};
use crate::etcdctl::{EtcdctlRunner, set_up_auth};
use crate::harness::{GatehouseCluster, eventually};
use gatehouse::pb::etcdserverpb as pb;
use std::time::Duration;

/// Exit code with which `etcdctl lease timetolive` and `etcdctl lease list` report every error. `etcdctl` calls this
/// code "bad connection", but these commands use it for other errors too.
const BAD_CONNECTION: i32 = 2;

/// Exit code of `etcdctl watch` when the server cancels the watch.
const INTERRUPTED: i32 = 5;

const DENIED: &str = "etcdserver: permission denied";

/// Grants a lease with `etcdctl`, and returns the lease id. The id is parsed from the output line `lease ID granted
/// with TTL(…)`.
#[track_caller]
fn grant(ctl: &EtcdctlRunner, ttl: u32) -> String {
    let output = ctl.run(&format!("lease grant {ttl}"));
    let words: Vec<&str> = output.stdout.split(' ').collect();
    assert_eq!(output.code, 0, "{}", output.stderr);
    assert_eq!(words[2..].join(" "), format!("granted with TTL({ttl}s)\n"));
    words[1].to_owned()
}

fn check_lease_lifecycle(members: usize) {
    let cluster = GatehouseCluster::start(members, &["--bcrypt-cost=4"]);
    let (root, alice) = set_up_auth(&cluster.addresses());
    let lease = grant(&root, 60);
    root.run("lease list")
        .assert_stdout(&format!("found 1 leases\n{lease}\n"));
    root.run(&format!("put --lease={lease} foo bar"))
        .assert_stdout("OK\n");
    root.run(&format!("put --lease={lease} other bar"))
        .assert_stdout("OK\n");
    root.run(&format!("lease keep-alive --once {lease}"))
        .assert_stdout(&format!("lease {lease} keepalived with TTL(60)\n"));
    let left = root.run(&format!("lease timetolive {lease} --keys")).stdout;
    let (granted, keys) = left.split_once(", remaining(").unwrap();
    assert_eq!(granted, format!("lease {lease} granted with TTL(60s)"));
    assert!(keys.ends_with("s), attached keys([foo other])\n"), "{keys}");
    // Alice may read only one of the lease's two keys, and may write neither.
    for line in [
        format!("lease timetolive {lease} --keys"),
        "lease list".to_owned(),
    ] {
        alice.run(&line).assert_error(BAD_CONNECTION, DENIED);
    }
    let revoke = format!("lease revoke {lease}");
    let failed = |why: &str| format!("failed to revoke lease ({why})");
    alice.run(&revoke).assert_error(1, &failed(DENIED));
    root.run(&revoke)
        .assert_stdout(&format!("lease {lease} revoked\n"));
    root.run("get --prefix o").assert_stdout("");
    alice.run("get foo").assert_stdout("");
    root.run(&format!("lease timetolive {lease}"))
        .assert_stdout(&format!("lease {lease} already expired\n"));
    let unknown = "etcdserver: requested lease not found";
    root.run(&revoke).assert_error(1, &failed(unknown));
    root.run(&format!("put --lease={lease} foo bar"))
        .assert_error(1, unknown);
    let short = grant(&root, 2);
    root.run(&format!("put --lease={short} foo bar"))
        .assert_stdout("OK\n");
    std::thread::sleep(Duration::from_millis(3_500));
    root.run("get foo").assert_stdout("");
    root.run("lease list").assert_stdout("found 0 leases\n");
}

#[test]
fn lease_lifecycle_works_on_single_member_cluster() {
    check_lease_lifecycle(1);
}

#[test]
fn lease_lifecycle_works_on_three_member_cluster() {
    check_lease_lifecycle(3);
}

fn check_watch_lifecycle(members: usize) {
    let cluster = GatehouseCluster::start(members, &["--bcrypt-cost=4"]);
    let (root, alice) = set_up_auth(&cluster.addresses());
    root.run("put foo 1").assert_stdout("OK\n");
    let mut watch = alice.run_in_background("watch --prev-kv --rev=2 foo fop");
    watch.assert_next_output("PUT\nfoo\n1\n");
    root.run("put foo 2").assert_stdout("OK\n");
    watch.assert_next_output("PUT\nfoo\n1\nfoo\n2\n");
    root.run("put other 2").assert_stdout("OK\n");
    root.run("del foo").assert_stdout("1\n");
    watch.assert_next_output("DELETE\nfoo\n2\nfoo\n\n");
    root.run("user revoke-role alice reader")
        .assert_stdout("Role reader is revoked from user alice\n");
    root.run("put foo 3").assert_stdout("OK\n");
    let ended = watch.wait_for_exit();
    assert_eq!((ended.code, ended.stdout.as_str()), (INTERRUPTED, ""));
    // This version of `etcdctl` does not print the cancel reason. `sim/madsim/tests/server/watches.rs` checks it.
    assert_eq!(ended.stderr, "Error: watch is canceled by the server\n");
    let denied = alice.run("watch foo");
    assert_eq!((denied.code, denied.stdout.as_str()), (INTERRUPTED, ""));
    assert!(denied.stderr.contains(DENIED), "{denied:?}");
}

#[test]
fn watch_on_single_member_cluster_delivers_events_until_permission_is_revoked() {
    check_watch_lifecycle(1);
}

#[test]
fn watch_on_three_member_cluster_delivers_events_until_permission_is_revoked() {
    check_watch_lifecycle(3);
}

#[test]
fn watch_survives_a_member_restart_after_auth_is_disabled() {
    let mut cluster = GatehouseCluster::start(1, &["--bcrypt-cost=4"]);
    let (root, alice) = set_up_auth(&cluster.addresses());
    root.run("put foo 1").assert_stdout("OK\n");
    let mut watch = alice.run_in_background("watch --rev=2 foo");
    watch.assert_next_output("PUT\nfoo\n1\n");
    root.run("auth disable")
        .assert_stdout("Authentication Disabled\n");
    let anonymous = EtcdctlRunner::anonymous(&cluster.addresses());
    anonymous.run("put foo 2").assert_stdout("OK\n");
    watch.assert_next_output("PUT\nfoo\n2\n");
    assert!(cluster.members[0].terminate().success());
    cluster.members[0].start();
    cluster.members[0].wait_until_ready(2);
    anonymous.run("put foo 3").assert_stdout("OK\n");
    watch.assert_next_output("PUT\nfoo\n3\n");
}

#[test]
fn etcdctl_make_mirror_copies_only_keys_the_user_may_read() {
    let cluster = GatehouseCluster::start(1, &["--bcrypt-cost=4"]);
    let (root, alice) = set_up_auth(&cluster.addresses());
    let copy = GatehouseCluster::start(1, &[]);
    let target = EtcdctlRunner::anonymous(&copy.addresses());
    root.run("put other secret").assert_stdout("OK\n");
    root.run("put foo 1").assert_stdout("OK\n");
    let _mirror =
        alice.run_in_background(&format!("make-mirror --prefix foo {}", copy.addresses()));
    for value in [1, 2] {
        root.run(&format!("put foo {value}")).assert_stdout("OK\n");
        let copied = format!("foo\n{value}\n");
        eventually("the mirrored key", || {
            (target.run("get --from-key a").stdout == copied).then_some(())
        });
    }
}

#[test]
fn watch_from_compacted_revision_is_cancelled() {
    let cluster = GatehouseCluster::start(1, &[]);
    let anonymous = EtcdctlRunner::anonymous(&cluster.addresses());
    for value in 1..5 {
        anonymous
            .run(&format!("put foo {value}"))
            .assert_stdout("OK\n");
    }
    anonymous
        .run("compact 4")
        .assert_stdout("compacted revision 4\n");
    let ended = anonymous.run("watch --rev=2 foo");
    assert_eq!(ended.code, INTERRUPTED);
    let text = "watch was canceled (etcdserver: mvcc: required revision has been compacted)";
    assert!(ended.stderr.contains(text), "{}", ended.stderr);
    anonymous
        .run_in_background("watch --rev=4 foo")
        .assert_next_output("PUT\nfoo\n3\nPUT\nfoo\n4\n");
}

/// Grants a lease with the TTL `granted`, waits about 5 s, and transfers the leadership to the other member. Returns the
/// lease's remaining TTL in seconds, as each of the two members reports it.
async fn lease_ttls_after_leader_change(cluster: &GatehouseCluster, granted: i64) -> Vec<i64> {
    let members = cluster.members.iter();
    let clients = members.map(|member| GrpcTestClient::anonymous(&member.address()));
    let clients: Vec<GrpcTestClient> = clients.collect();
    let grant = pb::LeaseGrantRequest {
        id: 7,
        ttl: granted,
    };
    clients[0].lease_grant(grant).await.unwrap();
    let ttl = async |client: &GrpcTestClient| {
        let request = pb::LeaseTimeToLiveRequest { id: 7, keys: false };
        client.lease_time_to_live(request).await.unwrap().ttl
    };
    while ttl(&clients[0]).await.max(ttl(&clients[1]).await) >= granted - 5 {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let status = async |at: usize| clients[at].status(pb::StatusRequest {}).await.unwrap();
    let first = status(0).await;
    let follower = usize::from(first.leader == first.header.unwrap().member_id);
    let target_id = status(follower).await.header.unwrap().member_id;
    let moved = clients[1 - follower].move_leader(pb::MoveLeaderRequest { target_id });
    moved.await.unwrap();
    // Once this write returns, the new leader has applied the first log entry of its term.
    clients[follower].set("foo", "1").await.unwrap();
    vec![ttl(&clients[0]).await, ttl(&clients[1]).await]
}

#[test]
fn leader_change_extends_only_short_leases_and_none_with_the_flag_for_checkpoints() {
    let [short, long] = [(); 2].map(|()| GatehouseCluster::start(2, &[]));
    let checkpoints = GatehouseCluster::start(2, &["--feature-gates=LeaseCheckpoint=true"]);
    let (short, long, kept) = block_on(async {
        tokio::join!(
            lease_ttls_after_leader_change(&short, 50),
            lease_ttls_after_leader_change(&long, 100),
            lease_ttls_after_leader_change(&checkpoints, 50)
        )
    });
    assert!(short.iter().all(|ttl| *ttl >= 45), "{short:?}");
    assert!(long.iter().all(|ttl| *ttl < 95), "{long:?}");
    assert!(kept.iter().all(|ttl| *ttl < 45), "{kept:?}");
}
