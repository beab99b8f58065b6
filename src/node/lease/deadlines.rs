//! Lease deadlines on this member's monotonic clock. The log records only grants, renewals and revocations, so every
//! member tracks deadlines in case it becomes the leader. The caller passes in the time.

use crate::state::LeaseRecord;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Time that a lease has at least after an election, unless its TTL is shorter.
const ELECTION_GRACE: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(in crate::node) struct LeaseDeadlines {
    leases: BTreeMap<i64, TrackedLease>,
    /// Deadline and id of each lease, ordered by deadline.
    order: BTreeSet<(Duration, i64)>,
    postponed_until: Duration,
    /// The last time at which the grace of an election certainly began, and the first renewal that got it.
    grace_began: Option<(Duration, u64)>,
    /// Index of the first entry of the latest applied term, or 0 if that is unknown. A lease whose renewal is older has had
    /// its grace.
    pub(super) term_start_index: u64,
    /// The latest term whose election has changed the deadlines. Those that a peer had before it are outdated.
    pub(super) election_term: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct TrackedLease {
    pub(super) record: LeaseRecord,
    pub(super) deadline: Duration,
    /// If the deadline may be later than those of other members, the applied index at which it was set.
    pub(super) set_late_at: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::node) struct ExpiredLease {
    pub(in crate::node) id: i64,
    /// Log index of the lease's last renewal.
    pub(in crate::node) renewed_index: u64,
}

impl LeaseDeadlines {
    /// Rebuilds the lease deadlines after a restart or after a snapshot has been installed. The member does not know
    /// when each lease was last renewed. Each lease therefore gets the remaining time that its last checkpoint
    /// recorded, or its full TTL if there is no checkpoint. It may also have got a grace since.
    pub(in crate::node) fn restore(
        now: Duration,
        leases: BTreeMap<i64, LeaseRecord>,
        applied_index: u64,
    ) -> LeaseDeadlines {
        let mut deadlines = LeaseDeadlines::default();
        for (id, record) in leases {
            deadlines.applied(now, id, Some(record), Some(applied_index));
        }
        deadlines.extend(now, Duration::ZERO, Some(applied_index));
        deadlines
    }

    /// Updates the deadline of lease `id` after an applied log entry has changed the lease. A `record` of `None` means
    /// that the lease was deleted. `set_late_at` is the applied index if a renewal may have been made long ago.
    pub(in crate::node) fn applied(
        &mut self,
        now: Duration,
        id: i64,
        record: Option<LeaseRecord>,
        set_late_at: Option<u64>,
    ) {
        let known = self.get(id);
        let Some(record) = record else {
            if let Some(known) = known {
                let was_ordered = self.order.remove(&(known.deadline, id));
                assert!(was_ordered, "every lease must be in the order of deadlines");
                self.leases.remove(&id);
            }
            return;
        };
        let same_renewal = known.filter(|known| known.record.renewed_index == record.renewed_index);
        let lease = match same_renewal {
            // A checkpoint does not move the deadline on a member that has seen the renewal itself.
            Some(known) => TrackedLease { record, ..known },
            None => TrackedLease {
                record,
                deadline: now + recorded_remaining_time(&record),
                set_late_at,
            },
        };
        self.set(id, lease);
    }

    /// Shortens the deadline of lease `id` to a peer's `deadline`, if it was set late at `index` or before.
    pub(super) fn adopt(&mut self, id: i64, index: u64, deadline: Duration) {
        if let Some(lease) = self.get(id)
            && lease.set_late_at.is_some_and(|set_at| set_at <= index)
        {
            self.shorten(id, lease, deadline);
        }
    }

    /// Marks the deadline of lease `id` as accurate, if it was set late at `index` or before.
    pub(super) fn confirm(&mut self, id: i64, index: u64) {
        if let Some(lease) = self.leases.get_mut(&id) {
            lease.set_late_at.take_if(|set_at| *set_at <= index);
        }
    }

    /// Shortens the deadline of lease `id` to the remaining time of its last checkpoint, which has been applied at
    /// `now`. Earlier releases round that time down, and it must not shorten a deadline that is right or postponed.
    ///
    /// Only a renewal up to `late_index` is corrected. The deadline of a later one is right, whereas a leader of an
    /// earlier release can append a checkpoint that it computed before the renewal.
    pub(super) fn follow_checkpoint(&mut self, now: Duration, id: i64, late_index: u64) {
        if let Some(lease) = self.get(id)
            && lease.record.renewed_index <= late_index
        {
            let latest = now + recorded_remaining_time(&lease.record) + Duration::from_secs(1);
            let grace =
                (self.grace_began).filter(|(_, first)| lease.record.renewed_index >= *first);
            let grace_end = grace.map(|(at, _)| at + election_grace(&lease.record));
            self.shorten(id, lease, latest.max(grace_end.unwrap_or_default()));
        }
    }

    /// Gives every lease at least its grace, counted from `now`. A lease that has had one since its renewal gains at most
    /// the time `without_leader`. `set_late_at` is the applied index if the leader may have done so long ago.
    pub(in crate::node) fn extend(
        &mut self,
        now: Duration,
        without_leader: Duration,
        set_late_at: Option<u64>,
    ) {
        if set_late_at.is_none() {
            self.grace_began = Some((now, self.term_start_index));
        }
        for lease in self.leases.values_mut() {
            let mut earliest = now + election_grace(&lease.record);
            if lease.record.renewed_index < self.term_start_index {
                earliest = earliest.min(lease.deadline + without_leader);
            }
            if lease.deadline < earliest {
                lease.deadline = earliest;
                // A late deadline stays so: this member may not know that the lease has had its grace.
                lease.set_late_at = lease.set_late_at.max(set_late_at);
            }
        }
        let leases = self.leases.iter();
        self.order = leases.map(|(id, lease)| (lease.deadline, *id)).collect();
    }

    /// Postpones all deadlines that are earlier than `earliest`, so that no lease expires before that time.
    pub(in crate::node) fn postpone_until(&mut self, earliest: Duration) {
        self.postponed_until = earliest;
        let early: Vec<i64> = self.until(earliest).map(|(_, id)| *id).collect();
        for id in early {
            let mut lease = self.leases[&id];
            lease.deadline = earliest;
            self.set(id, lease);
        }
    }

    /// Returns the leases that have expired by `now`, starting with the lease that expired first.
    pub(in crate::node) fn due(&self, now: Duration) -> impl Iterator<Item = ExpiredLease> {
        self.until(now).map(|&(ordered_at, id)| {
            let TrackedLease {
                record, deadline, ..
            } = self.leases[&id];
            assert_eq!(
                ordered_at, deadline,
                "a lease must expire by its latest deadline"
            );
            ExpiredLease {
                id,
                renewed_index: record.renewed_index,
            }
        })
    }

    pub(super) fn get(&self, id: i64) -> Option<TrackedLease> {
        self.leases.get(&id).copied()
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (i64, &TrackedLease)> {
        self.leases.iter().map(|(id, lease)| (*id, lease))
    }

    pub(super) fn records(&self) -> impl Iterator<Item = (i64, LeaseRecord)> {
        self.leases.iter().map(|(id, lease)| (*id, lease.record))
    }

    /// Returns the remaining time of lease `id`, or `None` if the lease is unknown.
    pub(in crate::node) fn remaining_time(&self, now: Duration, id: i64) -> Option<Duration> {
        let time = self.leases.get(&id)?;
        Some(time.deadline.saturating_sub(now))
    }

    /// Returns the id and the remaining seconds of each lease that needs a checkpoint. A checkpoint records the
    /// remaining time of a lease in the log. A lease needs a new checkpoint once its remaining time has dropped by at
    /// least `interval` from the value that was last recorded.
    pub(in crate::node) fn checkpoints(
        &self,
        now: Duration,
        interval: Duration,
    ) -> impl Iterator<Item = (i64, i64)> {
        self.leases.iter().filter_map(move |(id, time)| {
            let left = time.deadline.saturating_sub(now);
            // Round up, so that a restart cannot shorten the lease.
            let seconds = i64::try_from(left.as_secs() + u64::from(left.subsec_nanos() > 0))
                .ok()
                .filter(|left| *left > 0)?;
            (left + interval <= recorded_remaining_time(&time.record)).then_some((*id, seconds))
        })
    }

    fn until(&self, moment: Duration) -> impl Iterator<Item = &(Duration, i64)> {
        self.order.range(..=(moment, i64::MAX))
    }

    /// Shortens the deadline of `lease` to `latest`, but not to before the end of a postponement.
    fn shorten(&mut self, id: i64, mut lease: TrackedLease, latest: Duration) {
        lease.deadline = lease.deadline.min(latest.max(self.postponed_until));
        self.set(id, lease);
    }

    fn set(&mut self, id: i64, time: TrackedLease) {
        if let Some(before) = self.leases.insert(id, time) {
            self.order.remove(&(before.deadline, id));
        }
        self.order.insert((time.deadline, id));
        assert_eq!(
            self.order.len(),
            self.leases.len(),
            "every lease must have one deadline"
        );
    }
}

fn election_grace(record: &LeaseRecord) -> Duration {
    ELECTION_GRACE.min(Duration::from_secs(u64::try_from(record.ttl).unwrap_or(0)))
}

/// Returns the remaining time of a lease according to the log. This is the time recorded by the lease's last
/// checkpoint, or the lease's full TTL if there is no checkpoint.
fn recorded_remaining_time(record: &LeaseRecord) -> Duration {
    let seconds = if record.remaining_ttl > 0 {
        record.remaining_ttl
    } else {
        record.ttl
    };
    Duration::from_secs(u64::try_from(seconds).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn record(ttl: i64, remaining_ttl: i64, renewed_index: u64) -> Option<LeaseRecord> {
        Some(LeaseRecord {
            ttl,
            remaining_ttl,
            renewed_index,
        })
    }

    fn due(deadlines: &LeaseDeadlines, now: u64) -> Vec<(i64, u64)> {
        let due = deadlines.due(seconds(now));
        due.map(|due| (due.id, due.renewed_index)).collect()
    }

    #[test]
    fn lease_expires_one_ttl_after_its_last_renewal() {
        let mut deadlines = LeaseDeadlines::default();
        deadlines.applied(seconds(100), 7, record(10, 0, 1), None);
        deadlines.applied(seconds(101), 8, record(5, 0, 2), None);
        assert_eq!(due(&deadlines, 105), []);
        assert_eq!(due(&deadlines, 106), [(8, 2)]);
        deadlines.applied(seconds(106), 8, record(5, 0, 3), None);
        assert_eq!(due(&deadlines, 110), [(7, 1)]);
        assert_eq!(due(&deadlines, 111), [(7, 1), (8, 3)]);
        assert_eq!(deadlines.remaining_time(seconds(104), 7), Some(seconds(6)));
        deadlines.applied(seconds(111), 7, None, None);
        assert_eq!(due(&deadlines, 200), [(8, 3)]);
        assert_eq!(deadlines.remaining_time(seconds(111), 7), None);
    }

    #[test]
    fn lease_checkpoint_does_not_change_an_existing_lease_deadline() {
        let mut deadlines = LeaseDeadlines::default();
        deadlines.applied(seconds(0), 7, record(100, 0, 1), None);
        deadlines.applied(seconds(50), 7, record(100, 60, 1), None);
        assert_eq!(deadlines.remaining_time(seconds(50), 7), Some(seconds(50)));
        let leases = BTreeMap::from([(7, record(100, 60, 1).unwrap())]);
        let started = LeaseDeadlines::restore(seconds(3), leases, 2);
        assert_eq!(started.remaining_time(seconds(3), 7), Some(seconds(60)));
    }

    #[test]
    fn following_a_checkpoint_shortens_only_a_deadline_that_is_too_late() {
        let mut deadlines = LeaseDeadlines::default();
        deadlines.applied(seconds(0), 7, record(100, 0, 1), None);
        deadlines.postpone_until(seconds(60));
        for (late_index, recorded, expected) in [
            (0, 30, 50),
            (1, 60, 50),
            (1, 49, 50),
            (1, 30, 31),
            (1, 1, 10),
        ] {
            deadlines.applied(seconds(50), 7, record(100, recorded, 1), None);
            deadlines.follow_checkpoint(seconds(50), 7, late_index);
            let left = deadlines.remaining_time(seconds(50), 7);
            assert_eq!(left, Some(seconds(expected)));
        }
    }

    #[test]
    fn peer_corrects_only_the_late_deadline_for_which_it_was_asked() {
        let mut deadlines = LeaseDeadlines::default();
        deadlines.applied(seconds(0), 7, record(100, 0, 1), Some(3));
        deadlines.postpone_until(seconds(20));
        deadlines.confirm(7, 2);
        for (index, reported, expected) in [(2, 50, 100), (3, 60, 60), (3, 70, 60), (3, 10, 20)] {
            deadlines.adopt(7, index, seconds(reported));
            assert_eq!(
                deadlines.remaining_time(seconds(0), 7),
                Some(seconds(expected))
            );
        }
        deadlines.confirm(7, 3);
        assert_eq!(deadlines.get(7).unwrap().set_late_at, None);
    }

    #[test]
    fn election_leaves_a_lease_at_least_a_minute_or_its_ttl() {
        let mut deadlines = LeaseDeadlines::default();
        for (id, ttl) in [(7, 10), (8, 100), (9, 200)] {
            deadlines.applied(seconds(0), id, record(ttl, 0, 1), Some(1));
        }
        let left = |it: &LeaseDeadlines| [7, 8, 9].map(|id| it.remaining_time(seconds(50), id));
        deadlines.extend(seconds(50), seconds(2), None);
        assert_eq!(left(&deadlines), [10, 60, 150].map(|it| Some(seconds(it))));
        // A peer may know that a lease has had its grace.
        deadlines.adopt(8, 1, seconds(70));
        assert_eq!(left(&deadlines), [10, 20, 150].map(|it| Some(seconds(it))));
    }

    #[test]
    fn second_election_since_a_renewal_adds_only_the_time_without_a_leader() {
        let mut deadlines = LeaseDeadlines::default();
        for (id, renewed_index) in [(7, 4), (8, 6)] {
            deadlines.applied(seconds(0), id, record(10, 0, renewed_index), None);
        }
        deadlines.term_start_index = 5;
        for (now, without_leader, expected) in [(6, 2, [6, 10]), (7, 30, [10, 10])] {
            deadlines.extend(seconds(now), seconds(without_leader), None);
            let left = [7, 8].map(|id| deadlines.remaining_time(seconds(now), id));
            assert_eq!(left, expected.map(|it| Some(seconds(it))));
        }
    }

    #[test]
    fn new_leader_postpones_imminent_lease_expiries() {
        let mut deadlines = LeaseDeadlines::default();
        deadlines.applied(seconds(0), 7, record(10, 0, 1), None);
        deadlines.applied(seconds(0), 8, record(20, 0, 2), None);
        deadlines.postpone_until(seconds(15));
        assert_eq!(due(&deadlines, 14), []);
        assert_eq!(due(&deadlines, 15), [(7, 1)]);
        assert_eq!(due(&deadlines, 20), [(7, 1), (8, 2)]);
    }

    #[test]
    fn checkpoint_is_rounded_up() {
        let mut deadlines = LeaseDeadlines::default();
        deadlines.applied(seconds(0), 7, record(1000, 0, 1), None);
        let now = Duration::from_millis(300_050);
        assert!(deadlines.checkpoints(now, seconds(300)).eq([(7, 700)]));
    }

    #[test]
    fn remaining_lease_ttl_is_checkpointed_once_per_interval() {
        let mut deadlines = LeaseDeadlines::default();
        deadlines.applied(seconds(0), 7, record(1000, 0, 1), None);
        deadlines.applied(seconds(0), 8, record(10, 0, 2), None);
        let checkpoints = |deadlines: &LeaseDeadlines, now| -> Vec<_> {
            deadlines.checkpoints(seconds(now), seconds(300)).collect()
        };
        assert_eq!(checkpoints(&deadlines, 299), []);
        assert_eq!(checkpoints(&deadlines, 300), [(7, 700)]);
        deadlines.applied(seconds(300), 7, record(1000, 700, 1), None);
        assert_eq!(checkpoints(&deadlines, 599), []);
        assert_eq!(checkpoints(&deadlines, 600), [(7, 400)]);
        assert_eq!(
            checkpoints(&deadlines, 1000),
            [],
            "an expired lease needs no checkpoint"
        );
    }
}
