//! Captures the members' log, for the checks that read it and for the explanation of a failure.

use gatehouse_judge::words;
use madsim::time::TimeHandle;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::Interest;
use tracing::{Dispatch, Event, Level, Metadata, Subscriber};

/// Number of log lines that a failure lists.
const LINES_SHOWN: usize = 10;

/// Target of madsim's spans `node`, which has the name of a machine, and `task`, which is its child.
pub(crate) const MACHINE_SPANS: &str = "madsim::sim::task";

pub(crate) struct LogLine {
    machine: Option<Arc<str>>,
    at_us: u64,
    level: Level,
    pub(crate) fields: BTreeMap<&'static str, String>,
}

impl LogLine {
    pub(crate) fn field(&self, name: &str) -> &str {
        self.fields.get(name).map_or("", String::as_str)
    }
}

impl Visit for LogLine {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.fields.insert(field.name(), value.to_owned());
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.fields.insert(field.name(), format!("{value:?}"));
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
        LazyLock::new(|| [(); 2].map(|()| CapturedLog::default().subscriber(Level::DEBUG, None)));
    LazyLock::force(&SUBSCRIBERS);
}

impl CapturedLog {
    pub(crate) fn lines(&self) -> MutexGuard<'_, Vec<LogLine>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a subscriber that captures the server's lines up to `level`, and passes everything on to `next`.
    pub(crate) fn subscriber(&self, level: Level, next: Option<Dispatch>) -> Dispatch {
        Dispatch::new(CapturingSubscriber {
            log: self.clone(),
            level,
            machines: Mutex::default(),
            machine_span: AtomicU64::new(0),
            next,
        })
    }

    /// Formats the last line of each of the latest messages, without those of the debug level.
    pub(crate) fn tail(&self) -> Vec<String> {
        let (lines, mut seen) = (self.lines(), BTreeSet::new());
        let last = lines
            .iter()
            .rev()
            .filter(|it| it.level <= Level::INFO && seen.insert(it.field("message")));
        let shown = Vec::from_iter(last.take(LINES_SHOWN)).into_iter().rev();
        Vec::from_iter(shown.map(|line| {
            let fields = line.fields.iter().filter(|(name, _)| **name != "message");
            let fields: String = fields
                .flat_map(|(name, value)| [" ", name, "=", value])
                .collect();
            let (time, message) = (words::seconds(line.at_us), line.field("message"));
            let machine = line.machine.as_deref().unwrap_or("a member");
            format!("{machine} last logged at {time}: {message}{fields}")
        }))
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
    level: Level,
    next: Option<Dispatch>,
    machines: Mutex<MachineNames>,
    /// The span of a machine or task that was entered last.
    machine_span: AtomicU64,
}

/// The name of the machine of each span.
type MachineNames = BTreeMap<u64, Option<Arc<str>>>;

impl CapturingSubscriber {
    fn machines(&self) -> MutexGuard<'_, MachineNames> {
        self.machines.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether this subscriber must number the span itself.
    fn owns(&self, metadata: &Metadata<'_>) -> bool {
        self.next.is_none() && metadata.is_span() && metadata.target() == MACHINE_SPANS
    }
}

fn is_server_line(metadata: &Metadata<'_>, level: Level) -> bool {
    metadata.is_event()
        && *metadata.level() <= level
        && metadata.target().starts_with("gatehouse::")
}

impl Subscriber for CapturingSubscriber {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        if is_server_line(metadata, Level::DEBUG) || self.owns(metadata) {
            return Interest::sometimes();
        }
        (self.next.as_ref()).map_or_else(Interest::never, |next| next.register_callsite(metadata))
    }

    // The level of `next` counts as well, because it stays registered with `tracing`.
    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::DEBUG)
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        is_server_line(metadata, self.level)
            || self.owns(metadata)
            || self
                .next
                .as_ref()
                .is_some_and(|next| next.enabled(metadata))
    }

    fn event(&self, event: &Event<'_>) {
        if is_server_line(event.metadata(), self.level) {
            let time = TimeHandle::try_current().map(|it| it.elapsed().as_micros());
            let span = self.machine_span.load(Ordering::Relaxed);
            let mut line = LogLine {
                machine: self.machines().get(&span).cloned().flatten(),
                at_us: time.and_then(|it| it.try_into().ok()).unwrap_or(0),
                level: *event.metadata().level(),
                fields: BTreeMap::new(),
            };
            event.record(&mut line);
            self.log.lines().push(line);
        }
        if let Some(next) = &self.next
            && next.enabled(event.metadata())
        {
            next.event(event);
        }
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        let id = match &self.next {
            Some(next) => next.new_span(span),
            None => Id::from_u64(self.machines().len() as u64 + 1),
        };
        if span.metadata().target() == MACHINE_SPANS {
            let names = &mut *self.machines();
            let mut name = span
                .parent()
                .and_then(|it| names.get(&it.into_u64())?.clone());
            if name.is_none() {
                span.record(&mut |field: &Field, value: &dyn fmt::Debug| {
                    if field.name() == "name" {
                        name = Some(format!("{value:?}").trim_matches('"').into());
                    }
                });
            }
            names.insert(id.into_u64(), name);
        }
        id
    }

    fn record(&self, span: &Id, values: &Record<'_>) {
        if let Some(next) = &self.next {
            next.record(span, values);
        }
    }

    fn record_follows_from(&self, span: &Id, follows: &Id) {
        if let Some(next) = &self.next {
            next.record_follows_from(span, follows);
        }
    }

    // This runs at every poll of a task, so it avoids the map. Without `next`, only the machines' spans are enabled.
    fn enter(&self, span: &Id) {
        if let Some(next) = &self.next {
            next.enter(span);
        }
        if self.next.is_none() || self.machines().contains_key(&span.into_u64()) {
            self.machine_span.store(span.into_u64(), Ordering::Relaxed);
        }
    }

    fn exit(&self, span: &Id) {
        if let Some(next) = &self.next {
            next.exit(span);
        }
    }

    fn clone_span(&self, id: &Id) -> Id {
        self.next
            .as_ref()
            .map_or_else(|| id.clone(), |next| next.clone_span(id))
    }

    fn try_close(&self, id: Id) -> bool {
        self.next.as_ref().is_some_and(|next| next.try_close(id))
    }
}
