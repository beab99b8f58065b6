//! Tests of saving a backup and restoring a new cluster from it.

use crate::client::{GrpcTestClient, block_on, grpc_error};
use crate::etcdctl::{EtcdctlRunner, set_up_auth};
use crate::harness::{GatehouseCluster, GatehouseMember, gatehouse, run_to_exit};
use crate::replication::cluster::assert_members_agree;
use gatehouse::internal::node::stored_state;
use gatehouse::internal::state::Version;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::Disk;
use std::fs;
use std::path::Path;
use std::process::{Command, Output};

/// Returns the `gatehouse restore` command that creates the data directory of `member` from `backup`.
pub(crate) fn restore_command(member: &GatehouseMember, backup: &Path) -> Command {
    let mut command = gatehouse();
    command.arg("restore").arg(backup).arg("--data-dir");
    command.arg(&member.data_dir);
    command.arg(format!("--name={}", member.name()));
    command.arg(format!(
        "--initial-advertise-peer-urls={}",
        member.peer_url()
    ));
    let listed = member.flags.iter();
    command.args(listed.filter(|flag| flag.starts_with("--initial-cluster=")));
    command
}

/// Starts a sole member from a backup that `source` saves.
pub(crate) fn restore_backup(source: &EtcdctlRunner) -> GatehouseCluster {
    let mut cluster = GatehouseCluster::prepare(1, &["--bcrypt-cost=4"]);
    let backup = cluster.directory().join("backup.db");
    let saved = source.run(&format!("snapshot save {}", backup.display()));
    assert_eq!(saved.code, 0, "{saved:?}");
    let member = &mut cluster.members[0];
    assert!(
        run_to_exit(restore_command(member, &backup))
            .status
            .success()
    );
    member.start();
    member.wait_until_ready(1);
    cluster
}

/// Asserts that the process exited with code 1 and that its standard error contains `expected`.
#[track_caller]
pub(crate) fn assert_failed(output: &Output, expected: &str) {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    assert!(stderr.contains(expected), "{stderr}");
}

