//! Selects the most important calls and faults of a run, at most twelve, for the summary ("story") in the report.

use super::data::{FaultSubject, HtmlReportCall, HtmlReportData, HtmlReportFault};
use gatehouse_judge::calls::is_plan_client;
use gatehouse_judge::operations::{is_auth_change, may_write};
use gatehouse_judge::record::Op;
use gatehouse_judge::verdict::Verdict;
use gatehouse_judge::words;
use serde::Serialize;

const SUMMARY_EVENTS_MAX: usize = 12;

/// Maximum number of events of each kind (faults, auth changes, writes) in the summary of a long run.
const SUMMARY_EVENTS_PER_KIND_MAX: usize = 3;

/// One event in the summary of a run: a call or a fault.
#[derive(Serialize)]
pub(super) struct SummarisedCallOrFault {
    /// Virtual time of the event, formatted for display.
    pub(super) at: String,
    pub(super) what: String,
    /// Whether the checker's verdict names this event as part of the failure.
    named: bool,
}

/// Selects the events for the short summary of a run, and returns them in time order. The summary contains:
///
/// - the blamed calls;
/// - the last few faults, auth changes and writes that began before the blamed calls ended;
/// - the remaining calls, if there are only a few.
pub(super) fn summary_events(
    data: &HtmlReportData,
    verdict: &Verdict,
) -> Vec<SummarisedCallOrFault> {
    let (verdict_calls, mut others): (Vec<&HtmlReportCall>, Vec<&HtmlReportCall>) = data
        .calls
        .iter()
        .partition(|call| verdict.calls.contains(&call.number));
    let ends = verdict_calls
        .iter()
        .map(|call| call.to.unwrap_or(call.from));
    let last = ends.max().unwrap_or(u64::MAX);
    others.retain(|call| call.from <= last && is_plan_client(&call.client));
    // A verdict that names no call is about a member, so only that member's faults are shown.
    let member = verdict
        .subjects
        .members
        .first()
        .filter(|_| verdict_calls.is_empty());
    let faults = data
        .faults
        .iter()
        .filter(|HtmlReportFault(at, what, subject)| {
            *at <= last
                && match subject {
                    FaultSubject::Members(members) => member.is_none_or(|it| members.contains(it)),
                    FaultSubject::EmptyStart => false,
                    FaultSubject::Failure => member.is_none() || *what == verdict.sentence,
                }
        });
    let mut faults = faults.rev().map(|HtmlReportFault(at, what, _)| {
        let step = SummarisedCallOrFault {
            at: words::seconds(*at),
            what: what.clone(),
            named: *what == verdict.sentence,
        };
        (*at, step)
    });
    let mut steps: Vec<(u64, SummarisedCallOrFault)> = verdict_calls
        .iter()
        .map(|call| call_event(call, true))
        .collect();
    steps.extend(faults.by_ref().take(if verdict_calls.is_empty() {
        SUMMARY_EVENTS_MAX
    } else {
        SUMMARY_EVENTS_PER_KIND_MAX
    }));
    others.reverse();
    for is_relevant in [is_auth_change, |op: &Op| {
        may_write(op) && !is_auth_change(op)
    }] {
        let closest = others
            .extract_if(.., |call| call.end == "ok" && is_relevant(&call.request))
            .take(SUMMARY_EVENTS_PER_KIND_MAX);
        steps.extend(closest.map(|call| call_event(call, false)));
    }
    // A small plan, such as a minimised one, is shown in full.
    if others.len() <= SUMMARY_EVENTS_MAX {
        steps.extend(others.iter().map(|call| call_event(call, false)));
        steps.extend(faults);
    }
    steps.truncate(SUMMARY_EVENTS_MAX);
    steps.sort_by_key(|(at, _)| *at);
    steps.into_iter().map(|(_, step)| step).collect()
}

fn call_event(call: &HtmlReportCall, named: bool) -> (u64, SummarisedCallOrFault) {
    let token = call.token.map(|login| format!(", token of call {login}"));
    let end = call.to.map(|to| format!(", until {}", words::seconds(to)));
    let what = format!(
        "{} sends to n{}: {} (call {}{}{}): {}",
        call.client,
        call.member,
        call.op,
        call.number,
        token.unwrap_or_default(),
        end.unwrap_or_default(),
        call.outcome
    );
    let at = words::seconds(call.from);
    (call.from, SummarisedCallOrFault { at, what, named })
}
