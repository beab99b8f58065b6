//! The state of a search and its transitions. It consists of the model and the issued tokens, each bound to its user's
//! epoch at the position of its login.

use super::calls::{Call, Told};
use super::slice::Slice;
use crate::model::{Blend, Model, Refusal};
use crate::record::{Op, Reply};
use crate::sameness::is_same;
use imbl::OrdMap;
use std::sync::Arc;

/// Extent of a search: the whole history or one slice.
#[derive(Clone, Copy, Debug)]
pub(super) enum Scope<'s, 'h> {
    /// Every response is checked in full, including its revisions.
    Whole,
    /// Only the decisions that concern the slice are checked.
    Part(&'s Slice<'h>),
}

impl Scope<'_, '_> {
    fn knows_rights(self, op: &Op) -> bool {
        match self {
            Scope::Whole => true,
            Scope::Part(slice) => slice.knows_rights(op),
        }
    }
}

/// The user, epoch and auth revision of a token at the position of its login.
#[derive(Clone, Debug)]
struct Bound {
    user: Arc<str>,
    epoch: u64,
    auth_revision: u64,
}

/// State of the cluster after a prefix of an order.
#[derive(Clone, Debug, Default)]
pub(super) struct State {
    pub(super) model: Model,
    tokens: OrdMap<u64, Bound>,
}

/// Result of placing a call next in the order.
#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "it lives for a moment, and a box would cost an allocation for each of millions of steps"
)]
pub(super) enum Step {
    /// The call cannot have produced its response in this state.
    Wrong,
    /// The call is valid and leaves the state unchanged.
    Same,
    /// The call is valid and leads to this state.
    New(State),
}

impl State {
    /// Returns a hash of the state. States with the same hash accept the same sequences of calls within the scope.
    pub(super) fn fingerprint(&self, scope: Scope<'_, '_>) -> u128 {
        match scope {
            Scope::Whole => {
                let accounts = self.model.accounts().fingerprint();
                accounts ^ self.model.keys().fingerprint() ^ self.fingerprint_of_tokens()
            }
            Scope::Part(slice) => self.fingerprint_of(slice),
        }
    }

    /// Hashes which tokens are valid, and whether auth has been disabled since each was issued. The epoch numbers do
    /// not matter, because an epoch never recurs.
    fn fingerprint_of_tokens(&self) -> u128 {
        let accounts = self.model.accounts();
        let mut blend = Blend::of("tokens");
        for (login, bound) in &self.tokens {
            let is_alive = accounts.epoch(&bound.user) == Some(bound.epoch);
            let was_off_since = accounts.epoch_floor() > bound.auth_revision;
            blend.number(*login);
            blend.number(u64::from(is_alive) + 2 * u64::from(was_off_since));
        }
        blend.finish()
    }

    /// Hashes the state that a slice tracks. A slice depends on which tokens are valid but not on the auth revision
    /// itself, so states that differ only in the number of changes hash alike.
    fn fingerprint_of(&self, slice: &Slice<'_>) -> u128 {
        let accounts = self.model.accounts();
        let mut blend = Blend::of("part");
        blend.number(u64::from(accounts.is_enabled()));
        if let Some(user) = accounts.user(slice.user) {
            blend.text(&user.password);
            for role in accounts.roles_of(slice.user) {
                blend.text(&role);
            }
        }
        for role in slice.roles() {
            blend.text(role);
            let known = accounts.knows_role(role);
            blend.number(u64::from(known));
            let mut grants = accounts.permissions_of(role);
            grants.sort();
            for grant in grants {
                blend.number(grant.kind as u64);
                blend.text(&grant.key);
                blend.text(&grant.range_end);
            }
        }
        let epoch = accounts.epoch(slice.user);
        for (login, bound) in &self.tokens {
            if *bound.user == *slice.user {
                let is_alive = epoch == Some(bound.epoch);
                let was_off_since = accounts.epoch_floor() > bound.auth_revision;
                blend.number(*login);
                blend.number(u64::from(is_alive) + 2 * u64::from(was_off_since));
            }
        }
        blend.finish()
    }

    /// Places an optional call next, ignoring any response that it has.
    pub(super) fn step_unknown(&self, call: &Call<'_>, scope: Scope<'_, '_>) -> Step {
        self.carry_out(call, None, scope)
    }

