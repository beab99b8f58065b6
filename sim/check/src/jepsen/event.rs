//! A Jepsen event, in the form common to EDN and log input.

use super::edn::{EdnValue, EdnValueWithOffset};
use super::outcome_fields::is_success;
use super::parse_error::JepsenParseError;
use std::borrow::Cow;
use std::collections::BTreeSet;

/// One event of a Jepsen history. It records that a Jepsen process (a client) invoked a call, or that the call
/// completed.
#[derive(Debug)]
pub(super) struct JepsenEvent<'t> {
    /// Byte offset at which the event starts.
    pub(super) at: usize,
    pub(super) process: Cow<'t, str>,
    pub(super) stage: JepsenEventType,
    /// Name of the operation (Jepsen's `:f` field) without its colon, such as `read`.
    pub(super) f: Cow<'t, str>,
    pub(super) f_at: usize,
    pub(super) key: Option<EdnValueWithOffset<'t>>,
    pub(super) value: Option<EdnValueWithOffset<'t>>,
    /// Version of the register in this event, that is, the number of times that the register had been changed. It is
    /// `None` if the event's `:value` contained no version.
    pub(super) version: Option<u64>,
    /// The event's `:index` field, which is the event's position in the history that Jepsen recorded.
    pub(super) index: Option<u64>,
    pub(super) time: Option<Cow<'t, str>>,
    pub(super) node: Option<Cow<'t, str>>,
    /// The event's `:allowed` field, if it is a Boolean.
    pub(super) is_allowed: Option<bool>,
    /// Whether an unknown field reports a success, as `:status 200` does.
    pub(super) reports_success: bool,
    pub(super) has_error: bool,
    /// Keyword or number at the start of the event's `:error` field, such as `:net-timeout`.
    pub(super) error_code: Option<&'t str>,
}

/// The `:type` of a Jepsen event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum JepsenEventType {
    Invoke,
    Ok,
    /// The call definitely had no effect.
    Fail,
    /// Jepsen's `:info` type, which means that the call's outcome is unknown. The call may have taken effect already,
    /// may take effect later, or may never take effect.
    Info,
}

/// Returns the text of an EDN keyword, symbol, number or string. A keyword is returned without its leading colon.
///
/// Returns an error for any other kind of value. The parameter `of` names the field that is being parsed, and appears
/// in the error message.
pub(super) fn name<'t>(
    form: EdnValueWithOffset<'t>,
    of: &str,
) -> Result<Cow<'t, str>, JepsenParseError> {
    match form.kind {
        EdnValue::Word(word) => Ok(Cow::Borrowed(word.strip_prefix(':').unwrap_or(word))),
        EdnValue::Text(text) => Ok(text),
        _ => Err(JepsenParseError::new(
            form.at,
            format!("{of} must be a keyword, symbol, number or string"),
        )),
    }
}

impl JepsenEventType {
    /// Parses the value of `:type`.
    pub(super) fn of(form: EdnValueWithOffset<'_>) -> Result<JepsenEventType, JepsenParseError> {
        let at = form.at;
        let name = name(form, "`:type`")?;
        match name.as_ref() {
            "invoke" => Ok(JepsenEventType::Invoke),
            "ok" => Ok(JepsenEventType::Ok),
            "fail" => Ok(JepsenEventType::Fail),
            "info" => Ok(JepsenEventType::Info),
            other => {
                let other = other.escape_debug();
                let what =
                    format!("unknown type `:{other}`; expected :invoke, :ok, :fail or :info");
                Err(JepsenParseError::new(at, what))
            }
        }
    }
}

impl<'t> JepsenEvent<'t> {
    /// Returns the event's `:value` field, which holds the value that the call wrote or read.
    pub(super) fn required_value(&self) -> Result<&EdnValueWithOffset<'t>, JepsenParseError> {
        let missing = || JepsenParseError::new(self.at, "the event has no `:value`");
        self.value.as_ref().ok_or_else(missing)
    }

    /// Parses an event from an EDN map. Returns `None` for an event of Jepsen's nemesis (fault injector). Adds the
    /// unknown keys of a request or a success to `ignored`.
    pub(super) fn of(
        form: EdnValueWithOffset<'t>,
        ignored: &mut BTreeSet<String>,
    ) -> Result<Option<JepsenEvent<'t>>, JepsenParseError> {
        let at = form.at;
        let EdnValue::Map(pairs) = form.kind else {
            let what = format!(
                "an event must be a map, not `{}`",
                abbreviate(&form.canonical())
            );
            return Err(JepsenParseError::new(at, what));
        };
        const NAMES: [&str; 10] = [
            "process", "type", "f", "key", "value", "index", "time", "error", "node", "allowed",
        ];
        let mut fields = [const { None }; NAMES.len()];
        let (mut unknown, mut reports_success) = (Vec::new(), false);
        for (key, value) in pairs {
            let key_at = key.at;
            let key = name(key, "a key of an event")?;
            let field = NAMES.iter().position(|name| *name == key);
            if field.is_none() && !value.is_nil() {
                reports_success |= is_success(&key, &value);
                unknown.push(key);
            } else if field.is_some_and(|field| fields[field].replace(value).is_some()) {
                return Err(JepsenParseError::new(
                    key_at,
                    format!("duplicate key `:{key}`"),
                ));
            }
        }
        let [
            process,
            stage,
            f,
            key,
            value,
            index,
            time,
            error,
            node,
            allowed,
        ] = fields;
        let missing = |name: &str| JepsenParseError::new(at, format!("the event has no `:{name}`"));
        let process = name(process.ok_or_else(|| missing("process"))?, "`:process`")?;
        if process == "nemesis" {
            return Ok(None);
        }
        let stage = JepsenEventType::of(stage.ok_or_else(|| missing("type"))?)?;
        if matches!(stage, JepsenEventType::Invoke | JepsenEventType::Ok) {
            ignored.extend(unknown.iter().map(|it| field_name(it)));
        }
        let f = f.ok_or_else(|| missing("f"))?;
        let index = index.and_then(|index| index.canonical().parse().ok());
        Ok(Some(JepsenEvent {
            at,
            process,
            stage,
            f_at: f.at,
            f: name(f, "`:f`")?,
            key,
            value,
            version: None,
            index,
            time: time.and_then(optional_name),
            node: node.and_then(optional_name),
            is_allowed: allowed.and_then(|form| boolean(&form, "allowed").ok()?),
            reports_success,
            has_error: error.as_ref().is_some_and(|error| !error.is_nil()),
            error_code: error.as_ref().and_then(error_code),
        }))
    }
}

