//! Records the history of a run as it happens: client calls, events reported by members, and injected faults. The
//! recorder also updates the trace hash, which is used to detect nondeterminism, and tracks the current leader. It
//! never waits, and uses an RNG only at a branch of the run, because recording must not affect the run otherwise.
//!
//! This file is long because it holds the recorded state, and the one `match` over all events of a member.

mod activity;
mod applied;
mod call_ids;
mod deletions;
mod digest;
mod etcd;
mod etcd_entries;
mod expiry;
mod lock_steps;
mod members;
mod messages;
mod note_hooks;
mod notes;
mod observations;
mod recovery;
mod state_access;
mod states;
mod stop_reason;
mod trace;
mod votes;

pub(crate) use members::peer_url;
pub(crate) use messages::LinkOrMemberOutage;
pub(crate) use note_hooks::DelaySubject;
pub use notes::{InjectedDelay, MemberState, ObservedOrder, RunDiagnostics};
pub(crate) use observations::Observations;
pub use observations::Obstacle;
pub(crate) use stop_reason::MemberStopReason;

use activity::MemberActivity;
use applied::applied_entry;
use deletions::DeletionTimer;
use digest::DigestCheck;
use gatehouse::message_hooks::{
    self, MessageDeliveryDecision, MessageObserver, RaftMessageSummary,
};
use gatehouse::observer::{ObservedEvent, Observer};
use gatehouse::state::{self, StateMeta};
use gatehouse_judge::history_file::event_json;
use gatehouse_judge::property::Property;
use gatehouse_judge::record::workload::WorkloadRecord;
use gatehouse_judge::record::{
    Annotation, AnnotationKind, Event, FaultEvent, History, HistoryEventKind, Op,
    SnapshotInstalledEvent,
};
use gatehouse_judge::text::Text;
use gatehouse_judge::verdict::Verdict;
use madsim::net::NetSim;
use madsim::time::TimeHandle;
use members::MembershipTracker;
use messages::RaftMessageLog;
use notes::RunDiagnosticsCollector;
use states::PublishedStates;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use trace::TraceHasher;
use votes::VoteTracker;

/// Number of annotations or workload records on one line of a history file.
const RECORDS_PER_EVENT: usize = 200;

/// Maximum number of events in one run: enough for more than a million calls, at about a gigabyte of memory.
///
/// Further events are dropped and the verdict is "undecided". This bounds memory use and the checker's work. A history
/// that is read from a file may have more events.
const EVENTS_MAX: usize = 6_000_000;

/// Maximum size of the events of a run. Reads can return the same values any number of times.
const BYTES_MAX: usize = 512 << 20;

/// Maximum size of one event. Its line in a history file also has the time.
const EVENT_BYTES_MAX: usize = gatehouse_judge::history_file::LINE_BYTES_MAX - 100;

const _: () = assert!(EVENTS_MAX <= gatehouse_judge::history_file::EVENTS_MAX);

/// Handle for recording the history of one run. Clones write to the same history.
#[derive(Clone, Default)]
pub(crate) struct HistoryRecorder(Arc<Mutex<RecordedRun>>);

/// Data recorded during a run. It outlives the simulation, so that a run that panics still has a history.
#[derive(Default)]
pub(crate) struct RecordedRun {
    /// Events of the history, in order.
    pub(crate) events: Vec<Event>,
    /// Hash of the run's events so far, used to detect nondeterminism.
    pub(crate) trace: TraceHasher,
    /// Number of client calls so far. Calls are numbered from 1, so this is also the latest call's number.
    pub(crate) calls: u64,
    /// Virtual time of the last event.
    pub(crate) elapsed: Duration,
    /// Whether the history has become too large, so that all further events are dropped.
    overflowed: bool,
    /// Size of the events in a history file.
    bytes: usize,
    /// The first call whose outcome differed from what the scenario expects.
    pub(crate) unmet_expectation: Option<Verdict>,
    /// The reported failure that takes precedence so far.
    pub(crate) finding: Verdict,
    /// Collector of diagnostic data that is not part of the history, such as the injected delays.
    pub(crate) collector: RunDiagnosticsCollector,
    /// States that the members have published.
    pub(crate) states: PublishedStates,
    /// Tokens that the clients have received. They never enter the history.
    pub(crate) tokens: Vec<String>,
    /// Raft votes cast by the members.
    pub(crate) votes: VoteTracker,
    pub(crate) digests: DigestCheck,
    activity: MemberActivity,
    workload: Vec<WorkloadRecord>,
    /// Whether the history has ended, although the members still run.
    is_closed: bool,
    /// The client name and auth token of each call to the Lock or Election service, keyed by call number.
    ///
    /// A member executes such a call as several raft proposals. The history attributes each proposal to the client and
    /// token stored here.
    lock_calls: BTreeMap<u64, (Text, Option<u64>)>,
    deletions: DeletionTimer,
    members: MembershipTracker,
    etcd_entries: etcd_entries::EntryTranslator,
    /// Raft messages between members, or `None` if they are not recorded.
    messages: Option<RaftMessageLog>,
    /// Term and member number of the current leader, if there is one.
    leader: Option<(u64, u64)>,
    listeners: Vec<EventListener>,
}

