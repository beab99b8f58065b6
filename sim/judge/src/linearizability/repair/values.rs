//! Evaluates conditions in the current order, and finds the edges that could make a false condition true.
//!
//! The minimiser *ignores* calls. An ignored call has no condition, and its writes can satisfy a condition but never
//! falsify one.

use super::super::history::{Interval, NEVER};
use super::constraint::{Condition, Constraint};
use super::order::{Edge, Order, Place};
use crate::text::Text;
use std::collections::{BTreeMap, BTreeSet};

/// The calls of a history, with their writes indexed by variable.
pub(super) struct IndexedCalls<'c> {
    pub(super) intervals: Vec<Interval>,
    pub(super) constraints: &'c [Constraint],
    /// The answered writes in the order of sending, each with the latest response to it or to an earlier one.
    answered: Vec<Vec<(usize, &'c Text, usize)>>,
    unknown: Vec<Vec<(usize, &'c Text)>>,
}

impl<'c> IndexedCalls<'c> {
    pub(super) fn new(
        intervals: Vec<Interval>,
        constraints: &'c [Constraint],
        variables: usize,
    ) -> Self {
        let mut by_sending = Vec::from_iter(0..intervals.len());
        by_sending.sort_by_key(|call| intervals[*call].sent);
        let (answered, unknown) = (vec![Vec::new(); variables], vec![Vec::new(); variables]);
        let mut calls = IndexedCalls {
            intervals,
            constraints,
            answered,
            unknown,
        };
        for call in by_sending {
            for (variable, value) in &constraints[call].writes {
                let answered = &mut calls.answered[*variable];
                let latest = answered.last().map_or(0, |(.., latest)| *latest);
                match calls.intervals[call].returned {
                    NEVER => calls.unknown[*variable].push((call, value)),
                    returned => answered.push((call, value, latest.max(returned))),
                }
            }
        }
        calls
    }
}

/// The ways to make a false condition true.
#[derive(Default)]
pub(super) struct Repairs {
    /// Edges that the current order violates. Every order in which the condition holds satisfies one of them.
    pub(super) edges: Vec<Edge>,
    /// The variables that have a wrong value.
    pub(super) variables: Vec<usize>,
    /// The calls whose writes rule out all other edges.
    pub(super) overwriters: Vec<usize>,
}

/// The value of each variable at each place of an order.
pub(super) struct Values<'c> {
    calls: &'c IndexedCalls<'c>,
    is_ignored: &'c [bool],
    writes: Vec<BTreeMap<Place, &'c Text>>,
    /// The places at which a condition has depended on each variable.
    readers: Vec<BTreeSet<Place>>,
    /// The calls whose repairs may use any write with an unknown outcome. The others use only recent ones.
    pub(super) unrestricted: BTreeSet<usize>,
    pub(super) steps: u64,
}

impl<'c> Values<'c> {
    pub(super) fn new(
        calls: &'c IndexedCalls<'c>,
        is_ignored: &'c [bool],
        order: &Order<'_>,
    ) -> Self {
        let placed = |writes: &Vec<(usize, &'c Text, usize)>| {
            BTreeMap::from_iter(
                writes
                    .iter()
                    .map(|(call, value, _)| (order.place(*call), *value)),
            )
        };
        Values {
            calls,
            is_ignored,
            writes: calls.answered.iter().map(placed).collect(),
            readers: vec![BTreeSet::new(); calls.answered.len()],
            unrestricted: BTreeSet::new(),
            steps: calls.intervals.len() as u64,
        }
    }

    /// Moves the writes of a call, and adds to `unchecked` the calls whose conditions may have changed.
    pub(super) fn move_call(&mut self, from: Place, to: Place, unchecked: &mut BTreeSet<Place>) {
        unchecked.insert(to);
        self.steps += 1;
        for (variable, value) in &self.calls.constraints[to.1].writes {
            self.steps += 1;
            let writes = &mut self.writes[*variable];
            writes.remove(&from);
            for start in [from, to] {
                let mut later = writes.range(start..).map(|(place, _)| *place);
                let end = later.find(|(_, call)| !self.is_ignored[*call]);
                let affected = start..=end.unwrap_or((u64::MAX, 0));
                unchecked.extend(self.readers[*variable].extract_if(affected, |_| true));
            }
            writes.insert(to, value);
        }
    }

    /// Returns whether `condition` holds at `place`. If it does, `move_call` reports when that may have changed.
    pub(super) fn check(&mut self, condition: &Condition, place: Place) -> bool {
        let mut used = Vec::new();
        let holds = self.evaluates_to(condition, true, place, &mut used);
        for variable in used {
            self.readers[variable].insert(place);
        }
        holds
    }

