//! Tests of converting an etcd data directory: which directories Gatehouse converts, which it rejects, and which files
//! they contain afterwards.

use super::node::{copy_directory, etcd_command, prepare, start_etcd, start_gatehouse};
use crate::client::{GrpcTestClient, block_on};
use crate::etcd::{EtcdVersion, wait_until_serving};
use crate::etcdctl::EtcdctlRunner;
use crate::harness::{GatehouseMember, free_port, gatehouse, run_to_exit};
use crate::migration::etcd_migration::{offline_tool, testdata_path};
use crate::storage::backup::{assert_failed, restore_command};
use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

/// Starts etcd, puts the key `k`, and kills etcd. The put is then only in etcd's write-ahead log, because etcd is
/// configured to delay the commit to its database file.
fn kill_etcd_after_a_put(member: &mut GatehouseMember) {
    start_etcd(member, &["--backend-batch-interval=1h"]);
    block_on(GrpcTestClient::anonymous(&member.address()).set("k", "acknowledged")).unwrap();
    member.kill();
}

/// Starts Gatehouse on the data directory of `member`, reads the key `k`, and kills Gatehouse. Returns the value that
/// was read.
fn served_value(member: &mut GatehouseMember) -> Option<String> {
    start_gatehouse(member);
    let value = block_on(GrpcTestClient::anonymous(&member.address()).get("k")).unwrap();
    member.kill();
    value
}

fn names_in(directory: &Path) -> Vec<String> {
    let names = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<_> = names.collect();
    names.sort();
    names
}

/// Gatehouse converts an etcd data directory in several steps. To simulate a crash after each step, the test undoes the
/// steps of a finished conversion one by one. From each of these states, etcd must refuse to start, and Gatehouse must
/// complete the conversion.
#[test]
fn interrupted_conversion_of_etcd_data_directory_completes_on_restart() {
    if EtcdVersion::installed().is_none() {
        return;
    }
    let mut cluster = prepare(1, &[]);
    let member = &mut cluster.members[0];
    kill_etcd_after_a_put(member);
    assert_eq!(served_value(member).as_deref(), Some("acknowledged"));
    let (state, converted) = (member.data_dir.clone(), names_in(&member.data_dir));
    fs::create_dir(state.join("converting")).unwrap();
    let undo_steps = [
        ("member.redb", "member.redb"),
        ("member.redb", "converting/member.redb"),
        ("member.journal", "converting/member.journal"),
        ("member", "proxy"),
        ("etcd-backup/member", "member"),
    ];
    for (number, (from, to)) in undo_steps.into_iter().enumerate() {
        fs::rename(state.join(from), state.join(to)).unwrap();
        member.data_dir = state.with_extension(number.to_string());
        copy_directory(&state, &member.data_dir);
        assert!(!run_to_exit(etcd_command(member)).status.success(), "{to}");
        assert_eq!(
            served_value(member).as_deref(),
            Some("acknowledged"),
            "{to}"
        );
        assert_eq!(names_in(&member.data_dir), converted, "{to}");
    }

    // The file `proxy` is what keeps etcd from starting. After a crash before it exists, etcd can run and accept more
    // writes. Gatehouse must then convert the directory again, instead of using its half-converted store.
    fs::remove_file(state.join("proxy")).unwrap();
    member.data_dir.clone_from(&state);
    start_etcd(member, &[]);
    block_on(GrpcTestClient::anonymous(&member.address()).set("k", "later")).unwrap();
    assert_failed(&run_to_exit(member.command()), "stop etcd first");
    member.kill();
    assert_eq!(served_value(member).as_deref(), Some("later"));

    fs::rename(state.join("member.redb"), state.join("away")).unwrap();
    assert_failed(&run_to_exit(member.command()), "member.redb is missing");
    fs::rename(state.join("away"), state.join("member.redb")).unwrap();
    fs::remove_file(state.join("member")).unwrap();
    fs::rename(state.join("etcd-backup/member"), state.join("member")).unwrap();
    choose_store(member, ETCD);
    assert_eq!(served_value(member).as_deref(), Some("later"));
    // An etcd member is wiped by removing `member`.
    let guard = member.data_dir.join("member");
    fs::remove_dir_all(state.join("etcd-backup")).unwrap();
    fs::remove_file(&guard).unwrap();
    let before = names_in(&state);
    assert_failed(&run_to_exit(member.command()), "as to wipe an etcd member");
    assert_eq!(names_in(&state), before);
    fs::create_dir_all(guard.join("snap/db")).unwrap();
    choose_store(member, GATEHOUSE);
    assert_eq!(served_value(member).as_deref(), Some("later"));
    assert!(guard.is_file());
}

