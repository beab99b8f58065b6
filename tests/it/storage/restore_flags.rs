//! Tests that `gatehouse snapshot restore` takes the commands that operators have written for `etcdutl`.

use crate::client::{GrpcTestClient, block_on};
use crate::etcdctl::EtcdctlRunner;
use crate::harness::{GatehouseCluster, gatehouse, run_to_exit};
use crate::migration::etcd_migration::testdata_path;
use crate::storage::backup::assert_failed;
use gatehouse::pb::etcdserverpb as pb;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Output;

fn restore(snapshot: &Path, data_dir: &Path, flags: &[&str]) -> Output {
    let mut command = gatehouse();
    command.args(["snapshot", "restore"]).arg(snapshot);
    command.arg("--data-dir").arg(data_dir).args(flags);
    run_to_exit(command)
}

#[test]
fn restore_ignores_empty_variables_and_hides_the_password_of_a_url() {
    let directory = tempfile::TempDir::new().unwrap();
    let (snapshot, data_dir) = (testdata_path("etcd/3.6.db"), directory.path().join("new"));
    for flag in ["--initial-advertise-peer-urls", "--initial-cluster=default"] {
        let flag = format!("{flag}=http://root:s3cret@127.0.0.1:2380");
        let stderr = String::from_utf8(restore(&snapshot, &data_dir, &[&flag]).stderr).unwrap();
        assert!(
            stderr.contains("or a user") && !stderr.contains("s3cret"),
            "{stderr}"
        );
    }
    let mut command = gatehouse();
    command.args(["snapshot", "restore"]).arg(snapshot);
    command.env("ETCD_DATA_DIR", data_dir);
    command.envs(["ETCD_NAME", "ETCD_WAL_DIR", "ETCD_INITIAL_CLUSTER"].map(|name| (name, "")));
    let output = run_to_exit(command);
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn member_starts_after_a_restore_without_cluster_flags() {
    let mut cluster = GatehouseCluster::prepare(1, &["--bcrypt-cost=4"]);
    let member = &mut cluster.members[0];
    let snapshot = testdata_path("etcd/3.6.db");
    fs::create_dir_all(member.data_dir.join("lost+found")).unwrap();
    let volume = fs::metadata(&member.data_dir).unwrap().ino();

    let unfinished = member.data_dir.join("restoring");
    fs::create_dir(&unfinished).unwrap();
    assert_failed(
        &run_to_exit(member.command()),
        "a restore into it has not finished",
    );
    for name in ["notes", "member.last-start"] {
        fs::write(unfinished.join(name), "").unwrap();
        let refused = restore(&snapshot, &member.data_dir, &[]);
        assert_failed(&refused, &format!("restoring/{name}"));
        fs::rename(unfinished.join(name), unfinished.join("member.redb")).unwrap();
    }
    let running = fs::File::open(&unfinished).unwrap();
    running.lock().unwrap();
    assert_failed(
        &restore(&snapshot, &member.data_dir, &[]),
        "another process is writing it",
    );
    drop(running);
    let sibling = format!("{}.restoring", member.data_dir.display());
    fs::rename(&unfinished, &sibling).unwrap();
    assert_failed(&run_to_exit(member.command()), &sibling);
    fs::create_dir(&unfinished).unwrap();
    fs::write(unfinished.join("member.redb"), "incomplete").unwrap();

    let output = restore(&snapshot, &member.data_dir, &[]);
    assert!(output.status.success(), "{output:?}");
    assert_eq!(fs::metadata(&member.data_dir).unwrap().ino(), volume);
    assert!(!unfinished.exists() && !Path::new(&sibling).exists());
    for starts in 1..=2 {
        member.start();
        member.wait_until_ready(starts);
        let root = EtcdctlRunner::user(&member.address(), "root:rootpw");
        root.run("get gone").assert_stdout("gone\n4\n");
        root.run("member list").assert_contains(", m0, ");
        member.kill();
    }
}

#[test]
fn restore_with_bump_revision_flag_raises_the_store_revision() {
    let mut cluster = GatehouseCluster::prepare(1, &["--bcrypt-cost=4"]);
    let member = &mut cluster.members[0];
    let snapshot = testdata_path("etcd/3.6.db");
    for alone in ["--bump-revision=5", "--mark-compacted"] {
        assert_eq!(
            restore(&snapshot, &member.data_dir, &[alone]).status.code(),
            Some(2)
        );
    }
    let too_far = ["--bump-revision=18446744073709551615", "--mark-compacted"];
    assert_failed(
        &restore(&snapshot, &member.data_dir, &too_far),
        "the revision would exceed",
    );
    let mut status = gatehouse();
    status
        .args(["snapshot", "status", "-w", "json"])
        .arg(&snapshot);
    let status: serde_json::Value = serde_json::from_slice(&run_to_exit(status).stdout).unwrap();
    let bumped = status["revision"].as_i64().unwrap() + 1_000_000_000;

    let flags = [
        "--bump-revision",
        "1000000000",
        "--mark-compacted",
        "--wal-dir=unused",
        "--initial-memory-map-size=1",
    ];
    assert!(
        restore(&snapshot, &member.data_dir, &flags)
            .status
            .success()
    );
    member.start();
    member.wait_until_ready(1);
    let root = EtcdctlRunner::user(&member.address(), "root:rootpw");
    root.run(&format!("get gone --rev {bumped}"))
        .assert_stdout("gone\n4\n");
    root.run(&format!("get gone --rev {}", bumped - 1))
        .assert_error(1, "etcdserver: mvcc: required revision has been compacted");
    block_on(async {
        let root = GrpcTestClient::anonymous(&member.address())
            .logged_in("root", "rootpw")
            .await;
        // The amount alone could be below the revisions of an earlier recovery.
        let written = root.set("k", "v").await.unwrap().header.unwrap().revision;
        assert!(written > 1 << 44, "{written}");
        let watch = pb::WatchCreateRequest {
            key: "gone".into(),
            start_revision: 3,
            ..Default::default()
        };
        let create = pb::watch_request::RequestUnion::CreateRequest(watch);
        assert_eq!(
            root.watch_responses(vec![create], 2).await.unwrap()[1].compact_revision,
            bumped
        );
    });
}

#[test]
fn revision_jumps_after_a_restore_unless_the_bump_is_zero() {
    for (flags, jumps) in [(&[][..], true), (&["--bump-revision=0"], false)] {
        let mut cluster = GatehouseCluster::prepare(1, &["--bcrypt-cost=4"]);
        let member = &mut cluster.members[0];
        let restored = restore(&testdata_path("etcd/3.6.db"), &member.data_dir, flags);
        assert!(restored.status.success(), "{restored:?}");
        member.start();
        member.wait_until_ready(1);
        let written = block_on(async {
            let client = GrpcTestClient::anonymous(&member.address());
            client.logged_in("root", "rootpw").await.set("k", "v").await
        });
        assert_eq!(
            written.unwrap().header.unwrap().revision > 1_000_000_000,
            jumps
        );
    }
}

#[test]
fn restore_with_skip_hash_check_accepts_a_wrong_checksum() {
    let cluster = GatehouseCluster::prepare(1, &[]);
    let (snapshot, data_dir) = (
        cluster.directory().join("etcd.db"),
        &cluster.members[0].data_dir,
    );
    let mut bytes = fs::read(testdata_path("etcd/3.6.db")).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(&snapshot, bytes).unwrap();
    assert_failed(
        &restore(&snapshot, data_dir, &["--skip-hash-check=false"]),
        "does not match its checksum",
    );
    assert!(
        restore(&snapshot, data_dir, &["--skip-hash-check"])
            .status
            .success()
    );
}

#[test]
fn restore_warns_of_each_flag_that_does_not_apply_to_its_source() {
    let directory = tempfile::tempdir().unwrap();
    let (snapshot, database) = (testdata_path("etcd/3.6.db"), directory.path().join("db"));
    let bytes = fs::read(&snapshot).unwrap();
    fs::write(&database, &bytes[..bytes.len() - 32]).unwrap();
    for (number, (source, flag, has_effect)) in [
        (&snapshot, "--wal-dir=unused", false),
        (&snapshot, "--apply-uncommitted", false),
        (&snapshot, "--initial-memory-map-size=1", false),
        (&snapshot, "--skip-hash-check", true),
        (&database, "--skip-hash-check", true),
    ]
    .into_iter()
    .enumerate()
    {
        let output = restore(source, &directory.path().join(number.to_string()), &[flag]);
        assert!(output.status.success(), "{output:?}");
        let name = flag.split('=').next().unwrap();
        let warning = format!("warning: {name} has no effect");
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert_eq!(stderr.contains(&warning), !has_effect, "{flag}: {stderr}");
    }
    let data_dir = directory.path().join("new");
    assert_failed(&restore(&database, &data_dir, &[]), "it has no checksum");
    assert_failed(
        &restore(&database, &data_dir, &["--wal-dir=missing"]),
        "cannot read etcd's write-ahead log in missing",
    );
    assert!(!data_dir.exists());
}

#[test]
fn backup_contains_the_etcd_storage_version_field() {
    let cluster = GatehouseCluster::start(1, &[]);
    let backup = cluster.directory().join("backup.db");
    let save = format!("snapshot save {}", backup.display());
    assert_eq!(
        EtcdctlRunner::anonymous(&cluster.addresses())
            .run(&save)
            .code,
        0
    );
    let row = b"storageVersion3.6.0";
    assert!(
        fs::read(backup)
            .unwrap()
            .windows(row.len())
            .any(|bytes| bytes == row)
    );
}
