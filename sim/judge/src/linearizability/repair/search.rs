//! Repairs an order until every condition holds, with dependency-directed backtracking.
//!
//! For the earliest call whose condition is false, the search adds one of the edges that could make it true. If chosen
//! edges contradict all of these, they are a *nogood*: no valid order satisfies them all. The search stores the nogood
//! and removes only its newest edge, so decisions about other variables stay. It never completes a stored nogood, so
//! each one is new and the search ends. An empty nogood proves that no order is valid.
//!
//! Old calls with an unknown outcome can hide wrong choices, and tie distant parts of a history together. A call may
//! therefore use them only after it has been part of an empty nogood's proof. The search then discards its nogoods.

use super::super::budget::Budget;
use super::order::{Edge, Order, Place};
use super::values::{IndexedCalls, Repairs, Values};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

pub(super) enum RepairOutcome {
    /// The calls that take effect, in a valid order.
    Ordered(Vec<usize>),
    Impossible(Conflict),
    OverBudget,
}

/// Calls whose responses contradict each other.
#[derive(Default)]
pub struct Conflict {
    pub calls: BTreeSet<usize>,
    /// The calls whose conditions cannot all hold, each with the variables concerned. The other calls only write.
    pub conditions: BTreeMap<usize, BTreeSet<usize>>,
}

struct Nogood {
    edges: Vec<Edge>,
    /// The call whose condition could not be repaired.
    call: usize,
    variables: Vec<usize>,
    overwriters: Vec<usize>,
    /// The earlier nogoods that ruled out repairs.
    premises: Vec<usize>,
}

pub(super) struct RepairSearch<'c> {
    calls: &'c IndexedCalls<'c>,
    is_ignored: &'c [bool],
    order: Order<'c>,
    values: Values<'c>,
    /// The step at which each edge of the order was chosen.
    chosen: BTreeMap<Edge, u64>,
    nogoods: Vec<Nogood>,
    nogoods_with: BTreeMap<Edge, Vec<usize>>,
    /// Approximate size of the nogoods, in the unit of `Budget::states`.
    stored: usize,
}

impl<'c> RepairSearch<'c> {
    pub(super) fn new(calls: &'c IndexedCalls<'c>, is_ignored: &'c [bool]) -> Self {
        let order = Order::new(&calls.intervals);
        RepairSearch {
            calls,
            is_ignored,
            values: Values::new(calls, is_ignored, &order),
            order,
            chosen: BTreeMap::new(),
            nogoods: Vec::new(),
            nogoods_with: BTreeMap::new(),
            stored: 0,
        }
    }

    pub(super) fn steps(&self) -> u64 {
        self.values.steps
    }

    pub(super) fn run(&mut self, budget: Budget) -> RepairOutcome {
        let all = 0..self.is_ignored.len();
        let checked = all.clone().filter(|call| !self.is_ignored[*call]);
        let mut unchecked = BTreeSet::from_iter(checked.map(|call| self.order.place(call)));
        while let Some(place @ (_, call)) = unchecked.pop_first() {
            if self.steps() > budget.steps || self.stored + self.chosen.len() > budget.states {
                return RepairOutcome::OverBudget;
            }
            let is_due = place == self.order.place(call)
                && self.order.takes_effect(call)
                && !self.is_ignored[call];
            if let Some(condition) = &self.calls.constraints[call].condition
                && is_due
                && !self.values.check(condition, place)
            {
                unchecked.insert(place);
                let repairs = self.values.repairs(condition, true, call, &self.order);
                let Some(moved) = self.repair(call, repairs) else {
                    let conflict = self.conflict();
                    if self.lift_restrictions(&conflict) {
                        continue;
                    }
                    return RepairOutcome::Impossible(conflict);
                };
                for from in moved {
                    self.values
                        .move_call(from, self.order.place(from.1), &mut unchecked);
                }
            }
        }
        let mut order = Vec::from_iter(all.filter(|call| self.order.takes_effect(*call)));
        order.sort_by_key(|call| self.order.place(*call));
        RepairOutcome::Ordered(order)
    }

    /// Adds or removes one edge. Returns the former places of the calls that moved, or `None` if no order is valid.
    fn repair(&mut self, call: usize, repairs: Repairs) -> Option<Vec<Place>> {
        let Repairs {
            edges: mut options,
            variables,
            overwriters,
        } = repairs;
        // The shortest move is tried first, so calls with an unknown outcome are used last, and the newest of them first.
        let time = |call| self.order.place(call).0;
        options.sort_by_key(|(first, second)| (time(*first) - time(*second), Reverse(*first)));
        let (mut edges, mut premises) = (Vec::new(), Vec::new());
        for edge in options {
            if let Some(reason) = self.order.contradiction(edge, &mut self.values.steps) {
                edges.extend(reason);
            } else if let Some(nogood) = self.completed_nogood(edge) {
                edges.extend(
                    self.nogoods[nogood]
                        .edges
                        .iter()
                        .filter(|other| **other != edge),
                );
                premises.push(nogood);
            } else {
                self.chosen.insert(edge, self.steps());
                return Some(self.order.add(edge));
            }
        }
        if self.calls.intervals[call].is_open() {
            // The condition of a call with an unknown outcome matters only while the call takes effect.
            edges.extend(self.order.limiting_edges(call));
        }
        self.values.steps += edges.len() as u64;
        edges.sort_by_cached_key(|edge| Reverse(self.chosen[edge]));
        edges.dedup();
        for edge in &edges {
            self.nogoods_with
                .entry(*edge)
                .or_default()
                .push(self.nogoods.len());
        }
        self.stored += 2 + (edges.len() + variables.len() + premises.len()) / 4;
        let newest = edges.first().copied();
        self.nogoods.push(Nogood {
            edges,
            call,
            variables,
            overwriters,
            premises,
        });
        self.chosen.remove(&newest?);
        Some(self.order.remove(newest?))
    }

    /// Lets the calls of `conflict` use all writes with an unknown outcome. Returns `false` if they already could.
    fn lift_restrictions(&mut self, conflict: &Conflict) -> bool {
        let before = self.values.unrestricted.len();
        self.values.unrestricted.extend(conflict.conditions.keys());
        (self.nogoods, self.nogoods_with, self.stored) = Default::default();
        self.values.unrestricted.len() > before
    }

    /// Returns a nogood of which all edges but `edge` are chosen.
    fn completed_nogood(&mut self, edge: Edge) -> Option<usize> {
        self.nogoods_with
            .get(&edge)?
            .iter()
            .copied()
            .rfind(|nogood| {
                self.nogoods[*nogood].edges.iter().all(|other| {
                    self.values.steps += 1;
                    *other == edge || self.chosen.contains_key(other)
                })
            })
    }

    /// Collects the calls from which the last nogood was derived.
    fn conflict(&self) -> Conflict {
        let mut conflict = Conflict::default();
        let mut needed = BTreeSet::from([self.nogoods.len() - 1]);
        while let Some(index) = needed.pop_last() {
            let nogood = &self.nogoods[index];
            conflict.calls.insert(nogood.call);
            conflict.calls.extend(&nogood.overwriters);
            conflict
                .conditions
                .entry(nogood.call)
                .or_default()
                .extend(&nogood.variables);
            needed.extend(&nogood.premises);
        }
        conflict
    }
}