    /// Places a call next, and checks its response against this state.
    pub(super) fn step(&self, call: &Call<'_>, scope: Scope<'_, '_>) -> Step {
        match call.told {
            Told::Nothing => Step::Same,
            Told::Refused(refusal) => {
                if self.explains(call, refusal, scope) {
                    Step::Same
                } else {
                    Step::Wrong
                }
            }
            Told::Done(reply) => self.carry_out(call, Some(reply), scope),
            Told::Unknown => self.carry_out(call, None, scope),
        }
    }

    /// Returns whether `refusal` is a correct response to the call in this state.
    fn explains(&self, call: &Call<'_>, refusal: Refusal, scope: Scope<'_, '_>) -> bool {
        let accounts = self.model.accounts();
        if let Op::Login { user, password } = call.op {
            return match refusal {
                Refusal::NotEnabled => !accounts.is_enabled(),
                Refusal::AuthFailed => !self.model.accounts().is_password(user, password),
                _ => false,
            };
        }
        let bound = call.token.and_then(|login| self.tokens.get(&login));
        let knows_caller = match scope {
            Scope::Whole => true,
            Scope::Part(slice) => slice.knows_caller(call),
        };
        match refusal {
            Refusal::InvalidToken | Refusal::UserEmpty | Refusal::PermissionDenied
                if !knows_caller =>
            {
                true
            }
            // An invalid token never becomes valid, and a token that was never issued is invalid.
            Refusal::InvalidToken => {
                call.token.is_some() && (call.may_have_died || !self.is_alive(call))
            }
            // The cluster tracks the validity of simple tokens itself, so an old auth revision is never a correct
            // reason.
            Refusal::OldRevision => false,
            // A member ignores the token while auth is disabled, and it may have handled the call in such an earlier
            // state.
            Refusal::UserEmpty if call.token.is_some() => {
                let was_off_since =
                    bound.is_none_or(|bound| accounts.epoch_floor() > bound.auth_revision);
                accounts.is_enabled() && was_off_since
            }
            Refusal::UserEmpty | Refusal::PermissionDenied => match self.admit(call, scope) {
                // If the scope does not track the permissions, they may have been missing.
                Ok(()) => {
                    refusal == Refusal::PermissionDenied
                        && !scope.knows_rights(call.op)
                        && accounts.is_enabled()
                }
                Err(found) => found == refusal,
            },
            // The call failed one of its own preconditions, which implies that the caller was authorised.
            refusal => {
                let may_ask = !knows_caller || self.admit(call, scope).is_ok();
                may_ask
                    && self
                        .conditions(call, scope)
                        .is_none_or(|found| found == Err(refusal))
            }
        }
    }

    /// Checks the call's own preconditions, assuming that the caller is authorised. Returns `None` if the scope does
    /// not track them.
    fn conditions(&self, call: &Call<'_>, scope: Scope<'_, '_>) -> Option<Result<(), Refusal>> {
        match scope {
            Scope::Whole => Some(self.model.check(call.op)),
            Scope::Part(slice) if slice.knows_conditions(call.op) => {
                Some(self.model.accounts().check(call.op))
            }
            Scope::Part(_) => None,
        }
    }

    /// Returns the correct decision for the call in this state, as far as the scope can tell.
    pub(super) fn verdict(&self, call: &Call<'_>, scope: Scope<'_, '_>) -> Result<(), Refusal> {
        if let Op::Login { user, password } = call.op {
            return if !self.model.accounts().is_enabled() {
                Err(Refusal::NotEnabled)
            } else if self.model.accounts().is_password(user, password) {
                Ok(())
            } else {
                Err(Refusal::AuthFailed)
            };
        }
        match scope {
            Scope::Part(slice) if !slice.knows_caller(call) => {}
            _ => self.admit(call, scope)?,
        }
        self.conditions(call, scope).unwrap_or(Ok(()))
    }

    /// Returns whether the call is authorised and its preconditions hold, as far as the scope can tell.
    fn accepts(&self, call: &Call<'_>, scope: Scope<'_, '_>) -> bool {
        let may_ask = match scope {
            Scope::Part(slice) if !slice.knows_caller(call) => true,
            _ => self.admit(call, scope).is_ok(),
        };
        may_ask
            && self
                .conditions(call, scope)
                .is_none_or(|found| found.is_ok())
    }