    /// Returns whether `condition` has the result `wanted`, and if so adds the variables that show it to `used`.
    fn evaluates_to(
        &mut self,
        condition: &Condition,
        wanted: bool,
        place: Place,
        used: &mut Vec<usize>,
    ) -> bool {
        let length = used.len();
        let holds = match condition {
            Condition::Not(inner) => self.evaluates_to(inner, !wanted, place, used),
            Condition::All(parts) | Condition::Any(parts) => {
                let holds = |part| self.evaluates_to(part, wanted, place, used);
                if wanted == matches!(condition, Condition::All(_)) {
                    parts.iter().all(holds)
                } else {
                    parts.iter().any(holds)
                }
            }
            Condition::Equals(variable, expected) => {
                used.push(*variable);
                let fits = |value: &Text| (value == expected) == wanted;
                let mut earlier = self.writes[*variable]
                    .range(..place)
                    .inspect(|_| self.steps += 1);
                let last =
                    earlier.rfind(|((_, call), value)| fits(value) || !self.is_ignored[*call]);
                self.steps += u64::from(last.is_none());
                last.map_or(expected.is_empty() == wanted, |(_, value)| fits(value))
            }
        };
        if !holds {
            used.truncate(length);
        }
        holds
    }

    /// Returns the repairs for a condition of `call` that does not have the result `wanted`.
    pub(super) fn repairs(
        &mut self,
        condition: &Condition,
        wanted: bool,
        call: usize,
        order: &Order<'_>,
    ) -> Repairs {
        match condition {
            Condition::Not(inner) => self.repairs(inner, !wanted, call, order),
            Condition::Equals(variable, expected) => self.repair_variable(
                *variable,
                |value| (value == expected) == wanted,
                call,
                order,
            ),
            Condition::All(parts) | Condition::Any(parts) => {
                let wrong = parts.iter().filter_map(|part| {
                    let holds = self.evaluates_to(part, wanted, order.place(call), &mut Vec::new());
                    (!holds).then(|| self.repairs(part, wanted, call, order))
                });
                if wanted == matches!(condition, Condition::All(_)) {
                    return wrong
                        .min_by_key(|part| part.edges.len())
                        .unwrap_or_default();
                }
                wrong.fold(Repairs::default(), |mut all, part| {
                    all.edges.extend(part.edges);
                    all.variables.extend(part.variables);
                    all.overwriters.extend(part.overwriters);
                    all
                })
            }
        }
    }

    /// A write of a value that `fits` must become the last one before `reader`. If it is after the reader now, it must
    /// get before it. Otherwise the current last write must get before it, or after the reader.
    fn repair_variable(
        &mut self,
        variable: usize,
        fits: impl Fn(&Text) -> bool,
        reader: usize,
        order: &Order<'_>,
    ) -> Repairs {
        let intervals = &self.calls.intervals;
        let earlier = self.writes[variable].range(..order.place(reader)).rev();
        let earlier = earlier
            .map(|((_, call), _)| *call)
            .filter(|call| !self.is_ignored[*call]);
        let last = earlier.clone().next();
        // No order lets the reader see what was written before this call.
        let completed = match intervals[reader].sent {
            0 => None,
            _ => earlier
                .inspect(|_| self.steps += 1)
                .find(|call| intervals[*call].precedes(intervals[reader])),
        };
        let sent = |call: Option<usize>| call.map_or(0, |call| intervals[call].sent);
        let mut has_earlier_source = completed.is_none() && fits(&Text::default());
        let answered = &self.calls.answered[variable];
        let is_sent = |call: usize| !intervals[reader].precedes(intervals[call]);
        let answered = &answered[..answered.partition_point(|(call, ..)| is_sent(*call))];
        let unknown = &self.calls.unknown[variable];
        let is_old =
            |call: usize| intervals[call].sent as u64 + RECENT_EVENTS < order.event(reader);
        let is_restricted = !self.unrestricted.contains(&reader);
        let unknown = unknown
            [unknown.partition_point(|(call, _)| is_restricted && is_old(*call))..]
            .iter()
            .take_while(|(call, _)| is_sent(*call));
        let unknown = unknown.map(|(call, value)| (*call, *value, NEVER));
        let (mut edges, mut scanned) = (Vec::new(), 0);
        for (source, value, latest) in unknown.chain(answered.iter().rev().copied()) {
            if latest < sent(completed) || has_earlier_source && latest < sent(last) {
                break;
            }
            scanned += 1;
            if source == reader || !fits(value) {
                continue;
            }
            if order.place(source) > order.place(reader) {
                edges.push((source, reader));
            } else if let Some(completed) =
                completed.filter(|call| order.place(source) < order.place(*call))
            {
                edges.push((completed, source));
            } else {
                has_earlier_source = true;
                edges.extend(last.map(|last| (last, source)));
            }
        }
        edges.extend(
            last.filter(|_| has_earlier_source)
                .map(|last| (reader, last)),
        );
        edges.retain(|(first, second)| !intervals[*second].precedes(intervals[*first]));
        self.steps += edges.len() as u64 + scanned / SCANNED_WRITES_PER_STEP;
        Repairs {
            edges,
            variables: vec![variable],
            overwriters: last.into_iter().chain(completed).collect(),
        }
    }
}

/// Number of writes in a list that take about as long to compare as one lookup in a tree.
const SCANNED_WRITES_PER_STEP: u64 = 16;

/// Number of events after its request for which a write with an unknown outcome counts as recent.
const RECENT_EVENTS: u64 = 200;
