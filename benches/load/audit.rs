//! Compares the put throughput of a member that audits all writes with that of a member without an audit log. Both run
//! at the same time and get the load in turns, so that a change in the machine's speed affects them alike.

use crate::client::GrpcTestClient;
use crate::harness::GatehouseCluster;
use crate::{block_on, check_below};
use std::time::{Duration, Instant};

/// Number of times that the cost of auditing is measured for each client count. Each measurement compares the put rates
/// of two members, one with an audit log and one without. The median cost is reported.
const TURNS: usize = 9;

const TURN: Duration = Duration::from_secs(1);

/// Maximum share of the put throughput that auditing may cost, in percent.
const COST_PERCENT_MAX: f64 = 10.0;

pub(crate) fn run() -> bool {
    let plain = GatehouseCluster::start(1, &[]);
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("audit.log");
    let flag = format!("--audit-log={}", path.display());
    let mut audited = GatehouseCluster::start(1, &[&flag, "--audit-level=writes"]);
    let (mut passed, mut audited_puts) = (true, 0);
    for clients in [1, 64] {
        let mut rates = [Vec::new(), Vec::new()];
        for turn in 0..TURNS {
            // The members take turns at going first.
            for side in [turn % 2, 1 - turn % 2] {
                let (puts, rate) = measure([&plain, &audited][side], clients);
                audited_puts += if side == 1 { puts } else { 0 };
                rates[side].push(rate);
            }
        }
        let ratios = rates[0]
            .iter()
            .zip(&rates[1])
            .map(|(without, with)| with / without);
        let cost = 100.0 * (1.0 - median(ratios.collect()));
        let [without, with] = rates.map(median);
        println!(
            "puts per second with {clients} clients: {without:.0} without an audit log, {with:.0} with one"
        );
        let label = format!("cost of auditing all writes with {clients} clients, in percent");
        passed &= check_below(&label, cost, COST_PERCENT_MAX);
    }
    // Verify that every put was audited, because a member that dropped audit records would seem fast.
    assert!(audited.members[0].terminate().success());
    let records = std::fs::read_to_string(path).unwrap();
    assert_eq!(records.matches(r#""call":"Put""#).count(), audited_puts);
    passed
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// Sends puts from `clients` concurrent clients for the duration `TURN`. Returns the total number of puts, and the puts
/// per second.
fn measure(cluster: &GatehouseCluster, clients: usize) -> (usize, f64) {
    let address = cluster.addresses();
    block_on(async {
        let start = Instant::now();
        let put = |at| {
            let client = GrpcTestClient::anonymous(&address);
            tokio::spawn(async move {
                let (key, mut puts) = (format!("client/{at}"), 0_usize);
                while start.elapsed() < TURN {
                    client.set(&key, "value").await.unwrap();
                    puts += 1;
                }
                puts
            })
        };
        let tasks: Vec<_> = (0..clients).map(put).collect();
        let mut puts = 0;
        for task in tasks {
            puts += task.await.unwrap();
        }
        (puts, puts as f64 / start.elapsed().as_secs_f64())
    })
}
