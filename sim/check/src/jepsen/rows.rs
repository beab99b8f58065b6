//! Converts a row, which is a flat map that describes a whole call of the model `auth`, to a request and a response.

use super::edn::{EdnValue, EdnValueWithOffset};
use super::event::{
    JepsenEvent, JepsenEventType, as_denial, as_likely_denial, boolean, error_code, field_name,
    is_never, name, optional_name,
};
use super::outcome_fields::{HTTP_SUCCESSES, is_one_of, is_outcome, is_success};
use super::parse_error::JepsenParseError;
use std::collections::{BTreeMap, BTreeSet};

const FIELDS: [&str; 8] = [
    "f", "process", "node", "start", "end", "type", "allowed", "error",
];

const ARGUMENTS: [&str; 13] = [
    "user",
    "role",
    "member-role",
    "everyone",
    "action",
    "any-action",
    "resource",
    "prefix",
    "deny",
    "password",
    "token",
    "ttl",
    "value",
];

/// The calls that report their outcome in the field `allowed`.
const DECISIONS: [&str; 4] = ["login", "read", "write", "ask"];

/// The ways in which databases, spreadsheets and programming languages export a missing value.
const EMPTY_CELLS: [&str; 14] = [
    "null",
    "\\n",
    "(null)",
    "na",
    "n/a",
    "#n/a",
    "<na>",
    "nan",
    "nat",
    "none",
    "nil",
    "<nil>",
    "undefined",
    "-",
];

/// The values of an error or a status that report no failure.
const NO_ERROR: [&str; 9] = [
    "", "-", "<nil>", "nil", "null", "none", "ok", "success", "allowed",
];

type Fields<'t> = BTreeMap<&'static str, EdnValueWithOffset<'t>>;

/// Whether `form`, the first value in a file, is a row and not an event.
pub(super) fn is_row(form: &EdnValueWithOffset<'_>) -> bool {
    let EdnValue::Map(pairs) = &form.kind else {
        return false;
    };
    let is =
        |form: &EdnValueWithOffset<'_>, word| name(form.clone(), "").is_ok_and(|it| it == word);
    let has = |field| pairs.iter().any(|(key, _)| is(key, field));
    (has("start") || !has("type") && (has("user") || has("resource")))
        && !pairs.iter().any(|(key, value)| {
            is(key, "type") && is(value, "invoke") || is(key, "process") && is(value, "nemesis")
        })
}

/// Whether the event of a row has an argument that only the model `auth` knows.
pub(super) fn names_caller_or_resource(event: &JepsenEvent<'_>) -> bool {
    let Some(EdnValue::Map(arguments)) = event.value.as_ref().map(|it| &it.kind) else {
        return false;
    };
    (arguments.iter()).any(|(name, _)| !matches!(name.kind, EdnValue::Word("value")))
}

