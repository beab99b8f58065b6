//! Checks the log entries of logins: the password must have been correct at some time during the call (P5).
//!
//! This module also records which version of the user's password each token was issued for. Every later use of the
//! token is checked against that (P6).

use super::step::{ModelDivergence, ReplayResult, report_unknown_decision};
use crate::facts::gatehouse::describe::ViolationKind;
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::facts::gatehouse::reason::AuthChanges;
use crate::facts::gatehouse::{AgreedLogEntry, CallLogIndexBounds, ClientCall, describe};
use crate::model::Refusal;
use crate::property::Property;
use crate::record::Outcome;
use crate::report::findings::{CheckFindings, PropertyViolation};
use crate::subjects::Subjects;

/// A violation that the checker found in a login call. The first value is the id of the violated property, such as
/// `P5`. The second value describes the violation.
type LoginViolation = (Property, String);

/// Checks the log entry of a login and applies it to the model.
pub(super) fn apply_login(
    pass: &mut RaftLogReplayState<'_>,
    findings: &mut CheckFindings,
    entry: &AgreedLogEntry<'_>,
    call: &ClientCall<'_>,
    user: &str,
    password: &str,
) -> ReplayResult {
    let index = entry.applied.index;
    let window = pass.evidence.bounds.of_call(call.number);
    let decision = entry.applied.decision.as_str();
    let enabled = pass.model.accounts().is_enabled();
    let violation = match decision {
        "ok" if !enabled => Some((Property::P5, "issued a token while auth was disabled".to_owned())),
        "ok" if pass.evidence.history.header.signed.is_some() => {
            check_jwt_login(pass, call, index, window, (user, password))
        }
        "ok" if !pass.model.can_issue_token(user) => {
            let most = pass.evidence.token_rules().total_max;
            Some((
                Property::P1,
                format!("issued a token, although the limit of {most} tokens was reached"),
            ))
        }
        "ok" => {
            let model = &mut pass.model;
            let was_correct = model.issue(index, call.number, user, password, window.low);
            (!was_correct).then(|| wrong_password(user, password))
        }
        "again" => check_retry(pass, user, index, window),
        _ => match Refusal::from_message(decision) {
            Some(Refusal::NotEnabled) if !enabled => None,
            Some(Refusal::NotEnabled) => Some((
                Property::P5,
                "was refused as if auth were disabled, but auth was enabled".to_owned(),
            )),
            Some(Refusal::TooManyTokens) if !pass.model.can_issue_token(user) => None,
            Some(Refusal::TooManyTokens) => Some((
                Property::P1,
                "was refused for too many tokens, although the limit was not reached or does not apply".to_owned(),
            )),
            Some(Refusal::AuthFailed) if !enabled => Some((
                Property::P1,
                "was refused for its credentials, but auth was disabled".to_owned(),
            )),
            Some(Refusal::AuthFailed) => {
                check_rejected_password(pass, user, password, index, window)
            }
            _ => return Err(report_unknown_decision(findings, entry, call)),
        },
    };
    if let Some((property, problem)) = violation {
        let kind = match (decision, property) {
            (_, Property::P6 | Property::P17) => ViolationKind::WrongResponse,
            ("ok", _) => ViolationKind::Allowed,
            _ => ViolationKind::Refused,
        };
        let mut subjects = Subjects::from(vec![call.number]);
        let mut sentence = format!("{call} {problem}, at index {index}");
        if property == Property::P5
            && enabled
            && Refusal::from_message(decision) != Some(Refusal::NotEnabled)
        {
            let mut explanation = AuthChanges::until(pass, index).of_password(user, password);
            if entry.is_ok() {
                explanation = explanation.with_use_by(pass, call);
            }
            sentence += &format!(": {}", explanation.add_to(&mut subjects));
        }
        let violation =
            PropertyViolation::new(entry.first_applied.event, property, sentence, subjects);
        findings.record(violation.with_headline(describe::headline(pass.evidence.run, call, kind)));
        return Err(ModelDivergence);
    }
    compare_answer(pass, findings, entry, call);
    Ok(())
}

fn wrong_password(user: &str, password: &str) -> LoginViolation {
    let problem = format!(
        "issued a token for password `{password}`, which was not {user}'s password at any time during the call"
    );
    (Property::P5, problem)
}

/// Checks a login that issued a JWT. The password must be correct. The JWT must also claim exactly the auth revision
/// that the cluster had at the login's log entry (property P6).
///
/// A JWT that claims an older auth revision would be rejected at once. A JWT that claims a newer auth revision would
/// survive auth changes that should invalidate it.
fn check_jwt_login(
    pass: &mut RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    index: u64,
    window: CallLogIndexBounds,
    (user, password): (&str, &str),
) -> Option<LoginViolation> {
    let model = &mut pass.model;
    if !model.issue_jwt(index, call.number, user, password, window.low) {
        return Some(wrong_password(user, password));
    }
    let signed = pass.evidence.run.signed.get(&call.number)?;
    let now = pass.model.accounts().revision();
    if signed.user == *user && signed.revision == now {
        return None;
    }
    let (named, claimed) = (&signed.user, signed.revision);
    let problem = format!(
        "issued a JWT for {named} with auth revision {claimed}, but the auth revision was {now}"
    );
    Some((Property::P6, problem))
}

/// Checks that the member had a valid reason to retry a login. Returns a violation if it had none.
///
/// A retry is valid if one of these changes happened during the call: the user was created, the user was deleted, the
/// user's password changed, or auth was disabled.
fn check_retry(
    pass: &RaftLogReplayState<'_>,
    user: &str,
    index: u64,
    window: CallLogIndexBounds,
) -> Option<LoginViolation> {
    let moved = pass.first_epoch_change(user, window.local_low, index);
    moved.is_none().then(|| {
        let problem =
            format!("was retried, although no auth change had affected {user}'s credentials");
        (Property::P17, problem)
    })
}

/// Checks a login that was rejected because of a wrong password. Returns a violation if the password was in fact
/// correct throughout the call.
fn check_rejected_password(
    pass: &RaftLogReplayState<'_>,
    user: &str,
    password: &str,
    index: u64,
    window: CallLogIndexBounds,
) -> Option<LoginViolation> {
    let was_wrong = !pass.model.accounts().is_password(user, password)
        || pass.first_epoch_change(user, window.low, index).is_some();
    (!was_wrong).then(|| {
        let problem =
            format!("was refused, but `{password}` was {user}'s password throughout the call");
        (Property::P5, problem)
    })
}

fn compare_answer(
    pass: &RaftLogReplayState<'_>,
    findings: &mut CheckFindings,
    entry: &AgreedLogEntry<'_>,
    call: &ClientCall<'_>,
) {
    let Some((end, outcome)) = call.known_outcome() else {
        return;
    };
    let (index, deciding) = (
        entry.applied.index,
        pass.evidence.log.deciding_entry(call.number),
    );
    let is_deciding = deciding.is_some_and(|deciding| deciding.applied.index == index);
    let (property, problem) = match outcome {
        Outcome::Refused { message, .. } if entry.is_ok() => {
            let message = message.escape_debug();
            (
                Property::P1,
                format!("was refused (`{message}`), but its token was issued"),
            )
        }
        Outcome::Ok(_) if is_deciding && !entry.is_ok() => {
            (Property::P5, "returned a token, but was refused".to_owned())
        }
        _ => return,
    };
    let sentence = format!("{} {problem} at index {index}", describe::call(call));
    findings.violation(end.event, property, &sentence, vec![call.number]);
}
