//! Draws the calls of a counterexample as bars on a common axis.

use crate::static_page::tag;
use gatehouse_judge::abbreviate::abbreviated;
use gatehouse_judge::jepsen::{CallSpan, JepsenHistory};
use std::collections::BTreeSet;

const DRAWN_MAX: usize = 40;

const STYLE: &str = "<style>
.call { padding: .3em 0 .6em; border-bottom: 1px solid var(--line) }
.bar { height: 14px; border-radius: 3px; background: #4a7fc1 }
.bar.unknown { background: linear-gradient(to right, #4a7fc1, transparent) }
</style>\n";

/// Returns the HTML of the diagram, or nothing if there are no calls.
pub(crate) fn draw(history: &JepsenHistory, calls: &[u64]) -> String {
    if calls.is_empty() {
        return String::new();
    }
    let drawn = &calls[calls.len().saturating_sub(DRAWN_MAX)..];
    let drawn = Vec::from_iter(drawn.iter().filter_map(|number| history.call(*number)));
    let end = |call: &CallSpan| call.returned.unwrap_or(u64::MAX);
    let events = BTreeSet::from_iter(drawn.iter().flat_map(|call| [call.sent, end(call)]));
    let percent = |event| 100 * events.range(..event).count() / (events.len() - 1).max(1);
    let mut html = STYLE.to_owned() + &tag("h2", "The conflicting calls");
    html += &tag(
        "p",
        "Each bar runs from a request to its response. The axis shows the order of these events, not their duration.",
    );
    if drawn.len() < calls.len() {
        html += &tag("p", &format!("Only the last {DRAWN_MAX} calls are drawn."));
    }
    for call in &drawn {
        let (left, right) = (percent(call.sent), 100 - percent(end(call)));
        let class = call.returned.map_or("bar unknown", |_| "bar");
        let label = tag("p", &abbreviated(&call.description));
        html += &format!(
            "<div class=\"call\">{label}<div class=\"{class}\" style=\"margin: 0 {right}% 0 {left}%\"></div></div>\n"
        );
    }
    html
}
