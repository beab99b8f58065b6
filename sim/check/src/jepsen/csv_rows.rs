//! Reads a table that has one row for each call, with commas, semicolons or tabs between its cells.

use super::auth_arguments::is_call;
use super::edn::{BYTE_ORDER_MARK, EdnValue, EdnValueWithOffset};
use super::event::JepsenEvent;
use super::parse_error::JepsenParseError;
use super::rows::{self, looks_empty};
use csv::StringRecord;
use std::collections::BTreeSet;

/// Number of lines in which the header must be. Spreadsheets may put a title above it.
const HEADER_LINES_MAX: usize = 10;

/// The columns that hold names, in which a word such as `none` may be meant as it is.
const NAMES: [&str; 8] = [
    "user",
    "role",
    "member-role",
    "action",
    "resource",
    "prefix",
    "password",
    "token",
];

/// Returns the offset and the delimiter of the header.
pub(super) fn find_header(text: &str) -> Option<(usize, u8)> {
    let mut at = 0;
    for line in text
        .split_inclusive(['\n', '\r'])
        .take(2 * HEADER_LINES_MAX)
    {
        for delimiter in *b",;\t" {
            if is_header(&line.split(char::from(delimiter))) {
                return Some((at, delimiter));
            }
        }
        at += line.len();
    }
    None
}

fn is_header<'c>(cells: &(impl Iterator<Item = &'c str> + Clone)) -> bool {
    let cells = cells.clone().map(|cell| cell.trim().trim_matches('"'));
    let has = |name| cells.clone().any(|cell| cell.eq_ignore_ascii_case(name));
    has("f") && has("start")
}

pub(super) fn events<'t>(
    text: &'t str,
    ignored: &mut BTreeSet<String>,
) -> Result<Vec<JepsenEvent<'t>>, JepsenParseError> {
    let (start, delimiter) = find_header(text).expect("the header selected this format");
    let bytes = with_quotes_first(&text[start..], delimiter);
    let mut reader = csv::ReaderBuilder::new()
        .has_headers(false)
        .delimiter(delimiter)
        .trim(csv::Trim::All)
        .flexible(true)
        .from_reader(&bytes[..]);
    let invalid = |error: csv::Error| JepsenParseError::new(start, error.to_string());
    let (mut names, mut events) = (Vec::<String>::new(), Vec::new());
    // The words that the table has used for the `value` of calls that have none.
    let mut fillers = BTreeSet::new();
    for record in reader.records() {
        let record = record.map_err(invalid)?;
        if record.iter().all(str::is_empty) {
            continue;
        }
        let offset = record
            .position()
            .and_then(|it| usize::try_from(it.byte()).ok());
        let at = text.len() - text[start + offset.unwrap_or(0)..].trim_start().len();
        if record.as_slice().contains(BYTE_ORDER_MARK) && record.len() != names.len() {
            let what = "the row holds a byte order mark; end each file with a newline before you concatenate them";
            return Err(JepsenParseError::new(at, what));
        }
        // Concatenated files each have a header. A row differs from one at least by the digits of its time.
        let cell = |name| cell_of(&names, &record, name);
        let has_time = cell("start").contains(|it: char| it.is_ascii_digit());
        if names.is_empty() || !has_time && is_header(&Vec::from_iter(&record).into_iter()) {
            names = Vec::from_iter(record.iter().map(|it| it.to_lowercase().replace('_', "-")));
            continue;
        }
        if record.len() != names.len() {
            let what = format!(
                "the row has {} cells, but the header has {}",
                record.len(),
                names.len()
            );
            return Err(JepsenParseError::new(at, what));
        }
        // The parser would put the rest of the file into this cell.
        let is_last = |cell: &str| cell.contains('\n') && text.trim_end().ends_with(cell);
        if record.iter().any(is_last) {
            return Err(JepsenParseError::unclosed(at));
        }
        if looks_empty(cell("value")) && !matches!(cell("f"), "read" | "write" | "event") {
            fillers.insert(cell("value").to_owned());
        }
        let mut read = |keeps_names| {
            let row = row(&names, &record, &fillers, at, delimiter, keeps_names);
            rows::events(row, ignored)
        };
        let mut call = read(false)?;
        if record.iter().any(looks_empty) && !is_call(&call[0]) {
            call = Some(read(true)?)
                .filter(|it| is_call(&it[0]))
                .unwrap_or(call);
        }
        events.extend(call);
    }
    Ok(events)
}

fn cell_of<'r>(names: &[String], record: &'r StringRecord, name: &str) -> &'r str {
    let column = names.iter().position(|it| it == name);
    column.and_then(|it| record.get(it)).unwrap_or_default()
}

/// Converts `record` to a map. With `keeps_names`, a name that looks like an empty cell is a name.
fn row<'t>(
    names: &[String],
    record: &StringRecord,
    fillers: &BTreeSet<String>,
    at: usize,
    delimiter: u8,
    keeps_names: bool,
) -> EdnValueWithOffset<'t> {
    let f = cell_of(names, record, "f");
    let is_empty = |name, cell| match (name, f) {
        _ if !looks_empty(cell) => cell.is_empty(),
        ("value", "write" | "event") => false,
        ("value", "read") if cell == "null" => false,
        // The word may be meant in an optional argument, unless the table or the row uses it for other empty cells.
        ("value", "read") | ("password" | "token", "login" | "create-user") | ("node", _) => {
            fillers.contains(cell) || record.iter().filter(|it| *it == cell).count() > 1
        }
        _ => !(keeps_names && NAMES.contains(&name)),
    };
    let form = |kind| EdnValueWithOffset { at, kind };
    let cells = names.iter().map(String::as_str).zip(record);
    let pairs = cells.filter_map(|(name, cell)| {
        let value = match (name, if is_empty(name, cell) { "" } else { cell }) {
            ("allowed" | "end", "") | ("value", "null") => EdnValue::Word("nil"),
            (_, "") => return None,
            ("prefix", "*") => EdnValue::Text("".into()),
            ("start" | "end" | "ttl", _) if delimiter == b';' => {
                EdnValue::Text(cell.replace(',', ".").into())
            }
            _ => EdnValue::Text(cell.to_owned().into()),
        };
        Some((form(EdnValue::Text(name.to_owned().into())), form(value)))
    });
    form(EdnValue::Map(pairs.collect()))
}

/// Moves each opening quote before the spaces that precede it, because the parser sees it only at the start of a cell.
/// All offsets of rows stay the same.
fn with_quotes_first(text: &str, delimiter: u8) -> Vec<u8> {
    let mut bytes = text.as_bytes().to_vec();
    // `cell` is the start of the current cell, while that has only spaces. It is the quote itself after a closing one.
    let (mut cell, mut is_quoted) = (Some(0), false);
    for at in 0..bytes.len() {
        match (bytes[at], cell) {
            (b'"', _) if is_quoted => {
                is_quoted = false;
                cell = (bytes.get(at + 1) == Some(&b'"')).then_some(at + 1);
            }
            _ if is_quoted => {}
            (b'"', Some(start)) => {
                bytes.swap(start, at);
                is_quoted = true;
            }
            (byte, _) if [delimiter, b'\n', b'\r'].contains(&byte) => cell = Some(at + 1),
            (b' ' | b'\t', _) => {}
            _ => cell = None,
        }
    }
    bytes
}
