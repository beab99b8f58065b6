//! Runs a sequence of common operator commands with `etcdctl`, and asserts their output, errors and exit codes. The
//! clusters use JWTs or client certificates, and have one or three members.
//!
//! The endpoints are given as URLs. When this `etcdctl` release calls a single member, it sends the whole URL as the
//! HTTP/2 `:authority`, which the server has to accept.

use crate::etcdctl::{EtcdctlRunner, set_up_auth_with};
use crate::harness::{GatehouseCluster, eventually};
use crate::tls::certificates::{TLS_DIR, etcdctl_with_cert, tls_flags};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

/// Directory with test-only JWT signing keys.
const KEYS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/credential/testdata");

const DENIED: &str = "etcdserver: permission denied";
const WRONG_PASSWORD: &str = "etcdserver: authentication failed, invalid user ID or password";

/// Exit code of `etcdctl` when a command fails.
const FAILED: i32 = 1;
/// Exit code of `etcdctl` when its login fails. `etcdctl` reports a failed login with the same code as a bad
/// connection.
const BAD_CONNECTION: i32 = 2;
/// Exit code of `etcdctl snapshot save` when it is given several endpoints.
const MULTIPLE_ENDPOINTS: i32 = 5;

#[test]
fn etcdctl_operator_commands_work_on_single_member_cluster_with_jwt_auth() {
    run_with_jwt(1);
}

#[test]
fn etcdctl_operator_commands_work_on_three_member_cluster_with_jwt_auth() {
    run_with_jwt(3);
}

#[test]
fn etcdctl_operator_commands_work_on_single_member_cluster_with_tls() {
    run_with_tls(1);
}

#[test]
fn etcdctl_operator_commands_work_on_three_member_cluster_with_tls() {
    run_with_tls(3);
}

fn run_with_jwt(size: usize) {
    let tokens = format!("--auth-token=jwt,sign-method=ES512,priv-key={KEYS}/p521.sec1");
    let cluster = GatehouseCluster::start(size, &[&tokens, "--bcrypt-cost=4"]);
    run_all_commands(&cluster, &EtcdctlRunner::anonymous(&cluster.client_urls()));
}

fn run_with_tls(size: usize) {
    let flags = tls_flags(Path::new(&format!("{TLS_DIR}/member.crt")));
    let cluster = GatehouseCluster::start_tls(size, &flags);
    run_all_commands(&cluster, &etcdctl_with_cert(&cluster, "nameless"));
}

/// Tests the `etcdctl` commands that operators use: logins, and the member, endpoint and maintenance commands.
/// `anonymous` is an `etcdctl` runner that can connect to the cluster but does not log in.
fn run_all_commands(cluster: &GatehouseCluster, anonymous: &EtcdctlRunner) {
    let (root, alice) = set_up_auth_with(anonymous);
    check_logins(anonymous, &root, &alice);
    check_member_commands(cluster, &root, &alice);
    check_endpoint_commands(cluster, &root, &alice);
    check_maintenance_commands(cluster, &root, &alice);
    // The cluster still works after all these commands.
    root.run("put foo 2").assert_stdout("OK\n");
    alice.run("get foo").assert_stdout("foo\n2\n");
    root.run("auth disable")
        .assert_stdout("Authentication Disabled\n");
    anonymous.run("get foo").assert_stdout("foo\n2\n");
}

fn check_logins(anonymous: &EtcdctlRunner, root: &EtcdctlRunner, alice: &EtcdctlRunner) {
    root.run("put foo 1").assert_stdout("OK\n");
    alice.run("get foo").assert_stdout("foo\n1\n");
    alice.run("put foo 2").assert_error(FAILED, DENIED);
    anonymous
        .run("get foo")
        .assert_error(FAILED, "etcdserver: user name is empty");
    for user in ["alice:wrong", "nobody:alicepw"] {
        let bad_login = anonymous.clone().with_user(user);
        let refused = bad_login.run("get foo");
        refused.assert_error(BAD_CONNECTION, WRONG_PASSWORD);
    }
    root.run_with_input("user passwd alice --interactive=false", "newpw\n")
        .assert_stdout("Password updated\n");
    alice
        .run("get foo")
        .assert_error(BAD_CONNECTION, WRONG_PASSWORD);
    root.run_with_input("user passwd alice --interactive=false", "alicepw\n")
        .assert_stdout("Password updated\n");
}

fn check_member_commands(cluster: &GatehouseCluster, root: &EtcdctlRunner, alice: &EtcdctlRunner) {
    let listed = alice.run("member list");
    assert_eq!(listed.stdout.lines().count(), cluster.members.len());
    let member = &cluster.members[0];
    let url = member.peer_url();
    let row = listed.stdout.lines().find(|row| row.contains(&url));
    let id = row.unwrap().split(',').next().unwrap();
    let update = format!("member update {id} --peer-urls={url}");
    alice.run(&update).assert_error(FAILED, DENIED);
    let updated = root.run(&update);
    // `etcdctl` pads the id to 16 characters in this message.
    let expected = format!("Member {id:>16} updated in cluster ");
    assert!(updated.stdout.starts_with(&expected), "{updated:?}");
    alice
        .run(&format!("member remove {id}"))
        .assert_error(FAILED, DENIED);
    root.run("member remove 1")
        .assert_error(FAILED, "etcdserver: member not found");
    root.run(&format!("member add again --peer-urls={url}"))
        .assert_error(FAILED, "etcdserver: Peer URLs already exists");
}

