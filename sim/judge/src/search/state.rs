//! The state of the linearization search, and the effect of one call on it. The state consists of the reference model
//! and the issued tokens. A token stays valid until its user is deleted, the password is changed or auth is disabled.

use super::calls::{CallOutcomeForLinearization, ObservedCall};
use super::slice::CallsOnOneUserOrRole;
use crate::model::reply_comparison::{replies_match, replies_match_despite_ties};
use crate::model::{FingerprintHasher, ReferenceModel, Refusal};
use crate::record::{Op, Reply};
use imbl::OrdMap;
use std::sync::Arc;

/// Selects the calls that a linearization search checks: either all calls of the history, or only the calls that
/// concern one user or one role.
#[derive(Clone, Copy, Debug)]
pub(super) enum CallsToLinearize<'s, 'h> {
    /// The search covers the whole history. It checks every response in full, including the revisions in the response.
    Whole,
    /// The search covers only the calls that concern one user or role, which the field selects. It checks only the auth
    /// decisions on those calls.
    Slice(&'s CallsOnOneUserOrRole<'h>),
}

impl CallsToLinearize<'_, '_> {
    fn tracks_permissions(self, op: &Op) -> bool {
        match self {
            CallsToLinearize::Whole => true,
            CallsToLinearize::Slice(slice) => slice.tracks_permissions(op),
        }
    }
}

/// The auth state at the moment when a login issued a token. It holds the token's user, that user's epoch, and the auth
/// revision.
///
/// A user's epoch is a number that changes when the user is deleted, when the user's password changes, and when auth is
/// disabled. The token stays valid until the epoch changes.
#[derive(Clone, Debug)]
struct AuthStateAtLogin {
    user: Arc<str>,
    epoch: u64,
    auth_revision: u64,
}

/// Modelled state of the cluster after the calls that the search has linearized so far.
#[derive(Clone, Debug, Default)]
pub(super) struct SearchState {
    pub(super) model: ReferenceModel,
    tokens: OrdMap<u64, AuthStateAtLogin>,
}

/// Result of executing a call as the next one in the linearization.
#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "the value is short-lived, and boxing would add an allocation to each of millions of steps"
)]
pub(super) enum CallExecutionResult {
    /// The call cannot have produced its response in this state.
    Invalid,
    /// The call is valid and leaves the state unchanged.
    Unchanged,
    /// The call is valid and leads to this state.
    Changed(SearchState),
}

impl SearchState {
    /// Returns a hash of the state, by which the search recognises states that it has already visited.
    ///
    /// If two states have the same hash, they are equivalent for the calls that `scope` covers: any sequence of those
    /// calls is valid in both states or in neither.
    pub(super) fn fingerprint(&self, scope: CallsToLinearize<'_, '_>) -> u128 {
        match scope {
            CallsToLinearize::Whole => {
                let accounts = self.model.accounts().fingerprint();
                accounts ^ self.model.keys().fingerprint() ^ self.fingerprint_of_tokens()
            }
            CallsToLinearize::Slice(slice) => self.fingerprint_of_slice(slice),
        }
    }

    /// Returns a hash of two facts about each token: whether the token is valid, and whether auth has been disabled
    /// since the token was issued.
    ///
    /// The hash does not include the auth revision at which a token became invalid. That revision makes no difference,
    /// because an invalid token never becomes valid again.
    fn fingerprint_of_tokens(&self) -> u128 {
        let accounts = self.model.accounts();
        let mut hasher = FingerprintHasher::of("tokens");
        for (login, binding) in &self.tokens {
            let is_alive = accounts.epoch(&binding.user) == Some(binding.epoch);
            let was_off_since = accounts.epoch_floor() > binding.auth_revision;
            hasher.number(*login);
            hasher.number(u64::from(is_alive) + 2 * u64::from(was_off_since));
        }
        hasher.finish()
    }

