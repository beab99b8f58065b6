//! Measures put throughput with closed-loop clients. Puts that wait for the disk at the same time share one sync (group
//! commit), so many clients achieve a much higher rate than one.

use crate::client::Client;
use crate::syncs::Counted;
use crate::{block_on, holds};
use std::time::{Duration, Instant};

const CLIENTS: usize = 64;

/// The same number of clients as in `grants.rs`, so that the difference between the two rates shows the extra cost of a
/// grant over a put.
const FEW: usize = crate::grants::PARALLEL;

/// Duration of the measurement for each number of clients.
const TIME: Duration = Duration::from_secs(5);

/// Delay added to each sync to imitate a slow disk.
const SLOW_SYNC: Duration = Duration::from_millis(5);

/// Minimum number of puts per sync with [`CLIENTS`] clients.
const PUTS_PER_SYNC_MIN: f64 = 16.0;

/// Minimum put rate of `CLIENTS` clients on a slow disk, as a multiple of the rate of one client.
const SPEEDUP_MIN: f64 = 8.0;

/// Result of one throughput measurement.
struct Work {
    /// Puts per second.
    rate: f64,
    puts_per_sync: f64,
}

pub(crate) fn are_enough() -> bool {
    let plain = Counted::start(Duration::ZERO);
    let [one, few, many] = [1, FEW, CLIENTS].map(|clients| work(&plain, clients));
    println!(
        "puts a second: {:.0} of one client, {:.0} of {FEW}, {:.0} of {CLIENTS}, which share a sync by {:.1}",
        one.rate, few.rate, many.rate, many.puts_per_sync
    );
    drop(plain);
    let slow = Counted::start(SLOW_SYNC);
    let (one, many) = (work(&slow, 1), work(&slow, CLIENTS));
    let ms = SLOW_SYNC.as_millis();
    println!(
        "puts a second, a sync taking {ms} ms: {:.0} of one client, {:.0} of {CLIENTS}",
        one.rate, many.rate
    );
    let what = format!("puts per sync of {CLIENTS} clients, a sync taking {ms} ms");
    let shared = holds(&what, many.puts_per_sync, PUTS_PER_SYNC_MIN);
    let what = format!("times the puts of one client that {CLIENTS} get done");
    holds(&what, many.rate / one.rate, SPEEDUP_MIN) && shared
}

#[expect(clippy::cast_precision_loss, reason = "small numbers")]
fn work(member: &Counted, clients: usize) -> Work {
    let address = member.cluster.addresses();
    let syncs = member.syncs();
    let start = Instant::now();
    let puts = block_on(async {
        let clients = (0..clients).map(|at| tokio::spawn(put(Client::anonymous(&address), at)));
        let clients: Vec<_> = clients.collect();
        let mut puts = 0;
        for client in clients {
            puts += client.await.unwrap();
        }
        puts as f64
    });
    Work {
        rate: puts / start.elapsed().as_secs_f64(),
        puts_per_sync: puts / (member.syncs() - syncs) as f64,
    }
}

/// Puts repeatedly for `TIME`. Returns the number of puts.
async fn put(client: Client, at: usize) -> u64 {
    let (start, key) = (Instant::now(), format!("client/{at}"));
    let mut puts = 0;
    while start.elapsed() < TIME {
        client.set(&key, "value").await.unwrap();
        puts += 1;
    }
    puts
}
