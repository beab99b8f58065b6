//! Loads and checks a history recorded by another system.

use super::auth::AuthReader;
use super::calls::build_history;
use super::data_model::DataModel;
use super::error_codes::summarise_errors;
use super::event::abbreviate;
use super::format::HistoryFormat;
use super::key_value::KeyValueEventDecoder;
use super::keys::split_keys;
use super::multi_register::MultiRegisterEventDecoder;
use super::mutex::MutexEventDecoder;
use super::options::CheckOptions;
use super::parse_error::JepsenParseError;
use super::register::{RegisterEventDecoder, canonical_value, initial_value_hint};
use super::rows::names_caller_or_resource;
use super::source::{Source, read_text};
use super::time_order::sort_by_time;
use super::versions::{self, VersionedRegisterEventDecoder};
use crate::auth::{AuthCheck, AuthReport};
use gatehouse_judge::history_file::HistoryError;
use gatehouse_judge::linearizability::{
    BUDGET, CallSpan, History, Model, NO_RESPONSES, check, check_briefly,
};
use gatehouse_judge::objects::{KeyValue, MultiRegister, Mutex, Register, VersionedRegister};
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use std::io::Read;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::Path;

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

/// A history paired with the model that it is checked against. The trait hides the model's type, so that
/// `JepsenHistory` needs no type parameter.
trait TypeErasedHistoryAndModel: Send + Sync + UnwindSafe + RefUnwindSafe {
    fn check(&self) -> Verdict;
    fn check_briefly(&self) -> VerdictKind;
    fn span(&self, sent: u64) -> Option<CallSpan>;
    fn auth_report(&self) -> Option<AuthReport> {
        None
    }
}

impl TypeErasedHistoryAndModel for AuthCheck {
    fn check(&self) -> Verdict {
        self.report().verdict
    }

    fn check_briefly(&self) -> VerdictKind {
        self.check().kind
    }

    fn span(&self, sent: u64) -> Option<CallSpan> {
        self.span_at(sent)
    }

    fn auth_report(&self) -> Option<AuthReport> {
        Some(self.report())
    }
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
        Some(CallSpan::of(&self.model, &self.history, call))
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
        let options = CheckOptions {
            model,
            ..CheckOptions::default()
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
        let text = read_text(file, input)?;
        parse(&text, options).map_err(|error| error.in_file(file, &text))
    }

    /// Reads several files as one history of the model `auth`, and orders their events by time.
    ///
    /// # Errors
    /// Also returns an error if an event has no time.
    pub fn read_merged<'p>(
        inputs: impl IntoIterator<Item = (&'p Path, impl Read)>,
        options: &CheckOptions,
    ) -> Result<JepsenHistory, HistoryError> {
        let (mut reader, mut format, mut len) = (AuthReader::default(), HistoryFormat::Json, 0);
        let mut last_file = Path::new("");
        for (file, input) in inputs {
            let text = read_text(file, input)?;
            let read = Source::parse(&text).and_then(|source| {
                if options.model.is_some_and(|model| model != DataModel::Auth) {
                    return Err(JepsenParseError::new(0, "only the model auth merges files"));
                }
                DataModel::Auth.check_supports(&source.events)?;
                (format, len, last_file) = (source.format, len + source.count_calls(), file);
                reader.add(
                    &source,
                    Some(file),
                    options.time_unit,
                    true,
                    &options.ignored_fields,
                )
            });
            read.map_err(|error| error.in_file(file, &text))?;
        }
        let calls = finish_auth(reader, options).map_err(|error| error.in_file(last_file, ""))?;
        Ok(JepsenHistory {
            format,
            model: DataModel::Auth,
            calls,
            len,
            error_summary: None,
            initial_value_hint: None,
        })
    }

    /// Checks a history of the model `auth`, and measures its delays. Returns `None` for any other model.
    pub fn auth_report(&self) -> Option<AuthReport> {
        let mut report = self.calls.auth_report()?;
        report.verdict = self.with_hints(report.verdict);
        Some(report)
    }

    /// Checks the history for linearizability.
    pub fn judge(&self) -> Verdict {
        self.with_hints(self.calls.check())
    }

