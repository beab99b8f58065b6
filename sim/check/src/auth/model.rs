//! The sequential specification of users, roles, permissions, tokens and the values that they protect.

use super::call::{
    AuthCall, AuthOperation, AuthResponse, Caller, Credentials, Grantee, Permission, Phase,
};
use super::relation::{Relation, common};
use gatehouse_judge::linearizability::{History, Model, RecordedCall};
use gatehouse_judge::text::Text;
use imbl::{OrdMap, OrdSet};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The consistency that decisions must have.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Level {
    Linearizable,
    /// A decision uses one state, which may be this old. A read may return any value written before its decision.
    Stale(Duration),
    /// The token and the permissions may come from different states, each this old. Values are not checked.
    Cached(Duration),
}

impl Level {
    pub(crate) fn bound(self) -> Option<Duration> {
        match self {
            Level::Linearizable => None,
            Level::Stale(bound) | Level::Cached(bound) => Some(bound),
        }
    }

    pub(super) fn checks_values(self) -> bool {
        !matches!(self, Level::Cached(_))
    }
}

#[derive(Clone)]
pub(crate) struct Auth {
    pub(super) initial_value: Text,
    pub(super) level: Level,
    /// Whether any call may return a value that has been overwritten.
    pub(super) keeps_old_values: bool,
    /// The credentials with which each token was requested.
    pub(super) logins: BTreeMap<Text, Credentials>,
    /// All permissions and deny rules of the history, by resource or prefix.
    rules: BTreeMap<Text, BTreeSet<Permission>>,
    /// The lengths of the keys of `rules`. Looking up every prefix of a name would take quadratic time.
    lengths: BTreeSet<usize>,
}

#[derive(Clone, Default, PartialEq, Hash)]
pub(crate) struct AuthState {
    accounts: OrdMap<Text, Account>,
    grants: Relation<Grantee, Permission>,
    /// The deny rules among `grants`.
    deny_rules: OrdSet<Permission>,
    /// Pairs of a member and its role.
    roles: Relation<Grantee, Grantee>,
    /// The roles that have been given a role.
    member_roles: OrdSet<Grantee>,
    /// The epoch that the account of each token had at the login.
    tokens: OrdMap<Text, u64>,
    expired: OrdSet<Text>,
    values: OrdMap<Text, Text>,
    written: OrdSet<(Text, Text)>,
    /// The split calls that have been allowed and have not yet taken effect.
    allowed: OrdSet<usize>,
}

#[derive(Clone, Default, PartialEq, Hash)]
struct Account {
    is_deleted: bool,
    password: Option<Text>,
    /// Number of times that the user's tokens were invalidated.
    epoch: u64,
}

/// Queries on a recorded call of the model `auth`.
pub(super) trait AuthCallEffects {
    /// Whether the call succeeded or has an unknown outcome.
    fn may_succeed(&self) -> bool;

    /// Returns the token that the call may have issued, with the credentials of the login.
    fn issued_token(&self) -> Option<(&Text, &Credentials)>;

    fn revealed(&self) -> Option<(&Text, &Text)>;
}

impl AuthCallEffects for RecordedCall<Auth> {
    fn may_succeed(&self) -> bool {
        !self.is_withdrawn() && self.answer().is_none_or(AuthResponse::is_allowed)
    }

    fn issued_token(&self) -> Option<(&Text, &Credentials)> {
        match &self.call.operation {
            AuthOperation::Login {
                credentials, token, ..
            } if self.may_succeed() => Some((token.as_ref()?, credentials)),
            _ => None,
        }
    }

    fn revealed(&self) -> Option<(&Text, &Text)> {
        self.call.operation.revealed(self.answer())
    }
}

impl Model for Auth {
    type Call = AuthCall;
    type Answer = AuthResponse;
    type State = AuthState;

    fn begin(&self) -> AuthState {
        AuthState::default()
    }

    fn step(
        &self,
        state: &AuthState,
        call: &AuthCall,
        answer: Option<&AuthResponse>,
    ) -> Option<AuthState> {
        let answer = answer.unwrap_or(&AuthResponse::Allowed(None));
        let mut after = state.clone();
        let is_possible = match call.phase {
            Phase::Effect(id) => after.allowed.remove(&id).is_some(),
            _ => self.is_correct(state, call, answer),
        };
        if let Phase::Decision(id) = call.phase {
            after.allowed.insert(id);
        } else if answer.is_allowed() {
            self.apply(&mut after, &call.operation);
        }
        is_possible.then_some(after)
    }

