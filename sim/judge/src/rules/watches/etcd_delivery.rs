//! Checks watches against the log, by the rules that also apply to Gatehouse. An open watch of etcd does not depend on
//! its user's permissions, so only a compaction may end it.

use super::streams;
use crate::facts::calls::call_facts::CallFacts;
use crate::facts::etcd::ReplayedLog;
use crate::model::call_outcomes::HistoryEventInterval;
use crate::model::{KeyRange, Keyspace, Refusal};
use crate::record::calls::Call;
use crate::record::{
    ReceivedWatchEvent, Reply, WatchCallResult, WatchRequest, WatchResponse, words,
};
use crate::report::causes::{self, DetailedCause};
use crate::report::coverage::Rule;
use crate::report::findings::CheckFindings;
use crate::rules::watches::events::{self, WrongEvent};
use crate::rules::watches::options::{self, WrongOption};

/// Time between two responses to a watch that is catching up.
const BATCH_PAUSE_US: u64 = 100_000;

/// The cause of a violation, the objection to the watch, and the revision that it concerns.
type WrongWatch = (DetailedCause, String, Option<i64>);

pub(crate) fn check(indexed: &CallFacts<'_>, log: &ReplayedLog<'_>, findings: &mut CheckFindings) {
    let streams = &indexed.timeline.watch_streams;
    let buffer = indexed.history.header.timing.and_then(|it| it.watch_buffer);
    for call in indexed.calls.values() {
        let Some(watch) = Watch::of(log, call, streams.get(&call.number).copied()) else {
            continue;
        };
        if let Some(last) = watch.watched.changes.last() {
            let is_due = watch
                .applied_us(last)
                .is_some_and(|at_us| watch.is_due(at_us));
            findings.coverage.count(Rule::WatchDelivery, is_due);
        }
        let may_lag = watch.may_have_lagged(buffer.unwrap_or(0));
        if watch.watched.ended.is_some() {
            findings.coverage.count(Rule::Rejection, may_lag.is_some());
        }
        let wrong = (watch.check_events(&watch.watched.changes, watch.first_revision))
            .or_else(|| watch.check_options())
            .or_else(|| watch.check_end(may_lag != Some(false)))
            .or_else(|| watch.check_delivery())
            .or_else(|| watch.check_stream())
            .or_else(|| watch.check_twins());
        if let Some((cause, objection, revision)) = wrong {
            let mut snapshots = log.members.snapshots(call.member, call.interval());
            let cause = cause.with_if(snapshots.next().is_some(), "after-snapshot");
            let writer = revision.and_then(|revision| log.writer_of(revision));
            findings.add_call(cause, call, &format!("it {objection}"), writer.as_slice());
        }
    }
}

/// A watch that was created.
struct Watch<'l, 'h> {
    log: &'l ReplayedLog<'h>,
    call: &'l Call<'h>,
    request: &'h WatchRequest,
    reply: &'h Reply,
    watched: &'h WatchCallResult,
    /// All responses on its stream. Older histories lack them.
    stream: Option<&'l [WatchResponse]>,
    first_revision: i64,
    /// The keys when the watch ended.
    keys: &'l Keyspace,
    /// The events that were committed before the watch ended.
    expected: Vec<ReceivedWatchEvent>,
}

impl<'l, 'h> Watch<'l, 'h> {
    fn of(
        log: &'l ReplayedLog<'h>,
        call: &'l Call<'h>,
        stream: Option<&'l [WatchResponse]>,
    ) -> Option<Self> {
        let (request, reply) = (call.op.as_watch()?, call.reply()?);
        // Older releases reject a negative start only after they have created the watch.
        let ended = reply.watched.as_ref()?.ended.as_ref();
        if request.start_revision < 0
            && ended.is_some_and(|it| Refusal::from_message(it) == Some(Refusal::Compacted))
        {
            return None;
        }
        let first_revision = events::first_revision(request, reply.revision);
        let keys = log.states_during(call.interval()).last()?.model.keys();
        Some(Watch {
            log,
            call,
            request,
            reply,
            watched: reply.watched.as_ref()?,
            stream,
            first_revision,
            keys,
            expected: events::expected(keys, request, first_revision),
        })
    }

