//! Runs a sequence of common operator commands with `etcdctl`, and asserts their output, errors and exit codes. The
//! clusters use JWTs or client certificates, and have one or three members.
//!
//! The endpoints are given as URLs, which this `etcdctl` release sends as the host name when it calls a single member.

use crate::certificates::{TLS, member_flags, with};
use crate::etcdctl::{Etcdctl, guard_as};
use crate::harness::{Cluster, eventually};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

/// Directory with test-only JWT signing keys.
const KEYS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/credential/testdata");

const DENIED: &str = "etcdserver: permission denied";
const WRONG_PASSWORD: &str = "etcdserver: authentication failed, invalid user ID or password";

/// Exit code of `etcdctl` when a command fails.
const FAILED: i32 = 1;
/// Exit code of `etcdctl` when the login fails.
const BAD_CONNECTION: i32 = 2;
/// Exit code of `etcdctl snapshot save` when it is given several endpoints.
const SEVERAL: i32 = 5;

#[test]
fn one_member_that_signs_tokens_does_what_operators_type() {
    signed(1);
}

#[test]
fn three_members_that_sign_tokens_do_what_operators_type() {
    signed(3);
}

#[test]
fn one_member_with_certificates_does_what_operators_type() {
    secured(1);
}

#[test]
fn three_members_with_certificates_do_what_operators_type() {
    secured(3);
}

fn signed(size: usize) {
    let tokens = format!("--auth-token=jwt,sign-method=ES512,priv-key={KEYS}/p521.sec1");
    let cluster = Cluster::start(size, &[&tokens, "--bcrypt-cost=4"]);
    everything(&cluster, &Etcdctl::anonymous(&cluster.client_urls()));
}

fn secured(size: usize) {
    let flags = member_flags(Path::new(&format!("{TLS}/member.crt")));
    let cluster = Cluster::start_secured(size, &flags);
    everything(&cluster, &with(&cluster, "nameless"));
}

/// Runs every group of commands. The given runner can connect to the cluster but has no user.
fn everything(cluster: &Cluster, anyone: &Etcdctl) {
    let (root, alice) = guard_as(anyone);
    logins(anyone, &root, &alice);
    members(cluster, &root, &alice);
    endpoints(cluster, &root, &alice);
    maintenance(cluster, &root, &alice);
    // The cluster still works after all these commands.
    root.run("put foo 2").says("OK\n");
    alice.run("get foo").says("foo\n2\n");
    root.run("auth disable").says("Authentication Disabled\n");
    anyone.run("get foo").says("foo\n2\n");
}

fn logins(anyone: &Etcdctl, root: &Etcdctl, alice: &Etcdctl) {
    root.run("put foo 1").says("OK\n");
    alice.run("get foo").says("foo\n1\n");
    alice.run("put foo 2").refuses(FAILED, DENIED);
    anyone
        .run("get foo")
        .refuses(FAILED, "etcdserver: user name is empty");
    for user in ["alice:wrong", "nobody:alicepw"] {
        let stranger = anyone.clone().named(user);
        let refused = stranger.run("get foo");
        refused.refuses(BAD_CONNECTION, WRONG_PASSWORD);
    }
    root.run_with_input("user passwd alice --interactive=false", "newpw\n")
        .says("Password updated\n");
    alice.run("get foo").refuses(BAD_CONNECTION, WRONG_PASSWORD);
    root.run_with_input("user passwd alice --interactive=false", "alicepw\n")
        .says("Password updated\n");
}

fn members(cluster: &Cluster, root: &Etcdctl, alice: &Etcdctl) {
    let listed = alice.run("member list");
    assert_eq!(listed.stdout.lines().count(), cluster.members.len());
    let member = &cluster.members[0];
    let url = member.peer_url();
    let row = listed.stdout.lines().find(|row| row.contains(&url));
    let id = row.unwrap().split(',').next().unwrap();
    let update = format!("member update {id} --peer-urls={url}");
    alice.run(&update).refuses(FAILED, DENIED);
    let updated = root.run(&update);
    // `etcdctl` pads the id to 16 characters in this message.
    let expected = format!("Member {id:>16} updated in cluster ");
    assert!(updated.stdout.starts_with(&expected), "{updated:?}");
    alice
        .run(&format!("member remove {id}"))
        .refuses(FAILED, DENIED);
    root.run("member remove 1")
        .refuses(FAILED, "etcdserver: member not found");
    root.run(&format!("member add again --peer-urls={url}"))
        .refuses(FAILED, "etcdserver: Peer URLs already exists");
}

