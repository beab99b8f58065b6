//! Finds the changes of users, roles and permissions that concern the caller of one call.

use gatehouse_judge::calls::Call;
use gatehouse_judge::property::Property;
use gatehouse_judge::record::Op;
use std::collections::{BTreeMap, BTreeSet};

/// Returns the calls that may have changed the outcome of `call`, which was made as `user`.
pub(super) fn changes(
    calls: &BTreeMap<u64, Call<'_>>,
    call: &Call<'_>,
    user: Option<&str>,
) -> BTreeSet<u64> {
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
pub(super) fn can_explain(change: &Call<'_>, call: &Call<'_>, property: Property) -> bool {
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
