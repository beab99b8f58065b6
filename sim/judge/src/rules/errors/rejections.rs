//! Checks rejected calls for which the log index of the rejection is unknown or cannot be trusted.
//!
//! The error must be correct in at least one state that the call may have seen, that is, at some log index within the
//! call's real-time bounds. A restart, a lagging member or a snapshot installation does not excuse a wrong error.

use crate::facts::gatehouse::describe::ViolationKind;
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::facts::gatehouse::reason::{self, AuthChanges};
use crate::facts::gatehouse::{ClientCall, GatehouseFacts, describe};
use crate::model::inconclusive_errors::is_inconclusive;
use crate::model::{Refusal, may_have_defect, why_unexplained};
use crate::property::Property;
use crate::record::{IssuedJwt, Op, Outcome};
use crate::report::coverage::Rule;
use crate::report::findings::{CheckFindings, PropertyViolation};
use crate::rules::replay_rule::ReplayRule;
use crate::rules::tokens::ignored_tokens::may_ignore_token;
use crate::rules::tokens::{jwt_expiry, key_rotation};
use crate::subjects::Subjects;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// Checks the errors of rejected calls for which the checker does not know the log index of the rejection. Either the
/// member recorded no index, or the recorded index cannot be trusted. Each error must be correct in at least one state
/// that the call may have seen.
#[derive(Default)]
pub(crate) struct RejectedCallChecker {
    refusals: BTreeMap<u64, Refusal>,
    /// Call numbers of the rejected calls. The map's key is the lowest log index whose state the call may have seen.
    by_first_index: BTreeMap<u64, Vec<u64>>,
    /// Call numbers of the rejected calls. The map's key is the highest log index whose state the call may have seen.
    by_last_index: BTreeMap<u64, Vec<u64>>,
    /// The rejected calls that still lack a state in which their error is correct, by call number.
    ///
    /// A call is added when the log replay reaches the first state that the call may have seen. It is removed once a
    /// state justifies its error, or after the last state that it may have seen.
    unjustified: BTreeMap<u64, Refusal>,
    /// The reference model's `(number of auth changes, number of invalidated tokens)` when the errors of the calls in
    /// `unjustified` were last checked. Most errors need another check only after one of these numbers has changed.
    last_checked: (u64, u64),
}

impl RejectedCallChecker {
    /// Creates the checker, and collects the history's rejected calls. If a call failed with an error message that the
    /// reference model does not know, the function reports to `findings` that the call cannot be checked.
    pub(crate) fn of(
        evidence: &GatehouseFacts<'_>,
        findings: &mut CheckFindings,
    ) -> RejectedCallChecker {
        let mut checker = RejectedCallChecker::default();
        for call in evidence.run.calls.values() {
            let Some((end, Outcome::Refused { code, message })) = call.known_outcome() else {
                continue;
            };
            if evidence.log.deciding_entry(call.number).is_some()
                || !findings
                    .coverage
                    .count(Rule::Rejection, !is_inconclusive(call.op, code, message))
            {
                continue;
            }
            if may_have_defect(call.op, message) == Some(false) {
                let sentence = format!(
                    "{} was refused with `{message}`, {}",
                    describe::call(call),
                    why_unexplained(call.op, message)
                );
                findings.violation(end.event, Property::P28, &sentence, vec![call.number]);
                continue;
            }
            let Some(refusal) = Refusal::from_message(message) else {
                let sentence = format!(
                    "{} was refused with `{}`, which the model does not know",
                    describe::call(call),
                    message.escape_debug()
                );
                findings.undecided(end.event, sentence, vec![call.number]);
                continue;
            };
            let is_login = matches!(call.op, Op::Login { .. });
            if refusal == Refusal::InvalidToken
                && (jwt_expiry::may_be_expired(evidence, call) && !outlives_expiry(evidence, call)
                    || key_rotation::may_be_untrusted(evidence, call))
            {
                continue;
            }
            if refusal == Refusal::OldRevision && !call.has_jwt {
                let sentence = format!(
                    "{} was refused with `{}`, an error that is correct only for a call with a JWT",
                    describe::call(call),
                    refusal.text()
                );
                findings.violation(end.event, Property::P18, &sentence, vec![call.number]);
                continue;
            }
            let trusts_view = refusal != Refusal::InvalidToken;
            if call.served.is_some() && trusts_view && !is_login {
                continue; // `ReadResponseChecker` checks the error at the reported log index.
            }
            let window = evidence.bounds.of_call(call.number);
            // A serializable read may be answered from a stale state. An invalid-token error is the exception: a member
            // must not reject a valid token because it lags.
            let low = if call.is_serializable() && trusts_view {
                window.local_low.max(window.floor)
            } else {
                window.low
            };
            checker.refusals.insert(call.number, refusal);
            checker
                .by_first_index
                .entry(low)
                .or_default()
                .push(call.number);
            checker
                .by_last_index
                .entry(window.high.max(low))
                .or_default()
                .push(call.number);
        }
        checker
    }
}

