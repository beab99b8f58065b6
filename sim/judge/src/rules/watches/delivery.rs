//! Checks open watches.
//!
//! A watch receives the changes to its range from its start revision on, once and in order (P11). Its permission is
//! rechecked at each auth change. It receives nothing after the change that revokes its access, and it is not cancelled
//! for any other auth change (P13). The creation of a watch is checked like a serializable read.
//!
//! A watch must receive each change (P11) and its cancellation (P13) in time, unless a fault may have broken its stream.

use super::responses::{check_resumable, check_stream};
use super::{events, old_compactions, options};
use crate::facts::gatehouse::describe::ViolationKind;
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::facts::gatehouse::{ClientCall, GatehouseFacts, describe};
use crate::model::inconclusive_errors::AUTH_WAS_ENABLED;
use crate::model::{Keyspace, Refusal, WatcherIdentity};
use crate::property::Property;
use crate::record::{Op, Outcome, ReceivedWatchEvent, WatchCallResult, words};
use crate::report::coverage::Rule;
use crate::report::findings::CheckFindings;
use crate::rules::replay_rule::ReplayRule;
use crate::rules::stream_violation::StreamViolation;
use crate::rules::tokens::{jwt_expiry, key_rotation};
use crate::text::Text;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// A watch that a member has created. The struct also records whether the watch's user has since lost the permission to
/// read the watched keys.
struct OpenWatch {
    call: u64,
    /// A twin is created in a state of its own, so its caller can differ from that of the call's own watch.
    is_twin: bool,
    watcher: WatcherIdentity,
    /// Number of auth changes that the reference model had applied when the checker last verified this watch's
    /// permission. The permission needs another check only after this number has changed.
    generation: u64,
    lost: Option<WatchPermissionLoss>,
}

/// Records that a watch lost its read permission. It holds the log index and the key-value revision at which this
/// happened. It also holds the error with which the member must cancel the watch.
#[derive(Clone, Copy)]
struct WatchPermissionLoss {
    index: u64,
    /// Highest key-value revision whose events the watch may still receive after it lost its permission.
    revision: i64,
    refusal: Refusal,
    /// First log index at which the member can notice that the watch has lost its permission. Normally this is the
    /// index of the log entry that removed the permission (the field `index`). It is higher if the member skipped that
    /// log entry by installing a snapshot.
    noticed: u64,
}

/// Checks the watch calls of a history. While the raft log is replayed, it tracks the permission of each watch. After
/// the replay, it checks what each watch received.
pub(crate) struct WatchChecker {
    /// The call number of each watch, and whether it is a twin, by the log index of the state in which it was created.
    by_start_index: BTreeMap<u64, Vec<(u64, bool)>>,
    open: Vec<OpenWatch>,
    /// One element for each compaction. It holds the compaction's log index and the oldest revision that the compaction
    /// kept.
    compactions: Vec<(u64, i64)>,
    /// The keys at each revision and compaction, if the history has watches.
    states: Vec<Keyspace>,
}

impl WatchChecker {
    /// Creates the checker, and collects the watches in the history that a member created successfully.
    pub(crate) fn of(evidence: &GatehouseFacts<'_>) -> WatchChecker {
        let mut opening: BTreeMap<u64, Vec<(u64, bool)>> = BTreeMap::new();
        for call in evidence.run.calls.values() {
            if let (Some(_), Some(served)) = (watched(call), call.served) {
                opening
                    .entry(served.index)
                    .or_default()
                    .push((call.number, false));
            }
        }
        for &(call, index) in &evidence.timeline.served {
            if (evidence.run.calls.get(&call)).is_some_and(|it| has_twin(it.op)) {
                opening.entry(index).or_default().push((call, true));
            }
        }
        WatchChecker {
            by_start_index: opening,
            open: Vec::new(),
            compactions: Vec::new(),
            states: Vec::new(),
        }
    }
}

