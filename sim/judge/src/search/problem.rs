//! Defines the input of the linearization search. *Required* calls must be in the order, because they were answered or
//! are known to have taken effect. *Optional* calls have an unknown outcome and may be left out. Each call must take
//! effect between two events of the history.
//!
//! The key-value revision in a response orders its call relative to all other calls that report a revision. This
//! narrows the time interval in which each call can take effect, and often proves without a search that no order
//! exists.

use super::calls::{CallOutcomeForLinearization, ObservedCall};
use super::facts::{InferredKeyFacts, KeyValuePairWithUnknownWriter, KvRevisionBeforeCall};
use super::state::CallsToLinearize;
use crate::record::calls::NEVER;
use crate::record::operations::executed_branch;
use crate::record::{Op, Reply};
use std::collections::{BTreeMap, BTreeSet};

/// Constraints on the order of a history's calls. They are derived from the responses before the linearization search
/// starts.
#[derive(Debug)]
pub(super) struct CallOrderConstraints<'c, 'h> {
    pub(super) calls: &'c [ObservedCall<'h>],
    /// Indices of the calls that the linearization must include, sorted by send time. A call must be included if it was
    /// answered, or if it is otherwise known to have taken effect.
    required: Vec<usize>,
    /// Indices of the calls of unknown outcome, sorted by send time. The linearization may include or omit each of
    /// these calls.
    optional: Vec<usize>,
    /// For each call, the earliest point at which it can take effect, as the index of a history event. The call takes
    /// effect after that event.
    sent: Vec<usize>,
    /// For each call, its deadline: the index of the history event before which the call must take effect.
    ended: Vec<usize>,
    /// For each call, the key-value revision at which the call executed, and whether the call created the next
    /// revision. The element is `None` if this is not known.
    positions: Vec<Option<KvRevisionBeforeCall>>,
    facts: InferredKeyFacts<'h>,
    /// For each call, whether the call certainly took effect even though its client got no response. The responses to
    /// other calls can prove this.
    certain: Vec<bool>,
    /// The calls that must precede each serializable read in the linearization, keyed by the index of the read. They
    /// are the calls that the read's member had answered before the read was sent. Only reads that have been added to
    /// the search have an entry.
    predecessors: BTreeMap<usize, Vec<usize>>,
}

/// Input of one linearization search: the calls of the whole history, or only those that concern one user or role.
#[derive(Debug)]
pub(super) struct LinearizationSearchInput<'g, 'c, 'h> {
    pub(super) constraints: &'g CallOrderConstraints<'c, 'h>,
    pub(super) scope: CallsToLinearize<'g, 'h>,
    /// Indices of the calls that the linearization must include. They are sorted by the earliest time at which each
    /// call can take effect.
    pub(super) required: Vec<usize>,
    /// Indices of the calls of unknown outcome, sorted by send time. The linearization may include or omit each of
    /// these calls.
    pub(super) optional: Vec<usize>,
    /// For each call of unknown outcome, the index of the previous identical call, if there is one. Two calls of
    /// unknown outcome are identical if they have the same token and the same operation. Swapping identical calls makes
    /// no difference, so the search tries only the order in which they were sent.
    pub(super) previous_identical: Vec<Option<usize>>,
}

/// Conclusions about auth changes whose own responses are missing. The responses to other calls can prove that such a
/// change took effect, or that it did not.
#[derive(Debug, Default)]
pub(super) struct InferredCallOutcomes {
    /// The calls that must have taken effect. Each entry maps the index of a call to its deadline, which is the index
    /// of the history event by which the call took effect.
    pub(super) by: BTreeMap<usize, usize>,
    /// Indices of the unanswered calls that cannot have taken effect.
    pub(super) never: BTreeSet<usize>,
    /// Number of search steps that it took to work out which calls took effect.
    pub(super) steps: u64,
}

/// A contradiction between responses that proves that the history is not linearizable. It is found by comparing the
/// responses directly, without a search.
#[derive(Clone, Debug)]
pub(super) enum ContradictionBetweenResponses {
    /// The responses of two different calls both claim to have created the same key-value revision.
    SameRevision { first: usize, second: usize },
    /// The revisions in the responses show that the call `first` took effect before the call `second`. That is
    /// impossible, because `second` returned before `first` was sent.
    Backwards { first: usize, second: usize },
    /// A call returned a key-value pair that no call can have written.
    UnwrittenPair {
        reader: usize,
        key: String,
        revision: i64,
    },
}

