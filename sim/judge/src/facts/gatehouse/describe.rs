//! Formats calls and times for violation messages.

use super::run::{ClientCall, ClientCallTable};
use crate::facts::timeline::HistoryEventNumberAndTime;
use crate::record::{Op, words};

/// The way in which a member mishandled a call. It determines the headline.
#[derive(Clone, Copy)]
pub(crate) enum ViolationKind {
    Allowed,
    Refused,
    AcceptedToken,
    RejectedToken,
    OutdatedState,
    WrongResponse,
    LeakedEvent,
    WrongEvent,
    MissedEvent,
    StayedOpen,
    Cancelled,
}

/// Formats the headline of a violation, such as `n3 rejected alice's valid token`. It contains no
/// log indices or call numbers.
pub(crate) fn headline(
    run: &ClientCallTable<'_>,
    call: &ClientCall<'_>,
    violation_kind: ViolationKind,
) -> String {
    let user = match call.op {
        Op::Login { user, .. } => user,
        _ => run.user_of(call),
    };
    let possessive = match user {
        "" => "an anonymous client's".to_owned(),
        user => format!("{}'s", user.escape_debug()),
    };
    let (member, kind) = (call.member, words::op_name(call.op));
    match violation_kind {
        ViolationKind::Allowed => format!("n{member} wrongly allowed {possessive} {kind}"),
        ViolationKind::Refused => format!("n{member} wrongly refused {possessive} {kind}"),
        ViolationKind::AcceptedToken => format!("n{member} accepted {possessive} invalid token"),
        ViolationKind::RejectedToken => format!("n{member} rejected {possessive} valid token"),
        ViolationKind::OutdatedState => {
            format!("n{member} answered {possessive} {kind} from an outdated state")
        }
        ViolationKind::WrongResponse => {
            format!("n{member} gave a wrong answer to {possessive} {kind}")
        }
        ViolationKind::LeakedEvent => format!(
            "n{member} delivered an event to {possessive} {kind} after its access had ended"
        ),
        ViolationKind::WrongEvent => {
            format!("n{member} delivered a wrong event to {possessive} {kind}")
        }
        ViolationKind::MissedEvent => {
            format!("n{member} did not deliver an event to {possessive} {kind}")
        }
        ViolationKind::StayedOpen => {
            format!("n{member} kept {possessive} {kind} open after its access had ended")
        }
        ViolationKind::Cancelled => format!("n{member} wrongly cancelled {possessive} {kind}"),
    }
}

/// Formats a call: `call 41 (mallory put /app/x on n2 at 6.120 s)`.
pub(crate) fn call(call: &ClientCall<'_>) -> String {
    call.to_string()
}

/// Formats a call with its outcome: `call 33 (root change-password alice on n1 at 5.100 s, acknowledged at 5.310 s)`.
pub(crate) fn call_with_outcome(ended: &ClientCall<'_>) -> String {
    format!(
        "call {} ({}{})",
        ended.number,
        ended.request(),
        ended.ending()
    )
}

/// Formats a change that took effect at a log index: `the revoke-role in call 33 (…) at index 12`.
pub(crate) fn change(change: &ClientCall<'_>, index: u64) -> String {
    format!(
        "the {} in {} at index {index}",
        words::op_name(change.op),
        call_with_outcome(change)
    )
}

/// Formats the time of an event: `6.120 s`.
pub(crate) fn time(moment: HistoryEventNumberAndTime) -> String {
    words::seconds(moment.at_us)
}