impl ReplayRule for WatchChecker {
    /// Updates the tracked watches for one state of the reference model. `indices` is the range of log indices that
    /// have this state, and `pass.model` must hold this state.
    ///
    /// The method checks again whether each open watch still has its permission. It then starts to track the watches
    /// that were created in this state.
    fn visit_state(
        &mut self,
        pass: &RaftLogReplayState<'_>,
        indices: RangeInclusive<u64>,
        _: &mut CheckFindings,
    ) {
        let index = *indices.end();
        let generation = pass.model.accounts().generation();
        let compacted = pass.model.keys().compacted();
        if compacted > self.compactions.last().map_or(-1, |(_, last)| *last) {
            self.compactions.push((index, compacted));
        }
        let (keys, version) = (pass.model.keys(), |it: &Keyspace| {
            (it.revision(), it.compacted())
        });
        if !self.by_start_index.is_empty() && self.states.last().map(version) != Some(version(keys))
        {
            self.states.push(keys.clone());
        }
        for watch in &mut self.open {
            if watch.lost.is_none_or(|lost| index <= lost.noticed) && watch.generation != generation
            {
                watch.recheck(pass, index);
            }
        }
        for &(number, is_twin) in self
            .by_start_index
            .range(indices)
            .flat_map(|(_, calls)| calls)
        {
            let call = pass.evidence.run.call(number);
            // An expired token, or one of an unknown key, is ignored while auth is disabled. If that may be the case,
            // the watch's final error shows whether it was.
            let may_be_ignored = !pass.model.accounts().is_enabled()
                && (jwt_expiry::may_be_expired(pass.evidence, call)
                    || key_rotation::may_be_untrusted(pass.evidence, call));
            let was_ignored = may_be_ignored
                && (cause_of_end(call) == Some(Refusal::UserEmpty)
                    || jwt_expiry::is_expired(pass.evidence, call));
            let watcher = match was_ignored {
                true => WatcherIdentity::Anonymous,
                false => pass.model.watcher(call.caller()),
            };
            self.open.push(OpenWatch {
                call: number,
                is_twin,
                watcher,
                generation,
                lost: None,
            });
        }
    }

    /// Checks what each watch received: its events and, if the member cancelled it, the cancellation. Call this method
    /// after the raft log has been replayed.
    fn finish(&mut self, pass: &RaftLogReplayState<'_>, findings: &mut CheckFindings) {
        let is_complete = pass.stop_index > pass.evidence.log.end;
        let streams = &pass.evidence.timeline.watch_streams;
        let states = Vec::from_iter(&self.states);
        self.check_early_ends(pass, findings);
        for watch in self.open.iter().filter(|it| !it.is_twin) {
            findings.coverage.count(Rule::WatchEvents, true);
            let call = pass.evidence.run.call(watch.call);
            let found = watched(call).and_then(|watched| {
                let has_other_cause = self.is_behind_compaction(pass, call, watched)
                    || watched.ended.is_some() && self.is_ended_by_other_watch(pass, call);
                let end = watch.check_end(pass, call, watched, has_other_cause);
                let changes = || check_changes(pass, call, watched, is_complete);
                let missed = || {
                    self.check_missed(pass, watch, watched, findings)
                        .filter(|_| is_complete)
                };
                let options = || {
                    let written = expected_changes(pass, call).filter(|_| is_complete)?;
                    let (keys, watch) = (pass.model.keys(), call.op.as_watch()?);
                    let (_, sentence) = options::check(keys, watch, call.reply()?, &written)?;
                    let revision = options::wrong_revision(keys, call.reply()?, &written);
                    Some(StreamViolation {
                        revision,
                        ..StreamViolation::new(
                            Property::P11,
                            ViolationKind::WrongResponse,
                            sentence,
                        )
                    })
                };
                let stream = || {
                    let responses = streams.get(&call.number).filter(|_| is_complete)?;
                    let (property, sentence) =
                        check_resumable(pass, call, responses).or_else(|| {
                            Some((Property::P11, check_stream(pass, call, &states, responses)?))
                        })?;
                    Some(StreamViolation::new(
                        property,
                        ViolationKind::WrongResponse,
                        sentence,
                    ))
                };
                end.or_else(changes)
                    .or_else(missed)
                    .or_else(options)
                    .or_else(stream)
            });
            if let Some(violation) = found.filter(|_| call.returned().is_some()) {
                violation.report(pass, call, findings);
            }
        }
    }
}