/// Positions of the two commands in the message about a data directory with two stores.
const ETCD: usize = 0;
const GATEHOUSE: usize = 1;

/// Asserts that `member` refuses to start with two stores, and runs the command that it gives for `choice`.
fn choose_store(member: &GatehouseMember, choice: usize) {
    let before = names_in(&member.data_dir);
    let refusal = run_to_exit(member.command());
    assert_failed(&refusal, "it holds two stores");
    assert_eq!(names_in(&member.data_dir), before);
    let message = String::from_utf8(refusal.stderr).unwrap();
    let mut commands = message.split('`').filter(|it| it.starts_with("cd "));
    let mut shell = Command::new("sh");
    shell.args(["-c", commands.nth(choice).unwrap()]);
    assert!(run_to_exit(shell).status.success(), "{message}");
}

/// Returns the `member` directory of an etcd that has the key `k`. Gatehouse has then run in the data directory of
/// `member`, without that key.
fn prepare_two_stores(member: &mut GatehouseMember) -> PathBuf {
    kill_etcd_after_a_put(member);
    let restored = member.data_dir.join("member");
    member.data_dir.set_file_name("the operator's $data");
    assert_eq!(served_value(member), None);
    restored
}

#[test]
fn restored_member_directory_beside_the_store_needs_a_choice() {
    if EtcdVersion::installed().is_none() {
        return;
    }
    let mut cluster = prepare(1, &[]);
    let member = &mut cluster.members[0];
    let restored = prepare_two_stores(member);
    let beside = member.data_dir.join("member");
    // The store is written after the directory has appeared.
    start_gatehouse(member);
    copy_directory(&restored, &beside);
    block_on(GrpcTestClient::anonymous(&member.address()).set("k", "own")).unwrap();
    member.kill();
    let (data_dir, scratch) = (&member.data_dir, tempfile::tempdir().unwrap());
    let (mut check, mut save, mut restore) = (gatehouse(), gatehouse(), gatehouse());
    check.arg("check").arg(data_dir);
    save.args(["snapshot", "save"])
        .arg(scratch.path().join("backup"))
        .arg("--data-dir")
        .arg(data_dir);
    restore
        .arg("restore")
        .arg(data_dir)
        .arg("--data-dir")
        .arg(scratch.path().join("new"));
    for (command, code) in [(check, 2), (save, 1), (restore, 1)] {
        let output = run_to_exit(command);
        let message = String::from_utf8(output.stderr).unwrap();
        assert!(message.contains("it holds two stores"), "{message}");
        assert_eq!(output.status.code(), Some(code));
    }
    choose_store(member, GATEHOUSE);
    assert_eq!(served_value(member).as_deref(), Some("own"));
    fs::rename(&restored, &beside).unwrap();
    choose_store(member, ETCD);
    assert_eq!(served_value(member).as_deref(), Some("acknowledged"));
}

/// Releases up to 0.7.0 wrote no `member.last-start`.
#[test]
fn member_directory_that_an_earlier_release_ignored_is_ignored_until_it_changes() {
    if EtcdVersion::installed().is_none() {
        return;
    }
    let mut cluster = prepare(1, &[]);
    let member = &mut cluster.members[0];
    let restored = prepare_two_stores(member);
    let [beside, last_start] = ["member", "member.last-start"].map(|it| member.data_dir.join(it));
    // File times advance in ticks of up to 10 ms, and the member can order only steps in different ticks.
    let wait_for_tick = || std::thread::sleep(Duration::from_millis(50));
    fs::remove_file(&last_start).unwrap();
    wait_for_tick();
    fs::rename(&restored, &beside).unwrap();
    // `tar` and `cp -a` can set the time of the directory back.
    let data_dir = File::open(&member.data_dir).unwrap();
    data_dir.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    assert_failed(&run_to_exit(member.command()), "it holds two stores");

    let journal = File::open(member.data_dir.join("member.journal")).unwrap();
    journal.set_modified(SystemTime::now()).unwrap();
    wait_for_tick();
    for copy in ["first", "second"] {
        let original = member.data_dir.clone();
        member.data_dir.set_file_name(copy);
        copy_directory(&original, &member.data_dir);
        assert_eq!(served_value(member), None);
    }
    assert!(member.log().contains("member is ignored"));
    fs::write(member.data_dir.join("member/snap/db"), "changed").unwrap();
    assert_failed(&run_to_exit(member.command()), "it holds two stores");
}

