//! Prunes the linearization search with a bipartite matching. Reads of a key can imply writes whose responses were
//! lost, and some revisions have no known writer. Each such write needs its own revision, and each such revision needs
//! a write.

use super::{InferredKeyFacts, ObservedKeyReadsAndWrites};
use crate::model::Keyspace;
use crate::record::ReturnedKeyValue;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Bound;

/// Number of writes after which the matching gives up and prunes nothing. A corrupt response can imply any number.
const MATCHED_WRITES_MAX: usize = 4096;

/// An interval of revisions, and the number of times that unanswered calls must have written one key during that
/// interval. The interval starts just after revision `low` and ends with revision `high`.
#[derive(Clone, Copy, Debug)]
struct RevisionRangeWithWriteCount {
    low: i64,
    high: i64,
    writes: RequiredIndeterminateWriteCount,
}

/// Number of writes to one key, within an interval of revisions, that must have come from unanswered calls. A call is
/// unanswered if its client received no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RequiredIndeterminateWriteCount {
    /// Unanswered calls made exactly this many puts. The number follows from the versions of the key that reads
    /// returned.
    Exactly(i64),
    /// Unanswered calls wrote the key at least once in the interval. The reads show that the key was deleted, and no
    /// answered call deleted it.
    AtLeastOne,
    /// Unanswered calls may have written the key any number of times in the interval. No read reveals the number,
    /// because the key was deleted afterwards or was never read again.
    Any,
}

impl RequiredIndeterminateWriteCount {
    fn at_least(self) -> i64 {
        match self {
            RequiredIndeterminateWriteCount::Exactly(count) => count,
            RequiredIndeterminateWriteCount::AtLeastOne => 1,
            RequiredIndeterminateWriteCount::Any => 0,
        }
    }
}

impl ObservedKeyReadsAndWrites<'_> {
    /// Returns whether an answered call may have deleted this key after revision `first` and no later than revision
    /// `last`.
    fn is_deleted(&self, first: i64, last: i64) -> bool {
        first < last
            && self
                .deletes
                .range((Bound::Excluded(first), Bound::Included(last)))
                .next()
                .is_some()
    }

    /// Returns how many puts of this key are known to have happened after revision `first` and no later than revision
    /// `last`.
    fn puts_between(&self, first: i64, last: i64) -> i64 {
        if first >= last {
            return 0;
        }
        let range = (Bound::Excluded(first), Bound::Included(last));
        i64::try_from(self.puts.range(range).count()).unwrap_or(i64::MAX)
    }
}

/// Number of future revisions for which the search checks that some call can have created them. If no response shows
/// which call created a revision, the write of an unanswered call must account for it.
const LOOKAHEAD_REVISIONS: i64 = 300;

