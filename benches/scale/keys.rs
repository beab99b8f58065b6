//! Measures stores of up to a million 64-byte keys with small values: the latency of reading a page and of counting all
//! keys, and the memory use.

use crate::server::MeasuredServer;
use gatehouse::pb::etcdserverpb as pb;
use std::time::Instant;

/// Store sizes to measure, as numbers of keys. The benchmark fills a single store up to each size in turn.
const SIZES: [usize; 3] = [20_000, 200_000, 1_000_000];

const VALUE_BYTES: usize = 8;

/// Number of keys that one page of a paginated Range request returns.
const PAGE: i64 = 500;

/// Number of times that each request is sent. The median latency is reported.
const REPETITIONS: usize = 31;

pub(crate) fn measure() {
    println!(
        "{:<10} {:>9} {:>12} {:>12} {:>12} {:>12} {:>10} {:>10}",
        "server", "keys", "page ms", "old page ms", "count ms", "puts/s", "MiB", "restarted"
    );
    for mut server in MeasuredServer::start_both() {
        let mut before = 0;
        for size in SIZES {
            let runtime = tokio::runtime::Runtime::new().unwrap();
            let took = runtime.block_on(server.fill(before..size, VALUE_BYTES));
            let rate = (size - before) as f64 / took.as_secs_f64();
            before = size;
            let [page, old, count] = runtime.block_on(read_latencies(&server));
            let memory = server.memory_bytes() >> 20;
            let after_restart = if SIZES.last() == Some(&size) {
                let took = server.restart().as_secs_f64();
                format!("{} in {took:.1} s", server.memory_bytes() >> 20)
            } else {
                String::new()
            };
            let name = server.name();
            println!(
                "{name:<10} {size:>9} {page:>12.2} {old:>12.2} {count:>12.2} {rate:>12.0} {memory:>10} {after_restart:>10}"
            );
        }
    }
}

/// Returns the median latencies of three requests, in milliseconds. The first reads one page of keys, the second reads
/// one page at an older revision, and the third counts all keys.
async fn read_latencies(server: &MeasuredServer) -> [f64; 3] {
    let client = server.client();
    let all = pb::RangeRequest {
        key: b"\0".as_slice().into(),
        range_end: b"\0".as_slice().into(),
        ..Default::default()
    };
    let newest = client
        .range(with_limit_and_revision(&all, 1, 0))
        .await
        .unwrap();
    let revision = newest.header.unwrap().revision;
    client.set("registry/last", "changed").await.unwrap();
    let requests = [
        with_limit_and_revision(&all, PAGE, 0),
        with_limit_and_revision(&all, PAGE, revision),
        pb::RangeRequest {
            count_only: true,
            ..all
        },
    ];
    let mut medians = [0.0; 3];
    for (median, range) in medians.iter_mut().zip(requests) {
        let mut times = Vec::new();
        for _ in 0..REPETITIONS {
            let start = Instant::now();
            client.range(range.clone()).await.unwrap();
            times.push(start.elapsed().as_secs_f64() * 1e3);
        }
        times.sort_by(f64::total_cmp);
        *median = times[REPETITIONS / 2];
    }
    medians
}

fn with_limit_and_revision(all: &pb::RangeRequest, limit: i64, revision: i64) -> pb::RangeRequest {
    pb::RangeRequest {
        limit,
        revision,
        ..all.clone()
    }
}
