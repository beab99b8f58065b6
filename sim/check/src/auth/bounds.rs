//! Bounds the moments at which a condition holds, from the intervals of the writes alone and without a search.

use super::periods::Periods;
use gatehouse_judge::linearizability::{Condition, Interval, NEVER};
use gatehouse_judge::text::Text;
use std::collections::BTreeMap;

pub(super) struct Bounds {
    /// The condition is false outside these periods, in every order of the calls.
    pub(super) possible: Periods,
    /// The condition is true in these periods, in every order of the calls.
    pub(super) certain: Periods,
}

impl Bounds {
    pub(super) fn and(&self, other: &Bounds) -> Bounds {
        Bounds {
            possible: self.possible.intersection(&other.possible),
            certain: self.certain.intersection(&other.certain),
        }
    }
}

/// The bounds of each value of each variable that is written.
#[derive(Default)]
pub(super) struct ValueBounds(BTreeMap<usize, Vec<(Text, Bounds)>>);

impl ValueBounds {
    pub(super) fn add(&mut self, variable: usize, mut writes: Vec<(Interval, Text)>) {
        writes.sort_by_key(|(interval, _)| interval.sent);
        // The earliest response to each write or to a later one.
        let mut responses = vec![NEVER; writes.len() + 1];
        for (at, (interval, _)) in writes.iter().enumerate().rev() {
            responses[at] = responses[at + 1].min(interval.returned);
        }
        let initial = Periods::until(responses[0]).into_ranges();
        let mut lifetimes = BTreeMap::from([(Text::default(), initial)]);
        for (interval, value) in &writes {
            let next = writes.partition_point(|(other, _)| !interval.precedes(*other));
            let ranges = lifetimes.entry(value.clone()).or_default();
            ranges.push(interval.sent..responses[next] + 1);
        }
        let values = lifetimes.into_iter();
        let values = Vec::from_iter(values.map(|(value, it)| (value, Periods::from_iter(it))));
        let mut all = Vec::from_iter(values.iter().flat_map(|(_, it)| it.clone().into_ranges()));
        all.sort_by_key(|range| range.start);
        let overlaps = all.iter().scan(0, |reached, range| {
            let overlap = range.start..range.end.min(*reached);
            *reached = range.end.max(*reached);
            Some(overlap)
        });
        let unambiguous = Periods::from_iter(overlaps).complement();
        let bounds = values.into_iter().map(|(value, possible)| {
            let certain = possible.intersection(&unambiguous);
            (value, Bounds { possible, certain })
        });
        self.0.insert(variable, bounds.collect());
    }

    /// Returns the bounds of `condition`. They say nothing about the moments after `last`.
    pub(super) fn of(&self, condition: &Condition, last: usize) -> Bounds {
        let within = Periods::until(last);
        let [possible, certain] =
            [false, true].map(|is_certain| self.periods(condition, is_certain, &within));
        Bounds { possible, certain }
    }

    fn periods(&self, condition: &Condition, is_certain: bool, within: &Periods) -> Periods {
        match condition {
            Condition::Equals(variable, value) => match self.0.get(variable) {
                None if value.is_empty() => within.clone(),
                None => Periods::default(),
                Some(values) => match values.binary_search_by_key(&value, |(value, _)| value) {
                    Ok(at) if is_certain => values[at].1.certain.intersection(within),
                    Ok(at) => values[at].1.possible.intersection(within),
                    Err(_) => Periods::default(),
                },
            },
            Condition::Not(inner) => {
                within.intersection(&self.periods(inner, !is_certain, within).complement())
            }
            Condition::All(parts) => parts.iter().fold(within.clone(), |within, part| {
                self.periods(part, is_certain, &within)
            }),
            Condition::Any(parts) => parts
                .iter()
                .flat_map(|part| self.periods(part, is_certain, within).into_ranges())
                .collect(),
        }
    }
}
