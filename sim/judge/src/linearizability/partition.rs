//! Prepares the calls to one independent part of the system, such as a key, for the linearization search.
//!
//! A call with a known response is called *required*, because it must appear in the linearization. A call with an
//! unknown outcome is called *optional*, because it may be left out.

use super::history::{CallOutcome, History};
use super::model::Model;
use std::collections::BTreeMap;

/// The calls to one independent part of the system, such as a key.
pub(super) struct HistoryPartition<'h, M: Model> {
    /// All calls, in the order in which they were sent.
    pub(super) calls: Vec<PartitionCall<'h, M>>,
    /// Invocation and response events of the calls with a known outcome, in real-time order.
    pub(super) events: Vec<CallEvent>,
    /// Indices in `calls` of the calls that have an unknown outcome and may change the state, in the order in which
    /// they were sent. The linearization may leave them out.
    pub(super) optional: Vec<usize>,
    /// Index in `events` of the first event after the earliest write with an unknown outcome was sent, or `usize::MAX`
    /// if there is no such write.
    pub(super) first_optional_write: usize,
    /// Indices in `calls` of the calls that have an unknown outcome and whose effect depends on the previous state,
    /// such as an append.
    pub(super) dependent: Vec<usize>,
}

/// A call in a partition, with the data that the search needs.
pub(super) struct PartitionCall<'h, M: Model> {
    /// Index of the call in the history.
    pub(super) id: usize,
    pub(super) call: &'h M::Call,
    /// The call's response, or `None` if its outcome is unknown, in which case the linearization may leave it out.
    pub(super) answer: Option<&'h M::Answer>,
    /// Whether the call leaves every state unchanged.
    pub(super) is_read: bool,
    /// Whether the call is a blind write, which leads to the same state whatever the previous state was.
    pub(super) is_write: bool,
    /// Index of the call's invocation in the partition's `events`. A call with an unknown outcome has no events there,
    /// so for it this is the index of the first event after it was sent.
    pub(super) sent: usize,
    /// For a call with an unknown outcome, its index in the partition's `optional` list. This is also its position in
    /// the search's bit set of linearized calls.
    pub(super) bit: usize,
    /// For a call with an unknown outcome, the index of an earlier identical call with an unknown outcome, if any. The
    /// search linearizes such identical calls only in the order in which they were sent.
    pub(super) identical_earlier: Option<usize>,
}

/// The invocation of, or the response to, a call with a known outcome.
#[derive(Clone, Copy, Debug)]
pub(super) struct CallEvent {
    pub(super) call: usize,
    pub(super) is_end: bool,
    /// Index of the matching event of the same call: the response for an invocation, and the invocation for a response.
    pub(super) other: usize,
}

/// Groups the indices of a history's calls by the independent part of the system that they access, such as a key. The
/// groups are ordered by their first call. Calls that are known to have had no effect are left out.
pub(super) fn group_by_part<M: Model>(model: &M, history: &History<M>) -> Vec<Vec<usize>> {
    let mut parts: Vec<Vec<usize>> = Vec::new();
    let mut known: BTreeMap<&str, usize> = BTreeMap::new();
    for (id, recorded) in history.calls.iter().enumerate() {
        if matches!(recorded.end, CallOutcome::Withdrawn) {
            continue;
        }
        let part = *known
            .entry(model.part(&recorded.call))
            .or_insert(parts.len());
        match parts.get_mut(part) {
            Some(part) => part.push(id),
            None => parts.push(vec![id]),
        }
    }
    parts
}

impl<'h, M: Model> HistoryPartition<'h, M> {
    /// Builds a partition from the calls `ids` of a history. A call for which `keep_response` is false is treated as having an
    /// unknown outcome.
    pub(super) fn new(
        model: &M,
        history: &'h History<M>,
        ids: &[usize],
        keep_response: impl Fn(usize) -> bool,
    ) -> HistoryPartition<'h, M> {
        let mut part = HistoryPartition {
            calls: Vec::with_capacity(ids.len()),
            events: Vec::with_capacity(2 * ids.len()),
            optional: Vec::new(),
            first_optional_write: usize::MAX,
            dependent: Vec::new(),
        };
        // Invocations and responses, to be sorted by their event index in the history.
        let mut events: Vec<(usize, usize, bool)> = Vec::with_capacity(2 * ids.len());
        for (index, id) in ids.iter().enumerate() {
            let recorded = &history.calls[*id];
            let answer = match &recorded.end {
                CallOutcome::Answered { answer, event, .. } if keep_response(*id) => {
                    events.push((recorded.sent, index, false));
                    events.push((*event, index, true));
                    Some(answer)
                }
                _ => None,
            };
            part.calls.push(PartitionCall {
                id: *id,
                call: &recorded.call,
                answer,
                is_read: model.is_read(&recorded.call, answer),
                is_write: model.is_write(&recorded.call),
                sent: recorded.sent,
                bit: 0,
                identical_earlier: None,
            });
        }
        events.sort_unstable();
        let mut begun = vec![0; ids.len()];
        for (position, (_, call, is_end)) in events.iter().enumerate() {
            let other = begun[*call];
            if *is_end {
                part.events[other].other = position;
            }
            begun[*call] = position;
            part.events.push(CallEvent {
                call: *call,
                is_end: *is_end,
                other,
            });
        }
        for call in 0..part.calls.len() {
            let sent = part.calls[call].sent;
            part.calls[call].sent = events.partition_point(|(event, ..)| *event < sent);
            if part.calls[call].answer.is_none() && !part.calls[call].is_read {
                part.calls[call].identical_earlier = part.find_identical_earlier(call);
                part.calls[call].bit = part.optional.len();
                part.optional.push(call);
                if part.calls[call].is_write {
                    part.first_optional_write =
                        part.first_optional_write.min(part.calls[call].sent);
                } else {
                    part.dependent.push(call);
                }
            }
        }
        part
    }

    /// Returns the most recently added call with an unknown outcome whose request is identical to that of `call`.
    fn find_identical_earlier(&self, call: usize) -> Option<usize> {
        let wanted = self.calls[call].call;
        let earlier = self.optional.iter().rev().take(IDENTICAL_SCAN_MAX);
        earlier
            .copied()
            .find(|other| self.calls[*other].call == wanted)
    }
}

/// Maximum number of earlier calls with an unknown outcome that are scanned for an identical request. Overlooking one
/// slows the search down, but cannot change a verdict.
const IDENTICAL_SCAN_MAX: usize = 1_000;
