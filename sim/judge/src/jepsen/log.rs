//! Parses Jepsen's log lines, such as `INFO  jepsen.util - 3 :invoke :write 4` (with tabs between the last words).
//! Lines from other loggers are ignored.

use super::edn::EdnReader;
use super::event::{JepsenEvent, JepsenEventType, abbreviate, name};
use super::parse_error::JepsenParseError;

/// Name of the logger that writes the events.
pub(super) const LOGGER: &str = "jepsen.util";

/// Names of the log levels. The parser uses them to recognise lines that other loggers wrote. It skips a line that
/// contains a log level but does not come from Jepsen's event logger.
const LEVELS: [&str; 5] = ["TRACE", "DEBUG", "INFO", "WARN", "ERROR"];

/// Parses `text` as a Jepsen log and returns all of its events.
pub(super) fn events(text: &str) -> Result<Vec<JepsenEvent<'_>>, JepsenParseError> {
    let mut events = Vec::new();
    let mut at = 0;
    for line in text.split_inclusive('\n') {
        let end = at + line.trim_end().len();
        if let Some((before, rest)) = text[at..end].split_once(LOGGER) {
            let rest = rest.trim_start();
            let rest = rest.strip_prefix(['-', ':']).unwrap_or(rest);
            events.extend(event(&text[..end], end - rest.len(), at + before.len())?);
        } else if !(end <= at || LEVELS.iter().any(|level| text[at..end].contains(level))) {
            let what = format!("`{}` is not a log line", abbreviate(&text[at..end]));
            return Err(JepsenParseError::new(at, what));
        }
        at += line.len();
    }
    Ok(events)
}

/// Parses one event from a line of a Jepsen log. Parsing starts at byte offset `begin` of `text`. `at` is the byte
/// offset that is stored as the event's position. Returns `None` if the event comes from Jepsen's fault injector, the
/// nemesis.
fn event(text: &str, begin: usize, at: usize) -> Result<Option<JepsenEvent<'_>>, JepsenParseError> {
    let mut reader = EdnReader::new(text, begin);
    let process = name(reader.form()?, "the process")?;
    if process == "nemesis" {
        return Ok(None);
    }
    let stage = JepsenEventType::of(reader.form()?)?;
    let f = reader.form()?;
    let value = match reader.peek()? {
        Some(_) => Some(reader.form()?),
        None => None,
    };
    // A failure with a trailing reason was not caused by a failed comparison, so its value is dropped.
    let has_reason = stage == JepsenEventType::Fail && reader.peek()?.is_some();
    let value = value.filter(|_| !has_reason);
    Ok(Some(JepsenEvent {
        at,
        process,
        stage,
        f_at: f.at,
        f: name(f, "the function")?,
        key: None,
        value,
        version: None,
        index: None,
    }))
}
