//! The failures that the simulator detects without the checker: a panic, no progress, and unmet expectations.

use super::credentials::key_files::ExpectedKeyLogLines;
use super::expectations::{CallOutcomeCounts, longest_gap};
use super::log_lines::{DEADLOCK_PANIC, TIME_LIMIT_PANIC};
use super::probes::{liveness, server_log};
use super::recorder::{EVENTS_MAX, MemberStopReason, RecordedRun};
use super::{health, watchdog};
use crate::support::captured_log::CapturedLog;
use gatehouse_clients::client::SetupFailure;
use gatehouse_clients::plan::{ExtraCheck, Plan};
use gatehouse_judge::marks::CoverageCounts;
use gatehouse_judge::record::History;
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use std::any::Any;
use std::thread;
use std::time::Duration;

/// Value of a verdict's `property` field if the run panicked. That field usually holds the id of the violated
/// correctness property, such as `P6`. A panic has no such id, because the simulator detects it, not the checker.
pub(super) const PANIC: &str = "panic";
const PROGRESS: &str = "P17";
const JWT_KEYS: &str = "P7";
const AGREEMENT: &str = "P9";
const DERIVED_DATA: &str = "P10";
const DURABILITY: &str = "P11";
const SCENARIO: &str = "scenario";
const COVERAGE: &str = "coverage";

/// Results of two phases of a simulation that ran to its end: the initial setup of the cluster, and the final check
/// that the cluster serves requests again (the liveness check).
pub(super) struct SetupAndLivenessResults {
    pub(super) setup: Result<(), SetupFailure>,
    pub(super) liveness: Result<(), liveness::LivenessFailure>,
    /// First violation of the promises about loading JWT keys, in any phase.
    pub(super) jwt_key_violation: Option<String>,
    /// First violation that the checks at the end of the run found: those of resources, the plan's extra checks, or those
    /// of its mirror or greedy clients.
    pub(super) extra_checks: Result<(), Verdict>,
    pub(super) key_log_lines: ExpectedKeyLogLines,
}

/// Returns a verdict if the simulator itself noticed a failure during the run, such as a panic or a cluster that made
/// no progress. This function does not run the history checker, and it does not check the expectations in the scenario
/// file.
pub(super) fn simulator_failure(
    plan: &Plan,
    is_etcd: bool,
    phase_results: &thread::Result<SetupAndLivenessResults>,
    record: &RecordedRun,
) -> Option<Verdict> {
    let phase_results = match phase_results {
        Ok(phase_results) => phase_results,
        Err(payload) => return Some(panic_verdict(plan, payload.as_ref())),
    };
    if let Some(sentence) = &record.votes.first_lost_vote {
        return Some(failure_verdict(
            VerdictKind::Violation,
            DURABILITY,
            sentence.clone(),
        ));
    }
    if let Some((member, stop, cause)) = record.unexpected_stops.first() {
        let sentence = format!("n{member} stopped unexpectedly: {cause}");
        return Some(match stop {
            // The disk suffered nothing but delays and power losses, so an inconsistent store is a durability
            // violation.
            MemberStopReason::Store => {
                failure_verdict(VerdictKind::Violation, DURABILITY, sentence)
            }
            MemberStopReason::Disk | MemberStopReason::Other => {
                failure_verdict(VerdictKind::Stuck, PROGRESS, sentence)
            }
        });
    }
    if let Some(sentence) = phase_results.jwt_key_violation.clone() {
        return Some(failure_verdict(VerdictKind::Violation, JWT_KEYS, sentence));
    }
    // Only Gatehouse promises to serve every call of a slow cluster in time.
    let is_healthy = !is_etcd && plan.is_healthy();
    if is_healthy && let Some(violation) = health::check(plan, &record.events) {
        return Some(violation);
    }
    match &phase_results.setup {
        Ok(()) => {}
        Err(SetupFailure::Refused(sentence)) => {
            return Some(failure_verdict(
                VerdictKind::Undecided,
                "setup",
                sentence.clone(),
            ));
        }
        Err(SetupFailure::Stuck(sentence)) => {
            let mut sentence = sentence.clone();
            if !plan.windows.is_empty() {
                sentence.push_str("; note that the delays in the plan's [[window]] sections also apply during setup");
            }
            return Some(no_progress_verdict(plan, is_healthy, sentence));
        }
    }
    match &phase_results.liveness {
        Ok(()) => {}
        Err(liveness::LivenessFailure::TimedOut(sentence)) => {
            return Some(no_progress_verdict(plan, is_healthy, sentence.clone()));
        }
        Err(liveness::LivenessFailure::TokenLimitReached) => {
            let sentence = format!(
                "the liveness check needs one token per member, but tokens.total_max = {} is too low",
                plan.tokens.total_max
            );
            return Some(failure_verdict(VerdictKind::Undecided, PROGRESS, sentence));
        }
    }
    if record.overflowed {
        let sentence =
            format!("the run recorded more than {EVENTS_MAX} events, which is too many to check");
        return Some(failure_verdict(VerdictKind::Undecided, "history", sentence));
    }
    None
}

pub(super) fn progress_violation(sentence: String) -> Verdict {
    failure_verdict(VerdictKind::Violation, PROGRESS, sentence)
}