impl<'c, 'h> CallOrderConstraints<'c, 'h> {
    /// Derives the constraints on the order of `calls`.
    ///
    /// The linearization must include each answered call for whose index `is_kept` returns true. The linearization may
    /// include or omit any other call that could have had an effect. All remaining calls are ignored.
    ///
    /// # Errors
    /// Returns a contradiction if the responses alone show that no linearization exists.
    pub(super) fn new(
        calls: &'c [ObservedCall<'h>],
        is_kept: impl Fn(usize) -> bool,
    ) -> Result<CallOrderConstraints<'c, 'h>, ContradictionBetweenResponses> {
        let mut constraints = CallOrderConstraints {
            calls,
            required: Vec::new(),
            optional: Vec::new(),
            sent: calls.iter().map(ObservedCall::earliest).collect(),
            ended: calls.iter().map(|call| call.ended).collect(),
            positions: vec![None; calls.len()],
            facts: InferredKeyFacts::default(),
            certain: vec![false; calls.len()],
            predecessors: BTreeMap::new(),
        };
        for (id, call) in calls.iter().enumerate() {
            match call.result {
                _ if call.is_local() => {}
                CallOutcomeForLinearization::Done(reply) if is_kept(id) => {
                    constraints.positions[id] = position_from_reply(call.op, reply);
                    constraints.required.push(id);
                }
                CallOutcomeForLinearization::Refused(_) if is_kept(id) => {
                    constraints.required.push(id)
                }
                CallOutcomeForLinearization::Done(_) | CallOutcomeForLinearization::Unknown
                    if can_matter(call) =>
                {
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
        constraints.facts = InferredKeyFacts::of(
            calls,
            &constraints.required,
            &constraints.optional,
            &constraints.positions,
        );
        constraints.require_observed_writes()?;
        constraints.narrow()?;
        Ok(constraints)
    }

    /// Makes the linearization include each write that a read has observed, even though the write's own outcome is
    /// unknown.
    ///
    /// A write counts as observed if a read returned a key-value pair that no other call can have written.
    fn require_observed_writes(&mut self) -> Result<(), ContradictionBetweenResponses> {
        let pinned = self.facts.infer_writers(self.calls, &self.optional);
        let pinned = pinned.map_err(|orphan| ContradictionBetweenResponses::UnwrittenPair {
            reader: self.reader_of(&orphan),
            key: orphan.key,
            revision: orphan.revision,
        })?;
        for (id, revision) in &pinned {
            self.positions[*id] = Some(KvRevisionBeforeCall {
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

    /// Returns the index of a call that read `orphan`. `orphan` is a key-value pair that appeared in a response,
    /// although no call can have written it.
    fn reader_of(&self, orphan: &KeyValuePairWithUnknownWriter) -> usize {
        let shows = |id: &&usize| match self.calls[**id].result {
            CallOutcomeForLinearization::Done(reply) => reply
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

    /// Updates the constraints with the outcomes that were inferred for unanswered calls.
    ///
    /// If a call must have taken effect, the linearization must now include it, before the inferred deadline. If a call
    /// cannot have taken effect, the search no longer considers it.
    pub(super) fn apply_forced(&mut self, forced: &InferredCallOutcomes) {
        self.optional.retain(|id| !forced.never.contains(id));
        for (id, by) in &forced.by {
            self.ended[*id] = *by;
            self.require(*id);
        }
    }

    /// Returns the deadline of the call `id`: the index of the history event before which the call must take effect.
    pub(super) fn ended(&self, id: usize) -> usize {
        self.ended[id]
    }

    /// Narrows the time interval in which each call can take effect.
    ///
    /// Calls take effect in the order of their key-value revisions. So a call cannot take effect before a call with a
    /// lower revision was sent, nor after a call with a higher revision returned.
    fn narrow(&mut self) -> Result<(), ContradictionBetweenResponses> {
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
                return Err(ContradictionBetweenResponses::SameRevision { first, second });
            }
        }
        let mut latest: Option<usize> = None;
        for group in &groups {
            for (_, _, id) in *group {
                if let Some(latest) = latest {
                    let sent = self.calls[latest].earliest();
                    if self.ended[*id] < sent {
                        let (first, second) = (latest, *id);
                        return Err(ContradictionBetweenResponses::Backwards { first, second });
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

impl<'g, 'c, 'h> LinearizationSearchInput<'g, 'c, 'h> {
    /// Builds the search input from the calls that `scope` covers: all calls, or those of one user or role.
    pub(super) fn new(
        constraints: &'g CallOrderConstraints<'c, 'h>,
        scope: CallsToLinearize<'g, 'h>,
    ) -> LinearizationSearchInput<'g, 'c, 'h> {
        let is_within = |id: &&usize| match scope {
            CallsToLinearize::Whole => true,
            CallsToLinearize::Slice(slice) => {
                slice.includes(&constraints.calls[**id], constraints.certain[**id])
            }
        };
        let mut problem = LinearizationSearchInput {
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

    /// Returns whether the call `id` certainly took effect even though its client got no response. The responses to
    /// other calls can prove this.
    pub(super) fn is_certain(&self, id: usize) -> bool {
        self.constraints.certain[id]
    }

    /// Returns the input for a smaller search, over the calls that remain to be linearized.
    ///
    /// `placed[id]` is true if the call `id` is already in the linearization, and such calls are excluded. `until` is
    /// the index of a history event. Calls that were sent after that event are excluded too. Calls that were sent
    /// before that event but return after it become optional: the linearization may omit them.
    pub(super) fn remainder(
        &self,
        placed: &[bool],
        until: usize,
    ) -> LinearizationSearchInput<'g, 'c, 'h> {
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
        LinearizationSearchInput {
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

    /// Returns the call at index `id` in the list of all calls of the history.
    pub(super) fn call(&self, id: usize) -> &'g ObservedCall<'h> {
        &self.constraints.calls[id]
    }

    /// Returns the earliest point at which the call `id` can take effect, as the index of a history event. The call
    /// takes effect after that event.
    pub(super) fn sent(&self, id: usize) -> usize {
        self.constraints.sent[id]
    }

    /// Returns the deadline of the call `id`: the index of the history event before which the call must take effect.
    pub(super) fn ended(&self, id: usize) -> usize {
        self.constraints.ended[id]
    }

    /// Returns the indices of the calls that must precede the serializable read `id` in the linearization. These are
    /// the calls that the read's member had answered before the read was sent.
    pub(super) fn predecessors(&self, id: usize) -> &'g [usize] {
        self.constraints
            .predecessors
            .get(&id)
            .map_or(&[], Vec::as_slice)
    }

    /// Returns the key-value revision at which the call `id` executed, and whether the call created the next revision.
    /// Returns `None` if this is not known.
    pub(super) fn position(&self, id: usize) -> Option<KvRevisionBeforeCall> {
        self.constraints.positions[id]
    }

    /// Returns what the responses reveal about the keys: which values each key had, and at which revisions it was
    /// written.
    pub(super) fn facts(&self) -> &'g InferredKeyFacts<'h> {
        &self.constraints.facts
    }

    fn find_twins(&mut self) {
        let mut last: BTreeMap<(Option<u64>, bool, i64, String), usize> = BTreeMap::new();
        for id in &self.optional {
            let call = self.call(*id);
            if matches!(call.op, Op::Login { .. }) {
                continue; // Logins are never interchangeable, because each issues its own token.
            }
            let signature = (
                call.token,
                call.is_assumed_authorised,
                call.revision_max,
                format!("{:?}", call.op),
            );
            self.previous_identical[*id] = last.insert(signature, *id);
        }
    }
}

/// Returns whether a call of unknown outcome could have affected the response of any other call. A read cannot, and
/// neither can a login whose token is never used.
fn can_matter(call: &ObservedCall<'_>) -> bool {
    match call.op {
        Op::Login { .. } => call.token_is_used,
        _ => !call.only_reads(),
    }
}

/// Works out from the response `reply` at which key-value revision the call executed, and whether the call created the
/// next revision. Returns `None` if the response does not show this.
fn position_from_reply(op: &Op, reply: &Reply) -> Option<KvRevisionBeforeCall> {
    // A login reads the state at two points, and the model does not define which of them its response header reflects.
    if matches!(op, Op::Login { .. }) || (!op.is_data() && reply.revision == 0) {
        return None;
    }
    let writes = changed(op, reply);
    let revision = reply.revision.saturating_sub(i64::from(writes));
    Some(KvRevisionBeforeCall { revision, writes })
}

/// Returns whether the key-value operation `op` changed any key, judging by its response `reply`.
fn changed(op: &Op, reply: &Reply) -> bool {
    match op {
        Op::Put { .. } => true,
        Op::Delete { .. } => reply.count > 0,
        _ => executed_branch(op, reply).any(|(op, reply)| changed(op, reply)),
    }
}
