//! Installs a plan's simulated costs (connection set-up time, bandwidth and CPU time) in the simulation on the current
//! thread.

use gatehouse::platform::{limit_bandwidth, set_connect_time, set_row_costs};
use gatehouse_clients::plan::Plan;
use gatehouse_clients::rng::{Rng, RngPurpose};
use std::net::IpAddr;
use std::time::Duration;

/// Makes the members at `addresses` as slow as the plan specifies. The plan can set the time to establish a connection,
/// the network bandwidth, and the CPU time per database row. Must be called before the members boot.
pub(super) fn install(plan: &Plan, seed: u64, addresses: &[IpAddr]) {
    if let Some(ms) = plan.long_round_trip_ms() {
        set_connect_time(Duration::from_millis(ms));
    }
    if let Some(kbit) = plan.network.bandwidth_kbit {
        for from in addresses {
            for to in addresses {
                limit_bandwidth(*from, *to, kbit * 1_000 / 8);
            }
        }
    }
    if let Some(span) = plan.cluster.row_us {
        let mut rng = Rng::new(seed, RngPurpose::Processors);
        let cost = |_| Duration::from_micros(rng.between(span.low, span.high));
        set_row_costs(addresses.iter().map(cost).collect());
    }
}