    fn tell(&self, call: &AuthCall, answer: Option<&AuthResponse>) -> String {
        let operation = &call.operation;
        let text = match answer {
            None => format!("{operation}, never answered"),
            Some(AuthResponse::Denied) => format!("{operation}, denied"),
            Some(AuthResponse::InvalidToken) => format!("{operation}, token rejected"),
            Some(AuthResponse::Allowed(Some(result))) => format!("{operation}, returned {result}"),
            Some(_) if operation.is_decision() => format!("{operation}, allowed"),
            Some(_) => operation.to_string(),
        };
        let node = call.node.iter().filter(|_| operation.is_access());
        let text = node.fold(text, |text, node| format!("{text} on {node}"));
        text.replace(char::is_control, "\u{fffd}")
    }

    fn tell_state(&self, state: &AuthState) -> String {
        let grants = state
            .grants
            .pairs()
            .map(|(grantee, permission)| format!("{grantee} has {permission}"));
        Vec::from_iter(grants).join(", ")
    }
}

impl Auth {
    pub(super) fn new(history: &History<Auth>, initial_value: Text, level: Level) -> Auth {
        let mut model = Auth {
            initial_value,
            level,
            keeps_old_values: level != Level::Linearizable,
            logins: BTreeMap::new(),
            rules: BTreeMap::new(),
            lengths: BTreeSet::new(),
        };
        for call in &history.calls {
            model.keeps_old_values |= call.call.operation.is_event();
            if let Some((token, credentials)) = call.issued_token() {
                model.logins.insert(token.clone(), credentials.clone());
            }
            if let AuthOperation::Grant(_, rule) = &call.call.operation {
                let rules = model.rules.entry(rule.resource.clone()).or_default();
                rules.insert(rule.clone());
                model.lengths.insert(rule.resource.len());
            }
        }
        model
    }

    pub(super) fn user_of<'m>(&'m self, caller: &'m Caller) -> Option<&'m Text> {
        match caller {
            Caller::User(user) => Some(user),
            Caller::Token(token) => Some(&self.logins.get(token)?.user),
        }
    }

    /// Returns the permissions and the deny rules that cover all of `wanted`.
    pub(super) fn rules_for(&self, wanted: &Permission) -> BTreeSet<&Permission> {
        let name = &wanted.resource;
        let ends = self.lengths.range(..=name.len());
        let prefixes = ends.filter_map(|end| self.rules.get(name.get(..*end)?));
        let covering = prefixes
            .flatten()
            .filter(|rule| rule.is_prefix || !wanted.is_prefix && rule.resource == *name);
        covering.filter(|rule| rule.has_action_of(wanted)).collect()
    }

    fn is_correct(&self, state: &AuthState, call: &AuthCall, answer: &AuthResponse) -> bool {
        match &call.operation {
            AuthOperation::Login { credentials, .. } => {
                state.accepts(credentials) == answer.is_allowed()
            }
            AuthOperation::Access(caller, permission, _) => {
                let is_valid =
                    matches!(call.phase, Phase::Authorisation(_)) || self.is_valid(state, caller);
                let permits = |user| {
                    call.phase == Phase::Authentication || self.permits(state, user, permission)
                };
                let is_allowed = is_valid && self.user_of(caller).is_some_and(permits);
                match answer {
                    AuthResponse::Allowed(_) => {
                        is_allowed && self.has_right_value(state, &call.operation, answer)
                    }
                    AuthResponse::Denied => !is_allowed,
                    AuthResponse::InvalidToken => !is_valid,
                }
            }
            _ => true,
        }
    }

    fn has_right_value(
        &self,
        state: &AuthState,
        operation: &AuthOperation,
        answer: &AuthResponse,
    ) -> bool {
        operation
            .revealed(Some(answer))
            .is_none_or(|(resource, value)| match self.level {
                Level::Cached(_) => true,
                Level::Linearizable if !operation.is_event() => {
                    value == state.values.get(resource).unwrap_or(&self.initial_value)
                }
                _ => {
                    *value == self.initial_value
                        || state.written.contains(&(resource.clone(), value.clone()))
                }
            })
    }

