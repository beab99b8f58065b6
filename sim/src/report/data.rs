//! Extracts the data for the HTML report from the events of a run.

use gatehouse_judge::marks::{self, CoverageCounts};
use gatehouse_judge::record::{
    Annotation, AnnotationKind, EntryAppliedEvent, FaultEvent, History, HistoryEventKind, Op,
    Outcome, RaftMessageGroup,
};
use gatehouse_judge::summary::VerdictSummary;
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_judge::words;
use gatehouse_plans::findings::Triage;
use serde::Serialize;
use std::collections::BTreeMap;

/// Data of one run for the HTML report. Times are in microseconds since the start of the run.
#[derive(Serialize)]
pub(super) struct HtmlReportData {
    scenario: String,
    /// The run's seed, followed by any suffix that modifies the run, as in `1+7`. Even a plain seed must be a string,
    /// because JavaScript rounds numbers above 2^53.
    seed: String,
    bug: Option<String>,
    commit: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    etcd: Option<String>,
    verdict: VerdictKind,
    property: Option<String>,
    sentence: String,
    headline: String,
    /// Details of the verdict, which the report shows below its headline. Each element is a caption and its text.
    details: Vec<(String, String)>,
    explanation: Vec<String>,
    /// Numbers of the client calls that the checker's verdict names as part of the failure.
    named: Vec<u64>,

    pub(super) calls: Vec<HtmlReportCall>,
    members: Vec<MemberTimeline>,
    entries: Vec<HtmlReportLogEntry>,
    pub(super) faults: Vec<HtmlReportFault>,
    marks: CoverageCounts,
    /// Raft messages between members, or `None` if the history does not record them.
    messages: Option<Vec<RaftMessageGroup>>,
    end: u64,
}

#[derive(Serialize)]
pub(super) struct HtmlReportCall {
    pub(super) number: u64,
    pub(super) client: String,
    pub(super) member: u64,
    /// Call number of the login that issued the auth token used by this call.
    pub(super) token: Option<u64>,
    pub(super) from: u64,
    /// Time at which the call returned, or `None` if it never did.
    pub(super) to: Option<u64>,
    pub(super) op: String,
    #[serde(skip)]
    pub(super) request: Op,
    /// Kind of outcome: `ok`, `refused` or `unknown`.
    pub(super) end: &'static str,
    pub(super) outcome: String,
    /// Raft log index at which the call took effect:
    ///
    /// - for a call with a log entry, the index of that entry;
    /// - for any other call, such as a read, the member's applied index when it answered.
    index: Option<u64>,
}

/// A fault or a similar event: its time, its description, and what the summary of the run selects it by.
#[derive(Serialize)]
pub(super) struct HtmlReportFault(
    pub(super) u64,
    pub(super) String,
    #[serde(skip)] pub(super) FaultSubject,
);

pub(super) enum FaultSubject {
    Members(Vec<u64>),
    /// A member starts without any applied entry.
    EmptyStart,
    /// The failure with which the run has ended.
    Failure,
}

/// Changes of one member's state and leadership over time.
#[derive(Default, Serialize)]
struct MemberTimeline {
    /// One tuple per change of the member's state: the time, the applied index, and the auth revision (0 while auth is
    /// disabled).
    states: Vec<(u64, u64, u64)>,
    /// One tuple per change of the member's raft role: the time, whether the member is now the leader, and the term.
    leads: Vec<(u64, bool, u64)>,
}

/// One raft log entry and its outcome, as shown in the report.
#[derive(Serialize)]
struct HtmlReportLogEntry {
    index: u64,
    term: u64,
    call: Option<u64>,
    kind: String,
    user: String,
    /// Auth revision in the request header of the log entry. This is the auth revision at which the proposing member
    /// looked up the caller.
    ///
    /// In contrast, the field `revision` is the auth revision after the entry was applied.
    header: u64,
    revision: u64,
    decision: String,
    /// Members that disagree about the result of this log entry, each with the result that it got. Results are compared
    /// with that of the first member that applied the entry.
    others: Vec<(u64, String)>,
}

