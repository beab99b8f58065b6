//! Writes the log to several outputs at once.

use gatehouse_args::log::LogOutput;
use std::fs::File;
use std::io::{self, Write};
use std::sync::Arc;
use tracing_subscriber::fmt::MakeWriter;

/// The open outputs to which every log line is written.
pub(super) struct LogSinks(Arc<[LogSink]>);

enum LogSink {
    Stderr,
    Stdout,
    File(File),
}

impl LogSinks {
    /// Opens the log files among `outputs` for appending.
    ///
    /// # Errors
    /// Returns a message that names the file that cannot be opened, and the reason.
    pub(super) fn open(outputs: &[LogOutput]) -> Result<LogSinks, String> {
        let open = |output: &LogOutput| match output {
            LogOutput::Stderr => Ok(LogSink::Stderr),
            LogOutput::Stdout => Ok(LogSink::Stdout),
            LogOutput::File(path) => {
                let file = File::options().create(true).append(true).open(path);
                let with_path =
                    |error| format!("cannot write the log to {}: {error}", path.display());
                file.map(LogSink::File).map_err(with_path)
            }
        };
        let outputs: Result<Vec<LogSink>, String> = outputs.iter().map(open).collect();
        outputs.map(|outputs| LogSinks(outputs.into()))
    }
}

impl<'a> MakeWriter<'a> for LogSinks {
    type Writer = FanOutLogWriter<'a>;

    fn make_writer(&'a self) -> FanOutLogWriter<'a> {
        FanOutLogWriter(&self.0)
    }
}

/// Writer that sends a log line to every output. Write errors, such as a full disk, are ignored, so that they affect
/// neither the other outputs nor the member.
pub(super) struct FanOutLogWriter<'a>(&'a [LogSink]);

impl Write for FanOutLogWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        for output in self.0 {
            let _ = match output {
                LogSink::Stderr => io::stderr().write_all(bytes),
                LogSink::Stdout => io::stdout().write_all(bytes),
                LogSink::File(file) => (&mut &*file).write_all(bytes),
            };
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stdout().flush()
    }
}
