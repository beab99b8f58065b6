//! Logging for a run, with timestamps in virtual time. The subscriber writes to stderr and is installed only on the
//! run's thread. Logging does not affect the run: the trace hash is the same with and without it.

use crate::support::captured_log::MACHINE_SPANS;
use gatehouse_madsim::logging;
use madsim::time::TimeHandle;
use std::io::Write;
use tracing::{Dispatch, Level};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::fmt::writer::BoxMakeWriter;

/// Validates the value of `--log-level` or `RUST_LOG`: a level, or directives such as `gatehouse=debug`.
///
/// # Errors
/// Returns the parser's message if `directives` is malformed.
pub fn check(directives: &str) -> Result<(), String> {
    targets(directives).map(drop)
}

fn targets(directives: &str) -> Result<Targets, String> {
    directives
        .parse()
        .map_err(|error: tracing_subscriber::filter::ParseError| error.to_string())
}

/// Creates a log subscriber that writes to stderr.
///
/// Call this function outside the simulation thread. The subscriber contains hash tables, and each new hash table
/// changes the random seeds of those that the same thread creates later. On the simulation thread, that would affect
/// the run.
pub fn to_stderr(directives: &str) -> Dispatch {
    to(directives, || ErrorIgnoringWriter(std::io::stderr()))
}

/// Like [`to_stderr`], but each line begins with the seed of its run.
pub fn to_stderr_with_seed(directives: &str) -> Dispatch {
    to(directives, || {
        // The lock keeps the lines of parallel runs apart. A run's thread is named after its seed.
        let mut line = ErrorIgnoringWriter(std::io::LineWriter::new(std::io::stderr().lock()));
        let _ = write!(line, "{} ", std::thread::current().name().unwrap_or("run"));
        line
    })
}

/// Writer that ignores I/O errors, so that a closed log pipe cannot affect a run.
struct ErrorIgnoringWriter<W>(W);

impl<W: Write> Write for ErrorIgnoringWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        let _ = self.0.write_all(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        let _ = self.0.flush();
        Ok(())
    }
}

/// Creates a log subscriber that writes to `writer`, filtered by `directives`.
pub fn to<W>(directives: &str, writer: W) -> Dispatch
where
    W: for<'w> MakeWriter<'w> + Send + Sync + 'static,
{
    // Invalid directives, which `check` rejects, disable all output.
    let mut targets = targets(directives).unwrap_or_default();
    if !targets.would_enable(MACHINE_SPANS, &Level::ERROR) {
        targets = targets.with_target(MACHINE_SPANS, Level::ERROR);
    }
    logging::subscriber(targets, BoxMakeWriter::new(writer))
}

/// Prefix of madsim's panic message when a run exceeds its virtual time limit.
pub(crate) const TIME_LIMIT_PANIC: &str = "time limit exceeded";

/// Prefix of madsim's panic message on a deadlock, when all tasks are blocked and no timer is pending.
pub(crate) const DEADLOCK_PANIC: &str = "no events";

/// Whether `panic` is one of the two panic messages with which madsim aborts a run: one for an exceeded time limit, and
/// one for a deadlock.
fn is_runtime_abort(panic: &str) -> bool {
    panic.starts_with(TIME_LIMIT_PANIC) || panic.starts_with(DEADLOCK_PANIC)
}

/// Installs a panic hook that prints a panic inside a simulation as a single line. One line is enough, because the
/// run's verdict later reports the panic in full. The line includes the virtual time, which is more useful than the
/// source location.
///
/// A panic outside a simulation is passed to the previous hook.
pub fn report_panics() {
    let previous_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| match TimeHandle::try_current() {
        // madsim panics to signal a time limit or a deadlock. The verdict reports both more clearly.
        Some(_) if panic.payload_as_str().is_some_and(is_runtime_abort) => {}
        Some(time) => {
            let thread = std::thread::current();
            let name = thread.name().unwrap_or("run");
            let location = panic
                .location()
                .map(ToString::to_string)
                .unwrap_or_default();
            let text = panic.payload_as_str().unwrap_or("no message");
            // There is no way to report a failure to write to stderr.
            let _ = writeln!(
                std::io::stderr(),
                "{name}: panic at {:.6} s virtual time, {location}: {text}",
                time.elapsed().as_secs_f64()
            );
        }
        None => previous_hook(panic),
    }));
}
