//! Validation of the section `[mirror]`.

use super::value::{CheckResult, invalid, span, time};
use crate::plan::{MirrorSpec, Plan};

/// Maximum number of clients, and of faults.
const ITEMS_MAX: usize = 64;

/// Maximum TTL of a client's leases, in seconds. The run waits for them to expire.
const LEASE_S_MAX: u64 = 30;

/// Maximum number of held leases, and of idle keys.
const KEYS_MAX: u64 = 10_000;

/// Minimum lifetime of a JWT, in seconds. The clients log in once a second.
const JWT_TTL_S_MIN: u64 = 3;

impl Plan {
    pub(super) fn check_mirror(&self) -> CheckResult {
        let Some(mirror) = &self.mirror else {
            return Ok(());
        };
        self.check_only_section("[mirror]")?;
        self.check_mirror_settings(mirror)?;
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
                .is_some_and(|count| count > KEYS_MAX || client.lease_s.is_none())
            {
                let problem = format!("needs lease_s, and must be at most {KEYS_MAX}");
                return invalid(field("held_leases"), problem);
            }
            let is_plain = client.lease_s.is_none() && client.move_ms.is_none();
            if (client.burst)
                .is_some_and(|count| !(1..=ITEMS_MAX as u64).contains(&count) || !is_plain)
            {
                let problem =
                    format!("must be 1 to {ITEMS_MAX}, and cannot be used with lease_s or move_ms");
                return invalid(field("burst"), problem);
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

    fn check_mirror_settings(&self, mirror: &MirrorSpec) -> CheckResult {
        if !(2..=128).contains(&mirror.max_txn_ops) {
            return invalid("mirror.max_txn_ops", "must be 2 to 128");
        }
        if mirror.clients.len().max(mirror.faults.len()) > ITEMS_MAX {
            let problem = format!("can have at most {ITEMS_MAX} clients and {ITEMS_MAX} faults");
            return invalid("mirror", problem);
        }
        if mirror.idle_keys > Some(KEYS_MAX) {
            return invalid("mirror.idle_keys", format!("must be at most {KEYS_MAX}"));
        }
        time("mirror.duration_ms", mirror.duration_ms)?;
        time(
            "mirror.compact_every_ms",
            mirror.compact_every_ms.unwrap_or(1),
        )?;
        time("mirror.auth_ms", mirror.auth_ms.unwrap_or(1).max(1))?;
        if let Some(jwt) = &self.cluster.signed_tokens {
            let is_plain =
                jwt.verify_only.is_empty() && jwt.key_files.is_none() && !jwt.varied_formats;
            if !is_plain || jwt.ttl_s < JWT_TTL_S_MIN || mirror.auth_ms.is_none() {
                let problem = format!(
                    "in a plan with [mirror], needs auth_ms, and can set only method and a ttl_s of at least {JWT_TTL_S_MIN}"
                );
                return invalid("cluster.signed_tokens", problem);
            }
        }
        Ok(())
    }
}
