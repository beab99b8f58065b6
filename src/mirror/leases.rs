//! Leases of mirrored keys. Each key is attached to a lease with the same id in the destination. The mirror renews that
//! lease for as long as the key is attached to it in the source.
//!
//! A client that moves renews its lease in the destination, and the lease in the source expires. So the end of a lease
//! in one cluster says nothing about the other one:
//!
//! - If a lease may have expired in the source, the mirror does not delete its keys. It stops renewing the lease, and
//!   the keys expire in the destination unless a client renews it there.
//! - If a lease has ended in the destination, the mirror copies its keys again only after a client has renewed it in
//!   the source, or has put the key there with another lease.
//!
//! A lease whose keys are missing in the destination counts as one revision of lag, unless the mirror saw a client
//! revoke it there.

use super::error::MirrorError;
use super::lease_observation::{LeaseObservation, seconds};
use super::remote::ClusterClient;
use bytes::Bytes;
use futures_util::future::{try_join, try_join_all};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// TTL, in seconds, with which the mirror grants a lease in the destination cluster if the lease has already ended in
/// the source cluster. The exact value matters little, because the mirror will soon copy the deletions of the lease's
/// keys.
const FALLBACK_TTL: i64 = 10;

/// Number of times that the mirror renews a lease during one TTL period of that lease.
const RENEWALS_PER_TTL: u32 = 3;

/// Time after which a long step of the mirror pauses to renew the leases that are due.
const RENEWAL_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Remaining time of a lease below which its renewal comes before the next transaction. One that takes longer can let the
/// lease expire. This is almost two thirds of etcd's shortest default TTL.
const URGENT_MARGIN: Duration = Duration::from_millis(1_300);

/// Shortest pause between a round of renewals and an urgent one.
const URGENT_PAUSE_MIN: Duration = Duration::from_millis(100);

/// Time after which a round of renewals looks up no further leases in the source, so that it does not delay the next.
const OBSERVATION_TIME_MAX: Duration = Duration::from_millis(500);

/// Longest interval at which the mirror looks at a lease that has ended in one of the clusters.
const ENDED_POLL_INTERVAL_MAX: Duration = Duration::from_secs(5);

/// Number of leases that the mirror grants or looks up at once.
pub(super) const CONCURRENT_CALLS: usize = 512;

/// The leases that the mirror looks after in the destination, with the keys that are attached to them.
#[derive(Default)]
pub(super) struct MirroredLeases {
    /// Lease id of each key that has a lease in the source.
    keys: BTreeMap<Bytes, i64>,
    by_id: BTreeMap<i64, MirroredLease>,
    ended: BTreeMap<i64, EndedLease>,
    /// For each missing key, a revision that the source had when the key was already missing.
    missing_since: BTreeMap<Bytes, i64>,
    /// The missing keys whose lease a client has since renewed in the source.
    restorable: BTreeSet<Bytes>,
    /// Time at which a long step has to pause for the next round of renewals.
    next_round: Option<Instant>,
    /// Time from which a lease is close to its expiry in the destination.
    pub(super) urgent: Option<Instant>,
    /// Whether `keys` matches the source at the stored position. It does not before the first comparison of a process,
    /// and after a write or a grant with an unknown outcome.
    pub(super) complete: bool,
}

