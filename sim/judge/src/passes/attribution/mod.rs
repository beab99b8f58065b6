//! Determines which property is violated when the cluster wrongly accepts or rejects a call.
//!
//! The [reason](crate::facts::gatehouse::reason) comes from the model. [`required_access`] detects mistakes at the boundaries
//! of key ranges (P14), [`name_reuse`] detects mistakes with reused user and role names (P15), and [`responses`] compares
//! responses.

pub(crate) mod disclosure;
pub(crate) mod name_reuse;
mod reasons;
pub(crate) mod responses;

use crate::facts::gatehouse::describe::ViolationKind;
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::facts::gatehouse::reason::{self, AuthChanges};
use crate::facts::gatehouse::{ClientCall, HistoryEventNumberAndTime, describe};
use crate::model::{Refusal, required_access};
use crate::property::Property;
use crate::record::operations::touches_keys;
use crate::record::{Op, Outcome};
use crate::report::findings::PropertyViolation;
use crate::subjects::Subjects;
use reasons::ViolationReason;

/// The expected and the actual decision on one call. A decision either accepts the call or rejects it with an error.
/// The expected decision comes from the reference model, and the actual decision from the cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExpectedAndActualDecision {
    /// Log index at which the call was accepted or rejected. This is the index of the call's log entry. If the call has
    /// no log entry, it is the log index of the state from which the member answered the call.
    pub(crate) index: u64,
    /// Whether the member answered the call directly from its own state, without writing a log entry.
    pub(crate) from_view: bool,
    pub(crate) expected: Result<(), Refusal>,
    pub(crate) reported: Result<(), Refusal>,
}

/// Builds the violation for a call that was wrongly accepted, wrongly rejected or rejected with the wrong error.
/// `detected_at` is the history event that reveals the violation.
pub(crate) fn wrong_decision(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    detected_at: HistoryEventNumberAndTime,
    decision: ExpectedAndActualDecision,
) -> PropertyViolation {
    let ExpectedAndActualDecision {
        index,
        from_view,
        expected,
        reported,
    } = decision;
    let mut subjects = Subjects::from(vec![call.number]);
    let (property, reason) = match (reported, expected) {
        (Ok(()), Err(refusal)) if is_about_access(refusal) => {
            wrongly_allowed(pass, call, (decision, refusal), &mut subjects)
        }
        (Err(Refusal::InvalidToken), Ok(())) => {
            let reason = reason::of_valid_token(pass, call).map(|it| it.add_to(&mut subjects));
            (
                Property::P7,
                reason.unwrap_or("no token was presented".to_owned()),
            )
        }
        (Err(refusal @ (Refusal::PermissionDenied | Refusal::UserEmpty)), Ok(())) => {
            let (property, remark) = classify_denied(pass, call, index, refusal);
            let reason = AuthChanges::until(pass, index)
                .why_allowed(call)
                .add_to(&mut subjects);
            (property, reason + &remark)
        }
        _ => {
            let (property, (reason, calls)) = match reported {
                Err(Refusal::OldRevision) => (
                    Property::P18,
                    reasons::revision_not_stale(pass, call, index),
                ),
                _ => other_wrong_decision(pass, call, decision),
            };
            subjects.calls.extend(calls);
            let remark = expected.err().filter(|it| is_about_access(*it));
            let remark =
                remark.map(|it| reason::remark_on_refusal(pass, call, (index, it), &mut subjects));
            (property, reason + &remark.unwrap_or_default())
        }
    };
    if call.has_opened_stream() {
        subjects.cause.get_or_insert(call.number);
    }
    let location = if from_view {
        "from the state at index"
    } else {
        "at index"
    };
    let kind = match (reported, expected) {
        (Ok(()), Err(Refusal::InvalidToken)) => ViolationKind::AcceptedToken,
        (Ok(()), _) => ViolationKind::Allowed,
        (Err(Refusal::InvalidToken), Ok(())) if call.token.is_some() => {
            ViolationKind::RejectedToken
        }
        (Err(_), Ok(())) => ViolationKind::Refused,
        (Err(_), Err(_)) => ViolationKind::WrongResponse,
    };
    let was = describe_decision(reported);
    let sentence = format!("{call} was {was} {location} {index}, but {reason}");
    PropertyViolation::new(detected_at.event, property, sentence, subjects)
        .with_headline(describe::headline(pass.evidence.run, call, kind))
}

