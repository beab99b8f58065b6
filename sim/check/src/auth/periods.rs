//! Sets of moments in a history. Moment `n` lies just before event `n`, so a call takes effect at one of the moments
//! `sent..=returned`.

use gatehouse_judge::linearizability::{Interval, NEVER};
use std::ops::Range;
use std::rc::Rc;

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

    pub(super) fn count(&self) -> usize {
        self.0.len()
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

    fn nearest(&self, is_member: bool, from: usize, direction: Direction) -> Option<usize> {
        let (earlier, rest) = self.0.split_at(self.0.partition_point(|it| it.end <= from));
        let current = rest.first().filter(|it| it.start <= from);
        match (current, is_member, direction) {
            (Some(_), true, _) | (None, false, _) => Some(from),
            (Some(range), false, Direction::Back) => range.start.checked_sub(1),
            (Some(range), false, Direction::Forward) => Some(range.end).filter(|it| *it <= NEVER),
            (None, true, Direction::Back) => Some(earlier.last()?.end - 1),
            (None, true, Direction::Forward) => Some(rest.first()?.start),
        }
    }
}

/// A set of moments that is computed only around those that are queried. Many callers can depend on one rule that changes
/// often, and listing its periods for each of them would take quadratic time.
#[derive(Clone)]
pub(super) enum Moments {
    Listed(Rc<Periods>),
    Complement(Rc<Moments>),
    Intersection(Rc<[Moments]>),
}

#[derive(Clone, Copy)]
enum Direction {
    Back,
    Forward,
}

impl From<Periods> for Moments {
    fn from(periods: Periods) -> Moments {
        Moments::Listed(Rc::new(periods))
    }
}

impl Moments {
    pub(super) fn all() -> Moments {
        Periods::until(NEVER).into()
    }

    pub(super) fn complement(&self) -> Moments {
        Moments::Complement(Rc::new(self.clone()))
    }

    /// Returns the last moment of the set that is not after `moment`.
    pub(super) fn last_until(&self, moment: usize) -> Option<usize> {
        self.nearest(true, moment, Direction::Back)
    }

    /// Returns the first moment after the last period that has begun at `moment`, if that period ends.
    pub(super) fn last_end(&self, moment: usize) -> Option<usize> {
        self.nearest(false, self.last_until(moment)?, Direction::Forward)
    }

    /// Returns the start of the period that contains all of `interval`.
    pub(super) fn covers_since(&self, interval: Interval) -> Option<usize> {
        self.unchanged_since(true, interval)
    }

    /// Returns the start of the gap that contains all of `interval`.
    pub(super) fn excludes_since(&self, interval: Interval) -> Option<usize> {
        self.unchanged_since(false, interval)
    }

    fn unchanged_since(&self, is_member: bool, interval: Interval) -> Option<usize> {
        let other = self.nearest(!is_member, interval.returned, Direction::Back);
        Some(other.map_or(0, |it| it + 1)).filter(|start| *start <= interval.sent)
    }

    /// Returns the moment nearest to `from` that is in the set, or that is not.
    fn nearest(&self, is_member: bool, mut from: usize, direction: Direction) -> Option<usize> {
        match self {
            Moments::Listed(periods) => periods.nearest(is_member, from, direction),
            Moments::Complement(inner) => inner.nearest(!is_member, from, direction),
            Moments::Intersection(parts) if is_member => loop {
                let mut parts = parts.iter();
                let next = parts.try_fold(from, |at, it| it.nearest(true, at, direction))?;
                if std::mem::replace(&mut from, next) == next {
                    return Some(next);
                }
            },
            Moments::Intersection(parts) => parts
                .iter()
                .filter_map(|it| it.nearest(false, from, direction))
                .min_by_key(|it| it.abs_diff(from)),
        }
    }
}
