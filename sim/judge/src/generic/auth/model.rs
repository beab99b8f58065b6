//! The sequential specification of users, roles, permissions, tokens and the values that they protect.

use super::call::{
    AccessKind, AuthCall, AuthOperation, AuthResponse, Caller, Credentials, Grantee, Permission,
    Phase,
};
use crate::generic::linearizability::Model;
use crate::text::Text;
use imbl::{OrdMap, OrdSet};

#[derive(Clone)]
pub(crate) struct Auth {
    pub(super) initial_value: Text,
    /// Whether decisions may be stale. A read may then return any value that was written before its decision.
    pub(super) allows_stale: bool,
    pub(super) checks_values: bool,
}

#[derive(Clone, Default, PartialEq, Hash)]
pub(crate) struct AuthState {
    accounts: OrdMap<Text, Account>,
    grants: OrdMap<Grantee, OrdSet<Permission>>,
    /// The login of each token, and the epoch of its account at that time.
    tokens: OrdMap<Text, (Credentials, u64)>,
    readable_values: OrdMap<Text, OrdSet<Text>>,
    /// The split calls that have been allowed and have not yet taken effect.
    allowed: OrdSet<usize>,
}

#[derive(Clone, Default, PartialEq, Hash)]
struct Account {
    is_deleted: bool,
    password: Option<Text>,
    /// Number of times that the user's tokens were invalidated.
    epoch: u64,
    roles: OrdSet<Text>,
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
            Phase::Whole | Phase::Decision(_) => self.is_correct(state, &call.operation, answer),
        };
        if let Phase::Decision(id) = call.phase {
            after.allowed.insert(id);
        } else if answer.is_allowed() {
            self.apply(&mut after, &call.operation, answer.result());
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
        text.replace(char::is_control, "\u{fffd}")
    }

    fn tell_state(&self, state: &AuthState) -> String {
        let grants = state.grants.iter().flat_map(|(grantee, held)| {
            held.iter()
                .map(move |permission| format!("{grantee} has {permission}"))
        });
        Vec::from_iter(grants).join(", ")
    }
}

impl Auth {
    pub(crate) fn new(initial_value: Text, allows_stale: bool) -> Auth {
        Auth {
            initial_value,
            allows_stale,
            checks_values: true,
        }
    }

    fn is_correct(
        &self,
        state: &AuthState,
        operation: &AuthOperation,
        answer: &AuthResponse,
    ) -> bool {
        match operation {
            AuthOperation::Login(credentials) => state.accepts(credentials) == answer.is_allowed(),
            AuthOperation::Access(caller, permission, _) => {
                let user = state.user_of(caller);
                let is_allowed = user.is_some_and(|user| state.permits(user, permission));
                let is_readable =
                    |value: &Text| match state.readable_values.get(&permission.resource) {
                        _ if !self.checks_values => true,
                        Some(values) => values.contains(value),
                        None => *value == self.initial_value,
                    };
                match answer {
                    AuthResponse::Allowed(value) => {
                        is_allowed && value.as_ref().is_none_or(is_readable)
                    }
                    AuthResponse::Denied => !is_allowed,
                    AuthResponse::InvalidToken => user.is_none(),
                }
            }
            _ => true,
        }
    }

    fn apply(&self, state: &mut AuthState, operation: &AuthOperation, token: Option<&Text>) {
        if let Some((user, password)) = operation.password_change() {
            let account = state.account_mut(user);
            account.password = password.cloned();
            account.epoch += 1;
        }
        match operation {
            AuthOperation::Grant(grantee, permission) => {
                drop(state.grants_mut(grantee).insert(permission.clone()))
            }
            AuthOperation::Revoke(grantee, permission) => {
                drop(state.grants_mut(grantee).remove(permission))
            }
            AuthOperation::GiveRole { user, role } => {
                drop(state.account_mut(user).roles.insert(role.clone()))
            }
            AuthOperation::TakeRole { user, role } => {
                drop(state.account_mut(user).roles.remove(role))
            }
            AuthOperation::CreateUser(new) => state.account_mut(&new.user).is_deleted = false,
            AuthOperation::DeleteUser(user) => {
                state.account_mut(user).is_deleted = true;
                state.account_mut(user).roles.clear();
                state.grants.remove(&Grantee::User(user.clone()));
            }
            AuthOperation::Login(credentials) => {
                let login = (credentials.clone(), state.account(&credentials.user).epoch);
                state
                    .tokens
                    .extend(token.map(|token| (token.clone(), login)));
            }
            AuthOperation::Logout(token) => drop(state.tokens.remove(token)),
            AuthOperation::Access(_, permission, AccessKind::Write(value)) => {
                let values = state.readable_values.entry(permission.resource.clone());
                let values = values.or_insert_with(|| OrdSet::unit(self.initial_value.clone()));
                if !self.allows_stale {
                    values.clear();
                }
                values.insert(value.clone());
            }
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

    fn grants_mut(&mut self, grantee: &Grantee) -> &mut OrdSet<Permission> {
        self.grants.entry(grantee.clone()).or_default()
    }

    fn accepts(&self, Credentials { user, password }: &Credentials) -> bool {
        let account = self.account(user);
        !account.is_deleted && (password.is_none() || *password == account.password)
    }

    fn user_of<'s>(&'s self, caller: &'s Caller) -> Option<&'s Text> {
        match caller {
            Caller::User(user) => (!self.account(user).is_deleted).then_some(user),
            Caller::Token(token) => {
                let (login, epoch) = self.tokens.get(token)?;
                // A stale login can issue a token in a later epoch than that of its password.
                (self.account(&login.user).epoch == *epoch && self.accepts(login))
                    .then_some(&login.user)
            }
        }
    }

    fn permits(&self, user: &Text, wanted: &Permission) -> bool {
        let roles = self.account(user).roles.into_iter().map(Grantee::Role);
        let grantees = roles.chain([Grantee::User(user.clone())]);
        let is_covering_prefix = |held: &Permission| {
            held.action == wanted.action && wanted.resource.starts_with(held.resource.as_str())
        };
        let mut held = grantees.filter_map(|grantee| self.grants.get(&grantee));
        held.any(|held| {
            held.contains(wanted)
                || held
                    .iter()
                    .rev()
                    .take_while(|held| held.is_prefix)
                    .any(is_covering_prefix)
        })
    }
}
