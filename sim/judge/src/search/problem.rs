//! Defines the input of the linearization search. *Required* calls must be in the order, because they were answered or
//! are known to have taken effect. *Optional* calls have an unknown outcome and may be left out. Each call must take
//! effect between two events of the history.
//!
//! The key-value revision in a response orders its call relative to all other calls that report a revision. This
//! narrows the time interval in which each call can take effect, and often proves without a search that no order
//! exists.

use super::calls::{CallResult, NEVER, ObservedCall};
use super::facts::{KeyFacts, PairWithoutWriter, RevisionPosition};
use super::state::SearchScope;
use crate::record::{Op, Reply};
use std::collections::{BTreeMap, BTreeSet};

/// Constraints on the order of the calls, derived before any search.
#[derive(Debug)]
pub(super) struct OrderConstraints<'c, 'h> {
    pub(super) calls: &'c [ObservedCall<'h>],
    /// Calls that must be in the linearization, because they were answered or are known to have taken effect. Sorted by
    /// send time.
    required: Vec<usize>,
    /// Calls of unknown outcome, which the linearization may include or leave out. Sorted by send time.
    optional: Vec<usize>,
    /// For each call, the index of the history event after which it may take effect.
    sent: Vec<usize>,
    /// For each call, the index of the history event before which it must take effect.
    ended: Vec<usize>,
    /// For each call, the key-value revision at which it executed and whether it created the next one, if that is
    /// known.
    positions: Vec<Option<RevisionPosition>>,
    facts: KeyFacts<'h>,
    /// For each call, whether it is known to have taken effect although its client got no response.
    certain: Vec<bool>,
    /// For each serializable read that is part of the search, the calls that must precede it because its member had
    /// already answered them.
    predecessors: BTreeMap<usize, Vec<usize>>,
}

/// Input of one linearization search: the calls of the whole history, or only those that concern one user or role.
#[derive(Debug)]
pub(super) struct OrderSearchInput<'g, 'c, 'h> {
    pub(super) constraints: &'g OrderConstraints<'c, 'h>,
    pub(super) scope: SearchScope<'g, 'h>,
    /// Calls that must be in the linearization, sorted by the earliest time at which they can take effect.
    pub(super) required: Vec<usize>,
    /// Calls of unknown outcome, which the linearization may include or leave out. Sorted by send time.
    pub(super) optional: Vec<usize>,
    /// For each call of unknown outcome, the previous such call with the same token and operation, if any. The two are
    /// interchangeable, so the search tries them in one order only.
    pub(super) previous_identical: Vec<Option<usize>>,
}

/// Auth changes whose clients got no response, but for which other responses prove whether they took effect.
#[derive(Debug, Default)]
pub(super) struct InferredCallOutcomes {
    /// Calls that must have taken effect, each with the index of the history event before which it did.
    pub(super) by: BTreeMap<usize, usize>,
    /// Calls that cannot have taken effect.
    pub(super) never: BTreeSet<usize>,
    /// Number of search steps that were spent to infer these outcomes.
    pub(super) steps: u64,
}

/// A conflict between responses that rules out every order of the calls, and is found without a search.
#[derive(Clone, Debug)]
pub(super) enum ResponseContradiction {
    /// Two calls created the same revision.
    SameRevision { first: usize, second: usize },
    /// The revisions put `first` before `second`, but `second` returned before `first` was sent.
    Backwards { first: usize, second: usize },
    /// A call returned a key-value pair that no call can have written.
    UnwrittenPair {
        reader: usize,
        key: String,
        revision: i64,
    },
}

