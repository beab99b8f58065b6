//! The steps of a race that belong to calls and log entries: requests, checks, proposals, applications and responses.

use super::step::{Importance, Participant, RaceStep};
use super::subjects::{Call, Subjects};
use gatehouse_judge::record::{
    EntryAppliedEvent, FORCE_NEW_CLUSTER_FAULT, History, HistoryEventKind, Op, Outcome,
};
use gatehouse_judge::words;
use std::collections::BTreeMap;

/// Number of characters after which the description of a request or a response is cut.
const DESCRIPTION_CHARS_MAX: usize = 140;

pub(super) fn steps<'h>(history: &'h History, subjects: &Subjects<'h>) -> Vec<RaceStep> {
    let mut scan = CallScan {
        subjects,
        position: (0, 0),
        calls_by_request_id: BTreeMap::new(),
        applied: BTreeMap::new(),
        entries: BTreeMap::new(),
        has_divergence: false,
        steps: Vec::new(),
    };
    for (number, event) in history.events.iter().enumerate() {
        scan.position = (event.at_us, number);
        scan.add_event(&event.what);
    }
    scan.steps.dedup_by(|one, other| one.text == other.text);
    scan.steps
}

struct CallScan<'s, 'h> {
    subjects: &'s Subjects<'h>,
    /// Time and number of the current event.
    position: (u64, usize),
    calls_by_request_id: BTreeMap<u64, u64>,
    /// Each member's applied index at the current event.
    applied: BTreeMap<u64, u64>,
    /// The first application of each log entry.
    entries: BTreeMap<u64, &'h EntryAppliedEvent>,
    /// Whether a step shows two different results of one entry. Later differences follow from the first.
    has_divergence: bool,
    steps: Vec<RaceStep>,
}