/// Gets each event of a member, with that member's number, after the history has it.
type EventListener = Arc<dyn Fn(u64, ObservedEvent<'_>) + Send + Sync>;

impl HistoryRecorder {
    fn record(&self) -> MutexGuard<'_, RecordedRun> {
        // Ignore poisoning: every change is a single push, so a panic cannot leave the record half written.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts keeping a readable trace, with one line of text for every event that is added to the trace hash.
    /// Comparing the traces of two runs shows where they diverge.
    pub(crate) fn keep_trace(&self) {
        self.record().trace.keep_lines();
    }

    pub(crate) fn set_heartbeat(&self, interval: Duration) {
        self.record().deletions.heartbeat = interval;
    }

    /// Enables the recording of raft messages between members.
    pub(crate) fn keep_messages(&self) {
        self.record().messages = Some(RaftMessageLog::default());
    }

    /// Extends the run's duration to the current time, for a run whose last calls are not recorded.
    pub(crate) fn note_time(&self) {
        self.record().elapsed = time_and_message_count().0;
    }

    /// Returns the number of recorded events, and the virtual time of the last one.
    pub(crate) fn progress(&self) -> (usize, Duration) {
        let record = self.record();
        (record.events.len(), record.elapsed)
    }

    /// Starts passing the raft messages of the simulation on the current thread to this recorder. If the recording of
    /// raft messages is not enabled, no messages are passed.
    pub(crate) fn observe_messages(&self) {
        let is_kept = self.record().messages.is_some();
        message_hooks::watch(is_kept.then(|| Box::new(self.clone()) as Box<dyn MessageObserver>));
    }

    /// Records the start of an outage that blocks raft messages: a blocked network link, or a member that is isolated,
    /// down or paused.
    pub(crate) fn start_outage(&self, outage: LinkOrMemberOutage) {
        self.note_stopped(outage, true);
        if let Some(messages) = &mut self.record().messages {
            messages.start_outage(now_us(), outage);
        }
    }

    /// Records the end of an outage, such as a network partition, that blocked raft messages.
    pub(crate) fn end_outage(&self, outage: LinkOrMemberOutage) {
        self.note_stopped(outage, false);
        if let Some(messages) = &mut self.record().messages {
            messages.end_outage(now_us(), outage);
        }
    }

    /// Moves all recorded data out of the recorder and returns it. The recorder is empty afterwards.
    pub(crate) fn take(&self) -> RecordedRun {
        std::mem::take(&mut *self.record())
    }

    /// Records an event at the current virtual time.
    pub(crate) fn event(&self, what: HistoryEventKind) {
        self.record().push(what);
    }

    /// Records that a client sends a call, and returns the number assigned to the call.
    pub(crate) fn invoke(&self, client: &str, member: u64, token: Option<u64>, op: &Op) -> u64 {
        let mut record = self.record();
        record.calls += 1;
        let call = record.calls;
        if let Op::MemberAdd { new, .. } = op {
            record.members.last_added = Some(*new);
        }
        record.etcd_entries.note_call(op);
        if op.place().is_some() {
            record.lock_calls.insert(call, (client.into(), token));
        }
        record.push(HistoryEventKind::Invoke {
            call,
            client: client.into(),
            member,
            token,
            op: Box::new(op.clone()),
        });
        call
    }

    /// Adds records that the history gets at its end. They do not count for the trace hash.
    pub(crate) fn add_records(&self, records: impl IntoIterator<Item = WorkloadRecord>) {
        self.record().workload.extend(records);
    }

    /// Counts a call that the history does not contain as an `Invoke` event.
    pub(crate) fn count_call(&self) {
        self.record().calls += 1;
    }

    /// Logs a fault and records its description in the history.
    pub(crate) fn fault(&self, fault: FaultEvent<&str>) {
        // Users filter the log by this target, so it must not depend on the module's path.
        tracing::info!(target: "gatehouse_sim::recorder", %fault);
        self.event(fault.into());
    }

    /// Records that the outcome of `call` differed from the scenario's expectation.
    pub(crate) fn unmet_expectation(&self, call: u64, sentence: String) {
        let finding = Verdict::violation(Property::Scenario, sentence).about(vec![call]);
        self.record().unmet_expectation.get_or_insert(finding);
    }

    pub(crate) fn unexpected_stop(&self, member: u64, stop: MemberStopReason, cause: String) {
        self.fault(FaultEvent::StoppedByItself {
            member,
            cause: &cause,
        });
        let sentence = format!("n{member} stopped unexpectedly: {cause}");
        let finding = match stop {
            // The disk suffered nothing but delays and power losses, so its store must be consistent.
            MemberStopReason::Store => Verdict::violation(Property::P11, sentence),
            MemberStopReason::Disk | MemberStopReason::Other => Verdict::stuck(sentence),
        };
        self.report(finding.about_member(member));
    }

    /// Returns the member that most recently became leader, unless it has stepped down since.
    pub(crate) fn leader(&self) -> Option<u64> {
        self.record().leader.map(|(_, member)| member)
    }

    /// Returns the raft id of a machine, or `None` if the machine never belonged to the cluster.
    pub(crate) fn raft_id(&self, machine: u64) -> Option<u64> {
        self.record().members.id_of(machine)
    }

    /// Returns the number of the machine with this raft id.
    pub(crate) fn machine(&self, id: u64) -> u64 {
        self.record().members.machine(id).unwrap_or(id)
    }

    pub(crate) fn is_voter(&self, machine: u64) -> bool {
        self.record().members.is_voter(machine)
    }

    /// Whether a machine is a learner (a non-voting member) of the cluster.
    pub(crate) fn is_learner(&self, machine: u64) -> bool {
        self.record().members.is_learner(machine)
    }

    pub(crate) fn is_removed(&self, machine: u64) -> bool {
        self.raft_id(machine).is_some() && !self.is_voter(machine) && !self.is_learner(machine)
    }

    /// Adds `values` to the trace hash, which is compared between runs to detect nondeterminism. No event is recorded
    /// in the history.
    pub(crate) fn add_to_trace(&self, values: &[u64]) {
        let mut record = self.record();
        for value in values {
            record.trace.add_number(*value);
        }
    }

    pub(crate) fn add_listener(&self, listener: EventListener) {
        self.record().listeners.push(listener);
    }

    pub(crate) fn observer(&self, member: u64) -> Arc<dyn Observer> {
        Arc::new(MemberEventRecorder {
            member,
            recorder: self.clone(),
        })
    }
}

impl RecordedRun {
    pub(crate) fn report(&mut self, failure: impl Into<Option<Verdict>>) {
        // The probes would misread an incomplete history.
        if let Some(failure) = failure.into().filter(|_| !self.overflowed) {
            self.finding = std::mem::take(&mut self.finding).or(failure);
        }
    }

    fn published(&mut self, member: u64, index: u64) {
        if self.is_closed {
            return;
        }
        let (elapsed, messages) = time_and_message_count();
        self.trace.add_event(
            nanos(elapsed),
            messages,
            &format!(r#"["published",{member},{index}]"#),
        );
        if let Some(deletion) = self.deletions.published(member, elapsed) {
            self.push(deletion);
        }
    }

    fn push(&mut self, what: HistoryEventKind) {
        if self.is_closed || self.overflowed {
            return;
        }
        let json = event_json(&what);
        self.bytes += json.len();
        if self.events.len() >= EVENTS_MAX || self.bytes > BYTES_MAX || json.len() > EVENT_BYTES_MAX
        {
            let sentence = format!(
                "the history has more than {EVENTS_MAX} events, {BYTES_MAX} bytes, or {EVENT_BYTES_MAX} bytes in one event; \
                 use fewer calls or smaller values"
            );
            self.report(Verdict::undecided(Property::History, sentence));
            self.overflowed = true;
            return;
        }
        let (elapsed, messages) = time_and_message_count();
        self.elapsed = elapsed;
        self.trace.add_event(nanos(elapsed), messages, &json);
        self.events.push(Event {
            at_us: micros(elapsed),
            what,
        });
        self.collector.branch_if_due(self.events.len());
    }

    /// Converts the recorded events, raft messages and annotations into a history.
    pub(crate) fn take_history(&mut self, header: gatehouse_judge::record::Header) -> History {
        let at_us = micros(self.elapsed);
        let message_events = self.messages.take();
        let message_events =
            message_events.map(|messages| messages.to_events(at_us, &self.members));
        let message_events = message_events.into_iter().flatten();
        let annotations = self.collector.annotations.chunks(RECORDS_PER_EVENT);
        let annotations = annotations.map(|batch| HistoryEventKind::Annotations {
            annotations: batch.into(),
        });
        let records = self.workload.chunks(RECORDS_PER_EVENT).map(Box::from);
        self.events.extend(
            message_events
                .chain(annotations)
                .chain(records.map(|records| HistoryEventKind::Workload { records }))
                .map(|what| Event { at_us, what }),
        );
        History {
            header,
            events: std::mem::take(&mut self.events),
        }
    }
}

impl MessageObserver for HistoryRecorder {
    fn sent(&mut self, message: RaftMessageSummary, fate: MessageDeliveryDecision) -> u64 {
        let mut record = self.record();
        let messages = record.messages.get_or_insert_default();
        messages.sent(now_us(), message, fate)
    }

    fn arrived(&mut self, number: u64) {
        if let Some(messages) = &mut self.record().messages {
            messages.arrived(now_us(), number);
        }
    }
}

/// Returns the virtual time since the start of the run, in microseconds.
fn now_us() -> u64 {
    micros(TimeHandle::current().elapsed())
}

/// Returns the virtual time since the start of the run and the number of network messages sent so far.
fn time_and_message_count() -> (Duration, u64) {
    (
        TimeHandle::current().elapsed(),
        NetSim::current().stat().msg_count,
    )
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).expect("the virtual time of a run fits in u64 nanoseconds")
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).expect("the virtual time of a run fits in u64 microseconds")
}

