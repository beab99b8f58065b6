//! Compares the response that a client received with the one that the model expects.

use super::name_reuse;
use crate::facts::gatehouse::describe::ViolationKind;
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::facts::gatehouse::{ClientCall, describe};
use crate::model::Refusal;
use crate::model::reply_comparison::replies_match;
use crate::property::Property;
use crate::record::{Op, Outcome, Reply, words};
use crate::report::findings::PropertyViolation;
use crate::subjects::Subjects;
use std::collections::BTreeSet;

/// Returns a violation if the call's response differs from `expected`. An unknown outcome matches anything.
pub(crate) fn compare(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    index: u64,
    expected: &Result<Reply, Refusal>,
) -> Option<PropertyViolation> {
    let (end, outcome) = call.known_outcome()?;
    let local = call.is_serializable();
    let mut subjects = Subjects::from(vec![call.number]);
    let (property, problem) = match (outcome, expected) {
        (Outcome::Ok(actual), Ok(model_reply)) if replies_match(call.op, actual, model_reply) => {
            return None;
        }
        (Outcome::Ok(actual), Ok(model_reply)) => {
            subjects.keys = disputed_keys(actual, model_reply);
            let problem = format!(
                "returned {}, but at index {index} the model returns {}",
                words::reply(actual),
                words::reply(model_reply)
            );
            match (local, shows_lost_role(pass, call.op, actual, index)) {
                (_, true) => (Property::P15, problem),
                (true, false) => (Property::P4, problem),
                (false, false) => (Property::Lin, problem),
            }
        }
        (Outcome::Ok(_), Err(refusal)) => {
            let why = refusal.text();
            (
                Property::P1,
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
                Property::P1,
                format!("was refused (`{why}`), but took effect at index {index}"),
            )
        }
        (Outcome::Refused { message, .. }, Err(refusal)) => {
            if Refusal::from_message(message) == Some(*refusal) {
                return None;
            }
            let (actual, why) = (message.escape_debug(), refusal.text());
            (
                Property::P1,
                format!(
                    "was refused at index {index} with `{why}`, but returned `{actual}` to the client"
                ),
            )
        }
        (Outcome::Unknown { .. }, _) => return None,
    };
    let headline = describe::headline(pass.evidence.run, call, ViolationKind::WrongResponse);
    let violation =
        PropertyViolation::new(end.event, property, format!("{call} {problem}"), subjects);
    Some(violation.with_headline(headline))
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

/// Returns the keys in which two responses differ, or all their keys if the difference is elsewhere.
fn disputed_keys(actual: &Reply, expected: &Reply) -> Vec<String> {
    fn versions(reply: &Reply) -> BTreeSet<(&str, &str, i64)> {
        let pairs = reply
            .kvs
            .iter()
            .map(|kv| (&*kv.key, &*kv.value, kv.mod_revision));

        let names = reply.names.iter().map(|name| (&**name, "", 0));
        let nested = reply.responses.iter().flat_map(versions);
        pairs.chain(names).chain(nested).collect()
    }
    let (actual, expected) = (versions(actual), versions(expected));
    let disputed = if actual == expected {
        actual
    } else {
        &actual ^ &expected
    };
    let mut keys = Vec::from_iter(disputed.into_iter().map(|(key, ..)| key.to_owned()));
    keys.dedup();
    keys
}
