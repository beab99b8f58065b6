//! Checks login entries: the password must have been correct at some time during the call (P5).
//!
//! The validity of the token is checked at each use (P6), against the epochs that are recorded here.

use super::step::{Diverged, Step, strange};
use crate::checker::evidence::describe::Mistake;
use crate::checker::evidence::{Call, Entry, Window, describe};
use crate::checker::findings::Findings;
use crate::checker::pass::Pass;
use crate::model::Refusal;
use crate::record::Outcome;

/// The property that a login violated, and a description of the violation.
type Objection = (&'static str, String);

/// Checks a login's entry and applies it to the model.
pub(super) fn login(
    pass: &mut Pass<'_>,
    findings: &mut Findings,
    entry: &Entry<'_>,
    call: &Call<'_>,
    user: &str,
    password: &str,
) -> Step {
    let index = entry.applied.index;
    let window = pass.evidence.bounds.window(call.number);
    let decision = entry.applied.decision.as_str();
    let enabled = pass.model.accounts().is_enabled();
    let objection = match decision {
        "ok" if !enabled => Some(("P5", "gave a token while auth was off".to_owned())),
        "ok" if pass.evidence.history.header.signed.is_some() => {
            object_to_signed(pass, call, index, window, (user, password))
        }
        "ok" if !pass.model.has_room(user) => {
            let most = pass.evidence.rules().total_max;
            Some((
                "P1",
                format!("gave a token, although there were {most} already"),
            ))
        }
        "ok" => {
            let model = &mut pass.model;
            let was_right = model.issue(index, call.number, user, password, window.low);
            (!was_right).then(|| wrong_password(user, password))
        }
        "again" => object_to_again(pass, user, index, window),
        _ => match Refusal::from_message(decision) {
            Some(Refusal::NotEnabled) if !enabled => None,
            Some(Refusal::NotEnabled) => Some((
                "P5",
                "was refused as if auth were off, but it was on".to_owned(),
            )),
            Some(Refusal::TooManyTokens) if !pass.model.has_room(user) => None,
            Some(Refusal::TooManyTokens) => Some((
                "P1",
                "was refused for too many tokens, although there was room".to_owned(),
            )),
            Some(Refusal::AuthFailed) => object_to_refusal(pass, user, password, index, window),
            _ => return Err(strange(findings, entry, call)),
        },
    };
    if let Some((property, what)) = objection {
        let mistake = match (decision, property) {
            (_, "P6" | "P17") => Mistake::Answer,
            ("ok", _) => Mistake::Allowed,
            _ => Mistake::Refused,
        };
        let sentence = format!(
            "{} {what}, at index {index}",
            describe::wronged(pass.evidence.run, call, mistake)
        );
        findings.violation(entry.seen.event, property, &sentence, vec![call.number]);
        return Err(Diverged);
    }
    compare_answer(findings, entry, call);
    Ok(())
}

fn wrong_password(user: &str, password: &str) -> Objection {
    let what = format!(
        "gave a token for password `{password}`, which was not {user}'s at any moment of the call"
    );
    ("P5", what)
}

/// Checks a login that issued a JWT. The password must be correct, and the JWT must claim the auth revision of the
/// login's entry (P6). An older revision would be rejected at once, and a later one would survive changes that should
/// invalidate it.
fn object_to_signed(
    pass: &mut Pass<'_>,
    call: &Call<'_>,
    index: u64,
    window: Window,
    (user, password): (&str, &str),
) -> Option<Objection> {
    let model = &mut pass.model;
    if !model.sign(index, call.number, user, password, window.low) {
        return Some(wrong_password(user, password));
    }
    let signed = pass.evidence.run.signed.get(&call.number)?;
    let now = pass.model.accounts().revision();
    if signed.user == *user && signed.revision == now {
        return None;
    }
    let (named, claimed) = (&signed.user, signed.revision);
    let what = format!(
        "gave a token that names {named} and claims auth revision {claimed}, where the auth revision was {now}"
    );
    Some(("P6", what))
}

/// Checks that a login was retried only because its user's epoch changed.
fn object_to_again(pass: &Pass<'_>, user: &str, index: u64, window: Window) -> Option<Objection> {
    let moved = pass.epoch_moved(user, window.local_low, index);
    moved.is_none().then(|| {
        let what = format!("had to start over, although {user}'s epoch had not moved");
        ("P17", what)
    })
}

/// Checks that a rejected password was wrong at some time during the call.
fn object_to_refusal(
    pass: &Pass<'_>,
    user: &str,
    password: &str,
    index: u64,
    window: Window,
) -> Option<Objection> {
    let was_wrong = !pass.model.accounts().is_password(user, password)
        || pass.epoch_moved(user, window.low, index).is_some();
    (!was_wrong).then(|| {
        let what = format!("was refused, although `{password}` was {user}'s password all the time");
        ("P5", what)
    })
}

fn compare_answer(findings: &mut Findings, entry: &Entry<'_>, call: &Call<'_>) {
    let Some((end, Outcome::Refused { message, .. })) = call.answer() else {
        return;
    };
    if !entry.is_ok() {
        return;
    }
    let sentence = format!(
        "{} was refused (`{}`), although it has a token since index {}",
        describe::call(call),
        message.escape_debug(),
        entry.applied.index
    );
    findings.violation(end.event, "P1", &sentence, vec![call.number]);
}