/// A lease to which keys of the source are attached.
#[derive(Default)]
struct MirroredLease {
    keys: BTreeSet<Bytes>,
    /// The keys that the destination lacks until a client renews the lease in the source.
    missing: BTreeSet<Bytes>,
    in_destination: DestinationLease,
    /// Time of the next renewal, or `None` for as soon as possible.
    due: Option<Instant>,
    /// Observation in the source with which the next one is compared.
    reference: Option<LeaseObservation>,
    /// Time of the latest round of renewals that looked the lease up in the source.
    observed: Option<Instant>,
    /// Time before which the lease cannot expire in the source.
    valid_until: Option<Instant>,
    /// Whether the lease had already ended in the source when the mirror granted it, so that it has no owner.
    is_placeholder: bool,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum DestinationLease {
    #[default]
    Unknown,
    /// The lease existed at the last renewal, and cannot expire before this time.
    ValidUntil(Instant),
    /// The lease has ended, possibly by expiry.
    Lost,
    /// A client has revoked the lease.
    Revoked,
}

/// A lease that may have expired in the source, and whose keys the destination still has.
#[derive(Default)]
struct EndedLease {
    /// Empty once a client has renewed the lease in the destination.
    keys: BTreeSet<Bytes>,
    is_renewed: bool,
    due: Option<Instant>,
    /// Observation in the destination with which the next one is compared.
    reference: Option<LeaseObservation>,
}

impl MirroredLeases {
    /// Records that `key` is attached to lease `id` in the source, or to no lease if `id` is 0.
    pub(super) fn attach(&mut self, key: &Bytes, id: i64) {
        self.missing_since.remove(key);
        self.restorable.remove(key);
        let before = self.keys.remove(key);
        if let Some(lease) = before.and_then(|before| self.by_id.get_mut(&before)) {
            lease.keys.remove(key);
            lease.missing.remove(key);
        }
        if id != 0 {
            // The copy frees the response, which also contains values.
            let key = Bytes::copy_from_slice(key);
            self.by_id.entry(id).or_default().keys.insert(key.clone());
            self.keys.insert(key, id);
        }
    }

    /// Like [`MirroredLeases::attach`], for a key that the destination lacks.
    pub(super) fn attach_missing(&mut self, key: &Bytes, id: i64) {
        let since = self.missing_since.remove_entry(key);
        let restorable = self.restorable.take(key);
        self.attach(key, id);
        self.missing_since.extend(since);
        self.restorable.extend(restorable);
        let lease = self.by_id.entry(id).or_default();
        if lease.missing.is_empty() {
            (lease.reference, lease.due) = (None, None);
        }
        lease.missing.extend(lease.keys.get(key).cloned());
    }

    /// Detaches all keys that are not in `leased`.
    pub(super) fn retain_keys(&mut self, leased: &BTreeSet<Bytes>) {
        let stale = self.keys.keys().filter(|key| !leased.contains(*key));
        for key in stale.cloned().collect::<Vec<_>>() {
            self.attach(&key, 0);
        }
    }

    pub(super) fn has_key(&self, key: &Bytes) -> bool {
        self.keys.contains_key(key)
    }

    pub(super) fn is_missing(&self, key: &Bytes) -> bool {
        let lease = self.keys.get(key).and_then(|id| self.by_id.get(id));
        lease.is_some_and(|lease| lease.missing.contains(key))
    }

    /// Records that the source has `revision`, which was read after all missing keys were found to be missing.
    pub(super) fn note_source_revision(&mut self, revision: i64) {
        for key in self.by_id.values().flat_map(|lease| &lease.missing) {
            self.missing_since.entry(key.clone()).or_insert(revision);
        }
    }

    /// Whether a put of `key` at `revision` was made while the key was missing. Like a renewal, such a put shows that
    /// the key's owner has not moved, and so has not deleted the key in the destination.
    pub(super) fn is_put_while_missing(&self, key: &Bytes, revision: i64) -> bool {
        self.missing_since
            .get(key)
            .is_some_and(|since| revision > *since)
    }

    /// Returns the ids of the leases that have missing keys.
    pub(super) fn with_missing_keys(&self) -> impl Iterator<Item = i64> {
        let leases = self.by_id.iter();
        leases.filter_map(|(id, lease)| (!lease.missing.is_empty()).then_some(*id))
    }

    /// Whether lease `id` is known to have ended in the destination.
    pub(super) fn is_lost(&self, id: i64) -> bool {
        self.by_id.get(&id).is_some_and(MirroredLease::is_lost)
    }

    /// Returns the number of leases that have keys in the source, and whose keys may differ between the clusters.
    pub(super) fn behind(&self) -> usize {
        let now = Instant::now();
        let is_behind = |(id, lease): &(&i64, &MirroredLease)| match lease.in_destination {
            _ if lease.keys.is_empty() => false,
            // A client may have deleted some of its keys just before it renewed the lease.
            _ if self.ended.get(id).is_some_and(|ended| !ended.is_renewed) => true,
            DestinationLease::ValidUntil(time) => time <= now || !lease.missing.is_empty(),
            DestinationLease::Unknown | DestinationLease::Lost => true,
            DestinationLease::Revoked => false,
        };
        self.by_id.iter().filter(is_behind).count()
    }

