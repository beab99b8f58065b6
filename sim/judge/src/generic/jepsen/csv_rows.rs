//! Reads a table that has one row for each call, with commas, semicolons or tabs between its cells.

use super::edn::{EdnValue, EdnValueWithOffset};
use super::event::JepsenEvent;
use super::parse_error::JepsenParseError;
use super::rows;
use std::collections::BTreeSet;

/// Number of lines in which the header must be. Spreadsheets may put a title above it.
const HEADER_LINES_MAX: usize = 10;

/// Returns the offset and the delimiter of the header.
pub(super) fn find_header(text: &str) -> Option<(usize, u8)> {
    let mut at = 0;
    for line in text
        .split_inclusive(['\n', '\r'])
        .take(2 * HEADER_LINES_MAX)
    {
        for delimiter in *b",;\t" {
            let cells = line.split(char::from(delimiter));
            let cells = cells.map(|cell| cell.trim().trim_matches('"'));
            let has = |name| cells.clone().any(|cell| cell.eq_ignore_ascii_case(name));
            if has("f") && has("start") {
                return Some((at, delimiter));
            }
        }
        at += line.len();
    }
    None
}

pub(super) fn events<'t>(
    text: &'t str,
    ignored: &mut BTreeSet<String>,
) -> Result<Vec<JepsenEvent<'t>>, JepsenParseError> {
    let (start, delimiter) = find_header(text).expect("the header selected this format");
    let mut reader = csv::ReaderBuilder::new()
        .delimiter(delimiter)
        .trim(csv::Trim::All)
        .flexible(true)
        .from_reader(&text.as_bytes()[start..]);
    let invalid = |error: csv::Error| JepsenParseError::new(start, error.to_string());
    let header = reader.headers().map_err(invalid)?.clone();
    let names = Vec::from_iter(header.iter().map(str::to_lowercase));
    let mut events = Vec::new();
    for record in reader.records() {
        let record = record.map_err(invalid)?;
        // The header repeats if files were concatenated.
        if record == header || record.iter().all(str::is_empty) {
            continue;
        }
        let offset = record
            .position()
            .and_then(|it| usize::try_from(it.byte()).ok());
        let at = text.len() - text[start + offset.unwrap_or(0)..].trim_start().len();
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
        let form = |kind| EdnValueWithOffset { at, kind };
        let pairs = names.iter().zip(&record).filter_map(|(name, cell)| {
            let value = match (name.as_str(), cell) {
                ("allowed" | "end", "") | ("value", "null") => EdnValue::Word("nil"),
                (_, "") => return None,
                ("prefix", "*") => EdnValue::Text("".into()),
                ("start" | "end" | "ttl", _) if delimiter == b';' => {
                    EdnValue::Text(cell.replace(',', ".").into())
                }
                _ => EdnValue::Text(cell.to_owned().into()),
            };
            Some((form(EdnValue::Text(name.clone().into())), form(value)))
        });
        events.extend(rows::events(form(EdnValue::Map(pairs.collect())), ignored)?);
    }
    Ok(events)
}
