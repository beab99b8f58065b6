//! Reads the text and the events of one file.

use super::edn::BYTE_ORDER_MARK;
use super::event::{JepsenEvent, JepsenEventType};
use super::format::HistoryFormat;
use super::parse_error::JepsenParseError;
use gatehouse_judge::history_file::HistoryError;
use std::collections::BTreeSet;
use std::io::Read;
use std::path::Path;

/// Maximum size of a Jepsen history file, in bytes. This is enough for about five million calls.
const BYTES_MAX: u64 = 1 << 30;

pub(super) struct Source<'t> {
    pub(super) text: &'t str,
    pub(super) format: HistoryFormat,
    pub(super) events: Vec<JepsenEvent<'t>>,
    pub(super) ignored_fields: BTreeSet<String>,
}

impl<'t> Source<'t> {
    pub(super) fn parse(text: &'t str) -> Result<Self, JepsenParseError> {
        if text.trim().is_empty() {
            return Err(JepsenParseError::new(0, "the file is empty"));
        }
        let format = HistoryFormat::of(text).ok_or_else(|| {
            let what = "unrecognised format: expected a Gatehouse history, a Jepsen history as EDN, JSON, text or log, or CSV with the columns f, start and end";
            JepsenParseError::new(0, what)
        })?;
        let mut ignored_fields = BTreeSet::new();
        let events = format.events(text, &mut ignored_fields)?;
        Ok(Source {
            text,
            format,
            events,
            ignored_fields,
        })
    }

    /// Whether the file has one line for each call.
    pub(super) fn has_rows(&self) -> bool {
        self.format == HistoryFormat::Csv
            || matches!(&self.events[..], [request, response, ..] if request.at == response.at)
    }

    pub(super) fn count_calls(&self) -> usize {
        let is_request = |event: &&JepsenEvent<'_>| event.stage == JepsenEventType::Invoke;
        self.events.iter().filter(is_request).count()
    }

    pub(super) fn line_of(&self, at: usize) -> usize {
        self.text[..at].split('\n').count()
    }
}

pub(super) fn read_text(file: &Path, input: impl Read) -> Result<String, HistoryError> {
    let mut bytes = Vec::new();
    let read = input.take(BYTES_MAX + 1).read_to_end(&mut bytes);
    read.map_err(|cause| HistoryError::Io {
        file: file.to_owned(),
        cause,
    })?;
    if bytes.len() as u64 > BYTES_MAX {
        let what = format!("the file has more than {BYTES_MAX} bytes");
        return Err(JepsenParseError::new(0, what).in_file(file, ""));
    }
    let text = String::from_utf8(bytes).map_err(|error| {
        let (at, bytes) = (error.utf8_error().valid_up_to(), error.as_bytes());
        let what = match bytes {
            [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => "the text is in UTF-16; save it in UTF-8",
            _ => "not text: the bytes are not UTF-8",
        };
        let before = String::from_utf8_lossy(&bytes[..at]);
        JepsenParseError::new(at, what).in_file(file, &before)
    })?;
    // Some programs write a byte order mark, so concatenated files have several.
    if !text.contains(BYTE_ORDER_MARK) {
        return Ok(text);
    }
    let lines = text.split_inclusive(['\n', '\r']);
    Ok(lines
        .map(|it| it.trim_start_matches(BYTE_ORDER_MARK))
        .collect())
}
