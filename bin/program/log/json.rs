//! JSON log format with etcd's field names, so that tools for etcd's logs can read it.

use serde_json::{Map, Value};
use std::fmt;
use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime as _;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

/// Formats a log event as `{"level":"info","ts":"…","caller":"…","msg":"…"}`, followed by its other fields.
pub(super) struct JsonLogFormat;

impl<S, N> FormatEvent<S, N> for JsonLogFormat
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _context: &FmtContext<'_, S, N>,
        mut line: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut fields = JsonFields(Map::new());
        event.record(&mut fields);
        let mut now = String::new();
        tracing_subscriber::fmt::time().format_time(&mut Writer::new(&mut now))?;
        let metadata = event.metadata();
        let level = metadata.level().as_str().to_lowercase();
        let message = fields.0.remove("message").unwrap_or_default();
        let first = [
            ("level", Value::from(level)),
            ("ts", now.into()),
            ("caller", metadata.target().into()),
            ("msg", message),
        ];
        let rest = fields
            .0
            .iter()
            .map(|(name, value)| (name.as_str(), value.clone()));
        for (at, (name, value)) in first.into_iter().chain(rest).enumerate() {
            let before = if at == 0 { '{' } else { ',' };
            write!(line, "{before}{}:{value}", Value::from(name))?;
        }
        writeln!(line, "}}")
    }
}

/// Collects the fields of a log event as JSON values.
struct JsonFields(Map<String, Value>);

impl Visit for JsonFields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.0
            .insert(field.name().to_owned(), format!("{value:?}").into());
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.0.insert(field.name().to_owned(), value.into());
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.0.insert(field.name().to_owned(), value.into());
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.0.insert(field.name().to_owned(), value.into());
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.0.insert(field.name().to_owned(), value.into());
    }
}
