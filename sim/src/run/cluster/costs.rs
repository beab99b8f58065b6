//! Installs a plan's bandwidth and CPU time in the simulation that runs on this thread.

use gatehouse::platform::{limit_bandwidth, set_row_costs};
use gatehouse_clients::chance::{Purpose, Rng};
use gatehouse_clients::plan::Plan;
use std::net::IpAddr;
use std::time::Duration;

/// Installs the costs for the members at `addresses`, before they boot.
pub(super) fn install(plan: &Plan, seed: u64, addresses: &[IpAddr]) {
    if let Some(kbit) = plan.network.bandwidth_kbit {
        for from in addresses {
            for to in addresses {
                limit_bandwidth(*from, *to, kbit * 1_000 / 8);
            }
        }
    }
    if let Some(span) = plan.cluster.row_us {
        let mut rng = Rng::new(seed, Purpose::Processors);
        let cost = |_| Duration::from_micros(rng.between(span.low, span.high));
        set_row_costs(addresses.iter().map(cost).collect());
    }
}
