//! Loads and checks a history recorded by another system.

use super::calls::build_history;
use super::format::Format;
use super::key_value::KeyValueEventDecoder;
use super::keys::split_keys;
use super::object::Object;
use super::parse_error::JepsenParseError;
use super::register::RegisterEventDecoder;
use super::versions::{self, VersionedRegisterEventDecoder};
use crate::history_file::HistoryError;
use crate::linearizability::{BUDGET, History, check, check_briefly};
use crate::objects::{KeyValue, Register, VersionedRegister};
use crate::verdict::{Verdict, VerdictKind};
use std::io::Read;
use std::path::Path;

/// Maximum size of a Jepsen history file, in bytes. This is enough for about five million calls.
const BYTES_MAX: u64 = 1 << 30;

/// A parsed Jepsen history that is ready to be checked.
pub struct Recording {
    /// Format of the file.
    pub format: Format,
    /// The kind of data object that the history tests. It selects the model against which the history is checked.
    pub object: Object,
    calls: DecodedJepsenHistory,
}

enum DecodedJepsenHistory {
    Register(History<Register>),
    Versioned(History<VersionedRegister>),
    KeyValue(History<KeyValue>),
}

impl Recording {
    /// Reads a Jepsen history from `input`. `object` is the kind of data object that the history tests; if it is
    /// `None`, the kind is inferred from the calls. `file` is the name used in error messages.
    ///
    /// # Errors
    /// Returns an error if `input` cannot be read or if the history is malformed. For a malformed history, the error
    /// gives the position of the first problem.
    pub fn read(
        file: &Path,
        input: impl Read,
        object: Option<Object>,
    ) -> Result<Recording, HistoryError> {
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
        let text = decode_utf8(file, bytes)?;
        // Some programs write a byte order mark.
        let text = text.strip_prefix('\u{feff}').unwrap_or(&text);
        parse(text, object).map_err(|error| error.in_file(file, text))
    }

    /// Checks the history for linearizability.
    pub fn judge(&self) -> Verdict {
        match &self.calls {
            DecodedJepsenHistory::Register(history) => check(&Register::default(), history),
            DecodedJepsenHistory::Versioned(history) => {
                check(&VersionedRegister::default(), history)
            }
            DecodedJepsenHistory::KeyValue(history) => check(&KeyValue, history),
        }
    }

    /// Checks the history for linearizability, and returns only the kind of the verdict, without an explanation.
    pub fn judge_briefly(&self) -> VerdictKind {
        match &self.calls {
            DecodedJepsenHistory::Register(history) => {
                check_briefly(&Register::default(), history, BUDGET)
            }
            DecodedJepsenHistory::Versioned(history) => {
                check_briefly(&VersionedRegister::default(), history, BUDGET)
            }
            DecodedJepsenHistory::KeyValue(history) => check_briefly(&KeyValue, history, BUDGET),
        }
    }

    /// Returns the number of calls.
    pub fn len(&self) -> usize {
        match &self.calls {
            DecodedJepsenHistory::Register(history) => history.len(),
            DecodedJepsenHistory::Versioned(history) => history.len(),
            DecodedJepsenHistory::KeyValue(history) => history.len(),
        }
    }

    /// Returns whether the history has no calls.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

fn decode_utf8(file: &Path, bytes: Vec<u8>) -> Result<String, HistoryError> {
    String::from_utf8(bytes).map_err(|error| {
        let (at, bytes) = (error.utf8_error().valid_up_to(), error.as_bytes());
        let what = match bytes {
            [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => "the text is in UTF-16; save it in UTF-8",
            _ => "not text: the bytes are not UTF-8",
        };
        let before = String::from_utf8_lossy(&bytes[..at]);
        JepsenParseError::new(at, what).in_file(file, &before)
    })
}

fn parse(text: &str, object: Option<Object>) -> Result<Recording, JepsenParseError> {
    if text.trim().is_empty() {
        return Err(JepsenParseError::new(0, "the file is empty"));
    }
    let format = Format::of(text).ok_or_else(|| {
        let what = "unrecognised format: expected a Gatehouse history, EDN or a Jepsen log";
        JepsenParseError::new(0, what)
    })?;
    let mut events = format.events(text)?;
    // If values have both a key and a version, the key comes first.
    let mut has_versions = versions::split_versions(&mut events);
    if !has_versions {
        split_keys(&mut events);
        has_versions = versions::split_versions(&mut events);
    }
    let object = object.unwrap_or_else(|| Object::guess(&events));
    object.check_supports(&events)?;
    let calls =
        match object {
            Object::Register | Object::CasRegister if has_versions => {
                let decoder = VersionedRegisterEventDecoder(RegisterEventDecoder(format));
                DecodedJepsenHistory::Versioned(build_history(text, &events, &decoder)?)
            }
            Object::Register | Object::CasRegister => DecodedJepsenHistory::Register(
                build_history(text, &events, &RegisterEventDecoder(format))?,
            ),
            Object::KeyValue => {
                DecodedJepsenHistory::KeyValue(build_history(text, &events, &KeyValueEventDecoder)?)
            }
        };
    Ok(Recording {
        format,
        object,
        calls,
    })
}
