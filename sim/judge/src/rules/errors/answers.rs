//! Checks that a call is answered in time, and does not fail without a cause (P22). A fault that can affect the call
//! suspends its deadline until the member has recovered.

use crate::facts::clocks::drift_bounds;
use crate::facts::gatehouse::deadlines::Deadlines;
use crate::facts::requirements::CallAuthorisationCategory;
use crate::facts::timeline::{Timeline, events};
use crate::model::Refusal;
use crate::model::inconclusive_errors::{
    AUTH_WAS_ENABLED, NOT_LEADER, SESSION_EXPIRED, TRANSIENT_CODES, UNHEALTHY,
};
use crate::property::Property;
use crate::record::calls::{Call, notes};
use crate::record::operations::{is_about_members, is_membership_change};
use crate::record::{HistoryEventKind, Op, Outcome, TimeLimits};
use crate::report::coverage::{Rule, RuleCoverage};
use crate::verdict::Verdict;
use std::collections::BTreeMap;

/// A member gives up a call after this time plus two election timeouts.
const REQUEST_TIMEOUT_MS: u64 = 5_000;

/// The response of the v2 API's calls for users and roles to a failure. As in etcd, it does not name the cause, so only
/// its time shows a timeout.
const V2_AUTH_FAILURE: &str = "500 Internal Server Error: Internal Server Error";

const NOT_CAPABLE: &str = "etcdserver: not capable";

/// Returns the first violation. A history without time limits has none.
pub(crate) fn check(
    timeline: &Timeline<'_>,
    deadlines: &Deadlines,
    coverage: &mut RuleCoverage,
) -> Option<Verdict> {
    let history = timeline.history;
    let (tokens, limits) = (history.header.tokens, history.header.limits?);
    let request_timeout_us = u128::from(request_timeout_ms(limits)) * 1_000;
    let mut checker = AnswerChecker {
        limits,
        hashing: timeline.calls_in_order().filter(has_password).collect(),
        changes: timeline
            .calls_in_order()
            .filter(is_admitted_change)
            .collect(),
        deadlines,
        has_old_versions: !history.header.versions.is_empty(),
        has_alarms: events(history).any(|(_, what)| is_alarm(what)),
        request_timeout_us: drift_bounds(request_timeout_us, tokens),
        applied_us: last_proposals_applied_us(timeline),
        last_sent_us: BTreeMap::new(),
        token_ttl_us: tokens.ttl_ms.saturating_mul(1_000),
        token_uses_us: BTreeMap::new(),
    };
    for call in timeline
        .calls_in_order()
        .filter(|call| !call.is_lock_step())
    {
        let end_us = call.ended_us.min(deadlines.end_us);
        let rule = match deadlines.has_fault(&call, end_us) {
            true => Rule::AnswerDuringFault,
            false => Rule::Answer,
        };
        match checker.check(&call, end_us) {
            Ok(is_judged) => coverage.count(rule, is_judged),
            Err(problem) => {
                let ms = end_us.saturating_sub(call.sent_us) / 1_000;
                if limits.may_lack_leader {
                    let advice = "the plan's election_ms or heartbeat_ms is too short for its network and disks";
                    let sentence = format!("{call} {problem} after {ms} ms; {advice}");
                    return Some(Verdict::undecided(Property::P22, sentence));
                }
                let sentence =
                    format!("{call} {problem} after {ms} ms, although no fault could cause that");
                return Some(
                    Verdict::violation(Property::P22, sentence)
                        .citing_property()
                        .about(vec![call.number]),
                );
            }
        };
        if call.reply().is_some() {
            let used = call
                .token
                .filter(|_| CallAuthorisationCategory::takes_token(call.op));
            let login = used.unwrap_or(call.number);
            checker
                .token_uses_us
                .insert((login, call.member), call.sent_us);
        }
        (checker.last_sent_us).insert((call.client, call.member), call.sent_us);
    }
    None
}

struct AnswerChecker<'h> {
    deadlines: &'h Deadlines,
    limits: TimeLimits,
    hashing: Vec<Call<'h>>,
    changes: Vec<Call<'h>>,
    has_old_versions: bool,
    has_alarms: bool,
    /// The shortest and the longest time that a member's request timeout can take.
    request_timeout_us: (u64, u64),
    applied_us: BTreeMap<u64, u64>,
    /// The time of each client's previous call to each member.
    last_sent_us: BTreeMap<(&'h str, u64), u64>,
    token_ttl_us: u64,
    /// The time of the last successful use of each token at each member.
    token_uses_us: BTreeMap<(u64, u64), u64>,
}