impl WatchChecker {
    /// Whether another watch on the stream of `call` gave the member cause to end it as it did. `docs/auth.md`: "If a new login may cure
    /// the cause, the whole stream fails".
    fn is_ended_by_other_watch(
        &self,
        pass: &RaftLogReplayState<'_>,
        call: &ClientCall<'_>,
    ) -> bool {
        let reached = pass.evidence.applied_indices.max_during(call);
        // A kept stream can still have the watch of the client's previous call, whose cancellation is on its way.
        let previous = pass.evidence.run.earlier_watches(call).last();
        let previous = previous.filter(|it| it.has_left_watch());
        let twins = self.open.iter().filter(|it| match it.is_twin {
            true => it.call == call.number,
            false => previous.is_some_and(|previous| previous.number == it.call),
        });
        twins.filter_map(|twin| twin.lost).any(|lost| {
            matches!(lost.refusal, Refusal::UserEmpty | Refusal::InvalidToken)
                && lost.index <= reached
                && cause_of_end(call) == Some(lost.refusal)
        })
    }

    /// Checks the streams that ended for want of a login before the call's own watch was confirmed.
    fn check_early_ends(&self, pass: &RaftLogReplayState<'_>, findings: &mut CheckFindings) {
        for call in pass.evidence.run.calls.values() {
            if let Some((end, Outcome::Unknown { message, .. })) = call.returned()
                && message == AUTH_WAS_ENABLED
                && pass.evidence.applied_indices.max_during(call) < pass.stop_index
                && !self.is_ended_by_other_watch(pass, call)
            {
                let name = describe::call(call);
                let sentence =
                    format!("{name} failed with `{message}`, but had no anonymous watch");
                findings.violation(end.event, Property::P13, &sentence, vec![call.number]);
            }
        }
    }

    /// Whether the member rightly cancelled the watch with a "compacted" error. The error is right if the next revision
    /// to deliver had been compacted. This can happen to a slow watch, or to one that starts at a past revision.
    fn is_behind_compaction(
        &self,
        pass: &RaftLogReplayState<'_>,
        call: &ClientCall<'_>,
        watched: &WatchCallResult,
    ) -> bool {
        let is_compacted_error =
            |ended: &Text| Refusal::from_message(ended) == Some(Refusal::Compacted);
        let (Some((end, _)), true) = (
            call.returned(),
            watched.ended.as_ref().is_some_and(is_compacted_error),
        ) else {
            return false;
        };
        let reached = pass
            .evidence
            .applied_indices
            .of_member(call.member, end.event);
        let mut known = self.compactions.iter().rev();
        let compacted = known.find(|(index, _)| *index <= reached);
        let next = events::next_revision(first_revision(call).unwrap_or(0), &watched.changes);
        let follows_lost_revision = pass
            .model
            .keys()
            .end_of_skip(next.saturating_sub(1))
            .is_some_and(|end| next < end);
        follows_lost_revision
            || compacted.is_some_and(|&(index, oldest)| {
                next < oldest
                    || next == oldest && old_compactions::may_follow(pass.evidence, index, call)
            })
    }