fn check_endpoint_commands(
    cluster: &GatehouseCluster,
    root: &EtcdctlRunner,
    alice: &EtcdctlRunner,
) {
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
    alice.run("endpoint hashkv").assert_error(FAILED, DENIED);
    eventually("all members to report the same hash", || {
        let hashes = root.run("endpoint hashkv");
        let hash = |row: &str| row.split(", ").nth(1).unwrap().to_owned();
        let different: BTreeSet<String> = hashes.stdout.lines().map(hash).collect();
        assert_eq!(hashes.stdout.lines().count(), size, "{hashes:?}");
        (different.len() == 1).then_some(())
    });
}

fn check_maintenance_commands(
    cluster: &GatehouseCluster,
    root: &EtcdctlRunner,
    alice: &EtcdctlRunner,
) {
    alice.run("alarm list").assert_stdout("");
    root.run("alarm disarm").assert_stdout("");

    let mut done = String::new();
    for member in &cluster.members {
        let url = member.client_url();
        done += &format!("Finished defragmenting etcd member[{url}]\n");
    }
    root.run("defrag").assert_stdout(&done);
    let refused = alice.run("defrag");
    assert_eq!((refused.code, refused.stdout.as_str()), (FAILED, ""));
    assert!(refused.stderr.contains(DENIED), "{refused:?}");

    let backup = cluster.directory().join("backup");
    let save = format!("snapshot save {}", backup.display());
    let first = cluster.members[0].address();
    if cluster.members.len() > 1 {
        let refused = root.run(&save);
        assert_eq!(refused.code, MULTIPLE_ENDPOINTS, "{refused:?}");
    }
    let saved = format!("Snapshot saved at {}\n", backup.display());
    root.with_endpoints(&first).run(&save).assert_stdout(&saved);

    let status = root.run("endpoint status").stdout;
    let column = |row: &str, at: usize| row.split(", ").nth(at).unwrap().to_owned();
    let is_leader = |row: &&str| column(row, 4) == "true";
    let leader = status.lines().find(is_leader).unwrap();
    // A single member transfers leadership to itself.
    let next = status.lines().find(|row| !is_leader(row)).unwrap_or(leader);
    let (from, to) = (column(leader, 1), column(next, 1));
    let line = format!("move-leader {to}");
    alice.run(&line).assert_error(FAILED, DENIED);
    root.run(&line)
        .assert_stdout(&format!("Leadership transferred from {from} to {to}\n"));
}

#[test]
fn etcdctl_write_times_out_without_quorum() {
    let mut cluster = GatehouseCluster::start(3, &[]);
    let default_timeout = EtcdctlRunner::anonymous(&cluster.members[0].client_url());
    default_timeout.run("put foo 1").assert_stdout("OK\n");
    cluster.members[1].kill();
    cluster.members[2].kill();
    let start = Instant::now();
    let short_timeout = default_timeout.with_flags("--command-timeout=1s");
    short_timeout
        .run("put foo 2")
        .assert_error(FAILED, "context deadline exceeded");
    assert!(
        start.elapsed() < Duration::from_secs(4),
        "{:?}",
        start.elapsed()
    );
    short_timeout
        .run("get foo --consistency=s")
        .assert_stdout("foo\n1\n");
}

#[test]
fn client_with_wrong_certificate_or_ca_cannot_connect() {
    let flags = tls_flags(Path::new(&format!("{TLS_DIR}/member.crt")));
    let cluster = GatehouseCluster::start_tls(1, &flags);
    etcdctl_with_cert(&cluster, "alice")
        .run("put foo 1")
        .assert_stdout("OK\n");
    // A second cluster generates self-signed certificates for this test to use.
    let other = GatehouseCluster::start_tls(1, &["--auto-tls".into(), "--peer-auto-tls".into()]);
    let self_signed = other.members[0].data_dir.join("fixtures/client");
    let self_signed = self_signed.display();
    let short_timeout = EtcdctlRunner::anonymous(&cluster.client_urls())
        .with_flags("--dial-timeout=1s --command-timeout=1s");
    let good = format!("--cert={TLS_DIR}/alice.crt --key={TLS_DIR}/alice.key");
    for (what, flags) in [
        ("no certificate", format!("--cacert={TLS_DIR}/ca.crt")),
        (
            "self-signed client certificate",
            format!(
                "--cacert={TLS_DIR}/ca.crt --cert={self_signed}/cert.pem --key={self_signed}/key.pem"
            ),
        ),
        (
            "wrong CA",
            format!("--cacert={self_signed}/cert.pem {good}"),
        ),
        ("no CA", good.clone()),
    ] {
        let start = Instant::now();
        let refused = short_timeout.clone().with_flags(&flags).run("get foo");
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
    let insecure = short_timeout.with_flags(&format!("--insecure-skip-tls-verify {good}"));
    insecure.run("get foo").assert_stdout("foo\n1\n");
}