impl<'h> AnswerChecker<'h> {
    /// Returns whether the rule applies to `call`, or the problem.
    fn check(&self, call: &Call<'h>, end_us: u64) -> Result<bool, String> {
        let (response, delivery) = (
            self.deadlines.response_to(call),
            self.deadlines.delivery_to(call),
        );
        let mut due_us = response.due(call.sent_us);
        let mut waiting_us = 0;
        if due_us < end_us || is_maintenance(call.op) {
            waiting_us = self.waiting_ms(call).saturating_mul(1_000);
            due_us = response.due_after(call.sent_us, waiting_us);
        }
        if self.may_have_idle_token(call, call.sent_us) {
            due_us = due_us.max(self.deadlines.idle_token_due(call));
        }
        if !response.is_calm(call.sent_us, end_us.min(due_us)) {
            due_us = due_us.max(self.due_after_disturbance(call, waiting_us));
        }
        let is_late = due_us < end_us && !may_wait(call) && self.has_deadline(call.op);
        let Some((code, message)) = self.failure(call) else {
            return match call.outcome {
                Some(_) if is_late => Err("was answered only".to_owned()),
                None if is_late => Err("had no answer".to_owned()),
                _ if has_lost_stream(call) && delivery.is_calm(call.sent_us, end_us) => {
                    Err("lost its stream".to_owned())
                }
                // A lost answer shows only if the client waits beyond the deadline.
                _ => Ok(
                    due_us.saturating_sub(call.sent_us) / 1_000 < self.limits.usual_timeout_ms
                        && self.has_deadline(call.op),
                ),
            };
        };
        let is_timeout = matches!(code, "DeadlineExceeded" | "Cancelled")
            || message.contains("request timed out")
            || message.starts_with(V2_AUTH_FAILURE)
                && end_us.saturating_sub(call.sent_us) >= self.request_timeout_us.0;
        let timeout_ms = match code {
            "Unavailable" => request_timeout_ms(self.limits),
            _ => self.limits.timeout_ms,
        };
        // In the v2 API, the HTTP status comes first.
        let is_from_member = message.contains("etcdserver: ");
        let is_wrong = if is_timeout && end_us.saturating_sub(call.sent_us) / 1_000 >= timeout_ms {
            is_late
        } else if is_timeout || code != "Internal" && is_from_member {
            // `login_timeouts` checks a login that its member gives up.
            let is_given_up =
                code == "Unavailable" && is_timeout && matches!(call.op, Op::Login { .. });
            response.is_calm(call.sent_us, end_us) && !is_given_up
        } else {
            // Only the next call shows that an earlier fault has broken the client's connection.
            let used_us = self.last_sent_us.get(&(call.client, call.member));
            let since_us = used_us
                .filter(|_| code != "Internal")
                .unwrap_or(&call.sent_us);
            delivery.is_calm(*since_us, end_us)
        };
        match is_wrong {
            true => Err(format!(
                "failed with {} `{}`",
                code.escape_debug(),
                message.escape_debug()
            )),
            false => Ok(false),
        }
    }

    fn has_deadline(&self, op: &Op) -> bool {
        !waits_for_answer(op) && (!is_maintenance(op) || self.limits.maintenance_ms.is_some())
    }

    /// Returns the time for which `call` can wait for something other than the network and the disks.
    fn waiting_ms(&self, call: &Call<'h>) -> u64 {
        let overlapping = |calls: &[Call<'h>]| {
            let others = calls
                .iter()
                .filter(|it| it.sent < call.ended && call.sent < it.ended);
            others.count() as u64
        };
        let mut waiting_ms = 0;
        if has_password(call) {
            waiting_ms += self
                .limits
                .hash_ms
                .saturating_mul(overlapping(&self.hashing));
        }
        if is_maintenance(call.op) {
            waiting_ms = self.limits.maintenance_ms.unwrap_or(0);
        }
        // Raft admits one change at a time.
        if is_admitted_change(call) {
            let others = overlapping(&self.changes).saturating_sub(1);
            waiting_ms += self.limits.commit_ms.saturating_mul(others);
        }
        // A member cannot tell an unfinished upgrade from a new cluster that is about to raise its version. It gives up
        // long before the request timeout.
        if self.has_old_versions
            && let Some(Outcome::Unknown { message, .. }) = call.outcome
            && message.contains(NOT_CAPABLE)
        {
            waiting_ms += self.limits.election_ms;
        }
        waiting_ms
    }

    /// Returns the deadline of a call that a disturbance may have affected.
    fn due_after_disturbance(&self, call: &Call<'h>, waiting_us: u64) -> u64 {
        let response = self.deadlines.response_to(call);
        let (from_us, wait_us) = match self.applied_us.get(&call.number) {
            Some(applied_us) => (*applied_us, 0),
            // A member repeats an unanswered ReadIndex request.
            None if call.op.is_get() => (call.sent_us, 0),
            // A request to the leader may be lost. `docs/running.md`: "a client's request" ends after "5 s plus two
            // election timeouts".
            None => (call.sent_us, self.request_timeout_us.1),
        };
        // The token can become overdue during the disturbance.
        let is_idle = self.may_have_idle_token(call, response.due(from_us));
        let grace_us = self.deadlines.token_grace_us * u64::from(is_idle);
        response.due_after(from_us, wait_us.max(grace_us).saturating_add(waiting_us))
    }

