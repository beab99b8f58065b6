//! Checks the gRPC codes by which clients recognise errors (P1).

use crate::facts::gatehouse::GatehouseFacts;
use crate::model::inconclusive_errors::{LEARNER, NOT_LEADER, SESSION_EXPIRED};
use crate::model::{Refusal, may_have_defect};
use crate::property::Property;
use crate::record::{Op, Outcome};
use crate::report::coverage::Rule;
use crate::report::findings::CheckFindings;

pub(crate) fn check(evidence: &GatehouseFacts<'_>, findings: &mut CheckFindings) {
    // Histories from other sources need not record the codes.
    if evidence.history.header.plan_hash.is_none() {
        return;
    }
    for call in evidence.run.calls.values().filter(|it| !it.is_lock_step()) {
        if let Some(Outcome::Refused { code, message } | Outcome::Unknown { code, message }) =
            call.outcome
            && let Some(expected) = expected_code(call.op, code, message)
            && findings.coverage.count(Rule::ErrorCode, true)
            && let Some(objection) = objection(expected, code)
        {
            let sentence = format!(
                "{} returned `{}`, but {objection}",
                **call,
                message.escape_debug()
            );
            findings.violation(call.ended, Property::P1, &sentence, vec![call.number]);
        }
    }
}

fn expected_code(op: &Op, code: &str, message: &str) -> Option<&'static str> {
    match Refusal::from_message(message) {
        // An overloaded member sends the same text.
        Some(Refusal::TooManyTokens) if code == "Unknown" => None,
        Some(error) => Some(code_of(error)),
        None if message.ends_with(LEARNER) => Some("FailedPrecondition"),
        None if [NOT_LEADER, SESSION_EXPIRED].contains(&message) => Some("Unknown"),
        None => may_have_defect(op, message).map(|_| "InvalidArgument"),
    }
}

pub(crate) fn code_of(error: Refusal) -> &'static str {
    use Refusal as R;
    match error {
        R::InvalidToken => "Unauthenticated",
        R::PermissionDenied => "PermissionDenied",
        R::UserEmpty | R::OldRevision | R::AuthFailed | R::RoleEmpty => "InvalidArgument",
        R::InvalidManagement | R::KeyNotFound => "InvalidArgument",
        R::FutureRevision | R::Compacted | R::LeaseTooLong => "OutOfRange",
        R::LeaseNotFound | R::MemberNotFound => "NotFound",
        R::VerifyOnly | R::NobodyElected | R::NoPasswordUser | R::PasswordTooLong => "Unknown",
        R::NoSpace | R::TooManyTokens => "ResourceExhausted",
        _ => "FailedPrecondition",
    }
}

pub(super) fn objection(expected: &str, code: &str) -> Option<String> {
    (code != expected).then(|| {
        format!(
            "that error must have the code {expected}, and had {}",
            code.escape_debug()
        )
    })
}
