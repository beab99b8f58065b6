//! A member that lags far behind catches up by snapshot while the other members serve clients. Write latency must
//! barely rise.

use crate::client::GrpcTestClient;
use crate::harness::{GatehouseCluster, GatehouseMember, eventually};
use crate::{block_on, check_below};
use gatehouse::pb::etcdserverpb as pb;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Number of log entries that the lagging member has missed.
const MISSED_ENTRIES: u64 = 100_000;

const VALUE_BYTES: usize = 2_000;

/// Number of clients that write the log entries that the lagging member misses.
const WRITERS: u64 = 50;
/// Number of clients whose latency is measured.
const CLIENTS: usize = 8;

/// Pause between two writes of a client whose latency is measured. The pause keeps the machine from being saturated.
const PAUSE: Duration = Duration::from_millis(5);

/// Duration of the baseline latency measurement, which is taken before the lagging member restarts.
pub(crate) const BASELINE_DURATION: Duration = Duration::from_secs(10);

/// Maximum lag, in log entries, at which a member counts as caught up. It is not zero because clients keep writing.
const CAUGHT_UP_LAG_MAX: u64 = 1_000;

/// Maximum peak memory of the lagging member, as a multiple of the snapshot size.
const MEMORY_MAX: f64 = 2.0;

/// Maximum p99 write latency during the catch-up, as a multiple of the baseline p99.
const P99_RATIO_MAX: f64 = 5.0;

pub(crate) fn run() -> bool {
    let mut cluster = GatehouseCluster::start(3, &["--quota-backend-bytes=-1"]);
    let lagging_index = leader(&cluster).map_or(0, |leader| (leader + 1) % 3);
    cluster.members[lagging_index].kill();
    let leader = eventually("a leader", || leader(&cluster));
    block_on(fill(&cluster.members[leader], MISSED_ENTRIES, VALUE_BYTES));
    let size = block_on(status(&cluster.members[leader]))
        .unwrap()
        .db_size_in_use;
    let megabytes = |bytes: u64| bytes as f64 / 1e6;
    let size = megabytes(u64::try_from(size).unwrap());
    let before = p99_write_latency_during(&cluster.members[leader], |_| {
        std::thread::sleep(BASELINE_DURATION)
    });
    let leaders_memory = cluster.members[leader].memory_bytes("VmRSS");

    let start = Instant::now();
    let (lagging, up_to_date) = two_members(&mut cluster.members, lagging_index, leader);
    lagging.start();
    let during = p99_write_latency_during(up_to_date, |up_to_date| {
        eventually("a member that has caught up", || {
            let applied = |member| Some(block_on(status(member)).ok()?.raft_applied_index);
            (applied(lagging)? + CAUGHT_UP_LAG_MAX >= applied(up_to_date)?).then_some(())
        });
    });
    let took = start.elapsed().as_secs_f64();
    let memory = megabytes(lagging.memory_bytes("VmHWM"));
    println!(
        "a member {MISSED_ENTRIES} entries behind caught up in {took:.1} s by a snapshot of {size:.0} MB"
    );
    println!(
        "peak memory: {memory:.0} MB on the lagging member, {:.0} MB on the leader ({:.0} MB before the catch-up)",
        megabytes(up_to_date.memory_bytes("VmHWM")),
        megabytes(leaders_memory)
    );
    println!(
        "p99 write latency: {:.1} ms before the catch-up, {:.1} ms during it",
        before * 1e3,
        during * 1e3
    );
    let log = lagging.log();
    assert!(
        log.contains("installed a snapshot"),
        "the member caught up without installing a snapshot:\n{log}"
    );
    let memory_ok = check_below(
        "ratio of the lagging member's peak memory to the snapshot size",
        memory / size,
        MEMORY_MAX,
    );
    check_below(
        "ratio of p99 write latency, during to before",
        during / before,
        P99_RATIO_MAX,
    ) && memory_ok
}

/// Borrows two different elements of `members` at once. The member at index `first` is borrowed mutably, and the member
/// at index `second` immutably.
fn two_members(
    members: &mut [GatehouseMember],
    first: usize,
    second: usize,
) -> (&mut GatehouseMember, &GatehouseMember) {
    let [first, second] = members.get_disjoint_mut([first, second]).unwrap();
    (first, second)
}

async fn status(member: &GatehouseMember) -> Result<pb::StatusResponse, tonic::Status> {
    let client = GrpcTestClient::anonymous(&member.address());
    client.status(pb::StatusRequest {}).await
}

/// Returns the index in `cluster.members` of the member that reports itself as leader.
fn leader(cluster: &GatehouseCluster) -> Option<usize> {
    let leads = |member: &GatehouseMember| {
        let status = block_on(status(member));
        status.is_ok_and(|status| status.leader == status.header.unwrap().member_id)
    };
    cluster.members.iter().position(leads)
}

/// Writes `keys` keys, each with a value of `bytes` bytes.
pub(crate) async fn fill(leader: &GatehouseMember, keys: u64, bytes: usize) {
    let address = leader.address();
    let writers = (0..WRITERS).map(|writer| {
        let client = GrpcTestClient::anonymous(&address);
        tokio::spawn(async move {
            let value = "v".repeat(bytes);
            for number in 0..keys / WRITERS {
                let key = format!("key/{writer}/{number}");
                client.set(&key, &value).await.unwrap();
            }
        })
    });
    for writer in writers.collect::<Vec<_>>() {
        writer.await.unwrap();
    }
}

/// Returns the p99 latency of writes at `leader` while the given action runs, in seconds.
pub(crate) fn p99_write_latency_during(
    leader: &GatehouseMember,
    action: impl FnOnce(&GatehouseMember),
) -> f64 {
    let done = Arc::new(AtomicBool::new(false));
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build();
    let runtime = runtime.unwrap();
    let clients = (0..CLIENTS).map(|client| {
        let (done, address) = (Arc::clone(&done), leader.address());
        runtime.spawn(async move {
            let (client, key) = (
                GrpcTestClient::anonymous(&address),
                format!("client/{client}"),
            );
            let mut latencies = Vec::new();
            while !done.load(Ordering::Relaxed) {
                let start = Instant::now();
                client.set(&key, "value").await.unwrap();
                latencies.push(start.elapsed());
                tokio::time::sleep(PAUSE).await;
            }
            latencies
        })
    });
    let clients: Vec<_> = clients.collect();
    action(leader);
    done.store(true, Ordering::Relaxed);
    let mut latencies = Vec::new();
    for client in clients {
        latencies.extend(runtime.block_on(client).unwrap());
    }
    latencies.sort_unstable();
    latencies[latencies.len() * 99 / 100].as_secs_f64()
}
