//! Captures the members' log at the debug level, and checks it after the run (P27).

use super::METRICS_AND_LOG;
use crate::run::credentials::key_files::ExpectedKeyLogLines;
use crate::run::credentials::password::PASSWORD_MARKER;
use gatehouse_judge::record::{Event as HistoryEvent, HistoryEventKind};
use gatehouse_judge::verdict::Verdict;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::Interest;
use tracing::{Dispatch, Event, Level, Metadata, Subscriber};

/// The fields of one log line, by name.
#[derive(Default)]
struct LogLine(BTreeMap<&'static str, String>);

impl LogLine {
    fn field(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }
}

impl Visit for LogLine {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.0.insert(field.name(), value.to_owned());
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.0.insert(field.name(), format!("{value:?}"));
    }
}

/// The log lines of all members of one run. Clones share the lines.
#[derive(Clone, Default)]
pub(in crate::run) struct CapturedLog(Arc<Mutex<Vec<LogLine>>>);

/// Makes `tracing` ask the subscriber of the current thread about every log statement of the server.
///
/// While at most one subscriber exists, `tracing` asks only the thread that first reaches a statement, and caches the
/// answer for all threads. A run without a subscriber could then hide lines from a parallel run. Two subscribers that
/// live as long as the process prevent that.
pub(in crate::run) fn prepare_process() {
    static SUBSCRIBERS: LazyLock<[Dispatch; 2]> =
        LazyLock::new(|| [(); 2].map(|()| CapturedLog::default().subscriber(None)));
    LazyLock::force(&SUBSCRIBERS);
}

impl CapturedLog {
    fn lines(&self) -> MutexGuard<'_, Vec<LogLine>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a subscriber that captures the server's lines, and passes everything on to `next`.
    pub(in crate::run) fn subscriber(&self, next: Option<Dispatch>) -> Dispatch {
        Dispatch::new(CapturingSubscriber {
            log: self.clone(),
            next: next.unwrap_or_else(Dispatch::none),
        })
    }

    /// Returns the values of `field` in the lines with `message`.
    pub(in crate::run) fn values(&self, message: &str, field: &str) -> Vec<String> {
        let lines = self.lines();
        let matching = lines.iter().filter(|line| line.field("message") == message);
        matching.map(|line| line.field(field).to_owned()).collect()
    }

    /// Checks the captured lines against the `events` of the run, the `tokens` that its clients got, and the lines that
    /// its JWT key files require. Returns the first violation.
    pub(in crate::run) fn check(
        &self,
        events: &[HistoryEvent],
        tokens: &[String],
        keys: ExpectedKeyLogLines,
    ) -> Option<Verdict> {
        let lines = self.lines();
        let sentence = first_secret(&lines, tokens)
            .or_else(|| first_wrong_user(&lines, events))
            .or_else(|| missing_key_lines(&lines, keys))?;
        Some(Verdict::violation(METRICS_AND_LOG, sentence, Vec::new()))
    }
}

fn first_secret(lines: &[LogLine], tokens: &[String]) -> Option<String> {
    let markers = [
        (PASSWORD_MARKER, "a password"),
        ("$2a$", "a password hash"),
        ("$2b$", "a password hash"),
    ];
    let tokens = tokens.iter().map(|token| (token.as_str(), "a token"));
    let secrets: Vec<_> = markers.into_iter().chain(tokens).collect();
    let mut fields = lines.iter().flat_map(|line| &line.0);
    fields.find_map(|(name, value)| {
        let (_, kind) = secrets
            .iter()
            .find(|(secret, _)| value.len() >= secret.len() && value.contains(secret))?;
        Some(format!("a member logged {kind} in the field \"{name}\""))
    })
}

/// Finds a call whose log line names another user than its raft log entry.
fn first_wrong_user(lines: &[LogLine], events: &[HistoryEvent]) -> Option<String> {
    let (mut calls, mut users) = (BTreeMap::new(), BTreeMap::new());
    for event in events {
        match &event.what {
            HistoryEventKind::Proposed {
                call, request_id, ..
            } => drop(calls.insert(*request_id, *call)),
            HistoryEventKind::Applied(entry) if !entry.user.is_empty() => {
                users.extend(
                    calls
                        .get(&entry.request_id)
                        .map(|call| (*call, entry.user.as_str())),
                );
            }
            _ => {}
        }
    }
    let mut call_lines = lines
        .iter()
        .filter(|line| line.0.contains_key("rpc") && line.0.contains_key("user"));
    call_lines.find_map(|line| {
        let (call, logged) = (line.field("request_id").parse().ok()?, line.field("user"));
        let user = users.get(&call).filter(|user| **user != logged)?;
        Some(format!(
            "call {call} was made by {user}, but its log line names the user \"{logged}\""
        ))
    })
}

fn missing_key_lines(lines: &[LogLine], expected: ExpectedKeyLogLines) -> Option<String> {
    let minimums = [
        ("loaded the JWT keys", u64::from(expected.has_key_files)),
        ("reloaded the JWT keys", expected.reloads),
        ("skipped a key of the JWKS file", expected.skipped_keys),
    ];
    minimums.into_iter().find_map(|(message, minimum)| {
        let count = lines
            .iter()
            .filter(|line| line.field("message") == message)
            .count() as u64;
        (count < minimum).then(|| {
            format!("the members logged \"{message}\" {count} times instead of at least {minimum}")
        })
    })
}

/// Subscriber that stores the server's log lines, and passes all events and spans on to another subscriber.
struct CapturingSubscriber {
    log: CapturedLog,
    next: Dispatch,
}

fn is_server_line(metadata: &Metadata<'_>) -> bool {
    metadata.is_event()
        && *metadata.level() <= Level::DEBUG
        && metadata.target().starts_with("gatehouse::")
}

impl Subscriber for CapturingSubscriber {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        match is_server_line(metadata) {
            true => Interest::sometimes(),
            false => self.next.register_callsite(metadata),
        }
    }

    // The level of `next` counts as well, because it stays registered with `tracing`.
    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::DEBUG)
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        is_server_line(metadata) || self.next.enabled(metadata)
    }

    fn event(&self, event: &Event<'_>) {
        if is_server_line(event.metadata()) {
            let mut line = LogLine::default();
            event.record(&mut line);
            self.log.lines().push(line);
        }
        if self.next.enabled(event.metadata()) {
            self.next.event(event);
        }
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        self.next.new_span(span)
    }

    fn record(&self, span: &Id, values: &Record<'_>) {
        self.next.record(span, values);
    }

    fn record_follows_from(&self, span: &Id, follows: &Id) {
        self.next.record_follows_from(span, follows);
    }

    fn enter(&self, span: &Id) {
        self.next.enter(span);
    }

    fn exit(&self, span: &Id) {
        self.next.exit(span);
    }

    fn clone_span(&self, id: &Id) -> Id {
        self.next.clone_span(id)
    }

    fn try_close(&self, id: Id) -> bool {
        self.next.try_close(id)
    }
}
