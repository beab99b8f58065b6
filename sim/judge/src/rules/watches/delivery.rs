//! Checks open watches.
//!
//! A watch receives the changes to its range from its start revision on, once and in order (P11). Its permission is
//! rechecked at each auth change. It receives nothing after the change that revokes its access, and it is not cancelled
//! for any other auth change (P13). The creation of a watch is checked like a serializable read.
//!
//! A client that kept its watch open for the planned duration must also have received each change (P11) and the
//! cancellation (P13) in time. A client whose stream broke may have missed anything.

use super::{events, old_compactions, options};
use crate::facts::disturbances::SLACK_US;
use crate::facts::evidence::describe::ViolationKind;
use crate::facts::evidence::pass::RaftLogReplayState;
use crate::facts::evidence::{ClientCall, HistoryEventNumberAndTime, IndexedHistory, describe};
use crate::finding::Subjects;
use crate::model::{Refusal, WatcherIdentity};
use crate::property::Property;
use crate::record::{History, HistoryEventKind, ReceivedWatchEvent, WatchCallResult, words};
use crate::report::findings::{CheckFindings, PropertyViolation};
use crate::rules::tokens::{jwt_expiry, key_rotation};
use crate::text::Text;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// A watch that a member has created. The struct also records whether the watch's user has since lost the permission to
/// read the watched keys.
struct OpenWatch {
    call: u64,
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

/// A range of log entries that a member skipped by installing a snapshot.
struct EntriesSkippedBySnapshot {
    member: u64,
    /// Index of the history event that records the snapshot installation.
    event: usize,
    from: u64,
    to: u64,
}

/// Checks the watch calls of a history. While the raft log is replayed, it tracks the permission of each watch. After
/// the replay, it checks what each watch received.
pub(crate) struct WatchChecker {
    /// Call numbers of the watches. The map's key is the log index of the state in which the member created the watch.
    by_start_index: BTreeMap<u64, Vec<u64>>,
    open: Vec<OpenWatch>,
    skips: Vec<EntriesSkippedBySnapshot>,
    /// One element for each compaction. It holds the compaction's log index and the oldest revision that the compaction
    /// kept.
    compactions: Vec<(u64, i64)>,
}

impl WatchChecker {
    /// Creates the checker, and collects the watches in the history that a member created successfully.
    pub(crate) fn of(evidence: &IndexedHistory<'_>) -> WatchChecker {
        let mut opening: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
        for call in evidence.run.calls.values() {
            if let (Some(_), Some(served)) = (watched(call), call.served) {
                opening.entry(served.index).or_default().push(call.number);
            }
        }
        let skips = if opening.is_empty() {
            Default::default()
        } else {
            snapshot_skips(evidence.history)
        };
        WatchChecker {
            by_start_index: opening,
            open: Vec::new(),
            skips,
            compactions: Vec::new(),
        }
    }

    /// Updates the tracked watches for one state of the reference model. `indices` is the range of log indices that
    /// have this state, and `pass.model` must hold this state.
    ///
    /// The method checks again whether each open watch still has its permission. It then starts to track the watches
    /// that were created in this state.
    pub(crate) fn visit_state(
        &mut self,
        pass: &RaftLogReplayState<'_>,
        indices: RangeInclusive<u64>,
    ) {
        let index = *indices.end();
        let generation = pass.model.accounts().generation();
        let compacted = pass.model.keys().compacted();
        if compacted > self.compactions.last().map_or(-1, |(_, last)| *last) {
            self.compactions.push((index, compacted));
        }
        for watch in &mut self.open {
            if watch.lost.is_none_or(|lost| index <= lost.noticed) && watch.generation != generation
            {
                watch.recheck(pass, &self.skips, index);
            }
        }
        for number in self
            .by_start_index
            .range(indices)
            .flat_map(|(_, calls)| calls)
        {
            let call = pass.evidence.run.call(*number);
            // An expired token, or one of an unknown key, is ignored while auth is disabled. If that may be the case,
            // the watch's final error shows whether it was.
            let may_be_ignored = !pass.model.accounts().is_enabled()
                && (jwt_expiry::may_be_expired(pass.evidence, call)
                    || key_rotation::may_be_untrusted(pass.evidence, call));
            let ended =
                watched(call).and_then(|watched| Refusal::from_message(watched.ended.as_ref()?));
            let was_ignored = may_be_ignored
                && (ended == Some(Refusal::UserEmpty)
                    || jwt_expiry::is_expired(pass.evidence, call));
            let watcher = match was_ignored {
                true => WatcherIdentity::Anonymous,
                false => pass.model.watcher(call.caller()),
            };
            self.open.push(OpenWatch {
                call: *number,
                watcher,
                generation,
                lost: None,
            });
        }
    }

