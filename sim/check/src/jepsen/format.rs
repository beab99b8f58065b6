//! Jepsen's history formats and their detection.

use super::edn::EdnReader;
use super::event::JepsenEvent;
use super::parse_error::JepsenParseError;
use super::{csv_rows, lines, rows};
use std::collections::BTreeSet;

/// File format of a Jepsen history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum HistoryFormat {
    /// The file contains one EDN map for each event. The maps either follow one another or are enclosed in one vector.
    Edn,
    /// The file is Jepsen's log output, with one event on each line.
    Log,
    /// The file is Jepsen's `history.txt`, with one event on each line.
    Text,
    /// The file contains one JSON object for each event, with keys such as `process`, `type`, `f` and `value`.
    Json,
    /// The file is a table with a header, and one row for each call of the model `auth`.
    Csv,
}

impl HistoryFormat {
    /// Detects the format of the Jepsen history in `text`. Returns `None` if the text is in no supported format.
    pub fn of(text: &str) -> Option<HistoryFormat> {
        let start = EdnReader::new(text, 0).peek().ok().flatten();
        let rest = &text[start.map_or(0, |(at, _)| at)..];
        let mut chars = rest.chars().filter(|ch| !ch.is_whitespace());
        Some(match [chars.next(), chars.next(), chars.next()] {
            [Some('{'), Some('"'), _] | [Some('['), Some('{'), Some('"')] => HistoryFormat::Json,
            [Some('{'), Some(':' | '}'), _]
            | [Some('[' | '('), Some('{' | '#' | ';' | ']' | ')'), _] => HistoryFormat::Edn,
            _ if rest.lines().next().is_some_and(lines::is_event) => HistoryFormat::Text,
            _ if csv_rows::find_header(text).is_some() => HistoryFormat::Csv,
            // A tagged map, such as `#jepsen.history.Op{`.
            [Some('#'), Some('a'..='z' | 'A'..='Z'), _] => HistoryFormat::Edn,
            _ if lines::LOGGERS.iter().any(|logger| text.contains(logger)) => HistoryFormat::Log,
            // The log of a run that ended before its first call.
            _ if text.contains("jepsen.core") => HistoryFormat::Log,
            _ => return None,
        })
    }

    /// Returns the format's name for display.
    pub fn name(self) -> &'static str {
        match self {
            HistoryFormat::Edn => "EDN",
            HistoryFormat::Log => "Jepsen's log",
            HistoryFormat::Text => "Jepsen's text",
            HistoryFormat::Json => "JSON",
            HistoryFormat::Csv => "CSV",
        }
    }

    /// Parses `text`, which must be in this format, and returns the Jepsen events that it contains. Adds the names of
    /// unknown fields to `ignored`.
    pub(super) fn events<'t>(
        self,
        text: &'t str,
        ignored: &mut BTreeSet<String>,
    ) -> Result<Vec<JepsenEvent<'t>>, JepsenParseError> {
        match self {
            HistoryFormat::Edn => map_events(EdnReader::new(text, 0), ignored),
            HistoryFormat::Json => map_events(EdnReader::for_json(text), ignored),
            HistoryFormat::Csv => csv_rows::events(text, ignored),
            HistoryFormat::Log => lines::log_events(text),
            HistoryFormat::Text => lines::text_events(text),
        }
    }
}

/// Reads Jepsen events that are written as EDN maps or JSON objects. The events either follow one another or are
/// enclosed in a vector or list.
fn map_events<'t>(
    mut reader: EdnReader<'t>,
    ignored: &mut BTreeSet<String>,
) -> Result<Vec<JepsenEvent<'t>>, JepsenParseError> {
    let mut events = Vec::new();
    let mut has_rows = None;
    // Start offset and closing bracket of the list that holds the events, if there is one.
    let mut list: Option<(usize, u8)> = None;
    while let Some((at, byte)) = reader.peek()? {
        match (byte, list) {
            (b'[', None) => list = Some((at, b']')),
            (b'(', None) => list = Some((at, b')')),
            (close, Some((_, end))) if close == end => list = None,
            _ => {
                let form = reader.form()?;
                if *has_rows.get_or_insert_with(|| rows::is_row(&form)) {
                    events.extend(rows::events(form, ignored)?);
                } else {
                    events.extend(JepsenEvent::of(form, ignored)?);
                }
                continue;
            }
        }
        reader.skip_one();
    }
    match list {
        None => Ok(events),
        Some((at, _)) => Err(JepsenParseError::unclosed(at)),
    }
}
