//! Prepares the calls to one independent part of the system, such as a key, for the linearization search.
//!
//! A call with a known response is called *required*, because it must appear in the linearization. A call with an
//! unknown outcome is called *optional*, because it may be left out.

use super::history::{CallOutcome, History};
use super::model::Model;
use std::collections::BTreeMap;

/// One partition of a history. It holds the calls to one independent object, such as one key, and can be checked
/// separately from the other partitions.
pub(super) struct HistoryPartition<'h, M: Model> {
    /// All calls, in the order in which they were sent.
    pub(super) calls: Vec<CallInHistoryPartition<'h, M>>,
    /// Invocation and response events of the calls with a known outcome, in real-time order.
    pub(super) events: Vec<CallStartOrEndEvent>,
    /// The calls that have an unknown outcome and may change the state. They are optional, because the linearization
    /// may leave them out. Each element is an index into `calls`. The list is in the order in which the calls were
    /// sent.
    pub(super) optional: Vec<usize>,
    /// Position in `events` at which the first blind write with an unknown outcome was sent, or `usize::MAX` if there
    /// is no such write. The write has no event of its own, so this is the index of the event that follows it. A blind
    /// write is a write whose result does not depend on the previous state.
    pub(super) first_optional_write: usize,
    /// The calls that have an unknown outcome and whose effect depends on the previous state. An append is an example
    /// of such a call. Each element is an index into `calls`.
    pub(super) dependent: Vec<usize>,
    /// Whether an optional call may take effect any number of times.
    pub(super) has_repeatable_calls: bool,
}

/// One call of a history partition, together with the data that the linearizability search needs about the call.
pub(super) struct CallInHistoryPartition<'h, M: Model> {
    /// Index of the call in the history.
    pub(super) id: usize,
    pub(super) call: &'h M::Call,
    /// The call's response. It is `None` if the call's outcome is unknown. The linearization may leave out such a call.
    pub(super) answer: Option<&'h M::Answer>,
    /// Whether the call is read-only, which means that it never changes the object's state.
    pub(super) is_read: bool,
    /// Whether the call is a blind write. The state after a blind write does not depend on the state before it.
    pub(super) is_write: bool,
    /// Position at which the call was sent, as an index into the partition's `events` list.
    ///
    /// - If the outcome is known, this is the index of the call's invocation event.
    /// - If the outcome is unknown, the call has no events. This is then the index of the first event after the call
    ///   was sent.
    pub(super) sent: usize,
    /// Position of this call in the bit set with which the search tracks the calls that it has linearized. The position
    /// equals the call's index in the partition's `optional` list. The field is used only if the call's outcome is
    /// unknown.
    pub(super) bit: usize,
    /// Index of the latest earlier call with the same request as this call, if both have an unknown outcome. Such calls
    /// are interchangeable, so the search linearizes them only in the order in which they were sent.
    pub(super) identical_earlier: Option<usize>,
    /// Position in `events` from which the required changes that are sent must all follow this optional call.
    pub(super) deadline: usize,
}

/// The start or the end of one call, that is, its invocation or its response. Only calls with a known outcome have
/// these events.
#[derive(Clone, Copy, Debug)]
pub(super) struct CallStartOrEndEvent {
    pub(super) call: usize,
    pub(super) is_end: bool,
    /// Index of the other event of the same call. If this event is the invocation, the other event is the response, and
    /// vice versa.
    pub(super) other: usize,
}

