//! The v2 API has its own keys, users and roles. In a cell of a v2 call, root therefore makes its changes in that API.

use super::calls::v2;
use crate::fuzz::ops::{add_role, add_user, grant_permission, grant_role};
use crate::fuzz::twins::APP;
use crate::plan::{Plan, PlanStep};
use crate::rng::Rng;
use gatehouse_judge::record::{GrantKind, Op, V2Ask};
use gatehouse_judge::text::Text;

/// Returns the steps that create the twins.
pub(super) fn setup() -> Vec<PlanStep> {
    let roles = [(APP, "a/"), ("app2", "d"), ("App", "A/")];
    let first = roles
        .map(|(role, _)| add_role(role))
        .into_iter()
        .chain(["bob", "Alice"].map(add_user));
    let grants =
        roles.map(|(role, prefix)| grant_permission(role, GrantKind::Readwrite, prefix, ""));
    let second = [
        grant_role("bob", APP),
        grant_role("Alice", "App"),
        // This pattern does not cover the keys in the directory.
        v2(V2Ask::Allow {
            role: "app2".into(),
            pattern: "/e".into(),
        }),
    ];
    let keys = ["a/k", "ab", "e/k"].map(|key| Op::put(key, "0"));
    let ops = first.chain(grants).chain(second).chain(keys);
    ops.map(PlanStep::plain).collect()
}

/// Returns `pairs` pairs of requests that differ in their key or their caller, each with whether it is alice's.
pub(super) fn shapes(pairs: usize, rng: &mut Rng) -> Vec<(Op, bool)> {
    let keys = [
        "/a/k", "/a/j", "/ab", "/a", "/A/k", "/d", "/d2", "/e", "/e/k",
    ];
    let callers = [
        ("bob", "bob-1"),
        ("Alice", "Alice-1"),
        ("Alice", "alice-1"),
        ("alice", "bob-1"),
        ("alice", "alice-2"),
        ("", ""),
    ];
    let mut shapes = Vec::new();
    for _ in 0..pairs {
        let (kind, first, is_other_key) = (
            rng.one_of(&[1, 1, 2, 3, 4, 5, 5, 6]),
            rng.one_of(&keys),
            rng.chance(0.5),
        );
        for is_twin in [false, true] {
            let key = if is_twin && is_other_key {
                rng.one_of(&keys)
            } else {
                first
            };
            let ask = match kind {
                1 if !["/a", "/e"].contains(&key) => V2Ask::Put {
                    key: key.into(),
                    value: rng.between(10, 999_999).to_string().into(),
                },
                5 if !key.starts_with("/a") => V2Ask::Delete {
                    key: key.into(),
                    recursive: true,
                },
                2 => V2Ask::GetRecursive { key: key.into() },
                3 => V2Ask::UserGet {
                    name: "alice".into(),
                },
                _ => V2Ask::Get {
                    key: key.into(),
                    quorum: kind == 4,
                },
            };
            let (user, password) = rng.one_of(&callers);
            shapes.push(match is_twin && !is_other_key {
                true => (
                    Op::V2 {
                        user: user.into(),
                        password: password.into(),
                        ask,
                    },
                    false,
                ),
                false => (v2(ask), true),
            });
        }
    }
    shapes
}

/// Returns a step for the v2 request `op` of alice. Without her password, her certificate identifies her.
pub(super) fn of_alice(mut op: Op, has_password: bool) -> PlanStep {
    if let Op::V2 { user, password, .. } = &mut op
        && has_password
    {
        (*user, *password) = ("alice".into(), "alice-1".into());
    }
    PlanStep::plain(op)
}

pub(super) fn translate(plan: &mut Plan) {
    plan.liveness = Default::default();
    // With `--v2-auth=receiver`, concurrent changes overwrite each other.
    plan.setup
        .iter_mut()
        .for_each(|step| step.when.concurrent = false);
    for step in plan.steps_mut() {
        // Like a login, this adds an entry to the log.
        if let Op::Login { .. } = step.op {
            step.op = Op::delete("z", "");
        }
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
