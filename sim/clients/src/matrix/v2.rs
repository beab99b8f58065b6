//! The v2 API has its own keys, users and roles. In a cell of a v2 call, root therefore makes each of its steps in that API.

use crate::plan::Plan;
use gatehouse_judge::record::{Op, V2Ask};
use gatehouse_judge::text::Text;

pub(super) fn translate(plan: &mut Plan) {
    plan.liveness = Default::default();
    for step in plan.steps_mut() {
        if let Some(ask) = request(step.op.clone()) {
            let (user, password) = ("root".into(), "root-1".into());
            step.op = Op::V2 {
                user,
                password,
                ask,
            };
        }
        // A v2 request has no token, but must still wait for the step that would issue it.
        if let Some(login) = step.when.use_token_of.take() {
            step.when.wait_for = Some(login);
        }
    }
}

/// Returns the v2 request with the effect of `op`, or `None` if `op` stays as it is.
#[rustfmt::skip]
fn request(op: Op) -> Option<V2Ask> {
    let pattern = |prefix: &Text| format!("/{prefix}*").into();
    Some(match op {
        Op::Put { key, value, .. } => V2Ask::Put { key: format!("/{key}").into(), value },
        // Like a login, this adds an entry to the log.
        Op::Login { .. } => V2Ask::Put { key: "/z".into(), value: "0".into() },
        Op::UserAdd { user, password } | Op::ChangePassword { user, password } => V2Ask::User { name: user, password, roles: Vec::new() },
        Op::UserDelete { user } => V2Ask::UserDelete { name: user },
        Op::GrantRole { user, role } => V2Ask::Grant { name: user, role },
        Op::RevokeRole { user, role } => V2Ask::Revoke { name: user, role },
        Op::RoleAdd { role } => V2Ask::Role { role, read: Vec::new(), write: Vec::new() },
        Op::RoleDelete { role } => V2Ask::RoleDelete { role },
        Op::GrantPermission { role, grant } => V2Ask::Allow { role, pattern: pattern(&grant.key) },
        Op::RevokePermission { role, key, .. } => V2Ask::Forbid { role, pattern: pattern(&key) },
        Op::AuthEnable {} => V2Ask::Enable {},
        Op::AuthDisable {} => V2Ask::Disable {},
        _ => return None,
    })
}
