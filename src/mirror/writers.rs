//! Records which revisions of the destination the mirror wrote, and which ones other clients wrote. A key's mod
//! revision then tells who wrote the key last, even after a compaction.
//!
//! Every transaction of the mirror updates the position key. The revisions between two such updates therefore belong to
//! other clients. The record is part of the position, so it is exact after a crash and after an unknown outcome.

use std::collections::BTreeSet;

/// Maximum number of recorded intervals, which keeps the position below a few kilobytes. Beyond it, the oldest
/// revisions become [`Writer::Unrecorded`].
pub(super) const INTERVALS_MAX: usize = 512;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Writer {
    /// The mirror wrote the revision, or it precedes the first comparison.
    Mirror,
    OtherClient,
    Unrecorded,
}

/// An interval of revisions, without its first bound and with its second.
type Interval = (i64, i64);

/// The writers of all revisions of the destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RevisionWriters {
    unrecorded: Interval,
    /// Revisions of other clients, in ascending order and after `unrecorded`.
    others: Vec<Interval>,
    /// The mirror's latest revision. All later ones belong to other clients.
    last_own: i64,
}

impl RevisionWriters {
    /// Creates the record for a first comparison, which may replace everything up to `revision`.
    pub(super) fn starting_at(revision: i64) -> RevisionWriters {
        RevisionWriters::unrecorded(revision, revision)
    }

    /// Creates the record for a position of an earlier release, which was first written at `first` and last at `last`.
    pub(super) fn unrecorded(first: i64, last: i64) -> RevisionWriters {
        RevisionWriters {
            unrecorded: (first, last),
            others: Vec::new(),
            last_own: last,
        }
    }

    pub(super) fn of(&self, revision: i64) -> Writer {
        let contains = |(after, last): &Interval| *after < revision && revision <= *last;
        let at = self.others.partition_point(|(_, last)| *last < revision);
        if revision > self.last_own || self.others.get(at).is_some_and(contains) {
            Writer::OtherClient
        } else if contains(&self.unrecorded) {
            Writer::Unrecorded
        } else {
            Writer::Mirror
        }
    }

    /// Whether another client may have written a revision after `after`, if `newest` is the current revision.
    pub(super) fn has_others_after(&self, after: i64, newest: i64) -> bool {
        let (_, last) = self.others.last().unwrap_or(&self.unrecorded);
        after < newest && (newest > self.last_own || *last > after)
    }

    /// Records that the mirror's next transaction got `revision`.
    pub(super) fn add_own(&mut self, revision: i64) {
        if revision - 1 > self.last_own {
            self.others.push((self.last_own, revision - 1));
        }
        self.last_own = revision;
        if self.others.len() > INTERVALS_MAX {
            let (after, last) = self.others.remove(0);
            let (first, unrecorded_last) = self.unrecorded;
            let is_empty = first == unrecorded_last;
            self.unrecorded = (if is_empty { after } else { first }, last);
        }
    }

    pub(super) fn intervals(&self) -> usize {
        self.others.len()
    }

    /// Returns the first revision that [`RevisionWriters::shrink`] needs to know about.
    pub(super) fn first_recorded(&self) -> i64 {
        self.others.first().map_or(0, |(after, _)| after + 1)
    }

    /// Drops and merges intervals that end by `until`. The writers of the revisions in `in_use` stay the same.
    pub(super) fn shrink(&mut self, in_use: &BTreeSet<i64>, until: i64) {
        let is_used =
            |after: i64, last: i64| after < last && in_use.range(after + 1..=last).next().is_some();
        let mut kept: Vec<Interval> = Vec::new();
        for (after, last) in std::mem::take(&mut self.others) {
            match kept.last_mut() {
                _ if last > until => kept.push((after, last)),
                _ if !is_used(after, last) => {}
                Some((_, previous)) if !is_used(*previous, after) => *previous = last,
                _ => kept.push((after, last)),
            }
        }
        self.others = kept;
    }

    /// Encodes all bounds in ascending order, each as its distance from the previous one.
    pub(super) fn to_numbers(&self) -> Vec<i64> {
        let intervals = [&self.unrecorded].into_iter().chain(&self.others);
        let bounds = intervals.flat_map(|(after, last)| [*after, *last]);
        let mut previous = 0;
        let distance = |bound| bound - std::mem::replace(&mut previous, bound);
        bounds.chain([self.last_own]).map(distance).collect()
    }

    /// Decodes the output of [`RevisionWriters::to_numbers`], which the mirror stored at revision `stored_at`.
    pub(super) fn from_numbers(numbers: &[i64], stored_at: i64) -> Option<RevisionWriters> {
        let mut bound = 0_i64;
        let bounds = numbers.iter().map(|distance| {
            bound = bound.checked_add(*distance).filter(|_| *distance >= 0)?;
            Some(bound)
        });
        let bounds: Vec<i64> = bounds.collect::<Option<_>>()?;
        let ([[first, last], others @ ..], [last_own]) = bounds.as_chunks::<2>() else {
            return None;
        };
        let mut writers = RevisionWriters {
            unrecorded: (*first, *last),
            others: others.iter().map(|[after, last]| (*after, *last)).collect(),
            last_own: *last_own,
        };
        writers.add_own(stored_at);
        (*last_own < stored_at).then_some(writers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn mirror_never_attributes_a_revision_in_use_to_the_wrong_writer(
            revisions in prop::collection::vec(any::<(bool, bool)>(), 0..3000),
            shrink_every in 1..4000_i64,
        ) {
            let mut writers = RevisionWriters::starting_at(1);
            let mut in_use = BTreeSet::new();
            for (revision, (is_own, is_used)) in (2..).zip(&revisions) {
                in_use.extend(is_used.then_some(revision));
                if *is_own {
                    let stored = writers.to_numbers();
                    writers.add_own(revision);
                    prop_assert_eq!(&RevisionWriters::from_numbers(&stored, revision).unwrap(), &writers);
                }
                if revision % shrink_every == 0 {
                    writers.shrink(&in_use, revision - 5);
                }
            }
            prop_assert!(writers.intervals() <= INTERVALS_MAX);
            for (revision, (is_own, _)) in (2..).zip(&revisions).filter(|(_, (_, is_used))| *is_used) {
                match writers.of(revision) {
                    Writer::Unrecorded => prop_assert!(revisions.len() > 2 * INTERVALS_MAX),
                    writer => prop_assert_eq!(writer == Writer::Mirror, *is_own),
                }
            }
        }
    }

    #[test]
    fn mirror_rejects_invalid_records_of_writers() {
        for numbers in [&[][..], &[1, 1], &[1, -1, 1], &[1, i64::MAX, 1], &[1, 0, 8]] {
            assert_eq!(RevisionWriters::from_numbers(numbers, 9), None);
        }
    }
}
