//! Generates the calls of admin clients. The calls never change the user `root` or its role, because the liveness check
//! at the end of a run logs in as `root`.

use crate::fuzz::choices::WeightedChoices;
use crate::fuzz::initial_state::{PASSWORDS_PER_USER, RANGES, ROLES, USERS, random_grant};
use crate::fuzz::ops::{grant_role, password, revoke_role};
use crate::rng::Rng;
use gatehouse_judge::record::Op;
use gatehouse_judge::text::Text;

/// An action of an admin. Some actions consist of several consecutive calls.
#[derive(Clone, Copy, Debug)]
pub(in crate::fuzz) enum AdminAction {
    ChangePassword,
    GrantRole,
    RevokeRole,
    GrantPermission,
    RevokePermission,
    UserDelete,
    UserAdd,
    /// Deletes a user and creates a new one with the same name.
    RecreateUser,
    RoleDelete,
    RoleAdd,
    /// Deletes a role and creates a new one with the same name and no permissions.
    RecreateRole,
    Demote,
    Promote,
    ToggleAuth,
    AuthStatus,
    UserGet,
    RoleGet,
    UserList,
    RoleList,
}

const ACTION_WEIGHTS: [(u64, AdminAction); 19] = [
    (6, AdminAction::ChangePassword),
    (5, AdminAction::GrantRole),
    (6, AdminAction::RevokeRole),
    (5, AdminAction::GrantPermission),
    (6, AdminAction::RevokePermission),
    (2, AdminAction::UserDelete),
    (2, AdminAction::UserAdd),
    (3, AdminAction::RecreateUser),
    (2, AdminAction::RoleDelete),
    (2, AdminAction::RoleAdd),
    (2, AdminAction::RecreateRole),
    (3, AdminAction::Demote),
    (3, AdminAction::Promote),
    (2, AdminAction::ToggleAuth),
    (1, AdminAction::AuthStatus),
    (1, AdminAction::UserGet),
    (1, AdminAction::RoleGet),
    (1, AdminAction::UserList),
    (1, AdminAction::RoleList),
];

/// Generator of random admin calls. Each generator picks a random subset of the admin actions when it is created, and
/// produces only those actions.
pub(in crate::fuzz) struct AdminCallGenerator(WeightedChoices<AdminAction>);

impl AdminCallGenerator {
    pub(in crate::fuzz) fn new(rng: &mut Rng) -> AdminCallGenerator {
        AdminCallGenerator(WeightedChoices::random_subset(&ACTION_WEIGHTS, rng))
    }

    /// Picks one admin action at random, and returns the calls that perform it.
    pub(in crate::fuzz) fn generate(&self, rng: &mut Rng) -> Vec<Op> {
        let user = rng.one_of(&USERS);
        let role = rng.one_of(&ROLES);
        match self.0.choose(rng) {
            AdminAction::ChangePassword => vec![Op::ChangePassword {
                user: user.into(),
                password: any_password(user, rng),
            }],
            AdminAction::GrantRole => vec![grant_role(user, role)],
            AdminAction::RevokeRole => vec![revoke_role(user, role)],
            AdminAction::GrantPermission => vec![Op::GrantPermission {
                role: role.into(),
                grant: random_grant(rng),
            }],
            AdminAction::RevokePermission => {
                let (key, range_end) = rng.one_of(&RANGES);
                vec![Op::RevokePermission {
                    role: role.into(),
                    key: key.into(),
                    range_end: range_end.into(),
                }]
            }
            AdminAction::UserDelete => vec![Op::UserDelete { user: user.into() }],
            AdminAction::UserAdd => vec![user_add(user, rng)],
            AdminAction::RecreateUser => vec![
                Op::UserDelete { user: user.into() },
                user_add(user, rng),
                grant_role(user, role),
            ],
            AdminAction::RoleDelete => vec![Op::RoleDelete { role: role.into() }],
            AdminAction::RoleAdd => vec![Op::RoleAdd { role: role.into() }],
            AdminAction::RecreateRole => vec![
                Op::RoleDelete { role: role.into() },
                Op::RoleAdd { role: role.into() },
                grant_role(user, role),
            ],
            AdminAction::Demote => vec![revoke_role("boss", "root")],
            AdminAction::Promote => vec![grant_role("boss", "root")],
            AdminAction::ToggleAuth => vec![Op::AuthDisable {}, Op::AuthEnable {}],
            AdminAction::AuthStatus => vec![Op::AuthStatus {}],
            AdminAction::UserGet => vec![Op::UserGet { user: user.into() }],
            AdminAction::RoleGet => vec![Op::RoleGet { role: role.into() }],
            AdminAction::UserList => vec![Op::UserList {}],
            AdminAction::RoleList => vec![Op::RoleList {}],
        }
    }
}

/// Picks one of `user`'s passwords at random, and returns its placeholder, such as `alice-1`. The initial password is
/// picked most often.
pub(in crate::fuzz) fn any_password(user: &str, rng: &mut Rng) -> Text {
    let number = if rng.chance(0.6) {
        1
    } else {
        rng.between(1, PASSWORDS_PER_USER)
    };
    password(user, number).into()
}

fn user_add(user: &str, rng: &mut Rng) -> Op {
    Op::UserAdd {
        user: user.into(),
        password: any_password(user, rng),
    }
}