    /// Returns a hash of the part of the state that is relevant to the one user or role that `slice` selects.
    ///
    /// The hash covers which tokens are valid, but it does not cover the auth revision. Two states therefore have the
    /// same hash if they differ only in the number of auth changes that led to them.
    fn fingerprint_of_slice(&self, slice: &CallsOnOneUserOrRole<'_>) -> u128 {
        let accounts = self.model.accounts();
        let mut hasher = FingerprintHasher::of("part");
        hasher.number(u64::from(accounts.is_enabled()));
        if let Some(user) = accounts.user(slice.user) {
            hasher.text(&user.password);
            for role in accounts.roles_of(slice.user) {
                hasher.text(&role);
            }
        }
        for role in slice.roles() {
            hasher.text(role);
            let known = accounts.role_exists(role);
            hasher.number(u64::from(known));
            let mut grants = accounts.permissions_of(role);
            grants.sort();
            for grant in grants {
                hasher.number(grant.kind as u64);
                hasher.text(&grant.key);
                hasher.text(&grant.range_end);
            }
        }
        let epoch = accounts.epoch(slice.user);
        for (login, binding) in &self.tokens {
            if *binding.user == *slice.user {
                let is_alive = epoch == Some(binding.epoch);
                let was_off_since = accounts.epoch_floor() > binding.auth_revision;
                hasher.number(*login);
                hasher.number(u64::from(is_alive) + 2 * u64::from(was_off_since));
            }
        }
        hasher.finish()
    }

    /// Executes `call` on this state, as the next call in the linearization. The call's outcome is treated as unknown:
    /// even if the call has a response, that response is not checked.
    pub(super) fn step_unknown(
        &self,
        call: &ObservedCall<'_>,
        scope: CallsToLinearize<'_, '_>,
    ) -> CallExecutionResult {
        self.execute(call, None, scope)
    }

    /// Executes a call as the next one in the linearization, and checks its response against this state.
    pub(super) fn step(
        &self,
        call: &ObservedCall<'_>,
        scope: CallsToLinearize<'_, '_>,
    ) -> CallExecutionResult {
        match call.result {
            CallOutcomeForLinearization::NoEffect => CallExecutionResult::Unchanged,
            CallOutcomeForLinearization::Refused(refusal) => {
                if self.is_refusal_correct(call, refusal, scope) {
                    CallExecutionResult::Unchanged
                } else {
                    CallExecutionResult::Invalid
                }
            }
            CallOutcomeForLinearization::Done(reply) => self.execute(call, Some(reply), scope),
            CallOutcomeForLinearization::Unknown => self.execute(call, None, scope),
        }
    }

    /// Returns whether `refusal` is a correct response to the call in this state.
    fn is_refusal_correct(
        &self,
        call: &ObservedCall<'_>,
        refusal: Refusal,
        scope: CallsToLinearize<'_, '_>,
    ) -> bool {
        let accounts = self.model.accounts();
        if let Op::Login { user, password } = call.op {
            return match refusal {
                Refusal::NotEnabled => !accounts.is_enabled(),
                Refusal::AuthFailed => !self.model.accounts().is_password(user, password),
                _ => accounts.login_error(user, password) == Some(refusal),
            };
        }
        let binding = call.token.and_then(|login| self.tokens.get(&login));
        let tracks_caller = match scope {
            CallsToLinearize::Whole => true,
            CallsToLinearize::Slice(slice) => slice.tracks_caller(call),
        };
        match refusal {
            Refusal::InvalidToken | Refusal::UserEmpty | Refusal::PermissionDenied
                if !tracks_caller =>
            {
                true
            }
            // An invalid token never becomes valid, and a token that was never issued is invalid.
            Refusal::InvalidToken => {
                call.token.is_some() && (call.token_may_have_expired || !self.has_valid_token(call))
            }
            // The cluster tracks the validity of simple tokens itself, so an old auth revision is never a correct
            // reason.
            Refusal::OldRevision => false,
            // A member ignores the token while auth is disabled, and it may have handled the call in such an earlier
            // state.
            Refusal::UserEmpty if call.token.is_some() => {
                let was_off_since =
                    binding.is_none_or(|binding| accounts.epoch_floor() > binding.auth_revision);
                accounts.is_enabled() && was_off_since
            }
            // A running stream has its permission checked again, but not its token.
            Refusal::PermissionDenied
                if call.may_have_chunks()
                    && binding.is_some()
                    && accounts.is_enabled()
                    && accounts.user(call.user).is_none() =>
            {
                true
            }
            // A stream of the latest revision can be overtaken by a compaction.
            Refusal::Compacted
                if call.may_have_chunks() && matches!(call.op, Op::Get { revision: ..=0, .. }) =>
            {
                self.authorise(call, scope).is_ok() && self.model.keys().compacted() > 1
            }
            Refusal::UserEmpty | Refusal::PermissionDenied => match self.authorise(call, scope) {
                // If the scope does not track the permissions, they may have been missing.
                Ok(()) => {
                    refusal == Refusal::PermissionDenied
                        && !scope.tracks_permissions(call.op)
                        && accounts.is_enabled()
                }
                Err(expected) => expected == refusal,
            },
            // The call failed one of its own preconditions, which implies that the caller was authorised.
            refusal => {
                let is_authorised = !tracks_caller || self.authorise(call, scope).is_ok();
                is_authorised
                    && self
                        .check_preconditions(call, scope)
                        .is_none_or(|expected| expected == Err(refusal))
            }
        }
    }

