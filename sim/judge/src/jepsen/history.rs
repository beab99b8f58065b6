//! Loads and checks a history recorded by another system.

use super::calls::build_history;
use super::data_model::DataModel;
use super::error_codes::summarise_errors;
use super::event::abbreviate;
use super::format::HistoryFormat;
use super::key_value::KeyValueEventDecoder;
use super::keys::split_keys;
use super::multi_register::MultiRegisterEventDecoder;
use super::mutex::MutexEventDecoder;
use super::parse_error::JepsenParseError;
use super::register::{RegisterEventDecoder, canonical_value, initial_value_hint};
use super::versions::{self, VersionedRegisterEventDecoder};
use crate::history_file::HistoryError;
use crate::linearizability::{BUDGET, History, Model, NO_RESPONSES, check, check_briefly};
use crate::objects::{KeyValue, MultiRegister, Mutex, Register, VersionedRegister};
use crate::verdict::{Verdict, VerdictKind};
use std::io::Read;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::Path;

/// Maximum size of a Jepsen history file, in bytes. This is enough for about five million calls.
const BYTES_MAX: u64 = 1 << 30;

/// A parsed Jepsen history that is ready to be checked.
#[non_exhaustive]
pub struct JepsenHistory {
    /// Format of the file.
    pub format: HistoryFormat,
    /// The kind of data object that the history tests. It selects the model against which the history is checked.
    pub model: DataModel,
    calls: Box<dyn TypeErasedHistoryAndModel>,
    /// A line that lists the most frequent error codes in the history, if it has any.
    error_summary: Option<String>,
    /// A line that suggests an initial value other than `nil`, if the history seems to have one.
    initial_value_hint: Option<String>,
}

/// A history paired with the model that it is checked against. The trait hides the model's type, so that
/// `JepsenHistory` needs no type parameter.
trait TypeErasedHistoryAndModel: Send + Sync + UnwindSafe + RefUnwindSafe {
    fn check(&self) -> Verdict;
    fn check_briefly(&self) -> VerdictKind;
    fn count(&self) -> usize;
}

impl<M: Model> TypeErasedHistoryAndModel for (M, History<M>)
where
    Self: Send + Sync + UnwindSafe + RefUnwindSafe,
{
    fn check(&self) -> Verdict {
        check(&self.0, &self.1)
    }

    fn check_briefly(&self) -> VerdictKind {
        check_briefly(&self.0, &self.1, BUDGET)
    }

    fn count(&self) -> usize {
        self.1.len()
    }
}

impl JepsenHistory {
    /// Reads a Jepsen history from `input`. `model` is the kind of data object that the history tests; if it is
    /// `None`, the kind is inferred from the calls. `file` is the name used in error messages.
    ///
    /// # Errors
    /// Returns an error if `input` cannot be read or if the history is malformed. For a malformed history, the error
    /// gives the position of the first problem.
    pub fn read(
        file: &Path,
        input: impl Read,
        model: Option<DataModel>,
    ) -> Result<JepsenHistory, HistoryError> {
        JepsenHistory::read_with_initial_value(file, input, model, None)
    }

    /// Like [`JepsenHistory::read`], but every register starts with `initial` instead of `nil`. The value is written in
    /// EDN, such as `0` or `"none"`.
    ///
    /// # Errors
    /// Also returns an error if `initial` is not one EDN value, or the model is not `register` or `cas-register`.
    pub fn read_with_initial_value(
        file: &Path,
        input: impl Read,
        model: Option<DataModel>,
        initial: Option<&str>,
    ) -> Result<JepsenHistory, HistoryError> {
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
        parse(text, model, initial).map_err(|error| error.in_file(file, text))
    }

    /// Checks the history for linearizability.
    pub fn judge(&self) -> Verdict {
        let mut verdict = self.calls.check();
        if verdict.property.as_deref() == Some(NO_RESPONSES) {
            verdict.explanation.extend(self.error_summary.clone());
        }
        if verdict.kind == VerdictKind::Violation {
            verdict.explanation.extend(self.initial_value_hint.clone());
        }
        verdict
    }

    /// Checks the history for linearizability, and returns only the kind of the verdict, without an explanation.
    pub fn judge_briefly(&self) -> VerdictKind {
        self.calls.check_briefly()
    }

    /// Returns the number of calls.
    pub fn len(&self) -> usize {
        self.calls.count()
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

fn parse(
    text: &str,
    model: Option<DataModel>,
    initial: Option<&str>,
) -> Result<JepsenHistory, JepsenParseError> {
    if text.trim().is_empty() {
        return Err(JepsenParseError::new(0, "the file is empty"));
    }
    let format = HistoryFormat::of(text).ok_or_else(|| {
        let what = "unrecognised format: expected a Gatehouse history, or a Jepsen history as EDN, JSON, text or log";
        JepsenParseError::new(0, what)
    })?;
    let mut events = format.events(text)?;
    let model = model.unwrap_or_else(|| DataModel::guess(&events));
    model.check_supports(&events)?;
    let mut has_versions = false;
    // A transaction with two operations would be mistaken for a pair of a key and a value.
    if model != DataModel::MultiRegister {
        // If values have both a key and a version, the key comes first.
        has_versions = versions::split_versions(&mut events);
        if !has_versions {
            split_keys(&mut events)?;
            has_versions = versions::split_versions(&mut events);
        }
    }
    let registers = RegisterEventDecoder(format);
    let register = initial_register(model, initial)?;
    let calls: Box<dyn TypeErasedHistoryAndModel> = match model {
        DataModel::Register | DataModel::CasRegister if has_versions => {
            let decoder = VersionedRegisterEventDecoder(registers);
            Box::new((
                VersionedRegister { register },
                build_history(text, &events, &decoder)?,
            ))
        }
        DataModel::Register | DataModel::CasRegister => {
            Box::new((register, build_history(text, &events, &registers)?))
        }
        DataModel::KeyValue => Box::new((
            KeyValue,
            build_history(text, &events, &KeyValueEventDecoder::of(&events))?,
        )),
        DataModel::Mutex => Box::new((Mutex, build_history(text, &events, &MutexEventDecoder)?)),
        DataModel::MultiRegister => Box::new((
            MultiRegister,
            build_history(text, &events, &MultiRegisterEventDecoder)?,
        )),
    };
    Ok(JepsenHistory {
        format,
        model,
        calls,
        error_summary: summarise_errors(&events),
        initial_value_hint: initial_value_hint(&events)
            .filter(|_| initial.is_none() && is_register(model)),
    })
}

fn is_register(model: DataModel) -> bool {
    matches!(model, DataModel::Register | DataModel::CasRegister)
}

fn initial_register(model: DataModel, initial: Option<&str>) -> Result<Register, JepsenParseError> {
    let Some(text) = initial else {
        return Ok(Register::default());
    };
    if !is_register(model) {
        let what = format!(
            "the model {} takes no initial value, only register and cas-register do",
            model.name()
        );
        return Err(JepsenParseError::new(0, what));
    }
    let initial = canonical_value(text).ok_or_else(|| {
        JepsenParseError::new(
            0,
            format!(
                "the initial value `{}` is not one EDN value",
                abbreviate(text)
            ),
        )
    })?;
    Ok(Register { initial })
}