    /// Checks what each watch received: its events and, if the member cancelled it, the cancellation. Call this method
    /// after the raft log has been replayed.
    pub(crate) fn finish(&self, pass: &RaftLogReplayState<'_>, findings: &mut CheckFindings) {
        let is_complete = pass.stop_index > pass.evidence.log.end;
        for watch in &self.open {
            let call = pass.evidence.run.call(watch.call);
            let found = watched(call).and_then(|watched| {
                let is_too_late = self.is_behind_compaction(pass, call, watched);
                let end = watch.check_end(pass, call, watched, is_too_late);
                let changes = || check_changes(pass, call, watched, is_complete);
                let missed = || {
                    self.check_missed(pass, watch, watched)
                        .filter(|_| is_complete)
                };
                let options = || {
                    let written = expected_changes(pass, call).filter(|_| is_complete)?;
                    let (keys, watch) = (pass.model.keys(), call.op.as_watch()?);
                    let (_, sentence) = options::check(keys, &watch, call.reply()?, &written)?;
                    let revision = options::wrong_revision(keys, call.reply()?, &written);
                    Some((Property::P11, sentence, None, revision))
                };
                end.or_else(changes).or_else(missed).or_else(options)
            });
            if let (Some((property, sentence, calls, revision)), Some((end, _))) =
                (found, call.returned())
            {
                findings.record(PropertyViolation {
                    event: end.event,
                    property,
                    sentence: format!(
                        "{} {sentence}",
                        describe::headline_with_call(
                            pass.evidence.run,
                            call,
                            ViolationKind::WrongResponse
                        )
                    ),
                    subjects: Subjects {
                        revision,
                        ..Subjects::default().with_calls(std::iter::once(call.number).chain(calls))
                    },
                });
            }
        }
    }
}

impl WatchChecker {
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
        compacted.is_some_and(|&(index, oldest)| {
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
    ) -> Option<WatchViolation> {
        let call = pass.evidence.run.call(watch.call);
        let (end, _) = call.returned().filter(|_| watched.left)?;
        let disturbances = &pass.evidence.disturbances;
        // Returns when the member applied `index`, if the cluster was then stable long enough to notify the client
        // before it left.
        let known = |index| {
            let known =
                pass.evidence
                    .applied_indices
                    .first_reaching(call.member, index, call.sent)?;
            let since_us = known.at_us.saturating_sub(SLACK_US);
            let due_us = disturbances
                .first_stable_for(since_us, 2 * SLACK_US)
                .unwrap_or(u64::MAX);
            let is_long = known.at_us.saturating_add(SLACK_US) <= end.at_us;
            (due_us <= end.at_us && disturbances.is_present(call.member, known.at_us, due_us)
                || is_long && disturbances.is_stable_between(since_us, end.at_us))
            .then_some(known)
        };
        let describe_timing = |known: HistoryEventNumberAndTime| {
            let (member, since) = (call.member, describe::time(known));
            let left = describe::time(end);
            format!(
                "n{member} had applied that change by {since}, and the client kept the watch open until {left}"
            )
        };
        let last = watch.lost.map_or(i64::MAX, |lost| lost.revision);
        let received = watched.changes.len();
        let missed = expected_changes(pass, call)?.into_iter().nth(received);
        if let Some(missed) = missed.filter(|missed| missed.revision <= last) {
            let entries = &mut pass.evidence.log.entries();
            let entry = entries.find(|entry| entry.applied.kv_revision >= missed.revision)?;
            let known = known(entry.applied.index)?;
            let change = words::change(&missed);
            let sentence = format!("never received {change}: {}", describe_timing(known));
            return Some((Property::P11, sentence, None, Some(missed.revision)));
        }
        let lost = watch.lost?;
        let known = known(lost.index)?;
        let (reason, by) = describe_loss(pass, lost);
        let sentence = format!(
            "was not cancelled, but {reason}: {}",
            describe_timing(known)
        );
        Some((Property::P13, sentence, by, None))
    }
}

/// The violated property, the problem, the call that revoked the access, and the revision of the wrong event.
type WatchViolation = (Property, String, Option<u64>, Option<i64>);

impl OpenWatch {
    /// Checks whether the watch still has its permission after the auth change at log index `index`. If it does not,
    /// the method records the loss. `skips` lists the log entries that members skipped by installing snapshots.
    fn recheck(
        &mut self,
        pass: &RaftLogReplayState<'_>,
        skips: &[EntriesSkippedBySnapshot],
        index: u64,
    ) {
        let call = pass.evidence.run.call(self.call);
        let end = call.returned().map_or(usize::MAX, |(end, _)| end.event);
        let during = call.sent..end;
        let skip = skips.iter().find(|skip| {
            let is_over = skip.from < index && index <= skip.to;
            is_over && skip.member == call.member && during.contains(&skip.event)
        });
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
    /// `too_late` is true if the member correctly cancelled the watch because the next revision to deliver had been
    /// compacted.
    fn check_end(
        &self,
        pass: &RaftLogReplayState<'_>,
        call: &ClientCall<'_>,
        watched: &WatchCallResult,
        too_late: bool,
    ) -> Option<WatchViolation> {
        // The applied index at the end of the call may be lower, after a restart.
        let reached = pass.evidence.applied_indices.max_during(call);
        let lost = self.lost.filter(|lost| lost.index <= reached);
        if let Some(lost) = lost {
            let mut changes = watched.changes.iter();
            if let Some(late) = changes.find(|change| change.revision > lost.revision) {
                let (reason, by) = describe_loss(pass, lost);
                let sentence = format!(
                    "received {}, but should have ended at revision {}: {reason}",
                    words::change(late),
                    lost.revision
                );
                return Some((Property::P13, sentence, by, Some(late.revision)));
            }
        }
        let ended = watched.ended.as_ref()?;
        if too_late || lost.is_some_and(|lost| Refusal::from_message(ended) == Some(lost.refusal)) {
            return None;
        }
        let (reason, by) = lost.map_or_else(
            || ("its permission had not been revoked".to_owned(), None),
            |lost| describe_loss(pass, lost),
        );
        let sentence = format!(
            "was cancelled with `{}`, but {reason}",
            ended.escape_debug()
        );
        Some((Property::P13, sentence, by, None))
    }
}

/// Describes how a watch lost its permission. Returns the text and, if it is known, the number of the call that revoked
/// the permission.
fn describe_loss(
    pass: &RaftLogReplayState<'_>,
    lost: WatchPermissionLoss,
) -> (String, Option<u64>) {
    let WatchPermissionLoss { index, refusal, .. } = lost;
    let by = pass.changes.iter().find(|change| change.index == index);
    let by = by.map(|change| change.call);
    let what = by.map_or_else(
        || "a snapshot".to_owned(),
        |call| describe::call(pass.evidence.run.call(call)),
    );
    let why = refusal.text();
    (
        format!("{what} revoked its access at index {index} (`{why}`)"),
        by,
    )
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
) -> Option<WatchViolation> {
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
    Some((Property::P11, sentence, None, Some(event.revision)))
}

/// Returns the key changes that a watch should receive. These are the changes that lie in the watched key range, pass
/// the watch's filters, and are not older than its start revision.
fn expected_changes(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
) -> Option<Vec<ReceivedWatchEvent>> {
    let watch = call.op.as_watch()?;
    let from = first_revision(call)?;
    let mut changes = events::expected(pass.model.keys(), &watch, from);
    if old_compactions::precedes(pass.evidence, from, call) {
        let received = &watched(call)?.changes;
        changes.retain(|change| {
            change.revision != from || change.value.is_some() || received.contains(change)
        });
    }
    Some(changes)
}

/// Returns the first revision that a watch should receive.
fn first_revision(call: &ClientCall<'_>) -> Option<i64> {
    Some(events::first_revision(
        &call.op.as_watch()?,
        call.reply()?.revision,
    ))
}

/// Returns the events that a watch received and how it ended. Returns `None` if the watch was not created or its
/// outcome is unknown.
fn watched<'c>(call: &ClientCall<'c>) -> Option<&'c WatchCallResult> {
    call.reply()?.watched.as_deref()
}

/// Returns one element for each time that a member installed a snapshot. The element holds the member's applied index
/// before and after the installation.
fn snapshot_skips(history: &History) -> Vec<EntriesSkippedBySnapshot> {
    let mut reached: BTreeMap<u64, u64> = BTreeMap::new();
    let mut skips = Vec::new();
    for (event, happened) in history.events.iter().enumerate() {
        match &happened.what {
            HistoryEventKind::Applied(applied) => {
                reached.insert(applied.member, applied.index);
            }
            HistoryEventKind::Started { member, index } => {
                reached.insert(*member, *index);
            }
            HistoryEventKind::Installed(installed) => {
                let (member, to) = (installed.member, installed.index);
                let from = reached.insert(member, to).unwrap_or(0);
                skips.push(EntriesSkippedBySnapshot {
                    member,
                    event,
                    from,
                    to,
                });
            }
            _ => {}
        }
    }
    skips
}
