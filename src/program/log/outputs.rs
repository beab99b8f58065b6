//! Writes the log to several outputs at once.

use crate::args::log::LogOutput;
use std::fs::File;
use std::io::{self, Write};
use std::sync::Arc;
use tracing_subscriber::fmt::MakeWriter;

/// The open outputs to which every log line is written.
pub(super) struct Outputs(Arc<[Output]>);

enum Output {
    Stderr,
    Stdout,
    File(File),
}

impl Outputs {
    /// Opens the log files among `outputs` for appending.
    ///
    /// # Errors
    /// Returns a message that names the file that cannot be opened, and the reason.
    pub(super) fn open(outputs: &[LogOutput]) -> Result<Outputs, String> {
        let open = |output: &LogOutput| match output {
            LogOutput::Stderr => Ok(Output::Stderr),
            LogOutput::Stdout => Ok(Output::Stdout),
            LogOutput::File(path) => {
                let file = File::options().create(true).append(true).open(path);
                let named = |error| format!("cannot write the log to {}: {error}", path.display());
                file.map(Output::File).map_err(named)
            }
        };
        let outputs: Result<Vec<Output>, String> = outputs.iter().map(open).collect();
        outputs.map(|outputs| Outputs(outputs.into()))
    }
}

impl<'a> MakeWriter<'a> for Outputs {
    type Writer = Line<'a>;

    fn make_writer(&'a self) -> Line<'a> {
        Line(&self.0)
    }
}

/// Writer that sends a log line to every output. Write errors, such as a full disk, are ignored, so that they affect
/// neither the other outputs nor the member.
pub(super) struct Line<'a>(&'a [Output]);

impl Write for Line<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        for output in self.0 {
            let _ = match output {
                Output::Stderr => io::stderr().write_all(bytes),
                Output::Stdout => io::stdout().write_all(bytes),
                Output::File(file) => (&mut &*file).write_all(bytes),
            };
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stdout().flush()
    }
}