impl ReplayRule for RejectedCallChecker {
    /// Checks the errors of rejected calls against one state of the reference model. `indices` is the range of log
    /// indices that have this state, and `pass.model` must hold this state.
    ///
    /// A call's error must be correct in at least one of the states that the call may have seen. If this state is the
    /// last of them and the error was correct in none, the method reports a violation.
    fn visit_state(
        &mut self,
        pass: &RaftLogReplayState<'_>,
        indices: RangeInclusive<u64>,
        findings: &mut CheckFindings,
    ) {
        let generation = pass.model.accounts().generation();
        let mut to_try: BTreeSet<u64> = BTreeSet::new();
        for call in self
            .by_first_index
            .range(indices.clone())
            .flat_map(|(_, calls)| calls)
        {
            let refusal = self.refusals[call];
            self.unjustified.insert(*call, refusal);
            to_try.insert(*call);
        }
        // An error that was wrong in the previous state can become correct only through an auth change or the
        // invalidation of a token.
        let now = (generation, pass.model.invalidated_tokens());
        if now != self.last_checked {
            self.last_checked = now;
            to_try.extend(self.unjustified.keys());
        }
        // Lock and election calls are tried in every state. They can fail for the same reasons as a write, such as an
        // expired lease.
        let writes = |call: &&u64| pass.evidence.run.call(**call).op.place().is_some();
        to_try.extend(self.unjustified.keys().filter(writes));
        for call in to_try {
            if is_justified(pass, pass.evidence.run.call(call), self.unjustified[&call]) {
                self.unjustified.remove(&call);
            }
        }
        for call in self
            .by_last_index
            .range(indices)
            .flat_map(|(_, calls)| calls)
        {
            if let Some(refusal) = self.unjustified.remove(call) {
                report(pass, pass.evidence.run.call(*call), refusal, findings);
            }
        }
    }
}

/// Whether `refusal` is a correct error for `call` in the current model state.
fn is_justified(pass: &RaftLogReplayState<'_>, call: &ClientCall<'_>, refusal: Refusal) -> bool {
    let model = &pass.model;
    if let Op::Login { user, password } = call.op {
        return match refusal {
            // This error is returned only if the password is correct.
            Refusal::VerifyOnly => {
                let signed = pass.evidence.history.header.signed.as_ref();
                signed.is_some_and(|signed| signed.verify_only.contains(&call.member))
                    && model.accounts().is_password(user, password)
            }
            _ => model.accounts().login_error(user, password) == Some(refusal),
        };
    }
    match refusal {
        Refusal::InvalidToken if outlives_expiry(pass.evidence, call) => {
            model.authorise(call.caller().waiting(), call.op) == Err(refusal)
        }
        // The token has been invalidated, which is permanent, or was never issued.
        Refusal::InvalidToken => call.token.is_some_and(|login| !model.is_token_valid(login)),
        // A call that waits for a lock loses its permission when its user is deleted. The error is not an invalid-token
        // error, because only a new call has its token checked.
        Refusal::PermissionDenied if call.op.place().is_some() && is_user_deleted(pass, call) => {
            true
        }
        // A member ignores a token while auth is disabled, so the call waits as an anonymous call. It fails with this
        // error once auth is enabled.
        Refusal::UserEmpty if call.op.place().is_some() && may_wait_anonymously(pass, call) => {
            model.accounts().is_enabled()
        }
        refusal => {
            let refuses = |caller| model.decide(caller, call.op) == Err(refusal);
            refuses(call.caller()) || call.op.place().is_some() && refuses(call.caller().waiting())
        }
    }
}

/// Whether `call` has joined the queue of a lock or election with a token from a login. `docs/auth.md`: "a running call whose
/// token expires" continues.
fn outlives_expiry(evidence: &GatehouseFacts<'_>, call: &ClientCall<'_>) -> bool {
    let token = call.token.and_then(|it| evidence.run.signed.get(&it));
    // Without a lease, the first entry only grants one.
    matches!(call.op, Op::Lock { lease, .. } | Op::Campaign { lease, .. } if *lease != 0)
        && token.is_none_or(|it| it.revision != IssuedJwt::NO_REVISION)
        && (evidence.first_step_entry(call))
            .is_some_and(|entry| entry.is_ok() && !entry.applied.user.is_empty())
}

