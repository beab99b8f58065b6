//! Compares the response that a client received with the one that the model expects.

use super::names;
use crate::checker::evidence::describe::Mistake;
use crate::checker::evidence::{Call, describe};
use crate::checker::findings::Accusation;
use crate::checker::pass::Pass;
use crate::model::Refusal;
use crate::record::{Op, Outcome, Reply};
use crate::sameness::is_same;
use crate::words;

/// Returns a violation if the call's response differs from `expected`. An unknown outcome matches anything.
pub(crate) fn compare(
    pass: &Pass<'_>,
    call: &Call<'_>,
    index: u64,
    expected: &Result<Reply, Refusal>,
) -> Option<Accusation> {
    let (end, outcome) = call.answer()?;
    let local = call.is_serializable();
    let (property, what) = match (outcome, expected) {
        (Outcome::Ok(told), Ok(right)) if is_same(call.op, told, right) => return None,
        (Outcome::Ok(told), Ok(right)) => {
            let what = format!(
                "was answered with {}; at index {index} that is {}",
                words::reply(told),
                words::reply(right)
            );
            match (local, shows_lost_role(pass, call.op, told, index)) {
                (_, true) => ("P15", what),
                (true, false) => ("P4", what),
                (false, false) => ("LIN", what),
            }
        }
        (Outcome::Ok(_), Err(refusal)) => {
            let why = refusal.text();
            (
                "P1",
                format!("was told that it is done, but was refused at index {index} (`{why}`)"),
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
            let (told, why) = (message.escape_debug(), refusal.text());
            (
                "P1",
                format!("was refused at index {index} with `{why}`, but was told `{told}`"),
            )
        }
        (Outcome::Unknown { .. }, _) => return None,
    };
    let sentence = format!(
        "{} {what}",
        describe::wronged(pass.evidence.run, call, Mistake::Answer)
    );
    Some(Accusation {
        event: end.event,
        property,
        sentence,
        calls: vec![call.number],
    })
}

/// Whether a UserGet response lists a role that the user lost when the user or the role was deleted.
fn shows_lost_role(pass: &Pass<'_>, op: &Op, told: &Reply, index: u64) -> bool {
    let Op::UserGet { user } = op else {
        return false;
    };
    let right = pass.model.accounts().roles_of(user);
    let mut surplus = told.names.iter().filter(|role| !right.contains(role));
    surplus.any(|role| names::lost(pass, user, role, index).is_some())
}

/// Whether the call's response or error equals `expected`. An unknown outcome matches anything.
pub(crate) fn fits(call: &Call<'_>, expected: &Result<Reply, Refusal>) -> bool {
    match (call.answer().map(|(_, outcome)| outcome), expected) {
        (Some(Outcome::Ok(told)), Ok(right)) => is_same(call.op, told, right),
        (Some(Outcome::Refused { message, .. }), Err(refusal)) => {
            Refusal::from_message(message) == Some(*refusal)
        }
        (Some(_), _) => false,
        (None, _) => true,
    }
}
