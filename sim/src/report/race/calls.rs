//! The steps of a race that belong to calls and log entries: requests, checks, proposals, applications and responses.

use super::step::{Importance, Participant, RaceStep};
use super::subjects::RaceSubjects;
use gatehouse_judge::calls::Call;
use gatehouse_judge::record::{
    CallStage, EntryAppliedEvent, History, HistoryEventKind, IssuedJwt, Op, Outcome,
};
use gatehouse_judge::words;
use std::collections::BTreeMap;

/// Number of characters after which the description of a request or a response is cut.
const DESCRIPTION_CHARS_MAX: usize = 140;

pub(super) fn steps<'h>(history: &'h History, subjects: &RaceSubjects<'h>) -> Vec<RaceStep> {
    let mut scan = CallScan {
        subjects,
        position: (0, 0),
        calls_by_request_id: BTreeMap::new(),
        applied: BTreeMap::new(),
        terms: BTreeMap::new(),
        proposal_terms: BTreeMap::new(),
        entries: BTreeMap::new(),
        has_divergence: false,
        steps: Vec::new(),
    };
    for (number, event) in history.events.iter().enumerate() {
        scan.position = (event.at_us, number);
        scan.add_event(&event.what);
    }
    scan.steps.dedup_by(|one, other| one.text == other.text);
    scan.steps.extend(scan.delivery());
    scan.steps
}

struct CallScan<'s, 'h> {
    subjects: &'s RaceSubjects<'h>,
    /// Time and number of the current event.
    position: (u64, usize),
    calls_by_request_id: BTreeMap<u64, u64>,
    /// Each member's applied index at the current event.
    applied: BTreeMap<u64, u64>,
    /// Each member's term at the current event.
    terms: BTreeMap<u64, u64>,
    /// The term in which each call was first proposed.
    proposal_terms: BTreeMap<u64, u64>,
    /// The first application of each log entry.
    entries: BTreeMap<u64, &'h EntryAppliedEvent>,
    /// Whether a step shows two different results of one entry. Later differences follow from the first.
    has_divergence: bool,
    steps: Vec<RaceStep>,
}