#[test]
fn cluster_restored_from_backup_has_the_data_but_rejects_old_tokens() {
    let old = GatehouseCluster::start(1, &["--bcrypt-cost=4"]);
    let (root, alice) = set_up_auth(&old.addresses());
    root.run("put foo 1").assert_stdout("OK\n");
    root.run("put foo 2").assert_stdout("OK\n");
    root.run("lease grant 1000");
    let backup = old.directory().join("backup.db");
    let path = backup.to_str().unwrap();
    let token = block_on(async {
        let client = GrpcTestClient::anonymous(&old.members[0].address());
        client.login("root", "rootpw").await.unwrap()
    });

    let denied_save = alice.run(&format!("snapshot save {path}"));
    assert!(
        denied_save.stderr.contains("permission denied"),
        "{denied_save:?}"
    );
    assert!(!backup.exists());
    root.run(&format!("snapshot save {path}"))
        .assert_stdout(&format!("Snapshot saved at {path}\n"));
    root.run("put foo later").assert_stdout("OK\n");

    let mut status = gatehouse();
    status.args(["snapshot", "status", path, "--write-out=json"]);
    let status = String::from_utf8(run_to_exit(status).stdout).unwrap();
    assert!(status.contains(r#""revision":3,"#), "{status}");
    root.run(&format!("snapshot status {path} --write-out=json"))
        .assert_stdout(&status);

    let mut new = GatehouseCluster::prepare(3, &["--bcrypt-cost=4"]);
    for member in &mut new.members {
        let restored = run_to_exit(restore_command(member, &backup));
        assert!(restored.status.success(), "{restored:?}");
        assert_failed(
            &run_to_exit(restore_command(member, &backup)),
            "the directory exists already",
        );
        member.start();
    }
    for member in &mut new.members {
        member.wait_until_ready(1);
    }
    let ctl = EtcdctlRunner::user(&new.addresses(), "alice:alicepw");
    ctl.run("get foo").assert_stdout("foo\n2\n");
    assert!(ctl.run("lease list").stdout.starts_with("found 1 leases"));
    block_on(async {
        let clients = new.members.iter();
        let clients = clients.map(|member| GrpcTestClient::anonymous(&member.address()));
        let mut roots = Vec::new();
        for client in clients {
            let stale = client.with_token("token", &token);
            let (code, text) = grpc_error(stale.set("foo", "3").await)
                .expect("a token from before the restore is rejected");
            assert_eq!(
                (code, text.as_str()),
                (16, "etcdserver: invalid auth token")
            );
            roots.push(client.logged_in("root", "rootpw").await);
        }
        roots[0].set("foo", "3").await.unwrap();
        let status = roots[0]
            .auth_status(pb::AuthStatusRequest {})
            .await
            .unwrap();
        assert!(status.auth_revision > 1 << 32, "{status:?}");
        assert_members_agree(&roots).await;
    });
}

/// Releases up to 0.6.0 do not start on a store whose cluster version is above 0.5.
#[test]
fn restored_directory_keeps_earlier_releases_out_until_it_has_run() {
    let mut cluster = GatehouseCluster::prepare(1, &[]);
    let member = &mut cluster.members[0];
    let backup = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/testdata/etcd/3.6.db");
    let restored = run_to_exit(restore_command(member, &backup));
    assert!(restored.status.success(), "{restored:?}");
    let stored = |member: &GatehouseMember| {
        let disk = Disk::file(member.data_dir.join("member.redb"));
        let runtime = tokio::runtime::Runtime::new().unwrap();
        runtime.block_on(stored_state(&disk)).unwrap().meta
    };
    let before = stored(member);
    assert!(before.version > Version::V0_5, "{before:?}");
    member.start();
    member.wait_until_ready(1);
    assert!(member.terminate().success());
    let after = stored(member);
    assert!(after.version <= Version::CURRENT, "{after:?}");
    assert!(after.auth_revision > before.auth_revision, "{after:?}");
}

/// The test file `testdata/gatehouse-6.backup` was written by an earlier Gatehouse version. That version used a backup
/// format of its own instead of etcd's snapshot format.
#[test]
fn any_majority_that_is_restored_without_a_jump_elects_a_leader() {
    let source = GatehouseCluster::start(1, &[]);
    let backup = source.directory().join("backup.db");
    let save = format!("snapshot save {}", backup.display());
    assert_eq!(
        EtcdctlRunner::anonymous(&source.addresses())
            .run(&save)
            .code,
        0
    );
    let mut cluster = GatehouseCluster::prepare(3, &[]);
    for member in &cluster.members {
        let mut restore = restore_command(member, &backup);
        restore.arg("--bump-revision=0");
        assert!(run_to_exit(restore).status.success());
    }
    let [lost, second, late] = &mut cluster.members[..] else {
        unreachable!("the cluster has three members")
    };
    lost.start();
    second.start();
    second.wait_until_ready(1);
    lost.kill();
    second.kill();
    second.start();
    late.start();
    late.wait_until_ready(1);
}

#[test]
fn backup_in_legacy_format_is_restored() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/testdata");
    let stored = directory.join("gatehouse-6.backup");
    let mut new = GatehouseCluster::prepare(1, &["--bcrypt-cost=4"]);
    let intact = fs::read(&stored).unwrap();
    let damaged = new.directory().join("damaged.db");
    for (offset, reason) in [
        (19, "damaged.db: the backup has format"),
        (
            100,
            "damaged.db: the file is damaged: the backup does not match",
        ),
    ] {
        let mut bytes = intact.clone();
        bytes[offset] ^= 1;
        fs::write(&damaged, bytes).unwrap();
        assert_failed(
            &run_to_exit(restore_command(&new.members[0], &damaged)),
            reason,
        );
    }
    let restored = run_to_exit(restore_command(&new.members[0], &stored));
    assert!(restored.status.success(), "{restored:?}");
    new.members[0].start();
    new.members[0].wait_until_ready(1);
    let root = EtcdctlRunner::user(&new.addresses(), "root:rootpw");
    root.run("get gone").assert_stdout("gone\n4\n");
    root.run("get gone --rev 6").assert_stdout("gone\n3\n");
    let alice = root.with_user("alice:alicepw");
    alice.run("put /app/x 1").assert_stdout("OK\n");
}

#[test]
fn invalid_backup_is_rejected_and_leaves_no_files() {
    let old = GatehouseCluster::start(1, &[]);
    let ctl = EtcdctlRunner::anonymous(&old.addresses());
    ctl.run("put foo secret").assert_stdout("OK\n");
    let backup = old.directory().join("backup.db");
    let save = format!("snapshot save {}", backup.display());
    assert_eq!(ctl.run(&save).code, 0);
    let intact = fs::read(&backup).unwrap();
    let new = GatehouseCluster::prepare(1, &[]);
    let member = &new.members[0];
    let damaged = |change: &dyn Fn(&mut Vec<u8>)| {
        let mut bytes = intact.clone();
        change(&mut bytes);
        fs::write(&backup, bytes).unwrap();
        run_to_exit(restore_command(member, &backup))
    };
    assert_failed(
        &damaged(&|bytes| bytes.truncate(5000)),
        "backup.db: the file is truncated: it has 4608 bytes of",
    );
    assert_failed(
        &damaged(&|bytes| bytes[100] ^= 1),
        "backup.db: the file is damaged: the backup does not match its checksum",
    );
    assert_failed(
        &damaged(&|bytes| bytes.clear()),
        "backup.db: the file is neither a gatehouse backup nor an etcd snapshot",
    );
    assert_failed(
        &run_to_exit(restore_command(member, Path::new("/nowhere/at/all"))),
        "/nowhere/at/all: cannot read the file: No such file",
    );
    let leftovers: Vec<_> = fs::read_dir(new.directory()).unwrap().collect();
    assert!(leftovers.is_empty(), "{leftovers:?}");
}

/// A cluster that has lost its quorum cannot serve a backup. The operator can still restore the cluster, by making a
/// backup from the data directory of one member.
#[test]
fn cluster_without_quorum_can_be_restored_from_a_single_data_directory() {
    let mut old = GatehouseCluster::start(3, &["--bcrypt-cost=4"]);
    let (root, _) = set_up_auth(&old.addresses());
    root.run("put foo 1").assert_stdout("OK\n");
    let last = EtcdctlRunner::user(&old.members[0].address(), "root:rootpw");
    last.run("get foo").assert_stdout("foo\n1\n");
    let backup = old.directory().join("backup.db");
    let save = |data_dir: &Path| {
        let mut save = gatehouse();
        save.args(["snapshot", "save"]).arg(&backup);
        run_to_exit({
            save.arg("--data-dir").arg(data_dir);
            save
        })
    };
    assert_failed(&save(&old.members[0].data_dir), "another process");
    assert_failed(&save(old.directory()), "it contains no member's store");
    for member in &mut old.members {
        member.kill();
    }
    for (member, name) in old.members.iter().zip(["member.redb", "member.journal"]) {
        let mut overwrite = gatehouse();
        overwrite
            .args(["snapshot", "save"])
            .arg(member.data_dir.join(name));
        overwrite.arg("--data-dir").arg(&old.members[0].data_dir);
        assert_failed(&run_to_exit(overwrite), "belongs to the store");
    }
    // The temporary file's path is occupied by something that the command did not create.
    let occupied = old.directory().join("backup.db.part");
    fs::create_dir(&occupied).unwrap();
    assert_failed(
        &save(&old.members[0].data_dir),
        "backup.db.part, which needs",
    );
    fs::remove_dir(&occupied).unwrap();
    // An interrupted command has left its file.
    fs::write(&occupied, "incomplete").unwrap();
    let saved = save(&old.members[0].data_dir);
    assert!(saved.status.success() && !occupied.exists(), "{saved:?}");

    let mut new = GatehouseCluster::prepare(1, &["--bcrypt-cost=4"]);
    let restored = run_to_exit(restore_command(&new.members[0], &backup));
    assert!(restored.status.success(), "{restored:?}");
    new.members[0].start();
    new.members[0].wait_until_ready(1);
    let ctl = EtcdctlRunner::user(&new.addresses(), "alice:alicepw");
    ctl.run("get foo").assert_stdout("foo\n1\n");
}

/// With auth enabled, a member needs a quorum to verify that the caller of Snapshot is an administrator. With auth
/// disabled, there is nothing to verify.
#[test]
fn snapshot_rpc_without_a_bound_on_staleness_needs_a_quorum_only_while_auth_is_enabled() {
    let mut old = GatehouseCluster::start(3, &["--bcrypt-cost=4", "--max-staleness=off"]);
    let backup = old.directory().join("backup.db");
    let save = format!("snapshot save {}", backup.display());
    EtcdctlRunner::anonymous(&old.addresses())
        .run("put foo 1")
        .assert_stdout("OK\n");
    let survivor = EtcdctlRunner::anonymous(&old.members[0].address());
    survivor.run("get foo").assert_stdout("foo\n1\n");
    for at in [1, 2] {
        old.members[at].kill();
    }
    survivor
        .run(&save)
        .assert_stdout(&format!("Snapshot saved at {}\n", backup.display()));
    let mut new = GatehouseCluster::prepare(1, &[]);
    let restored = run_to_exit(restore_command(&new.members[0], &backup));
    assert!(restored.status.success(), "{restored:?}");
    new.members[0].start();
    new.members[0].wait_until_ready(1);
    EtcdctlRunner::anonymous(&new.addresses())
        .run("get foo")
        .assert_stdout("foo\n1\n");

    for at in [1, 2] {
        old.members[at].start();
        old.members[at].wait_until_ready(2);
    }
    let (root, _) = set_up_auth(&old.addresses());
    let survivor = root.with_endpoints(&old.members[0].address());
    survivor.run("get foo").assert_stdout("foo\n1\n");
    for at in [1, 2] {
        old.members[at].kill();
    }
    let refused = survivor.run(&save);
    assert_ne!(refused.code, 0, "{refused:?}");
}