#[test]
fn missing_or_damaged_etcd_wal_is_reported() {
    if EtcdVersion::installed().is_none() {
        return;
    }
    let mut cluster = prepare(1, &[]);
    let directory = cluster.directory().to_owned();
    let member = &mut cluster.members[0];
    kill_etcd_after_a_put(member);
    let old = member.data_dir.clone();
    let (database, copy) = (old.join("member/snap/db"), directory.join("copy.db"));
    fs::copy(&database, &copy).unwrap();
    for (number, (source, value, message)) in [
        (&old, Some("acknowledged"), "note: applied entries"),
        (&database, Some("acknowledged"), "note: applied entries"),
        (&copy, None, "only in the write-ahead log"),
    ]
    .into_iter()
    .enumerate()
    {
        member.data_dir = directory.join(number.to_string());
        let mut restore = restore_command(member, source);
        restore.arg(format!("--skip-hash-check={}", value.is_none()));
        let output = run_to_exit(restore);
        assert!(
            String::from_utf8_lossy(&output.stderr).contains(message),
            "{output:?}"
        );
        assert_eq!(served_value(member).as_deref(), value);
    }

    let wal_dir = directory.join("wal");
    fs::rename(old.join("member/wal"), &wal_dir).unwrap();
    member.data_dir.clone_from(&old);
    assert_failed(
        &run_to_exit(member.command()),
        "If etcd ran with --wal-dir, give the same flag",
    );
    member
        .flags
        .push(format!("--wal-dir={}", wal_dir.display()));
    member.data_dir = directory.join("not mounted");
    assert_failed(&run_to_exit(member.command()), "it holds no data");
    member.data_dir.clone_from(&old);
    let segment = wal_dir.join("0000000000000000-0000000000000000.wal");
    let file = File::options()
        .read(true)
        .write(true)
        .open(&segment)
        .unwrap();
    // The second record of the WAL segment starts at offset 16. The member id in that record starts at offset 35.
    let mut intact = [0];
    file.read_exact_at(&mut intact, 38).unwrap();
    file.write_all_at(&[intact[0] ^ 1], 38).unwrap();
    assert_failed(
        &run_to_exit(member.command()),
        &format!("is damaged in {} at offset 16", segment.display()),
    );
    assert_eq!(names_in(&old), ["member"]);
    file.write_all_at(&intact, 38).unwrap();
    assert_eq!(served_value(member).as_deref(), Some("acknowledged"));
}

#[test]
fn restore_rejects_the_wal_of_another_cluster_and_ignores_a_new_wal_dir() {
    if EtcdVersion::installed().is_none() {
        return;
    }
    let (mut cluster, mut other) = (prepare(1, &[]), prepare(1, &[]));
    let (member, other) = (&mut cluster.members[0], &mut other.members[0]);
    kill_etcd_after_a_put(other);
    start_etcd(member, &[]);
    block_on(GrpcTestClient::anonymous(&member.address()).set("k", "own")).unwrap();
    member.terminate();
    let database = member.data_dir.join("member/snap/db");
    member.data_dir.set_extension("restored");
    let restore = |wal_dir: &str| {
        let mut command = restore_command(member, &database);
        command.arg("--wal-dir").arg(other.data_dir.join(wal_dir));
        run_to_exit(command)
    };
    assert_failed(&restore("member/wal"), "belongs to another cluster");
    // For etcdutl, the flag names the directory to create.
    let messages = String::from_utf8(restore("new").stderr).unwrap();
    assert!(messages.contains("--wal-dir has no effect"), "{messages}");
    assert_eq!(served_value(member).as_deref(), Some("own"));
}

