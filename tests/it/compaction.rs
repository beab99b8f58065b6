//! Tests automatic compaction through `etcdctl`, on Gatehouse and on etcd.

use crate::etcd::{Etcd, Version};
use crate::etcdctl::Etcdctl;
use crate::harness::{Cluster, eventually, scratch};
use std::time::{Duration, Instant};

const FLAG: &str = "--auto-compaction-retention=2s";
const RETENTION: Duration = Duration::from_secs(2);

/// Runs two rounds of writing and waiting until all but the newest revision is compacted. Returns the error of a read
/// at a compacted revision from each round.
fn forgotten(address: &str) -> Vec<String> {
    let ctl = Etcdctl::anonymous(address);
    let mut newest = 1;
    let mut said = Vec::new();
    for _ in 0..2 {
        let mut begun = Instant::now();
        for _ in 0..5 {
            begun = Instant::now();
            ctl.run("put foo bar").says("OK\n");
            newest += 1;
        }
        let oldest = format!("\"compact_revision\":{newest}}}");
        eventually("the compaction of everything but the newest state", || {
            let hashes = ctl.run("endpoint hashkv -w json");
            hashes.stdout.contains(&oldest).then_some(())
        });
        assert!(begun.elapsed() >= RETENTION, "{:?}", begun.elapsed());
        ctl.run(&format!("get foo --rev={newest}"))
            .says("foo\nbar\n");
        let older = ctl.run(&format!("get foo --rev={}", newest - 1));
        said.push(older.stderr.lines().last().unwrap_or_default().to_owned());
    }
    said
}

#[test]
fn what_is_older_than_the_retention_is_forgotten_as_by_etcd() {
    let cluster = Cluster::start(1, &[FLAG]);
    let ours = forgotten(&cluster.members[0].address());
    let gone = "Error: etcdserver: mvcc: required revision has been compacted";
    assert_eq!(ours, [gone, gone]);
    if Version::installed().is_some() {
        let etcd = Etcd::start_in(scratch(), 1, &[FLAG.to_owned()]);
        assert_eq!(forgotten(&etcd.address()), ours);
    }
}
