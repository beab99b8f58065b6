//! Beam search for an order that satisfies the constraints. It can find an order, but cannot prove that there is none.
//!
//! If many slow writes of the same value overlap, the repair search tries every assignment of them to the reads. This
//! search goes through the responses in order, and of such writes uses only the one that returns first.

use super::constraint::Condition;
use super::values::IndexedCalls;
use crate::text::Text;
use imbl::{OrdMap, Vector};
use std::collections::{BTreeMap, BTreeSet};

/// The numbers of candidates that successive attempts keep.
const WIDTHS: [usize; 4] = [4, 16, 64, 256];

/// Maximum number of other writes that are placed at one response.
const DEPTH_MAX: usize = 8;

/// Maximum number of calls that wait for their place.
const WAITING_MAX: usize = 256;

#[derive(Clone, Default)]
struct Candidate<'c> {
    /// The variables that are not empty.
    values: OrdMap<usize, &'c Text>,
    /// The calls that were sent and have no place yet, in the order of their responses.
    waiting: Vec<Waiting>,
    /// The placed calls with their ranks. An overwritten call gets the even rank below that of its overwriter.
    placed: Vector<(usize, usize)>,
}

#[derive(Clone, Copy)]
struct Waiting {
    call: usize,
    /// A rank at which the call is valid, and is overwritten before anything reads its effect.
    unnoticed_at: Option<usize>,
}

struct Sweep<'c> {
    calls: &'c IndexedCalls<'c>,
    /// The answered calls that need each value that only one call writes.
    readers: BTreeMap<(usize, &'c Text), Vec<usize>>,
    event: usize,
    steps: u64,
}

pub(super) fn find_order(calls: &IndexedCalls<'_>, steps_max: u64) -> Option<Vec<usize>> {
    let mut events = Vec::new();
    for (call, interval) in calls.intervals.iter().enumerate() {
        if !interval.is_open() {
            events.push((interval.returned, true, call));
        } else if calls.constraints[call].writes.is_empty() {
            continue;
        }
        events.push((interval.sent, false, call));
    }
    events.sort_unstable();
    let mut sweep = Sweep {
        calls,
        readers: readers_of_unique_values(calls),
        event: 0,
        steps: 0,
    };
    WIDTHS.into_iter().find_map(|width| {
        let mut beam = vec![Candidate::default()];
        for &(event, is_response, call) in &events {
            sweep.event = event;
            match is_response {
                true => beam = sweep.complete(beam, call, width),
                false => beam.iter_mut().for_each(|it| sweep.send(it, call)),
            }
            if beam.first()?.waiting.len() > WAITING_MAX || sweep.steps > steps_max {
                return None;
            }
        }
        let ranked = BTreeSet::from_iter(beam.pop()?.placed);
        Some(ranked.into_iter().map(|(_, call)| call).collect())
    })
}

fn readers_of_unique_values<'c>(
    calls: &IndexedCalls<'c>,
) -> BTreeMap<(usize, &'c Text), Vec<usize>> {
    let (mut writers, mut readers) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
    for (call, constraint) in calls.constraints.iter().enumerate() {
        for (variable, value) in &constraint.writes {
            *writers.entry((*variable, value)).or_insert(0) += 1;
        }
        if let Some(Condition::All(parts)) = &constraint.condition
            && !calls.intervals[call].is_open()
        {
            for part in parts.iter() {
                if let Condition::Equals(variable, value) = part {
                    readers.entry((*variable, value)).or_default().push(call);
                }
            }
        }
    }
    readers.retain(|write, _| !write.1.is_empty() && writers.get(write) == Some(&1));
    readers
}

impl<'c> Sweep<'c> {
    fn send(&mut self, candidate: &mut Candidate<'c>, call: usize) {
        if self.writes(call).is_empty() && self.is_valid(candidate, call) {
            return candidate.append(call);
        }
        let returned = |call: usize| self.calls.intervals[call].returned;
        let at = candidate
            .waiting
            .partition_point(|it| returned(it.call) <= returned(call));
        let unnoticed_at = None;
        candidate.waiting.insert(at, Waiting { call, unnoticed_at });
    }