fn endpoints(cluster: &Cluster, root: &Etcdctl, alice: &Etcdctl) {
    let size = cluster.members.len();
    let status = alice.run("endpoint status");
    let rows: Vec<Vec<&str>> = status
        .stdout
        .lines()
        .map(|row| row.split(", ").collect())
        .collect();
    let column = |at: usize| rows.iter().map(move |row| row[at]);
    let urls = cluster.client_urls();
    assert!(column(0).eq(urls.split(',')), "{status:?}");
    assert_eq!(
        column(2).collect::<BTreeSet<_>>(),
        BTreeSet::from(["3.6.0"])
    );
    let leaders = column(4).filter(|leads| *leads == "true").count();
    assert_eq!((rows.len(), leaders), (size, 1), "{status:?}");
    // The health check succeeds for any user who can connect.
    let health = alice.run("endpoint health");
    let good = "is healthy: successfully committed proposal";
    let healthy = health.stderr.matches(good).count();
    assert_eq!((health.code, healthy), (0, size), "{health:?}");
    alice.run("endpoint hashkv").refuses(FAILED, DENIED);
    eventually("members with one hash", || {
        let hashes = root.run("endpoint hashkv");
        let hash = |row: &str| row.split(", ").nth(1).unwrap().to_owned();
        let different: BTreeSet<String> = hashes.stdout.lines().map(hash).collect();
        assert_eq!(hashes.stdout.lines().count(), size, "{hashes:?}");
        (different.len() == 1).then_some(())
    });
}

fn maintenance(cluster: &Cluster, root: &Etcdctl, alice: &Etcdctl) {
    alice.run("alarm list").says("");
    root.run("alarm disarm").says("");

    let mut done = String::new();
    for member in &cluster.members {
        let url = member.client_url();
        done += &format!("Finished defragmenting etcd member[{url}]\n");
    }
    root.run("defrag").says(&done);
    let refused = alice.run("defrag");
    assert_eq!((refused.code, refused.stdout.as_str()), (FAILED, ""));
    assert!(refused.stderr.contains(DENIED), "{refused:?}");

    let backup = cluster.directory().join("backup");
    let save = format!("snapshot save {}", backup.display());
    let first = cluster.members[0].address();
    if cluster.members.len() > 1 {
        let refused = root.run(&save);
        assert_eq!(refused.code, SEVERAL, "{refused:?}");
    }
    let saved = format!("Snapshot saved at {}\n", backup.display());
    root.at(&first).run(&save).says(&saved);

    let status = root.run("endpoint status").stdout;
    let column = |row: &str, at: usize| row.split(", ").nth(at).unwrap().to_owned();
    let is_leader = |row: &&str| column(row, 4) == "true";
    let leader = status.lines().find(is_leader).unwrap();
    // A single member transfers leadership to itself.
    let next = status.lines().find(|row| !is_leader(row)).unwrap_or(leader);
    let (from, to) = (column(leader, 1), column(next, 1));
    let line = format!("move-leader {to}");
    alice.run(&line).refuses(FAILED, DENIED);
    root.run(&line)
        .says(&format!("Leadership transferred from {from} to {to}\n"));
}

#[test]
fn a_command_without_an_answer_ends_when_its_time_is_over() {
    let mut cluster = Cluster::start(3, &[]);
    let patient = Etcdctl::anonymous(&cluster.members[0].client_url());
    patient.run("put foo 1").says("OK\n");
    cluster.members[1].kill();
    cluster.members[2].kill();
    let start = Instant::now();
    let hurried = patient.with_flags("--command-timeout=1s");
    hurried
        .run("put foo 2")
        .refuses(FAILED, "context deadline exceeded");
    assert!(
        start.elapsed() < Duration::from_secs(4),
        "{:?}",
        start.elapsed()
    );
    hurried.run("get foo --consistency=s").says("foo\n1\n");
}

#[test]
fn whoever_has_the_wrong_certificate_or_authority_gets_no_answer() {
    let flags = member_flags(Path::new(&format!("{TLS}/member.crt")));
    let cluster = Cluster::start_secured(1, &flags);
    with(&cluster, "alice").run("put foo 1").says("OK\n");
    // A second cluster generates self-signed certificates for this test to use.
    let other = Cluster::start_secured(1, &["--auto-tls".into(), "--peer-auto-tls".into()]);
    let own = other.members[0].data_dir.join("fixtures/client");
    let own = own.display();
    let hurried = Etcdctl::anonymous(&cluster.client_urls())
        .with_flags("--dial-timeout=1s --command-timeout=1s");
    let good = format!("--cert={TLS}/alice.crt --key={TLS}/alice.key");
    for (what, flags) in [
        ("no certificate", format!("--cacert={TLS}/ca.crt")),
        (
            "a certificate of its own",
            format!("--cacert={TLS}/ca.crt --cert={own}/cert.pem --key={own}/key.pem"),
        ),
        (
            "another authority",
            format!("--cacert={own}/cert.pem {good}"),
        ),
        ("no authority", good.clone()),
    ] {
        let start = Instant::now();
        let refused = hurried.clone().with_flags(&flags).run("get foo");
        assert_eq!(
            (refused.code, refused.stdout.as_str()),
            (FAILED, ""),
            "{what}"
        );
        let last = refused.stderr.lines().last();
        assert_eq!(last, Some("Error: context deadline exceeded"), "{what}");
        assert!(start.elapsed() < Duration::from_secs(4), "{what}");
    }
    // A client that skips server verification can connect if its own certificate is valid.
    let careless = hurried.with_flags(&format!("--insecure-skip-tls-verify {good}"));
    careless.run("get foo").says("foo\n1\n");
}