    /// Checks the caller's token and permissions, as far as the scope can tell.
    fn admit(&self, call: &Call<'_>, scope: Scope<'_, '_>) -> Result<(), Refusal> {
        let accounts = self.model.accounts();
        if !accounts.is_enabled() || matches!(call.op, Op::AuthStatus {}) {
            return Ok(());
        }
        if call.token.is_none() {
            return Err(Refusal::UserEmpty);
        }
        if !self.is_alive(call) {
            return Err(Refusal::InvalidToken);
        }
        if !scope.knows_rights(call.op) || accounts.may(call.user, call.op) {
            Ok(())
        } else {
            Err(Refusal::PermissionDenied)
        }
    }

    /// Returns whether the call's token was issued in its user's current epoch.
    fn is_alive(&self, call: &Call<'_>) -> bool {
        let bound = call.token.and_then(|login| self.tokens.get(&login));
        bound.is_some_and(|bound| self.model.accounts().epoch(call.user) == Some(bound.epoch))
    }

    fn carry_out(&self, call: &Call<'_>, told: Option<&Reply>, scope: Scope<'_, '_>) -> Step {
        if let Op::Login { user, password } = call.op {
            return self.log_in(call, user, password);
        }
        // This check is cheap, and rejects nearly all candidates in a long history.
        let revision = self.model.kv_revision();
        if let (Scope::Whole, Some(told)) = (scope, told)
            && (told.revision != 0 || call.op.is_data())
            && told.revision != revision
            && told.revision != revision.saturating_add(1)
        {
            return Step::Wrong;
        }
        if !self.accepts(call, scope) {
            return Step::Wrong;
        }
        if let Scope::Part(slice) = scope {
            return self.carry_out_part(call, told, slice);
        }
        let mut after = self.model.clone();
        let reply = after.perform(0, call.op);
        if told.is_some_and(|told| !is_same(call.op, told, &reply)) {
            return Step::Wrong;
        }
        self.moved_to(after)
    }

    fn carry_out_part(&self, call: &Call<'_>, told: Option<&Reply>, slice: &Slice<'_>) -> Step {
        if slice.changes_with(call.op) {
            let mut after = self.model.clone();
            after.perform(0, call.op);
            return self.moved_to(after);
        }
        let Some(told) = told else { return Step::Same };
        let is_right = match call.op {
            Op::AuthStatus {} => told
                .auth
                .is_none_or(|auth| auth.enabled == self.model.accounts().is_enabled()),
            Op::UserList {} => {
                let is_listed = told.names.iter().any(|name| name == slice.user);
                is_listed == self.model.accounts().user(slice.user).is_some()
            }
            Op::RoleList {} => slice.roles().all(|role| {
                let is_listed = told.names.iter().any(|name| name == role);
                is_listed == self.model.accounts().knows_role(role)
            }),
            op if slice.knows_conditions(op) => {
                let mut reply = self.model.clone().perform(0, op);
                reply.revision = told.revision;
                is_same(op, told, &reply)
            }
            _ => true,
        };
        if is_right { Step::Same } else { Step::Wrong }
    }

    fn moved_to(&self, after: Model) -> Step {
        let is_same = after.kv_revision() == self.model.kv_revision()
            && after.keys().compacted() == self.model.keys().compacted()
            && after.accounts().generation() == self.model.accounts().generation();
        if is_same {
            return Step::Same;
        }
        Step::New(State {
            model: after,
            ..self.clone()
        })
    }

    fn log_in(&self, call: &Call<'_>, user: &str, password: &str) -> Step {
        let accounts = self.model.accounts();
        let Some(epoch) = accounts.epoch(user) else {
            return Step::Wrong;
        };
        if !accounts.is_enabled() || !self.model.accounts().is_password(user, password) {
            return Step::Wrong;
        }
        if !call.token_is_used {
            return Step::Same;
        }
        let bound = Bound {
            user: user.into(),
            epoch,
            auth_revision: accounts.revision(),
        };
        let mut after = self.clone();
        after.tokens.insert(call.number, bound);
        Step::New(after)
    }
}
