//! Leases of mirrored keys. Each key is attached to a lease with the same id in the destination. The mirror renews that
//! lease for as long as the key is attached to it in the source. After clients have switched over to the destination,
//! they renew their own leases, and the remaining leases expire as they would have in the source.

use super::change::KeyChange;
use super::error::MirrorError;
use super::remote::ClusterClient;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// TTL, in seconds, with which the mirror grants a lease in the destination cluster if the lease has already ended in
/// the source cluster. The exact value matters little, because the mirror will soon copy the deletions of the lease's
/// keys.
const FALLBACK_TTL: i64 = 60;

/// Number of times that the mirror renews a lease during one TTL period of that lease.
const RENEWALS_PER_TTL: u32 = 3;

/// The leases that the mirror keeps alive in the destination cluster, together with the keys that are attached to each
/// lease.
#[derive(Default)]
pub(super) struct MirroredLeases {
    /// Lease id of each key that has a lease.
    keys: BTreeMap<Bytes, i64>,
    by_id: BTreeMap<i64, MirroredLease>,
    /// Whether the map `keys` is complete, that is, whether it lists every mirrored key that has a lease. This is false
    /// until the mirror has scanned all keys of the source cluster.
    pub(super) complete: bool,
}

#[derive(Default)]
struct MirroredLease {
    keys: BTreeSet<Bytes>,
    /// Time at which the mirror must next renew the lease. It is `None` if the lease may be missing from the
    /// destination cluster.
    due: Option<Instant>,
}

fn next_renewal(ttl: i64) -> Option<Instant> {
    let ttl = Duration::from_secs(ttl.unsigned_abs());
    Some(Instant::now() + ttl / RENEWALS_PER_TTL)
}

impl MirroredLeases {
    /// Records that `key` is attached to lease `id`, or to no lease if `id` is 0.
    pub(super) fn attach(&mut self, key: &Bytes, id: i64) {
        let before = match id {
            0 => self.keys.remove(key),
            _ => self.keys.insert(key.clone(), id),
        };
        if let Some(before) = before.filter(|before| *before != id)
            && let Some(lease) = self.by_id.get_mut(&before)
        {
            lease.keys.remove(key);
            if lease.keys.is_empty() {
                self.by_id.remove(&before);
            }
        }
        if id != 0 {
            let lease = self.by_id.entry(id).or_default();
            lease.keys.insert(key.clone());
        }
    }

    /// Grants every lease that a key in `changes` is attached to. The leases are granted in the destination cluster
    /// `to`, with the TTL that they have in the source cluster `from`.
    pub(super) async fn grant(
        &mut self,
        from: &ClusterClient,
        to: &ClusterClient,
        changes: &[KeyChange],
    ) -> Result<(), MirrorError> {
        let ids: BTreeSet<i64> = changes.iter().map(KeyChange::lease).collect();
        for id in ids.into_iter().filter(|id| *id != 0) {
            if self.by_id.get(&id).is_some_and(|lease| lease.due.is_some()) {
                continue;
            }
            let ttl = from.granted_ttl(id).await?.unwrap_or(FALLBACK_TTL);
            let new = to.grant(id, ttl).await?;
            // The remaining TTL of an existing lease is unknown, so it is renewed immediately.
            let due = if new {
                next_renewal(ttl)
            } else {
                Some(Instant::now())
            };
            self.by_id.entry(id).or_default().due = due;
        }
        Ok(())
    }

    /// Renews mirrored leases in the destination cluster `to`. If `all` is false, only the leases that are due are
    /// renewed.
    ///
    /// A lease that has already expired in the destination is marked as missing. Returns the keys that were attached to
    /// such leases.
    pub(super) async fn renew(
        &mut self,
        to: &ClusterClient,
        all: bool,
    ) -> Result<Vec<Bytes>, MirrorError> {
        // Drop leases that were granted for a change that was never applied.
        self.by_id.retain(|_, lease| !lease.keys.is_empty());
        let now = Instant::now();
        let is_due = |lease: &MirroredLease| all || lease.due.is_none_or(|due| due <= now);
        let ids = self.by_id.iter().filter(|(_, lease)| is_due(lease));
        let ids: Vec<i64> = ids.map(|(id, _)| *id).collect();
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let mut ended = Vec::new();
        for (id, ttl) in to.renew(ids).await? {
            let Some(lease) = self.by_id.get_mut(&id) else {
                continue;
            };
            if ttl > 0 {
                lease.due = next_renewal(ttl);
            } else {
                lease.due = None;
                ended.extend(lease.keys.iter().cloned());
            }
        }
        Ok(ended)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mirror_forgets_a_lease_without_attached_keys() {
        let mut leases = MirroredLeases::default();
        let (a, b) = (Bytes::from("a"), Bytes::from("b"));
        leases.attach(&a, 7);
        leases.attach(&b, 7);
        leases.attach(&a, 8);
        assert_eq!(leases.by_id.keys().collect::<Vec<_>>(), [&7, &8]);
        leases.attach(&b, 0);
        leases.attach(&b, 0);
        assert_eq!(leases.by_id.keys().collect::<Vec<_>>(), [&8]);
        leases.attach(&a, 8);
        assert_eq!(leases.by_id[&8].keys, BTreeSet::from([a]));
    }
}