/// Whether the member may have ignored the token of `call`. A JWT that claims a future auth revision is ignored while
/// auth is disabled, and can become valid while the call waits.
fn may_wait_anonymously(pass: &RaftLogReplayState<'_>, call: &ClientCall<'_>) -> bool {
    let oldest_index = pass.evidence.bounds.of_call(call.number).local_low;
    call.token.is_some_and(|login| {
        !pass.model.is_token_valid(login)
            || call.has_jwt
                && pass.last_auth_disabled >= oldest_index
                && may_ignore_token(pass, call, login, 0)
    })
}

/// Whether the user named by the call's credential does not exist.
fn is_user_deleted(pass: &RaftLogReplayState<'_>, call: &ClientCall<'_>) -> bool {
    let user = pass.evidence.run.user_of(call);
    !user.is_empty() && pass.model.accounts().user(user).is_none()
}

/// Builds the part of a violation message which says that a rejected token was valid. `login` is the call number of the
/// login that issued the token.
///
/// Usually the member was lagging and did not wait until it had applied the login's log entry. In that case the text
/// also gives the member's applied index.
fn describe_valid_token(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    login: u64,
    subjects: &mut Subjects,
) -> String {
    let valid =
        reason::of_valid_token(pass, call).map_or_else(String::new, |it| it.add_to(subjects));
    let Some((token, (end, _))) = pass.model.token(login).zip(call.returned()) else {
        return valid;
    };
    let applied = pass
        .evidence
        .applied_indices
        .of_member(call.member, end.event);
    let seen = call.served.map_or(applied, |served| served.index);
    if seen >= token.index {
        return valid;
    }
    let (member, issued) = (call.member, token.index);
    subjects.indexes.push(issued);
    format!(
        "{valid}: n{member} served the state at index {seen}, and the token was issued at index {issued}"
    )
}

fn report(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    refusal: Refusal,
    findings: &mut CheckFindings,
) {
    let Some((end, _)) = call.known_outcome() else {
        return;
    };
    let kind = match refusal {
        Refusal::InvalidToken if call.token.is_some() => ViolationKind::RejectedToken,
        _ => ViolationKind::Refused,
    };
    let text = describe::call(call);
    let mut subjects = Subjects::from(vec![call.number]);
    // The replay is at the last state that the call may have seen.
    let changes = || AuthChanges::until(pass, u64::MAX);
    let (property, sentence) = match (call.op, refusal) {
        (Op::Login { user, password }, Refusal::AuthFailed)
            if pass.model.accounts().login_error(user, password).is_none() =>
        {
            let reason = changes().of_password(user, password).add_to(&mut subjects);
            (Property::P5, format!("{text} was refused, but {reason}"))
        }
        (Op::Login { .. }, Refusal::NotEnabled) => (
            Property::P5,
            format!(
                "{text} was refused as if auth were disabled, but auth was enabled throughout the call"
            ),
        ),
        (Op::Login { .. }, _) if !pass.model.accounts().is_enabled() => {
            let reason = changes().why_allowed(call).add_to(&mut subjects);
            (
                Property::P5,
                format!("{text} was refused with `{}`, but {reason}", refusal.text()),
            )
        }
        (_, Refusal::InvalidToken) => {
            let token = match call.token {
                Some(_) if outlives_expiry(pass.evidence, call) => {
                    "it was already waiting, and its token was not revoked".to_owned()
                }
                Some(login) => describe_valid_token(pass, call, login, &mut subjects),
                None => "no token was presented".to_owned(),
            };
            (
                Property::P7,
                format!("{text} was refused with `invalid auth token`, but {token}"),
            )
        }
        (op, Refusal::PermissionDenied)
            if pass
                .model
                .authorise(call.caller(), &op.place().unwrap_or(op.clone()))
                .is_ok() =>
        {
            let reason = changes().why_allowed(call).add_to(&mut subjects);
            (
                Property::P3,
                format!("{text} was refused with `{}`, but {reason}", refusal.text()),
            )
        }
        (_, refusal) => {
            let property = match refusal {
                Refusal::PermissionDenied | Refusal::UserEmpty => Property::P3,
                Refusal::AuthFailed | Refusal::NoPasswordUser
                    if matches!(call.op, Op::Login { .. }) =>
                {
                    Property::P5
                }
                _ => Property::P1,
            };
            let why = refusal.text();
            (
                property,
                format!(
                    "{text} was refused with `{why}`, but no state during the call justifies this error"
                ),
            )
        }
    };
    let violation = PropertyViolation::new(end.event, property, sentence, subjects);
    findings.record(violation.with_headline(describe::headline(pass.evidence.run, call, kind)));
}
