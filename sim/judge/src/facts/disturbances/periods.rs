//! Sets of time intervals.

/// Closed intervals of virtual time, in microseconds. They are sorted and do not overlap.
#[derive(Clone, Debug, Default)]
pub(crate) struct Periods(Vec<(u64, u64)>);

impl FromIterator<(u64, u64)> for Periods {
    fn from_iter<T: IntoIterator<Item = (u64, u64)>>(intervals: T) -> Periods {
        let mut merged =
            Vec::from_iter(intervals.into_iter().map(|(from, to)| (from, to.max(from))));
        merged.sort_unstable();
        merged.dedup_by(|(from, to), (_, last)| {
            let touches = from <= last;
            *last = if touches { *to.max(last) } else { *last };
            touches
        });
        Periods(merged)
    }
}

impl Periods {
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, u64)> {
        self.0.iter().copied()
    }

    /// Returns the intervals that end at `at_us` or later.
    fn ending_after(&self, at_us: u64) -> &[(u64, u64)] {
        &self.0[self.0.partition_point(|(_, to)| *to < at_us)..]
    }

    pub(crate) fn overlaps(&self, from_us: u64, to_us: u64) -> bool {
        let next = self.ending_after(from_us).first();
        next.is_some_and(|(from, _)| *from <= to_us)
    }

    /// Returns the latest time up to `at_us` that lies in an interval, or 0.
    pub(crate) fn last_until(&self, at_us: u64) -> u64 {
        let begun = self.0.partition_point(|(from, _)| *from <= at_us);
        self.0[..begun].last().map_or(0, |(_, to)| at_us.min(*to))
    }

    /// Returns the end of the first period from `from_us` on that overlaps no interval. `end_of` gives a period's end.
    pub(crate) fn first_gap(&self, mut from_us: u64, end_of: impl Fn(u64) -> u64) -> u64 {
        for (from, to) in self.ending_after(from_us) {
            if end_of(from_us) < *from {
                break;
            }
            from_us = *to;
        }
        end_of(from_us)
    }

    /// Returns the time at which `length_us` outside the intervals have passed since `from_us`.
    pub(crate) fn skip(&self, from_us: u64, length_us: u64) -> u64 {
        let mut end_us = from_us.saturating_add(length_us);
        for (from, to) in self.ending_after(from_us) {
            if *from > end_us {
                break;
            }
            end_us = end_us.saturating_add(to - from_us.max(*from));
        }
        end_us
    }
}