    fn is_valid(&self, state: &AuthState, caller: &Caller) -> bool {
        match caller {
            Caller::User(user) => !state.account(user).is_deleted,
            // A stale login can issue a token in a later epoch than that of its password.
            Caller::Token(token) => self.logins.get(token).is_some_and(|login| {
                state.tokens.get(token) == Some(&state.account(&login.user).epoch)
                    && state.accepts(login)
                    && !state.expired.contains(token)
            }),
        }
    }

    fn permits(&self, state: &AuthState, user: &Text, wanted: &Permission) -> bool {
        let mut held = self.rules_for(wanted);
        held.retain(|rule| state.holds(user, rule));
        let mut inside = wanted.rules_inside(state.deny_rules.range(wanted.lower_bound()..));
        !held.is_empty()
            && held.iter().all(|rule| !rule.is_deny_rule)
            && !inside.any(|rule| state.holds(user, rule))
    }

    fn apply(&self, state: &mut AuthState, operation: &AuthOperation) {
        if let Some((user, password)) = operation.password_change() {
            let account = state.account_mut(user);
            account.password = password.cloned();
            account.epoch += 1;
        }
        if let Some((resource, value)) = operation.written().filter(|_| self.level.checks_values())
        {
            state.values.insert(resource.clone(), value.clone());
            if self.keeps_old_values {
                state.written.insert((resource.clone(), value.clone()));
            }
        }
        match operation {
            AuthOperation::Grant(grantee, rule) => {
                state.grants.insert(grantee, rule);
                state
                    .deny_rules
                    .extend(rule.is_deny_rule.then(|| rule.clone()));
            }
            AuthOperation::Revoke(grantee, rule) => state.revoke(grantee, rule),
            AuthOperation::GiveRole { member, role } => {
                state.roles.insert(member, role);
                if let Grantee::Role(_) = member {
                    state.member_roles.insert(member.clone());
                }
            }
            AuthOperation::TakeRole { member, role } => state.roles.remove(member, role),
            AuthOperation::CreateUser(new) => state.account_mut(&new.user).is_deleted = false,
            AuthOperation::Delete(grantee) => {
                if let Grantee::User(user) = grantee {
                    state.account_mut(user).is_deleted = true;
                }
                for rule in &state.grants.held_by(grantee) {
                    state.revoke(grantee, rule);
                }
                state.roles.remove_holder(grantee);
                for member in &state.roles.holders_of(grantee) {
                    state.roles.remove(member, grantee);
                }
            }
            AuthOperation::Login {
                credentials, token, ..
            } => {
                let epoch = state.account(&credentials.user).epoch;
                state.tokens.extend(token.clone().map(|it| (it, epoch)));
            }
            AuthOperation::Logout(token) => drop(state.tokens.remove(token)),
            AuthOperation::Expire(token) => drop(state.expired.insert(token.clone())),
            AuthOperation::SetPassword(_) | AuthOperation::Access(..) => {}
        }
    }
}

impl AuthState {
    fn account(&self, user: &Text) -> Account {
        self.accounts.get(user).cloned().unwrap_or_default()
    }

    fn account_mut(&mut self, user: &Text) -> &mut Account {
        self.accounts.entry(user.clone()).or_default()
    }

    fn revoke(&mut self, grantee: &Grantee, rule: &Permission) {
        self.grants.remove(grantee, rule);
        if rule.is_deny_rule && self.grants.holders_of(rule).is_empty() {
            self.deny_rules.remove(rule);
        }
    }

    fn accepts(&self, Credentials { user, password }: &Credentials) -> bool {
        let account = self.account(user);
        !account.is_deleted && (password.is_none() || *password == account.password)
    }

    fn holds(&self, user: &Text, rule: &Permission) -> bool {
        let holders = self.grants.holders_of(rule);
        let mut queue = vec![Grantee::Everyone, Grantee::User(user.clone())];
        let mut seen = BTreeSet::new();
        while let Some(member) = queue.pop() {
            let roles = self.roles.held_by(&member);
            if holders.contains(&member) || common(&roles, &holders).next().is_some() {
                return true;
            }
            if seen.insert(member) {
                queue.extend(common(&roles, &self.member_roles).cloned());
            }
        }
        false
    }
}
