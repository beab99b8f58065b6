//! Plots the delay of each change as a bar, with one plot for each kind of change.

use crate::delay_text::{came_back, details, heading, range};
use crate::delays::{ChangeDelay, Delays};
use crate::static_page::{escaped, tag};
use crate::time_axis::TimeAxis;
use gatehouse_judge::abbreviate::abbreviated;
use std::cmp::Reverse;

/// Maximum number of bars for one node.
const BARS_MAX: usize = 30;

const LEGEND: &str = "Each bar is one change, and starts at its response. The old decision was seen until the end of the red part. The new one took effect by the end of the amber part; if that fades, it was not seen within the plot.";

pub(crate) fn draw(delays: &Delays) -> String {
    let mut html = tag("h2", "Delays");
    if delays.summaries.is_empty() {
        return html + &tag("p", "No call tested a change.");
    }
    html += &tag("p", LEGEND);
    for summaries in delays
        .summaries
        .chunk_by(|one, other| one.kind == other.kind)
    {
        let changes = delays
            .changes
            .iter()
            .filter(|it| it.kind == summaries[0].kind);
        let scaled = changes
            .clone()
            .filter(|it| summaries[0].late == 0 || it.delay.at_least.is_some());
        let longest = scaled
            .filter_map(|it| it.delay.at_most.or(it.delay.at_least))
            .max();
        let axis = TimeAxis::beyond(longest.unwrap_or_default());
        for summary in summaries {
            let element = if summary.node.is_some() { "p" } else { "h3" };
            html += &tag(element, &abbreviated(&heading(summary)));
            html += &tag("p", &details(summary).join("; "));
            let mut bars = Vec::from_iter(changes.clone().filter(|it| it.node == summary.node));
            bars.sort_by_key(|it| Reverse((it.delay.at_least, it.delay.at_most)));
            let stride = bars.len().div_ceil(BARS_MAX).max(1);
            if stride > 1 {
                html += &tag(
                    "p",
                    &format!("One in {stride} changes is drawn, from the longest."),
                );
            }
            html.extend(bars.iter().step_by(stride).map(|change| bar(change, &axis)));
        }
        html += &axis.draw();
    }
    match came_back(delays).join("\n") {
        text if text.is_empty() => html,
        text => html + &tag("pre", &abbreviated(&text)),
    }
}

fn bar(change: &ChangeDelay, axis: &TimeAxis) -> String {
    let old = axis.percent(Some(change.delay.at_least.unwrap_or_default()));
    let end = axis.percent(change.delay.at_most);
    let class = if end < 100.0 { "range" } else { "open" };
    let title = abbreviated(&format!(
        "{}: {}",
        change.change,
        range(change.kind, change.delay)
    ));
    let title = escaped(&title);
    format!(
        "<div class=\"delay\" title=\"{title}\"><div class=\"old\" style=\"width: {old:.2}%\"></div><div class=\"{class}\" style=\"width: {:.2}%\"></div></div>\n",
        end - old
    )
}
