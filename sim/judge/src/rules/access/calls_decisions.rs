//! Checks, for each call separately, whether the server was right to allow or to deny it (its auth decision). Several
//! auth states can be possible during a call. The server may allow the call if one of these states allows it, and may
//! deny the call if one of them denies it.
//!
//! Because the calls are checked independently, one wrong decision does not hide another.
//!
//! The file is long because the rules for allowing and for denying a call share its intervals and its token.

use crate::facts::calls::call_facts::CallFacts;
use crate::facts::requirements::{self, CallAuthorisationCategory, RequiredPermission};
use crate::model::call_outcomes::HistoryEventInterval;
use crate::model::inconclusive_errors::is_inconclusive;
use crate::model::{AuthAccounts, KeyRange, Refusal, why_unexplained};
use crate::property::Property;
use crate::record::calls::Call;
use crate::record::operations::key_accesses;
use crate::record::{Op, Outcome, words};
use crate::report::causes::{self, DetailedCause, ViolationCause};
use crate::report::findings::CheckFindings;
use crate::report::tolerances::ToleratedServerBehaviour;
use std::collections::{BTreeMap, BTreeSet};

/// Results of checking whether the server was right to allow or to deny each call. The linearization search, which runs
/// afterwards, uses these results.
#[derive(Default)]
pub(crate) struct AuthorisationCheckResults {
    /// Numbers of the calls whose token and permissions the later linearizability check must skip. A call is listed for
    /// one of two reasons:
    /// - It has already been reported as wrongly allowed or wrongly denied.
    /// - The selected rules (etcd's or Gatehouse's) may tolerate the server's decision on it.
    pub(crate) settled: BTreeSet<u64>,
    /// The calls that may have been executed without permission, keyed by call number. The server did not reject these
    /// calls, but at least one auth state that was possible at the time forbids each of them.
    ///
    /// The value is the violation cause to report if the later linearizability check proves that the permission was
    /// missing.
    pub(crate) suspects: BTreeMap<u64, ViolationCause>,
    /// Numbers of the lock and election calls that were denied before they could write their key.
    pub(crate) denied_outright: BTreeSet<u64>,
}

