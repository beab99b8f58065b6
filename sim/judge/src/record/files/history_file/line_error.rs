//! Errors in a single line, before the file name and line number are attached.

pub(super) enum HistoryFileLineError {
    AtColumn { column: usize, what: String },
    TooNew { version: u64 },
}

impl HistoryFileLineError {
    pub(super) fn at_start(what: impl Into<String>) -> HistoryFileLineError {
        let what = what.into();
        HistoryFileLineError::AtColumn { column: 1, what }
    }

    /// Creates an error that points at the value of the JSON field `field` in `line`. `what` is the error message.
    /// `line` must be valid JSON.
    pub(super) fn at_field(line: &str, field: &str, what: String) -> HistoryFileLineError {
        let column = column_of(line, field).unwrap_or(1);
        HistoryFileLineError::AtColumn { column, what }
    }
}

/// Returns the column at which the value of `field` begins in the JSON text `line`. Columns count bytes and start at 1.
///
/// The function searches the text for the quoted field name followed by a colon. This cannot match inside a JSON
/// string, because quotes inside a string are escaped.
pub(super) fn column_of(line: &str, field: &str) -> Option<usize> {
    let name = format!("\"{field}\"");
    line.match_indices(&name).find_map(|(at, name)| {
        let rest = line[at + name.len()..].trim_start().strip_prefix(':')?;
        Some(line.len() - rest.trim_start().len() + 1)
    })
}

impl From<serde_json::Error> for HistoryFileLineError {
    fn from(cause: serde_json::Error) -> HistoryFileLineError {
        // The parser sees one line at a time, so the line number in its message is always 1 and would mislead.
        let text = cause.to_string();
        let position = format!(" at line {} column {}", cause.line(), cause.column());
        let what = text.strip_suffix(&position).unwrap_or(&text).to_owned();
        let column = cause.column().max(1);
        HistoryFileLineError::AtColumn { column, what }
    }
}