/// Returns the events of a row, and adds the names of its unknown fields to `ignored`. Those that only repeat the
/// outcome are left out.
pub(super) fn events<'t>(
    row: EdnValueWithOffset<'t>,
    ignored: &mut BTreeSet<String>,
) -> Result<[JepsenEvent<'t>; 2], JepsenParseError> {
    let at = row.at;
    let (mut fields, unread_outcome, reports_success) = fields(row, ignored)?;
    let has_end_field = fields.contains_key("end");
    let [f, process, node, start, end, stage, allowed, error] = FIELDS.map(|it| fields.remove(it));
    let [f, process, node, start, end] =
        [f, process, node, start, end].map(|it| it.and_then(optional_name));
    let end = end.filter(|it| !is_never(it));
    let missing = |name| JepsenParseError::new(at, format!("the call has no `{name}`"));
    let (f, start) = (
        f.ok_or_else(|| missing("f"))?,
        start.ok_or_else(|| missing("start"))?,
    );
    let stage = stage.filter(|it| !is_one_of(it, &["", "nil"]));
    let allowed = allowed.map(|it| boolean(&it, "allowed")).transpose()?;
    let error = error.filter(|it| !is_no_error(it, allowed == Some(Some(true))));
    let code = error.as_ref().and_then(error_code);
    let stage = match stage {
        Some(stage) => JepsenEventType::of(stage)?,
        None if code.is_some_and(|it| as_denial(it).or(as_likely_denial(it)).is_some()) => {
            JepsenEventType::Fail
        }
        // Any other error may be a timeout.
        None if error.is_some() || has_end_field && end.is_none() => JepsenEventType::Info,
        None if allowed == Some(None) && DECISIONS.contains(&&*f) => JepsenEventType::Info,
        None => match unread_outcome
            .as_ref()
            .filter(|_| allowed.flatten().is_none())
        {
            Some(name) => {
                let what = format!(
                    "the field `{name}` is not read; give the call's outcome as `allowed` or `error`"
                );
                return Err(JepsenParseError::new(at, what));
            }
            None => JepsenEventType::Ok,
        },
    };
    if stage == JepsenEventType::Invoke || stage != JepsenEventType::Info && end.is_none() {
        let what = "the call has no `end`; if it never returned, give it the type `info`, or no type and no error";
        return Err(JepsenParseError::new(at, what));
    }
    if stage == JepsenEventType::Ok && allowed != Some(Some(false)) {
        ignored.extend(unread_outcome);
    }
    let form = |kind| EdnValueWithOffset { at, kind };
    let result = fields
        .get_key_value("value")
        .map(|(name, value)| (*name, value.clone()));
    let event = |stage, time, fields: Fields<'t>| {
        let pairs = fields
            .into_iter()
            .map(|(name, value)| (form(EdnValue::Word(name)), value));
        JepsenEvent {
            at,
            process: process.clone().unwrap_or_default(),
            stage,
            f: f.clone(),
            f_at: at,
            key: None,
            value: Some(form(EdnValue::Map(pairs.collect()))),
            version: None,
            index: None,
            time,
            node: node.clone(),
            is_allowed: allowed.flatten(),
            reports_success,
            has_error: error.is_some(),
            error_code: code.filter(|_| stage != JepsenEventType::Invoke),
        }
    };
    Ok([
        event(JepsenEventType::Invoke, Some(start), fields),
        event(stage, end, Fields::from_iter(result)),
    ])
}

/// Returns the known fields, the name of an unknown one that may report a failure, and whether one reports a success.
fn fields<'t>(
    row: EdnValueWithOffset<'t>,
    ignored: &mut BTreeSet<String>,
) -> Result<(Fields<'t>, Option<String>, bool), JepsenParseError> {
    let EdnValue::Map(pairs) = row.kind else {
        return Err(JepsenParseError::new(row.at, "a call must be a map"));
    };
    let (mut fields, mut unread_outcome, mut reports_success) = (Fields::new(), None, false);
    for (key, value) in pairs {
        let (at, key) = (key.at, name(key, "the name of a field")?.replace('_', "-"));
        match FIELDS.iter().chain(&ARGUMENTS).find(|name| **name == key) {
            None if is_outcome(&key.to_lowercase()) => {
                reports_success |= is_success(&key, &value);
                if !is_one_of(&value, &NO_ERROR) && !is_one_of(&value, &HTTP_SUCCESSES) {
                    unread_outcome = Some(field_name(&key));
                }
            }
            None => ignored.extend((!value.is_nil()).then(|| field_name(&key))),
            Some(name) if fields.contains_key(name) => {
                return Err(JepsenParseError::new(
                    at,
                    format!("duplicate field `{name}`"),
                ));
            }
            Some(name) => _ = fields.insert(name, value),
        }
    }
    Ok((fields, unread_outcome, reports_success))
}

pub(super) fn looks_empty(cell: &str) -> bool {
    EMPTY_CELLS.iter().any(|it| cell.eq_ignore_ascii_case(it))
}

fn is_no_error(error: &EdnValueWithOffset<'_>, is_allowed: bool) -> bool {
    match &error.kind {
        EdnValue::Text(text) if looks_empty(text) => true,
        EdnValue::List(items) => items.is_empty(),
        // Go and JavaScript also write a real error as `{}`, because it has no public fields.
        EdnValue::Map(pairs) if pairs.is_empty() => is_allowed,
        // Go's `sql.NullString` and its relatives have a zero value and the flag `Valid`.
        EdnValue::Map(pairs) => {
            pairs.iter().any(|(key, _)| is_one_of(key, &["valid"]))
                && pairs.len() == 2
                && pairs
                    .iter()
                    .all(|(key, value)| is_one_of(key, &["valid"]) || is_one_of(value, &["", "0"]))
        }
        _ => is_one_of(error, &NO_ERROR) || is_one_of(error, &["false", "0"]),
    }
}
