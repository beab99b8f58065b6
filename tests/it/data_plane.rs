//! Tests of leases and watches through Debian's `etcdctl`, on clusters of one and three members.

use crate::etcdctl::{Etcdctl, guard};
use crate::harness::{Cluster, eventually};
use std::time::Duration;

/// Exit code of `etcdctl lease timetolive` and `etcdctl lease list` for any error.
const BAD_CONNECTION: i32 = 2;

/// Exit code of `etcdctl watch` when the server cancels the watch.
const INTERRUPTED: i32 = 5;

const DENIED: &str = "etcdserver: permission denied";

/// Grants a lease and returns its id, parsed from `lease ID granted with TTL(…)`.
#[track_caller]
fn grant(ctl: &Etcdctl, ttl: u32) -> String {
    let answer = ctl.run(&format!("lease grant {ttl}"));
    let words: Vec<&str> = answer.stdout.split(' ').collect();
    assert_eq!(answer.code, 0, "{}", answer.stderr);
    assert_eq!(words[2..].join(" "), format!("granted with TTL({ttl}s)\n"));
    words[1].to_owned()
}

fn life_of_a_lease(members: usize) {
    let cluster = Cluster::start(members, &["--bcrypt-cost=4"]);
    let (root, alice) = guard(&cluster.addresses());
    let lease = grant(&root, 60);
    root.run("lease list")
        .says(&format!("found 1 leases\n{lease}\n"));
    root.run(&format!("put --lease={lease} foo bar"))
        .says("OK\n");
    root.run(&format!("put --lease={lease} other bar"))
        .says("OK\n");
    root.run(&format!("lease keep-alive --once {lease}"))
        .says(&format!("lease {lease} keepalived with TTL(60)\n"));
    let left = root.run(&format!("lease timetolive {lease} --keys")).stdout;
    let (granted, keys) = left.split_once(", remaining(").unwrap();
    assert_eq!(granted, format!("lease {lease} granted with TTL(60s)"));
    assert!(keys.ends_with("s), attached keys([foo other])\n"), "{keys}");
    // Alice may read only one of the lease's two keys, and may write neither.
    for line in [
        format!("lease timetolive {lease} --keys"),
        "lease list".to_owned(),
    ] {
        alice.run(&line).refuses(BAD_CONNECTION, DENIED);
    }
    let revoke = format!("lease revoke {lease}");
    let failed = |why: &str| format!("failed to revoke lease ({why})");
    alice.run(&revoke).refuses(1, &failed(DENIED));
    root.run(&revoke).says(&format!("lease {lease} revoked\n"));
    root.run("get --prefix o").says("");
    alice.run("get foo").says("");
    root.run(&format!("lease timetolive {lease}"))
        .says(&format!("lease {lease} already expired\n"));
    let unknown = "etcdserver: requested lease not found";
    root.run(&revoke).refuses(1, &failed(unknown));
    root.run(&format!("put --lease={lease} foo bar"))
        .refuses(1, unknown);
    let short = grant(&root, 2);
    root.run(&format!("put --lease={short} foo bar"))
        .says("OK\n");
    std::thread::sleep(Duration::from_millis(3_500));
    root.run("get foo").says("");
    root.run("lease list").says("found 0 leases\n");
}

#[test]
fn a_lease_lives_and_dies_on_one_member() {
    life_of_a_lease(1);
}

#[test]
fn a_lease_lives_and_dies_on_three_members() {
    life_of_a_lease(3);
}

fn life_of_a_watch(members: usize) {
    let cluster = Cluster::start(members, &["--bcrypt-cost=4"]);
    let (root, alice) = guard(&cluster.addresses());
    root.run("put foo 1").says("OK\n");
    let mut watch = alice.watch("watch --prev-kv --rev=2 foo fop");
    watch.tells("PUT\nfoo\n1\n");
    root.run("put foo 2").says("OK\n");
    watch.tells("PUT\nfoo\n1\nfoo\n2\n");
    root.run("put other 2").says("OK\n");
    root.run("del foo").says("1\n");
    watch.tells("DELETE\nfoo\n2\nfoo\n\n");
    root.run("user revoke-role alice reader")
        .says("Role reader is revoked from user alice\n");
    root.run("put foo 3").says("OK\n");
    let ended = watch.ends();
    assert_eq!((ended.code, ended.stdout.as_str()), (INTERRUPTED, ""));
    // This version of `etcdctl` does not print the cancel reason. `api/tests/watches.rs` checks it.
    assert_eq!(ended.stderr, "Error: watch is canceled by the server\n");
    let denied = alice.run("watch foo");
    assert_eq!((denied.code, denied.stdout.as_str()), (INTERRUPTED, ""));
    assert!(denied.stderr.contains(DENIED), "{denied:?}");
}

#[test]
fn a_watch_tells_what_happens_until_its_user_may_not_know_on_one_member() {
    life_of_a_watch(1);
}

#[test]
fn a_watch_tells_what_happens_until_its_user_may_not_know_on_three_members() {
    life_of_a_watch(3);
}

#[test]
fn a_watch_outlives_auth_and_a_restart_of_its_member() {
    let mut cluster = Cluster::start(1, &["--bcrypt-cost=4"]);
    let (root, alice) = guard(&cluster.addresses());
    root.run("put foo 1").says("OK\n");
    let mut watch = alice.watch("watch --rev=2 foo");
    watch.tells("PUT\nfoo\n1\n");
    root.run("auth disable").says("Authentication Disabled\n");
    let anyone = Etcdctl::anonymous(&cluster.addresses());
    anyone.run("put foo 2").says("OK\n");
    watch.tells("PUT\nfoo\n2\n");
    assert!(cluster.members[0].terminate().success());
    cluster.members[0].start();
    cluster.members[0].serves(2);
    anyone.run("put foo 3").says("OK\n");
    watch.tells("PUT\nfoo\n3\n");
}

#[test]
fn a_user_mirrors_what_it_may_read() {
    let cluster = Cluster::start(1, &["--bcrypt-cost=4"]);
    let (root, alice) = guard(&cluster.addresses());
    let copy = Cluster::start(1, &[]);
    let there = Etcdctl::anonymous(&copy.addresses());
    root.run("put other secret").says("OK\n");
    root.run("put foo 1").says("OK\n");
    let _mirror = alice.watch(&format!("make-mirror --prefix foo {}", copy.addresses()));
    for value in [1, 2] {
        root.run(&format!("put foo {value}")).says("OK\n");
        let copied = format!("foo\n{value}\n");
        eventually("a copy", || {
            (there.run("get --from-key a").stdout == copied).then_some(())
        });
    }
}

#[test]
fn a_watch_of_what_is_compacted_ends_with_the_oldest_revision_that_is_left() {
    let cluster = Cluster::start(1, &[]);
    let anyone = Etcdctl::anonymous(&cluster.addresses());
    for value in 1..5 {
        anyone.run(&format!("put foo {value}")).says("OK\n");
    }
    anyone.run("compact 4").says("compacted revision 4\n");
    let ended = anyone.run("watch --rev=2 foo");
    assert_eq!(ended.code, INTERRUPTED);
    let text = "watch was canceled (etcdserver: mvcc: required revision has been compacted)";
    assert!(ended.stderr.contains(text), "{}", ended.stderr);
    anyone
        .watch("watch --rev=4 foo")
        .tells("PUT\nfoo\n3\nPUT\nfoo\n4\n");
}