    /// Checks the preconditions of the call, for example that the user whom it deletes exists. The caller is assumed to
    /// be authorised.
    ///
    /// Returns `None` if the preconditions cannot be checked. This happens if `scope` limits the search to one user or
    /// role, and the preconditions depend on other state.
    fn check_preconditions(
        &self,
        call: &ObservedCall<'_>,
        scope: CallsToLinearize<'_, '_>,
    ) -> Option<Result<(), Refusal>> {
        match scope {
            CallsToLinearize::Whole => Some(self.model.check(call.op)),
            CallsToLinearize::Slice(slice) if slice.tracks_preconditions(call.op) => {
                Some(self.model.accounts().check(call.op))
            }
            CallsToLinearize::Slice(_) => None,
        }
    }

    /// Returns `Ok` if the call should succeed in this state. Otherwise returns the error that the call should get. If
    /// `scope` limits the search to one user or role, checks that need any other state are skipped.
    pub(super) fn expected_decision(
        &self,
        call: &ObservedCall<'_>,
        scope: CallsToLinearize<'_, '_>,
    ) -> Result<(), Refusal> {
        if let Op::Login { user, password } = call.op {
            let error = self.model.accounts().login_error(user, password);
            return error.map_or(Ok(()), Err);
        }
        match scope {
            CallsToLinearize::Slice(slice) if !slice.tracks_caller(call) => {}
            _ => self.authorise(call, scope)?,
        }
        self.check_preconditions(call, scope).unwrap_or(Ok(()))
    }

    /// Returns whether the caller is authorised to make the call, and the call's preconditions hold. If `scope` limits
    /// the search to one user or role, checks that need any other state are skipped.
    fn accepts(&self, call: &ObservedCall<'_>, scope: CallsToLinearize<'_, '_>) -> bool {
        let is_authorised = match scope {
            CallsToLinearize::Slice(slice) if !slice.tracks_caller(call) => true,
            _ => self.authorise(call, scope).is_ok(),
        };
        is_authorised
            && self
                .check_preconditions(call, scope)
                .is_none_or(|result| result.is_ok())
    }

    /// Checks the caller's token and permissions. A search that is limited to one user or role does not know all
    /// permissions. If `scope` does not track a permission that the call needs, the caller is assumed to have it.
    fn authorise(
        &self,
        call: &ObservedCall<'_>,
        scope: CallsToLinearize<'_, '_>,
    ) -> Result<(), Refusal> {
        let accounts = self.model.accounts();
        if !accounts.is_enabled()
            || call.is_assumed_authorised
            || matches!(call.op, Op::AuthStatus {})
        {
            return Ok(());
        }
        if call.token.is_none() {
            return Err(Refusal::UserEmpty);
        }
        if !self.has_valid_token(call) {
            return Err(Refusal::InvalidToken);
        }
        if !scope.tracks_permissions(call.op) || accounts.may(call.user, call.op) {
            Ok(())
        } else {
            Err(Refusal::PermissionDenied)
        }
    }

