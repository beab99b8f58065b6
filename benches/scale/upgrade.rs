//! Fills a store with an earlier build of Gatehouse, then compares how long that build and the current one take to
//! start on the store. The environment variable `GATEHOUSE_EARLIER` names the earlier executable.

use crate::client::block_on;
use crate::harness::{GatehouseCluster, GatehouseMember, eventually};
use crate::server::MeasuredServer;
use gatehouse::pb::etcdserverpb as pb;
use std::ffi::OsStr;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::process::Command;
use std::time::Instant;

/// Stores to measure, as (number of keys, bytes per value).
const STORES: [(usize, usize); 2] = [(1_000_000, 8), (200_000, 2 << 10)];

pub(crate) fn measure() {
    let Some(earlier) = std::env::var_os("GATEHOUSE_EARLIER") else {
        println!("upgrade: skipped, because GATEHOUSE_EARLIER is not set to an earlier executable");
        return;
    };
    println!(
        "{:>9} {:>12} {:>12} {:>14} {:>14}",
        "keys", "value bytes", "earlier s", "first start s", "next start s"
    );
    for (keys, bytes) in STORES {
        let mut server = MeasuredServer::Gatehouse(GatehouseCluster::start(
            1,
            &["--quota-backend-bytes=16000000000"],
        ));
        member(&mut server).terminate();
        std::fs::remove_dir_all(&member(&mut server).data_dir).unwrap();
        start(&mut server, &earlier);
        block_on(server.fill(0..keys, bytes));
        let written = block_on(content(&server));
        assert_eq!(written.0, keys);
        member(&mut server).terminate();
        let before = start(&mut server, &earlier);
        let [first, next] = [(); 2].map(|()| server.restart().as_secs_f64());
        assert_eq!(
            block_on(content(&server)),
            written,
            "the upgrade must not change the store's content"
        );
        println!("{keys:>9} {bytes:>12} {before:>12.2} {first:>14.2} {next:>14.2}");
    }
}

fn member(server: &mut MeasuredServer) -> &mut GatehouseMember {
    match server {
        MeasuredServer::Gatehouse(cluster) => &mut cluster.members[0],
        MeasuredServer::Etcd(_) => unreachable!("no etcd is started here"),
    }
}

/// Starts `server` with the executable `program`. Returns the time until the server serves a read, in seconds.
fn start(server: &mut MeasuredServer, program: &OsStr) -> f64 {
    let mut command = Command::new(program);
    command.args(member(server).command().get_args());
    let start = Instant::now();
    member(server).start_with(command);
    eventually("a response", || block_on(server.client().get("any")).ok());
    start.elapsed().as_secs_f64()
}

/// Reads the store's contents. Returns the number of key-value pairs, and a hash over all the pairs.
async fn content(server: &MeasuredServer) -> (usize, u64) {
    let (client, mut count, mut hasher) = (server.client(), 0, DefaultHasher::new());
    // Read one four-digit key prefix at a time, to keep each response small.
    for prefix in 0..2_000 {
        let [key, range_end] =
            [prefix, prefix + 1].map(|prefix| format!("registry/pods/{prefix:04}").into());
        let range = pb::RangeRequest {
            key,
            range_end,
            ..Default::default()
        };
        for pair in client.range(range).await.unwrap().kvs {
            count += 1;
            (pair.key, pair.value, pair.mod_revision).hash(&mut hasher);
        }
    }
    (count, hasher.finish())
}