impl<'c, 'h> OrderConstraints<'c, 'h> {
    /// Derives the constraints on the order of `calls`. Answered calls for which `is_kept` returns true must be in the
    /// linearization. Other calls may be included or left out, provided that they can have had an effect.
    ///
    /// # Errors
    /// Returns a contradiction if the responses rule out every order.
    pub(super) fn new(
        calls: &'c [ObservedCall<'h>],
        is_kept: impl Fn(usize) -> bool,
    ) -> Result<OrderConstraints<'c, 'h>, ResponseContradiction> {
        let mut constraints = OrderConstraints {
            calls,
            required: Vec::new(),
            optional: Vec::new(),
            sent: calls.iter().map(ObservedCall::earliest).collect(),
            ended: calls.iter().map(|call| call.ended).collect(),
            positions: vec![None; calls.len()],
            facts: KeyFacts::default(),
            certain: vec![false; calls.len()],
            predecessors: BTreeMap::new(),
        };
        for (id, call) in calls.iter().enumerate() {
            match call.result {
                _ if call.is_local() => {}
                CallResult::Done(reply) if is_kept(id) => {
                    constraints.positions[id] = position_from_reply(call.op, reply);
                    constraints.required.push(id);
                }
                CallResult::Refused(_) if is_kept(id) => constraints.required.push(id),
                CallResult::Done(_) | CallResult::Unknown if can_matter(call) => {
                    constraints.ended[id] = NEVER;
                    constraints.optional.push(id);
                }
                _ => {}
            }
        }
        for id in &constraints.required {
            if calls[*id].is_read_in_search {
                let earlier = constraints.required.iter().copied();
                let earlier = earlier.filter(|other| calls[*id].comes_after(&calls[*other]));
                constraints.predecessors.insert(*id, earlier.collect());
            }
        }
        constraints.facts = KeyFacts::of(
            calls,
            &constraints.required,
            &constraints.optional,
            &constraints.positions,
        );
        constraints.require_observed_writes()?;
        constraints.narrow()?;
        Ok(constraints)
    }

    /// Finds the calls of unknown outcome that are the only possible writer of a key-value pair that a read returned,
    /// and marks them as having taken effect.
    fn require_observed_writes(&mut self) -> Result<(), ResponseContradiction> {
        let pinned = self.facts.infer_writers(self.calls, &self.optional);
        let pinned = pinned.map_err(|orphan| ResponseContradiction::UnwrittenPair {
            reader: self.reader_of(&orphan),
            key: orphan.key,
            revision: orphan.revision,
        })?;
        for (id, revision) in &pinned {
            self.positions[*id] = Some(RevisionPosition {
                revision: revision.saturating_sub(1),
                writes: true,
            });
        }
        self.facts.record_inferred_writers(self.calls, &pinned);
        for id in pinned.into_keys() {
            self.require(id);
        }
        Ok(())
    }

    /// Returns the index of a call whose response contains `orphan`, a key-value pair that no call can have written.
    fn reader_of(&self, orphan: &PairWithoutWriter) -> usize {
        let shows = |id: &&usize| match self.calls[**id].result {
            CallResult::Done(reply) => reply
                .kvs
                .iter()
                .any(|pair| pair.key == orphan.key && pair.mod_revision == orphan.revision),
            _ => false,
        };
        let reader = self.required.iter().find(shows);
        reader.copied().unwrap_or_default()
    }

    fn require(&mut self, id: usize) {
        self.certain[id] = true;
        self.optional.retain(|other| *other != id);
        self.required.push(id);
        self.required.sort_unstable();
    }

    /// Applies the inferred outcomes. Calls that must have taken effect become mandatory in the linearization, each
    /// with its deadline. Calls that cannot have taken effect are dropped.
    pub(super) fn apply_forced(&mut self, forced: &InferredCallOutcomes) {
        self.optional.retain(|id| !forced.never.contains(id));
        for (id, by) in &forced.by {
            self.ended[*id] = *by;
            self.require(*id);
        }
    }

    /// Returns the index of the history event before which the call `id` must take effect.
    pub(super) fn ended(&self, id: usize) -> usize {
        self.ended[id]
    }

    /// Narrows the time interval in which each call can take effect, using the fact that calls take effect in the order
    /// of their key-value revisions.
    fn narrow(&mut self) -> Result<(), ResponseContradiction> {
        let mut ranked: Vec<(i64, bool, usize)> = Vec::new();
        for (id, at) in self.positions.iter().enumerate() {
            if let Some(at) = at {
                ranked.push((at.revision, at.writes, id));
            }
        }
        ranked.sort_unstable();
        // Reads of the same revision may be in any order, but only one call can write the next revision.
        let groups: Vec<&[(i64, bool, usize)]> = ranked
            .chunk_by(|one, other| (one.0, one.1) == (other.0, other.1))
            .collect();
        for group in &groups {
            if let [(_, true, first), (_, true, second), ..] = group {
                let (first, second) = (*first, *second);
                return Err(ResponseContradiction::SameRevision { first, second });
            }
        }
        let mut latest: Option<usize> = None;
        for group in &groups {
            for (_, _, id) in *group {
                if let Some(latest) = latest {
                    let sent = self.calls[latest].earliest();
                    if self.ended[*id] < sent {
                        let (first, second) = (latest, *id);
                        return Err(ResponseContradiction::Backwards { first, second });
                    }
                    self.sent[*id] = self.sent[*id].max(sent);
                }
            }
            let of_group = group.iter().map(|(_, _, id)| *id);
            latest = latest
                .into_iter()
                .chain(of_group)
                .max_by_key(|id| self.calls[*id].earliest());
        }
        let mut earliest = NEVER;
        for group in groups.iter().rev() {
            for (_, _, id) in *group {
                self.ended[*id] = self.ended[*id].min(earliest);
            }
            let of_group = group.iter().map(|(_, _, id)| self.ended[*id]);
            earliest = of_group.fold(earliest, usize::min);
        }
        Ok(())
    }
}