    /// Returns the number of leases that have ended in the source, and whose keys are left to expire in the destination.
    pub(super) fn expiring(&self) -> usize {
        self.ended
            .values()
            .filter(|lease| !lease.is_renewed)
            .count()
    }

    /// Forgets the observations that later ones would be compared with. Each member measures a TTL by itself, and
    /// starts again when it restarts.
    pub(super) fn forget_observations(&mut self) {
        self.missing_since.clear();
        self.restorable.clear();
        for lease in self.by_id.values_mut() {
            (lease.reference, lease.due) = (None, None);
        }
        for lease in self.ended.values_mut() {
            lease.reference = None;
        }
    }

    /// Whether lease `id` may have ended in the destination together with keys that the mirror had copied.
    pub(super) fn may_have_lost_keys(&self, id: i64) -> bool {
        let lease = self.by_id.get(&id);
        lease.map_or(!self.complete, |lease| !lease.is_valid_in_destination())
    }

    /// Grants the leases `ids` in the destination with the TTLs that they have in the source, or renews them. Returns the
    /// id of each lease that did not exist there, with the destination's revision at its grant.
    pub(super) async fn grant(
        &mut self,
        [from, to]: [&ClusterClient; 2],
        mut ids: Vec<i64>,
    ) -> Result<Vec<(i64, i64)>, MirrorError> {
        ids.iter().for_each(|id| self.note_own_renewal(*id));
        let mut granted = self.grant_unless_valid([from, to], ids.clone()).await?;
        ids.retain(|id| !self.is_valid_in_destination(*id));
        if ids.is_empty() {
            return Ok(granted);
        }
        // These leases exist, but were not renewed while they had no keys. They may expire at any moment.
        let now = Instant::now();
        for (id, ttl) in to.renew(ids.clone()).await? {
            if let Some(lease) = self.by_id.get_mut(&id).filter(|_| ttl > 0) {
                lease.record_renewal(now, ttl);
                self.urgent = self.urgent.into_iter().chain(lease.urgent()).min();
            }
        }
        granted.extend(self.grant_unless_valid([from, to], ids).await?);
        Ok(granted)
    }

    fn is_valid_in_destination(&self, id: i64) -> bool {
        let lease = self.by_id.get(&id);
        lease.is_some_and(MirroredLease::is_valid_in_destination)
    }

    async fn grant_unless_valid(
        &mut self,
        [from, to]: [&ClusterClient; 2],
        mut ids: Vec<i64>,
    ) -> Result<Vec<(i64, i64)>, MirrorError> {
        ids.retain(|id| !self.is_valid_in_destination(*id));
        let mut granted = Vec::new();
        for ids in ids.chunks(CONCURRENT_CALLS) {
            let now = Instant::now();
            let grant = |id: i64| async move {
                let seen = from.lease(id).await?;
                let ttl = seen.map_or(FALLBACK_TTL, |seen| seen.granted);
                Ok::<_, MirrorError>((id, seen, ttl, to.grant(id, ttl).await?))
            };
            for (id, seen, ttl, revision) in try_join_all(ids.iter().copied().map(grant)).await? {
                let lease = self.by_id.entry(id).or_default();
                lease.due = None;
                let Some(revision) = revision else { continue };
                lease.missing = lease.keys.clone();
                lease.in_destination = DestinationLease::ValidUntil(now + seconds(ttl));
                (lease.reference, lease.is_placeholder) = (None, seen.is_none());
                // No client can have moved with this lease yet, so its owner has renewed it recently. The margin allows
                // for a follower that overestimates the remaining TTL.
                lease.valid_until = seen.map(|seen| seen.sent + seen.remaining / 2);
                self.urgent = self.urgent.into_iter().chain(lease.urgent()).min();
                granted.push((id, revision));
            }
        }
        Ok(granted)
    }

    /// Keeps the mirror's next grant or renewal of lease `id` from being mistaken for a client's.
    fn note_own_renewal(&mut self, id: i64) {
        if let Some(lease) = self.ended.get_mut(&id) {
            lease.reference = None;
        }
    }

