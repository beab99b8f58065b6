//! Checks that watches, election observers and waiting lock calls end when the token of an identity provider expires on
//! their member's clock, and not before (property P29).

use super::jwt_expiry::{ROUNDING_US, may_be_expired};
use crate::facts::gatehouse::{AgreedLogEntry, ClientCall, GatehouseFacts, describe};
use crate::property::Property;
use crate::record::{IssuedJwt, Op};
use crate::report::coverage::Rule;
use crate::report::findings::CheckFindings;
use crate::subjects::Subjects;

/// Error that ends a stream whose token has expired.
const EXPIRED: &str = "etcdserver: the watch's token has expired; open it again with a new token";

pub(crate) fn check(evidence: &GatehouseFacts<'_>, findings: &mut CheckFindings) {
    if evidence.run.signed.is_empty() {
        return;
    }
    for call in evidence.run.calls.values() {
        let Some((end, _)) = call.returned() else {
            continue;
        };
        let token = provider_token(evidence, call);
        let mut subjects = Subjects::from(vec![call.number]).with_calls(call.token);
        let problem = if call.stream_error() == Some(EXPIRED) && !may_have_ended(evidence, call) {
            Some(
                "was ended for an expired token, but had no expired token of an identity provider"
                    .to_owned(),
            )
        } else {
            subjects = subjects.with_ended_credential();
            let running = token.and_then(|token| RunningCall::of(evidence, call, token, end.at_us));
            running.and_then(|running| running.late_data().or_else(|| running.late_end(findings)))
        };
        if let Some(problem) = problem {
            let sentence = format!("{} {problem}", describe::call(call));
            findings.violation(end.event, Property::P29, &sentence, subjects);
        }
    }
}

/// Whether `call` has a provider's token that may have expired while it ran.
pub(crate) fn may_have_ended(evidence: &GatehouseFacts<'_>, call: &ClientCall<'_>) -> bool {
    provider_token(evidence, call).is_some() && may_be_expired(evidence, call)
}

/// Whether `call` has a provider's token whose expiry its member must have noticed by `at_us`.
pub(crate) fn has_ended(evidence: &GatehouseFacts<'_>, call: &ClientCall<'_>, at_us: u64) -> bool {
    // The member's timer may run slow.
    let since_us = at_us.saturating_sub(CLOCK_CHECK_US * 5 / 4);
    let (earliest, _) = (evidence.timeline.clocks).reading_range(call.member, since_us, at_us);
    provider_token(evidence, call)
        .is_some_and(|token| earliest.saturating_sub(token.expires_us) >= ROUNDING_US)
}

fn provider_token<'e>(
    evidence: &'e GatehouseFacts<'_>,
    call: &ClientCall<'_>,
) -> Option<&'e IssuedJwt> {
    let token = evidence.run.signed.get(&call.token?)?;
    (token.revision == IssuedJwt::NO_REVISION).then_some(token)
}

/// Longest time between two checks of a running call's token against the wall clock, which can jump.
const CLOCK_CHECK_US: u64 = 1_000_000;

/// A stream or a lock call that its member accepted with a provider's token.
struct RunningCall<'e> {
    evidence: &'e GatehouseFacts<'e>,
    call: &'e ClientCall<'e>,
    token: &'e IssuedJwt,
    /// The entry at which the stream was opened, or with which the caller joined the queue of the lock.
    accepted: &'e AgreedLogEntry<'e>,
    /// Whether the member has certainly used the token. While auth is disabled, it ignores an invalid one.
    is_identified: bool,
    end_us: u64,
}

impl<'e> RunningCall<'e> {
    fn of(
        evidence: &'e GatehouseFacts<'e>,
        call: &'e ClientCall<'e>,
        token: &'e IssuedJwt,
        end_us: u64,
    ) -> Option<RunningCall<'e>> {
        let accepted = match call.op {
            op if call.is_ok() && (op.is_watch() || matches!(op, Op::Observe { .. })) => {
                evidence.log.entry(evidence.view_index(call)?)?
            }
            Op::Lock { .. } | Op::Campaign { .. } => {
                let joined = evidence.first_step_entry(call);
                joined.filter(|entry| entry.is_ok() && !entry.applied.user.is_empty())?
            }
            _ => return None,
        };
        Some(RunningCall {
            evidence,
            call,
            token,
            accepted,
            is_identified: accepted.applied.auth_enabled
                || matches!(call.op, Op::Lock { .. } | Op::Campaign { .. }),
            end_us,
        })
    }

    /// Returns for how many milliseconds the token had expired at least, if it was expired from `from_us` to the end of
    /// the call.
    fn expired_ms(&self, from_us: u64) -> Option<i64> {
        let clocks = &self.evidence.timeline.clocks;
        let (earliest, _) =
            clocks.reading_range(self.call.member, from_us, self.end_us.max(from_us));
        let expired_us = earliest.saturating_sub(self.token.expires_us);
        (expired_us >= ROUNDING_US).then_some(expired_us / 1_000)
    }

    /// Describes a response that depends on a write after the expiry, if the call got one.
    fn late_data(&self) -> Option<String> {
        let (revision, write) = self.evidence.last_write_received(self.call)?;
        // An anonymous stream ends when auth is enabled.
        let needs_token = self.is_identified
            || write.applied.auth_enabled && write.applied.index > self.call.last_served_index;
        if !needs_token || write.applied.index <= self.accepted.applied.index {
            return None;
        }
        let what = match self.call.op {
            Op::Lock { .. } | Op::Campaign { .. } => "succeeded at",
            _ => "received",
        };
        let expired_ms = self.expired_ms(write.first_applied.at_us)?;
        Some(format!(
            "{what} revision {revision}, which was written {expired_ms} ms after its token (from call {}) had expired on n{}'s clock",
            self.token.call, self.call.member
        ))
    }

    /// Describes a call that was still running long after the expiry, although the cluster was stable.
    fn late_end(&self, findings: &mut CheckFindings) -> Option<String> {
        let (call, expired_ms) = (self.call, self.expired_ms(self.end_us)?);
        // A waiter's key is deleted before its call ends.
        let deadline = self.evidence.deadlines.response_to(call);
        let began_us = call.sent_us.max(self.accepted.first_applied.at_us);
        let since_us = self
            .end_us
            .saturating_sub(CLOCK_CHECK_US.saturating_add(deadline.margin_us));
        let due_us = deadline
            .due_after(since_us, CLOCK_CHECK_US)
            .max(self.evidence.delivery_due(call, since_us));
        let is_judged = self.is_identified && due_us <= self.end_us;
        let is_late = began_us <= since_us && self.expired_ms(since_us).is_some();
        (findings.coverage.count(Rule::ProviderExpiry, is_judged) && is_late).then(|| {
            format!(
                "was still running {expired_ms} ms after its token (from call {}) had expired on n{}'s clock",
                self.token.call,
                call.member
            )
        })
    }
}
