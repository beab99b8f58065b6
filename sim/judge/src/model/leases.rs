//! Model of leases and their attached keys. It has no clock: log entries determine when a lease expires.

use super::fingerprint::FingerprintHasher;
use super::refusal::Refusal;
use crate::record::Op;
use crate::text::Text;
use imbl::OrdMap;

/// Maximum lease TTL, in seconds (etcd's `server/lease/lessor.go`).
pub(super) const TTL_MAX: i64 = 9_000_000_000;

/// A lease that currently exists in the reference model.
#[derive(Clone, Copy, Debug)]
pub(super) struct ModelLease {
    /// Granted TTL, in seconds.
    pub(super) ttl: i64,
    /// Log index of the lease's last renewal. If the lease was never renewed, this is the log index of its grant.
    pub(super) renewed_index: u64,
}

/// The reference model's table of leases. It stores all live leases. It also stores which lease each key is attached
/// to.
#[derive(Clone, Debug, Default)]
pub(super) struct LeaseTable {
    pub(super) live: OrdMap<i64, ModelLease>,
    pub(super) by_key: OrdMap<Text, i64>,
}

impl LeaseTable {
    /// Attaches `key` to `lease`, or detaches it if `lease` is 0.
    pub(super) fn attach(&mut self, key: &Text, lease: i64) {
        if lease != 0 {
            self.by_key.insert(key.clone(), lease);
        } else if !self.by_key.is_empty() {
            self.by_key.remove(key);
        }
    }

    /// Returns the lease of `key`, or 0 if it has none.
    pub(super) fn of(&self, key: &str) -> i64 {
        self.by_key.get(key).copied().unwrap_or(0)
    }

    /// Returns the keys attached to `lease`, sorted.
    pub(super) fn keys(&self, lease: i64) -> Vec<Text> {
        let attached = self.by_key.iter().filter(|(_, of_key)| **of_key == lease);
        attached.map(|(key, _)| key.clone()).collect()
    }

    /// Checks a call's lease-related preconditions. A new lease must not exceed the maximum TTL, and its id must be
    /// unused. A lease that the call revokes or attaches a key to must exist.
    pub(super) fn check(&self, op: &Op) -> Result<(), Refusal> {
        let is_known = |lease: &i64| self.live.contains_key(lease);
        match op {
            Op::LeaseGrant { ttl, .. } if *ttl > TTL_MAX => Err(Refusal::LeaseTooLong),
            Op::LeaseGrant { lease, .. } if is_known(lease) => Err(Refusal::LeaseExists),
            Op::Put { lease, .. } if *lease != 0 && !is_known(lease) => Err(Refusal::LeaseNotFound),
            Op::LeaseRevoke { lease } if !is_known(lease) => Err(Refusal::LeaseNotFound),
            _ => Ok(()),
        }
    }

    /// Returns a hash of the leases and their attached keys, or 0 if there are none.
    pub(super) fn fingerprint(&self) -> u128 {
        let held = self.live.iter().map(|(id, lease)| {
            let mut hasher = FingerprintHasher::of("lease");
            hasher.number(id.cast_unsigned());
            hasher.number(lease.ttl.cast_unsigned());
            hasher.number(lease.renewed_index);
            hasher.finish()
        });
        let of_keys = self.by_key.iter().map(|(key, lease)| {
            let mut hasher = FingerprintHasher::of("key of a lease");
            hasher.text(key);
            hasher.number(lease.cast_unsigned());
            hasher.finish()
        });
        held.chain(of_keys).fold(0, |all, one| all ^ one)
    }
}
