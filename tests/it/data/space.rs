//! Tests of members that exceed the quota or fill the disk, and recover once space is available.

use crate::client::{GrpcTestClient, block_on, grpc_error};
use crate::etcdctl::{EtcdctlRunner, set_up_auth};
use crate::harness::{GatehouseCluster, eventually};
use gatehouse::pb::etcdserverpb as pb;
use std::fs;
use std::process::{Command, Stdio};

const NO_SPACE: &str = "etcdserver: mvcc: database space exceeded";

#[test]
fn writes_over_quota_fail_until_store_is_compacted_and_alarm_is_disarmed() {
    let cluster = GatehouseCluster::start(3, &["--bcrypt-cost=4", "--quota-backend-bytes=200000"]);
    let (root, alice) = set_up_auth(&cluster.addresses());
    let status = block_on(async {
        let root = GrpcTestClient::anonymous(&cluster.members[0].address());
        let root = root.logged_in("root", "rootpw").await;
        let value = "x".repeat(10_000);
        let mut written = 0;
        let refused = loop {
            match root.set("foo", &value).await {
                Ok(_) => written += 1,
                Err(status) => break grpc_error::<()>(Err(status)),
            }
        };
        assert_eq!(refused, Some((8, NO_SPACE.to_owned())));
        assert!((10..40).contains(&written), "{written}");
        root.status(pb::StatusRequest {}).await.unwrap()
    });
    assert!(status.errors[0].ends_with(" alarm:NOSPACE "), "{status:?}");
    // Every member rejects the requests that would grow the store.
    for member in &cluster.members {
        let ctl = EtcdctlRunner::user(&member.address(), "root:rootpw");
        for line in ["put bar 1", "lease grant 9"] {
            let refused = ctl.run(line);
            assert!(refused.stderr.contains(NO_SPACE), "{line}: {refused:?}");
        }
    }
    alice.run("alarm list");
    let refused = alice.run("alarm disarm");
    assert!(refused.stderr.contains("permission denied"), "{refused:?}");

    let revision = status.header.unwrap().revision;
    root.run(&format!("compact {revision}"))
        .assert_stdout(&format!("compacted revision {revision}\n"));
    let listed = root.run("alarm list").stdout;
    assert!(listed.ends_with(" alarm:NOSPACE \n"), "{listed}");
    root.run("alarm disarm").assert_stdout(&listed);
    root.run("alarm list").assert_stdout("");
    root.run("put bar 1").assert_stdout("OK\n");
    root.run("del foo").assert_stdout("1\n");
}

#[test]
fn request_that_would_exceed_the_quota_is_rejected() {
    let cluster =
        GatehouseCluster::start_in_memory(&["--bcrypt-cost=4", "--quota-backend-bytes=400000"]);
    let (etcdctl, _) = set_up_auth(&cluster.addresses());
    let anonymous = GrpcTestClient::anonymous(&cluster.members[0].address());
    let no_space = Some((8, NO_SPACE.to_owned()));
    let put = |bytes| pb::RequestOp {
        request: Some(pb::request_op::Request::RequestPut(pb::PutRequest {
            key: "foo".into(),
            value: vec![0; bytes].into(),
            ..Default::default()
        })),
    };
    let txn = |success, failure| pb::TxnRequest {
        compare: Vec::new(),
        success: vec![put(success)],
        failure: vec![put(failure)],
    };
    block_on(async {
        let root = anonymous.logged_in("root", "rootpw").await;
        let megabyte = "x".repeat(1_000_000);
        // A caller without the permission cannot raise the alarm.
        assert!(anonymous.set("foo", &megabyte).await.is_err());
        etcdctl.run("alarm list").assert_stdout("");
        assert_eq!(grpc_error(root.set("foo", &megabyte).await), no_space);
        assert!(etcdctl.run("alarm disarm").stdout.contains("NOSPACE"));
        etcdctl.run("get foo").assert_stdout("");
        // A transaction counts with its larger branch.
        root.txn(txn(250_000, 250_000)).await.unwrap();
        assert_eq!(grpc_error(root.txn(txn(1, 250_000)).await), no_space);
    });
}

