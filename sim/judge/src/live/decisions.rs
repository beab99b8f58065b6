//! Checks each call's auth decision on its own. A call may be allowed if some auth state during the call allows it, and
//! may be denied if some such state denies it.
//!
//! Because the calls are checked independently, one wrong decision does not hide another.

use super::calls::{Call, Interval};
use super::causes::{self, Cause};
use super::evidence::Evidence;
use super::findings::Findings;
use super::requirements::{self, Requirement, Service};
use super::rules::Tolerance;
use crate::inconclusive_errors::is_inconclusive;
use crate::model::{AuthAccounts, Refusal};
use crate::record::{Op, Outcome};
use crate::words;
use std::collections::{BTreeMap, BTreeSet};

/// Conclusions about the calls' auth decisions, for the search for an order.
#[derive(Default)]
pub(super) struct Decisions {
    /// Numbers of the calls whose auth decision the search must not check, because it was reported or is tolerated.
    pub(super) settled: BTreeSet<u64>,
    /// The calls that were or may have been executed although some possible state denies them, by call number. Each has
    /// the cause to report if the search shows that it ran in such a state.
    pub(super) suspects: BTreeMap<u64, Cause>,
    /// Numbers of the lock and election calls that were denied before they could write their key.
    pub(super) denied_outright: BTreeSet<u64>,
}

/// Checks the auth decision of every call.
pub(super) fn check(evidence: &Evidence<'_>, findings: &mut Findings) -> Decisions {
    let mut decisions = Decisions::default();
    for call in evidence.calls.values() {
        let check = CallCheck::new(evidence, call);
        if evidence.additive_grants.contains(&call.number) {
            findings.tolerate(Tolerance::RepeatedGrantAdds);
        }
        if check.is_denied_outright() {
            decisions.denied_outright.insert(call.number);
        }
        if check.run(findings) || check.is_exempt_from_search(findings) {
            decisions.settled.insert(call.number);
        } else if let Some(cause) = check.possible_denial().filter(|_| !call.is_refused()) {
            decisions.suspects.insert(call.number, cause);
        }
    }
    decisions
}

/// The reason why a state denies a call. A caller that gets further through the checks has a greater value.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Denial {
    NoValidToken,
    /// The caller lacks the requirement with this index, and has all earlier ones.
    Lacks(usize),
}

/// The check of one call's auth decision.
struct CallCheck<'e, 'h> {
    evidence: &'e Evidence<'h>,
    call: &'e Call<'h>,
    service: Service,
    /// The interval whose states the call's member can have had if it lags.
    lagging: Interval,
    /// The interval whose states may decide the call under every rule set.
    interval: Interval,
}

impl<'e, 'h> CallCheck<'e, 'h> {
    fn new(evidence: &'e Evidence<'h>, call: &'e Call<'h>) -> Self {
        let lagging = evidence.lagging_interval(call);
        let interval = if call.op.is_local() {
            lagging
        } else {
            call.interval()
        };
        CallCheck {
            evidence,
            call,
            service: Service::of(call.op),
            lagging,
            interval,
        }
    }

    /// Checks the call. Returns whether its decision was reported as wrong or counted as tolerated.
    fn run(&self, findings: &mut Findings) -> bool {
        let call = self.call;
        let is_in_search = matches!(
            self.service,
            Service::KeyValue | Service::Auth | Service::Open
        );
        if let Some(Outcome::Refused { code, message }) = call.outcome
            && call.error().is_none()
            && !is_inconclusive(call.op, code, message)
        {
            let message = message.escape_debug();
            findings.add_uncheckable(
                call,
                &format!(
                    "was refused with `{message}`, an error that the checker's model does not know"
                ),
            );
        }
        if call.reply().is_none() && call.error().is_none() {
            return false;
        }
        if call.error() == Some(Refusal::OldRevision) {
            if !findings.tolerate(Tolerance::OldAuthRevision) {
                let objection = "that error is never correct for a simple token";
                findings.add_call(causes::OLD_AUTH_REVISION, call, objection, &[]);
            }
            return true;
        }
        if !self.evidence.states.cover(self.interval) {
            if !is_in_search || call.op.is_about_leases() {
                let reason = "cannot be checked, because the users and roles at its time cannot be determined";
                findings.add_uncheckable(call, reason);
            }
            return false;
        }
        if self.service == Service::Open {
            return call.error() == Some(Refusal::AuthFailed)
                && self.may_be_off(self.interval)
                && findings.tolerate(Tolerance::LoginDuringAuthDisable);
        }
        match call.error() {
            Some(error) if self.is_denial(error) => self.check_denied(error, findings),
            // A server can return these errors before it checks the caller.
            Some(Refusal::NoSpace | Refusal::TooManyTokens | Refusal::NotEnoughStarted) => false,
            // Any other error shows that the caller passed the auth checks.
            _ => {
                let cancellation = call
                    .reply()
                    .and_then(|reply| reply.watched.as_ref()?.ended.as_ref());
                let cancellation = cancellation.and_then(|message| Refusal::from_message(message));
                if let Some(error) = cancellation.filter(|error| self.is_denial(*error)) {
                    self.check_denied(error, findings);
                }
                self.check_allowed(findings)
            }
        }
    }

