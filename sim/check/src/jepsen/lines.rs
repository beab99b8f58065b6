//! Parses the formats that have one event on each line: Jepsen's `history.txt`, such as `3 :invoke :write 4` with tabs
//! between the words, and its log, in which a prefix such as `INFO  jepsen.util - ` precedes the same text.

use super::edn::EdnReader;
use super::event::{
    JepsenEvent, JepsenEventType, abbreviate, as_denial, as_error_code, as_likely_denial, name,
};
use super::parse_error::JepsenParseError;
use std::ops::Range;

/// Names of the loggers that write history events to `jepsen.log`. Each release of Jepsen uses one of them.
pub(super) const LOGGERS: [&str; 2] = ["jepsen.util", "jepsen.print"];

/// Returns whether `line` begins like a Jepsen event: with a process followed by an event type, as in `3 :invoke`.
pub(super) fn is_event(line: &str) -> bool {
    let mut words = line.split_whitespace();
    let Some((process, stage)) = words.next().zip(words.next()) else {
        return false;
    };
    // If the first word is a number, any keyword is accepted as the event type. A misspelt type is then reported as an
    // error, instead of the line being skipped.
    let is_number = process.bytes().all(|byte| byte.is_ascii_digit());
    let lacks_colon = matches!(stage, "invoke" | "ok" | "fail" | "info")
        && words.next().is_some_and(|f| f.starts_with(':'));
    matches!(stage, ":invoke" | ":ok" | ":fail" | ":info")
        && process != ":type"
        && process != "{:type"
        || is_number && (stage.starts_with(':') || lacks_colon)
}

/// Returns the byte range of each line of `text` that is not blank, without trailing whitespace.
fn line_ranges(text: &str) -> impl Iterator<Item = Range<usize>> {
    let ranges = text.split_inclusive('\n').scan(0, |next, line| {
        let at = std::mem::replace(next, *next + line.len());
        Some(at..at + line.trim_end().len())
    });
    ranges.filter(|range| !range.is_empty())
}

/// Parses `text` as a Jepsen log and returns its history events. Log messages that are not events are skipped, even if
/// they span several lines.
pub(super) fn log_events(text: &str) -> Result<Vec<JepsenEvent<'_>>, JepsenParseError> {
    let mut events = Vec::new();
    let mut follows_event = false;
    for range in line_ranges(text) {
        let line = &text[range.clone()];
        let logged = LOGGERS.iter().find_map(|logger| line.split_once(logger));
        let logged = logged.map(|(before, rest)| {
            let rest = rest.trim_start();
            let message = rest.strip_prefix(['-', ':']).unwrap_or(rest);
            (before, without_clock(message).unwrap_or(message))
        });
        match logged.filter(|(_, message)| is_event(message)) {
            Some((before, message)) => {
                let (begin, at) = (range.end - message.len(), range.start + before.len());
                events.extend(event(&text[..range.end], begin, at)?);
                follows_event = true;
            }
            None if follows_event && is_event(line) => {
                let what = format!("`{}` is not a log line", abbreviate(line));
                return Err(JepsenParseError::new(range.start, what));
            }
            None => follows_event = false,
        }
    }
    Ok(events)
}

/// Removes a clock reading, such as `[ 1000 ]` or `12:00:01.5`, that some forks of Jepsen log before the process.
fn without_clock(message: &str) -> Option<&str> {
    let message = message.trim_start();
    let (clock, rest) = match message.strip_prefix('[') {
        Some(rest) => rest.split_once(']')?,
        None => message.split_once(char::is_whitespace)?,
    };
    let is_clock = clock.trim_start().starts_with(|c: char| c.is_ascii_digit());
    (is_clock && is_event(rest)).then_some(rest)
}

/// Parses `text` in the format of `history.txt`.
pub(super) fn text_events(text: &str) -> Result<Vec<JepsenEvent<'_>>, JepsenParseError> {
    let mut events = Vec::new();
    // The error message of a failed call may continue on further lines.
    let mut may_continue = false;
    for range in line_ranges(text) {
        let line = &text[range.clone()];
        if is_event(line) {
            let event = event(&text[..range.end], range.start, range.start)?;
            let stage = event.as_ref().map(|event| event.stage);
            may_continue = !matches!(stage, Some(JepsenEventType::Invoke | JepsenEventType::Ok));
            events.extend(event);
        } else if !may_continue {
            let what = format!(
                "expected a process, a type, an operation and a value, not `{}`",
                abbreviate(line)
            );
            return Err(JepsenParseError::new(range.start, what));
        }
    }
    Ok(events)
}

/// Parses the Jepsen event that runs from byte offset `begin` to the end of `text`. The event records the byte offset
/// `at` as its position, for use in messages. Returns `None` for an event of the nemesis, Jepsen's fault injector.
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
    if stage == JepsenEventType::Invoke && reader.peek()?.is_some() {
        let what = format!("unexpected `{}` after the value", abbreviate(reader.rest()));
        return Err(JepsenParseError::new(
            text.len() - reader.rest().len(),
            what,
        ));
    }
    // If a `:fail` event ends with an error, the call did not fail because of a comparison. Its value then says nothing
    // about the register, and is dropped.
    let has_reason = stage == JepsenEventType::Fail && reader.peek()?.is_some();
    let value = value.filter(|_| !has_reason);
    // The error is printed without quotes, so it may not be valid EDN.
    let mut error_words = reader.rest().split(['[', ']', ' ', '\t']);
    let error_code = error_words.find(|word| !word.is_empty());
    Ok(Some(JepsenEvent {
        at,
        process,
        stage,
        f_at: f.at,
        f: name(f, "the operation")?,
        key: None,
        value,
        version: None,
        index: None,
        time: None,
        node: None,
        is_allowed: None,
        reports_success: false,
        has_error: has_reason,
        error_code: error_code
            .and_then(|word| as_denial(word.trim_matches('"')).or_else(|| as_error_code(word)))
            .or_else(|| as_likely_denial(reader.rest())),
    }))
}