impl<'g, 'c, 'h> OrderSearchInput<'g, 'c, 'h> {
    /// Builds the search input from the calls that `scope` covers: all calls, or those of one user or role.
    pub(super) fn new(
        constraints: &'g OrderConstraints<'c, 'h>,
        scope: SearchScope<'g, 'h>,
    ) -> OrderSearchInput<'g, 'c, 'h> {
        let is_within = |id: &&usize| match scope {
            SearchScope::Whole => true,
            SearchScope::Slice(slice) => {
                slice.includes(&constraints.calls[**id], constraints.certain[**id])
            }
        };
        let mut problem = OrderSearchInput {
            constraints,
            scope,
            required: constraints
                .required
                .iter()
                .filter(is_within)
                .copied()
                .collect(),
            optional: constraints
                .optional
                .iter()
                .filter(is_within)
                .copied()
                .collect(),
            previous_identical: vec![None; constraints.calls.len()],
        };
        problem
            .required
            .sort_by_key(|id| (constraints.sent[*id], *id));
        problem.find_twins();
        problem
    }

    /// Returns whether the call is known to have taken effect although its client got no response.
    pub(super) fn is_certain(&self, id: usize) -> bool {
        self.constraints.certain[id]
    }

    /// Returns the search input for the calls that are not yet in the linearization (`placed`) and were sent before the
    /// history event `until`. Calls that return after `until` may be left out of the order.
    pub(super) fn remainder(&self, placed: &[bool], until: usize) -> OrderSearchInput<'g, 'c, 'h> {
        let waiting = |ids: &[usize]| -> Vec<usize> {
            let ids = ids.iter().copied().filter(|id| !placed[*id]);
            ids.filter(|id| self.sent(*id) < until).collect()
        };
        let (required, late): (Vec<usize>, Vec<usize>) = waiting(&self.required)
            .into_iter()
            .partition(|id| self.ended(*id) <= until);
        let mut optional = waiting(&self.optional);
        optional.extend(late);
        optional.sort_by_key(|id| (self.sent(*id), *id));
        OrderSearchInput {
            constraints: self.constraints,
            scope: self.scope,
            required,
            optional,
            previous_identical: self.previous_identical.clone(),
        }
    }

    /// Returns whether the call must be in the linearization, because it was answered or is known to have taken effect.
    pub(super) fn is_required(&self, id: usize) -> bool {
        self.required.contains(&id)
    }

    /// Returns the call with this index.
    pub(super) fn call(&self, id: usize) -> &'g ObservedCall<'h> {
        &self.constraints.calls[id]
    }

    /// Returns the index of the history event after which the call `id` may take effect.
    pub(super) fn sent(&self, id: usize) -> usize {
        self.constraints.sent[id]
    }

    /// Returns the index of the history event before which the call `id` must take effect.
    pub(super) fn ended(&self, id: usize) -> usize {
        self.constraints.ended[id]
    }

    /// Returns the calls that must precede a serializable read.
    pub(super) fn predecessors(&self, id: usize) -> &'g [usize] {
        self.constraints
            .predecessors
            .get(&id)
            .map_or(&[], Vec::as_slice)
    }

    /// Returns the key-value revision at which the call executed and whether it created the next one, if that is known.
    pub(super) fn position(&self, id: usize) -> Option<RevisionPosition> {
        self.constraints.positions[id]
    }

    /// Returns the facts that the responses reveal about keys.
    pub(super) fn facts(&self) -> &'g KeyFacts<'h> {
        &self.constraints.facts
    }

    fn find_twins(&mut self) {
        let mut last: BTreeMap<(Option<u64>, String), usize> = BTreeMap::new();
        for id in &self.optional {
            let call = self.call(*id);
            if matches!(call.op, Op::Login { .. }) {
                continue; // Logins are never interchangeable, because each issues its own token.
            }
            let signature = (call.token, format!("{:?}", call.op));
            self.previous_identical[*id] = last.insert(signature, *id);
        }
    }
}

/// Returns whether a call of unknown outcome could affect any other call.
fn can_matter(call: &ObservedCall<'_>) -> bool {
    match call.op {
        Op::Login { .. } => call.token_is_used,
        _ => !call.only_reads(),
    }
}

/// Derives from a response the key-value revision at which the call executed, and whether it created the next one.
fn position_from_reply(op: &Op, reply: &Reply) -> Option<RevisionPosition> {
    // A login reads the state at two points, and the model does not define which of them its response header reflects.
    if matches!(op, Op::Login { .. }) || (!op.is_data() && reply.revision == 0) {
        return None;
    }
    let writes = changed(op, reply);
    let revision = reply.revision.saturating_sub(i64::from(writes));
    Some(RevisionPosition { revision, writes })
}

/// Returns whether a key-value operation with this response changed any key.
fn changed(op: &Op, reply: &Reply) -> bool {
    match op {
        Op::Put { .. } => true,
        Op::Delete { .. } => reply.count > 0,
        Op::Txn {
            success, failure, ..
        } => {
            let branch = if reply.succeeded == Some(true) {
                success
            } else {
                failure
            };
            let mut each = branch.iter().zip(&reply.responses);
            each.any(|(op, reply)| changed(op, reply))
        }
        _ => false,
    }
}
