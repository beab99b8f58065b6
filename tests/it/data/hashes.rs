//! Tests of the hashes of keys and values that HashKV returns.

use crate::client::{GrpcTestClient, block_on};
use crate::etcdctl::EtcdctlRunner;
use crate::harness::GatehouseCluster;
use gatehouse::pb::etcdserverpb as pb;

/// Starts a single-member cluster with `flags`, and makes six writes, which create the revisions 2 to 7. The first
/// write sets the key `a` to the value `first`, and the second write overwrites that value.
fn member_with_history(flags: &[&str], first: &str) -> (GatehouseCluster, EtcdctlRunner) {
    let cluster = GatehouseCluster::start_in_memory(flags);
    let etcdctl = EtcdctlRunner::anonymous(&cluster.addresses());
    let first = format!("put a {first}");
    for line in [&first, "put a 2", "put b 1", "del a", "put a 3", "put b 2"] {
        assert_eq!(etcdctl.run(line).code, 0, "{line}");
    }
    (cluster, etcdctl)
}

fn hash_at(cluster: &GatehouseCluster, revision: i64) -> u32 {
    let client = GrpcTestClient::anonymous(&cluster.members[0].address());
    let response = block_on(client.hash_kv(pb::HashKvRequest { revision }));
    response.unwrap().hash
}

#[test]
fn compaction_does_not_change_hashkv_results_for_the_remaining_revisions() {
    let (cluster, etcdctl) = member_with_history(&[], "1");
    let hashes = |from| Vec::from_iter((from..=7).map(|revision| hash_at(&cluster, revision)));
    let mut expected = hashes(2);
    assert!(expected.windows(2).all(|pair| pair[0] != pair[1]));
    assert_eq!(expected.last(), Some(&hash_at(&cluster, 0)));
    for revision in 2..=7 {
        let compacted = etcdctl.run(&format!("compact --physical {revision}"));
        assert_eq!(compacted.code, 0, "{compacted:?}");
        assert_eq!(hashes(revision), expected, "compacted at {revision}");
        expected.remove(0);
    }
}

/// A HashKV request for revision 0 normally leaves overwritten values out of the hash. The test also checks the
/// exception: a member that emulates Gatehouse 0.4 includes them for revision 0 too.
#[test]
fn hashkv_with_a_negative_revision_includes_overwritten_values() {
    let (one, _) = member_with_history(&[], "1");
    let (other, _) = member_with_history(&[], "other");
    assert_ne!(hash_at(&one, 2), hash_at(&other, 2));
    assert_eq!(hash_at(&one, 0), hash_at(&other, 0));
    assert_ne!(hash_at(&one, -1), hash_at(&other, -1));
    let (older, _) = member_with_history(&["--emulated-version=0.4"], "1");
    assert_eq!(hash_at(&older, 0), hash_at(&one, -1));
}
