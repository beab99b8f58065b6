//! A single Gatehouse or etcd member with its store on disk.

use crate::client::GrpcTestClient;
use crate::etcd::{EtcdCluster, EtcdVersion};
use crate::harness::{GatehouseCluster, eventually};
use gatehouse::pb::etcdserverpb as pb;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// Number of concurrent clients that fill a store.
const WRITERS: usize = 8;

const PUTS_PER_TXN: usize = 100;

pub(crate) enum MeasuredServer {
    Gatehouse(GatehouseCluster),
    Etcd(EtcdCluster),
}

impl MeasuredServer {
    /// Starts Gatehouse, and also etcd if it is installed.
    pub(crate) fn start_both() -> Vec<MeasuredServer> {
        let mut both = vec![MeasuredServer::Gatehouse(GatehouseCluster::start(
            1,
            &["--quota-backend-bytes=-1"],
        ))];
        if EtcdVersion::installed().is_some() {
            let directory = tempfile::TempDir::new().unwrap();
            let quota = "--quota-backend-bytes=16000000000".to_owned();
            both.push(MeasuredServer::Etcd(EtcdCluster::start_in(
                directory,
                1,
                &[quota],
            )));
        }
        both
    }

    pub(crate) fn name(&self) -> &'static str {
        match self {
            MeasuredServer::Gatehouse(_) => "gatehouse",
            MeasuredServer::Etcd(_) => "etcd",
        }
    }

    pub(crate) fn address(&self) -> String {
        match self {
            MeasuredServer::Gatehouse(cluster) => cluster.members[0].address(),
            MeasuredServer::Etcd(etcd) => etcd.address(),
        }
    }

    pub(crate) fn client(&self) -> GrpcTestClient {
        GrpcTestClient::anonymous(&self.address())
    }

    /// Shuts the server down gracefully and starts it again. Returns the time from the new start until the server
    /// serves a read.
    pub(crate) fn restart(&mut self) -> Duration {
        let start = match self {
            MeasuredServer::Gatehouse(cluster) => {
                cluster.members[0].terminate();
                let start = Instant::now();
                cluster.members[0].start();
                start
            }
            MeasuredServer::Etcd(etcd) => etcd.restart(),
        };
        eventually("a response", || {
            crate::client::block_on(self.client().get("any")).ok()
        });
        start.elapsed()
    }

    /// Returns the server's resident memory, in bytes.
    pub(crate) fn memory_bytes(&self) -> u64 {
        let process = match self {
            MeasuredServer::Gatehouse(cluster) => cluster.members[0].pid(),
            MeasuredServer::Etcd(etcd) => etcd.pids()[0],
        };
        crate::harness::memory_bytes(process, "VmRSS")
    }

    /// Returns the disk space that the data directory uses, in bytes.
    pub(crate) fn disk_bytes(&self) -> u64 {
        match self {
            MeasuredServer::Gatehouse(cluster) => disk_usage(&cluster.members[0].data_dir),
            MeasuredServer::Etcd(etcd) => disk_usage(&etcd.data_dir()),
        }
    }

    /// Puts one key for each of `numbers`, with a value of `bytes` bytes. Returns the elapsed time.
    pub(crate) async fn fill(&self, numbers: std::ops::Range<usize>, bytes: usize) -> Duration {
        let start = Instant::now();
        let mut writing = JoinSet::new();
        for writer in 0..WRITERS {
            let (client, numbers) = (self.client(), numbers.clone());
            writing.spawn(async move {
                let value = bytes::Bytes::from(vec![b'v'; bytes]);
                let firsts = numbers.clone().step_by(PUTS_PER_TXN);
                for first in firsts.skip(writer).step_by(WRITERS) {
                    let last = (first + PUTS_PER_TXN).min(numbers.end);
                    let puts = (first..last).map(|number| put(number, value.clone()));
                    let txn = pb::TxnRequest {
                        success: puts.collect(),
                        ..Default::default()
                    };
                    client.txn(txn).await.unwrap();
                }
            });
        }
        writing.join_all().await;
        start.elapsed()
    }
}

/// Returns the 64-byte key for `number`. Consecutive numbers are scattered over the key space.
pub(crate) fn key(number: usize) -> String {
    let hash = (number as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    format!("registry/pods/{hash:020}/{number:029}")
}

fn put(number: usize, value: bytes::Bytes) -> pb::RequestOp {
    let put = pb::PutRequest {
        key: key(number).into(),
        value,
        ..Default::default()
    };
    pb::RequestOp {
        request: Some(pb::request_op::Request::RequestPut(put)),
    }
}

/// Returns the disk space allocated to all files below `directory`, in bytes. Counts blocks, because files may be
/// sparse.
fn disk_usage(directory: &Path) -> u64 {
    use std::os::unix::fs::MetadataExt as _;
    let mut bytes = 0;
    let mut pending: Vec<PathBuf> = vec![directory.to_owned()];
    while let Some(path) = pending.pop() {
        let metadata = path.metadata().unwrap();
        if metadata.is_dir() {
            let entries = path.read_dir().unwrap();
            pending.extend(entries.map(|entry| entry.unwrap().path()));
        } else {
            bytes += metadata.blocks() * 512;
        }
    }
    bytes
}
