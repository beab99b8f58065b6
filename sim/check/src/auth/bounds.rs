//! Bounds the moments at which a condition holds, from the intervals of the writes alone and without a search.

use super::periods::{Moments, Periods};
use gatehouse_judge::linearizability::{Condition, Interval, NEVER};
use gatehouse_judge::text::Text;
use std::collections::BTreeMap;
use std::rc::Rc;

/// The time at which a change with an unknown outcome may take effect.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum UnknownChanges {
    AtAnyTime,
    /// Never after an opposite change that was sent later and acknowledged.
    InOrder,
}

/// Number of periods that take about as long to list as one call takes to look up.
const PERIODS_PER_LOOKUP: usize = 16;

#[derive(Clone)]
pub(super) struct Bounds {
    /// The condition is false outside these periods, in every order of the calls.
    pub(super) possible: Moments,
    /// The condition is true in these periods, in every order of the calls.
    pub(super) certain: Moments,
}

impl Bounds {
    pub(super) fn and(&self, other: &Bounds) -> Bounds {
        let both = |one: &Moments, other: &Moments| {
            Moments::Intersection([one.clone(), other.clone()].into())
        };
        Bounds {
            possible: both(&self.possible, &other.possible),
            certain: both(&self.certain, &other.certain),
        }
    }
}

/// The possible and the certain periods of each value of each variable that is written.
#[derive(Default)]
pub(super) struct ValueBounds(BTreeMap<usize, BTreeMap<Text, [Rc<Periods>; 2]>>);

impl ValueBounds {
    pub(super) fn add(
        &mut self,
        variable: usize,
        mut writes: Vec<(Interval, Text)>,
        unknown: UnknownChanges,
    ) {
        writes.sort_by_key(|(interval, _)| interval.sent);
        // The earliest response to each write or to a later one.
        let mut responses = vec![NEVER; writes.len() + 1];
        for (at, (interval, _)) in writes.iter().enumerate().rev() {
            responses[at] = responses[at + 1].min(interval.returned);
        }
        let initial = Periods::until(responses[0]).into_ranges();
        let mut lifetimes = BTreeMap::from([(Text::default(), initial)]);
        // The next acknowledged write, and the next acknowledged one whose value differs from that one's.
        let mut acknowledged = [writes.len(); 2];
        for (at, (interval, value)) in writes.iter().enumerate().rev() {
            let is_repeated = writes.get(acknowledged[0]).is_some_and(|it| it.1 == *value);
            let opposite = acknowledged[usize::from(is_repeated)];
            let mut next = writes.partition_point(|(other, _)| !interval.precedes(*other));
            if interval.returned != NEVER {
                acknowledged = [at, opposite];
            } else if unknown == UnknownChanges::InOrder {
                next = opposite;
            }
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
            (value, [possible, certain].map(Rc::new))
        });
        self.0.insert(variable, bounds.collect());
    }

    /// Returns the bounds of `condition`, in the form that is fastest for looking up this number of `calls`.
    pub(super) fn of(&self, condition: &Condition, calls: usize) -> Bounds {
        let (is_listed, always) = (
            self.is_worth_listing(condition, calls),
            Periods::until(NEVER),
        );
        let [possible, certain] = [false, true].map(|is_certain| match is_listed {
            true => self.periods(condition, is_certain, &always).into(),
            false => self.moments(condition, is_certain),
        });
        Bounds { possible, certain }
    }

    /// Whether listing the periods of `condition` costs no more than looking up each of its variables for each call.
    pub(super) fn is_worth_listing(&self, condition: &Condition, calls: usize) -> bool {
        let (mut variables, mut periods, mut stack) = (0, 0, vec![condition]);
        while let Some(condition) = stack.pop() {
            match condition {
                Condition::Equals(variable, value) => {
                    variables += 1;
                    periods += self.of_value(*variable, value, false).count();
                }
                Condition::Not(inner) => stack.push(inner),
                Condition::All(parts) | Condition::Any(parts) => stack.extend(parts.iter()),
            }
        }
        periods <= PERIODS_PER_LOOKUP * variables * calls
    }

    fn of_value(&self, variable: usize, value: &Text, is_certain: bool) -> Rc<Periods> {
        match self.0.get(&variable).map(|values| values.get(value)) {
            None if value.is_empty() => Rc::new(Periods::until(NEVER)),
            None | Some(None) => Rc::default(),
            Some(Some(periods)) => periods[usize::from(is_certain)].clone(),
        }
    }

    fn moments(&self, condition: &Condition, is_certain: bool) -> Moments {
        let of = |part| self.moments(part, is_certain);
        match condition {
            Condition::Equals(variable, value) => {
                Moments::Listed(self.of_value(*variable, value, is_certain))
            }
            Condition::Not(inner) => self.moments(inner, !is_certain).complement(),
            Condition::All(parts) => Moments::Intersection(parts.iter().map(of).collect()),
            Condition::Any(parts) => {
                Moments::Intersection(parts.iter().map(|it| of(it).complement()).collect())
                    .complement()
            }
        }
    }

    pub(super) fn periods(
        &self,
        condition: &Condition,
        is_certain: bool,
        within: &Periods,
    ) -> Periods {
        match condition {
            Condition::Equals(variable, value) => self
                .of_value(*variable, value, is_certain)
                .intersection(within),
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