impl<'h> CallScan<'_, 'h> {
    fn add_event(&mut self, event: &'h HistoryEventKind) {
        let step = match event {
            HistoryEventKind::Invoke { call, .. } => self.request(*call),
            HistoryEventKind::Return { call, outcome } => self.response(*call, outcome),
            HistoryEventKind::Proposed {
                member,
                call,
                request_id,
                ..
            } => {
                self.calls_by_request_id.insert(*request_id, *call);
                if let Some(term) = self.terms.get(member) {
                    self.proposal_terms.entry(*call).or_insert(*term);
                }
                self.proposal(*call)
            }
            HistoryEventKind::Served { call, index, .. } => self.read(*call, *index),
            HistoryEventKind::Stage {
                call,
                stage: CallStage::Checked,
                ..
            } => self.check(*call),
            HistoryEventKind::Applied(entry) => self.entry(entry),
            HistoryEventKind::Role { member, term, .. } => {
                self.terms.insert(*member, *term);
                None
            }
            HistoryEventKind::Started { member, index } => self.set_applied(*member, *index),
            HistoryEventKind::Installed(snapshot) => {
                self.set_applied(snapshot.member, snapshot.index)
            }
            HistoryEventKind::Fault { what } if what.borrowed().survivor().is_some() => {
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
            Some(call) => format!("call {number} ({}: {})", call.client, describe_op(call.op)),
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
            call: number,
            is_clock_fault: false,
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

    fn request(&self, number: u64) -> Option<RaceStep> {
        let call = self.subjects.named_call(number)?;
        let op = describe_op(call.op);
        let token = match call
            .token
            .map(|token| (token, self.subjects.own_jwts.get(&token)))
        {
            Some((_, Some(jwt))) if jwt.revision == IssuedJwt::NO_REVISION => {
                format!(", with an identity provider's token for {}", jwt.user)
            }
            Some((_, Some(jwt))) => format!(
                ", with a JWT for {} at auth revision {} that was signed outside the cluster",
                jwt.user, jwt.revision
            ),
            Some((login, None)) => format!(", with the token from call {login}"),
            None => self
                .subjects
                .certificates
                .get(call.client)
                .map_or_else(String::new, |user| {
                    format!(", with the certificate of {user}")
                }),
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

    fn delivery(&self) -> Option<RaceStep> {
        let delivery = self.subjects.found.delivery.as_ref()?;
        let call = self.subjects.named_call(self.subjects.blamed?)?;
        let event = shortened(&delivery.event);
        let text = format!(
            "n{} delivers {event} to {}",
            call.member,
            self.describe(call.number)
        );
        Some(RaceStep {
            at_us: delivery.at_us,
            event: usize::MAX,
            kind: "event",
            importance: Importance::Cause,
            ..self.message(call.number, call, event, text)
        })
    }

    /// Only a run with holds records the time of a check.
    fn check(&self, number: u64) -> Option<RaceStep> {
        let member = self.subjects.named_call(number)?.member;
        let index = self.applied.get(&member).copied().unwrap_or_default();
        let subject = self.describe(number);
        let lag = self.lag(number, index);
        let text = format!("n{member} checks {subject}; it has applied index {index}{lag}");
        let mut step = self.decision(Some(number), member, "checks".to_owned(), text);
        step.importance = match step.is_blamed || self.subjects.is_login(number) {
            true => Importance::Decision,
            false => Importance::Message,
        };
        Some(step)
    }

    fn proposal(&self, number: u64) -> Option<RaceStep> {
        let call = self.subjects.named_call(number)?;
        let (member, is_login) = (call.member, matches!(call.op, Op::Login { .. }));
        let index = self.applied.get(&member).copied().unwrap_or_default();
        let subject = self.describe(number);
        let lag = self.lag(number, index);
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
        let subject = self.describe(number);
        let lag = self.lag(number, index);
        let applied = self
            .applied
            .get(&member)
            .filter(|applied| **applied > index && !lag.is_empty());
        let hidden = applied.map(|applied| {
            format!("; it has applied index {applied}, but this call does not see that")
        });
        let text = format!(
            "n{member} answers {subject} from its own state at index {index}{lag}{}",
            hidden.unwrap_or_default()
        );
        Some(self.decision(Some(number), member, format!("answers from {index}"), text))
    }

    /// Says which named call a state at `index` lacks, if that can explain the wrong answer.
    fn lag(&self, number: u64, index: u64) -> String {
        let later = self.entries.range(index.saturating_add(1)..);
        let missing = later.clone().find_map(|(at, entry)| {
            let call = self.calls_by_request_id.get(&entry.request_id)?;
            self.subjects
                .named_calls
                .contains(call)
                .then_some((call, at))
        });
        match missing
            .zip(later.last())
            .filter(|_| self.subjects.fits(number, index))
        {
            Some(((call, at), (committed, _))) => {
                format!(
                    " while index {committed} is committed, so it lacks call {call} (index {at})"
                )
            }
            None => String::new(),
        }
    }

    fn entry(&mut self, entry: &'h EntryAppliedEvent) -> Option<RaceStep> {
        let (subjects, member, index) = (self.subjects, entry.member, entry.index);
        self.applied.insert(member, index);
        let term = self.terms.entry(member).or_default();
        *term = entry.term.max(*term);
        let first = *self.entries.entry(index).or_insert(entry);
        let number = self.calls_by_request_id.get(&entry.request_id).copied();
        // An index in a verdict that names a call often only says how far a member was.
        let is_named_index = subjects.indexes.contains(&index)
            && (subjects.blamed.is_none() || self.changes_auth(entry));
        let is_named =
            is_named_index || number.is_some_and(|number| subjects.named_calls.contains(&number));
        let (is_first, is_at_subject) = (
            std::ptr::eq(first, entry),
            subjects.members.contains(&member),
        );
        let divergence = divergence(first, entry);
        let is_shown = match divergence {
            Some(_) => {
                is_named
                    || subjects.indexes.contains(&index)
                    || subjects.blamed.is_none() && !self.has_divergence
            }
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
            None if is_first => self
                .repetition(number, entry)
                .unwrap_or_else(|| self.auth_details(number, entry)),
            None => String::new(),
        };
        let text = format!(
            "n{member} applies {subject} at index {index}: {}{details}",
            result(entry)
        );
        let mut step = self.decision(number, member, format!("applies entry {index}"), text);
        step.kind = "entry";
        if is_first && step.is_blamed {
            self.mark_early_check(number, entry);
        }
        if divergence.is_some() {
            (step.importance, self.has_divergence) = (Importance::Cause, true);
        } else if !is_first && subjects.blamed.is_some() {
            step.importance = Importance::Replication;
        }
        Some(step)
    }

    /// Adds to the proposal of a call that its member checked the caller on older auth data than `entry` met. The
    /// history lacks the time of that check, so it is not drawn.
    fn mark_early_check(&mut self, number: Option<u64>, entry: &EntryAppliedEvent) {
        let checked = entry.header_auth_revision;
        let is_early = self.was_checked_early(number, entry);
        let is_proposal = |step: &&mut RaceStep| step.call == number && step.kind == "check";
        if is_early
            && let Some(step) = self.steps.iter_mut().rfind(is_proposal)
            && step.importance != Importance::Decision
        {
            step.text +=
                &format!("; it had checked the caller earlier, at auth revision {checked}");
            step.importance = Importance::Decision;
        }
    }

    /// Whether the member of `entry` has looked up its caller in an older state, which can explain the wrong answer.
    fn was_checked_early(&self, number: Option<u64>, entry: &EntryAppliedEvent) -> bool {
        let checked = entry.header_auth_revision;
        let mut states = self
            .entries
            .values()
            .filter(|it| it.auth_enabled && it.auth_revision == checked);
        !entry.user.is_empty()
            && (1..self.previous(entry).auth_revision).contains(&checked)
            && number.is_some_and(|number| states.any(|it| self.subjects.fits(number, it.index)))
    }

    fn previous<'e>(&'e self, entry: &'e EntryAppliedEvent) -> &'e EntryAppliedEvent {
        let previous = self.entries.range(..entry.index).next_back();
        previous.map_or(entry, |(_, previous)| previous)
    }

    fn changes_auth(&self, entry: &EntryAppliedEvent) -> bool {
        let auth = |entry: &EntryAppliedEvent| (entry.auth_enabled, entry.auth_revision);
        auth(self.previous(entry)) != auth(entry)
    }

    /// Says whether an earlier entry holds the same proposal, and in which terms.
    fn repetition(&self, number: Option<u64>, entry: &EntryAppliedEvent) -> Option<String> {
        let proposed = self.proposal_terms.get(&number?)?;
        let mut earlier = self.entries.range(..entry.index).map(|(_, entry)| entry);
        let earlier = earlier.find(|earlier| earlier.request_id == entry.request_id)?;
        Some(format!(
            "; it was first proposed in term {proposed}, and entered the log at index {} in term {} and again in term {}",
            earlier.index, earlier.term, entry.term
        ))
    }

    /// Says whether the entry lacks its caller, or the auth state changed between the lookup of the caller and the entry,
    /// or by the entry.
    fn auth_details(&self, number: Option<u64>, entry: &EntryAppliedEvent) -> String {
        let call = number.and_then(|number| self.subjects.calls.get(&number));
        let is_login = number.is_some_and(|number| self.subjects.is_login(number));
        let previous = self.previous(entry);
        let before = previous.auth_revision;
        let (looked_up, after) = (entry.header_auth_revision, entry.auth_revision);
        let has_token = call.is_some_and(|call| call.token.is_some()) && !is_login;
        let is_anonymous = entry.user.is_empty() && entry.decision != "user name is empty";
        if has_token && is_anonymous && previous.auth_enabled && number == self.subjects.blamed {
            "; the entry names no user, as if auth were off, although the call had a token"
                .to_owned()
        } else if !entry.user.is_empty() && self.subjects.has_user_of_earlier_call {
            format!("; the entry names the user {}", entry.user)
        } else if self.was_checked_early(number, entry) {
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

/// Describes `op`, with the options that a verdict leaves out.
fn describe_op(op: &Op) -> String {
    let text = shortened(&words::describe_op(op));
    match op.as_watch().map(|watch| watch.start_revision) {
        Some(start @ 1..) => format!("{text} from revision {start}"),
        _ if returns_previous_values(op) => format!("{text}, with prev_kv"),
        _ => text,
    }
}

fn returns_previous_values(op: &Op) -> bool {
    match op {
        Op::Put { prev_kv, .. } | Op::Delete { prev_kv, .. } => *prev_kv,
        Op::Txn {
            success, failure, ..
        } => success.iter().chain(failure).any(returns_previous_values),
        _ => false,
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