    /// Returns whether `error` concerns the caller, as opposed to the request.
    fn is_denial(&self, error: Refusal) -> bool {
        match error {
            Refusal::UserEmpty => {
                !matches!(self.call.op, Op::UserAdd { user, .. } if user.is_empty())
            }
            Refusal::InvalidToken | Refusal::PermissionDenied => true,
            // etcd gives this error to a caller whose user was deleted while the call was in flight.
            Refusal::UserNotFound => self.evidence.may_have_invalid_token(self.call),
            _ => false,
        }
    }

    /// Checks a call that was denied with `error`. Returns whether that was reported or tolerated.
    fn check_denied(&self, error: Refusal, findings: &mut Findings) -> bool {
        let (evidence, call) = (self.evidence, self.call);
        let is_about_token = error == Refusal::InvalidToken;
        if evidence.may_have_invalid_token(call) || !is_about_token && self.may_deny(self.interval)
        {
            return false;
        }
        // A member that still has authentication off ignores the token, so the call reaches the log without a user.
        let is_due_to_lag = error == Refusal::UserEmpty && self.may_be_off(self.lagging)
            || !is_about_token && !self.needs_current_state() && self.may_deny(self.lagging);
        let needs_root = error == Refusal::PermissionDenied
            && self.service == Service::ClusterInfo
            && self
                .states(self.lagging)
                .any(|state| !state.is_admin(self.user()));
        let tolerances = [
            (needs_root, Tolerance::ClusterInfoNeedsRoot),
            (is_due_to_lag, Tolerance::CheckOnLaggingMember),
            (
                evidence.has_restarted_since_login(call),
                Tolerance::TokenLostAtRestart,
            ),
        ];
        if tolerances
            .into_iter()
            .any(|(applies, tolerance)| applies && findings.tolerate(tolerance))
        {
            return true;
        }
        let (cause, objection) = match is_about_token {
            true => (
                causes::VALID_TOKEN_REJECTED,
                "its token was valid during the whole call",
            ),
            false => (
                causes::WRONG_DENIAL,
                "the caller had the permission during the whole call",
            ),
        };
        findings.add_call(cause, call, objection, &[]);
        true
    }

    /// Checks a call that passed the server's auth checks. Returns whether that was reported or tolerated.
    fn check_allowed(&self, findings: &mut Findings) -> bool {
        if self.certain_denial(self.interval).is_none() {
            return false;
        }
        let mut interval = self.interval;
        if findings.rules.tolerates(Tolerance::CheckOnLaggingMember) && !self.needs_current_state()
        {
            interval = self.lagging;
        }
        let Some((denial, state, needed)) = self.certain_denial(interval) else {
            return findings.tolerate(Tolerance::CheckOnLaggingMember);
        };
        let has_no_leaders = self.call.reply().is_some_and(|reply| reply.kvs.is_empty());
        let tolerances = [
            (
                self.service == Service::KeyValue && needed.is_empty(),
                Tolerance::AnonymousEmptyTxn,
            ),
            (
                matches!(self.call.op, Op::Observe { .. }) && has_no_leaders,
                Tolerance::ObserveDeniedSilently,
            ),
            (
                self.service == Service::Auth && self.is_allowed_with_lagging_token(&needed),
                Tolerance::CheckOnLaggingMember,
            ),
        ];
        if tolerances
            .into_iter()
            .any(|(applies, tolerance)| applies && findings.tolerate(tolerance))
        {
            return true;
        }
        let (objection, related) = match denial {
            Denial::Lacks(index) => (
                self.describe_lack(&needed[index], state),
                needed[index].attached_by,
            ),
            Denial::NoValidToken if self.call.token.is_some() => {
                ("its token was no longer valid".to_owned(), None)
            }
            Denial::NoValidToken => (
                "it had no token, and authentication was on".to_owned(),
                None,
            ),
        };
        let cause = self.cause_of(denial, &needed);
        findings.add_call(cause, self.call, &objection, related.as_slice());
        true
    }

    /// Returns whether the search for an order must skip the call's auth decision. The search knows only Gatehouse's
    /// rules, so it could reject a response that the rule set tolerates.
    fn is_exempt_from_search(&self, findings: &mut Findings) -> bool {
        let (evidence, call) = (self.evidence, self.call);
        let is_token_in_doubt = evidence.may_have_invalid_token(call)
            || call.token.is_some()
                && matches!(
                    call.error(),
                    Some(Refusal::InvalidToken | Refusal::UserEmpty)
                );
        let mut additive_grants = evidence
            .additive_grants
            .iter()
            .map(|number| evidence.calls[number]);
        let lists_root_role =
            matches!(call.op, Op::RoleGet { role } if role == "root") && call.reply().is_some();
        is_token_in_doubt && findings.rules.tolerates(Tolerance::CheckOnLaggingMember)
            || self.service != Service::Open
                && additive_grants.any(|grant| grant.sent < call.interval().to)
            || lists_root_role && findings.tolerate(Tolerance::RootRoleListsStoredGrants)
    }

