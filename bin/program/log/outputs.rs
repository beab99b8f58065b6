//! Writes the log to several outputs at once.
//!
//! Each output has a thread, so that one that blocks, such as a full pipe, does not stop the member. A caller normally waits
//! until its line is written, so that a crash loses none.

use gatehouse_args::log::LogOutput;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Write};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tracing_subscriber::fmt::MakeWriter;

/// Longest time for which a caller waits for an output. After that, nobody waits until the output has caught up.
const WAIT_MAX: Duration = Duration::from_millis(200);

/// Size of the unwritten lines of an output from which further ones are dropped.
const BACKLOG_BYTES_MAX: usize = 4 << 20;

/// The open outputs to which every log line is written.
pub(super) struct LogSinks(Vec<Arc<LogSink>>);

#[derive(Default)]
struct LogSink {
    backlog: Mutex<Backlog>,
    changed: Condvar,
}

#[derive(Default)]
struct Backlog {
    lines: VecDeque<Vec<u8>>,
    /// Size of `lines`, and of the line that is being written.
    bytes: usize,
    dropped_lines: u64,
    is_slow: bool,
}

impl LogSinks {
    /// Opens the log files among `outputs` for appending.
    ///
    /// # Errors
    /// Returns a message that names the file that cannot be opened, and the reason.
    pub(super) fn open(outputs: &[LogOutput]) -> Result<LogSinks, String> {
        let open = |output: &LogOutput| match output {
            LogOutput::Stderr => LogSink::start(io::stderr()),
            LogOutput::Stdout => LogSink::start(io::stdout()),
            LogOutput::File(path) => {
                let file = File::options().create(true).append(true).open(path);
                let with_path =
                    |error| format!("cannot write the log to {}: {error}", path.display());
                LogSink::start(file.map_err(with_path)?)
            }
        };
        outputs
            .iter()
            .map(open)
            .collect::<Result<_, _>>()
            .map(LogSinks)
    }
}

impl LogSink {
    fn start(output: impl Write + Send + 'static) -> Result<Arc<LogSink>, String> {
        let sink = Arc::new(LogSink::default());
        let shared = Arc::clone(&sink);
        let thread = std::thread::Builder::new().name("log".to_owned());
        let started = thread.spawn(move || shared.write_forever(output));
        started.map_err(|error| format!("cannot start the thread for the log: {error}"))?;
        Ok(sink)
    }

    fn backlog(&self) -> MutexGuard<'_, Backlog> {
        self.backlog.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn send(&self, line: &[u8]) {
        let mut backlog = self.backlog();
        if backlog.bytes >= BACKLOG_BYTES_MAX {
            backlog.dropped_lines += 1;
            return;
        }
        backlog.bytes += line.len();
        backlog.lines.push_back(line.to_vec());
        self.changed.notify_all();
        let is_pending = |it: &mut Backlog| it.bytes > 0 && !it.is_slow;
        let waited = self
            .changed
            .wait_timeout_while(backlog, WAIT_MAX, is_pending);
        let (mut backlog, wait) = waited.unwrap_or_else(PoisonError::into_inner);
        backlog.is_slow |= wait.timed_out();
    }

    /// Write errors, such as a full disk, are ignored, so that they affect neither the other outputs nor the member.
    fn write_forever(&self, mut output: impl Write) {
        let mut backlog = self.backlog();
        loop {
            if let Some(line) = backlog.lines.pop_front() {
                drop(backlog);
                let _ = output.write_all(&line);
                backlog = self.backlog();
                backlog.bytes -= line.len();
            } else if backlog.dropped_lines > 0 {
                let lines = std::mem::take(&mut backlog.dropped_lines);
                drop(backlog);
                tracing::warn!(
                    lines,
                    "log lines were dropped, because an output did not accept them"
                );
                backlog = self.backlog();
            } else {
                backlog.is_slow = false;
                self.changed.notify_all();
                backlog = (self.changed.wait(backlog)).unwrap_or_else(PoisonError::into_inner);
            }
        }
    }
}

impl<'a> MakeWriter<'a> for LogSinks {
    type Writer = FanOutLogWriter<'a>;

    fn make_writer(&'a self) -> FanOutLogWriter<'a> {
        FanOutLogWriter(&self.0)
    }
}

/// Writer that sends a log line to every output.
pub(super) struct FanOutLogWriter<'a>(&'a [Arc<LogSink>]);

impl Write for FanOutLogWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        for output in self.0 {
            output.send(bytes);
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read as _;

    #[test]
    fn full_pipe_drops_the_lines_beyond_the_backlog_and_keeps_the_others_in_order() {
        let (mut reader, writer) = io::pipe().unwrap();
        let sink = LogSink::start(writer).unwrap();
        let line = |number: u8| vec![number; BACKLOG_BYTES_MAX / 4];
        (0..6).for_each(|number| sink.send(&line(number)));
        assert_eq!(sink.backlog().dropped_lines, 2);
        let mut written = vec![0; BACKLOG_BYTES_MAX];
        reader.read_exact(&mut written).unwrap();
        assert!(written == [0, 1, 2, 3].map(line).concat());
        sink.send(b"x");
        reader.read_exact(&mut written[..1]).unwrap();
        assert_eq!(written[0], b'x');
    }
}
