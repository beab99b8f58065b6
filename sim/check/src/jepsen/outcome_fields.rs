//! Recognises the fields in which other logs record the outcome of a call.

use super::edn::EdnValueWithOffset;

/// Endings of the names under which other logs record an outcome. `lowed` also matches misspellings.
const OUTCOME_NAMES: &str = "status code result outcome decision verdict response error exception success failed allow lowed denied granted permitted authorized";

/// The statuses that suffice as the outcome of a call. Others, such as 202, do not say that it is complete.
pub(super) const HTTP_SUCCESSES: [&str; 3] = ["200", "201", "204"];

/// Words that report a success, as the value of a status or as the name of a flag.
const SUCCESS_WORDS: [&str; 7] = [
    "ok",
    "success",
    "allow",
    "allowed",
    "granted",
    "permitted",
    "authorized",
];

/// Whether the unknown field `name` says that its call succeeded.
pub(super) fn is_success(name: &str, value: &EdnValueWithOffset<'_>) -> bool {
    let name = name.to_lowercase();
    let last_word = name.rsplit(['-', '_']).next().unwrap_or_default();
    let is_word = is_http_success(value) || is_one_of(value, &SUCCESS_WORDS);
    is_outcome(&name) && is_word
        || SUCCESS_WORDS.contains(&last_word) && is_one_of(value, &["true"])
}

/// Whether `value` is a status from 200 to 299, alone or in a status line such as `HTTP/1.1 200 OK`.
fn is_http_success(value: &EdnValueWithOffset<'_>) -> bool {
    let text = value.canonical().to_lowercase();
    let mut words = text.trim_matches(['"', ':']).split_whitespace();
    let status = words.find(|it| !it.starts_with("http"));
    matches!(status.map(str::parse::<u16>), Some(Ok(200..300)))
}

pub(super) fn is_outcome(name: &str) -> bool {
    name == "ok" || name.starts_with("err") || OUTCOME_NAMES.split(' ').any(|it| name.ends_with(it))
}

pub(super) fn is_one_of(value: &EdnValueWithOffset<'_>, words: &[&str]) -> bool {
    words.contains(&value.canonical().to_lowercase().trim_matches(['"', ':']))
}
