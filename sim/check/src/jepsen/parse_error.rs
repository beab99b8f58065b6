//! Errors in a Jepsen history, before the file name is attached.

use gatehouse_judge::history_file::HistoryError;
use std::path::Path;

/// An error in a Jepsen history. It consists of a message and the byte offset of the problem in the input.
#[derive(Debug)]
pub(super) struct JepsenParseError {
    at: usize,
    what: String,
}

impl JepsenParseError {
    pub(super) fn new(at: usize, what: impl Into<String>) -> JepsenParseError {
        let what = what.into();
        JepsenParseError { at, what }
    }

    /// Returns the error for a bracket or string that opens at `at` and is never closed.
    pub(super) fn unclosed(at: usize) -> JepsenParseError {
        JepsenParseError::new(at, "unclosed bracket or string: the file is truncated")
    }

    /// Converts the error to a [`HistoryError`] with the file name, line and column.
    pub(super) fn in_file(self, file: &Path, text: &str) -> HistoryError {
        let before = &text.as_bytes()[..self.at.min(text.len())];
        let line_begin = before
            .iter()
            .rposition(|byte| *byte == b'\n')
            .map_or(0, |end| end + 1);
        HistoryError::Malformed {
            file: file.to_owned(),
            line: 1 + before.iter().filter(|byte| **byte == b'\n').count(),
            column: 1 + before.len() - line_begin,
            what: self.what,
        }
    }
}
