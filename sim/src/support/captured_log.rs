//! Captures the members' log at the debug level.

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
pub(crate) struct LogLine(pub(crate) BTreeMap<&'static str, String>);

impl LogLine {
    pub(crate) fn field(&self, name: &str) -> &str {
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
pub(crate) struct CapturedLog(Arc<Mutex<Vec<LogLine>>>);

/// Makes `tracing` ask the subscriber of the current thread about every log statement of the server.
///
/// While at most one subscriber exists, `tracing` asks only the thread that first reaches a statement, and caches the
/// answer for all threads. A run without a subscriber could then hide lines from a parallel run. Two subscribers that
/// live as long as the process prevent that.
pub(crate) fn prepare_process() {
    static SUBSCRIBERS: LazyLock<[Dispatch; 2]> =
        LazyLock::new(|| [(); 2].map(|()| CapturedLog::default().subscriber(None)));
    LazyLock::force(&SUBSCRIBERS);
}

impl CapturedLog {
    pub(crate) fn lines(&self) -> MutexGuard<'_, Vec<LogLine>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a subscriber that captures the server's lines, and passes everything on to `next`.
    pub(crate) fn subscriber(&self, next: Option<Dispatch>) -> Dispatch {
        Dispatch::new(CapturingSubscriber {
            log: self.clone(),
            next: next.unwrap_or_else(Dispatch::none),
        })
    }

    /// Returns the values of `field` in the lines with `message`.
    pub(crate) fn values(&self, message: &str, field: &str) -> Vec<String> {
        let lines = self.lines();
        let matching = lines.iter().filter(|line| line.field("message") == message);
        matching.map(|line| line.field(field).to_owned()).collect()
    }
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
