//! The text about the orders of a race.

use crate::cli::output::print_wrapped;
use gatehouse_sim::explore::OrderSummary;
use gatehouse_sim::plan::RaceOrder;
use std::collections::BTreeMap;
use std::io::{self, Write};

/// Returns the part of the verdict's line that counts the orders, and names those that were not reached.
pub(super) fn count(orders: &OrderSummary, is_on_etcd: bool) -> String {
    let count = format!("{} of {} orders", orders.reached, orders.possible);
    match (is_on_etcd, orders.unreached.is_empty()) {
        (true, _) => format!("{count} happened to occur, not counting the checks"),
        (false, true) => format!("{count} reached"),
        (false, false) => format!("{count} reached (not {})", with_reasons(&orders.unreached)),
    }
}

/// Says that some orders were not reached, if that is so.
pub(super) fn unreached(orders: &OrderSummary) -> Option<String> {
    let (order, reason) = orders.unreached.first_key_value()?;
    Some(format!(
        "only {} of {} orders were reached, for example not {order}, because {reason}; use three members, send the \
         change to the leader, and remove the faults, windows and waits that hold up the two steps",
        orders.reached, orders.possible
    ))
}

/// Prints the meaning of the letters, and the orders that are of interest.
pub(super) fn print_details(out: &mut impl Write, orders: &OrderSummary) -> io::Result<()> {
    let letters = "skcarKCAR".chars();
    let legend = letters.filter_map(|it| Some(format!("{it} {}", orders.events.get(&it)?)));
    let legend = Vec::from_iter(legend).join(", ");
    print_wrapped(out, format_args!("    events: {legend}"))?;
    if !orders.failed.is_empty() {
        let failed = orders
            .failed_by_property
            .iter()
            .map(|(name, orders)| (name.as_str(), orders));
        for (verb, orders) in failed.chain([("pass", &orders.passed)]) {
            let names = String::from_iter(orders.iter().map(|it| format!(" {it}")));
            print_wrapped(out, format_args!("    {verb} ({}):{names}", orders.len()))?;
        }
    }
    let same = (orders.runs).saturating_sub(orders.possible + orders.prevented.len());
    if same > 0 {
        let (runs, reason) = (orders.runs, "a call without a log entry has fewer events");
        print_wrapped(
            out,
            format_args!("    {same} of {runs} runs repeated an order, because {reason}"),
        )?;
    }
    if !orders.prevented.is_empty() {
        let prevented = with_reasons(&orders.prevented);
        print_wrapped(out, format_args!("    cannot occur: {prevented}"))?;
    }
    let conclusion = orders.conclusion.iter();
    conclusion
        .into_iter()
        .try_for_each(|it| print_wrapped(out, format_args!("    {it}")))
}

/// Lists orders, grouped by their reasons.
fn with_reasons(orders: &BTreeMap<RaceOrder, String>) -> String {
    let mut groups = BTreeMap::<&str, Vec<String>>::new();
    for (order, reason) in orders {
        groups.entry(reason).or_default().push(order.to_string());
    }
    let groups = groups
        .iter()
        .map(|(reason, orders)| format!("{}, because {reason}", orders.join(" ")));
    Vec::from_iter(groups).join("; ")
}