impl InferredKeyFacts<'_> {
    /// Returns whether unanswered calls can account for the rest of the history, starting from the keyspace state
    /// `keys`.
    ///
    /// Later reads reveal writes that no answered call made. Likewise, some later revisions were created by no known
    /// call. The check succeeds if these writes and these revisions can be paired one to one.
    pub(in crate::search) fn can_match(&self, keys: &Keyspace) -> bool {
        if self.has_multi_key_writes {
            return true;
        }
        let from = keys.revision();
        let mut intervals = Vec::new();
        for (name, observations) in &self.keys {
            if !self.split_into_intervals(observations, keys.pair(name), from, &mut intervals) {
                return false;
            }
        }
        intervals.sort_unstable_by_key(|interval| interval.low);
        // If each side can be fully matched, both can be at once (Mendelsohn and Dulmage), so the sides are checked
        // separately.
        self.all_writes_get_revisions(from, &intervals)
            && self.all_revisions_get_writes(from, &intervals)
    }

    /// Works out how many times unanswered calls must have written one key after revision `from`. `observations` holds
    /// the reads of that key, and `pair` is the key's state at revision `from`.
    ///
    /// The reads divide the later revisions into intervals. Each interval is appended to `to`, together with the number
    /// of unanswered writes that must lie in it. Returns `false` if no sequence of writes can explain the reads.
    fn split_into_intervals(
        &self,
        observations: &ObservedKeyReadsAndWrites<'_>,
        pair: Option<&ReturnedKeyValue>,
        from: i64,
        to: &mut Vec<RevisionRangeWithWriteCount>,
    ) -> bool {
        let mut push = |low: i64, high: i64, writes: RequiredIndeterminateWriteCount| {
            if high > low {
                to.push(RevisionRangeWithWriteCount { low, high, writes });
            }
        };
        let (mut last, mut low) = (pair, from);
        for (at, seen) in observations
            .seen
            .range(from..from.saturating_add(LOOKAHEAD_REVISIONS))
        {
            // A pair that existed before must have been deleted within the interval.
            let deletions = |low: i64, high: i64| match last {
                Some(_) if !observations.is_deleted(low, high) => {
                    RequiredIndeterminateWriteCount::AtLeastOne
                }
                _ => RequiredIndeterminateWriteCount::Any,
            };
            match (last, seen) {
                (_, None) => push(low, *at, deletions(low, *at)),
                (Some(last), Some(seen)) if last.create_revision == seen.create_revision => {
                    // The key was not written between the observed pair's mod revision and the observation.
                    let missing = self.missing_puts(observations, last, seen);
                    if missing < 0 || seen.mod_revision < last.mod_revision {
                        return false;
                    }
                    push(
                        low,
                        seen.mod_revision,
                        RequiredIndeterminateWriteCount::Exactly(missing),
                    );
                }
                (_, Some(seen)) => {
                    let created = seen.create_revision;
                    if created <= low {
                        return false; // The pair would have had to be created earlier.
                    }
                    // One transaction can delete the key and create it again.
                    push(low, created.saturating_sub(1), deletions(low, created));
                    let is_attributed = self.writers.contains_key(&created);
                    push(
                        created.saturating_sub(1),
                        created,
                        RequiredIndeterminateWriteCount::Exactly(i64::from(!is_attributed)),
                    );
                    let puts = observations.puts_between(created, seen.mod_revision);
                    let missing = seen.version.saturating_sub(1).saturating_sub(puts);
                    if missing < 0 {
                        return false;
                    }
                    push(
                        created,
                        seen.mod_revision,
                        RequiredIndeterminateWriteCount::Exactly(missing),
                    );
                }
            }
            (last, low) = (*seen, (*at).max(low));
        }
        push(low, i64::MAX, RequiredIndeterminateWriteCount::Any);
        true
    }

    /// Returns whether every write that `intervals` requires can be given a revision of its own, inside its interval.
    /// Only revisions after `from` that no known call created are available.
    ///
    /// Each revision is given to the interval that ends soonest. This greedy choice is optimal, and is known as
    /// Jackson's rule.
    fn all_writes_get_revisions(
        &self,
        from: i64,
        intervals: &[RevisionRangeWithWriteCount],
    ) -> bool {
        let needed = |interval: &&RevisionRangeWithWriteCount| interval.writes.at_least() > 0;
        let mut waiting = intervals.iter().filter(needed).peekable();
        let mut open: BinaryHeap<Reverse<(i64, i64)>> = BinaryHeap::new();
        let mut slot = from;
        for _ in 0..MATCHED_WRITES_MAX {
            if open.is_empty() {
                let Some(next) = waiting.peek() else {
                    return true;
                };
                slot = slot.max(next.low);
            }
            slot = self.next_unattributed(slot);
            while let Some(interval) = waiting.next_if(|interval| interval.low < slot) {
                open.push(Reverse((interval.high, interval.writes.at_least())));
            }
            let Some(Reverse((high, count))) = open.pop() else {
                continue;
            };
            if high < slot {
                return false;
            }
            if count > 1 {
                open.push(Reverse((high, count - 1)));
            }
        }
        true
    }

    /// Returns the first unattributed revision after `revision`. A revision is unattributed if the responses do not
    /// show which call created it.
    fn next_unattributed(&self, revision: i64) -> i64 {
        let mut next = revision.saturating_add(1);
        let from = self.writes.partition_point(|made| *made < next);
        for made in &self.writes[from..] {
            if *made != next {
                break;
            }
            next = next.saturating_add(1);
        }
        next
    }

    /// Returns whether each unattributed revision after `from` can have been created by an unanswered call. A revision
    /// is unattributed if no response shows which call created it.
    ///
    /// `intervals` says how many writes of unanswered calls can lie in each range of revisions. The check stops at the
    /// last attributed revision, or after [`LOOKAHEAD_REVISIONS`] revisions.
    fn all_revisions_get_writes(
        &self,
        from: i64,
        intervals: &[RevisionRangeWithWriteCount],
    ) -> bool {
        let last = self.writes.last().copied().unwrap_or(from);
        let last = last.min(from.saturating_add(LOOKAHEAD_REVISIONS));
        let mut waiting = intervals.iter().peekable();
        let mut open: BinaryHeap<Reverse<(i64, i64)>> = BinaryHeap::new();
        let mut any_until = from;
        let mut slot = from;
        loop {
            slot = self.next_unattributed(slot);
            if slot > last {
                return true;
            }
            while let Some(interval) = waiting.next_if(|interval| interval.low < slot) {
                match interval.writes {
                    RequiredIndeterminateWriteCount::Exactly(count) if count > 0 => {
                        open.push(Reverse((interval.high, count)));
                    }
                    RequiredIndeterminateWriteCount::Exactly(_) => {}
                    RequiredIndeterminateWriteCount::Any
                    | RequiredIndeterminateWriteCount::AtLeastOne => {
                        any_until = any_until.max(interval.high);
                    }
                }
            }
            // An interval that allows any number of writes covers the revision. Otherwise, use the write with the
            // earliest deadline.
            if slot <= any_until {
                continue;
            }
            loop {
                let Some(Reverse((high, count))) = open.pop() else {
                    return false;
                };
                if high < slot {
                    continue;
                }
                if count > 1 {
                    open.push(Reverse((high, count - 1)));
                }
                break;
            }
        }
    }
}