    /// Returns a violation if a watch response is overdue: the client kept its watch open long enough, but the response
    /// never arrived. The response can be a watch event, or the cancellation that must follow a lost permission.
    fn check_missed(
        &self,
        pass: &RaftLogReplayState<'_>,
        watch: &OpenWatch,
        watched: &WatchCallResult,
        findings: &mut CheckFindings,
    ) -> Option<StreamViolation> {
        let (evidence, call) = (pass.evidence, pass.evidence.run.call(watch.call));
        let due_us = |index| evidence.delivery_due(call, evidence.known_us(call, index));
        let overdue = |index| {
            let [known, end] = [evidence.known_us(call, index), call.ended_us].map(words::seconds);
            (due_us(index) <= call.ended_us).then(|| format!("n{} had applied that change by {known}, and the client kept the watch open until {end}", call.member))
        };
        let index_of = |change: &ReceivedWatchEvent| {
            let mut entries = evidence.log.entries().map(|entry| entry.applied);
            entries
                .find(|it| it.kv_revision >= change.revision)
                .map_or(u64::MAX, |it| it.index)
        };
        if let Some(last) = watched.changes.last() {
            // A progress notification must not overtake the event.
            let is_confirmed = call
                .reply()?
                .progress()
                .iter()
                .any(|it| it.revision >= last.revision);
            findings.coverage.count(
                Rule::WatchDelivery,
                is_confirmed || overdue(index_of(last)).is_some(),
            );
        }
        if let Some(lost) = watch
            .lost
            .filter(|it| evidence.known_us(call, it.index) <= call.ended_us)
        {
            let planned_end_us = call
                .last_served_us
                .saturating_add(call.op.as_watch()?.for_ms.saturating_mul(1_000));
            findings
                .coverage
                .count(Rule::WatchRevocation, due_us(lost.index) <= planned_end_us);
        }
        let last = watch.lost.map_or(i64::MAX, |lost| lost.revision);
        let missed = expected_changes(pass, call)?
            .into_iter()
            .nth(watched.changes.len());
        if let Some(missed) = missed.filter(|missed| missed.revision <= last) {
            let sentence = format!(
                "never received {}: {}",
                words::change(&missed),
                overdue(index_of(&missed))?
            );
            let violation =
                StreamViolation::new(Property::P11, ViolationKind::MissedEvent, sentence);
            return Some(StreamViolation {
                revision: Some(missed.revision),
                ..violation
            });
        }
        if let Some((index, _)) = self
            .compactions
            .iter()
            .find(|(_, oldest)| first_revision(call) < Some(*oldest))
            && *index <= call.served?.index
        {
            let sentence = format!(
                "was not cancelled, but its first revision was compacted: {}",
                overdue(*index)?
            );
            return Some(StreamViolation::new(
                Property::P11,
                ViolationKind::WrongResponse,
                sentence,
            ));
        }
        let lost = watch.lost?;
        let sentence = format!("was not cancelled ({})", overdue(lost.index)?);
        Some(StreamViolation::after_loss(
            ViolationKind::StayedOpen,
            sentence,
            lost.cause(),
        ))
    }
}

impl WatchPermissionLoss {
    fn cause(self) -> (u64, Refusal) {
        (self.index, self.refusal)
    }
}

impl OpenWatch {
    /// Checks whether the watch still has its permission after the auth change at log index `index`. If it does not,
    /// the method records the loss.
    fn recheck(&mut self, pass: &RaftLogReplayState<'_>, index: u64) {
        let call = pass.evidence.run.call(self.call);
        let end = call.returned().map_or(usize::MAX, |(end, _)| end.event);
        let during = call.sent..end;
        let mut skips = pass.evidence.applied_indices.skips.iter();
        let skip = skips.find(|it| it.covers(call.member, index) && during.contains(&it.event));
        self.generation = pass.model.accounts().generation();
        let Err(refusal) = pass.model.check_watch(&self.watcher, call.op) else {
            return;
        };
        if let Some(lost) = &mut self.lost {
            // The member reports the error that applies in the snapshot's state.
            lost.refusal = refusal;
            return;
        }
        // The member cannot tell which skipped writes precede the change, so it may deliver none of them.
        let before = skip.and_then(|skip| pass.evidence.log.entry(skip.from));
        let revision = before.map_or(pass.model.kv_revision(), |entry| entry.applied.kv_revision);
        self.lost = Some(WatchPermissionLoss {
            index,
            revision,
            refusal,
            noticed: skip.map_or(index, |skip| skip.to),
        });
    }