fn is_about_access(refusal: Refusal) -> bool {
    matches!(
        refusal,
        Refusal::InvalidToken | Refusal::PermissionDenied | Refusal::UserEmpty
    )
}

/// Returns the property and the reason for a call that should have been rejected with `refusal`, and adds to `subjects`.
fn wrongly_allowed(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    (decision, refusal): (ExpectedAndActualDecision, Refusal),
    subjects: &mut Subjects,
) -> (Property, String) {
    let explanation = AuthChanges::until(pass, decision.index).why_refused(call, refusal);
    let (property, (remark, calls)) = match refusal {
        Refusal::InvalidToken => (Property::P6, ViolationReason::default()),
        _ => classify_allowed(pass, call, decision),
    };
    subjects.related_calls = calls;
    // A login that took effect after the change should not have issued the token.
    let issued = call
        .token
        .and_then(|login| pass.evidence.log.deciding_entry(login));
    let ended = explanation
        .index
        .filter(|_| refusal == Refusal::InvalidToken);
    subjects.cause = call.token.filter(|_| {
        issued
            .zip(ended)
            .is_some_and(|(it, end)| it.applied.index > end)
    });
    if explanation.index.is_none()
        && subjects.related_calls.is_empty()
        && refusal == Refusal::PermissionDenied
    {
        subjects.related_calls = calls_in_flight(pass, call);
    }
    let lag = reasons::early_check(pass, call, &explanation).unwrap_or_default();
    let reason = explanation.with_use_by(pass, call).add_to(subjects);
    (property, reason + &remark + &lag)
}

/// Returns the calls whose identity `call` may have borrowed: those of other users who may make it, which were in flight
/// at the same member. Of these, it returns the two that were sent closest to `call`.
fn calls_in_flight(pass: &RaftLogReplayState<'_>, call: &ClientCall<'_>) -> Vec<u64> {
    let run = pass.evidence.run;
    let end = |call: &ClientCall<'_>| call.returned().map_or(usize::MAX, |(end, _)| end.event);
    let mut others = Vec::from_iter(run.calls.values().filter(|other| {
        other.member == call.member
            && other.sent < end(call)
            && call.sent < end(other)
            && !["", run.user_of(call)].contains(&run.user_of(other))
            && pass.model.decide(other.caller(), call.op).is_ok()
    }));
    others.sort_by_key(|other| other.sent_us.abs_diff(call.sent_us));
    others.iter().take(2).map(|other| other.number).collect()
}

