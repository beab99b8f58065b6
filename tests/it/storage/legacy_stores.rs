//! Tests that stores written by earlier versions open with all their data.

use crate::etcdctl::EtcdctlRunner;
use crate::harness::GatehouseCluster;
use std::process::Command;

/// Each test archive holds a data directory that an earlier Gatehouse build left behind when it was killed. The data
/// has 27 revisions and was compacted at revision 10. It also has a lease, users and roles, and auth is enabled.
#[test]
fn store_written_by_earlier_gatehouse_version_opens_with_all_its_data() {
    for archive in [
        // Written by commit `bebd25f`, which stores every value inline in its row.
        "store-6.tar.gz",
        // Written by commit `aa7ba3c`, whose write-ahead log (journal) has no generation markers.
        "store-7.tar.gz",
    ] {
        assert_opens_with_all_data(archive);
    }
}

fn assert_opens_with_all_data(archive: &str) {
    let mut cluster = GatehouseCluster::prepare(1, &[]);
    let addresses = cluster.addresses();
    let member = &mut cluster.members[0];
    std::fs::create_dir_all(&member.data_dir).unwrap();
    let archive = format!("{}/tests/it/testdata/{archive}", env!("CARGO_MANIFEST_DIR"));
    let mut tar = Command::new("tar");
    tar.args(["--no-same-owner", "-xzf", &archive, "-C"]);
    assert!(tar.arg(&member.data_dir).status().unwrap().success());
    let root = EtcdctlRunner::user(&addresses, "root:rootpw");
    let alice = EtcdctlRunner::user(&addresses, "alice:alicepw");
    for start in 1..=3 {
        member.start();
        member.wait_until_ready(start);
        let value = |key: &str| format!("get {key} --print-value-only");
        root.run("get key --prefix --keys-only --write-out=fields")
            .assert_contains("\"Count\" : 19\n");
        root.run(&value("key1")).assert_stdout("second\n");
        root.run(&format!("{} --rev=21", value("key1")))
            .assert_stdout("value1\n");
        root.run(&format!("{} --rev=9", value("key1")))
            .assert_error(1, "etcdserver: mvcc: required revision has been compacted");
        for (key, letter, length) in [
            ("large3000", "a", 3_000),
            ("large100000", "b", 100_000),
            ("last", "c", 2_000),
        ] {
            let expected = format!("{}\n", letter.repeat(length));
            root.run(&value(key)).assert_stdout(&expected);
        }
        root.run("lease list").assert_contains("found 1 leases\n");
        alice.run(&value("key20")).assert_stdout("value20\n");
        alice
            .run(&value("last"))
            .assert_error(1, "etcdserver: permission denied");
        // Mix large values in the current format with those in the legacy format, then restart after a kill or a clean
        // shutdown.
        root.run_with_input("put new", &"n".repeat(5_000 * start))
            .assert_stdout("OK\n");
        root.run(&value("new"))
            .assert_stdout(&format!("{}\n", "n".repeat(5_000 * start)));
        match start {
            1 => member.kill(),
            _ => drop(member.terminate()),
        }
    }
}
