//! Tests of `--force-new-cluster` and `gatehouse reset-root-password`, following `docs/recovery.md`.

use crate::client::{GrpcTestClient, block_on, grpc_error};
use crate::etcdctl::{EtcdctlRunner, set_up_auth};
use crate::harness::{GatehouseCluster, GatehouseMember, eventually, gatehouse, run_to_exit};
use crate::replication::members::{cluster_entry, join, member_rows, started_row};
use crate::storage::backup::assert_failed;
use gatehouse::pb::{authpb, etcdserverpb as pb};
use std::io::Write as _;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Output, Stdio};

const FORCE: &str = "--force-new-cluster";

const JWT: &str = concat!(
    "--auth-token=jwt,sign-method=EdDSA,ttl=1h,priv-key=",
    env!("CARGO_MANIFEST_DIR"),
    "/src/credential/testdata/ed25519.key"
);

const AUTH_FAILED: &str = "etcdserver: authentication failed, invalid user ID or password";

fn log_in(member: &GatehouseMember, user: &str, password: &str) -> String {
    block_on(async {
        let client = GrpcTestClient::anonymous(&member.address());
        client.login(user, password).await.unwrap()
    })
}

#[track_caller]
fn assert_token_is_invalid(member: &GatehouseMember, token: &str) {
    let response = block_on(async {
        let client = GrpcTestClient::anonymous(&member.address());
        client.with_token("token", token).get("foo").await
    });
    let invalid = (16, "etcdserver: invalid auth token".to_owned());
    assert_eq!(grpc_error(response), Some(invalid));
}

/// Starts `member` with `--force-new-cluster`, and waits until it is ready. `starts` is the number of times that the
/// member has been started, including this time.
fn force(member: &mut GatehouseMember, starts: usize) {
    member.flags.push(FORCE.to_owned());
    member.start();
    member.wait_until_ready(starts);
}

#[test]
fn force_new_cluster_flag_removes_the_other_members_without_losing_data() {
    let mut cluster = GatehouseCluster::start(3, &["--bcrypt-cost=4"]);
    let (root, alice) = set_up_auth(&cluster.members[0].address());
    let token = log_in(&cluster.members[0], "root", "rootpw");
    let large = "x".repeat(5_000);
    root.run(&format!("put foo {large}")).assert_stdout("OK\n");
    root.run("user revoke-role alice reader")
        .assert_contains("revoked");
    cluster.members.iter_mut().for_each(GatehouseMember::kill);

    force(&mut cluster.members[0], 2);
    let alone = [started_row(&cluster.members[0])];
    assert_eq!(member_rows(&root), alone);
    root.run("get foo")
        .assert_stdout(&format!("foo\n{large}\n"));
    alice
        .run("get foo")
        .assert_error(1, "etcdserver: permission denied");
    assert_token_is_invalid(&cluster.members[0], &token);

    let former = &mut cluster.members[1..];
    former.iter_mut().for_each(GatehouseMember::start);
    for member in former {
        assert_eq!(member.wait_for_exit().code(), Some(1));
        let log = member.log();
        let (_, error) = log.split_once("the data of this member").expect(&log);
        assert_eq!(error.matches("(last entry ").count(), 2, "{error}");
    }
    root.run("put foo after").assert_stdout("OK\n");
    assert_eq!(member_rows(&root), alone);
}

#[test]
fn serving_majority_prevents_a_forced_cluster_and_outlasts_one_that_ignores_it() {
    let mut cluster = GatehouseCluster::start(3, &[]);
    let [forced, first, second] = &mut cluster.members[..] else {
        unreachable!("the cluster has three members")
    };
    assert!(forced.terminate().success());
    let majority = EtcdctlRunner::anonymous(&first.address());
    majority.run("put foo missed").assert_stdout("OK\n");
    assert_force_is_refused(forced, "another cluster has a quorum: the peer at");

    forced.flags.push("--ignore-running-peers".to_owned());
    force(forced, 2);
    eventually("the majority to meet the forced member", || {
        let has_met = |it: &GatehouseMember| it.log().contains("has forced a new cluster");
        (has_met(first) && has_met(second)).then_some(())
    });
    second.kill();
    second.start();
    second.wait_until_ready(2);
    majority.run("get foo").assert_stdout("foo\nmissed\n");
}

#[track_caller]
fn assert_force_is_refused(member: &GatehouseMember, reason: &str) {
    let mut command = member.command();
    command.arg(FORCE);
    assert_failed(&run_to_exit(command), reason);
}

