//! Measures put throughput with clients that each wait for a response before their next put. Puts that wait for the
//! disk at the same time share one sync (group commit), so many clients achieve a much higher rate than one.

use crate::client::GrpcTestClient;
use crate::syncs::SyncCountingMember;
use crate::{block_on, check_at_least};
use std::time::{Duration, Instant};

const CLIENTS: usize = 64;

/// Number of clients in the measurement with few clients. It equals the number of concurrent calls in the benchmark in
/// `grants.rs`. The two benchmarks can therefore be compared, which shows how much more a permission grant costs than a
/// put.
const FEW_CLIENTS: usize = crate::grants::PARALLEL;

/// Duration of one throughput measurement. One measurement is taken for each number of clients.
const DURATION: Duration = Duration::from_secs(5);

/// Delay added to each disk sync to imitate a slow disk.
const SLOW_SYNC: Duration = Duration::from_millis(5);

/// Minimum number of puts that must share one disk sync, on average, when [`CLIENTS`] clients write.
const PUTS_PER_SYNC_MIN: f64 = 16.0;

/// Minimum speed-up from concurrency on a slow disk. The total put rate of `CLIENTS` clients must be at least this many
/// times the put rate of a single client.
const SPEEDUP_MIN: f64 = 8.0;

/// Result of one throughput measurement.
struct PutThroughput {
    /// Puts per second.
    rate: f64,
    puts_per_sync: f64,
}

pub(crate) fn run() -> bool {
    let plain = SyncCountingMember::start(Duration::ZERO);
    let [one, few, many] = [1, FEW_CLIENTS, CLIENTS].map(|clients| measure_puts(&plain, clients));
    println!(
        "puts per second: {:.0} with 1 client, {:.0} with {FEW_CLIENTS}, {:.0} with {CLIENTS} ({:.1} puts per sync)",
        one.rate, few.rate, many.rate, many.puts_per_sync
    );
    drop(plain);
    let slow = SyncCountingMember::start(SLOW_SYNC);
    let (one, many) = (measure_puts(&slow, 1), measure_puts(&slow, CLIENTS));
    let ms = SLOW_SYNC.as_millis();
    println!(
        "puts per second with {ms} ms syncs: {:.0} with 1 client, {:.0} with {CLIENTS}",
        one.rate, many.rate
    );
    let label = format!("puts per sync with {CLIENTS} clients and {ms} ms syncs");
    let batching_ok = check_at_least(&label, many.puts_per_sync, PUTS_PER_SYNC_MIN);
    let label = format!("ratio of put rate, {CLIENTS} clients to 1 client");
    check_at_least(&label, many.rate / one.rate, SPEEDUP_MIN) && batching_ok
}

#[expect(
    clippy::cast_precision_loss,
    reason = "the counts are small enough for an f64"
)]
fn measure_puts(member: &SyncCountingMember, clients: usize) -> PutThroughput {
    let address = member.cluster.addresses();
    let syncs = member.syncs();
    let start = Instant::now();
    let puts = block_on(async {
        let clients =
            (0..clients).map(|at| tokio::spawn(put(GrpcTestClient::anonymous(&address), at)));
        let clients: Vec<_> = clients.collect();
        let mut puts = 0;
        for client in clients {
            puts += client.await.unwrap();
        }
        puts as f64
    });
    PutThroughput {
        rate: puts / start.elapsed().as_secs_f64(),
        puts_per_sync: puts / (member.syncs() - syncs) as f64,
    }
}

/// Sends puts one after another for `DURATION`, and returns how many it sent. `at` is the client's number, which
/// selects the key.
async fn put(client: GrpcTestClient, at: usize) -> u64 {
    let (start, key) = (Instant::now(), format!("client/{at}"));
    let mut puts = 0;
    while start.elapsed() < DURATION {
        client.set(&key, "value").await.unwrap();
        puts += 1;
    }
    puts
}