    fn with_hints(&self, mut verdict: Verdict) -> Verdict {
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

fn finish_auth(
    reader: AuthReader,
    options: &CheckOptions,
) -> Result<Box<dyn TypeErasedHistoryAndModel>, JepsenParseError> {
    let register = initial_register(DataModel::Auth, options.initial_value.as_deref())?;
    Ok(Box::new(reader.finish(
        options.level()?,
        options.clock_tolerance,
        register.initial,
    )?))
}

fn parse(text: &str, options: &CheckOptions) -> Result<JepsenHistory, JepsenParseError> {
    let mut source = Source::parse(text)?;
    let (format, len, has_rows) = (source.format, source.count_calls(), source.has_rows());
    let events = &mut source.events;
    let initial = options.initial_value.as_deref();
    if has_rows
        && !events.is_empty()
        && !events.iter().any(names_caller_or_resource)
        && options.model != Some(DataModel::Auth)
    {
        let what = "only the model auth reads one line for each call; the other models need two events, of the types \
                    `invoke` and `ok`, in the order of their times";
        return Err(JepsenParseError::new(0, what));
    }
    let model = options.model.or(has_rows.then_some(DataModel::Auth));
    let model = model.unwrap_or_else(|| DataModel::guess(events));
    model.check_supports(events)?;
    let feature = options
        .auth_feature()
        .or(has_rows.then_some("reads one line for each call"));
    if let Some(feature) = feature.filter(|_| model != DataModel::Auth) {
        return Err(JepsenParseError::new(
            0,
            format!("only the model auth {feature}"),
        ));
    }
    let mut has_versions = false;
    // A transaction with two operations would be mistaken for a pair of a key and a value.
    if !matches!(model, DataModel::MultiRegister | DataModel::Auth) {
        // If values have both a key and a version, the key comes first.
        has_versions = versions::split_versions(events);
        if !has_versions {
            split_keys(events)?;
            has_versions = versions::split_versions(events);
        }
    }
    let history = JepsenHistory {
        format,
        model,
        calls: build_calls(&source, model, has_versions, options)?,
        len,
        error_summary: summarise_errors(&source.events),
        initial_value_hint: initial_value_hint(&source.events)
            .filter(|_| initial.is_none() && is_register(model)),
    };
    // The model `auth` follows the times itself.
    if model != DataModel::Auth
        && let Some(disorder) = sort_by_time(&mut source.events)?
        && build_calls(&source, model, has_versions, options)?.check_briefly()
            != history.judge_briefly()
    {
        return Err(disorder);
    }
    Ok(history)
}

fn build_calls(
    source: &Source<'_>,
    model: DataModel,
    has_versions: bool,
    options: &CheckOptions,
) -> Result<Box<dyn TypeErasedHistoryAndModel>, JepsenParseError> {
    let text = source.text;
    let events = &source.events;
    let registers = RegisterEventDecoder(source.format);
    let register = initial_register(model, options.initial_value.as_deref())?;
    Ok(match model {
        DataModel::Register | DataModel::CasRegister if has_versions => {
            let decoder = VersionedRegisterEventDecoder(registers);
            let history = build_history(text, events, &decoder)?;
            erase(VersionedRegister { register }, history, None)
        }
        DataModel::Register | DataModel::CasRegister => {
            erase(register, build_history(text, events, &registers)?, None)
        }
        DataModel::KeyValue => {
            let history = build_history(text, events, &KeyValueEventDecoder::of(events))?;
            erase(KeyValue, history, None)
        }
        DataModel::Mutex => {
            let history = build_history(text, events, &MutexEventDecoder)?;
            erase(Mutex, history, Some(Mutex::check))
        }
        DataModel::MultiRegister => {
            let history = build_history(text, events, &MultiRegisterEventDecoder)?;
            let Register { initial } = register;
            let model = MultiRegister { initial };
            erase(model, history, Some(MultiRegister::check))
        }
        DataModel::Auth => {
            let mut reader = AuthReader::default();
            let (unit, ignored) = (options.time_unit, &options.ignored_fields);
            reader.add(source, None, unit, options.needs_times(), ignored)?;
            finish_auth(reader, options)?
        }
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
