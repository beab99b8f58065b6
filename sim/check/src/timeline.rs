//! Draws the calls of a counterexample as bars on a common axis.

use crate::jepsen::CallSpan;
use crate::static_page::tag;
use crate::time_axis::TimeAxis;
use gatehouse_judge::abbreviate::abbreviated;
use std::collections::BTreeSet;

pub(crate) const DRAWN_MAX: usize = 40;

/// Returns the HTML of the diagram, or nothing if there are no calls.
pub(crate) fn draw(calls: &[CallSpan]) -> String {
    if calls.is_empty() {
        return String::new();
    }
    let (earlier, last) = calls.split_at(calls.len().saturating_sub(DRAWN_MAX));
    let drawn = Vec::from_iter(earlier.iter().filter(|call| call.is_wrong).chain(last));
    let (extents, axis, meaning) = match by_time(&drawn) {
        Some((extents, axis)) => (extents, axis.draw(), "the time since the first request"),
        None => (
            by_order(&drawn),
            String::new(),
            "the order of these events, not their duration",
        ),
    };
    let mut html = tag("h3", "The conflicting calls");
    html += &tag(
        "p",
        &format!("Each bar runs from a request to its response. The axis shows {meaning}."),
    );
    if !earlier.is_empty() {
        html += &tag("p", &format!("Only the last {DRAWN_MAX} calls are drawn."));
    }
    for (call, [left, end]) in drawn.iter().zip(extents) {
        let class = call.returned.map_or("bar unknown", |_| "bar");
        let (row, mark) = if call.is_wrong {
            ("call wrong", "wrong: ")
        } else {
            ("call", "")
        };
        let label = tag("p", &format!("{mark}{}", abbreviated(&call.description)));
        html += &format!(
            "<div class=\"{row}\">{label}<div class=\"{class}\" style=\"margin: 0 {:.2}% 0 {left:.2}%\"></div></div>\n",
            100.0 - end
        );
    }
    html + &axis
}

/// Returns the start and the end of each call in per cent of the axis, if the calls have times.
fn by_time(calls: &[&CallSpan]) -> Option<(Vec<[f64; 2]>, TimeAxis)> {
    let times = calls.iter().map(|call| [call.start, call.end]);
    let known = times.clone().flatten().flatten();
    let first = known.clone().min()?;
    let axis = TimeAxis::beyond(known.max()? - first);
    let extents = times.map(|ends| ends.map(|time| axis.percent(time.map(|it| it - first))));
    Some((extents.collect(), axis))
}

fn by_order(calls: &[&CallSpan]) -> Vec<[f64; 2]> {
    let ends = calls
        .iter()
        .map(|call| [call.sent, call.returned.unwrap_or(u64::MAX)]);
    let events = BTreeSet::from_iter(ends.clone().flatten());
    let percent = |event| (100 * events.range(..event).count() / (events.len() - 1).max(1)) as f64;
    ends.map(|ends| ends.map(percent)).collect()
}