    /// Whether the source may have deleted a key because its lease `id` expired.
    pub(super) async fn may_have_expired(
        &self,
        from: &ClusterClient,
        id: i64,
    ) -> Result<bool, MirrorError> {
        let is_valid = |lease: &MirroredLease| lease.is_placeholder || lease.is_valid_in_source();
        if self.by_id.get(&id).is_some_and(is_valid) {
            return Ok(false);
        }
        Ok(from
            .lease(id)
            .await?
            .is_none_or(|seen| seen.remaining.is_zero()))
    }

    /// Records that the source has deleted `key`, which stays in the destination for as long as its lease `id` does.
    pub(super) fn leave_to_expire(&mut self, key: &Bytes, id: i64) {
        let lease = self.ended.entry(id).or_default();
        if !lease.is_renewed {
            lease.keys.insert(Bytes::copy_from_slice(key));
        }
        self.attach(key, 0);
    }

    /// Renews the leases that are due in the destination, and looks for renewals in the source.
    pub(super) async fn renew(
        &mut self,
        [from, to]: [&ClusterClient; 2],
    ) -> Result<(), MirrorError> {
        self.by_id.retain(|_, lease| !lease.keys.is_empty());
        let now = Instant::now();
        let due = self.by_id.iter().filter(|(_, lease)| is_due(lease.due));
        let mut due = Vec::from_iter(due);
        due.sort_by_key(|(_, lease)| (lease.missing.is_empty(), lease.observed));
        let due = Vec::from_iter(due.into_iter().map(|(id, _)| *id));
        if due.is_empty() {
            self.schedule_round();
            return Ok(());
        }
        for id in &due {
            self.note_own_renewal(*id);
        }
        let in_source = async {
            let (exact_term, mut seen) = (from.term_with_exact_ttls().await, BTreeMap::new());
            for ids in due.chunks(CONCURRENT_CALLS) {
                if seen.is_empty() || now.elapsed() < OBSERVATION_TIME_MAX {
                    seen.extend(observe(from, ids).await?);
                }
            }
            Ok((exact_term, seen))
        };
        let (ttls, (exact_term, mut seen)) = try_join(to.renew(due.clone()), in_source).await?;
        for (id, ttl) in ttls {
            if ttl <= 0 && !self.is_lost(id) {
                // Only an observation from after the loss can show that the lease's owner has not moved.
                seen.remove(&id);
            }
            if let Some(lease) = self.by_id.get_mut(&id) {
                lease.record_renewal(now, ttl);
                if seen.contains_key(&id) {
                    lease.observed = Some(now);
                } else if lease.missing.is_empty() {
                    lease.due = Some(now + seconds(ttl) / RENEWALS_PER_TTL);
                }
            }
        }
        for (id, seen) in seen {
            let (Some(lease), Some(seen)) = (self.by_id.get_mut(&id), seen) else {
                continue;
            };
            let renewed = seen.renewed_since(&mut lease.reference);
            let exact = (exact_term == Some(seen.term)).then(|| seen.deadline());
            let witnessed = renewed.map(|before| before + seconds(seen.granted));
            lease.valid_until = lease.valid_until.max(exact).max(witnessed);
            lease.is_placeholder = false;
            if renewed.is_some() {
                self.restorable.extend(lease.missing.iter().cloned());
            }
            lease.due = Some(match lease.missing.is_empty() {
                true => now + seconds(seen.granted) / RENEWALS_PER_TTL,
                false => next_poll(seen),
            });
        }
        self.schedule_round();
        Ok(())
    }

    fn schedule_round(&mut self) {
        let now = Instant::now();
        self.next_round = Some(now + RENEWAL_CHECK_INTERVAL);
        let urgent = self.by_id.values().filter_map(MirroredLease::urgent).min();
        self.urgent = urgent.map(|time| time.max(now + URGENT_PAUSE_MIN));
    }

    pub(super) fn is_urgent(&self) -> bool {
        self.urgent.is_some_and(|time| time <= Instant::now())
    }

    pub(super) fn is_round_due(&self) -> bool {
        is_due(self.next_round) || self.is_urgent()
    }

    /// Returns the missing keys that should be copied again.
    pub(super) fn take_restorable(&mut self) -> BTreeSet<Bytes> {
        std::mem::take(&mut self.restorable)
    }

