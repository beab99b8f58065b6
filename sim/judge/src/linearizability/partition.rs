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
    /// The calls that have an unknown outcome and may explain a response, as indices into `calls`. Each group holds
    /// identical requests, which are interchangeable, so the search uses them only in the order in which they were sent.
    /// The groups are in the order of their first calls.
    pub(super) optional: Vec<Vec<usize>>,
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
    /// Index of the call's group in the partition's `optional` list, if it is in one.
    pub(super) group: usize,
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
                group: 0,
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
        for call in &mut part.calls {
            call.sent = events.partition_point(|(event, ..)| *event < call.sent);
        }
        part.group_optional_calls(model);
        part
    }

    /// Replaces each group of identical optional calls by one that may take effect any number of times. That loses no
    /// valid order, and the search need not track which of them it has used. With `has_deadlines`, a call whose response
    /// is ignored must still take effect before that response.
    pub(super) fn relax(&mut self, history: &History<M>, has_deadlines: bool) {
        for group in self.optional.iter().filter(|_| has_deadlines) {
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
        self.optional.iter_mut().for_each(|group| group.truncate(1));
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

    fn group_optional_calls(&mut self, model: &M) {
        let is_optional = |it: &CallInHistoryPartition<'_, M>| it.answer.is_none() && !it.is_read;
        if !self.calls.iter().any(is_optional) {
            return;
        }
        let calls = Vec::from_iter(self.calls.iter().map(|it| (it.call, it.answer)));
        for (call, is_observed) in model.may_be_observed(&calls).into_iter().enumerate() {
            if !is_observed || !is_optional(&self.calls[call]) {
                continue;
            }
            // If there have been very many distinct requests, a long scan rarely finds an identical one.
            let count = self.optional.len();
            let limit = IDENTICAL_SCAN_MAX / if count > IDENTICAL_SCAN_MAX { 20 } else { 1 };
            let is_identical = |group: &usize| calls[self.optional[*group][0]].0 == calls[call].0;
            let group = (0..count).rev().take(limit).find(is_identical);
            self.calls[call].group = group.unwrap_or(count);
            match group {
                Some(group) => self.optional[group].push(call),
                None => self.optional.push(vec![call]),
            }
        }
    }
}

/// Maximum number of groups that are compared with an optional call to find an identical request. If one is missed
/// because of this limit, the search is slower, but the verdict stays correct.
const IDENTICAL_SCAN_MAX: usize = 1_000;
