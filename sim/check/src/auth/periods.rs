//! Sets of moments in a history. Moment `n` lies just before event `n`, so a call takes effect at one of the moments
//! `sent..=returned`.

use gatehouse_judge::linearizability::{Interval, NEVER};
use std::ops::Range;

/// Sorted ranges of moments that neither overlap nor touch.
#[derive(Clone, Default)]
pub(super) struct Periods(Vec<Range<usize>>);

impl FromIterator<Range<usize>> for Periods {
    fn from_iter<I: IntoIterator<Item = Range<usize>>>(ranges: I) -> Periods {
        let mut ranges = Vec::from_iter(ranges.into_iter().filter(|range| !range.is_empty()));
        ranges.sort_by_key(|range| range.start);
        ranges.dedup_by(|next, kept| {
            let touches = next.start <= kept.end;
            if touches {
                kept.end = kept.end.max(next.end);
            }
            touches
        });
        Periods(ranges)
    }
}

impl Periods {
    pub(super) fn until(last: usize) -> Periods {
        std::iter::once(0..last + 1).collect()
    }

    pub(super) fn into_ranges(self) -> Vec<Range<usize>> {
        self.0
    }

    pub(super) fn complement(&self) -> Periods {
        let starts = [0].into_iter().chain(self.0.iter().map(|range| range.end));
        let ends = self.0.iter().map(|range| range.start).chain([NEVER + 1]);
        starts.zip(ends).map(|(start, end)| start..end).collect()
    }

    pub(super) fn intersection(&self, other: &Periods) -> Periods {
        if self.0.len() > other.0.len() {
            return other.intersection(self);
        }
        let parts = self.0.iter().flat_map(|range| {
            let later = other.0[other.0.partition_point(|it| it.end <= range.start)..].iter();
            let overlapping = later.take_while(|it| it.start < range.end);
            overlapping.map(|it| it.start.max(range.start)..it.end.min(range.end))
        });
        Periods(parts.collect())
    }

    /// Returns the last moment of the set that is not after `moment`.
    pub(super) fn last_until(&self, moment: usize) -> Option<usize> {
        Some(moment.min(self.last_begun(moment)?.end - 1))
    }

    /// Returns the first moment after the last period that has begun at `moment`.
    pub(super) fn last_end(&self, moment: usize) -> Option<usize> {
        Some(self.last_begun(moment)?.end)
    }

    /// Returns the start of the period that contains all of `interval`.
    pub(super) fn covers_since(&self, interval: Interval) -> Option<usize> {
        let range = self.last_begun(interval.sent)?;
        (interval.returned < range.end).then_some(range.start)
    }

    /// Returns the start of the gap that contains all of `interval`.
    pub(super) fn excludes_since(&self, interval: Interval) -> Option<usize> {
        let start = self.last_begun(interval.returned).map_or(0, |it| it.end);
        (start <= interval.sent).then_some(start)
    }

    fn last_begun(&self, moment: usize) -> Option<&Range<usize>> {
        self.0[..self.0.partition_point(|range| range.start <= moment)].last()
    }
}