#[test]
fn member_is_not_forced_beside_a_newer_or_forced_one_even_once_that_has_stopped() {
    let mut cluster = GatehouseCluster::start(3, &[]);
    let [stale, newer, lost] = &mut cluster.members[..] else {
        unreachable!("the cluster has three members")
    };
    assert!(stale.terminate().success());
    let etcdctl = EtcdctlRunner::anonymous(&newer.address());
    etcdctl.run("put foo missed").assert_stdout("OK\n");
    lost.kill();
    assert_force_is_refused(stale, "has committed entries that this member lacks");
    newer.kill();
    force(newer, 2);
    assert_force_is_refused(stale, "has been forced");
    newer.kill();
    assert_force_is_refused(stale, "an earlier start has met a peer");
    stale.flags.push("--ignore-running-peers".to_owned());
    force(stale, 2);
}

#[test]
fn member_is_not_forced_beside_peers_that_it_cannot_ask_for_lack_of_tls() {
    let mut cluster =
        GatehouseCluster::start_tls(3, &["--auto-tls".into(), "--peer-auto-tls".into()]);
    let member = &mut cluster.members[0];
    assert!(member.terminate().success());
    (member.client_scheme, member.peer_scheme) = ("http", "http");
    member.flags.clear();
    assert_force_is_refused(member, "runs, but cannot be asked");
}

#[test]
fn founder_that_has_lost_its_data_gives_way_to_the_members_that_it_has_added() {
    let mut cluster = GatehouseCluster::prepare(3, &[]);
    for count in 1..=3 {
        let entries = Vec::from_iter(cluster.members[..count].iter().map(cluster_entry));
        let etcdctl = EtcdctlRunner::anonymous(&cluster.members[0].address());
        let member = &mut cluster.members[count - 1];
        let state = if count == 1 { "new" } else { "existing" };
        member.set_initial_cluster(state, &entries.join(","));
        if count > 1 {
            let add = format!(
                "member add {} --peer-urls={}",
                member.name(),
                member.peer_url()
            );
            eventually("the addition", || {
                etcdctl.run(&add).stdout.contains("added").then_some(())
            });
        }
        member.start();
        member.wait_until_ready(1);
    }
    let founder = &mut cluster.members[0];
    assert!(founder.terminate().success());
    std::fs::remove_dir_all(&founder.data_dir).unwrap();
    founder.start();
    assert_eq!(founder.wait_for_exit().code(), Some(1));
    assert!(founder.log().contains("belongs to another history"));
}

#[test]
fn member_without_a_quorum_gives_no_backup_and_names_the_other_way() {
    let mut cluster = GatehouseCluster::start(2, &[]);
    let save = format!("snapshot save {}/b.db", cluster.directory().display());
    let etcdctl = EtcdctlRunner::anonymous(&cluster.members[0].address());
    etcdctl.run("put foo bar").assert_stdout("OK\n");
    cluster.members[1].kill();
    let refused = etcdctl.run(&save);
    let advice = "`gatehouse snapshot save FILE --data-dir DIR`";
    assert!(refused.stderr.contains(advice), "{refused:?}");
}

/// A member ignores `--force-new-cluster` if the flag is left in place for later restarts. The flag takes effect again
/// only after the member has been started without the flag.
#[test]
fn force_new_cluster_flag_takes_effect_only_once_across_restarts() {
    let mut cluster = GatehouseCluster::start(2, &[]);
    let etcdctl = EtcdctlRunner::anonymous(&cluster.members[0].address());
    etcdctl.run("put before 1").assert_stdout("OK\n");
    cluster.members.iter_mut().for_each(GatehouseMember::kill);
    let [survivor, other] = &mut cluster.members[..] else {
        unreachable!("the cluster has two members")
    };
    force(survivor, 2);
    std::fs::remove_dir_all(&other.data_dir).unwrap();
    let mut list = cluster_entry(survivor);
    join(&etcdctl, other, "", &mut list);
    other.wait_until_ready(2);
    let at_other = EtcdctlRunner::anonymous(&other.address());
    at_other.run("get before").assert_stdout("before\n1\n");

    survivor.kill();
    survivor.start();
    survivor.wait_until_ready(3);
    assert!(survivor.log().contains("--force-new-cluster is ignored"));
    assert_eq!(member_rows(&etcdctl).len(), 2);

    survivor.kill();
    survivor.flags.retain(|flag| flag != FORCE);
    survivor.start();
    survivor.wait_until_ready(4);
    other.kill();
    survivor.kill();
    force(survivor, 5);
    assert_eq!(member_rows(&etcdctl), [started_row(survivor)]);
}