/// Returns the form in which the name of an unknown field is compared and printed.
pub(super) fn field_name(name: &str) -> String {
    abbreviate(&name.replace('_', "-"))
}

/// Whether `time` is the largest value of an integer type, which users of porcupine give a call that never returned.
pub(super) fn is_never(time: &str) -> bool {
    // These are 2^31, 2^32, 2^53, 2^63 and 2^64, less 1. The last two stay equal if a program rounds them to an `f64`.
    let largest = [31, 32, 53, 63, 64].map(|bits| 2_f64.powi(bits) - 1.0);
    let time = time.trim_end_matches('N').parse::<f64>();
    time.is_ok_and(|time| largest.contains(&time) || time >= f64::MAX)
}

pub(super) fn optional_name(form: EdnValueWithOffset<'_>) -> Option<Cow<'_, str>> {
    name(Some(form).filter(|form| !form.is_nil())?, "").ok()
}

/// Parses the field `name` as a Boolean, as programs, databases and spreadsheets spell it.
pub(super) fn boolean(
    form: &EdnValueWithOffset<'_>,
    name: &str,
) -> Result<Option<bool>, JepsenParseError> {
    match form.canonical().to_lowercase().trim_matches('"') {
        "nil" => Ok(None),
        "true" | "t" | "yes" | "1" => Ok(Some(true)),
        "false" | "f" | "no" | "0" => Ok(Some(false)),
        _ => Err(JepsenParseError::new(
            form.at,
            format!("`:{name}` must be true or false"),
        )),
    }
}

pub(super) fn error_code<'t>(error: &EdnValueWithOffset<'t>) -> Option<&'t str> {
    let first = match &error.kind {
        EdnValue::List(forms) => forms.first()?,
        _ => error,
    };
    match &first.kind {
        EdnValue::Word(word) => as_denial(word)
            .or_else(|| as_error_code(word))
            .or_else(|| as_likely_denial(word)),
        EdnValue::Text(text) if text == OUTDATED_TOKEN => Some(OUTDATED_TOKEN),
        EdnValue::Text(text) => as_denial(text).or_else(|| as_likely_denial(text)),
        _ => as_likely_denial(&first.canonical()),
    }
}

/// The error with which `auth_recorder.py` has a denial ignored.
const OUTDATED_TOKEN: &str = "outdated-token";

/// Returns the word that makes the error `text` look like a denial. A timeout never does.
pub(super) fn as_likely_denial(text: &str) -> Option<&'static str> {
    let text = text.to_lowercase();
    let words = text.split(|c: char| c.is_whitespace() || "=,;\"()[]{}".contains(c));
    let has = |word: &&str| match word.parse::<u16>() {
        Ok(_) => words.clone().any(|it| it.trim_matches([':', '.']) == *word),
        Err(_) => text.contains(*word),
    };
    let mut signs = [
        "forbidden",
        "denied",
        "403",
        "unauthorized",
        "unauthenticated",
        "401",
    ]
    .into_iter();
    signs
        .find(has)
        .filter(|_| !["timeout", "timed out", "deadline"].iter().any(has))
}

/// Returns `word` if it is a keyword or a number, and so can be an error code. Free text is never used as a code,
/// because an error message may hold private data.
pub(super) fn as_error_code(word: &str) -> Option<&str> {
    (word.starts_with(':') || word.parse::<u32>().is_ok()).then_some(word)
}

/// Returns the error code of the model `auth` that `text` names. JSON has no keywords, so these codes may be strings.
pub(super) fn as_denial(text: &str) -> Option<&'static str> {
    let name = text.trim_start_matches(':').replace('_', "-");
    [":denied", ":invalid-token"]
        .into_iter()
        .find(|code| code[1..].eq_ignore_ascii_case(&name))
}

/// Escapes a text and truncates it for use in an error message.
pub(super) fn abbreviate(text: &str) -> String {
    const CHARS_MAX: usize = 40;
    let mut chars = text.chars();
    let prefix: String = chars.by_ref().take(CHARS_MAX).collect();
    let dots = if chars.next().is_some() { "…" } else { "" };
    format!("{}{dots}", prefix.escape_debug())
}