/// Returns the first violation that the checks of the stored records, of the log and at the end of the run found.
pub(super) fn extra_check_failure(
    plan: &Plan,
    results: SetupAndLivenessResults,
    record: &RecordedRun,
    log: &CapturedLog,
) -> Option<Verdict> {
    let findings = [
        (AGREEMENT, &record.digests.first_failure),
        (DERIVED_DATA, &record.states.first_inconsistency),
        (DURABILITY, &record.first_not_durable),
        (DERIVED_DATA, &record.first_failed_recount),
    ];
    for (property, sentence) in findings {
        if let Some(sentence) = sentence.clone() {
            return Some(failure_verdict(VerdictKind::Violation, property, sentence));
        }
    }
    let log = plan.checks.contains(&ExtraCheck::Log).then_some(log);
    let check_log =
        || server_log::check(log?, &record.events, &record.tokens, results.key_log_lines);
    results.extra_checks.err().or_else(check_log)
}

/// Returns the verdict for a cluster that did not serve requests although no fault was active.
fn no_progress_verdict(plan: &Plan, is_healthy: bool, sentence: String) -> Verdict {
    let round_trip_ms = plan.network.latency_ms.low + plan.network.latency_ms.high;
    if 2 * round_trip_ms > plan.cluster.election_ms {
        // `docs/running.md`: "A cluster whose round trips take more than half of the election timeout may never keep a leader."
        let sentence = format!(
            "{sentence}; the plan's election timeout (election_ms) is too short for network round trips of \
             {round_trip_ms} ms"
        );
        failure_verdict(VerdictKind::Undecided, PROGRESS, sentence)
    } else if is_healthy {
        failure_verdict(VerdictKind::Violation, health::SLOW_PROGRESS, sentence)
    } else {
        failure_verdict(VerdictKind::Stuck, PROGRESS, sentence)
    }
}

/// Returns a violation if a call had a different outcome than its step in the plan expects (the step's `expect` field).
/// Only the first such call is reported.
pub(super) fn unmet_step_expectation(general: bool, record: &RecordedRun) -> Option<Verdict> {
    match record.unmet_expectations.first() {
        Some((call, sentence)) if !general => Some(Verdict {
            calls: vec![*call],
            ..failure_verdict(VerdictKind::Violation, SCENARIO, sentence.clone())
        }),
        _ => None,
    }
}

/// Returns the verdict for a run that panicked:
///
/// - "stuck" if madsim aborted the run because of its time limit or a deadlock, or if a task loops without yielding;
/// - "violation" if the server or the simulator's own code panicked.
pub(super) fn panic_verdict(plan: &Plan, payload: &(dyn Any + Send)) -> Verdict {
    let text = payload.downcast_ref::<String>().map(String::as_str);
    let text = text
        .or_else(|| payload.downcast_ref::<&str>().copied())
        .unwrap_or("a panic without a message");
    if text.starts_with(TIME_LIMIT_PANIC) {
        let sentence = format!(
            "the run did not finish within {} ms of virtual time",
            plan.limit_ms
        );
        failure_verdict(VerdictKind::Stuck, PROGRESS, sentence)
    } else if text.starts_with(watchdog::LOOP_MESSAGE) {
        failure_verdict(VerdictKind::Stuck, PROGRESS, text.to_owned())
    } else if text.starts_with(DEADLOCK_PANIC) {
        failure_verdict(
            VerdictKind::Stuck,
            PROGRESS,
            "deadlock: all tasks are blocked and no timer is pending".to_owned(),
        )
    } else {
        failure_verdict(VerdictKind::Violation, PANIC, format!("panic: {text}"))
    }
}

/// Checks a run against the `[expect]` section of its scenario file. Returns a failing verdict if an expectation is not
/// met, and `None` otherwise. This check is made only if the run has not failed for another reason.
pub(super) fn unmet_run_expectation(
    plan: &Plan,
    general: bool,
    history: &History,
    marks: &CoverageCounts,
) -> Option<Verdict> {
    // The section describes a run without chosen delays or crashes.
    if plan.variation.has_schedule() {
        return None;
    }
    if let Some(max_gap_ms) = plan.expect.max_gap_ms.filter(|_| !general)
        && let Some(gap) = longest_gap(plan, history)
        && gap.duration > Duration::from_millis(max_gap_ms)
    {
        let sentence = format!(
            "client \"{}\" got no definite response for {} ms, starting at call {}; the scenario allows {max_gap_ms} ms",
            gap.client,
            gap.duration.as_millis(),
            gap.call
        );
        return Some(Verdict {
            calls: vec![gap.call],
            ..failure_verdict(VerdictKind::Stuck, PROGRESS, sentence)
        });
    }
    let shortfall = CallOutcomeCounts::count(plan, history).shortfall(&plan.expect, marks)?;
    Some(failure_verdict(VerdictKind::Undecided, COVERAGE, shortfall))
}

pub(super) fn failure_verdict(kind: VerdictKind, property: &str, sentence: String) -> Verdict {
    Verdict {
        kind,
        property: Some(property.to_owned()),
        sentence,
        calls: Vec::new(),
        explanation: Vec::new(),
    }
}
