//! The short form of a set-up: the fields `users` and `roles`, which stand for the steps that create them.

use super::{LivenessCheck, MemberSelector, Plan, PlanStep, default_liveness_key, keys};
use gatehouse_judge::record::{Grant, Op};
use gatehouse_judge::text::Text;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;

const ROOT: &str = "root";

/// The roles of each user.
pub type DeclaredUsers = BTreeMap<Text, Vec<Text>>;

/// The permissions of each role.
pub type DeclaredRoles = BTreeMap<Text, Vec<DeclaredGrant>>;

/// A permission of a declared role.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct DeclaredGrant(Grant);

impl<'de> Deserialize<'de> for DeclaredGrant {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut table = toml::Table::deserialize(deserializer)?;
        keys::expand(&mut table).map_err(D::Error::custom)?;
        let grant = Grant::deserialize(table).map_err(|it| D::Error::custom(it.message()))?;
        Ok(DeclaredGrant(grant))
    }
}

impl<'de> Deserialize<'de> for Plan {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Plan, D::Error> {
        // This is the derived function, which `remote` has made an inherent one.
        Plan::deserialize(deserializer)?
            .with_accounts_in_setup()
            .map_err(D::Error::custom)
    }
}

impl Serialize for Plan {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Plan::serialize(self, serializer)
    }
}

impl Plan {
    /// Replaces `users` and `roles` by steps. These follow the plan's own, which therefore keep their numbers in messages.
    fn with_accounts_in_setup(mut self) -> Result<Plan, String> {
        let roles = std::mem::take(&mut self.roles);
        let Some(users) = self.users.take() else {
            let problem = "roles: needs `users`, such as users = { alice = [\"app\"] }";
            return roles.is_empty().then_some(self).ok_or(problem.to_owned());
        };
        if users.contains_key(ROOT) {
            return Err(
                "users.root: leave it out; a plan with `users` always has that user".to_owned(),
            );
        }
        for (user, held) in &users {
            if let Some(role) = held
                .iter()
                .find(|it| *it != ROOT && !roles.contains_key(*it))
            {
                return Err(format!("users.{user}: `roles` has no role \"{role}\""));
            }
        }
        if self.setup.iter().any(|step| step.op == Op::AuthEnable {}) {
            return Err("setup: cannot enable authentication in a plan with `users`, which are created afterwards".to_owned());
        }
        self.setup
            .extend(creation(&users, &roles).into_iter().map(PlanStep::plain));
        self.liveness.get_or_insert_with(|| LivenessCheck {
            user: ROOT.to_owned(),
            password: first_password(ROOT).into(),
            key: default_liveness_key(),
        });
        Ok(self)
    }

    /// Returns the plan with `users` and `roles`, if they can stand for the end of its set-up.
    pub(super) fn with_declared_accounts(&self) -> Option<Plan> {
        let is_root =
            |step: &PlanStep| matches!(&step.op, Op::UserAdd { user, .. } if user == ROOT);
        let mut short = self.clone();
        let steps = short.setup.split_off(self.setup.iter().position(is_root)?);
        let mut users = DeclaredUsers::new();
        for step in steps {
            match step.op {
                Op::RoleAdd { role } => drop(short.roles.insert(role, Vec::new())),
                Op::GrantPermission { role, grant } => {
                    short.roles.get_mut(&role)?.push(DeclaredGrant(grant))
                }
                Op::UserAdd { user, .. } => drop(users.insert(user, Vec::new())),
                Op::GrantRole { user, role } => users.get_mut(&user)?.push(role),
                _ => {}
            }
        }
        users.remove(ROOT);
        short.users = Some(users);
        let without_liveness = Plan {
            liveness: None,
            ..short.clone()
        };
        let is_same = |it: &Plan| it.clone().with_accounts_in_setup().as_ref() == Ok(self);
        [without_liveness, short].into_iter().find(is_same)
    }

    /// Returns the login of `user` with the password that the set-up leaves it with.
    pub(crate) fn login_of(&self, user: &str) -> Option<Op> {
        self.setup
            .iter()
            .rev()
            .find_map(|step| match step.op.clone() {
                Op::UserAdd {
                    user: name,
                    password,
                }
                | Op::ChangePassword {
                    user: name,
                    password,
                } if name == user => Some(Op::Login {
                    user: name,
                    password,
                }),
                _ => None,
            })
    }

    /// Returns where a client with the given `members` logs in: there, unless one of them may be unable to issue a token.
    pub(crate) fn login_members(&self, members: &MemberSelector) -> MemberSelector {
        let verifiers = self
            .cluster
            .signed_tokens
            .as_ref()
            .map_or(&[][..], |it| &it.verify_only);
        let issuers =
            Vec::from_iter((1..=self.cluster.members).filter(|it| !verifiers.contains(it)));
        let can_issue = match members {
            MemberSelector::One(member) => issuers.contains(member),
            MemberSelector::Rotate(all) => all.iter().all(|it| issuers.contains(it)),
            _ => verifiers.is_empty(),
        };
        if can_issue || issuers.is_empty() {
            return members.clone();
        }
        MemberSelector::Rotate(issuers)
    }

    /// Returns the number of calls before the clients' first steps.
    pub fn setup_calls(&self) -> u64 {
        let with_user = self.clients.iter().filter(|it| it.user.is_some());
        self.setup.len() as u64 + with_user.map(|it| it.copies.unwrap_or(1)).sum::<u64>()
    }
}

fn first_password(user: &str) -> Text {
    format!("{user}-1").into()
}

fn creation(users: &DeclaredUsers, roles: &DeclaredRoles) -> Vec<Op> {
    let user_with = |user: &Text, roles: &[Text]| {
        let name = || user.clone();
        let password = first_password(user);
        let grants = roles
            .iter()
            .cloned()
            .map(|role| Op::GrantRole { user: name(), role });
        Vec::from_iter(
            [Op::UserAdd {
                user: name(),
                password,
            }]
            .into_iter()
            .chain(grants),
        )
    };
    let mut ops = user_with(&ROOT.into(), &[ROOT.into()]);
    for (role, grants) in roles {
        ops.push(Op::RoleAdd { role: role.clone() });
        ops.extend(
            grants
                .iter()
                .cloned()
                .map(|DeclaredGrant(grant)| Op::GrantPermission {
                    role: role.clone(),
                    grant,
                }),
        );
    }
    ops.extend(
        users
            .iter()
            .flat_map(|(user, roles)| user_with(user, roles)),
    );
    ops.push(Op::AuthEnable {});
    ops
}
