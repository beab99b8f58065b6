//! Leases and the keys attached to them. This module has no clock: a lease expires only when a log entry says so.

use super::command::LeaseGrant;
use super::effects::ApplyEffects;
use super::outcome::{ApplyError, StoreWrite};
use super::record::LeaseRecord;
use bytes::Bytes;
use imbl::{OrdMap, OrdSet};
use std::collections::BTreeMap;

/// Maximum lease TTL in seconds, as in etcd (`server/lease/lessor.go`).
const TTL_MAX: i64 = 9_000_000_000;

/// The table of all live leases. Cloning it is cheap, because clones share their data.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct LeaseTable {
    records: OrdMap<i64, LeaseRecord>,
    /// Pairs of a lease id and a key attached to that lease, derived from the latest version of each key.
    attached: OrdSet<(i64, Bytes)>,
}

impl LeaseTable {
    /// Builds the lease table from stored records. The caller attaches the keys afterwards with [`LeaseTable::attach`].
    pub(super) fn restore(records: BTreeMap<i64, LeaseRecord>) -> LeaseTable {
        LeaseTable {
            records: records.into_iter().collect(),
            attached: OrdSet::new(),
        }
    }

    /// Returns all leases by id.
    pub(super) fn records(&self) -> BTreeMap<i64, LeaseRecord> {
        self.records
            .iter()
            .map(|(id, lease)| (*id, *lease))
            .collect()
    }

    pub(super) fn count(&self) -> usize {
        self.records.len()
    }

    pub(super) fn get(&self, id: i64) -> Option<LeaseRecord> {
        self.records.get(&id).copied()
    }

    /// Returns the keys attached to a lease, in key order.
    pub(super) fn keys(&self, id: i64) -> impl Iterator<Item = &Bytes> {
        let attached = self.attached.range((id, Bytes::new())..);
        attached
            .take_while(move |(lease, _)| *lease == id)
            .map(|(_, key)| key)
    }

    /// Returns the first key of a lease that is not below `from`.
    pub(super) fn first_key_from(&self, id: i64, from: Bytes) -> Option<&Bytes> {
        let (lease, key) = self.attached.get_next(&(id, from))?;
        (*lease == id).then_some(key)
    }

    /// Detaches `key` from the lease with id `before` and attaches it to the lease with id `now`. An id of 0 means no
    /// lease.
    pub(super) fn attach(&mut self, key: &Bytes, before: i64, now: i64) {
        if before != 0 {
            self.attached.remove(&(before, key.clone()));
        }
        if now != 0 {
            self.attached.insert((now, key.clone()));
        }
    }

    /// Creates a lease. `index` is the log index at which the grant is applied.
    ///
    /// # Errors
    /// Returns [`ApplyError::LeaseNotFound`] for id 0, [`ApplyError::LeaseTtlTooLarge`] if the TTL is above the
    /// maximum, and [`ApplyError::LeaseExists`] if the id is in use.
    pub(super) fn grant(
        &mut self,
        index: u64,
        grant: LeaseGrant,
        effects: &mut ApplyEffects,
    ) -> Result<(), ApplyError> {
        let LeaseGrant { id, ttl } = grant;
        if id == 0 {
            return Err(ApplyError::LeaseNotFound);
        }
        if ttl > TTL_MAX {
            return Err(ApplyError::LeaseTtlTooLarge);
        }
        if self.records.contains_key(&id) {
            return Err(ApplyError::LeaseExists);
        }
        let lease = LeaseRecord {
            ttl,
            remaining_ttl: 0,
            renewed_index: index,
        };
        self.write(id, Some(lease), effects);
        Ok(())
    }

    /// Renews a lease at log index `index`. Returns its full TTL, or `None` if the lease does not exist.
    pub(super) fn renew(&mut self, index: u64, id: i64, effects: &mut ApplyEffects) -> Option<i64> {
        let lease = LeaseRecord {
            remaining_ttl: 0,
            renewed_index: index,
            ..self.get(id)?
        };
        self.write(id, Some(lease), effects);
        Some(lease.ttl)
    }

    /// Records the remaining TTL of each listed lease. Leases that no longer exist are ignored.
    pub(super) fn checkpoint(&mut self, remaining: &[(i64, i64)], effects: &mut ApplyEffects) {
        for (id, remaining_ttl) in remaining {
            if let Some(lease) = self.get(*id) {
                let lease = LeaseRecord {
                    remaining_ttl: *remaining_ttl,
                    ..lease
                };
                self.write(*id, Some(lease), effects);
            }
        }
    }

    /// Removes a lease whose keys have been deleted.
    pub(super) fn remove(&mut self, id: i64, effects: &mut ApplyEffects) {
        assert!(
            self.keys(id).next().is_none(),
            "a lease's keys must be deleted before the lease"
        );
        self.write(id, None, effects);
    }

    fn write(&mut self, id: i64, lease: Option<LeaseRecord>, effects: &mut ApplyEffects) {
        match lease {
            Some(lease) => self.records.insert(id, lease),
            None => self.records.remove(&id),
        };
        effects.writes.push(StoreWrite::Lease(id, lease));
    }
}
