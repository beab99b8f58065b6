//! Describes the effect of each call of the model `auth` as assignments to variables.

use super::call::{AuthOperation, Grantee, Permission, Phase};
use super::model::{Auth, AuthCallEffects, Level};
use gatehouse_judge::linearizability::{History, Interval, NEVER, RecordedCall};
use gatehouse_judge::text::Text;
use std::collections::{BTreeMap, BTreeSet};

/// A part of the state. `Password` and `Value` hold a text; the others are flags, which are empty while unset.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Variable<'h> {
    Granted(&'h Grantee, &'h Permission),
    HasRole(&'h Grantee, &'h Grantee),
    Deleted(&'h Text),
    Password(&'h Text),
    ValidToken(&'h Text),
    Expired(&'h Text),
    Value(&'h Text),
    WasWritten(&'h Text, &'h Text),
    Allowed(usize),
    /// A change with an unknown outcome has been followed by an opposite one.
    Overtaken,
}

impl Variable<'_> {
    pub(super) fn is_value(&self) -> bool {
        matches!(self, Self::Value(_) | Self::WasWritten(..))
    }

    pub(super) fn is_credential(&self) -> bool {
        matches!(
            self,
            Self::ValidToken(_) | Self::Password(_) | Self::Expired(_)
        )
    }
}

pub(super) type Assignment<'h> = (Variable<'h>, Text);

pub(super) fn set(flag: Variable<'_>) -> Assignment<'_> {
    (flag, "set".into())
}

pub(super) fn unset(variable: Variable<'_>) -> Assignment<'_> {
    (variable, Text::default())
}

/// Returns the assignments of each call.
pub(super) fn effects<'h>(model: &'h Auth, history: &'h History<Auth>) -> Vec<Vec<Assignment<'h>>> {
    let mut effects = Vec::from_iter(history.calls.iter().map(|call| direct_effect(model, call)));
    for (id, flag) in cleared_flags(model, history, &effects) {
        effects[id].push(unset(flag));
    }
    effects
}

/// Returns the assignment under which `resource` holds `value`.
pub(super) fn current_value<'h>(model: &Auth, resource: &'h Text, value: &Text) -> Assignment<'h> {
    let stored = Some(value.clone()).filter(|value| *value != model.initial_value);
    (Variable::Value(resource), stored.unwrap_or_default())
}

/// Returns the assignment to the flag that the arguments of `operation` name.
pub(super) fn flag_change(operation: &AuthOperation) -> Option<Assignment<'_>> {
    Some(match operation {
        AuthOperation::Grant(to, rule) => set(Variable::Granted(to, rule)),
        AuthOperation::Revoke(from, rule) => unset(Variable::Granted(from, rule)),
        AuthOperation::GiveRole { member, role } => set(Variable::HasRole(member, role)),
        AuthOperation::TakeRole { member, role } => unset(Variable::HasRole(member, role)),
        AuthOperation::CreateUser(new) => unset(Variable::Deleted(&new.user)),
        AuthOperation::Delete(Grantee::User(user)) => set(Variable::Deleted(user)),
        AuthOperation::Login { token, .. } => set(Variable::ValidToken(token.as_ref()?)),
        AuthOperation::Logout(token) => unset(Variable::ValidToken(token)),
        AuthOperation::Expire(token) => set(Variable::Expired(token)),
        AuthOperation::Delete(_) | AuthOperation::SetPassword(_) | AuthOperation::Access(..) => {
            return None;
        }
    })
}

fn direct_effect<'h>(model: &Auth, call: &'h RecordedCall<Auth>) -> Vec<Assignment<'h>> {
    if !call.may_succeed() {
        return Vec::new();
    }
    if let Phase::Decision(id) = call.call.phase {
        return vec![set(Variable::Allowed(id))];
    }
    let operation = &call.call.operation;
    let mut effect = Vec::from_iter(flag_change(operation));
    if let Some((user, password)) = operation.password_change() {
        let password = password.cloned().unwrap_or_default();
        effect.push((Variable::Password(user), password));
    }
    if let Some((resource, value)) = operation.written() {
        if model.level == Level::Linearizable {
            effect.push(current_value(model, resource, value));
        }
        if model.keeps_old_values && model.level.checks_values() {
            effect.push(set(Variable::WasWritten(resource, value)));
        }
    }
    effect
}

/// A group of flags that one call clears.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum FlagGroup<'h> {
    Tokens(&'h Text),
    GrantsAndRoles(&'h Grantee),
}

/// Pairs each flag with the deletions and password changes that can be the first to clear it after it was set. Pairing it
/// with all of them would take quadratic memory.
fn cleared_flags<'h>(
    model: &'h Auth,
    history: &'h History<Auth>,
    effects: &[Vec<Assignment<'h>>],
) -> BTreeSet<(usize, Variable<'h>)> {
    // Each change is stored with the latest response to it or to an earlier one.
    let mut changes: BTreeMap<FlagGroup<'_>, Vec<(usize, Interval, usize)>> = BTreeMap::new();
    let calls = history.calls.iter().enumerate();
    for (id, call) in calls.filter(|(_, call)| call.may_succeed()) {
        let mut add = |group| {
            let (changes, interval) = (changes.entry(group).or_default(), call.interval());
            let latest = changes.last().map_or(0, |(.., latest)| *latest);
            changes.push((id, interval, latest.max(interval.returned)));
        };
        if let Some((user, _)) = call.call.operation.password_change() {
            add(FlagGroup::Tokens(user));
        }
        if let AuthOperation::Delete(grantee) = &call.call.operation {
            add(FlagGroup::GrantsAndRoles(grantee));
        }
    }
    let mut pairs = BTreeSet::new();
    for (call, effect) in history.calls.iter().zip(effects) {
        let Some((flag, _)) = effect.first().filter(|(_, value)| !value.is_empty()) else {
            continue;
        };
        let groups = match *flag {
            Variable::ValidToken(token) => vec![FlagGroup::Tokens(&model.logins[token].user)],
            Variable::Granted(grantee, _) => vec![FlagGroup::GrantsAndRoles(grantee)],
            Variable::HasRole(member, role) => [member, role].map(FlagGroup::GrantsAndRoles).into(),
            _ => continue,
        };
        for changes in groups.iter().filter_map(|group| changes.get(group)) {
            let (setter, mut cleared_from) = (call.interval(), NEVER);
            let first = changes.partition_point(|(.., latest)| *latest < setter.sent);
            for &(id, change, _) in &changes[first..] {
                if change.sent > cleared_from {
                    break;
                }
                if setter.precedes(change) {
                    cleared_from = cleared_from.min(change.returned);
                }
                if !change.precedes(setter) {
                    pairs.insert((id, *flag));
                }
            }
        }
    }
    pairs
}