    fn check_events(&self, received: &[ReceivedWatchEvent], first: i64) -> Option<WrongWatch> {
        let all = events::expected(self.keys, self.request, first);
        let range = KeyRange::new(&self.request.key, &self.request.range_end);
        if let Some(outside) = received.iter().find(|event| !range.contains(&event.key)) {
            let objection = format!("received {}, outside its range", words::change(outside));
            return Some((causes::WATCH_EVENT_OUTSIDE.into(), objection, None));
        }
        let Some(wrong) = events::first_wrong(received.iter().collect(), &all) else {
            // A member sends all events of one revision together.
            let next = all.get(received.len())?;
            let objection = format!("received a revision without {}", words::change(next));
            return (received.last()?.revision == next.revision)
                .then(|| (self.missing(next), objection, Some(next.revision)));
        };
        let cause = causes::WATCH_EVENTS;
        let (cause, revision) = match &wrong {
            WrongEvent::GoesBack { after, .. } => (cause.with("out-of-order"), after.revision),
            WrongEvent::Differs { received, .. } if received.revision < first => {
                (cause.with("before-start"), received.revision)
            }
            WrongEvent::Differs {
                received,
                expected: Some(expected),
            } if expected < *received && all.contains(received) => {
                (self.missing(expected), expected.revision)
            }
            WrongEvent::Differs { received, .. } => (cause.with("unexpected"), received.revision),
        };
        Some((cause, wrong.to_string(), Some(revision)))
    }

    fn check_twins(&self) -> Option<WrongWatch> {
        let all = events::expected(self.keys, self.request, 1);
        streams::twins(self.stream?, &all).find_map(|(created, received)| {
            let first = events::first_revision(self.request, created.revision);
            let (cause, objection, revision) = self.check_events(&received, first)?;
            let objection = format!(
                "had a twin with the ID {} that {objection}",
                created.watch_id
            );
            Some((cause, objection, revision))
        })
    }

    fn missing(&self, event: &ReceivedWatchEvent) -> DetailedCause {
        let kind = match event.value {
            Some(_) => "missing-put",
            None => "missing-deletion",
        };
        let cause = causes::WATCH_EVENTS.with(kind);
        cause.with_if(event.revision <= self.keys.compacted(), "compacted")
    }

    fn check_options(&self) -> Option<WrongWatch> {
        let mut notified = self.reply.progress().iter().map(|it| it.revision);
        if let Some(future) = notified.find(|revision| *revision > self.keys.revision()) {
            let objection = format!("was notified of revision {future}, which did not exist");
            return Some((causes::WATCH_PROGRESS.with("unexpected"), objection, None));
        }
        let (wrong, objection) =
            options::check(self.keys, self.request, self.reply, &self.expected)?;
        let cause = match wrong {
            WrongOption::PreviousValue => causes::WATCH_EVENTS.with("previous-value"),
            WrongOption::ProgressAhead => causes::WATCH_PROGRESS.with("before-events"),
            WrongOption::ProgressGoesBack => causes::WATCH_PROGRESS.with("out-of-order"),
        };
        Some((cause, objection, None))
    }

    fn check_end(&self, may_lag: bool) -> Option<WrongWatch> {
        let objection = match &self.watched.ended {
            Some(ended) => {
                let next = events::next_revision(self.first_revision, &self.watched.changes);
                if Refusal::from_message(ended) == Some(Refusal::Compacted)
                    && next < self.keys.compacted()
                {
                    return Some((
                        causes::WATCH_END.into(),
                        self.wrong_compaction(next, may_lag)?,
                        None,
                    ));
                }
                let ended = ended.escape_debug();
                format!(
                    "was cancelled with `{ended}`, and its next revision, {next}, was not compacted"
                )
            }
            None if self.watched.left => return None,
            None => {
                let is_stable = (self.log.stability).had_to_serve(self.call.sent_us, self.call);
                is_stable.then(|| "lost its stream in a cluster without faults".to_owned())?
            }
        };
        Some((causes::WATCH_END.into(), objection, None))
    }

    /// Returns an objection to the end of a watch whose `next` revision was compacted.
    fn wrong_compaction(&self, next: i64, may_lag: bool) -> Option<String> {
        let states = (self.log).states_during(self.log.local_interval(self.call, self.call.member));
        let is_current = |revision| {
            states
                .iter()
                .any(|it| it.model.keys().compacted() == revision)
        };
        let own = self
            .stream
            .into_iter()
            .flatten()
            .filter(|it| it.watch_id == 0);
        let mut reported = own.filter_map(|it| it.compact_revision);
        match reported.find(|revision| *revision <= next || !is_current(*revision)) {
            Some(revision) => Some(format!(
                "was cancelled for the compaction at revision {revision}, which cannot have hit its next revision, {next}"
            )),
            None => (!may_lag).then(|| {
                "was cancelled as compacted, although it had no event to catch up on".to_owned()
            }),
        }
    }