    /// Returns the keys that were left to expire with a lease which has turned out to be valid in the source. A client
    /// has deleted them, and they would stay for as long as the mirror renews the lease.
    pub(super) fn take_deleted_by_clients(&mut self) -> Vec<Bytes> {
        let is_valid = |id: &i64| {
            self.by_id
                .get(id)
                .is_some_and(MirroredLease::is_valid_in_source)
        };
        let valid = self.ended.extract_if(.., |id, _| is_valid(id));
        valid.flat_map(|(_, lease)| lease.keys).collect()
    }

    /// Looks at the leases that have ended in the source, until they end in the destination or a client renews them there.
    pub(super) async fn poll_ended(&mut self, to: &ClusterClient) -> Result<(), MirrorError> {
        // The mirror itself still renews a lease while it has deletions left to copy.
        let due = self.ended.iter();
        let due = due.filter(|(id, lease)| is_due(lease.due) && !self.by_id.contains_key(id));
        let due: Vec<i64> = due.map(|(id, _)| *id).collect();
        for (id, seen) in observe(to, &due).await? {
            let (Some(lease), Some(seen)) = (self.ended.get_mut(&id), seen) else {
                self.ended.remove(&id);
                continue;
            };
            lease.due = Some(next_poll(seen));
            if lease.is_renewed || seen.renewed_since(&mut lease.reference).is_some() {
                (lease.is_renewed, lease.due) = (true, Some(seen.deadline()));
                lease.keys.clear();
            }
        }
        Ok(())
    }
}

impl MirroredLease {
    fn urgent(&self) -> Option<Instant> {
        match self.in_destination {
            DestinationLease::ValidUntil(time) => time.checked_sub(URGENT_MARGIN).max(self.due),
            _ => None,
        }
    }

    fn is_valid_in_source(&self) -> bool {
        self.valid_until.is_some_and(|time| Instant::now() < time)
    }

    fn is_valid_in_destination(&self) -> bool {
        matches!(self.in_destination, DestinationLease::ValidUntil(time) if Instant::now() < time)
    }

    fn is_lost(&self) -> bool {
        matches!(
            self.in_destination,
            DestinationLease::Lost | DestinationLease::Revoked
        )
    }

    /// Records the response to a renewal that was sent at `sent`. A `ttl` of 0 means that the lease does not exist.
    fn record_renewal(&mut self, sent: Instant, ttl: i64) {
        if ttl > 0 {
            self.in_destination = DestinationLease::ValidUntil(sent + seconds(ttl));
        } else if !self.is_lost() {
            self.in_destination = match self.is_valid_in_destination() {
                true => DestinationLease::Revoked,
                false => DestinationLease::Lost,
            };
            (self.missing, self.reference) = (self.keys.clone(), None);
        }
    }
}

fn is_due(due: Option<Instant>) -> bool {
    due.is_none_or(|due| due <= Instant::now())
}

fn next_poll(seen: LeaseObservation) -> Instant {
    seen.sent + (seconds(seen.granted) / (2 * RENEWALS_PER_TTL)).min(ENDED_POLL_INTERVAL_MAX)
}

pub(super) async fn observe(
    cluster: &ClusterClient,
    ids: &[i64],
) -> Result<Vec<(i64, Option<LeaseObservation>)>, MirrorError> {
    let mut seen = Vec::new();
    for ids in ids.chunks(CONCURRENT_CALLS) {
        seen.extend(try_join_all(ids.iter().map(|id| cluster.lease(*id))).await?);
    }
    Ok(ids.iter().copied().zip(seen).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mirror_tracks_the_keys_of_each_lease() {
        let mut leases = MirroredLeases::default();
        let (a, b) = (Bytes::from("a"), Bytes::from("b"));
        leases.attach(&a, 7);
        leases.attach_missing(&b, 7);
        leases.attach(&a, 8);
        assert!(leases.is_missing(&b) && !leases.is_missing(&a));
        leases.retain_keys(&BTreeSet::from([a.clone()]));
        assert!(leases.by_id[&7].keys.is_empty() && leases.with_missing_keys().count() == 0);
        assert_eq!(leases.by_id[&8].keys, BTreeSet::from([a]));
    }
}
