//! Tests automatic compaction through `etcdctl`, on Gatehouse and on etcd.

use crate::etcd::{EtcdCluster, EtcdVersion};
use crate::etcdctl::EtcdctlRunner;
use crate::harness::{GatehouseCluster, eventually, scratch_dir};
use std::time::{Duration, Instant};

const FLAG: &str = "--auto-compaction-retention=2s";
const RETENTION: Duration = Duration::from_secs(2);

/// Returns the error messages of two reads at revisions that automatic compaction has removed. Before each read, the
/// function writes a key several times, and waits until automatic compaction has reached the newest revision.
fn compacted_read_errors(address: &str) -> Vec<String> {
    let ctl = EtcdctlRunner::anonymous(address);
    let mut newest = 1;
    let mut errors = Vec::new();
    for _ in 0..2 {
        let mut last_put_start = Instant::now();
        for _ in 0..5 {
            last_put_start = Instant::now();
            ctl.run("put foo bar").assert_stdout("OK\n");
            newest += 1;
        }
        let oldest = format!("\"compact_revision\":{newest}}}");
        eventually("compaction up to the newest revision", || {
            let hashes = ctl.run("endpoint hashkv -w json");
            hashes.stdout.contains(&oldest).then_some(())
        });
        assert!(
            last_put_start.elapsed() >= RETENTION,
            "{:?}",
            last_put_start.elapsed()
        );
        ctl.run(&format!("get foo --rev={newest}"))
            .assert_stdout("foo\nbar\n");
        let older = ctl.run(&format!("get foo --rev={}", newest - 1));
        errors.push(older.stderr.lines().last().unwrap_or_default().to_owned());
    }
    errors
}

#[test]
fn auto_compaction_removes_revisions_older_than_the_retention_period() {
    let cluster = GatehouseCluster::start(1, &[FLAG]);
    let ours = compacted_read_errors(&cluster.members[0].address());
    let compacted = "Error: etcdserver: mvcc: required revision has been compacted";
    assert_eq!(ours, [compacted, compacted]);
    if EtcdVersion::installed().is_some() {
        let etcd = EtcdCluster::start_in(scratch_dir(), 1, &[FLAG.to_owned()]);
        assert_eq!(compacted_read_errors(&etcd.address()), ours);
    }
}