    /// Returns the best extensions of `layer` in which `call` has a place.
    fn complete(
        &mut self,
        mut layer: Vec<Candidate<'c>>,
        call: usize,
        width: usize,
    ) -> Vec<Candidate<'c>> {
        let mut complete = Vec::new();
        for _ in 0..=DEPTH_MAX {
            let mut next = Vec::new();
            for mut candidate in layer {
                let Some(at) = candidate.waiting.iter().position(|it| it.call == call) else {
                    complete.push(candidate);
                    continue;
                };
                complete.extend(self.place(&candidate, call));
                for other in self.useful_writes(&candidate) {
                    if other != call {
                        next.extend(self.place(&candidate, other));
                    }
                }
                if let Some(rank) = candidate.waiting.remove(at).unnoticed_at {
                    candidate.placed.push_back((rank, call));
                    complete.push(candidate);
                }
            }
            layer = self.best(next, width);
        }
        self.best(complete, width)
    }

    /// Returns the waiting calls that write what another one needs, and only the first of those with the same effect.
    fn useful_writes(&mut self, candidate: &Candidate<'c>) -> Vec<usize> {
        let (mut needs, mut seen) = (BTreeSet::new(), BTreeSet::new());
        let waiting = candidate.waiting.iter().map(|it| it.call);
        for call in waiting.clone() {
            if let Some(condition) = &self.calls.constraints[call].condition {
                self.add_needs(candidate, condition, true, &mut needs);
            }
        }
        let is_needed = |(variable, value): &(usize, Text)| {
            needs.iter().any(|(other, expected, wanted)| {
                variable == other && (value == *expected) == *wanted
            })
        };
        Vec::from_iter(waiting.filter(|call| {
            self.writes(*call).iter().any(is_needed) && seen.insert(self.writes(*call))
        }))
    }

    /// Adds the comparisons that keep `condition` from having the result `wanted`, with the results that they need.
    fn add_needs(
        &mut self,
        candidate: &Candidate<'c>,
        condition: &'c Condition,
        wanted: bool,
        needs: &mut BTreeSet<(usize, &'c Text, bool)>,
    ) {
        match condition {
            _ if self.holds(candidate, condition) == wanted => {}
            Condition::Equals(variable, value) => _ = needs.insert((*variable, value, wanted)),
            Condition::Not(inner) => self.add_needs(candidate, inner, !wanted, needs),
            Condition::All(parts) | Condition::Any(parts) => parts
                .iter()
                .for_each(|part| self.add_needs(candidate, part, wanted, needs)),
        }
    }

    /// Appends `call` if it is valid and overwrites no value that is still needed, and then the reads that it makes valid.
    fn place(&mut self, before: &Candidate<'c>, call: usize) -> Option<Candidate<'c>> {
        let mut after = self.is_valid(before, call).then(|| before.clone())?;
        let writes = self.writes(call);
        for (variable, value) in writes {
            let old = match value.is_empty() {
                true => after.values.remove(variable),
                false => after.values.insert(*variable, value),
            };
            let readers = old.and_then(|old| self.readers.get(&(*variable, old)));
            let is_unplaced = |reader: &usize| {
                self.calls.intervals[*reader].sent > self.event
                    || *reader != call && before.waiting.iter().any(|it| it.call == *reader)
            };
            if readers.is_some_and(|readers| readers.iter().any(is_unplaced)) {
                return None;
            }
        }
        after.append(call);
        after.waiting.clear();
        let is_overwritten =
            |(variable, _): &(usize, Text)| writes.iter().any(|it| it.0 == *variable);
        for mut other in before.waiting.iter().copied().filter(|it| it.call != call) {
            match self.writes(other.call) {
                [] if self.is_valid(&after, other.call) => {
                    after.append(other.call);
                    continue;
                }
                own @ [_, ..]
                    if other.unnoticed_at.is_none()
                        && own.iter().all(is_overwritten)
                        && !self.has_readers(other.call) =>
                {
                    other.unnoticed_at = self
                        .is_valid(before, other.call)
                        .then_some(2 * before.placed.len());
                }
                _ => {}
            }
            after.waiting.push(other);
        }
        Some(after)
    }

    /// Keeps the candidates that have the most writes left and the fewest calls that must still be placed.
    fn best(&mut self, candidates: Vec<Candidate<'c>>, width: usize) -> Vec<Candidate<'c>> {
        let mut ranked = Vec::from_iter(candidates.into_iter().map(|candidate| {
            let is_required = |it: &&Waiting| {
                it.unnoticed_at.is_none() && !self.calls.intervals[it.call].is_open()
            };
            let required = candidate
                .waiting
                .iter()
                .filter(is_required)
                .map(|it| it.call);
            let writes = candidate
                .waiting
                .iter()
                .map(|it| it.call)
                .filter(|it| !self.writes(*it).is_empty() && !self.has_readers(*it));
            (Vec::from_iter(required), Vec::from_iter(writes), candidate)
        }));
        ranked.sort_by_key(|(required, writes, _)| {
            required.len() + WAITING_MAX.saturating_sub(writes.len())
        });
        let mut kept: Vec<(Vec<usize>, Vec<usize>, Candidate<'c>)> = Vec::new();
        for new in ranked {
            self.steps += (kept.len() + new.1.len()) as u64;
            let is_dominated = || {
                kept.iter().any(|old| {
                    is_subsequence(&old.0, &new.0)
                        && is_subsequence(&new.1, &old.1)
                        && old.2.values == new.2.values
                })
            };
            if kept.len() < width && !is_dominated() {
                kept.push(new);
            }
        }
        kept.into_iter().map(|(.., candidate)| candidate).collect()
    }

    fn has_readers(&self, call: usize) -> bool {
        let mut writes = self.writes(call).iter();
        writes.any(|(variable, value)| self.readers.contains_key(&(*variable, value)))
    }

    fn writes(&self, call: usize) -> &'c [(usize, Text)] {
        &self.calls.constraints[call].writes
    }

    fn is_valid(&mut self, candidate: &Candidate<'c>, call: usize) -> bool {
        let condition = self.calls.constraints[call].condition.as_ref();
        condition.is_none_or(|condition| self.holds(candidate, condition))
    }

    fn holds(&mut self, candidate: &Candidate<'c>, condition: &Condition) -> bool {
        match condition {
            Condition::Equals(variable, expected) => {
                self.steps += 1;
                let value = candidate.values.get(variable);
                value.map_or(expected.is_empty(), |value| *value == expected)
            }
            Condition::Not(inner) => !self.holds(candidate, inner),
            Condition::All(parts) => parts.iter().all(|part| self.holds(candidate, part)),
            Condition::Any(parts) => parts.iter().any(|part| self.holds(candidate, part)),
        }
    }
}

impl Candidate<'_> {
    fn append(&mut self, call: usize) {
        self.placed.push_back((2 * self.placed.len() + 1, call));
    }
}

fn is_subsequence(part: &[usize], whole: &[usize]) -> bool {
    let mut rest = whole.iter();
    part.len() <= whole.len() && part.iter().all(|call| rest.any(|other| other == call))
}