/// A learner is down while a user logs in and is deleted. The learner is then restarted with `--force-new-cluster`. It
/// has missed the deletion, so the user exists in the new cluster. The user's JWT must still be rejected.
#[test]
fn force_new_cluster_flag_on_a_lagging_learner_keeps_a_revoked_jwt_invalid() {
    let mut cluster = GatehouseCluster::prepare(2, &["--bcrypt-cost=4", JWT]);
    let [voter, learner] = &mut cluster.members[..] else {
        unreachable!("the cluster has two members")
    };
    let mut list = cluster_entry(voter);
    voter.set_initial_cluster("new", &list);
    voter.start();
    voter.wait_until_ready(1);
    let (root, _) = set_up_auth(&voter.address());
    root.run("put foo bar").assert_stdout("OK\n");
    join(&root, learner, "--learner", &mut list);
    learner.kill();
    root.run("role add missed").assert_contains("created");
    let token = log_in(voter, "alice", "alicepw");
    root.run("user delete alice").assert_contains("deleted");
    voter.kill();

    force(learner, 2);
    let root = root.with_endpoints(&learner.address());
    assert_eq!(member_rows(&root), [started_row(learner)]);
    root.run("get foo").assert_stdout("foo\nbar\n");
    // If the new cluster reused auth revisions, this change would bring it to the JWT's revision and make the JWT
    // valid.
    root.run("role add missed").assert_contains("created");
    assert_token_is_invalid(learner, &token);
}

#[test]
fn force_new_cluster_works_with_a_different_member_name_and_address() {
    let mut lost = GatehouseCluster::start(2, &[]);
    let etcdctl = EtcdctlRunner::anonymous(&lost.members[1].address());
    etcdctl.run("put foo bar").assert_stdout("OK\n");
    lost.members.iter_mut().for_each(GatehouseMember::kill);
    let mut cluster = GatehouseCluster::prepare(1, &[]);
    let moved = &mut cluster.members[0];
    moved.data_dir.clone_from(&lost.members[1].data_dir);
    force(moved, 1);
    assert!(moved.log().contains("keeps its stored peer URLs"));
    moved.kill();
    moved.flags.retain(|flag| flag != FORCE);
    moved.start();
    moved.wait_until_ready(2);
    let etcdctl = etcdctl.with_endpoints(&moved.address());
    etcdctl.run("get foo").assert_stdout("foo\nbar\n");
}

#[test]
fn force_new_cluster_flag_is_refused_without_data() {
    let cluster = GatehouseCluster::prepare(1, &[FORCE]);
    let member = &cluster.members[0];
    assert_failed(&run_to_exit(member.command()), "found no data to recover");
    assert!(!member.data_dir.exists());
}

#[test]
fn first_start_that_fails_leaves_an_empty_directory() {
    let cluster = GatehouseCluster::prepare(2, &["--initial-cluster-state=existing"]);
    let member = &cluster.members[0];
    assert_failed(&run_to_exit(member.command()), "cannot join the cluster");
    assert_eq!(member.data_dir.read_dir().unwrap().count(), 0);
}

/// Each revocation replaces the cached permissions of all users.
#[test]
fn restart_needs_at_most_twice_the_memory_of_the_running_member() {
    let mut cluster = GatehouseCluster::start_in_memory(&[]);
    let member = &mut cluster.members[0];
    let etcdctl = EtcdctlRunner::anonymous(&member.address());
    let run = |command: String| assert_eq!(etcdctl.run(&command).code, 0, "{command}");
    run("role add shared".to_owned());
    (0..40).for_each(|key| run(format!("role grant-permission shared readwrite k{key}")));
    block_on(async {
        let client = GrpcTestClient::anonymous(&member.address());
        for user in (0..500).map(|number| format!("u{number}")) {
            let options = Some(authpb::UserAddOptions { no_password: true });
            let add = pb::AuthUserAddRequest {
                name: user.clone(),
                options,
                ..Default::default()
            };
            client.user_add(add).await.unwrap();
            let role = "shared".to_owned();
            client
                .user_grant_role(pb::AuthUserGrantRoleRequest { user, role })
                .await
                .unwrap();
        }
    });
    assert!(member.terminate().success());
    member.start();
    member.wait_until_ready(2);
    (0..30).for_each(|key| run(format!("role revoke-permission shared k{key}")));
    let running = member.memory_bytes("VmHWM");
    member.kill();
    member.start();
    member.wait_until_ready(3);
    let restarted = member.memory_bytes("VmHWM");
    assert!(
        restarted <= 2 * running,
        "{restarted} bytes after {running}"
    );
}