/// Checks, for every call, whether the server was right to allow or to deny it.
pub(crate) fn check(
    indexed: &CallFacts<'_>,
    findings: &mut CheckFindings,
) -> AuthorisationCheckResults {
    let mut decisions = AuthorisationCheckResults::default();
    for call in indexed.calls.values() {
        let check = CallAuthorisationChecker::new(indexed, call);
        if indexed.additive_grants.contains(&call.number) {
            findings.tolerate(ToleratedServerBehaviour::RepeatedGrantAdds);
        }
        // With the log, no search follows.
        if indexed.log.is_some() {
            check.run(findings);
            continue;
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

/// The reason why a call must be denied in a given auth state. The variants are in the order in which a server makes
/// its auth checks, so a greater value means that the caller passed more checks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum DenialReason {
    NoValidToken,
    /// The caller lacks a permission. The field is the index of the first missing one in the list of permissions that
    /// the call needs.
    Lacks(usize),
}

/// Checks whether the server was right to allow or to deny one call.
struct CallAuthorisationChecker<'e, 'h> {
    indexed: &'e CallFacts<'h>,
    call: &'e Call<'h>,
    category: CallAuthorisationCategory,
    /// The interval of the history from which a lagging member's auth state may date. If the member that handles the
    /// call lags, it may use any auth state that the cluster had during this interval.
    lagging: HistoryEventInterval,
    /// The interval of the history against which the call is authorised. Under both etcd's and Gatehouse's rules, the
    /// server may use any auth state that the cluster had during this interval.
    ///
    /// Normally the interval is the duration of the call, or the moment before its log entry. If a member answers the
    /// call from its local, possibly stale state, the interval starts earlier and equals the field `lagging`.
    interval: HistoryEventInterval,
}

impl<'e, 'h> CallAuthorisationChecker<'e, 'h> {
    fn new(indexed: &'e CallFacts<'h>, call: &'e Call<'h>) -> Self {
        let lagging = indexed.lagging_interval(call);
        let interval = match &indexed.log {
            _ if call.op.is_local() => lagging,
            Some(log) => log.deciding_interval(call),
            None => call.interval(),
        };
        CallAuthorisationChecker {
            indexed,
            call,
            category: CallAuthorisationCategory::of(call.op),
            lagging,
            interval,
        }
    }

    /// Checks whether the server was right to allow or to deny the call. Returns `true` if the server's decision was
    /// reported as a violation, or was counted as a deviation that the rule set tolerates.
    fn run(&self, findings: &mut CheckFindings) -> bool {
        let call = self.call;
        let is_in_search = matches!(
            self.category,
            CallAuthorisationCategory::KeyValue
                | CallAuthorisationCategory::Auth
                | CallAuthorisationCategory::Unauthenticated
        );
        if let Some(Outcome::Refused { code, message }) = call.outcome
            && call.error().is_none()
            && !is_inconclusive(call.op, code, message)
        {
            let (why, message) = (why_unexplained(call.op, message), message.escape_debug());
            findings.add_uncheckable(call, &format!("was refused with `{message}`, {why}"));
        }
        if call.reply().is_none() && call.error().is_none() {
            return false;
        }
        if call.error() == Some(Refusal::OldRevision) {
            self.check_old_revision(findings);
            return true;
        }
        if !self.indexed.states.cover(self.interval) {
            if !is_in_search || call.op.is_about_leases() {
                let reason = "cannot be checked, because the users and roles at its time cannot be determined";
                findings.add_uncheckable(call, reason);
            }
            return false;
        }
        if self.category == CallAuthorisationCategory::Unauthenticated {
            return call.error() == Some(Refusal::AuthFailed)
                && self.may_be_off(self.interval)
                && findings.tolerate(ToleratedServerBehaviour::LoginDuringAuthDisable);
        }
        match call.error() {
            Some(error) if self.is_denial(error) => self.check_denied(error, findings),
            // A server can return these errors before it checks the caller.
            Some(Refusal::NoSpace | Refusal::TooManyTokens | Refusal::NotEnoughStarted) => false,
            Some(Refusal::PasswordTooLong) => false,
            Some(Refusal::Compacted)
                if call.op.as_watch().is_some_and(|it| it.start_revision < 0) =>
            {
                false
            }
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

    fn check_old_revision(&self, findings: &mut CheckFindings) {
        let (indexed, call) = (self.indexed, self.call);
        let (cause, objection) = match (indexed.has_current_revision(call), indexed.jwt(call)) {
            (true, Some(_)) => (
                causes::WRONG_DENIAL,
                "no user or role has changed since its JWT was issued",
            ),
            (true, None) => (
                causes::OLD_AUTH_REVISION,
                "no user or role changed while its member handled it",
            ),
            _ if findings.tolerate(ToleratedServerBehaviour::OldAuthRevision) => return,
            _ => (
                causes::OLD_AUTH_REVISION,
                "a server may return that error only for a JWT, and the call had a simple token",
            ),
        };
        findings.add_call(self.in_context(cause.into()), call, objection, &[]);
    }

    /// Adds to `cause` whether the call's member has installed a snapshot since it started. A snapshot replaces its users
    /// and roles, by other code than the log does.
    fn in_context(&self, cause: DetailedCause) -> DetailedCause {
        let Call { member, ended, .. } = *self.call;
        let has_installed = self.indexed.log.as_ref().is_some_and(|log| {
            let mut starts = log.members.starts(member).iter().map(|(event, _)| *event);
            let from = starts.rfind(|event| *event < ended).unwrap_or(0);
            let interval = HistoryEventInterval { from, to: ended };
            log.members.snapshots(member, interval).next().is_some()
        });
        cause.with_if(has_installed, "after-snapshot")
    }

    /// Returns an objection if the call may be denied, but not with `error`. Clients decide by the error whether to log
    /// in again.
    fn wrong_kind_of_denial(&self, error: Refusal) -> Option<&'static str> {
        let (indexed, call) = (self.indexed, self.call);
        indexed.log.as_ref()?;
        let Some(token) = indexed.token(call) else {
            let is_wrong = error != Refusal::UserEmpty && self.may_deny(self.lagging);
            return is_wrong.then_some("it had no token, so `user name is empty` was expected");
        };
        let needed = requirements::of(call.op, &indexed.possibly_leased(call));
        let lacks = |state: &AuthAccounts| {
            !needed.iter().all(|needed| needed.is_met(token.user, state))
                || self.category == CallAuthorisationCategory::ClusterInfo
        };
        // A JWT names its user even after a password change.
        let is_known = |state| indexed.jwt(call).is_some() || token.may_be_valid(state);
        let is_right = match error {
            Refusal::UserEmpty => {
                self.may_be_off(self.lagging)
                    || indexed.jwt(call).is_some_and(|it| it.revision == 0)
            }
            Refusal::PermissionDenied => {
                !token.is_forged
                    && !indexed.has_expired(call)
                    && self.states(self.lagging).any(is_known)
                    && self.states(self.lagging).any(lacks)
            }
            _ => true,
        };
        if is_right {
            None
        } else if indexed.may_have_invalid_token(call) {
            Some("only its token can have been wrong, so `invalid auth token` was expected")
        } else {
            (error == Refusal::UserEmpty).then_some("it had a valid token")
        }
    }

    /// Returns whether `error` means that the caller failed authentication or authorisation. Other errors concern the
    /// content of the request.
    fn is_denial(&self, error: Refusal) -> bool {
        match error {
            Refusal::UserEmpty => {
                !matches!(self.call.op, Op::UserAdd { user, .. } if user.is_empty())
            }
            Refusal::InvalidToken | Refusal::PermissionDenied => true,
            // etcd gives this error to a caller whose user was deleted while the call was in flight.
            Refusal::UserNotFound => self.indexed.may_have_invalid_token(self.call),
            _ => false,
        }
    }

    /// Returns whether authentication was off in every state that the member can have had, and if so reports the call.
    fn check_token_rejected_while_off(&self, findings: &mut CheckFindings) -> bool {
        let is_off = self.indexed.states.cover(self.lagging)
            && self.states(self.lagging).all(|state| !state.is_enabled());
        let has_no_token = self.indexed.log.is_some() && self.call.token.is_none();
        if is_off
            && (has_no_token || !findings.tolerate(ToleratedServerBehaviour::TokenRejectedWhileOff))
        {
            let cause = self.in_context(causes::WRONG_DENIAL.into());
            findings.add_call(cause, self.call, "authentication was off", &[]);
        }
        is_off
    }

    /// Checks whether the server was right to deny the call with `error`. Returns `true` if the denial was reported as
    /// a violation, or was counted as a deviation that the rule set tolerates.
    fn check_denied(&self, error: Refusal, findings: &mut CheckFindings) -> bool {
        let (indexed, call) = (self.indexed, self.call);
        if let Some(objection) = self.wrong_kind_of_denial(error) {
            let cause = self.in_context(causes::WRONG_ERROR.of_call(call));
            findings.add_call(cause, call, objection, &[]);
            return true;
        }
        let is_about_token = error == Refusal::InvalidToken;
        if is_about_token && self.check_token_rejected_while_off(findings) {
            return true;
        }
        if indexed.may_have_invalid_token(call) || !is_about_token && self.may_deny(self.interval) {
            return false;
        }
        // A member that still has authentication off ignores the token, so the call reaches the log without a user.
        let is_due_to_lag = error == Refusal::UserEmpty
            && self.may_be_off(self.lagging)
            && self.states(self.lagging).any(AuthAccounts::is_enabled)
            || !is_about_token && !self.needs_current_state() && self.may_deny(self.lagging);
        let lacks_root = error == Refusal::PermissionDenied
            && self
                .states(self.lagging)
                .any(|state| state.is_enabled() && !state.is_admin(self.user()));
        let mut accesses = key_accesses(call.op).into_iter();
        let tolerances = [
            (
                lacks_root && self.category == CallAuthorisationCategory::ClusterInfo,
                ToleratedServerBehaviour::ClusterInfoNeedsRoot,
            ),
            (
                lacks_root && accesses.any(|it| KeyRange::new(it.key, it.range_end).is_empty()),
                ToleratedServerBehaviour::EmptyRangeDenied,
            ),
            (
                is_due_to_lag,
                ToleratedServerBehaviour::CheckOnLaggingMember,
            ),
            (
                indexed.has_restarted_since_login(call)
                    && (is_about_token || indexed.log.is_none()),
                ToleratedServerBehaviour::TokenLostAtRestart,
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
                (indexed.rejection_detail(call).into_iter())
                    .fold(causes::VALID_TOKEN_REJECTED.into(), DetailedCause::with),
                "its token was valid during the whole call",
            ),
            false => (
                causes::WRONG_DENIAL.into(),
                "the caller had the permission during the whole call",
            ),
        };
        // A login that the member has yet to apply is the cause, with or without an earlier snapshot.
        let is_lag = is_about_token && indexed.rejection_detail(call) == Some("login-not-applied");
        let cause = if is_lag {
            cause
        } else {
            self.in_context(cause)
        };
        findings.add_call(cause, call, objection, &[]);
        true
    }

    /// Checks whether the server was right to let the call pass its auth checks. Returns `true` if allowing the call
    /// was reported as a violation, or was counted as a deviation that the rule set tolerates.
    fn check_allowed(&self, findings: &mut CheckFindings) -> bool {
        if self.certain_denial(self.interval).is_none() {
            return false;
        }
        let mut interval = self.interval;
        if findings.tolerates(ToleratedServerBehaviour::CheckOnLaggingMember)
            && !self.needs_current_state()
        {
            interval = self.lagging;
        }
        let Some((denial, state, needed)) = self.certain_denial(interval) else {
            return findings.tolerate(ToleratedServerBehaviour::CheckOnLaggingMember);
        };
        let has_no_leaders = self.call.reply().is_some_and(|reply| reply.kvs.is_empty());
        let tolerances = [
            (
                self.category == CallAuthorisationCategory::KeyValue && needed.is_empty(),
                ToleratedServerBehaviour::AnonymousEmptyTxn,
            ),
            (
                matches!(self.call.op, Op::Observe { .. }) && has_no_leaders,
                ToleratedServerBehaviour::ObserveDeniedSilently,
            ),
            (
                self.category == CallAuthorisationCategory::Auth
                    && self.is_allowed_with_lagging_token(&needed),
                ToleratedServerBehaviour::CheckOnLaggingMember,
            ),
        ];
        if tolerances
            .into_iter()
            .any(|(applies, tolerance)| applies && findings.tolerate(tolerance))
        {
            return true;
        }
        let cause = self.cause_of(denial, &needed);
        let (mut cause, objection, related): (DetailedCause, _, _) = match denial {
            DenialReason::Lacks(index) => (
                cause.into(),
                self.describe_lack(&needed[index], state),
                needed[index].attached_by,
            ),
            DenialReason::NoValidToken if self.call.token.is_some() => self.describe_token(cause),
            DenialReason::NoValidToken => (
                cause.into(),
                "it had no token, and authentication was on".to_owned(),
                None,
            ),
        };
        let objection = objection + &self.remarks_on_allowed_call();
        let was_granted = |index: usize| {
            let mut states = self.states(HistoryEventInterval {
                from: 0,
                ..interval
            });
            states.any(|it| needed[index].is_met(self.user(), it))
        };
        let is_revocation = matches!(denial, DenialReason::Lacks(index) if was_granted(index));
        if cause.cause.property == Property::P2 && !is_revocation {
            cause.expected = Some("a call needs the permission for its keys");
        }
        findings.add_call(cause, self.call, &objection, related.as_slice());
        true
    }

    /// Describes the invalid token of an allowed call. Returns `cause` with its details, the objection, and the number of
    /// the call that invalidated the token.
    fn describe_token(&self, cause: ViolationCause) -> (DetailedCause, String, Option<u64>) {
        let (indexed, call) = (self.indexed, self.call);
        let invalidation = indexed.invalidation(call);
        let by = invalidation.as_ref().and_then(|it| it.by);
        let detail = invalidation.map(|it| it.detail);
        let objection = match (by, detail) {
            (Some(by), _) => format!("its token was no longer valid after {by}"),
            (None, Some(detail)) => format!("its token was {detail}"),
            (None, None) => "its token was no longer valid".to_owned(),
        };
        let mut detailed = cause.into();
        if cause.signature == causes::INVALID_TOKEN_ACCEPTED.signature {
            let kind = indexed.jwt(call).map_or("simple", |_| "jwt");
            let details = [kind].into_iter().chain(detail);
            detailed = details.fold(cause.of_call(call), DetailedCause::with);
        }
        // No member stores a JWT, so a snapshot cannot affect one.
        if indexed.jwt(call).is_none() {
            detailed = self.in_context(detailed);
        }
        (detailed, objection, by.map(|call| call.number))
    }

    /// Returns the clauses that explain why a wrongly allowed call still returned an error, and why its target is not a
    /// member. Each clause begins with a semicolon.
    fn remarks_on_allowed_call(&self) -> String {
        let mut remarks = String::new();
        if self.call.error().is_some() {
            remarks.push_str("; that error comes after the permission check, so an auth error was expected instead");
        }
        if let Op::MemberAdd { new: target, .. }
        | Op::MemberPromote { new: target }
        | Op::MemberRemove { old: target }
        | Op::MoveLeader { to: target }
        | Op::AlarmDisarm { of: target } = self.call.op
            && *target > self.indexed.history.header.members
        {
            remarks.push_str(&format!(
                "; n{target} is deliberately not a member, so that the call changes nothing"
            ));
        }
        remarks
    }

    /// Returns whether the linearization search must skip the check of this call's token and permissions. The search
    /// implements only Gatehouse's auth rules. When a history is checked by etcd's rules, the search could therefore
    /// reject a response that is correct for etcd.
    fn is_exempt_from_search(&self, findings: &mut CheckFindings) -> bool {
        let (indexed, call) = (self.indexed, self.call);
        let is_token_in_doubt = indexed.may_have_invalid_token(call)
            || call.token.is_some()
                && matches!(
                    call.error(),
                    Some(Refusal::InvalidToken | Refusal::UserEmpty)
                );
        let mut additive_grants = indexed
            .additive_grants
            .iter()
            .map(|number| indexed.calls[number]);
        let lists_root_role =
            matches!(call.op, Op::RoleGet { role } if role == "root") && call.reply().is_some();
        // An empty transaction is a local read, so `check_allowed` accepts it if the member may still have had
        // authentication off. The search knows more about the member's progress, and can rule that out.
        let is_anonymous_empty_txn = self.category == CallAuthorisationCategory::KeyValue
            && call.token.is_none()
            && call.reply().is_some()
            && requirements::of(call.op, &[]).is_empty()
            && self.may_deny(call.interval());
        is_token_in_doubt && findings.tolerates(ToleratedServerBehaviour::CheckOnLaggingMember)
            || self.category != CallAuthorisationCategory::Unauthenticated
                && additive_grants.any(|grant| grant.sent < call.interval().to)
            || lists_root_role
                && findings.tolerate(ToleratedServerBehaviour::RootRoleListsStoredGrants)
            || is_anonymous_empty_txn
                && findings.tolerate(ToleratedServerBehaviour::AnonymousEmptyTxn)
    }

    /// Returns whether this is a lock or election call that was denied before it could write its key. The result is
    /// true only if the call returned a denial, and the call is forbidden in every auth state that its member may have
    /// had.
    fn is_denied_outright(&self) -> bool {
        if self.category != CallAuthorisationCategory::LockOrElection
            || !self.indexed.states.cover(self.lagging)
        {
            return false;
        }
        let needed = requirements::of(self.call.op, &[]);
        self.call.error().is_some_and(|error| self.is_denial(error))
            && self
                .states(self.lagging)
                .all(|state| self.denial_in(state, &needed).is_some())
    }

    /// Returns whether the server must check the call's permissions against the cluster's current auth state, even
    /// under etcd's rules. etcd may check other calls against the outdated state of a lagging member.
    fn needs_current_state(&self) -> bool {
        matches!(
            self.category,
            CallAuthorisationCategory::KeyValue | CallAuthorisationCategory::Auth
        )
    }

    /// Returns whether a stale token check on a lagging member can explain why the call was allowed. Two conditions
    /// must hold:
    /// - The token may be valid in an auth state that the lagging member may still have had.
    /// - The token's user may have had the `needed` permissions at some moment during the call.
    fn is_allowed_with_lagging_token(&self, needed: &[RequiredPermission<'_>]) -> bool {
        let token = self.indexed.token(self.call);
        token
            .filter(|_| !self.indexed.has_expired(self.call))
            .is_some_and(|token| {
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

    /// Returns why the call must be denied, or `None` if some auth state that was possible during `interval` allows it.
    ///
    /// The possible states may deny the call for different reasons. The method picks the state in which the caller
    /// passes the most auth checks. It returns the reason for the denial in that state, the state itself, and the
    /// permissions that the call needs.
    fn certain_denial(
        &self,
        interval: HistoryEventInterval,
    ) -> Option<(DenialReason, &'e AuthAccounts, Vec<RequiredPermission<'h>>)> {
        let needed = requirements::of(
            self.call.op,
            &self.indexed.certainly_leased(self.call, interval),
        );
        let denials = self
            .states(interval)
            .map(|state| Some((self.denial_in(state, &needed)?, state)));
        let denials: Vec<_> = denials.collect::<Option<_>>()?;
        let (denial, state) = denials.into_iter().max_by_key(|(denial, _)| *denial)?;
        Some((denial, state, needed))
    }

    /// Returns a violation cause if at least one auth state that was possible during the call denies the call. This is
    /// only a suspicion. The cause is reported only if a later check proves that the call lacked permission.
    ///
    /// Only key-value calls and calls to the Auth API are examined. The result is `None` for all other calls.
    fn possible_denial(&self) -> Option<ViolationCause> {
        if !self.needs_current_state() {
            return None;
        }
        let needed = requirements::of(self.call.op, &[]);
        let denials = self
            .states(self.interval)
            .filter_map(|state| self.denial_in(state, &needed));
        denials.max().map(|denial| self.cause_of(denial, &needed))
    }

    fn may_deny(&self, interval: HistoryEventInterval) -> bool {
        let needed = requirements::of(self.call.op, &self.indexed.possibly_leased(self.call));
        self.states(interval)
            .any(|state| self.denial_in(state, &needed).is_some())
    }

    fn may_be_off(&self, interval: HistoryEventInterval) -> bool {
        self.states(interval).any(|state| !state.is_enabled())
    }

    fn denial_in(
        &self,
        state: &AuthAccounts,
        needed: &[RequiredPermission<'_>],
    ) -> Option<DenialReason> {
        if !state.is_enabled() {
            return None;
        }
        let token = self.indexed.token(self.call);
        let token = token.filter(|_| !self.indexed.has_expired(self.call));
        let Some(token) = token.filter(|token| token.may_be_valid(state)) else {
            return Some(DenialReason::NoValidToken);
        };
        let lacking = needed
            .iter()
            .position(|requirement| !requirement.is_met(token.user, state));
        lacking.map(DenialReason::Lacks)
    }

    /// Returns the cause of violation to report if the server allowed the call, although it should have denied it for
    /// the reason `denial`.
    ///
    /// For a lease, maintenance or membership call, a missing token and an invalid token give the same cause. A server
    /// that skips the auth check of such a call accepts both. An outdated JWT is a cause of its own, because a
    /// server that checks the call can still fail to compare the token with its auth state.
    fn cause_of(&self, denial: DenialReason, needed: &[RequiredPermission<'_>]) -> ViolationCause {
        let first = needed
            .first()
            .map_or(causes::KEY_PERMISSION, |first| first.cause);
        let invalid_token = ViolationCause {
            impact: first.impact,
            ..causes::INVALID_TOKEN_ACCEPTED
        };
        match (denial, self.category) {
            (DenialReason::Lacks(index), _) => needed[index].cause,
            _ if self.indexed.jwt(self.call).is_some() => invalid_token,
            (_, CallAuthorisationCategory::Lease) => match self.call.op {
                Op::LeaseTimeToLive { .. } | Op::Leases {} => causes::LEASE_ANONYMOUS_READ,
                _ => causes::LEASE_ANONYMOUS,
            },
            (_, CallAuthorisationCategory::ClusterInfo) => causes::CLUSTER_INFO_ANONYMOUS,
            (_, CallAuthorisationCategory::Administration(cause)) => cause,
            _ if self.call.token.is_some() => invalid_token,
            _ => first,
        }
    }

    fn describe_lack(&self, requirement: &RequiredPermission<'_>, state: &AuthAccounts) -> String {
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
        self.indexed.token(self.call).map_or("", |token| token.user)
    }

    fn states(
        &self,
        interval: HistoryEventInterval,
    ) -> impl Iterator<Item = &'e AuthAccounts> + use<'e, 'h> {
        self.indexed.states.during(interval)
    }
}
