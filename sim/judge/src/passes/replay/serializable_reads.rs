//! Rechecks serializable reads whose response does not match the state at the log index that their member reported
//! (P4).
//!
//! The response must match the state at one index that the member had applied, and that index must not be below any
//! that the member had served before. The reported index is not trusted. If the response matches another permitted
//! index, the report was wrong and the verdict is `Undecided`. If it matches none, the read is a violation.

use super::replay;
use crate::facts::gatehouse::{GatehouseFacts, describe};
use crate::passes::attribution::responses::matches_expected;
use crate::report::findings::{CheckFindings, PropertyViolation};
use std::collections::BTreeMap;

/// Inclusive range of log indices that a serializable read may have been served from.
#[derive(Clone, Copy, Debug, Default)]
struct CandidateLogIndexRange {
    /// Lowest log index from which the read may have been served. It is the larger of two lower bounds:
    /// - The highest index that the member had served before, because reads on one member never go back in time.
    /// - The applied index that the member had on disk when it started, because it has no older state.
    low: u64,
    /// Highest index that the member had applied when the call returned.
    high: u64,
}

/// Decides whether the serializable reads in `mismatches` are violations. The response of each of these reads did not
/// match the state at the log index that the member reported for it.
///
/// The function tries the other log indices from which the member was allowed to serve the read:
/// - If one of them matches, the member only reported a wrong index, and the result is `Undecided`.
/// - If none matches, the read is a violation.
pub(crate) fn recheck(
    evidence: &GatehouseFacts<'_>,
    mismatches: BTreeMap<u64, PropertyViolation>,
    findings: &mut CheckFindings,
) {
    if mismatches.is_empty() {
        return;
    }
    let ranges = ranges(evidence, &mismatches);
    let (found, next) = find_matching_indices(evidence, &ranges);
    for (number, violation) in mismatches {
        let call = evidence.run.call(number);
        let range = ranges.get(&number).copied().unwrap_or_default();
        let hint = call.served.map_or(0, |served| served.index);
        let calls = vec![number];
        if let Some(index) = found.get(&number) {
            let sentence = format!(
                "{} matches the state at index {index}, from which the member was allowed to serve it, but the \
                 member recorded index {hint} for this read",
                describe::call(call)
            );
            findings.undecided(violation.event, sentence, calls);
        } else if range.high >= next {
            let sentence = format!(
                "{} cannot be checked: it may have read the state at any index up to {}, but the log replay \
                 stopped before index {next}",
                describe::call(call),
                range.high
            );
            findings.undecided(violation.event, sentence, calls);
        } else {
            findings.record(violation);
        }
    }
}

/// Returns the range of log indices from which each serializable read in `mismatches` may have been served. Both maps
/// have the call number as their key.
fn ranges(
    evidence: &GatehouseFacts<'_>,
    mismatches: &BTreeMap<u64, PropertyViolation>,
) -> BTreeMap<u64, CandidateLogIndexRange> {
    let range = |number: &u64| {
        let call = evidence.run.call(*number);
        let stored = call.served.map_or(0, |served| served.start_index);
        let low = evidence.bounds.of_call(*number).floor.max(stored);
        let high = evidence.applied_indices.max_during(call).max(low);
        (*number, CandidateLogIndexRange { low, high })
    };
    mismatches.keys().map(range).collect()
}

/// Finds a state that explains the response of each serializable read. To do so, it replays the raft log a second time.
/// `ranges` holds the log indices to try for each read, by call number.
///
/// Returns two values. The first is a map from each read's call number to the first log index whose state matches the
/// response. The second is the first log index that the replay did not reach.
fn find_matching_indices(
    evidence: &GatehouseFacts<'_>,
    ranges: &BTreeMap<u64, CandidateLogIndexRange>,
) -> (BTreeMap<u64, u64>, u64) {
    // The first replay has already reported any problem with the log.
    let mut discarded = CheckFindings::default();
    let mut opening: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
    for (call, range) in ranges {
        opening.entry(range.low).or_default().push(*call);
    }
    let mut open: Vec<u64> = Vec::new();
    let mut found = BTreeMap::new();
    let second_pass = replay(evidence, &mut discarded, |pass, indices, _| {
        let (first, index) = (*indices.start(), *indices.end());
        open.extend(opening.range(first..=index).flat_map(|(_, calls)| calls));
        open.retain(|number| {
            let call = evidence.run.call(*number);
            if matches_expected(call, &pass.model.read(call.caller(), call.op)) {
                found.insert(*number, index);
                return false;
            }
            index < ranges[number].high
        });
    });
    (found, second_pass.stop_index)
}
