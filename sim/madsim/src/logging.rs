//! The log format of a simulation, with timestamps in virtual time.
//!
//! Nothing here is generic, so that the subscriber's code is compiled in this crate, which development builds optimise.
//! At the level `trace`, a run spends most of its time in that code.

use madsim::time::TimeHandle;
use std::fmt;
use tracing::Dispatch;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::fmt::writer::BoxMakeWriter;
use tracing_subscriber::layer::SubscriberExt as _;

/// Log timestamp formatter that prints the virtual time since the start of the run.
struct VirtualTimeFormatter;

impl FormatTime for VirtualTimeFormatter {
    fn format_time(&self, writer: &mut Writer<'_>) -> fmt::Result {
        match TimeHandle::try_current() {
            Some(time) => write!(writer, "[{:>12.6}]", time.elapsed().as_secs_f64()),
            None => write!(writer, "[   outside  ]"),
        }
    }
}

/// Creates a log subscriber that writes the events which `targets` enables to `writer`.
pub fn subscriber(targets: Targets, writer: BoxMakeWriter) -> Dispatch {
    let lines = tracing_subscriber::fmt::layer()
        .with_timer(VirtualTimeFormatter)
        .with_ansi(false)
        .with_writer(writer);
    Dispatch::new(tracing_subscriber::registry().with(lines).with(targets))
}
