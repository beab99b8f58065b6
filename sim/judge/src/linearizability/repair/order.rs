//! A total order of calls that respects real time and a set of chosen edges.
//!
//! Each call is as late as these allow. A call with an unknown outcome therefore comes after all responses, which means
//! that it has no effect, until an edge puts it before an answered call.

use super::super::history::{Interval, NEVER};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The requirement that the first call comes before the second.
pub(super) type Edge = (usize, usize);

/// Position of a call in the order: its time, and its index to break ties.
pub(super) type Place = (u64, usize);

/// Number of distinct times for each event of the history, more than any path of edges needs.
const TICKS: u64 = 1 << 30;

pub(super) struct Order<'i> {
    intervals: &'i [Interval],
    times: Vec<u64>,
    successors: Vec<Vec<usize>>,
    predecessors: Vec<Vec<usize>>,
}

impl<'i> Order<'i> {
    pub(super) fn new(intervals: &'i [Interval]) -> Self {
        Order {
            intervals,
            times: intervals.iter().map(deadline).collect(),
            successors: vec![Vec::new(); intervals.len()],
            predecessors: vec![Vec::new(); intervals.len()],
        }
    }

    pub(super) fn place(&self, call: usize) -> Place {
        (self.times[call], call)
    }

    pub(super) fn takes_effect(&self, call: usize) -> bool {
        self.event(call) < NEVER as u64
    }

    /// Returns the index of the event at which `call` is placed.
    pub(super) fn event(&self, call: usize) -> u64 {
        self.times[call] / TICKS
    }

    /// Returns the edges that keep `call` from being later.
    pub(super) fn limiting_edges(&self, mut call: usize) -> Vec<Edge> {
        let mut edges = Vec::new();
        while let Some(&next) = self.successors[call]
            .iter()
            .find(|next| self.times[**next] == self.times[call] + 1)
        {
            edges.push((call, next));
            call = next;
        }
        edges
    }

    /// Returns chosen edges that, together with real time, contradict the given edge, or `None` if it can be added.
    pub(super) fn contradiction(
        &self,
        (first, second): Edge,
        steps: &mut u64,
    ) -> Option<Vec<Edge>> {
        let mut reached_from = BTreeMap::new();
        let mut queue = VecDeque::from([first]);
        while let Some(mut call) = queue.pop_front() {
            *steps += 1 + self.predecessors[call].len() as u64;
            if call == second || self.intervals[call].sent as u64 > self.event(second) {
                let is_direct =
                    call == second || self.intervals[second].precedes(self.intervals[call]);
                let mut edges = if is_direct {
                    Vec::new()
                } else {
                    self.limiting_edges(second)
                };
                while let Some(&next) = reached_from.get(&call) {
                    edges.push((call, next));
                    call = next;
                }
                return Some(edges);
            }
            for &earlier in &self.predecessors[call] {
                if self.times[earlier] >= self.times[second] && !reached_from.contains_key(&earlier)
                {
                    reached_from.insert(earlier, call);
                    queue.push_back(earlier);
                }
            }
        }
        None
    }

    /// Adds an edge that has no contradiction. Returns the former places of the calls that moved.
    pub(super) fn add(&mut self, (first, second): Edge) -> Vec<Place> {
        self.successors[first].push(second);
        self.predecessors[second].push(first);
        self.update_times(first)
    }

    /// Removes an edge. Returns the former places of the calls that moved.
    pub(super) fn remove(&mut self, (first, second): Edge) -> Vec<Place> {
        self.successors[first].retain(|call| *call != second);
        self.predecessors[second].retain(|call| *call != first);
        self.update_times(first)
    }

    fn update_times(&mut self, changed: usize) -> Vec<Place> {
        let (mut queue, mut moved) = (BTreeSet::from([self.place(changed)]), Vec::new());
        // Going backwards through the former order visits each call once, after its successors.
        while let Some((former, call)) = queue.pop_last() {
            let limits = self.successors[call]
                .iter()
                .map(|next| self.times[*next] - 1);
            self.times[call] = limits.fold(deadline(&self.intervals[call]), u64::min);
            if self.times[call] != former {
                moved.push((former, call));
                queue.extend(self.predecessors[call].iter().map(|call| self.place(*call)));
            }
        }
        moved
    }
}

fn deadline(interval: &Interval) -> u64 {
    (interval.returned as u64 + 1) * TICKS - 1
}
