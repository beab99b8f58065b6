//! Reads and writes history files.
//!
//! The format is JSON lines: a header, one line per event, and a trailer with the number of events. The trailer
//! prevents a file that was truncated between two lines from passing as a shorter history. Files are untrusted input:
//! every defect is an error with its position, and nothing is repaired. Only blank lines are skipped.

// The functions that encode and decode JSON are not generic. That large code is therefore compiled once, in this crate,
// which development builds optimise.

mod header;
mod line;
mod line_error;
mod upgrade;

#[cfg(test)]
mod mutations;
#[cfg(test)]
mod tests;

pub use crate::record::FORMAT;
pub use header::{HeaderCheck, MEMBERS_MAX};

use crate::property::Property;
use crate::record::files::input_file;
use crate::record::validation::EventValidator;
use crate::record::{FORMAT_VERSION, History};
use crate::verdict::Verdict;
use line::EventLine;
use line_error::HistoryFileLineError;
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

/// Maximum length of a line, in bytes. One watch can receive all that a plan writes.
pub const LINE_BYTES_MAX: usize = 64 << 20;

/// Maximum number of events in a history file. This is enough for about two million calls. A history of that size takes
/// about 2 GB of memory when it is loaded.
pub const EVENTS_MAX: usize = 10_000_000;

/// Error from reading or writing a history file.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    /// An I/O operation on the file failed.
    #[error("{}: {cause}", file.display())]
    Io {
        /// Path of the file.
        file: PathBuf,
        /// The underlying I/O error.
        cause: io::Error,
    },
    /// The file is empty.
    #[error("{}:1:1: the file is empty, so its run has recorded nothing", file.display())]
    Empty {
        /// Path of the file.
        file: PathBuf,
    },
    /// The file has a newer format version than this program supports.
    #[error(
        "{}:1:1: the file has format version {version}, but this program supports only versions up to {FORMAT_VERSION}",
        file.display()
    )]
    TooNew {
        /// Path of the file.
        file: PathBuf,
        /// Format version in the file's header.
        version: u64,
    },
    /// The file is not a valid history.
    #[error("{}:{line}:{column}: {what}", file.display())]
    Malformed {
        /// Path of the file.
        file: PathBuf,
        /// Line number, starting at 1.
        line: usize,
        /// Byte position in the line, starting at 1.
        column: usize,
        /// Description of the defect.
        what: String,
    },
}

/// Reads a history from a file. If the event that ends the run was removed, the history ends as `undecided`.
///
/// # Errors
/// Returns a [`HistoryError`] that describes the first problem in the file. For example, timestamps must not decrease,
/// and every response must follow a request.
pub fn load_history(path: impl AsRef<Path>) -> Result<History, HistoryError> {
    let path = path.as_ref();
    let input = input_file::open(path).map_err(|cause| io_error(path, cause))?;
    load_history_from(path, BufReader::new(input), &|_| None)
}

/// Reads a history from an open reader. `file` is the name used in error messages.
///
/// # Errors
/// Returns the errors of [`load_history`]. If `check_header` rejects the header, the error points at the offending field.
pub fn load_history_from(
    file: &Path,
    mut input: impl BufRead,
    check_header: HeaderCheck<'_>,
) -> Result<History, HistoryError> {
    decode_history(file, &mut input, check_header)
}

fn decode_history(
    file: &Path,
    input: &mut dyn BufRead,
    check_header: HeaderCheck<'_>,
) -> Result<History, HistoryError> {
    let mut lines = LineReader {
        file,
        input,
        number: 0,
        line: Vec::new(),
    };
    let Some(first) = lines.next_line()? else {
        let file = file.to_owned();
        return Err(HistoryError::Empty { file });
    };
    // Some programs write a byte order mark.
    let first = first.strip_prefix('\u{feff}').unwrap_or(first);
    let header = header::read(first, check_header).map_err(|defect| lines.error(defect))?;
    let mut validator = EventValidator::new(&header);
    let (mut events, mut count, mut found) = (Vec::new(), 0, None);
    loop {
        let Some(text) = lines.next_line()? else {
            let what =
                "the file is truncated: the last line, with the number of events, is missing";
            return Err(lines.error(HistoryFileLineError::at_start(what)));
        };
        let mut line: EventLine = match serde_json::from_str(text) {
            Ok(line) => line,
            Err(cause) => match serde_json::from_str(text) {
                Ok(HistoryTrailer { end }) => {
                    lines.check_trailer(end, count)?;
                    break;
                }
                Err(_) => return Err(lines.error(HistoryFileLineError::from(cause))),
            },
        };
        if count == EVENTS_MAX {
            let what = format!("more than {EVENTS_MAX} events");
            return Err(lines.error(HistoryFileLineError::at_start(what)));
        }
        count += 1;
        if !line.carry_details(&mut found) {
            continue;
        }
        let event = line.into_event().map_err(HistoryFileLineError::at_start);
        let event = event.and_then(|event| match validator.validate(&event) {
            Ok(()) => Ok(event),
            Err(defect) => Err(HistoryFileLineError::at_field(
                text,
                defect.field,
                defect.what,
            )),
        });
        match event {
            Ok(event) => events.push(event),
            Err(defect) => return Err(lines.error(defect)),
        }
    }
    let mut history = History { header, events };
    if history.header.version == 1 {
        upgrade::from_version_1(&mut history);
    }
    // In format version 1, only the simulator recorded the end, and its first release did not.
    let records_end = !history.header.was_upgraded || history.header.plan_hash.is_some();
    if records_end && history.end().is_none() {
        let sentence = "the history lacks its last event, `over`, so it does not show that the run met its \
                        expectations and recovered from its faults; record the run again";
        history.finish(Verdict::undecided(Property::Coverage, sentence.to_owned()));
    }
    Ok(history)
}

