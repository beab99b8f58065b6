//! Determines which property a wrong decision violates.
//!
//! [`because`] describes the change that granted or revoked a permission or token, [`needs`] detects errors at range
//! boundaries (P14), [`names`] detects reused names (P15), and [`answers`] compares responses.

pub(crate) mod answers;
mod because;
pub(crate) mod disclosure;
pub(crate) mod names;
mod needs;

use super::evidence::{Call, Moment, describe};
use super::findings::Accusation;
use super::pass::Pass;
use crate::checker::evidence::describe::Mistake;
use crate::model::Refusal;
use crate::record::{Op, Outcome};
use because::Because;

/// The decision that the cluster reported for a call, and the one that the model expects.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Verdicted {
    /// Index of the call's log entry, or of the view that served it.
    pub(crate) index: u64,
    /// Whether the call was decided in a view and not at a log entry.
    pub(crate) from_view: bool,
    pub(crate) expected: Result<(), Refusal>,
    pub(crate) reported: Result<(), Refusal>,
}

/// Builds the violation for a wrong decision. `shown` is the event that reveals it.
pub(crate) fn decision(
    pass: &Pass<'_>,
    call: &Call<'_>,
    shown: Moment,
    decision: Verdicted,
) -> Accusation {
    let Verdicted {
        index,
        from_view,
        expected,
        reported,
    } = decision;
    let (property, (because, calls)) = match (reported, expected) {
        (Err(Refusal::OldRevision), _) => ("P18", because::not_old(pass, call, index)),
        (Ok(()), Err(Refusal::InvalidToken)) => ("P6", because::dead_token(pass, call, index)),
        (Ok(()), Err(Refusal::PermissionDenied | Refusal::UserEmpty)) => {
            wrongly_allowed(pass, call, decision)
        }
        (Err(Refusal::InvalidToken), Ok(())) => {
            let because = match call.token {
                Some(login) => (format!("the token of login {login} was good"), vec![login]),
                None => ("no token was presented".to_owned(), Vec::new()),
            };
            ("P7", because)
        }
        (Err(refusal @ (Refusal::PermissionDenied | Refusal::UserEmpty)), Ok(())) => {
            wrongly_refused(pass, call, index, refusal)
        }
        _ => wrong_otherwise(pass, call, decision),
    };
    let place = if from_view {
        "from the state at index"
    } else {
        "at index"
    };
    let mistake = match (reported, expected) {
        (Ok(()), Err(Refusal::InvalidToken)) => Mistake::AcceptedToken,
        (Ok(()), _) => Mistake::Allowed,
        (Err(Refusal::InvalidToken), Ok(())) if call.token.is_some() => Mistake::RejectedToken,
        (Err(_), Ok(())) => Mistake::Refused,
        (Err(_), Err(_)) => Mistake::Answer,
    };
    let was = words(reported);
    let sentence = format!(
        "{} was {was} {place} {index}, but {because}",
        describe::wronged(pass.evidence.run, call, mistake)
    );
    Accusation {
        event: shown.event,
        property,
        sentence,
        calls: std::iter::once(call.number).chain(calls).collect(),
    }
}

/// Builds the violation for a read that was ordered before a call that it should have seen.
///
/// `here` is the expected decision at the lowest index that the read should have seen, or `None` if the replay did not
/// reach that index.
pub(crate) fn late(
    pass: &Pass<'_>,
    call: &Call<'_>,
    here: Option<Result<(), Refusal>>,
) -> Option<Accusation> {
    let late = pass.evidence.bounds.late_reads.get(&call.number)?;
    let (end, outcome) = call.answer()?;
    let low = pass.evidence.bounds.window(call.number).low;
    let allowed = matches!(outcome, Outcome::Ok(_));
    let denied = matches!(outcome, Outcome::Refused { message, .. }
        if Refusal::from_message(message) == Some(Refusal::PermissionDenied));
    let user = pass.evidence.run.user_of(call);
    let (property, (because, calls)) = match here {
        Some(Err(Refusal::InvalidToken)) if allowed => ("P6", because::dead_token(pass, call, low)),
        Some(Err(Refusal::PermissionDenied | Refusal::UserEmpty)) if allowed => {
            let taken = pass.turn(call, low);
            ("P2", because::no_right(pass, user, taken))
        }
        Some(Ok(())) if denied => {
            let given = pass.turn(call, low);
            ("P3", because::a_right(pass, user, given))
        }
        _ => {
            let unseen = describe::call_with_end(pass.evidence.run.call(late.unseen));
            let because = format!("{unseen} stands at index {low}");
            ("LIN", (because, vec![late.unseen]))
        }
    };
    let was = if allowed { "answered" } else { "refused" };
    let sentence = format!(
        "{} was {was} from the state at index {}, but {because}",
        describe::wronged(pass.evidence.run, call, Mistake::Outdated),
        late.index
    );
    Some(Accusation {
        event: end.event,
        property,
        sentence,
        calls: std::iter::once(call.number).chain(calls).collect(),
    })
}

