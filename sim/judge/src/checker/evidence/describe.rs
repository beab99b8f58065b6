//! Words for calls and their times, as the verdict's sentence uses them.

use super::run::{Call, Moment, Run};
use crate::record::{Op, Outcome};
use crate::words;

/// What a member did wrong with a call.
#[derive(Clone, Copy)]
pub(crate) enum Mistake {
    Allowed,
    Refused,
    AcceptedToken,
    RejectedToken,
    Outdated,
    Answer,
}

/// `n3 rejected alice's valid token`: the mistake without indexes and numbers, with which a verdict begins.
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

/// The mistake, and then the call that the rest of the sentence is about.
pub(crate) fn wronged(run: &Run<'_>, wronged: &Call<'_>, how: Mistake) -> String {
    format!("{}: {}", mistake(run, wronged, how), call(wronged))
}

/// `call 41 (mallory put /app/x on n2 at 6.120 s)`.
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

/// `call 33 (root change-password alice on n1 at 5.100 s, acknowledged at 5.310 s)`.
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

/// `6.120 s`.
pub(crate) fn time(moment: Moment) -> String {
    words::seconds(moment.at_us)
}