#[test]
fn member_that_only_the_database_lists_prevents_the_conversion() {
    if EtcdVersion::installed().is_none() {
        return;
    }
    let mut cluster = prepare(1, &[]);
    let member = &mut cluster.members[0];
    kill_etcd_after_a_put(member);
    let (wal, old) = (
        member.data_dir.join("member/wal"),
        member.data_dir.with_extension("wal"),
    );
    copy_directory(&wal, &old);
    start_etcd(member, &["--strict-reconfig-check=false"]);
    let etcdctl = EtcdctlRunner::anonymous(&member.address());
    let url = format!("http://127.0.0.1:{}", free_port());
    let added = etcdctl.run(&format!("member add second --learner --peer-urls={url}"));
    assert_eq!(added.code, 0);
    etcdctl.run("put k later").assert_stdout("OK\n");
    member.terminate();
    fs::remove_dir_all(&wal).unwrap();
    fs::rename(&old, &wal).unwrap();
    assert_failed(
        &run_to_exit(member.command()),
        "all members must move together",
    );
}

#[test]
fn database_with_the_outdated_checksum_of_a_backup_is_converted() {
    if EtcdVersion::installed().is_none() {
        return;
    }
    let mut cluster = prepare(1, &[]);
    let member = &mut cluster.members[0];
    kill_etcd_after_a_put(member);
    let database = member.data_dir.join("member/snap/db");
    fs::write(
        &database,
        [fs::read(&database).unwrap(), vec![7; 32]].concat(),
    )
    .unwrap();
    assert_eq!(served_value(member).as_deref(), Some("acknowledged"));
}

#[test]
fn data_directory_of_multi_member_etcd_is_rejected_with_migration_instructions() {
    if EtcdVersion::installed().is_none() {
        return;
    }
    let mut cluster = prepare(2, &[]);
    for member in &mut cluster.members {
        let mut etcd = etcd_command(member);
        etcd.arg("--snapshot-count=2");
        member.start_with(etcd);
    }
    cluster.members.iter_mut().for_each(wait_until_serving);
    let etcdctl = EtcdctlRunner::anonymous(&cluster.members[0].address());
    etcdctl.run("put k v").assert_stdout("OK\n");
    let directory = cluster.directory().to_owned();
    assert_eq!(
        etcdctl
            .run(&format!("snapshot save {}/etcd.db", directory.display()))
            .code,
        0
    );
    cluster.members.iter_mut().for_each(GatehouseMember::kill);
    for member in &mut cluster.members {
        let refusal = run_to_exit(member.command());
        assert_failed(&refusal, "all members must move together");
        assert_eq!(names_in(&member.data_dir), ["member"]);
        let steps = String::from_utf8(refusal.stderr).unwrap();
        let command = steps
            .split('`')
            .find_map(|quoted| quoted.strip_prefix("gatehouse "))
            .unwrap();
        let mut restore = gatehouse();
        restore.args(command.split(' ')).current_dir(&directory);
        assert!(run_to_exit(restore).status.success(), "{command}");
        member.data_dir = steps.split_whitespace().last().unwrap().into();
        member.start();
    }
    cluster.members.iter_mut().for_each(wait_until_serving);
    etcdctl.run("get k").assert_stdout("k\nv\n");
}

#[test]
fn member_starts_on_a_data_directory_created_by_etcd_snapshot_restore() {
    if EtcdVersion::installed().is_none() {
        return;
    }
    for size in [1, 2] {
        let mut cluster = prepare(size, &[]);
        for member in &mut cluster.members {
            let snapshot = testdata_path("etcd/3.4.db");
            let mut restore = Command::new(offline_tool());
            // The single member is restored with `--data-dir` alone.
            let ours = restore_command(member, &snapshot);
            restore
                .arg("snapshot")
                .args(ours.get_args().take(if size == 1 { 4 } else { usize::MAX }));
            let output = run_to_exit(restore);
            assert!(output.status.success(), "{output:?}");
            member.start();
        }
        cluster.members.iter_mut().for_each(wait_until_serving);
        let root = EtcdctlRunner::user(&cluster.addresses(), "root:rootpw");
        root.run("get gone").assert_stdout("gone\n4\n");
        assert_eq!(root.run("member list").stdout.lines().count(), size);
        let compacted = "etcdserver: mvcc: required revision has been compacted";
        root.run("get gone --rev 1000").assert_error(1, compacted);
    }
}
