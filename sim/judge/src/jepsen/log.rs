//! Parses Jepsen's log lines, such as `INFO  jepsen.util - 3 :invoke :write 4` (with tabs between the last words).
//! Lines from other loggers are ignored.

use super::edn::Reader;
use super::event::{Event, Stage, name, short};
use super::flaw::Flaw;

/// Name of the logger that writes the events.
pub(super) const LOGGER: &str = "jepsen.util";

/// Log levels, by which the lines of other loggers are recognised.
const LEVELS: [&str; 5] = ["TRACE", "DEBUG", "INFO", "WARN", "ERROR"];

/// Parses all events of a log.
pub(super) fn events(text: &str) -> Result<Vec<Event<'_>>, Flaw> {
    let mut events = Vec::new();
    let mut at = 0;
    for line in text.split_inclusive('\n') {
        let end = at + line.trim_end().len();
        if let Some((before, rest)) = text[at..end].split_once(LOGGER) {
            let rest = rest.trim_start();
            let rest = rest.strip_prefix(['-', ':']).unwrap_or(rest);
            events.extend(event(&text[..end], end - rest.len(), at + before.len())?);
        } else if !(end <= at || LEVELS.iter().any(|level| text[at..end].contains(level))) {
            let what = format!("`{}` is no line of a log", short(&text[at..end]));
            return Err(Flaw::new(at, what));
        }
        at += line.len();
    }
    Ok(events)
}

/// Parses the event in `text[begin..]`, and records `at` as its position. Returns `None` for an event of the nemesis.
fn event(text: &str, begin: usize, at: usize) -> Result<Option<Event<'_>>, Flaw> {
    let mut reader = Reader::new(text, begin);
    let process = name(reader.form()?, "the process")?;
    if process == "nemesis" {
        return Ok(None);
    }
    let stage = Stage::of(reader.form()?)?;
    let f = reader.form()?;
    let value = match reader.peek()? {
        Some(_) => Some(reader.form()?),
        None => None,
    };
    // A failure with a trailing reason was not caused by a failed comparison, so its value is dropped.
    let has_reason = stage == Stage::Fail && reader.peek()?.is_some();
    let value = value.filter(|_| !has_reason);
    Ok(Some(Event {
        at,
        process,
        stage,
        f_at: f.at,
        f: name(f, "what is asked for")?,
        key: None,
        value,
        version: None,
        index: None,
    }))
}