/// Builds the violation for a stale linearizable read. Such a read did not see the effect of a call that had returned
/// before the read was sent.
///
/// `expected` says whether the reference model accepts the read in the oldest state that the read was allowed to see.
/// It is `None` if the replay of the raft log did not reach that state.
pub(crate) fn outdated_read(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    expected: Option<Result<(), Refusal>>,
) -> Option<PropertyViolation> {
    let late = pass.evidence.bounds.outdated_reads.get(&call.number)?;
    let (end, outcome) = call.known_outcome()?;
    let low = pass.evidence.bounds.of_call(call.number).low;
    let allowed = matches!(outcome, Outcome::Ok(_));
    let denied = matches!(outcome, Outcome::Refused { message, .. }
        if Refusal::from_message(message) == Some(Refusal::PermissionDenied));
    let mut subjects = Subjects::from(vec![call.number]);
    let changes = || AuthChanges::until(pass, low);
    let (property, reason) = match expected {
        Some(Err(
            refusal @ (Refusal::InvalidToken | Refusal::PermissionDenied | Refusal::UserEmpty),
        )) if allowed => {
            let explanation = changes().why_refused(call, refusal).with_use_by(pass, call);
            let property = if refusal == Refusal::InvalidToken {
                Property::P6
            } else {
                Property::P2
            };
            (property, explanation.add_to(&mut subjects))
        }
        Some(Ok(())) if denied => (
            Property::P3,
            changes().why_allowed(call).add_to(&mut subjects),
        ),
        _ => {
            let unseen = describe::call_with_outcome(pass.evidence.run.call(late.unseen));
            subjects.calls.push(late.unseen);
            subjects.fitting_states.push(late.index..low);
            (
                Property::Lin,
                format!("{unseen} had already completed at index {low}"),
            )
        }
    };
    let was = if allowed { "answered" } else { "refused" };
    let sentence = format!(
        "{call} was {was} from the state at index {}, but {reason}",
        late.index
    );
    let headline = describe::headline(pass.evidence.run, call, ViolationKind::OutdatedState);
    Some(PropertyViolation::new(end.event, property, sentence, subjects).with_headline(headline))
}

/// Classifies a call that was allowed although the caller lacked permission. Returns the violated property, and a remark
/// that follows the reason.
fn classify_allowed(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    decision: ExpectedAndActualDecision,
) -> (Property, ViolationReason) {
    let ExpectedAndActualDecision {
        index, from_view, ..
    } = decision;
    let low = pass.evidence.bounds.of_call(call.number).low;
    let user = pass.evidence.run.user_of(call);
    let accounts = pass.model.accounts();
    let op = &*pass.model.keys().with_leased_keys(call.op);
    if let Some(loss) = name_reuse::inherited_role(pass, user, op, index) {
        let (text, calls) =
            reasons::role_lost_by_deletion(pass, user, loss.deleted, loss.recreated);
        return (Property::P15, (format!("; {text}"), calls));
    }
    let revocation = pass.last_permission_change(call, index);
    // If the change that removed a user's access was AuthEnable, then the user never had a grant for this access.
    let was_granted = revocation.is_some_and(|revocation| {
        let op = pass.evidence.run.call(revocation.call).op;
        user.is_empty() || !matches!(op, Op::AuthEnable {})
    });
    let was_known = revocation.is_none_or(|revocation| had_applied(pass, call, revocation.index));
    if !was_granted && was_known && required_access::is_missing_at_boundary(accounts, user, op) {
        let grants = reasons::describe_grants(pass, user);
        let text = format!("; {user} may only {grants}");
        return (Property::P14, (text, Vec::new()));
    }
    let is_before = revocation.is_none_or(|revocation| revocation.index <= low);
    let lacking = required_access::lacking(accounts, user, op);
    let discloses = lacking.iter().any(|need| !need.to_write);
    let property = match (call.is_serializable(), was_granted && is_before) {
        (true, _) if call.op.is_watch() => Property::P13,
        (true, _) => Property::P4,
        (false, true) => Property::P2,
        (false, false) if is_admin(call.op) && !was_granted && is_before => Property::P16,
        (false, false) if discloses || (from_view && is_admin(call.op)) => Property::P12,
        (false, false) => Property::P1,
    };
    // Enabling auth is part of a race if the member may not have known of it.
    let enabling = revocation.filter(|_| !was_granted && !was_known);
    (
        property,
        (String::new(), Vec::from_iter(enabling.map(|it| it.call))),
    )
}