    /// Checks how the watch ended. Returns a violation if the watch received events after it had lost its permission,
    /// or if it was cancelled for a wrong reason.
    ///
    /// `has_other_cause` is true if a compaction or a twin explains the end.
    fn check_end(
        &self,
        pass: &RaftLogReplayState<'_>,
        call: &ClientCall<'_>,
        watched: &WatchCallResult,
        has_other_cause: bool,
    ) -> Option<StreamViolation> {
        // The applied index at the end of the call may be lower, after a restart.
        let reached = pass.evidence.applied_indices.max_during(call);
        let lost = self.lost.filter(|lost| lost.index <= reached);
        if let Some(lost) = lost {
            let mut changes = watched.changes.iter();
            if let Some(late) = changes.find(|change| change.revision > lost.revision) {
                let sentence = format!("received {}", words::change(late));
                let violation =
                    StreamViolation::after_loss(ViolationKind::LeakedEvent, sentence, lost.cause());
                return Some(violation.with_event(late.revision, words::change(late)));
            }
        }
        let ended = watched.ended.as_ref()?;
        if has_other_cause
            || lost.is_some_and(|lost| Refusal::from_message(ended) == Some(lost.refusal))
        {
            return None;
        }
        let sentence = format!("was cancelled with `{}`", ended.escape_debug());
        Some(match lost {
            Some(lost) => {
                let sentence = format!("{sentence} instead of `{}`", lost.refusal.text());
                StreamViolation::after_loss(ViolationKind::WrongResponse, sentence, lost.cause())
            }
            None => {
                let sentence = format!("{sentence}, but its permission had not been revoked");
                StreamViolation::new(Property::P13, ViolationKind::Cancelled, sentence)
            }
        })
    }
}

/// Compares the events that a watch received with the events that it should receive. The received events must be a
/// prefix of the expected events. Otherwise the function returns a violation.
///
/// `is_complete` is false if the replay of the raft log stopped early. In that case, only events up to the reference
/// model's current revision are checked.
fn check_changes(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    watched: &WatchCallResult,
    is_complete: bool,
) -> Option<StreamViolation> {
    let known = pass.model.kv_revision();
    let is_known = |change: &&ReceivedWatchEvent| is_complete || change.revision <= known;
    let received = watched.changes.iter().filter(is_known).collect();
    let wrong = events::first_wrong(received, &expected_changes(pass, call)?)?;
    let (events::WrongEvent::GoesBack { after: event, .. }
    | events::WrongEvent::Differs {
        received: event, ..
    }) = wrong;
    let sentence = match watched.changes.iter().filter(|it| *it == event).count() {
        ..=1 => wrong.to_string(),
        count => format!("{wrong}; the same event arrived {count} times"),
    };
    Some(
        StreamViolation::new(Property::P11, ViolationKind::WrongEvent, sentence)
            .with_event(event.revision, words::change(event)),
    )
}

/// Returns the key changes that a watch should receive. These are the changes that lie in the watched key range, pass
/// the watch's filters, and are not older than its start revision.
fn expected_changes(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
) -> Option<Vec<ReceivedWatchEvent>> {
    let watch = call.op.as_watch()?;
    let from = first_revision(call)?;
    let mut changes = events::expected(pass.model.keys(), watch, from);
    if old_compactions::precedes(pass.evidence, from, call) {
        let received = &watched(call)?.changes;
        let is_kept = |change: &ReceivedWatchEvent| {
            change.value.is_some() && !pass.model.keys().pairs(&change.key, "", from).is_empty()
        };
        changes.retain(|it| it.revision != from || is_kept(it) || received.contains(it));
    }
    Some(changes)
}

/// Returns the first revision that a watch should receive.
fn first_revision(call: &ClientCall<'_>) -> Option<i64> {
    Some(events::first_revision(
        call.op.as_watch()?,
        call.reply()?.revision,
    ))
}

/// Returns the events that a watch received and how it ended. Returns `None` if the watch was not created or its
/// outcome is unknown.
fn watched<'c>(call: &ClientCall<'c>) -> Option<&'c WatchCallResult> {
    call.reply()?.watched.as_deref()
}

fn has_twin(op: &Op) -> bool {
    (op.as_watch()).is_some_and(|it| it.options.twin || it.options.twin_behind)
}

/// Returns the reason with which the member ended the watch `call`, or its stream.
fn cause_of_end(call: &ClientCall<'_>) -> Option<Refusal> {
    match call.returned()? {
        (_, Outcome::Unknown { message, .. }) if message == AUTH_WAS_ENABLED => {
            Some(Refusal::UserEmpty)
        }
        _ => Refusal::from_message(watched(call)?.ended.as_ref()?),
    }
}