struct MemberEventRecorder {
    member: u64,
    recorder: HistoryRecorder,
}

impl Observer for MemberEventRecorder {
    fn voted(&self, term: u64, candidate: u64) {
        self.recorder
            .record()
            .votes
            .record_vote(self.member, term, candidate);
    }

    fn recalled(&self, term: u64, candidate: u64) {
        let mut record = self.recorder.record();
        let lost = record
            .votes
            .check_after_restart(self.member, term, candidate, now_us());
        record.report(lost);
    }

    fn published_state(&self, state: &state::State) {
        let mut record = self.recorder.record();
        // A former member reuses the indices and revisions of the cluster that was forced to replace its own.
        if !record.members.is_former(self.member) {
            let inconsistency = record.states.publish(self.member, state);
            let wrong_hash = record.digests.check_auth_hash(state);
            record.report(wrong_hash.or(inconsistency));
        }
        record.members.published(self.member, state);
        let collector = &mut record.collector;
        collector.update_member(self.member, |member| {
            // Only a leader reports its term. A follower is at least in the term of its last entry.
            member.term = member.term.max(state.meta().applied_term);
            member.state = Some(state.clone());
        });
    }

    fn state_differs(&self, index: u64, parts: &[&str]) {
        let (member, parts) = (self.member, parts.join(", "));
        let text =
            format!("n{member}'s memory at index {index} differs from its store in: {parts}");
        let mut annotation = Annotation::new(AnnotationKind::Inconsistency, now_us(), member, text);
        annotation.index = Some(index);
        self.recorder.add_annotation(annotation);
    }

