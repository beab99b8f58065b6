//! Finds the earlier calls that explain a wrong response: changes of the caller's access, and alarms.

use crate::model::Refusal;
use crate::property::Property;
use crate::record::calls::Call;
use crate::record::operations::{is_auth_change, may_write};
use crate::record::{History, HistoryEventKind, Op};
use crate::verdict::Verdict;
use std::collections::{BTreeMap, BTreeSet};

/// Adds to the related calls of `finding` the causes that its rule has not named.
pub(super) fn add(finding: &mut Verdict, history: &History, calls: &BTreeMap<u64, Call<'_>>) {
    let (property, subjects) = (finding.property(), &mut finding.subjects);
    let named = subjects.calls.iter().chain(&subjects.related_calls);
    let named = Vec::from_iter(named.filter_map(|number| calls.get(number)));
    let Some((blamed, others)) = named.split_first() else {
        return;
    };
    let changes = access_changes(history, calls, blamed);
    let mut changes = changes
        .iter()
        .rev()
        .map(|number| &calls[number])
        .filter(|change| {
            (change.number < blamed.number || change.ended_us < blamed.ended_us)
                && !change.is_setup()
        });
    let named_changes = others.iter().filter(|it| is_auth_change(it.op));
    let change = match named_changes.map(|it| it.number).max() {
        // A later change can seem to undo the named one, as when a deleted user is added again.
        Some(first) => changes.find(|it| it.number > first),
        None if subjects.reason.is_some() => None,
        None => changes.find(|change| property.is_some_and(|it| can_explain(change, blamed, it))),
    };
    let alarm = active_alarm(calls, blamed).filter(|_| property != Some(Property::P24));
    let causes = change.into_iter().chain(alarm);
    subjects.related_calls.extend(causes.map(|it| it.number));
}

/// If `call` is a write during a NOSPACE alarm, returns the call that raised it, or else the first that it rejected.
fn active_alarm<'c, 'h>(
    calls: &'c BTreeMap<u64, Call<'h>>,
    call: &Call<'h>,
) -> Option<&'c Call<'h>> {
    let is_end = |it: &Call<'_>| {
        matches!(it.op, Op::AlarmDisarm { .. }) && !it.is_refused() && it.ended < call.sent
    };
    let earlier = calls
        .values()
        .rev()
        .filter(|it| it.sent < call.ended && it.number != call.number);
    let evidence = earlier
        .take_while(|it| !is_end(it))
        .filter(|it| match it.op {
            Op::AlarmRaise { .. } => !it.is_refused(),
            _ => it.error() == Some(Refusal::NoSpace),
        });
    let first = evidence.min_by_key(|it| (it.is_refused(), it.number));
    let is_affected = !call.is_refused() || call.error() == Some(Refusal::NoSpace);
    first.filter(|_| is_affected && may_write(call.op) && !is_auth_change(call.op))
}

/// Returns the user as whom `call` was made, or as whom it logs in.
fn user_of<'h>(
    history: &'h History,
    calls: &BTreeMap<u64, Call<'h>>,
    call: &Call<'h>,
) -> Option<&'h str> {
    let mut own_and_login = [call]
        .into_iter()
        .chain(call.token.and_then(|it| calls.get(&it)));
    if let Some(user) = own_and_login.find_map(|it| match it.op {
        Op::Login { user, .. } => Some(user),
        _ => None,
    }) {
        return Some(user);
    }
    history
        .events
        .iter()
        .rev()
        .find_map(|event| match &event.what {
            HistoryEventKind::Certified { client, user }
                if call.token.is_none() && client == call.client =>
            {
                Some(user.as_str())
            }
            HistoryEventKind::Signed(jwt) if call.token == Some(jwt.call) => {
                Some(jwt.user.as_str())
            }
            _ => None,
        })
}

/// Returns the changes of users, roles and permissions that may have changed the outcome of `call`.
fn access_changes(
    history: &History,
    calls: &BTreeMap<u64, Call<'_>>,
    call: &Call<'_>,
) -> BTreeSet<u64> {
    let user = user_of(history, calls, call);
    let is_own = |name: &str| user == Some(name);
    let roles = BTreeSet::from_iter(calls.values().filter_map(|it| match it.op {
        Op::GrantRole { user, role } if is_own(user) => Some(role),
        _ => None,
    }));
    let concerns = |op: &Op| match op {
        Op::AuthEnable {} | Op::AuthDisable {} => true,
        Op::UserAdd { user, .. } | Op::UserDelete { user } | Op::ChangePassword { user, .. } => {
            is_own(user)
        }
        _ if matches!(call.op, Op::Login { .. }) => false,
        Op::GrantRole { user, .. } | Op::RevokeRole { user, .. } => is_own(user),
        Op::RoleDelete { role }
        | Op::GrantPermission { role, .. }
        | Op::RevokePermission { role, .. } => roles.contains(role),
        _ => false,
    };
    let others = calls
        .values()
        .filter(|it| it.number != call.number && !it.is_refused());
    others
        .filter(|it| concerns(it.op))
        .map(|it| it.number)
        .collect()
}

/// Whether a violation of `property` by `call` can rest on `change`. Other properties are not about a change.
fn can_explain(change: &Call<'_>, call: &Call<'_>, property: Property) -> bool {
    let op = change.op;
    let is_grant = matches!(
        op,
        Op::UserAdd { .. } | Op::GrantRole { .. } | Op::GrantPermission { .. } | Op::AuthDisable {}
    );
    match property {
        Property::P2 => !is_grant,
        Property::P3 => is_grant,
        Property::P5 => true,
        Property::P6 => matches!(op, Op::UserDelete { .. }),
        // A stream or a waiter that was allowed must have lost its access while it was open. A grant of a permission
        // can replace a wider one.
        Property::P13 | Property::P19 => {
            (!is_grant || matches!(op, Op::GrantPermission { .. }))
                && call.sent_us < change.ended_us
        }
        _ => false,
    }
}
