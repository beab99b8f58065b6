//! Loads and checks a history recorded by another system.

use super::calls::build_history;
use super::data_model::DataModel;
use super::error_codes::summarise_errors;
use super::event::{JepsenEvent, JepsenEventType, abbreviate};
use super::format::HistoryFormat;
use super::key_value::KeyValueEventDecoder;
use super::keys::split_keys;
use super::multi_register::MultiRegisterEventDecoder;
use super::mutex::MutexEventDecoder;
use super::parse_error::JepsenParseError;
use super::register::{RegisterEventDecoder, canonical_value, initial_value_hint};
use super::versions::{self, VersionedRegisterEventDecoder};
use crate::generic::auth::{self, Auth};
use crate::generic::linearizability::{
    BUDGET, CallOutcome, History, Model, NO_RESPONSES, check, check_briefly, describe_call,
};
use crate::generic::objects::{KeyValue, MultiRegister, Mutex, Register, VersionedRegister};
use crate::record::files::history_file::HistoryError;
use crate::verdict::{Verdict, VerdictKind};
use std::io::Read;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::Path;
use std::time::Duration;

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
    len: usize,
    /// A line that lists the most frequent error codes in the history, if it has any.
    error_summary: Option<String>,
    /// A line that suggests an initial value other than `nil`, if the history seems to have one.
    initial_value_hint: Option<String>,
}

/// Options that select how a Jepsen history is checked.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct CheckOptions {
    /// The model, or `None` to infer it from the calls.
    pub model: Option<DataModel>,
    /// Initial value of every register or resource, in EDN. The default is `nil`.
    pub initial_value: Option<String>,
    /// Time by which a decision of the model `auth` may be stale. `Duration::MAX` sets no bound, and `None` requires
    /// linearizable decisions.
    pub staleness: Option<Duration>,
}

/// A call and its extent in a history.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct CallSpan {
    /// The client, the request and the response, as a verdict lists them.
    pub description: String,
    /// Line of the request, or its event number if events share lines.
    pub sent: u64,
    /// Line or event number of the response, if there is one.
    pub returned: Option<u64>,
}

/// A history paired with the model that it is checked against. The trait hides the model's type, so that
/// `JepsenHistory` needs no type parameter.
trait TypeErasedHistoryAndModel: Send + Sync + UnwindSafe + RefUnwindSafe {
    fn check(&self) -> Verdict;
    fn check_briefly(&self) -> VerdictKind;
    fn span(&self, sent: u64) -> Option<CallSpan>;
}

struct HistoryAndModel<M: Model> {
    model: M,
    history: History<M>,
    /// The model's replacement for the generic [`check`].
    own_check: Option<CheckFunction<M>>,
}

type CheckFunction<M> = fn(&M, &History<M>) -> Verdict;

fn erase<M: Model + 'static>(
    model: M,
    history: History<M>,
    own_check: Option<CheckFunction<M>>,
) -> Box<dyn TypeErasedHistoryAndModel>
where
    HistoryAndModel<M>: TypeErasedHistoryAndModel,
{
    Box::new(HistoryAndModel {
        model,
        history,
        own_check,
    })
}

impl<M: Model> TypeErasedHistoryAndModel for HistoryAndModel<M>
where
    Self: Send + Sync + UnwindSafe + RefUnwindSafe,
{
    fn check(&self) -> Verdict {
        self.own_check.unwrap_or(check)(&self.model, &self.history)
    }

    fn check_briefly(&self) -> VerdictKind {
        match self.own_check {
            Some(check) => check(&self.model, &self.history).kind,
            None => check_briefly(&self.model, &self.history, BUDGET),
        }
    }

    fn span(&self, sent: u64) -> Option<CallSpan> {
        let call = self
            .history
            .calls
            .iter()
            .find(|call| call.sent_position == sent)?;
        Some(CallSpan {
            description: describe_call(&self.model, &self.history, call),
            sent,
            returned: match call.end {
                CallOutcome::Answered { position, .. } => Some(position),
                CallOutcome::Unknown | CallOutcome::Withdrawn => None,
            },
        })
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
    /// Also returns an error if `initial` is not one EDN value, or the model is `kv` or `mutex`.
    pub fn read_with_initial_value(
        file: &Path,
        input: impl Read,
        model: Option<DataModel>,
        initial: Option<&str>,
    ) -> Result<JepsenHistory, HistoryError> {
        let options = CheckOptions {
            model,
            initial_value: initial.map(str::to_owned),
            staleness: None,
        };
        JepsenHistory::read_with_options(file, input, &options)
    }

    /// Like [`JepsenHistory::read`], with all options.
    ///
    /// # Errors
    /// Also returns an error if an option does not apply to the model.
    pub fn read_with_options(
        file: &Path,
        input: impl Read,
        options: &CheckOptions,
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
        parse(text, options).map_err(|error| error.in_file(file, text))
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

    /// Returns the call that has the given number in [`Verdict::calls`].
    pub fn call(&self, number: u64) -> Option<CallSpan> {
        self.calls.span(number)
    }

    /// Returns the number of calls.
    pub fn len(&self) -> usize {
        self.len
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

fn parse(text: &str, options: &CheckOptions) -> Result<JepsenHistory, JepsenParseError> {
    if text.trim().is_empty() {
        return Err(JepsenParseError::new(0, "the file is empty"));
    }
    let format = HistoryFormat::of(text).ok_or_else(|| {
        let what = "unrecognised format: expected a Gatehouse history, or a Jepsen history as EDN, JSON, text or log";
        JepsenParseError::new(0, what)
    })?;
    let mut events = format.events(text)?;
    let initial = options.initial_value.as_deref();
    let model = options.model.unwrap_or_else(|| DataModel::guess(&events));
    model.check_supports(&events)?;
    if options.staleness.is_some() && model != DataModel::Auth {
        let what = "only the model auth allows stale decisions";
        return Err(JepsenParseError::new(0, what));
    }
    let mut has_versions = false;
    // A transaction with two operations would be mistaken for a pair of a key and a value.
    if !matches!(model, DataModel::MultiRegister | DataModel::Auth) {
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
            let history = build_history(text, &events, &decoder)?;
            erase(VersionedRegister { register }, history, None)
        }
        DataModel::Register | DataModel::CasRegister => {
            erase(register, build_history(text, &events, &registers)?, None)
        }
        DataModel::KeyValue => {
            let history = build_history(text, &events, &KeyValueEventDecoder::of(&events))?;
            erase(KeyValue, history, None)
        }
        DataModel::Mutex => {
            let history = build_history(text, &events, &MutexEventDecoder)?;
            erase(Mutex, history, Some(Mutex::check))
        }
        DataModel::MultiRegister => {
            let history = build_history(text, &events, &MultiRegisterEventDecoder)?;
            let Register { initial } = register;
            let model = MultiRegister { initial };
            erase(model, history, Some(MultiRegister::check))
        }
        DataModel::Auth => {
            let history = super::auth::build(text, &events, options.staleness)?;
            let model = Auth::new(register.initial, options.staleness.is_some());
            erase(model, history, Some(auth::check))
        }
    };
    let is_request = |event: &&JepsenEvent<'_>| event.stage == JepsenEventType::Invoke;
    Ok(JepsenHistory {
        format,
        model,
        calls,
        len: events.iter().filter(is_request).count(),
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
    if matches!(model, DataModel::KeyValue | DataModel::Mutex) {
        let what = format!("the model {} takes no initial value", model.name());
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