fn reset_root_password(data_dir: &Path, input: &[u8]) -> Output {
    let mut command = gatehouse();
    command.args(["reset-root-password", "--bcrypt-cost=4", "--data-dir"]);
    let command = command.arg(data_dir).stdin(Stdio::piped());
    let command = command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    // The command may have exited before it reads its input.
    let _ = child.stdin.take().unwrap().write_all(input);
    child.wait_with_output().unwrap()
}

#[test]
fn resetting_root_password_on_one_member_changes_it_on_all_members() {
    let mut cluster = GatehouseCluster::start(2, &["--bcrypt-cost=4"]);
    let [member, other] = &mut cluster.members[..] else {
        unreachable!("the cluster has two members")
    };
    let (forgotten, alice) = set_up_auth(&other.address());
    let token = log_in(other, "root", "rootpw");
    let output = reset_root_password(&member.data_dir, "\u{feff}newpw\r\n".as_bytes());
    assert!(output.status.success(), "{output:?}");
    let file = member.data_dir.join("root-password.reset");
    assert!(!std::fs::read_to_string(&file).unwrap().contains("newpw"));

    member.kill();
    member.start();
    member.wait_until_ready(2);
    let root = forgotten.clone().with_user("root:newpw");
    root.run("put foo bar").assert_stdout("OK\n");
    forgotten.run("get foo").assert_error(2, AUTH_FAILED);
    assert_token_is_invalid(other, &token);
    alice.run("get foo").assert_stdout("foo\nbar\n");
    eventually("the removal of the file", || (!file.exists()).then_some(()));
}

#[test]
fn reset_of_a_root_without_password_creates_an_administrator() {
    let mut cluster = GatehouseCluster::start(1, &["--bcrypt-cost=4"]);
    let member = &mut cluster.members[0];
    let anonymous = EtcdctlRunner::anonymous(&member.address());
    for line in [
        "user add root --no-password",
        "user grant-role root root",
        "auth enable",
    ] {
        assert_eq!(anonymous.run(line).code, 0, "{line}");
    }
    let admin = |password| {
        anonymous
            .clone()
            .with_user(&format!("gatehouse-recovery:{password}"))
    };
    for (starts, password) in [(2, "first"), (3, "second")] {
        let output = reset_root_password(&member.data_dir, password.as_bytes());
        assert!(output.status.success(), "{output:?}");
        assert!(member.terminate().success());
        member.start();
        member.wait_until_ready(starts);
        admin(password)
            .run("user list")
            .assert_stdout("gatehouse-recovery\nroot\n");
        let file = member.data_dir.join("root-password.reset");
        eventually("the removal of the file", || (!file.exists()).then_some(()));
    }
    admin("first").run("user list").assert_error(2, AUTH_FAILED);
    anonymous
        .run("get foo")
        .assert_error(1, "etcdserver: user name is empty");
}

#[test]
fn root_password_reset_during_the_wait_for_a_quorum_takes_effect_at_the_next_start() {
    let mut cluster = GatehouseCluster::start(2, &["--bcrypt-cost=4"]);
    let [member, other] = &mut cluster.members[..] else {
        unreachable!("the cluster has two members")
    };
    set_up_auth(&member.address());
    other.kill();
    assert!(
        reset_root_password(&member.data_dir, b"first")
            .status
            .success()
    );
    member.kill();
    member.start();
    eventually("the listener", || TcpStream::connect(member.address()).ok());
    assert!(
        reset_root_password(&member.data_dir, b"second")
            .status
            .success()
    );
    other.start();
    member.wait_until_ready(2);
    log_in(member, "root", "first");
    assert!(member.terminate().success());
    member.start();
    member.wait_until_ready(3);
    log_in(member, "root", "second");
}

#[test]
fn root_password_reset_rejects_an_invalid_password_or_reset_file() {
    let mut cluster = GatehouseCluster::start_in_memory(&[]);
    let directory = cluster.directory().to_owned();
    let member = &mut cluster.members[0];
    let data_dir = member.data_dir.clone();
    for (directory, input, message) in [
        (&data_dir, &b"\n"[..], "it is empty"),
        (&data_dir, b"one\ntwo\n", "must be one line"),
        (&data_dir, b"\xff\xfep\0w\0", "UTF-8"),
        (&data_dir, &[b'x'; 73], "longer than 72 bytes"),
        (&directory, b"pw", "contains no member's store"),
    ] {
        let output = reset_root_password(directory, input);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{stderr}");
        assert!(stderr.contains(message), "{stderr}");
    }
    member.kill();
    std::fs::write(data_dir.join("root-password.reset"), "plain-secret").unwrap();
    member.start();
    assert_eq!(member.wait_for_exit().code(), Some(1));
    let log = member.log();
    assert!(log.contains("holds no bcrypt hash") && !log.contains("plain-secret"));
}
