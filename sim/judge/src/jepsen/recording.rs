//! Loads and checks a history recorded by another system.

use super::calls::history;
use super::flaw::Flaw;
use super::format::Format;
use super::key_value::KeyValues;
use super::keys::take_apart;
use super::object::Object;
use super::register::Registers;
use super::versions::{self, VersionedRegisters};
use crate::history_file::HistoryError;
use crate::linearizability::{BUDGET, History, check, check_briefly};
use crate::objects::{KeyValue, Register, VersionedRegister};
use crate::verdict::{Verdict, VerdictKind};
use std::io::Read;
use std::path::Path;

/// Maximum file size in bytes. It allows about five million calls.
const BYTES_MAX: u64 = 1 << 30;

/// A parsed Jepsen history that is ready to be checked.
pub struct Recording {
    /// Format of the file.
    pub format: Format,
    /// Type of the object against whose model the history is checked.
    pub object: Object,
    calls: Calls,
}

enum Calls {
    Register(History<Register>),
    Versioned(History<VersionedRegister>),
    KeyValue(History<KeyValue>),
}

impl Recording {
    /// Reads a history from `input`. If `object` is `None`, the object type is inferred from the calls. `file` is the
    /// name used in error messages.
    ///
    /// # Errors
    /// Returns an error if reading fails, or for the first defect, with its position.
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
            return Err(Flaw::new(0, what).of_file(file, ""));
        }
        let text = text(file, bytes)?;
        // Some programs write a byte order mark.
        let text = text.strip_prefix('\u{feff}').unwrap_or(&text);
        parse(text, object).map_err(|flaw| flaw.of_file(file, text))
    }

    /// Checks the history for linearizability.
    pub fn judge(&self) -> Verdict {
        match &self.calls {
            Calls::Register(history) => check(&Register::default(), history),
            Calls::Versioned(history) => check(&VersionedRegister::default(), history),
            Calls::KeyValue(history) => check(&KeyValue, history),
        }
    }

    /// Checks the history for linearizability, and returns only the kind of the verdict, without an explanation.
    pub fn judge_briefly(&self) -> VerdictKind {
        match &self.calls {
            Calls::Register(history) => check_briefly(&Register::default(), history, BUDGET),
            Calls::Versioned(history) => {
                check_briefly(&VersionedRegister::default(), history, BUDGET)
            }
            Calls::KeyValue(history) => check_briefly(&KeyValue, history, BUDGET),
        }
    }

    /// Returns the number of calls.
    pub fn len(&self) -> usize {
        match &self.calls {
            Calls::Register(history) => history.len(),
            Calls::Versioned(history) => history.len(),
            Calls::KeyValue(history) => history.len(),
        }
    }

    /// Returns whether the history has no calls.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

fn text(file: &Path, bytes: Vec<u8>) -> Result<String, HistoryError> {
    String::from_utf8(bytes).map_err(|error| {
        let (at, bytes) = (error.utf8_error().valid_up_to(), error.as_bytes());
        let what = match bytes {
            [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => "the text is in UTF-16; save it in UTF-8",
            _ => "not text: the bytes are not UTF-8",
        };
        let before = String::from_utf8_lossy(&bytes[..at]);
        Flaw::new(at, what).of_file(file, &before)
    })
}

fn parse(text: &str, object: Option<Object>) -> Result<Recording, Flaw> {
    if text.trim().is_empty() {
        return Err(Flaw::new(0, "the file is empty"));
    }
    let format = Format::of(text).ok_or_else(|| {
        let what = "this is no history: neither Gatehouse's own, nor EDN, nor a log of Jepsen's";
        Flaw::new(0, what)
    })?;
    let mut events = format.events(text)?;
    // If values have both a key and a version, the key comes first.
    let mut has_versions = versions::take_off(&mut events);
    if !has_versions {
        take_apart(&mut events);
        has_versions = versions::take_off(&mut events);
    }
    let object = object.unwrap_or_else(|| Object::guess(&events));
    object.takes(&events)?;
    let calls = match object {
        Object::Register | Object::CasRegister if has_versions => {
            let language = VersionedRegisters(Registers(format));
            Calls::Versioned(history(text, &events, &language)?)
        }
        Object::Register | Object::CasRegister => {
            Calls::Register(history(text, &events, &Registers(format))?)
        }
        Object::KeyValue => Calls::KeyValue(history(text, &events, &KeyValues)?),
    };
    Ok(Recording {
        format,
        object,
        calls,
    })
}