    /// Returns whether the call's token is valid. A token is valid unless one of three things has happened since the
    /// login that issued it: its user was deleted, the user's password was changed, or auth was disabled.
    fn has_valid_token(&self, call: &ObservedCall<'_>) -> bool {
        let binding = call.token.and_then(|login| self.tokens.get(&login));
        binding.is_some_and(|binding| self.model.accounts().epoch(call.user) == Some(binding.epoch))
    }

    fn execute(
        &self,
        call: &ObservedCall<'_>,
        response: Option<&Reply>,
        scope: CallsToLinearize<'_, '_>,
    ) -> CallExecutionResult {
        if let Op::Login { user, password } = call.op {
            return self.log_in(call, user, password);
        }
        // This check is cheap, and rejects nearly all candidates in a long history.
        let revision = self.model.kv_revision();
        if let (CallsToLinearize::Whole, Some(response)) = (scope, response)
            && (response.revision != 0 || call.op.is_data())
            && response.revision != revision
            && response.revision != revision.saturating_add(1)
        {
            return CallExecutionResult::Invalid;
        }
        if revision >= call.revision_max || !self.accepts(call, scope) {
            return CallExecutionResult::Invalid;
        }
        if let CallsToLinearize::Slice(slice) = scope {
            return self.execute_in_slice(call, response, slice);
        }
        let mut after = self.model.clone();
        let reply = after.perform(0, call.op);
        if response.is_some_and(|response| !replies_match_despite_ties(call.op, response, &reply)) {
            return CallExecutionResult::Invalid;
        }
        self.transition_to(after)
    }

    fn execute_in_slice(
        &self,
        call: &ObservedCall<'_>,
        response: Option<&Reply>,
        slice: &CallsOnOneUserOrRole<'_>,
    ) -> CallExecutionResult {
        if slice.is_affected_by(call.op) {
            let mut after = self.model.clone();
            after.perform(0, call.op);
            return self.transition_to(after);
        }
        let Some(response) = response else {
            return CallExecutionResult::Unchanged;
        };
        let is_correct = match call.op {
            Op::AuthStatus {} => response
                .auth
                .is_none_or(|auth| auth.enabled == self.model.accounts().is_enabled()),
            Op::UserList {} => {
                let is_listed = response.names.iter().any(|name| name == slice.user);
                is_listed == self.model.accounts().user(slice.user).is_some()
            }
            Op::RoleList {} => slice.roles().all(|role| {
                let is_listed = response.names.iter().any(|name| name == role);
                is_listed == self.model.accounts().role_exists(role)
            }),
            op if slice.tracks_preconditions(op) => {
                let mut reply = self.model.clone().perform(0, op);
                reply.revision = response.revision;
                replies_match(op, response, &reply)
            }
            _ => true,
        };
        if is_correct {
            CallExecutionResult::Unchanged
        } else {
            CallExecutionResult::Invalid
        }
    }

    fn transition_to(&self, after: ReferenceModel) -> CallExecutionResult {
        let is_same = after.kv_revision() == self.model.kv_revision()
            && after.keys().compacted() == self.model.keys().compacted()
            && after.accounts().generation() == self.model.accounts().generation();
        if is_same {
            return CallExecutionResult::Unchanged;
        }
        CallExecutionResult::Changed(SearchState {
            model: after,
            ..self.clone()
        })
    }

    fn log_in(&self, call: &ObservedCall<'_>, user: &str, password: &str) -> CallExecutionResult {
        let accounts = self.model.accounts();
        let Some(epoch) = accounts.epoch(user) else {
            return CallExecutionResult::Invalid;
        };
        if !accounts.is_enabled() || !self.model.accounts().is_password(user, password) {
            return CallExecutionResult::Invalid;
        }
        if !call.token_is_used {
            return CallExecutionResult::Unchanged;
        }
        let binding = AuthStateAtLogin {
            user: user.into(),
            epoch,
            auth_revision: accounts.revision(),
        };
        let mut after = self.clone();
        after.tokens.insert(call.number, binding);
        CallExecutionResult::Changed(after)
    }
}