impl HtmlReportData {
    pub(super) fn of(history: &History, verdict: &Verdict, findings: &[Verdict]) -> HtmlReportData {
        let header = &history.header;
        let mut builder = HtmlReportDataBuilder::default();
        builder.members.resize_with(
            usize::try_from(header.members).unwrap_or(0),
            MemberTimeline::default,
        );
        for event in &history.events {
            builder.add_event(event.at_us, &event.what);
        }
        let HtmlReportDataBuilder {
            calls,
            members,
            entries,
            faults,
            messages,
            ..
        } = builder;
        let mut summary = VerdictSummary::new(verdict, history);
        if let Some(etcd) = &header.etcd {
            for finding in findings {
                let advice = Triage::of_finding(finding, history, &etcd.versions()).advice;
                let text = format!("{}: {advice}", finding.signature);
                summary.details.push(("triage".to_owned(), text));
            }
        }
        let omitted = header.omitted.iter();
        (summary.details).extend(omitted.map(|part| ("without".to_owned(), part.clone())));
        HtmlReportData {
            headline: summary.headline,
            details: summary.details,
            scenario: header.scenario.clone(),
            seed: header.run_name(),
            bug: header.bug.clone(),
            commit: header.commit.clone(),
            etcd: header.etcd.as_ref().map(ToString::to_string),
            verdict: verdict.kind,
            property: verdict.property.clone(),
            sentence: verdict.sentence.clone(),
            explanation: verdict.explanation.clone(),
            named: verdict.calls.clone(),

            calls,
            members,
            entries: entries.into_values().collect(),
            faults,
            marks: marks::count(history),
            messages,
            end: history.events.last().map_or(0, |event| event.at_us),
        }
    }
}

impl HtmlReportCall {
    /// Builds the report's entry for a call from the `Invoke` event that starts the call. The entry has no outcome yet.
    /// Returns `None` if `event` is of another kind.
    fn from_invoke(at: u64, event: &HistoryEventKind) -> Option<HtmlReportCall> {
        let HistoryEventKind::Invoke {
            call,
            client,
            member,
            token,
            op,
        } = event
        else {
            return None;
        };
        Some(HtmlReportCall {
            number: *call,
            client: client.to_string(),
            member: *member,
            token: *token,
            from: at,
            to: None,
            op: words::describe_op(op),
            request: Op::clone(op),
            end: "unknown",
            outcome: "never answered".to_owned(),
            index: None,
        })
    }
}

/// Accumulates the report's data while the events of a history are read.
#[derive(Default)]
struct HtmlReportDataBuilder {
    calls: Vec<HtmlReportCall>,
    /// Maps each request id found in the raft log to the number of the client call that caused that log entry.
    calls_by_request_id: BTreeMap<u64, u64>,
    members: Vec<MemberTimeline>,
    entries: BTreeMap<u64, HtmlReportLogEntry>,
    faults: Vec<HtmlReportFault>,
    has_injected_fault: bool,
    messages: Option<Vec<RaftMessageGroup>>,
}

impl HtmlReportDataBuilder {
    fn add_event(&mut self, at: u64, event: &HistoryEventKind) {
        match event {
            HistoryEventKind::Invoke { .. } => {
                self.calls.extend(HtmlReportCall::from_invoke(at, event))
            }
            HistoryEventKind::Return { call, outcome } => self.add_return(at, *call, outcome),
            HistoryEventKind::Proposed {
                call, request_id, ..
            } => {
                self.calls_by_request_id.insert(*request_id, *call);
            }
            HistoryEventKind::Served { call, index, .. } => {
                if let Some(call) = self.call(*call) {
                    call.index.get_or_insert(*index);
                }
            }
            HistoryEventKind::Applied(applied) => self.add_applied(at, applied),
            HistoryEventKind::Installed(state) => {
                let revision = if state.auth_enabled {
                    state.auth_revision
                } else {
                    0
                };
                self.add_state(at, state.member, state.index, revision);
                let text = format!(
                    "n{} installs a snapshot of index {}",
                    state.member, state.index
                );
                self.note(at, text, vec![state.member]);
            }
            HistoryEventKind::Reached {
                member,
                index,
                snapshot: true,
            } => {
                let text = format!("n{member} installs a snapshot, and reaches index {index}");
                self.note(at, text, vec![*member]);
            }
            HistoryEventKind::Started { member, index } => {
                let subject = match index {
                    0 => FaultSubject::EmptyStart,
                    _ => FaultSubject::Members(vec![*member]),
                };
                let text = format!("n{member} starts at index {index}");
                self.faults.push(HtmlReportFault(at, text, subject));
            }
            HistoryEventKind::Role {
                member,
                term,
                leader,
            } => {
                if let Some(member) = self.member(*member) {
                    member.leads.push((at, *leader, *term));
                }
            }
            HistoryEventKind::Fault { what: event } => self.add_fault(at, event.borrowed()),
            HistoryEventKind::Healed if self.has_injected_fault => {
                self.note(at, "everything is healed".to_owned(), Vec::new());
            }
            HistoryEventKind::Annotations { annotations } => self.add_scheduled_delays(annotations),
            HistoryEventKind::Over {
                failure: Some(failure),
            } => {
                self.faults.push(HtmlReportFault(
                    at,
                    failure.sentence.clone(),
                    FaultSubject::Failure,
                ));
            }
            HistoryEventKind::Messages { messages } => {
                let all = self.messages.get_or_insert_default();
                all.extend(messages.iter().cloned());
            }
            _ => {}
        }
    }