/// A store is highly fragmented if less than half of its size is in use. etcd's Prometheus alert
/// `etcdDatabaseHighFragmentationRatio` uses the same threshold.
#[test]
fn status_rpc_reports_high_fragmentation_only_after_a_compaction() {
    for value_bytes in [10, 300, 3000] {
        let cluster = GatehouseCluster::start_in_memory(&[]);
        let client = GrpcTestClient::anonymous(&cluster.members[0].address());
        let sizes = async || {
            let status = client.status(pb::StatusRequest {}).await.unwrap();
            assert!(0 < status.db_size_in_use && status.db_size_in_use <= status.db_size);
            (status.db_size_in_use, status.db_size)
        };
        let put = |key| pb::RequestOp {
            request: Some(pb::request_op::Request::RequestPut(pb::PutRequest {
                key: format!("key-{key}").into(),
                value: vec![0; value_bytes].into(),
                ..Default::default()
            })),
        };
        let txn = pb::TxnRequest {
            success: (0..100).map(put).collect(),
            ..Default::default()
        };
        block_on(async {
            sizes().await;
            let mut revision = 0;
            for _ in 0..(40_000 / (value_bytes + 100)) {
                revision = client
                    .txn(txn.clone())
                    .await
                    .unwrap()
                    .header
                    .unwrap()
                    .revision;
            }
            let (in_use, size) = sizes().await;
            assert!(
                2 * in_use > size,
                "values of {value_bytes}: {in_use} of {size}"
            );
            let physical = true;
            let compaction = pb::CompactionRequest { revision, physical };
            client.compact(compaction).await.unwrap();
            let (in_use, size) = sizes().await;
            assert!(
                2 * in_use < size,
                "values of {value_bytes}: {in_use} of {size}"
            );
        });
    }
}

#[test]
fn size_in_use_is_close_to_the_size_after_a_defragmentation() {
    for (value_bytes, puts) in [(100_000, 400), (500, 3_000)] {
        let cluster = GatehouseCluster::start_in_memory(&[]);
        let client = GrpcTestClient::anonymous(&cluster.addresses());
        let status = block_on(async {
            for put in 0..puts {
                client
                    .set(&format!("{}", put % 30), &"v".repeat(value_bytes))
                    .await
                    .unwrap();
            }
            client.set_and_compact("other").await;
            client.defragment(pb::DefragmentRequest {}).await.unwrap();
            client.status(pb::StatusRequest {}).await.unwrap()
        });
        assert!(
            10 * status.db_size_in_use > 9 * status.db_size,
            "{status:?}"
        );
    }
}

/// The test simulates a full disk by limiting the member's file size with `ulimit -f`.
#[test]
fn member_exits_on_full_disk_and_keeps_acknowledged_writes() {
    let mut cluster = GatehouseCluster::prepare(1, &[]);
    let member = &mut cluster.members[0];
    let command = member.command();
    let log = member.data_dir.with_extension("full.log");
    let mut shell = Command::new("sh");
    // The limit is in blocks of 512 bytes.
    let line = r#"ulimit -f 12000; exec "$0" "$@""#;
    let mut limited = shell
        .args(["-c", line])
        .arg(command.get_program())
        .args(command.get_args())
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(fs::File::create(&log).unwrap())
        .spawn()
        .unwrap();
    let read_log = || fs::read_to_string(&log).unwrap();
    eventually("the member to become ready", || {
        read_log().contains("ready to serve").then_some(())
    });
    let address = member.address();
    let acknowledged = block_on(async {
        let client = GrpcTestClient::anonymous(&address);
        let value = "x".repeat(100_000);
        let mut acknowledged = 0;
        while client
            .set(&format!("k{acknowledged}"), &value)
            .await
            .is_ok()
        {
            acknowledged += 1;
        }
        acknowledged
    });
    assert!(acknowledged > 5, "{acknowledged}");
    let status = eventually("the member to exit", || limited.try_wait().unwrap());
    assert_eq!(status.code(), Some(1), "{}", read_log());
    assert!(read_log().contains("File too large"), "{}", read_log());

    member.start();
    member.wait_until_ready(1);
    let found = EtcdctlRunner::anonymous(&address).run("get k --prefix --keys-only");
    let found = found.stdout.lines().filter(|line| !line.is_empty()).count();
    assert!(found >= acknowledged, "{found} of {acknowledged}");
}