impl<'h> CallScan<'_, 'h> {
    fn add_event(&mut self, event: &'h HistoryEventKind) {
        let step = match event {
            HistoryEventKind::Invoke { call, token, .. } => self.request(*call, *token),
            HistoryEventKind::Return { call, outcome } => self.response(*call, outcome),
            HistoryEventKind::Proposed {
                call, request_id, ..
            } => {
                self.calls_by_request_id.insert(*request_id, *call);
                self.proposal(*call)
            }
            HistoryEventKind::Served { call, index, .. } => self.read(*call, *index),
            HistoryEventKind::Applied(entry) => self.entry(entry),
            HistoryEventKind::Started { member, index } => self.set_applied(*member, *index),
            HistoryEventKind::Installed(snapshot) => {
                self.set_applied(snapshot.member, snapshot.index)
            }
            HistoryEventKind::Fault { what } if what.starts_with(FORCE_NEW_CLUSTER_FAULT) => {
                self.entries.clear();
                None
            }
            _ => None,
        };
        self.steps.extend(step);
    }

    fn set_applied(&mut self, member: u64, index: u64) -> Option<RaceStep> {
        self.applied.insert(member, index);
        None
    }

    fn describe(&self, number: u64) -> String {
        match self.subjects.calls.get(&number) {
            Some(call) => format!(
                "call {number} ({}: {})",
                call.client,
                shortened(&words::describe_op(call.op))
            ),
            None => format!("call {number}"),
        }
    }

    /// Returns a step in which `member` decides about call `number`.
    fn decision(&self, number: Option<u64>, member: u64, label: String, text: String) -> RaceStep {
        let is_blamed = number.is_some() && number == self.subjects.blamed;
        RaceStep {
            at_us: self.position.0,
            event: self.position.1,
            kind: "check",
            from: Some(Participant::Member(member)),
            to: None,
            label,
            text,
            is_blamed,
            importance: if is_blamed {
                Importance::Cause
            } else {
                Importance::Decision
            },
        }
    }

    fn message(&self, number: u64, call: &Call<'_>, label: String, text: String) -> RaceStep {
        let step = self.decision(Some(number), call.member, label, text);
        RaceStep {
            kind: "response",
            to: Some(Participant::Client(call.client.to_owned())),
            importance: if step.is_blamed {
                Importance::BlamedMessage
            } else {
                Importance::Message
            },
            ..step
        }
    }

    fn request(&self, number: u64, token: Option<u64>) -> Option<RaceStep> {
        let call = self.subjects.named_call(number)?;
        let mut op = shortened(&words::describe_op(call.op));
        if let Op::Watch {
            start_revision: start @ 1..,
            ..
        }
        | Op::WatchWith {
            start_revision: start @ 1..,
            ..
        } = call.op
        {
            op += &format!(" from revision {start}");
        }
        let token = match token.map(|token| (token, self.subjects.is_login(token))) {
            Some((login, true)) => format!(", with the token from call {login}"),
            Some((_, false)) => ", with a JWT that was signed outside the cluster".to_owned(),
            None => String::new(),
        };
        let text = format!(
            "{} sends call {number} to n{}: {op}{token}",
            call.client, call.member
        );
        let mut step = self.message(number, call, op, text);
        (step.kind, step.from, step.to) = ("request", step.to, step.from);
        Some(step)
    }

    fn response(&self, number: u64, outcome: &Outcome) -> Option<RaceStep> {
        let call = self.subjects.named_call(number)?;
        let label = match outcome {
            Outcome::Ok(_) => "ok",
            Outcome::Refused { .. } => "refused",
            Outcome::Unknown { .. } => "unknown",
        };
        let text = format!(
            "{} returns: {}",
            self.describe(number),
            shortened(&words::outcome(outcome))
        );
        Some(self.message(number, call, label.to_owned(), text))
    }

    fn proposal(&self, number: u64) -> Option<RaceStep> {
        let call = self.subjects.named_call(number)?;
        let (member, is_login) = (call.member, matches!(call.op, Op::Login { .. }));
        let index = self.applied.get(&member).copied().unwrap_or_default();
        let (subject, lag) = (self.describe(number), self.lag(index));
        let checked = if is_login {
            "has checked the password, and "
        } else {
            ""
        };
        let text =
            format!("n{member} {checked}proposes {subject}; it has applied index {index}{lag}");
        let mut step = self.decision(Some(number), member, "proposes".to_owned(), text);
        step.importance = match step.is_blamed && !lag.is_empty() {
            true => Importance::Decision,
            false if is_login => Importance::BlamedMessage,
            false => Importance::Message,
        };
        Some(step)
    }

    fn read(&self, number: u64, index: u64) -> Option<RaceStep> {
        let member = self.subjects.named_call(number)?.member;
        let (subject, lag) = (self.describe(number), self.lag(index));
        let applied = self
            .applied
            .get(&member)
            .filter(|applied| **applied > index);
        let hidden = applied.map(|applied| {
            format!("; it has applied index {applied}, but this call does not see that")
        });
        let text = format!(
            "n{member} decides {subject} on its own state at index {index}{lag}{}",
            hidden.unwrap_or_default()
        );
        Some(self.decision(Some(number), member, format!("decides at {index}"), text))
    }

    /// Says what a state at `index` lacks, or nothing if no member has applied a later entry.
    fn lag(&self, index: u64) -> String {
        let mut later = self.entries.range(index.saturating_add(1)..);
        let Some((committed, _)) = later.clone().next_back() else {
            return String::new();
        };
        let missing = later.find_map(|(index, entry)| {
            let number = self.calls_by_request_id.get(&entry.request_id)?;
            let named = self.subjects.named_call(*number);
            named.map(|_| format!(", so it lacks call {number} (index {index})"))
        });
        format!(
            " while index {committed} is committed{}",
            missing.unwrap_or_default()
        )
    }

    fn entry(&mut self, entry: &'h EntryAppliedEvent) -> Option<RaceStep> {
        let (subjects, member, index) = (self.subjects, entry.member, entry.index);
        self.applied.insert(member, index);
        let first = *self.entries.entry(index).or_insert(entry);
        let number = self.calls_by_request_id.get(&entry.request_id).copied();
        // An index in a verdict that names a call often only says how far a member was.
        let is_named_index = subjects.indexes.contains(&index)
            && (subjects.blamed.is_none()
                || self.auth_revision_before(entry) != entry.auth_revision);
        let is_named =
            is_named_index || number.is_some_and(|number| subjects.named_calls.contains(&number));
        let (is_first, is_at_subject) = (
            std::ptr::eq(first, entry),
            subjects.members.contains(&member),
        );
        let divergence = divergence(first, entry);
        let is_shown = match divergence {
            Some(_) => is_named || subjects.blamed.is_none() && !self.has_divergence,
            None => is_named && (is_first || is_at_subject),
        };
        if !is_shown {
            return None;
        }
        let subject = match (number, entry.kind.as_str()) {
            (Some(number), _) => self.describe(number),
            (None, "") => "an empty entry".to_owned(),
            (None, kind) => format!("an internal {kind} entry"),
        };
        let details = match &divergence {
            Some(divergence) => divergence.clone(),
            None if is_first => self.auth_revisions(entry),
            None => String::new(),
        };
        let text = format!(
            "n{member} applies {subject} at index {index}: {}{details}",
            result(entry)
        );
        let mut step = self.decision(number, member, format!("applies entry {index}"), text);
        step.kind = "entry";
        if divergence.is_some() {
            (step.importance, self.has_divergence) = (Importance::Cause, true);
        } else if !is_first && subjects.blamed.is_some() {
            step.importance = Importance::Replication;
        }
        Some(step)
    }

    fn auth_revision_before(&self, entry: &EntryAppliedEvent) -> u64 {
        let previous = self.entries.range(..entry.index).next_back();
        previous.map_or(entry.auth_revision, |(_, previous)| previous.auth_revision)
    }

    /// Says whether the auth state changed between the lookup of the entry's user and the entry, or by the entry.
    fn auth_revisions(&self, entry: &EntryAppliedEvent) -> String {
        let before = self.auth_revision_before(entry);
        let (looked_up, after) = (entry.header_auth_revision, entry.auth_revision);
        if !entry.user.is_empty() && (1..before).contains(&looked_up) {
            format!(
                "; its user was looked up at auth revision {looked_up}, which has since risen to {before}"
            )
        } else if before < after {
            format!("; the auth revision rises to {after}")
        } else {
            String::new()
        }
    }
}