/// Returns an event as JSON, without its time.
#[doc(hidden)]
pub fn event_json(what: &crate::record::HistoryEventKind) -> String {
    serde_json::to_string(what).expect("events serialise to JSON")
}

/// Writes a history to a file, replacing the file's contents.
///
/// # Errors
/// Returns [`HistoryError::Io`] if the file cannot be written.
pub fn save_history(path: impl AsRef<Path>, history: &History) -> Result<(), HistoryError> {
    write_file(path.as_ref(), history)
}

fn write_file(path: &Path, history: &History) -> Result<(), HistoryError> {
    let write = || -> io::Result<()> {
        let mut output = BufWriter::new(File::create(path)?);
        serde_json::to_writer(&mut output, &history.header)?;
        output.write_all(b"\n")?;
        for event in &history.events {
            serde_json::to_writer(&mut output, event)?;
            output.write_all(b"\n")?;
        }
        let end = history.events.len();
        serde_json::to_writer(&mut output, &HistoryTrailer { end })?;
        output.write_all(b"\n")?;
        output.flush()
    };
    write().map_err(|cause| io_error(path, cause))
}

/// Last line of a history file.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct HistoryTrailer {
    /// Number of events in the file.
    end: usize,
}

pub(crate) fn io_error(path: &Path, cause: io::Error) -> HistoryError {
    let file = path.to_owned();
    HistoryError::Io { file, cause }
}

/// Reads a history file line by line. It returns an error for a line that is incomplete, that is, not terminated by a
/// newline.
struct LineReader<'a, R> {
    file: &'a Path,
    input: R,
    number: usize,
    /// Buffer that holds the current line. The same buffer is reused for every line.
    line: Vec<u8>,
}

impl<R: BufRead> LineReader<'_, R> {
    /// Returns the next line that is not blank.
    fn next_line(&mut self) -> Result<Option<&str>, HistoryError> {
        let limit = u64::try_from(LINE_BYTES_MAX).unwrap_or(u64::MAX);
        let mut blank_bytes = 0;
        loop {
            self.line.clear();
            let mut limited = self.input.by_ref().take(limit);
            limited
                .read_until(b'\n', &mut self.line)
                .map_err(|cause| io_error(self.file, cause))?;
            if self.line.is_empty() {
                return Ok(None);
            }
            self.number += 1;
            blank_bytes += self.line.len();
            // A pipe may deliver blank lines without end.
            if !self.line.trim_ascii().is_empty() || blank_bytes >= LINE_BYTES_MAX {
                break;
            }
        }
        decode_line(&self.line)
            .map(Some)
            .map_err(|defect| error(self.file, self.number, defect))
    }

    /// Checks the trailer, which is the last line of a history file. The number of events that the trailer states
    /// (`declared`) must equal the number of events that were read (`actual`). No line may follow the trailer.
    fn check_trailer(&mut self, declared: usize, actual: usize) -> Result<(), HistoryError> {
        if declared != actual {
            let what =
                format!("the last line declares {declared} events, but the file has {actual}");
            return Err(self.error(HistoryFileLineError::at_start(what)));
        }
        match self.next_line()? {
            None => Ok(()),
            Some(_) => Err(self.error(HistoryFileLineError::at_start(
                "unexpected line after the end of the history",
            ))),
        }
    }

    fn error(&self, defect: HistoryFileLineError) -> HistoryError {
        error(self.file, self.number, defect)
    }
}

/// Decodes one line of a history file as UTF-8, and returns the line without its newline. Returns an error if the line
/// is empty, too long, not valid UTF-8 or not terminated by a newline. Only the trailer needs none.
fn decode_line(bytes: &[u8]) -> Result<&str, HistoryFileLineError> {
    let has_newline = bytes.last() == Some(&b'\n');
    if bytes.len() == LINE_BYTES_MAX && !has_newline {
        let what = format!("the line is longer than {LINE_BYTES_MAX} bytes");
        return Err(HistoryFileLineError::at_start(what));
    }
    let truncated = || HistoryFileLineError::AtColumn {
        column: bytes.len() + 1,
        what: "the file is truncated in the middle of this line".to_owned(),
    };
    let line = std::str::from_utf8(bytes).map_err(|cause| match cause.error_len() {
        // The input ends inside a multi-byte character.
        None => truncated(),
        Some(_) => HistoryFileLineError::AtColumn {
            column: cause.valid_up_to() + 1,
            what: "not text: the bytes are not UTF-8".to_owned(),
        },
    })?;
    match line.strip_suffix('\n') {
        Some("") => Err(HistoryFileLineError::at_start("the line is empty")),
        Some(line) => Ok(line),
        None if serde_json::from_str::<HistoryTrailer>(line).is_ok() => Ok(line),
        None => Err(truncated()),
    }
}

fn error(file: &Path, line: usize, defect: HistoryFileLineError) -> HistoryError {
    let file = file.to_owned();
    match defect {
        HistoryFileLineError::TooNew { version } => HistoryError::TooNew { file, version },
        HistoryFileLineError::AtColumn { column, what } => HistoryError::Malformed {
            file,
            line,
            column,
            what,
        },
    }
}
