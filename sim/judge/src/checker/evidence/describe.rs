//! Formats calls and times for violation messages.

use super::run::{Call, Moment, Run};
use crate::record::{Op, Outcome};
use crate::words;

/// The way in which a member mishandled a call. It selects the headline of the violation message.
#[derive(Clone, Copy)]
pub(crate) enum Mistake {
    Allowed,
    Refused,
    AcceptedToken,
    RejectedToken,
    Outdated,
    Answer,
}

/// Formats the headline of a violation, without indices or call numbers: `n3 rejected alice's valid token`.
fn mistake(run: &Run<'_>, call: &Call<'_>, mistake: Mistake) -> String {
    let user = match call.op {
        Op::Login { user, .. } => user,
        _ => run.user_of(call),
    };
    let whose = match user {
        "" => "an anonymous client's".to_owned(),
        user => format!("{}'s", user.escape_debug()),
    };
    let (member, kind) = (
        call.member,
        words::op_name(call.op).trim_end_matches("-with"),
    );
    match mistake {
        Mistake::Allowed => format!("n{member} wrongly allowed {whose} {kind}"),
        Mistake::Refused => format!("n{member} wrongly refused {whose} {kind}"),
        Mistake::AcceptedToken => format!("n{member} accepted {whose} invalid token"),
        Mistake::RejectedToken => format!("n{member} rejected {whose} valid token"),
        Mistake::Outdated => format!("n{member} answered {whose} {kind} from an outdated state"),
        Mistake::Answer => format!("n{member} gave a wrong answer to {whose} {kind}"),
    }
}

/// Formats the start of a violation message: the headline, a colon and the affected call.
pub(crate) fn wronged(run: &Run<'_>, wronged: &Call<'_>, how: Mistake) -> String {
    format!("{}: {}", mistake(run, wronged, how), call(wronged))
}

/// Formats a call: `call 41 (mallory put /app/x on n2 at 6.120 s)`.
pub(crate) fn call(call: &Call<'_>) -> String {
    format!(
        "call {} ({} {} on n{} at {})",
        call.number,
        call.client,
        words::describe_op(call.op),
        call.member,
        time(call.invoked)
    )
}

/// Formats a call with its outcome: `call 33 (root change-password alice on n1 at 5.100 s, acknowledged at 5.310 s)`.
pub(crate) fn call_with_end(ended: &Call<'_>) -> String {
    let end = match ended.returned {
        Some((at, Outcome::Ok(_))) => format!(", acknowledged at {}", time(at)),
        Some((at, Outcome::Refused { .. })) => format!(", refused at {}", time(at)),
        Some((at, Outcome::Unknown { .. })) => format!(", given up at {}", time(at)),
        None => ", never answered".to_owned(),
    };
    let text = call(ended);
    format!("{}{end})", text.trim_end_matches(')'))
}

/// Formats the time of an event: `6.120 s`.
pub(crate) fn time(moment: Moment) -> String {
    words::seconds(moment.at_us)
}