    fn audit_log_lagged(&self, first_index: u64, index: u64) {
        self.recorder.event(HistoryEventKind::AuditLagged {
            member: self.member,
            first_index,
            index,
        });
    }

    fn recount_failed(&self, index: u64, problem: &str) {
        let member = self.member;
        let sentence = format!("n{member}'s storage check at index {index} failed: {problem}");
        self.recorder
            .report(Verdict::violation(Property::P10, sentence).about_member(member));
    }

    fn not_durable(&self, subject: &str, problem: &str) {
        let member = self.member;
        let sentence = format!("n{member} treated {subject} as durable, but {problem}");
        self.recorder
            .report(Verdict::violation(Property::P11, sentence).about_member(member));
    }

    fn messages_sent(&self, count: usize) {
        self.recorder.record().activity.messages_sent += count as u64;
    }

    fn ticked(&self, first_busy: &dyn Fn() -> Option<&'static str>) {
        let mut record = self.recorder.record();
        if record.is_closed {
            record
                .activity
                .event_loops
                .insert(self.member, first_busy());
        }
    }

    fn api_started(&self, first_busy: Box<dyn Fn() -> Option<&'static str> + Send>) {
        self.recorder
            .record()
            .activity
            .apis
            .insert(self.member, first_busy);
    }

    fn audited_call_received(&self, call: &str) {
        if let Some(call) = self.recorder.call_number(call) {
            let member = self.member;
            self.recorder
                .event(HistoryEventKind::Received { member, call });
        }
    }