    /// Returns whether the watch can have been behind its member when its next revision was compacted, or `None` if the
    /// history does not tell. It is behind after a start in the past, a snapshot, or `buffer` responses that wait.
    fn may_have_lagged(&self, buffer: u64) -> Option<bool> {
        let (log, call) = (self.log, self.call);
        let next = events::next_revision(self.first_revision, &self.watched.changes);
        let compacted = |index: usize| log.states[index].model.keys().compacted();
        let (_, compaction) = log.entries().find(|(index, _)| compacted(*index) > next)?;
        let (key, range_end) = (&self.request.key, &self.request.range_end);
        let changes = self.keys.changes(key, range_end, self.first_revision);
        // A batch of filtered events causes a pause, but no response.
        let filtered = changes.len().saturating_sub(self.expected.len()) as u64;
        let pauses_us = BATCH_PAUSE_US * (self.stream.map_or(0, streams::batches) + filtered);
        let due_us = (log.stability).delivered_by(call.sent_us.saturating_add(pauses_us));
        let is_old = self.first_revision <= self.reply.revision;
        if is_old && due_us.is_none_or(|due_us| compaction.at_us < due_us)
            || (log.members.snapshots(call.member, call.interval()).next()).is_some()
        {
            return Some(true);
        }
        // The events of cancelled twins are dropped unseen.
        let waiting = self.stream.map_or(0, <[_]>::len) + 2 * self.expected.len();
        let is_idle = self.expected.is_empty() && log.stability.had_to_serve(call.sent_us, call);
        (is_idle || self.stream.is_some() && (waiting as u64) < buffer).then_some(false)
    }

    fn check_stream(&self) -> Option<WrongWatch> {
        let are_twins_cancelled = self.is_due(self.middle_us());
        let states = Vec::from_iter(self.log.states.iter().map(|it| it.model.keys()));
        let (detail, objection) = streams::check(&states, self.stream?, are_twins_cancelled)?;
        Some((causes::WATCH_RESPONSE.with(detail), objection, None))
    }

    fn applied_us(&self, event: &ReceivedWatchEvent) -> Option<u64> {
        let index = self.log.index_of_revision(event.revision);
        let times = self.log.members.times_reaching(self.call.member, index);
        times.filter(|at_us| *at_us <= self.call.ended_us).last()
    }

    fn middle_us(&self) -> u64 {
        self.call.sent_us.midpoint(self.call.ended_us)
    }

    /// Whether the watch stayed open until it had to receive what its member knew at `since_us`.
    fn is_due(&self, since_us: u64) -> bool {
        let (log, call) = (self.log, self.call);
        // The client does not notice that its connection is dead while the member is unreachable.
        let mut starts = log.members.starts(call.member).iter();
        let has_restarted = starts.any(|(event, _)| (call.sent..call.ended).contains(event));
        let pauses_us = BATCH_PAUSE_US * self.stream.map_or(0, streams::batches);
        let since_us = since_us.max(call.sent_us).saturating_add(pauses_us);
        let due_us = log.stability.delivered_by(since_us);
        let network = &log.stability.network;
        let due_us = due_us.filter(|due_us| network.is_present(call.member, since_us, *due_us));
        self.watched.left && !has_restarted && due_us.is_some_and(|due_us| due_us <= call.ended_us)
    }

    /// Checks that a watch that stayed open has received all that was due: events, the end that a compaction causes, and
    /// a response to its progress requests.
    fn check_delivery(&self) -> Option<WrongWatch> {
        let (log, call) = (self.log, self.call);
        let left = words::seconds(call.ended_us);
        if let Some(next) = self.expected.get(self.watched.changes.len()) {
            let applied_us = self.applied_us(next)?;
            let (change, applied) = (words::change(next), words::seconds(applied_us));
            let objection = format!(
                "had not received {change} by {left}, which its member had applied at {applied}"
            );
            let cause = self.missing(next).with("overdue");
            return self
                .is_due(applied_us)
                .then_some((cause, objection, Some(next.revision)));
        }
        let at_start = HistoryEventInterval {
            to: call.sent + 1,
            ..log.local_interval(call, call.member)
        };
        let compacted = log
            .states_during(at_start)
            .first()?
            .model
            .keys()
            .compacted();
        if self.first_revision < compacted && self.is_due(call.sent_us) {
            let objection =
                format!("stayed open, and the revisions before {compacted} were compacted");
            return Some((causes::WATCH_END.with("overdue"), objection, None));
        }
        // The last progress request is sent after seven eighths of the watch's time. A watch that waits for a future
        // revision gets no response.
        let middle_us = self.middle_us();
        let first = log.index_of_revision(self.first_revision).max(1);
        let mut reached = log.members.times_reaching(call.member, first);
        let is_unanswered = self.request.options.progress
            && !self.stream.map_or(
                !self.reply.progress().is_empty(),
                streams::answers_progress_request,
            )
            && reached.any(|at_us| at_us <= middle_us)
            && self.is_due(middle_us);
        let objection = format!("had no response to its progress requests by {left}");
        is_unanswered.then(|| (causes::WATCH_PROGRESS.with("overdue"), objection, None))
    }
}
