//! Guesses which set-up steps a shrunk plan needs. A right guess saves the many runs that remove one step each.

use crate::namespace::ROOT;
use gatehouse_judge::record::Op;
use gatehouse_plans::plan::Plan;
use std::collections::BTreeSet;

/// Returns variants of `plan` with fewer set-up steps, the shortest variant first.
///
/// Every variant creates only root and the users who log in. The variants differ in two choices: whether the roles of
/// those users are kept, and whether the initial keys and leases are kept.
pub(super) fn shorter_setups(plan: &Plan) -> Vec<Plan> {
    let steps = plan.clients.iter().flat_map(|client| &client.steps);
    let logins = steps.filter_map(|step| match &step.op {
        Op::Login { user, .. } => Some(user.as_str()),
        _ => None,
    });
    let users: BTreeSet<&str> = logins.chain([ROOT]).collect();
    let roles = plan.setup.iter().filter_map(|step| match &step.op {
        Op::GrantRole { user, role } if users.contains(user.as_str()) => Some(role.as_str()),
        _ => None,
    });
    let roles: BTreeSet<&str> = roles.collect();
    let variant = |(keeps_roles, keeps_data): (bool, bool)| {
        let is_kept_role = |role: &str| keeps_roles && roles.contains(role);
        let mut variant = plan.clone();
        variant.setup.retain(|step| match &step.op {
            Op::UserAdd { user, .. } => users.contains(user.as_str()),
            Op::GrantRole { user, role } => {
                users.contains(user.as_str()) && (role == ROOT || keeps_roles)
            }
            Op::RoleAdd { role } | Op::GrantPermission { role, .. } => is_kept_role(role),
            op => keeps_data || !(op.is_data() || op.is_about_leases()),
        });
        variant
    };
    let choices = [(false, false), (true, false), (false, true), (true, true)];
    choices.map(variant).to_vec()
}
