//! Translates the calls of the model `auth` into conditions on variables and assignments to them, for the search.

use super::call::{
    AccessKind, AuthOperation, AuthResponse, Caller, Credentials, Grantee, Permission, Phase,
};
use super::model::Auth;
use crate::generic::linearizability::{
    Condition, Constraint, History, NEVER, RecordedCall, Variables,
};
use crate::text::Text;
use std::collections::{BTreeMap, BTreeSet};

/// A part of the state. `Password` and `Value` hold a text; the others are flags, which are empty while unset.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Variable<'h> {
    Granted(&'h Grantee, &'h Permission),
    HasRole(&'h Text, &'h Text),
    Deleted(&'h Text),
    Password(&'h Text),
    ValidToken(&'h Text),
    Value(&'h Text),
    WasWritten(&'h Text, &'h Text),
    Allowed(usize),
}

/// Returns the constraint of each call, and the variables to which they refer by index.
pub(super) fn translate<'h>(
    model: &'h Auth,
    history: &'h History<Auth>,
) -> (Vec<Constraint>, Vec<Variable<'h>>) {
    let mut translator = Translator {
        model,
        variables: Variables::new(),
        grants: BTreeMap::new(),
        rights: BTreeMap::new(),
        logins: BTreeMap::new(),
        permitted: BTreeMap::new(),
    };
    history.calls.iter().for_each(|call| translator.index(call));
    let mut constraints =
        Vec::from_iter(history.calls.iter().map(|call| translator.constraint(call)));
    for (change, token) in invalidations(history) {
        let token = translator.variables.number(Variable::ValidToken(token));
        constraints[change].writes.push((token, Text::default()));
    }
    (constraints, translator.variables.names)
}

/// Returns the token that `call` issued, with the credentials of the login.
pub(super) fn issued_token(call: &RecordedCall<Auth>) -> Option<(&Text, &Credentials)> {
    match (&call.call.operation, call.call.phase) {
        (AuthOperation::Login(credentials), Phase::Whole | Phase::Effect(_)) => {
            Some((call.answer()?.result()?, credentials))
        }
        _ => None,
    }
}

/// Pairs each token with the calls that can be the first to invalidate it. Pairing it with all password changes of its
/// user would take quadratic memory.
fn invalidations(history: &History<Auth>) -> BTreeSet<(usize, &Text)> {
    let mut changes: BTreeMap<&Text, Vec<_>> = BTreeMap::new();
    for (id, call) in history.calls.iter().enumerate() {
        if let Some((user, _)) = call.call.operation.password_change()
            && !call.is_withdrawn()
        {
            changes.entry(user).or_default().push((id, call.interval()));
        }
    }
    let mut pairs = BTreeSet::new();
    for login in &history.calls {
        let Some((token, credentials)) = issued_token(login) else {
            continue;
        };
        let (login, mut invalid_from) = (login.interval(), NEVER);
        for &(id, change) in changes.get(&credentials.user).into_iter().flatten() {
            if change.sent > invalid_from {
                break;
            }
            if login.precedes(change) {
                invalid_from = invalid_from.min(change.returned);
            }
            if !change.precedes(login) {
                pairs.insert((id, token));
            }
        }
    }
    pairs
}

type Grants<'h> = BTreeSet<(&'h Grantee, &'h Permission)>;

struct Translator<'h> {
    model: &'h Auth,
    variables: Variables<Variable<'h>>,
    /// All grants of the history, by resource or prefix and by user. Grants to roles have no user.
    grants: BTreeMap<(&'h str, Option<&'h Text>), Grants<'h>>,
    /// All roles and direct grants that each user gets in the history.
    rights: BTreeMap<&'h Text, BTreeSet<Variable<'h>>>,
    logins: BTreeMap<&'h Text, &'h Credentials>,
    /// Cached results of `permits`.
    permitted: BTreeMap<(&'h Text, &'h Permission), Condition>,
}

impl<'h> Translator<'h> {
    fn index(&mut self, call: &'h RecordedCall<Auth>) {
        self.logins.extend(issued_token(call));
        match &call.call.operation {
            AuthOperation::Grant(grantee, permission) => {
                let user = match grantee {
                    Grantee::User(user) => Some(user),
                    Grantee::Role(_) => None,
                };
                let grants = self.grants.entry((&permission.resource, user)).or_default();
                grants.insert((grantee, permission));
                if let Some(user) = user {
                    let rights = self.rights.entry(user).or_default();
                    rights.insert(Variable::Granted(grantee, permission));
                }
            }
            AuthOperation::GiveRole { user, role } => {
                let rights = self.rights.entry(user).or_default();
                rights.insert(Variable::HasRole(user, role));
            }
            _ => {}
        }
    }

    fn constraint(&mut self, call: &'h RecordedCall<Auth>) -> Constraint {
        if call.is_withdrawn() {
            return Constraint::default();
        }
        let answer = call.answer().unwrap_or(&AuthResponse::Allowed(None));
        let condition = match call.call.phase {
            Phase::Effect(id) => Some(self.is_set(Variable::Allowed(id))),
            Phase::Whole | Phase::Decision(_) => self.condition(&call.call.operation, answer),
        };
        let writes = match call.call.phase {
            Phase::Decision(id) => vec![set(Variable::Allowed(id))],
            _ if answer.is_allowed() => self.writes(&call.call.operation, answer.result()),
            _ => Vec::new(),
        };
        let numbered = |(variable, value)| (self.variables.number(variable), value);
        let writes = writes.into_iter().map(numbered).collect();
        Constraint { condition, writes }
    }

    fn writes(
        &self,
        operation: &'h AuthOperation,
        token: Option<&'h Text>,
    ) -> Vec<(Variable<'h>, Text)> {
        let mut writes = match operation {
            AuthOperation::Grant(to, permission) => vec![set(Variable::Granted(to, permission))],
            AuthOperation::Revoke(from, permission) => {
                vec![unset(Variable::Granted(from, permission))]
            }
            AuthOperation::GiveRole { user, role } => vec![set(Variable::HasRole(user, role))],
            AuthOperation::TakeRole { user, role } => vec![unset(Variable::HasRole(user, role))],
            AuthOperation::CreateUser(new) => vec![unset(Variable::Deleted(&new.user))],
            AuthOperation::DeleteUser(user) => {
                let rights = self.rights.get(user).into_iter().flatten().copied();
                Vec::from_iter(rights.map(unset).chain([set(Variable::Deleted(user))]))
            }
            AuthOperation::Login(_) => Vec::from_iter(token.map(Variable::ValidToken).map(set)),
            AuthOperation::Logout(token) => vec![unset(Variable::ValidToken(token))],
            AuthOperation::Access(_, permission, AccessKind::Write(value)) => {
                Vec::from_iter(self.readable(&permission.resource, value))
            }
            AuthOperation::SetPassword(_) | AuthOperation::Access(..) => Vec::new(),
        };
        if let Some((user, password)) = operation.password_change() {
            writes.push((
                Variable::Password(user),
                password.cloned().unwrap_or_default(),
            ));
        }
        writes
    }

    /// Returns the assignment under which a read of `resource` may return `value`, or `None` if it always may.
    fn readable(&self, resource: &'h Text, value: &'h Text) -> Option<(Variable<'h>, Text)> {
        match (self.model.allows_stale, *value == self.model.initial_value) {
            _ if !self.model.checks_values => None,
            (false, true) => Some(unset(Variable::Value(resource))),
            (false, false) => Some((Variable::Value(resource), value.clone())),
            (true, false) => Some(set(Variable::WasWritten(resource, value))),
            (true, true) => None,
        }
    }

    fn condition(
        &mut self,
        operation: &'h AuthOperation,
        answer: &'h AuthResponse,
    ) -> Option<Condition> {
        let mut parts = Vec::new();
        match operation {
            AuthOperation::Login(credentials) => parts.push(self.accepts(credentials)),
            AuthOperation::Access(caller, permission, _) => {
                let user = match caller {
                    Caller::User(user) => {
                        parts.push(self.equals(unset(Variable::Deleted(user))));
                        Some(user)
                    }
                    Caller::Token(token) => {
                        let login = self.logins.get(token).copied();
                        parts.push(self.is_set(Variable::ValidToken(token)));
                        // Unless a login can be stale, a valid token implies this.
                        let stale = login.filter(|_| self.model.allows_stale);
                        parts.extend(stale.map(|login| self.accepts(login)));
                        login.map(|login| &login.user)
                    }
                };
                let user = user.filter(|_| *answer != AuthResponse::InvalidToken);
                parts.extend(user.map(|user| self.permits(user, permission)));
                let value = answer
                    .result()
                    .and_then(|value| self.readable(&permission.resource, value));
                parts.extend(value.map(|value| self.equals(value)));
            }
            _ => return None,
        }
        let all = Condition::all(parts);
        Some(if answer.is_allowed() {
            all
        } else {
            all.negated()
        })
    }

    fn accepts(&mut self, Credentials { user, password }: &'h Credentials) -> Condition {
        let password = password
            .clone()
            .map(|label| (Variable::Password(user), label));
        let parts = password.into_iter().chain([unset(Variable::Deleted(user))]);
        Condition::all(parts.map(|part| self.equals(part)))
    }

    fn permits(&mut self, user: &'h Text, wanted: &'h Permission) -> Condition {
        if let Some(known) = self.permitted.get(&(user, wanted)) {
            return known.clone();
        }
        let prefixes = (0..=wanted.resource.len()).filter_map(|end| wanted.resource.get(..end));
        let grants = prefixes
            .flat_map(|prefix| [(prefix, Some(user)), (prefix, None)])
            .filter_map(|key| self.grants.get(&key))
            .flatten();
        let covering = grants
            .filter(|(_, held)| *held == wanted || held.is_prefix && held.action == wanted.action);
        let mut ways = Vec::new();
        for (grantee, held) in Vec::from_iter(covering.copied()) {
            let granted = Variable::Granted(grantee, held);
            let needed = match grantee {
                Grantee::User(_) => vec![granted],
                Grantee::Role(role) => vec![Variable::HasRole(user, role), granted],
            };
            if self
                .rights
                .get(user)
                .is_some_and(|rights| rights.contains(&needed[0]))
            {
                ways.push(Condition::all(
                    needed.into_iter().map(|flag| self.is_set(flag)),
                ));
            }
        }
        let condition = Condition::any(ways);
        self.permitted.insert((user, wanted), condition.clone());
        condition
    }

    fn is_set(&mut self, flag: Variable<'h>) -> Condition {
        self.equals(set(flag))
    }

    fn equals(&mut self, (variable, value): (Variable<'h>, Text)) -> Condition {
        Condition::Equals(self.variables.number(variable), value)
    }
}

fn set(flag: Variable<'_>) -> (Variable<'_>, Text) {
    (flag, "set".into())
}

fn unset(variable: Variable<'_>) -> (Variable<'_>, Text) {
    (variable, Text::default())
}
