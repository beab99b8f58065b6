//! Validation of the section `[mirror]`.

use super::value::{CheckResult, invalid, span, time};
use crate::plan::Plan;

/// Maximum number of clients, and of faults.
const ITEMS_MAX: usize = 64;

/// Maximum TTL of a client's leases, in seconds. The run waits for them to expire.
const LEASE_S_MAX: u64 = 30;

const HELD_LEASES_MAX: u64 = 10_000;

impl Plan {
    pub(super) fn check_mirror(&self) -> CheckResult {
        let Some(mirror) = &self.mirror else {
            return Ok(());
        };
        self.check_only_section("[mirror]")?;
        if !(2..=128).contains(&mirror.max_txn_ops) {
            return invalid("mirror.max_txn_ops", "must be 2 to 128");
        }
        if mirror.clients.len().max(mirror.faults.len()) > ITEMS_MAX {
            let problem = format!("can have at most {ITEMS_MAX} clients and {ITEMS_MAX} faults");
            return invalid("mirror", problem);
        }
        time("mirror.duration_ms", mirror.duration_ms)?;
        for (number, client) in (1..).zip(&mirror.clients) {
            let field = |name| format!("mirror, client {number}, {name}");
            span(&field("pause_ms"), client.pause_ms)?;
            time(&field("pause_ms"), client.pause_ms.high)?;
            time(&field("move_ms"), client.move_ms.unwrap_or(1))?;
            if client.lease_per_put && client.lease_s.is_none() {
                return invalid(field("lease_per_put"), "needs lease_s");
            }
            if client
                .held_leases
                .is_some_and(|count| count > HELD_LEASES_MAX || client.lease_s.is_none())
            {
                let problem = format!("needs lease_s, and must be at most {HELD_LEASES_MAX}");
                return invalid(field("held_leases"), problem);
            }
            if !(1..=LEASE_S_MAX).contains(&client.lease_s.unwrap_or(1)) {
                return invalid(field("lease_s"), format!("must be 1 to {LEASE_S_MAX}"));
            }
        }
        for (number, fault) in (1..).zip(&mirror.faults) {
            for (name, ms) in [("at_ms", fault.at_ms), ("for_ms", fault.for_ms)] {
                time(&format!("mirror, fault {number}, {name}"), ms.max(1))?;
            }
        }
        Ok(())
    }
}