/// Returns the property and the reason for a call that was allowed without permission.
fn wrongly_allowed(
    pass: &Pass<'_>,
    call: &Call<'_>,
    decision: Verdicted,
) -> (&'static str, Because) {
    let Verdicted {
        index, from_view, ..
    } = decision;
    let low = pass.evidence.bounds.window(call.number).low;
    let user = pass.evidence.run.user_of(call);
    let accounts = pass.model.accounts();
    let op = &*pass.model.keys().in_full(call.op);
    if let Some(loss) = names::reused(pass, user, op, index) {
        let because = because::lost_with_name(pass, user, loss.deleted, loss.again);
        return ("P15", because);
    }
    let taken = pass.turn(call, index);
    // If enabling auth removed a user's access, the user never had a grant for it.
    let was_granted = taken.is_some_and(|taken| {
        let op = pass.evidence.run.call(taken.call).op;
        user.is_empty() || !matches!(op, Op::AuthEnable {})
    });
    let was_known = taken.is_none_or(|taken| had_applied(pass, call, taken.index));
    if !was_granted && was_known && needs::lacks_at_an_edge(accounts, user, op) {
        let grants = because::grants_in_words(pass, user);
        let text = format!("{user} may only {grants}, which does not cover that");
        return ("P14", (text, taken.map(|t| t.call).into_iter().collect()));
    }
    let is_before = taken.is_none_or(|taken| taken.index <= low);
    let lacking = needs::lacking(accounts, user, op);
    let discloses = lacking.iter().any(|need| !need.to_write);
    let property = match (call.is_serializable(), was_granted && is_before) {
        (true, _) if matches!(call.op, Op::Watch { .. } | Op::WatchWith { .. }) => "P13",
        (true, _) => "P4",
        (false, true) => "P2",
        (false, false) if is_admin(call.op) && !was_granted && is_before => "P16",
        (false, false) if discloses || (from_view && is_admin(call.op)) => "P12",
        (false, false) => "P1",
    };
    (property, because::no_right(pass, user, taken))
}

/// Returns the property and the reason for a call that was denied although the caller had permission.
fn wrongly_refused(
    pass: &Pass<'_>,
    call: &Call<'_>,
    index: u64,
    refusal: Refusal,
) -> (&'static str, Because) {
    let low = pass.evidence.bounds.window(call.number).low;
    let user = pass.evidence.run.user_of(call);
    let given = pass.turn(call, index);
    let visible = given.is_some_and(|given| given.index <= low);
    // If the member had not applied the grant yet, the cause may be lag and not a range error.
    let was_known = given.is_none_or(|given| had_applied(pass, call, given.index));
    if refusal == Refusal::PermissionDenied
        && was_known
        && !pass.model.accounts().is_admin(user)
        && needs::is_covered_at_an_edge(pass.model.accounts(), user, call.op)
    {
        let grants = because::grants_in_words(pass, user);
        let text = format!("{user} may {grants}, which covers that");
        return ("P14", (text, given.map(|g| g.call).into_iter().collect()));
    }
    let property = match (call.is_serializable(), visible) {
        (true, _) => "P4",
        (false, true) => "P3",
        (false, false) if is_admin(call.op) && given.is_none() => "P16",
        (false, false) => "P1",
    };
    (property, because::a_right(pass, user, given))
}

/// Returns the property and the reason for a wrong decision that concerns the request and not the caller's access.
fn wrong_otherwise(
    pass: &Pass<'_>,
    call: &Call<'_>,
    decision: Verdicted,
) -> (&'static str, Because) {
    let Verdicted {
        index,
        expected,
        reported,
        ..
    } = decision;
    let should = format!("it should have been {}", words(expected));
    if let Op::RevokeRole { user, role } = call.op
        && reported == Ok(())
        && let Some(loss) = names::lost(pass, user, role, index)
    {
        return (
            "P15",
            because::lost_with_name(pass, user, loss.deleted, loss.again),
        );
    }
    // Two different errors indicate a wrong order of checks, not a failure to protect root.
    let protects = match (expected, reported) {
        (Ok(()), Err(refusal)) | (Err(refusal), Ok(())) => matches!(
            refusal,
            Refusal::InvalidManagement | Refusal::NoRootUser | Refusal::NoRootRole
        ),
        _ => false,
    };
    if protects && keeps_root(call.op) {
        let text = format!("{should}: while auth is on, root must be there and be root");
        return ("P16", (text, Vec::new()));
    }
    let property = if call.is_serializable() { "P4" } else { "P1" };
    (property, (should, Vec::new()))
}

/// Whether the call's member had applied `index` before the call was sent.
fn had_applied(pass: &Pass<'_>, call: &Call<'_>, index: u64) -> bool {
    pass.evidence
        .reach
        .of_member(call.member, call.invoked.event)
        >= index
}

fn words(decision: Result<(), Refusal>) -> String {
    match decision {
        Ok(()) => "allowed".to_owned(),
        Err(refusal) => format!("refused with `{}`", refusal.text()),
    }
}

/// Whether the call administers users, roles, the auth setting or the cluster. Login and AuthStatus are open to every
/// caller.
fn is_admin(op: &Op) -> bool {
    !matches!(
        op,
        Op::Put { .. }
            | Op::PutWith { .. }
            | Op::Get { .. }
            | Op::GetWith { .. }
            | Op::Delete { .. }
            | Op::Txn { .. }
            | Op::LeaseGrant { .. }
            | Op::LeaseRevoke { .. }
            | Op::LeaseKeepAlive { .. }
            | Op::LeaseTimeToLive { .. }
            | Op::Leases {}
            | Op::Lock { .. }
            | Op::Unlock { .. }
            | Op::Campaign { .. }
            | Op::Proclaim { .. }
            | Op::Resign { .. }
            | Op::Leader { .. }
            | Op::Observe { .. }
            | Op::Watch { .. }
            | Op::WatchWith { .. }
            | Op::Login { .. }
            | Op::AuthStatus {}
    )
}

/// Whether the call is subject to the rule that user root exists and has role root while auth is enabled.
fn keeps_root(op: &Op) -> bool {
    match op {
        Op::UserDelete { user } => user == "root",
        Op::RevokeRole { user, role } => user == "root" && role == "root",
        Op::RoleDelete { role } => role == "root",
        Op::AuthEnable {} => true,
        _ => false,
    }
}