    fn forced_new_cluster(&self, meta: StateMeta, writes: &[state::StoreWrite]) {
        let mut record = self.recorder.record();
        record.record_new_cluster(self.member, meta, writes);
    }

    fn observe(&self, event: ObservedEvent<'_>) {
        self.record_event(event);
        let listeners = self.recorder.record().listeners.clone();
        for listener in listeners {
            listener(self.member, event);
        }
    }
}

impl MemberEventRecorder {
    fn record_event(&self, event: ObservedEvent<'_>) {
        let member = self.member;
        let mut record = self.recorder.record();
        match event {
            ObservedEvent::Started { id, applied } => {
                record.members.started(id, member);
                record.deletions.restarted(member);
                record.digests.forget(member);
                record
                    .collector
                    .update_member(member, |noted| *noted = MemberState::default());
                record.push(HistoryEventKind::Started {
                    member,
                    index: applied,
                });
            }
            ObservedEvent::Role { term, leader } => {
                record.update_leader(member, term, leader);
                record.push(HistoryEventKind::Role {
                    member,
                    term,
                    leader,
                });
            }
            ObservedEvent::Proposed { call, request_id } => {
                if let Some(call) = record.collector.observations.call_ids.v3_number(call) {
                    record.push(HistoryEventKind::Proposed {
                        member,
                        call,
                        request_id,
                    });
                }
            }
            ObservedEvent::Step {
                call,
                request_id,
                op,
            } => record.record_lock_step(member, call, request_id, op),
            ObservedEvent::Served { call, index } => {
                if let Some(call) = record.collector.observations.call_ids.number(call) {
                    record.push(HistoryEventKind::Served {
                        member,
                        call,
                        index,
                    });
                }
            }
            ObservedEvent::Published { index } => record.published(member, index),
            ObservedEvent::Applied {
                term,
                command,
                applied,
                meta,
            } => {
                if let Some(command) = command.filter(|_| applied.result.is_ok()) {
                    record.members.applied(member, &command.op);
                }
                if !record.members.is_former(member) {
                    record.states.apply(applied);
                }
                let wrong_digest = record.digests.check(member, applied, &meta);
                record.report(wrong_digest);
                record.push(applied_entry(member, term, command, applied, &meta));
                let now = record.elapsed;
                record.deletions.applied(member, applied, now);
            }
            ObservedEvent::TailRemoved { .. }
            | ObservedEvent::Truncated { .. }
            | ObservedEvent::SnapshotSent { .. }
            | ObservedEvent::Installed { .. }
            | ObservedEvent::Compared { .. } => {
                if let Some(what) = storage_event(member, &event, &record.members) {
                    record.push(what);
                }
            }
        }
    }
}

/// Converts a member's event about its raft log, a snapshot or its self-check. Returns `None` for any other event.
fn storage_event(
    member: u64,
    event: &ObservedEvent<'_>,
    members: &MembershipTracker,
) -> Option<HistoryEventKind> {
    Some(match *event {
        ObservedEvent::TailRemoved { first, last } => FaultEvent::TailRemoved {
            member,
            first,
            last,
        }
        .into(),
        ObservedEvent::Truncated { first_index } => HistoryEventKind::Truncated {
            member,
            first_index,
        },
        ObservedEvent::SnapshotSent { to, index } => HistoryEventKind::SnapshotSent {
            member,
            to: members.machine(to).unwrap_or(to),
            index,
        },
        ObservedEvent::Installed { meta } => {
            HistoryEventKind::Installed(Box::new(SnapshotInstalledEvent {
                member,
                index: meta.applied_index,
                term: meta.applied_term,
                auth_revision: meta.auth_revision,
                auth_enabled: meta.auth_enabled,
                kv_revision: meta.kv_revision,
                digest: meta.digest,
            }))
        }
        ObservedEvent::Compared { index, equal } => HistoryEventKind::Compared {
            member,
            index,
            equal,
        },
        _ => return None,
    })
}

impl RecordedRun {
    fn update_leader(&mut self, member: u64, term: u64, is_leader: bool) {
        self.collector.update_member(member, |noted| {
            (noted.term, noted.is_leader) = (term, is_leader)
        });
        match (is_leader, self.leader) {
            _ if self.members.is_former(member) => {}
            (true, Some((newest, _))) if newest > term => {}
            (true, _) => self.leader = Some((term, member)),
            (false, Some((_, leader))) if leader == member => self.leader = None,
            (false, _) => {}
        }
    }
}
