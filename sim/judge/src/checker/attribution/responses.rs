//! Compares the response that a client received with the one that the model expects.

use super::name_reuse;
use crate::checker::evidence::describe::ViolationKind;
use crate::checker::evidence::{ClientCall, describe};
use crate::checker::findings::PropertyViolation;
use crate::checker::pass::RaftLogReplayState;
use crate::model::Refusal;
use crate::record::{Op, Outcome, Reply};
use crate::reply_comparison::replies_match;
use crate::words;

/// Returns a violation if the call's response differs from `expected`. An unknown outcome matches anything.
pub(crate) fn compare(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    index: u64,
    expected: &Result<Reply, Refusal>,
) -> Option<PropertyViolation> {
    let (end, outcome) = call.known_outcome()?;
    let local = call.is_serializable();
    let (property, problem) = match (outcome, expected) {
        (Outcome::Ok(actual), Ok(model_reply)) if replies_match(call.op, actual, model_reply) => {
            return None;
        }
        (Outcome::Ok(actual), Ok(model_reply)) => {
            let problem = format!(
                "returned {}, but at index {index} the model returns {}",
                words::reply(actual),
                words::reply(model_reply)
            );
            match (local, shows_lost_role(pass, call.op, actual, index)) {
                (_, true) => ("P15", problem),
                (true, false) => ("P4", problem),
                (false, false) => ("LIN", problem),
            }
        }
        (Outcome::Ok(_), Err(refusal)) => {
            let why = refusal.text();
            (
                "P1",
                format!("returned success, but was refused at index {index} (`{why}`)"),
            )
        }
        (Outcome::Refused { message, .. }, Ok(_))
            if Refusal::from_message(message).is_some_and(Refusal::is_about_leadership) =>
        {
            return None;
        }
        (Outcome::Refused { message, .. }, Ok(_)) => {
            let why = message.escape_debug();
            (
                "P1",
                format!("was refused (`{why}`), but took effect at index {index}"),
            )
        }
        (Outcome::Refused { message, .. }, Err(refusal)) => {
            if Refusal::from_message(message) == Some(*refusal) {
                return None;
            }
            let (actual, why) = (message.escape_debug(), refusal.text());
            (
                "P1",
                format!(
                    "was refused at index {index} with `{why}`, but returned `{actual}` to the client"
                ),
            )
        }
        (Outcome::Unknown { .. }, _) => return None,
    };
    let sentence = format!(
        "{} {problem}",
        describe::headline_with_call(pass.evidence.run, call, ViolationKind::WrongResponse)
    );
    Some(PropertyViolation {
        event: end.event,
        property,
        sentence,
        calls: vec![call.number],
    })
}

/// Whether the UserGet response `actual` lists a role that the user should no longer have, because either the user or
/// the role was deleted earlier.
fn shows_lost_role(pass: &RaftLogReplayState<'_>, op: &Op, actual: &Reply, index: u64) -> bool {
    let Op::UserGet { user } = op else {
        return false;
    };
    let expected_roles = pass.model.accounts().roles_of(user);
    let mut surplus = actual
        .names
        .iter()
        .filter(|role| !expected_roles.contains(role));
    surplus.any(|role| name_reuse::lost_role(pass, user, role, index).is_some())
}

/// Whether the call's response or error equals `expected`. An unknown outcome matches anything.
pub(crate) fn matches_expected(call: &ClientCall<'_>, expected: &Result<Reply, Refusal>) -> bool {
    match (call.known_outcome().map(|(_, outcome)| outcome), expected) {
        (Some(Outcome::Ok(actual)), Ok(model_reply)) => replies_match(call.op, actual, model_reply),
        (Some(Outcome::Refused { message, .. }), Err(refusal)) => {
            Refusal::from_message(message) == Some(*refusal)
        }
        (Some(_), _) => false,
        (None, _) => true,
    }
}