/// Splits the calls of a history into independent groups, for example one group for each key. The model's `part` method
/// decides which group a call belongs to.
///
/// Each group is a list of indices into the history's calls. The groups are ordered by their first call. Calls that are
/// known to have had no effect are left out.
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
    /// Builds a partition from some calls of `history`. `ids` holds the indices of these calls. If `keep_response`
    /// returns false for a call, the call's response is ignored and its outcome counts as unknown.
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
            has_repeatable_calls: false,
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
            part.calls.push(CallInHistoryPartition {
                id: *id,
                call: &recorded.call,
                answer,
                is_read: model.is_read(&recorded.call, answer),
                is_write: model.is_write(&recorded.call),
                sent: recorded.sent,
                bit: 0,
                identical_earlier: None,
                deadline: usize::MAX,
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
            part.events.push(CallStartOrEndEvent {
                call: *call,
                is_end: *is_end,
                other,
            });
        }
        let mut distinct = 0;
        for call in 0..part.calls.len() {
            let sent = part.calls[call].sent;
            part.calls[call].sent = events.partition_point(|(event, ..)| *event < sent);
            if part.calls[call].answer.is_none() && !part.calls[call].is_read {
                let earlier = part.find_identical_earlier(call, distinct);
                distinct += usize::from(earlier.is_none());
                part.calls[call].identical_earlier = earlier;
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

    /// Replaces each group of identical optional calls by one that may take effect any number of times. That loses no
    /// valid order, and the search need not track which of them it has used. With `has_deadlines`, a call whose response
    /// is ignored must still take effect before that response.
    pub(super) fn relax(&mut self, history: &History<M>, has_deadlines: bool) {
        for group in self
            .identical_optional_calls()
            .iter()
            .filter(|_| has_deadlines)
        {
            let interval = |call: usize| history.calls[self.calls[call].id].interval();
            let last = group.iter().map(|call| interval(*call).returned).max();
            let time = |it: &CallStartOrEndEvent| {
                if it.is_end {
                    interval(it.call).returned
                } else {
                    interval(it.call).sent
                }
            };
            self.calls[group[0]].deadline = self.events.partition_point(|it| Some(time(it)) < last);
        }
        for calls in [&mut self.optional, &mut self.dependent] {
            calls.retain(|call| self.calls[*call].identical_earlier.is_none());
        }
        self.has_repeatable_calls = true;
    }

    /// Returns the words that name this partition's object after the word "calls" in a message, such as ` to key1`. The
    /// result is empty if the object has no name.
    pub(super) fn name_suffix(&self, model: &M) -> String {
        match self
            .calls
            .first()
            .map_or("", |entry| model.part(entry.call))
        {
            "" => String::new(),
            // A bare number would not be recognised as a key.
            name if name.parse::<i64>().is_ok() => format!(" to key {name}"),
            name => format!(" to {}", name.escape_debug()),
        }
    }

    /// Returns the largest number of calls with a known outcome that are in progress at the same time.
    pub(super) fn concurrency(&self) -> usize {
        let in_progress = self.events.iter().scan(0, |count, event| {
            *count = if event.is_end { *count - 1 } else { *count + 1 };
            Some(*count)
        });
        in_progress.max().unwrap_or(0)
    }

    /// Groups the calls that have an unknown outcome and may change the state, so that each group holds identical
    /// requests. Within a group, the calls are sorted by send time. The groups are sorted by the send time of their
    /// first call.
    pub(super) fn identical_optional_calls(&self) -> Vec<Vec<usize>> {
        let mut groups: Vec<Vec<usize>> = Vec::new();
        let mut group_of = vec![0; self.calls.len()];
        for &call in &self.optional {
            let earlier = self.calls[call].identical_earlier;
            group_of[call] = earlier.map_or(groups.len(), |earlier| group_of[earlier]);
            match groups.get_mut(group_of[call]) {
                Some(group) => group.push(call),
                None => groups.push(vec![call]),
            }
        }
        groups
    }

    /// Looks for an earlier call that has the same request as `call` and whose outcome is unknown. Returns the index of
    /// the most recent such call. If there have been very many `distinct` requests, a long scan rarely finds one.
    fn find_identical_earlier(&self, call: usize, distinct: usize) -> Option<usize> {
        let wanted = self.calls[call].call;
        let limit = IDENTICAL_SCAN_MAX / if distinct > IDENTICAL_SCAN_MAX { 20 } else { 1 };
        let earlier = self.optional.iter().rev().take(limit);
        earlier
            .copied()
            .find(|other| self.calls[*other].call == wanted)
    }
}

/// Maximum number of earlier calls that are compared with a call to find one with an identical request. Only calls with
/// an unknown outcome are compared. If an identical call is missed because of this limit, the search is slower, but the
/// verdict stays correct.
const IDENTICAL_SCAN_MAX: usize = 1_000;