fn result(entry: &EntryAppliedEvent) -> &str {
    match entry.decision.as_str() {
        "again" => "the login must be repeated",
        decision => decision,
    }
}

/// Says how `entry` differs from the first application at its index, if it does.
fn divergence(first: &EntryAppliedEvent, entry: &EntryAppliedEvent) -> Option<String> {
    let who = match first.member == entry.member {
        true => "before its restart, it".to_owned(),
        false => format!("n{}", first.member),
    };
    let auth = |entry: &EntryAppliedEvent| if entry.auth_enabled { "on" } else { "off" };
    Some(
        if (first.term, first.request_id) != (entry.term, entry.request_id) {
            format!(
                ", in term {}; {who} applied another entry there, of term {}",
                entry.term, first.term
            )
        } else if first.auth_enabled != entry.auth_enabled {
            format!(
                ", with auth {}; {who} had auth {}",
                auth(entry),
                auth(first)
            )
        } else if first.decision != entry.decision {
            format!("; {who} decided: {}", result(first))
        } else if first.auth_revision != entry.auth_revision {
            format!(
                ", at auth revision {}; {who} had {}",
                entry.auth_revision, first.auth_revision
            )
        } else if first.kv_revision != entry.kv_revision {
            format!(
                ", at revision {}; {who} had {}",
                entry.kv_revision, first.kv_revision
            )
        } else if first.digest != entry.digest {
            format!("; {who} had another state there")
        } else {
            return None;
        },
    )
}

fn shortened(text: &str) -> String {
    match text.char_indices().nth(DESCRIPTION_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
