//! Tests of a cluster restored from two different backups. Its members have different data, which raft alone would never
//! notice.

use crate::etcdctl::EtcdctlRunner;
use crate::harness::{GatehouseCluster, eventually, run_to_exit};
use crate::storage::backup::restore_command;
use gatehouse::pb::gatehousepb::Meta;
use prost::Message as _;
use redb::{Database, ReadableTable as _, TableDefinition};
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// Starts a single-member cluster, sets `foo` to `value`, and returns the cluster and the path of its backup.
fn cluster_with_backup(value: &str) -> (GatehouseCluster, PathBuf) {
    let cluster = GatehouseCluster::start(1, &[]);
    let ctl = EtcdctlRunner::anonymous(&cluster.addresses());
    ctl.run(&format!("put foo {value}")).assert_stdout("OK\n");
    let backup = cluster.directory().join("backup.db");
    let save = format!("snapshot save {}", backup.display());
    assert_eq!(ctl.run(&save).code, 0);
    (cluster, backup)
}

/// Gives the restored store in `data_dir` a fixed origin, so that members with different data take each other for one history.
fn hide_origin(data_dir: &Path) {
    let database = Database::open(data_dir.join("member.redb")).unwrap();
    let transaction = database.begin_write().unwrap();
    let definition = TableDefinition::<&str, &[u8]>::new("meta");
    let mut table = transaction.open_table(definition).unwrap();
    let stored = table.get("state").unwrap().unwrap().value().to_vec();
    let (row, _checksum) = stored.split_last_chunk::<8>().unwrap();
    let mut state = Meta::decode(row).unwrap();
    state.history.as_mut().unwrap().origin = 1;
    let mut row = state.encode_to_vec();
    let seed = xxh3_64_with_seed(b"state", xxh3_64(b"meta"));
    row.extend(xxh3_64_with_seed(&row, seed).to_be_bytes());
    table.insert("state", &*row).unwrap();
    drop(table);
    transaction.commit().unwrap();
}

#[test]
fn corruption_checks_detect_a_member_with_diverged_data() {
    let ((_right, right), (_wrong, wrong)) =
        (cluster_with_backup("right"), cluster_with_backup("wrong"));
    let mut cluster =
        GatehouseCluster::prepare(3, &["--initial-corrupt-check", "--corrupt-check-time=0s"]);
    for (member, backup) in cluster.members.iter().zip([&right, &right, &wrong]) {
        let restored = run_to_exit(restore_command(member, backup));
        assert!(restored.status.success(), "{restored:?}");
        hide_origin(&member.data_dir);
    }
    let [first, second, diverged] = &mut cluster.members[..] else {
        panic!("the cluster has three members");
    };
    for member in [&mut *first, &mut *second, &mut *diverged] {
        member.start();
    }
    first.wait_until_ready(1);
    second.wait_until_ready(1);
    assert_eq!(diverged.wait_for_exit().code(), Some(1));
    let log = diverged.log();
    assert!(log.contains("the data of this member is corrupt"), "{log}");
    let ctl = EtcdctlRunner::anonymous(&first.address());
    ctl.run("get foo").assert_stdout("foo\nright\n");

    first.kill();
    second.kill();
    for member in [&mut *first, &mut *second, &mut *diverged] {
        member.flags.retain(|flag| !flag.contains("corrupt-check"));
        let frequent_check = "--experimental-corrupt-check-time=300ms".to_owned();
        member.flags.push(frequent_check);
    }
    first.start();
    second.start();
    first.wait_until_ready(2);
    second.wait_until_ready(2);
    diverged.start();
    let alarm = eventually("an alarm", || {
        let listed = ctl.run("alarm list").stdout;
        (!listed.is_empty()).then_some(listed)
    });
    let members = ctl.run("member list").stdout;
    let row = members
        .lines()
        .find(|row| row.contains(&diverged.peer_url()));
    let id = row.unwrap().split(',').next().unwrap();
    let number = u64::from_str_radix(id, 16).unwrap();
    assert_eq!(alarm, format!("memberID:{number} alarm:CORRUPT \n"));
    ctl.run("get foo")
        .assert_error(1, "etcdserver: corrupt cluster");

    eventually("the removal of the corrupt member", || {
        let removed = ctl.run(&format!("member remove {id}"));
        (removed.code == 0).then_some(())
    });
    ctl.run("get foo").assert_stdout("foo\nright\n");
}