    /// Returns whether this is a lock or election call that was denied, and whose caller never had the permission for
    /// its key.
    fn is_denied_outright(&self) -> bool {
        if self.service != Service::Queue || !self.evidence.states.cover(self.lagging) {
            return false;
        }
        let needed = requirements::of(self.call.op, &[]);
        self.call.error().is_some_and(|error| self.is_denial(error))
            && self
                .states(self.lagging)
                .all(|state| self.denial_in(state, &needed).is_some())
    }

    /// Returns whether all rule sets require the call's permission to be checked on the cluster's current state.
    fn needs_current_state(&self) -> bool {
        matches!(self.service, Service::KeyValue | Service::Auth)
    }

    /// Returns whether the token was valid on a lagging member, and its user had the `needed` permissions during the
    /// call.
    fn is_allowed_with_lagging_token(&self, needed: &[Requirement<'_>]) -> bool {
        self.evidence.token(self.call).is_some_and(|token| {
            let is_permitted = |state| {
                needed
                    .iter()
                    .all(|requirement| requirement.is_met(token.user, state))
            };
            self.states(self.lagging)
                .any(|state| token.may_be_valid(state))
                && self.states(self.interval).any(is_permitted)
        })
    }

    /// Returns why every state of `interval` denies the call, or `None` if some state may allow it. The result
    /// describes the state in which the caller gets furthest, and includes the requirements to which the denial refers.
    fn certain_denial(
        &self,
        interval: Interval,
    ) -> Option<(Denial, &'e AuthAccounts, Vec<Requirement<'h>>)> {
        let needed = requirements::of(
            self.call.op,
            &self.evidence.certainly_leased(self.call, interval),
        );
        let denials = self
            .states(interval)
            .map(|state| Some((self.denial_in(state, &needed)?, state)));
        let denials: Vec<_> = denials.collect::<Option<_>>()?;
        let (denial, state) = denials.into_iter().max_by_key(|(denial, _)| *denial)?;
        Some((denial, state, needed))
    }

    /// Returns the cause to report if the call ran in one of the states that deny it, or `None` if no state does.
    fn possible_denial(&self) -> Option<Cause> {
        if !self.needs_current_state() {
            return None;
        }
        let needed = requirements::of(self.call.op, &[]);
        let denials = self
            .states(self.interval)
            .filter_map(|state| self.denial_in(state, &needed));
        denials.max().map(|denial| self.cause_of(denial, &needed))
    }

    fn may_deny(&self, interval: Interval) -> bool {
        let needed = requirements::of(self.call.op, &self.evidence.possibly_leased(self.call));
        self.states(interval)
            .any(|state| self.denial_in(state, &needed).is_some())
    }

    fn may_be_off(&self, interval: Interval) -> bool {
        self.states(interval).any(|state| !state.is_enabled())
    }

    fn denial_in(&self, state: &AuthAccounts, needed: &[Requirement<'_>]) -> Option<Denial> {
        if !state.is_enabled() {
            return None;
        }
        let token = self.evidence.token(self.call);
        let Some(token) = token.filter(|token| token.may_be_valid(state)) else {
            return Some(Denial::NoValidToken);
        };
        let lacking = needed
            .iter()
            .position(|requirement| !requirement.is_met(token.user, state));
        lacking.map(Denial::Lacks)
    }

    /// Returns the cause to report if the call was allowed despite `denial`. A lease, maintenance or membership call
    /// that lacks its check accepts anonymous callers and invalid tokens alike, so both get the same cause.
    fn cause_of(&self, denial: Denial, needed: &[Requirement<'_>]) -> Cause {
        let first = needed
            .first()
            .map_or(causes::KEY_PERMISSION, |first| first.cause);
        match (denial, self.service) {
            (Denial::Lacks(index), _) => needed[index].cause,
            (_, Service::Lease) => causes::LEASE_ANONYMOUS,
            (_, Service::ClusterInfo) => causes::CLUSTER_INFO_ANONYMOUS,
            (_, Service::Administration(cause)) => cause,
            _ if self.call.token.is_some() => Cause {
                impact: first.impact,
                ..causes::INVALID_TOKEN_ACCEPTED
            },
            _ => first,
        }
    }

    fn describe_lack(&self, requirement: &Requirement<'_>, state: &AuthAccounts) -> String {
        let user = self.user().escape_debug();
        let grants: Vec<String> = state
            .grants_of(self.user())
            .into_iter()
            .map(words::grant)
            .collect();
        match grants.as_slice() {
            [] => format!("it needs {requirement}, and {user} has no permissions"),
            _ => format!(
                "it needs {requirement}, and {user} has only {}",
                grants.join(", ")
            ),
        }
    }

    /// Returns the name of the caller, which is empty for a call without a token.
    fn user(&self) -> &'h str {
        self.evidence
            .token(self.call)
            .map_or("", |token| token.user)
    }

    fn states(&self, interval: Interval) -> impl Iterator<Item = &'e AuthAccounts> + use<'e, 'h> {
        self.evidence.states.during(interval)
    }
}
