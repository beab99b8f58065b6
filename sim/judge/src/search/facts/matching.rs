//! Checks that the unobserved writes can be matched to the revisions that no known call created, given the observations
//! of each key.

use super::{Facts, Known};
use crate::model::Keyspace;
use crate::record::Pair;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Bound;

/// The revisions after `low`, up to and including `high`, with the unobserved writes to one key among them.
#[derive(Clone, Copy, Debug)]
struct Stretch {
    low: i64,
    high: i64,
    unknown: Unknown,
}

/// Number of unobserved writes to a key within an interval of revisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Unknown {
    /// Exactly this many puts, as the key's versions show.
    Exactly(i64),
    /// At least a deletion, possibly with further writes.
    AtLeastOne,
    /// Any number of writes, because their results were deleted or never observed.
    Any,
}

impl Unknown {
    fn at_least(self) -> i64 {
        match self {
            Unknown::Exactly(count) => count,
            Unknown::AtLeastOne => 1,
            Unknown::Any => 0,
        }
    }
}

impl Known<'_> {
    /// Returns whether a known call may have deleted the key after revision `first`, up to and including `last`.
    fn is_deleted(&self, first: i64, last: i64) -> bool {
        first < last
            && self
                .deletes
                .range((Bound::Excluded(first), Bound::Included(last)))
                .next()
                .is_some()
    }

    /// Counts the puts of the key by known calls after revision `first`, up to and including `last`.
    fn puts_between(&self, first: i64, last: i64) -> i64 {
        if first >= last {
            return 0;
        }
        let range = (Bound::Excluded(first), Bound::Included(last));
        i64::try_from(self.puts.range(range).count()).unwrap_or(i64::MAX)
    }
}

/// Number of revisions ahead of the current one for which writes are matched.
const AHEAD: i64 = 300;

impl Facts<'_> {
    /// Returns whether the unobserved writes can be matched one-to-one to the revisions that no known call created.
    pub(in crate::search) fn can_match(&self, keys: &Keyspace) -> bool {
        if self.is_blurred {
            return true;
        }
        let from = keys.revision();
        let mut stretches = Vec::new();
        for (name, known) in &self.keys {
            if !self.cut(known, keys.pair(name), from, &mut stretches) {
                return false;
            }
        }
        stretches.sort_unstable_by_key(|stretch| stretch.low);
        // If each side can be fully matched, both can be at once (Mendelsohn and Dulmage), so the sides are checked
        // separately.
        self.have_revisions(from, &stretches) && self.have_writes(from, &stretches)
    }

    /// Splits a key's observations after revision `from` into intervals with their unobserved writes, and appends these
    /// to `to`. Returns whether the key can reach all of its observed states.
    fn cut(
        &self,
        known: &Known<'_>,
        pair: Option<&Pair>,
        from: i64,
        to: &mut Vec<Stretch>,
    ) -> bool {
        let mut push = |low: i64, high: i64, unknown: Unknown| {
            if high > low {
                to.push(Stretch { low, high, unknown });
            }
        };
        let (mut last, mut low) = (pair, from);
        for (at, seen) in known.seen.range(from..from.saturating_add(AHEAD)) {
            // A pair that existed before must have been deleted within the interval.
            let goes = |low: i64, high: i64| match last {
                Some(_) if !known.is_deleted(low, high) => Unknown::AtLeastOne,
                _ => Unknown::Any,
            };
            match (last, seen) {
                (_, None) => push(low, *at, goes(low, *at)),
                (Some(last), Some(seen)) if last.create_revision == seen.create_revision => {
                    // The key was not written between the observed pair's mod revision and the observation.
                    let missing = self.missing(known, last, seen);
                    if missing < 0 || seen.mod_revision < last.mod_revision {
                        return false;
                    }
                    push(low, seen.mod_revision, Unknown::Exactly(missing));
                }
                (_, Some(seen)) => {
                    let born = seen.create_revision;
                    if born <= low {
                        return false; // The pair would have had to be created earlier.
                    }
                    push(
                        low,
                        born.saturating_sub(1),
                        goes(low, born.saturating_sub(1)),
                    );
                    let is_made = self.writers.contains_key(&born);
                    push(
                        born.saturating_sub(1),
                        born,
                        Unknown::Exactly(i64::from(!is_made)),
                    );
                    let puts = known.puts_between(born, seen.mod_revision);
                    let missing = seen.version.saturating_sub(1).saturating_sub(puts);
                    if missing < 0 {
                        return false;
                    }
                    push(born, seen.mod_revision, Unknown::Exactly(missing));
                }
            }
            (last, low) = (*seen, (*at).max(low));
        }
        push(low, i64::MAX, Unknown::Any);
        true
    }

    /// Returns whether every necessary write can get its own revision. Assigning by earliest deadline first is optimal
    /// (Jackson's rule).
    fn have_revisions(&self, from: i64, stretches: &[Stretch]) -> bool {
        let needed = |stretch: &&Stretch| stretch.unknown.at_least() > 0;
        let mut waiting = stretches.iter().filter(needed).peekable();
        let mut open: BinaryHeap<Reverse<(i64, i64)>> = BinaryHeap::new();
        let mut slot = from;
        loop {
            if open.is_empty() {
                let Some(next) = waiting.peek() else {
                    return true;
                };
                slot = slot.max(next.low);
            }
            slot = self.unmade_after(slot);
            while let Some(stretch) = waiting.next_if(|stretch| stretch.low < slot) {
                open.push(Reverse((stretch.high, stretch.unknown.at_least())));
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
    }

    /// Returns the first revision after `revision` that no known call created.
    fn unmade_after(&self, revision: i64) -> i64 {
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

    /// Returns whether every revision that no known call created, up to the last known one, can be assigned to an
    /// unobserved write.
    fn have_writes(&self, from: i64, stretches: &[Stretch]) -> bool {
        let last = self.writes.last().copied().unwrap_or(from);
        let last = last.min(from.saturating_add(AHEAD));
        let mut waiting = stretches.iter().peekable();
        let mut open: BinaryHeap<Reverse<(i64, i64)>> = BinaryHeap::new();
        let mut any_until = from;
        let mut slot = from;
        loop {
            slot = self.unmade_after(slot);
            if slot > last {
                return true;
            }
            while let Some(stretch) = waiting.next_if(|stretch| stretch.low < slot) {
                match stretch.unknown {
                    Unknown::Exactly(count) if count > 0 => {
                        open.push(Reverse((stretch.high, count)));
                    }
                    Unknown::Exactly(_) => {}
                    Unknown::Any | Unknown::AtLeastOne => {
                        any_until = any_until.max(stretch.high);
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
