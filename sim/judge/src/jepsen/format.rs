//! Jepsen's history formats and their detection.

use super::edn::EdnReader;
use super::event::JepsenEvent;
use super::log;
use super::parse_error::JepsenParseError;

/// File format of a Jepsen history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// The file contains one EDN map for each event. The maps either follow one another or are enclosed in one vector.
    Edn,
    /// The file is Jepsen's log output, with one event on each line.
    Log,
}

impl Format {
    /// Detects the format from the start of a text. Returns `None` if it is neither EDN nor a Jepsen log.
    pub fn of(text: &str) -> Option<Format> {
        let begins_log = |line: &str| line.contains(log::LOGGER);
        if text.lines().take(DETECTION_LINES).any(begins_log) {
            return Some(Format::Log);
        }
        let (at, byte) = EdnReader::new(text, 0).peek().ok()??;
        // A JSON object starts with a quoted name, which distinguishes it from an EDN map.
        let mut chars = text[at..].chars().filter(|ch| !ch.is_whitespace());
        let second = chars.nth(1);
        let is_edn = match byte {
            b'{' => matches!(second, Some(':' | '}')),
            b'[' | b'(' => matches!(second, Some('{' | '#' | ';' | ']' | ')')),
            // A tagged map, such as `#jepsen.history.Op{`.
            b'#' => second.is_some_and(|ch| ch.is_ascii_alphabetic()),
            _ => false,
        };
        is_edn.then_some(Format::Edn)
    }

    /// Returns the format's name for display.
    pub fn name(self) -> &'static str {
        match self {
            Format::Edn => "EDN",
            Format::Log => "Jepsen's log",
        }
    }

    /// Parses `text`, which must be in this format, and returns the Jepsen events that it contains.
    pub(super) fn events(self, text: &str) -> Result<Vec<JepsenEvent<'_>>, JepsenParseError> {
        match self {
            Format::Edn => edn_events(text),
            Format::Log => log::events(text),
        }
    }
}

/// Number of lines at the start of a file that format detection searches for a Jepsen log line. More than one line is
/// searched because other log output may come first.
const DETECTION_LINES: usize = 100;

fn edn_events(text: &str) -> Result<Vec<JepsenEvent<'_>>, JepsenParseError> {
    let mut reader = EdnReader::new(text, 0);
    let mut events = Vec::new();
    // Start offset and closing bracket of the list that holds the events, if there is one.
    let mut list: Option<(usize, u8)> = None;
    while let Some((at, byte)) = reader.peek()? {
        match (byte, list) {
            (b'[', None) => list = Some((at, b']')),
            (b'(', None) => list = Some((at, b')')),
            (close, Some((_, end))) if close == end => list = None,
            _ => {
                events.extend(JepsenEvent::of(reader.form()?)?);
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
