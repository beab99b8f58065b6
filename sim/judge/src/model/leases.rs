//! Model of leases and their attached keys. It has no clock: log entries determine when a lease expires.

use super::fingerprint::Blend;
use super::refusal::Refusal;
use crate::record::Op;
use crate::text::Text;
use imbl::OrdMap;

/// Maximum lease TTL, in seconds (etcd's `server/lease/lessor.go`).
pub(super) const TTL_MAX: i64 = 9_000_000_000;

/// A live lease in the model.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lease {
    /// Granted TTL, in seconds.
    pub(super) ttl: i64,
    /// Log index of the last renewal, or of the grant.
    pub(super) renewed_index: u64,
}

/// All live leases, and the lease to which each leased key is attached.
#[derive(Clone, Debug, Default)]
pub(super) struct Leases {
    pub(super) held: OrdMap<i64, Lease>,
    pub(super) of_keys: OrdMap<Text, i64>,
}

impl Leases {
    /// Attaches `key` to `lease`, or detaches it if `lease` is 0.
    pub(super) fn attach(&mut self, key: &Text, lease: i64) {
        if lease != 0 {
            self.of_keys.insert(key.clone(), lease);
        } else if !self.of_keys.is_empty() {
            self.of_keys.remove(key);
        }
    }

    /// Returns the lease of `key`, or 0 if it has none.
    pub(super) fn of(&self, key: &str) -> i64 {
        self.of_keys.get(key).copied().unwrap_or(0)
    }

    /// Returns the keys attached to `lease`, sorted.
    pub(super) fn keys(&self, lease: i64) -> Vec<Text> {
        let attached = self.of_keys.iter().filter(|(_, of_key)| **of_key == lease);
        attached.map(|(key, _)| key.clone()).collect()
    }

    /// Checks the call's lease preconditions: the TTL limit, and whether the lease must or must not exist.
    pub(super) fn check(&self, op: &Op) -> Result<(), Refusal> {
        let is_known = |lease: &i64| self.held.contains_key(lease);
        match op {
            Op::LeaseGrant { ttl, .. } if *ttl > TTL_MAX => Err(Refusal::LeaseTooLong),
            Op::LeaseGrant { lease, .. } if is_known(lease) => Err(Refusal::LeaseExists),
            Op::Put { lease, .. } | Op::PutWith { lease, .. }
                if *lease != 0 && !is_known(lease) =>
            {
                Err(Refusal::LeaseNotFound)
            }
            Op::LeaseRevoke { lease } if !is_known(lease) => Err(Refusal::LeaseNotFound),
            _ => Ok(()),
        }
    }

    /// Returns a hash of the leases and their attached keys, or 0 if there are none.
    pub(super) fn fingerprint(&self) -> u128 {
        let held = self.held.iter().map(|(id, lease)| {
            let mut blend = Blend::of("lease");
            blend.number(id.cast_unsigned());
            blend.number(lease.ttl.cast_unsigned());
            blend.number(lease.renewed_index);
            blend.finish()
        });
        let of_keys = self.of_keys.iter().map(|(key, lease)| {
            let mut blend = Blend::of("key of a lease");
            blend.text(key);
            blend.number(lease.cast_unsigned());
            blend.finish()
        });
        held.chain(of_keys).fold(0, |all, one| all ^ one)
    }
}