    fn may_have_idle_token(&self, call: &Call<'h>, at_us: u64) -> bool {
        let used_us = call
            .token
            .map(|login| self.token_uses_us.get(&(login, call.member)).unwrap_or(&0));
        used_us.is_some_and(|it| at_us.saturating_sub(*it) > self.token_ttl_us)
    }

    /// Returns the code and the message of an error that no other rule checks against the state.
    fn failure(&self, call: &Call<'h>) -> Option<(&'h str, &'h str)> {
        let (Outcome::Refused { code, message } | Outcome::Unknown { code, message }) =
            call.outcome?
        else {
            return None;
        };
        let is_answer = match (message.as_str(), Refusal::from_message(message)) {
            (SESSION_EXPIRED | NOT_LEADER, _) => call.op.place().is_some(),
            (notes::V2_DELETION | notes::V2_NO_VALUE | notes::NO_LEADER_OBSERVED, _) => {
                may_wait(call)
            }
            (AUTH_WAS_ENABLED | notes::EARLIER_RENEWAL_FAILED, _) => true,
            (UNHEALTHY, _) => is_about_members(call.op),
            (text, _) if text.contains(NOT_CAPABLE) => self.has_old_versions,
            (_, Some(Refusal::NoSpace)) => {
                (self.has_alarms || self.limits.has_quota) && !call.op.is_get()
            }
            (_, Some(error)) if error.is_about_members() => is_about_members(call.op),
            (_, Some(error)) => call.is_refused() || error == Refusal::TooManyTokens,
            (_, None) => call.is_refused() && !TRANSIENT_CODES.contains(&code.as_str()),
        };
        (!is_answer).then_some((code, message))
    }
}

fn request_timeout_ms(limits: TimeLimits) -> u64 {
    REQUEST_TIMEOUT_MS.saturating_add(limits.election_ms.saturating_mul(2))
}

/// Returns the time at which each call's own member applied the last proposal of that call, by call number.
fn last_proposals_applied_us(timeline: &Timeline<'_>) -> BTreeMap<u64, u64> {
    let (mut proposals, mut applied_us) = (BTreeMap::new(), BTreeMap::new());
    for (at, what) in events(timeline.history) {
        if let HistoryEventKind::Proposed {
            member,
            call,
            request_id,
        } = *what
        {
            proposals.insert((member, request_id), call);
            applied_us.remove(&call);
        } else if let HistoryEventKind::Applied(entry) = what
            && let Some(call) = proposals.remove(&(entry.member, entry.request_id))
        {
            applied_us.insert(call, at.at_us);
        }
    }
    applied_us
}

fn is_alarm(event: &HistoryEventKind) -> bool {
    matches!(event, HistoryEventKind::Applied(entry) if entry.kind.contains("alarm") && entry.decision == "ok")
}

/// Whether `call` is a membership change that may have gone to the leader.
fn is_admitted_change(call: &Call<'_>) -> bool {
    let is_denied =
        matches!(call.outcome, Some(Outcome::Refused { code, .. }) if code == "PermissionDenied");
    is_membership_change(call.op) && !is_denied
}

fn has_password(call: &Call<'_>) -> bool {
    matches!(
        call.op,
        Op::Login { .. } | Op::UserAdd { .. } | Op::ChangePassword { .. } | Op::V2 { .. }
    )
}

/// Whether `call` may last beyond the deadline of a response.
fn may_wait(call: &Call<'_>) -> bool {
    let is_stream = call.op.is_watch() || matches!(call.op, Op::Observe { .. });
    let has_failed = |outcome: &Outcome| match outcome {
        Outcome::Ok(_) => false,
        Outcome::Refused { .. } => true,
        Outcome::Unknown { message, .. } => message != notes::NO_LEADER_OBSERVED,
    };
    waits_for_answer(call.op) || is_stream && !call.outcome.is_some_and(has_failed)
}

/// Whether the time of the answer to `op` depends on the size of the store.
fn is_maintenance(op: &Op) -> bool {
    matches!(op, Op::Defragment {} | Op::Snapshot {})
}

/// Whether the time of the answer to `op` depends on other clients.
fn waits_for_answer(op: &Op) -> bool {
    match op {
        Op::Lock { .. } | Op::Campaign { .. } => true,
        Op::V2 { ask, .. } => ask.is_watch(),
        _ => false,
    }
}

/// Whether a watch ended although neither its client left nor its member gave a reason.
fn has_lost_stream(call: &Call<'_>) -> bool {
    let reply = call.reply().filter(|reply| reply.stream_error.is_none());
    let watched = reply.and_then(|reply| reply.watched.as_ref());
    watched.is_some_and(|it| !it.left && it.ended.is_none())
}