/// Classifies a call that was denied although the caller had permission. Returns the violated property, and a remark that
/// follows the reason.
fn classify_denied(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    index: u64,
    refusal: Refusal,
) -> (Property, String) {
    let low = pass.evidence.bounds.of_call(call.number).low;
    let user = pass.evidence.run.user_of(call);
    let last_grant = pass.last_permission_change(call, index);
    let visible = last_grant.is_some_and(|last_grant| last_grant.index <= low);
    // If the member had not applied the grant yet, the cause may be lag and not a range error.
    let was_known = last_grant.is_none_or(|last_grant| had_applied(pass, call, last_grant.index));
    if refusal == Refusal::PermissionDenied
        && was_known
        && !pass.model.accounts().is_admin(user)
        && required_access::is_covered_at_boundary(pass.model.accounts(), user, call.op)
    {
        let grants = reasons::describe_grants(pass, user);
        return (
            Property::P14,
            format!("; {user} may {grants}, which covers the range"),
        );
    }
    let property = match (call.is_serializable(), visible) {
        (true, _) => Property::P4,
        (false, true) => Property::P3,
        (false, false) if is_admin(call.op) && last_grant.is_none() => Property::P16,
        (false, false) => Property::P1,
    };
    (property, String::new())
}

/// Classifies a call that was wrongly accepted or rejected for a reason other than permissions. An example is a call
/// that succeeded although one of its preconditions failed. Returns the id of the violated property, such as `P1`, and
/// an explanation.
fn other_wrong_decision(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    decision: ExpectedAndActualDecision,
) -> (Property, ViolationReason) {
    let ExpectedAndActualDecision {
        index,
        expected,
        reported,
        ..
    } = decision;
    let mut should = format!("it should have been {}", describe_decision(expected));
    if let Op::RevokeRole { user, role } = call.op
        && reported == Ok(())
        && let Some(loss) = name_reuse::lost_role(pass, user, role, index)
    {
        return (
            Property::P15,
            reasons::role_lost_by_deletion(pass, user, loss.deleted, loss.recreated),
        );
    }
    // If both the model and the cluster rejected the call, but with different errors, root was still protected. The
    // cluster only made its checks in the wrong order.
    let protects = match (expected, reported) {
        (Ok(()), Err(refusal)) | (Err(refusal), Ok(())) => matches!(
            refusal,
            Refusal::InvalidManagement | Refusal::NoRootUser | Refusal::NoRootRole
        ),
        _ => false,
    };
    if protects && affects_root(call.op) {
        let text =
            format!("{should}: while auth is enabled, user root must exist and have role root");
        return (Property::P16, (text, Vec::new()));
    }
    let property = if call.is_serializable() {
        Property::P4
    } else {
        Property::P1
    };
    let outdating = reasons::outdating_change(pass, call, index)
        .filter(|_| expected == Err(Refusal::OldRevision));
    if let Some(change) = outdating {
        let by = describe::call_with_outcome(pass.evidence.run.call(change.call));
        should += &format!(", because {by} made its JWT old at index {}", change.index);
    }
    (
        property,
        (should, Vec::from_iter(outdating.map(|it| it.call))),
    )
}

/// Whether the member that handled `call` had applied log index `index` before the call was sent.
fn had_applied(pass: &RaftLogReplayState<'_>, call: &ClientCall<'_>, index: u64) -> bool {
    pass.evidence
        .applied_indices
        .of_member(call.member, call.sent)
        >= index
}

fn describe_decision(decision: Result<(), Refusal>) -> String {
    match decision {
        Ok(()) => "allowed".to_owned(),
        Err(refusal) => format!("refused with `{}`", refusal.text()),
    }
}

/// Whether the call is an administrative call. Such a call manages users, roles or the cluster, or turns auth on or
/// off. Login and AuthStatus are not administrative calls, because any caller may send them.
fn is_admin(op: &Op) -> bool {
    !touches_keys(op) && !matches!(op, Op::Login { .. } | Op::AuthStatus {})
}

/// Whether the call could break the following rule: while auth is enabled, the user root must exist and have the role
/// root.
fn affects_root(op: &Op) -> bool {
    match op {
        Op::UserDelete { user } => user == "root",
        Op::RevokeRole { user, role } => user == "root" && role == "root",
        Op::RoleDelete { role } => role == "root",
        Op::AuthEnable {} => true,
        _ => false,
    }
}
