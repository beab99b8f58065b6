//! Validates every page of Gatehouse's snapshots with `bbolt check` (Go module `go.etcd.io/bbolt/cmd/bbolt`). If the
//! tool is not installed, the test prints a notice and passes.

use crate::client::{GrpcTestClient, block_on};
use crate::etcdctl::EtcdctlRunner;
use crate::harness::{GatehouseCluster, run_to_exit, scratch_dir};
use crate::rng::Rng;
use gatehouse::pb::etcdserverpb as pb;
use std::process::Command;

/// Number of members that the test checks. Each member runs as its own single-member cluster, and is filled with random
/// data from a different seed.
const MEMBERS: u64 = 5;
/// Number of snapshots that the test saves from each member and checks with `bbolt check`.
const SNAPSHOTS: usize = 10;

/// Combined size in bytes of the key and the value in a large put. It is the server's request size limit, minus 200
/// bytes for the other fields of the request.
const LARGE: usize = 1_572_864 - 200;

/// Sends a random batch of puts. Sometimes it then grants a lease and sends a delete request. Sometimes it also
/// compacts the history.
async fn apply_random_changes(client: &GrpcTestClient, rng: &mut Rng) {
    let mut revision = 0;
    for _ in 0..rng.below(300) {
        let length = [1, 8, 40, 1000][rng.below(4)];
        let key = format!("{:0length$}", rng.below(400));
        let value = match rng.below(200) {
            0 => LARGE - length,
            1..20 => rng.below(20_000),
            _ => rng.below(200),
        };
        let put = pb::PutRequest {
            key: key.into(),
            value: vec![b'v'; value].into(),
            ..Default::default()
        };
        revision = client.put(put).await.unwrap().header.unwrap().revision;
    }
    if rng.below(3) == 0 {
        let lease = pb::LeaseGrantRequest { id: 0, ttl: 1000 };
        client.lease_grant(lease).await.unwrap();
        let deleted = pb::DeleteRangeRequest {
            key: "0".into(),
            range_end: format!("{}", rng.below(10)).into(),
            ..Default::default()
        };
        client.delete_range(deleted).await.unwrap();
    }
    if rng.below(3) == 0 && revision > 0 {
        let compaction = pb::CompactionRequest {
            revision,
            physical: true,
        };
        client.compact(compaction).await.unwrap();
    }
}

#[test]
fn snapshots_pass_the_bbolt_consistency_check() {
    if Command::new("bbolt").arg("version").output().is_err() {
        eprintln!("bbolt is not installed; skipping the snapshot check");
        return;
    }
    let directory = scratch_dir();
    let file = directory.path().join("snapshot.db");
    for seed in 0..MEMBERS {
        let mut rng = Rng::new(seed);
        let member = GatehouseCluster::start_in_memory(&[]);
        let client = GrpcTestClient::anonymous(&member.addresses());
        let ctl = EtcdctlRunner::anonymous(&member.addresses());
        for _ in 0..SNAPSHOTS {
            let saved = ctl.run(&format!("snapshot save {}", file.display()));
            assert_eq!(saved.code, 0, "{saved:?}");
            let mut check = Command::new("bbolt");
            check.arg("check").arg(&file);
            let checked = run_to_exit(check);
            assert!(checked.status.success(), "{checked:?}");
            block_on(apply_random_changes(&client, &mut rng));
        }
    }
}