    fn add_scheduled_delays(&mut self, annotations: &[Annotation]) {
        use AnnotationKind::{Hold, MessageHold, ScheduledDelay};
        let is_scheduled =
            |it: &&Annotation| matches!(it.kind, ScheduledDelay | Hold | MessageHold);
        for delay in annotations.iter().filter(is_scheduled) {
            let members = [delay.member].into_iter().chain(delay.to).collect();
            self.note(delay.from_us, delay.description.clone(), members);
        }
        self.faults.sort_by_key(|fault| fault.0);
    }

    fn add_return(&mut self, at: u64, call: u64, outcome: &Outcome) {
        if let Some(call) = self.call(call) {
            call.to = Some(at);
            call.outcome = words::outcome(outcome);
            call.end = match outcome {
                Outcome::Ok(_) => "ok",
                Outcome::Refused { .. } => "refused",
                Outcome::Unknown { .. } => "unknown",
            };
        }
    }

    fn add_fault(&mut self, at: u64, fault: FaultEvent<&str>) {
        // A killed member cannot report that it lost its leadership, so the loss is recorded here.
        let killed = fault.killed_member();
        if let Some(member) = killed.and_then(|number| self.member(number)) {
            member.leads.push((at, false, 0));
        }
        self.has_injected_fault = true;
        self.note(at, fault.to_string(), fault.members());
    }

    fn note(&mut self, at: u64, description: String, members: Vec<u64>) {
        self.faults.push(HtmlReportFault(
            at,
            description,
            FaultSubject::Members(members),
        ));
    }

    fn call(&mut self, number: u64) -> Option<&mut HtmlReportCall> {
        // Calls are numbered in the order in which they start, so the list is sorted.
        let position = self.calls.binary_search_by_key(&number, |call| call.number);
        self.calls.get_mut(position.ok()?)
    }

    fn member(&mut self, number: u64) -> Option<&mut MemberTimeline> {
        let position = usize::try_from(number.checked_sub(1)?).ok()?;
        self.members.get_mut(position)
    }

    fn add_state(&mut self, at: u64, member: u64, index: u64, revision: u64) {
        if let Some(member) = self.member(member) {
            member.states.push((at, index, revision));
        }
    }

    fn add_applied(&mut self, at: u64, applied: &EntryAppliedEvent) {
        let revision = if applied.auth_enabled {
            applied.auth_revision
        } else {
            0
        };
        self.add_state(at, applied.member, applied.index, revision);
        let number = self.calls_by_request_id.get(&applied.request_id).copied();
        if let Some(call) = number.and_then(|number| self.call(number)) {
            call.index = Some(applied.index);
        }
        let entry = self
            .entries
            .entry(applied.index)
            .or_insert_with(|| HtmlReportLogEntry {
                index: applied.index,
                term: applied.term,
                call: number,
                kind: applied.kind.to_string(),
                user: applied.user.to_string(),
                header: applied.header_auth_revision,
                revision: applied.auth_revision,
                decision: applied.decision.to_string(),
                others: Vec::new(),
            });
        if *entry.decision != *applied.decision {
            entry
                .others
                .push((applied.member, applied.decision.to_string()));
        }
    }
}
