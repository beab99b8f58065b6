//! Converts a row, which is a flat map that describes a whole call of the model `auth`, to a request and a response.

use super::edn::{EdnValue, EdnValueWithOffset};
use super::event::{
    JepsenEvent, JepsenEventType, abbreviate, as_denial, as_likely_denial, boolean, error_code,
    name, optional_name,
};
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

type Fields<'t> = BTreeMap<&'static str, EdnValueWithOffset<'t>>;

/// Whether `form`, the first value in a file, is a row and not an event.
pub(super) fn is_row(form: &EdnValueWithOffset<'_>) -> bool {
    let EdnValue::Map(pairs) = &form.kind else {
        return false;
    };
    let is =
        |form: &EdnValueWithOffset<'_>, word| name(form.clone(), "").is_ok_and(|it| it == word);
    pairs.iter().any(|(key, _)| is(key, "start"))
        && !pairs.iter().any(|(key, value)| {
            is(key, "type") && is(value, "invoke") || is(key, "process") && is(value, "nemesis")
        })
}

/// Returns the events of a row, and adds the names of its unknown fields to `ignored`.
pub(super) fn events<'t>(
    row: EdnValueWithOffset<'t>,
    ignored: &mut BTreeSet<String>,
) -> Result<[JepsenEvent<'t>; 2], JepsenParseError> {
    let at = row.at;
    let mut fields = fields(row, ignored)?;
    let has_end_field = fields.contains_key("end");
    let [f, process, node, start, end, stage, allowed, error] = FIELDS.map(|it| fields.remove(it));
    let [f, process, node, start, end] =
        [f, process, node, start, end].map(|it| it.and_then(optional_name));
    let missing = |name| JepsenParseError::new(at, format!("the call has no `{name}`"));
    let (f, start) = (
        f.ok_or_else(|| missing("f"))?,
        start.ok_or_else(|| missing("start"))?,
    );
    let [stage, error] =
        [stage, error].map(|it| it.filter(|it| !it.is_nil() && it.canonical() != "\"\""));
    let allowed = allowed.map(|it| boolean(&it, "allowed")).transpose()?;
    let code = error.as_ref().and_then(error_code);
    let stage = match stage {
        Some(stage) => JepsenEventType::of(stage)?,
        None if code.is_some_and(|it| as_denial(it).or(as_likely_denial(it)).is_some()) => {
            JepsenEventType::Fail
        }
        // Any other error may be a timeout.
        None if error.is_some() || has_end_field && end.is_none() => JepsenEventType::Info,
        None if allowed == Some(None) && DECISIONS.contains(&&*f) => JepsenEventType::Info,
        None => JepsenEventType::Ok,
    };
    if stage == JepsenEventType::Invoke || stage != JepsenEventType::Info && end.is_none() {
        return Err(missing("end"));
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
            has_error: error.is_some(),
            error_code: code.filter(|_| stage != JepsenEventType::Invoke),
        }
    };
    Ok([
        event(JepsenEventType::Invoke, Some(start), fields),
        event(stage, end, Fields::from_iter(result)),
    ])
}

fn fields<'t>(
    row: EdnValueWithOffset<'t>,
    ignored: &mut BTreeSet<String>,
) -> Result<Fields<'t>, JepsenParseError> {
    let EdnValue::Map(pairs) = row.kind else {
        return Err(JepsenParseError::new(row.at, "a call must be a map"));
    };
    let mut fields = Fields::new();
    for (key, value) in pairs {
        let (at, key) = (key.at, name(key, "the name of a field")?.replace('_', "-"));
        match FIELDS.iter().chain(&ARGUMENTS).find(|name| **name == key) {
            None => _ = ignored.insert(abbreviate(&key)),
            Some(name) if fields.contains_key(name) => {
                return Err(JepsenParseError::new(
                    at,
                    format!("duplicate field `{name}`"),
                ));
            }
            Some(name) => _ = fields.insert(name, value),
        }
    }
    Ok(fields)
}
