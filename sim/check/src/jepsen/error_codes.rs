//! Summarises the errors with which the calls of a Jepsen history ended. The summary helps to explain a history in
//! which no call succeeded.

use super::event::{JepsenEvent, abbreviate};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Maximum number of different error codes that the summary of a history's errors names.
const CODES_MAX: usize = 3;

/// Returns a line that lists the most frequent error codes of `events`, or `None` if no event has an error code.
pub(super) fn summarise_errors(events: &[JepsenEvent<'_>]) -> Option<String> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for code in events.iter().filter_map(|event| event.error_code) {
        *counts.entry(code).or_default() += 1;
    }
    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|(_, count)| Reverse(*count));
    let frequent = counts.iter().take(CODES_MAX);
    let listed =
        Vec::from_iter(frequent.map(|(code, count)| format!("{} ({count})", abbreviate(code))));
    (!listed.is_empty()).then(|| format!("most frequent errors: {}", listed.join(", ")))
}
