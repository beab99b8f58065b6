//! Describes measured delays in words.

use crate::delays::{ChangeKind, DelayRange, DelaySummary, Delays};
use crate::output::print_wrapped;
use gatehouse_judge::abbreviate::abbreviated;
use std::cmp::Reverse;
use std::io::{self, Write};
use std::time::Duration;

/// Maximum number of nodes that are printed for each kind of change.
const NODES_MAX: usize = 8;

pub(crate) fn print(out: &mut impl Write, delays: &Delays) -> io::Result<()> {
    let mut lines = Vec::new();
    for group in delays
        .summaries
        .chunk_by(|one, other| one.kind == other.kind)
    {
        let (all, mut nodes): (Vec<_>, Vec<_>) = group.iter().partition(|it| it.node.is_none());
        let omitted = nodes.len().saturating_sub(NODES_MAX);
        if omitted > 0 {
            nodes.sort_by_key(|it| {
                Reverse((
                    it.longest.at_least,
                    it.longest.at_most.unwrap_or(Duration::MAX),
                ))
            });
            nodes.truncate(NODES_MAX);
        }
        for summary in all.into_iter().chain(nodes) {
            let indent = if summary.node.is_some() { "  " } else { "" };
            lines.push(format!("{indent}{}", heading(summary)));
            lines.extend(
                details(summary)
                    .iter()
                    .map(|line| format!("{indent}    {line}")),
            );
        }
        if omitted > 0 {
            lines.push(format!("  other nodes, none of them slower: {omitted}"));
        }
    }
    lines.extend(came_back(delays));
    lines
        .iter()
        .try_for_each(|line| print_wrapped(out, abbreviated(line)))
}

pub(crate) fn heading(summary: &DelaySummary) -> String {
    let subject = match (&summary.node, summary.kind) {
        (Some(node), _) => &format!("on {node}"),
        (None, ChangeKind::Grant) => "grants",
        (None, ChangeKind::InvalidatedToken) => "invalidated tokens",
        (None, _) => "revocations",
    };
    let counts = format!(
        "{subject}: {} tested, {} late",
        summary.tested, summary.late
    );
    match summary.late {
        0 => format!("{counts}; all {}", range(summary.kind, summary.longest)),
        1 => format!("{counts}: {}", range(summary.kind, summary.longest)),
        _ => counts,
    }
}

pub(crate) fn details(summary: &DelaySummary) -> Vec<String> {
    let ranges = [("median: ", summary.median), ("longest:", summary.longest)];
    let ranges = ranges.iter().filter(|_| summary.late > 1);
    Vec::from_iter(ranges.map(|(name, it)| format!("{name} {}", range(summary.kind, *it))))
}

/// Returns the lines that name the first access that ended and came back.
pub(crate) fn came_back(delays: &Delays) -> Vec<String> {
    let cases = Vec::from_iter(delays.changes.iter().filter(|it| it.came_back.is_some()));
    let Some(first) = cases.first() else {
        return Vec::new();
    };
    let node = String::from_iter(first.node.iter().map(|node| format!(" on {node}")));
    let heading = format!(
        "access that ended and came back: {}; the first{node}:",
        cases.len()
    );
    let calls = [&first.change]
        .into_iter()
        .chain(first.came_back.iter().flatten());
    [heading]
        .into_iter()
        .chain(calls.map(|call| format!("    {call}")))
        .collect()
}

/// Describes a range. Its bounds are rounded outwards, so the text stays true.
pub(crate) fn range(kind: ChangeKind, range: DelayRange) -> String {
    let (old, new) = match kind {
        ChangeKind::Grant => ("denied", "allowed"),
        _ => ("allowed", "denied"),
    };
    let upper = match range.at_most {
        Some(time) => format!("{new} after {}", rounded(time, u128::div_ceil)),
        None => format!("not seen {new} afterwards"),
    };
    match range.at_least {
        Some(time) => format!("still {old} after {}, {upper}", duration(time)),
        None => upper,
    }
}

/// Formats `time` with one decimal, rounded down.
pub(crate) fn duration(time: Duration) -> String {
    rounded(time, u128::div_euclid)
}

fn rounded(time: Duration, divide: fn(u128, u128) -> u128) -> String {
    let (unit, tenth) = match time.as_nanos() {
        1_000_000_000.. => ("s", 100_000_000),
        1_000_000.. => ("ms", 100_000),
        _ => ("µs", 100),
    };
    let tenths = divide(time.as_nanos(), tenth);
    format!("{}.{} {unit}", tenths / 10, tenths % 10)
}
