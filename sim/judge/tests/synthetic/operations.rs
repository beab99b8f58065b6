//! Chooses the operations of generated histories at random. A [`SyntheticWorkload`] lists the users, roles, keys and values to
//! choose from, and the relative frequency of each kind of operation.

use crate::record::{Compare, CompareTargetValue, Grant, GrantKind, Op};
use crate::support::random::Rng;
use crate::text::Text;

/// The name `root`, which is the name of both the administrator user and the administrator role.
pub(super) const ROOT: &str = "root";
pub(super) const ROOT_PASSWORD: &str = "r";

/// Kind of a generated administrative operation. Such an operation manages users or roles, enables auth or disables
/// auth.
#[derive(Clone, Copy)]
pub(super) enum AdminOpKind {
    AuthEnable,
    AuthDisable,
    UserAdd,
    UserDelete,
    UserGet,
    UserList,
    ChangePassword,
    GrantRole,
    RevokeRole,
    RoleAdd,
    RoleDelete,
    RoleGet,
    RoleList,
    GrantPermission,
    RevokePermission,
}

#[derive(Clone, Copy)]
pub(super) enum KeyValueOpKind {
    Put {
        prev_kv: bool,
    },
    /// A deletion of one key. The field is the probability, in percent, that the deletion requests the key's previous
    /// value.
    Delete(u64),
    Get,
    SerializableGet,
    /// A range read of all keys that start with `/<role>/`, where `<role>` is the name of one role.
    Range {
        limit: u8,
    },
    /// A range read whose `revision` field is chosen at random from 0 to 5. Some of these reads request only the number
    /// of keys.
    HistoricalRange,
    /// A transaction that creates a key and then reads the key. If the key already exists, the transaction only reads
    /// it.
    CreateTxn,
    /// A transaction that overwrites a key if its version is 1, and otherwise reads it.
    UpdateTxn,
    /// A transaction that compares the value of a key. Both of its branches contain a write. The success branch may
    /// write a different key than the one that was compared.
    ValueTxn,
}

/// The users, roles, keys and values that generated operations use, and the relative frequency of each kind of
/// operation.
pub(super) struct SyntheticWorkload {
    pub(super) users: Vec<Text>,
    /// Number of users that exist at the start of the history. They are the first entries of `users`. Each of them is
    /// given one of the initial roles, in round-robin order.
    pub(super) initial_users: usize,
    pub(super) roles: Vec<Text>,
    /// Number of roles that exist at the start of the history. They are the first entries of `roles`. Each of these
    /// roles may read and write the keys that start with `/<role>/`.
    pub(super) initial_roles: usize,
    /// Passwords from which generated operations choose. Every user except root initially has the first password in
    /// this list.
    pub(super) passwords: Vec<Text>,
    /// Key ranges, as `(key, range_end)`, on which permissions are granted and revoked.
    pub(super) ranges: Vec<(Text, Text)>,
    pub(super) keys: Vec<Text>,
    /// Values from which generated writes choose. If the list is empty, each write gets a unique value instead.
    pub(super) values: &'static [&'static str],
    /// Whether each role has its own share of the keys. If true, each user mostly accesses the keys of the user's
    /// initial role, and a generated grant only ever restores an initial permission. As a result, most calls are
    /// allowed.
    ///
    /// If this is true, `keys` must hold the same number of keys for each role, grouped in the order of `roles`.
    pub(super) is_partitioned: bool,
    pub(super) admin_weights: &'static [(u64, AdminOpKind)],
    pub(super) data_weights: &'static [(u64, KeyValueOpKind)],
}

impl SyntheticWorkload {
    /// Returns the operations that create the initial users and roles and enable auth.
    pub(super) fn setup_ops(&self) -> Vec<Op> {
        let add_user = |user: Text, password: Text, role: Text| {
            let add = Op::UserAdd {
                user: user.clone(),
                password,
            };
            [add, Op::GrantRole { user, role }]
        };
        let mut ops = Vec::from(add_user(ROOT.into(), ROOT_PASSWORD.into(), ROOT.into()));
        let roles = &self.roles[..self.initial_roles];
        for role in roles {
            ops.push(Op::RoleAdd { role: role.clone() });
            ops.push(grant(role.clone(), GrantKind::Readwrite, prefix(role)));
        }
        let users = &self.users[..self.initial_users];
        for (user, role) in users.iter().zip(roles.iter().cycle()) {
            let password = self.passwords[0].clone();
            ops.extend(add_user(user.clone(), password, role.clone()));
        }
        ops.push(Op::AuthEnable {});
        ops
    }

    /// Returns a random administrative operation.
    ///
    /// Returns `None` instead if the random choice would change root's password or revoke a role from root. After such
    /// an operation, hardly any further administrative operation would succeed.
    pub(super) fn admin_op(&self, rng: &mut Rng) -> Option<Op> {
        let number = index_below(rng, self.users.len());
        let user = self.users[number].clone();
        let mut role = choose(rng, &self.roles);
        let password = choose(rng, &self.passwords);
        let kinds = [GrantKind::Read, GrantKind::Write, GrantKind::Readwrite];
        let mut kind = choose(rng, &kinds);
        let mut range = choose(rng, &self.ranges);
        if self.is_partitioned {
            role = self.roles[number % self.initial_roles].clone();
            (kind, range) = (GrantKind::Readwrite, prefix(&role));
        }
        Some(match choose_weighted(rng, self.admin_weights) {
            AdminOpKind::ChangePassword | AdminOpKind::RevokeRole if user == ROOT => return None,
            AdminOpKind::AuthEnable => Op::AuthEnable {},
            AdminOpKind::AuthDisable => Op::AuthDisable {},
            AdminOpKind::UserAdd => Op::UserAdd { user, password },
            AdminOpKind::UserDelete => Op::UserDelete { user },
            AdminOpKind::UserGet => Op::UserGet { user },
            AdminOpKind::UserList => Op::UserList {},
            AdminOpKind::ChangePassword => Op::ChangePassword { user, password },
            AdminOpKind::GrantRole => Op::GrantRole { user, role },
            AdminOpKind::RevokeRole => Op::RevokeRole { user, role },
            AdminOpKind::RoleAdd => Op::RoleAdd { role },
            AdminOpKind::RoleDelete => Op::RoleDelete { role },
            AdminOpKind::RoleGet => Op::RoleGet { role },
            AdminOpKind::RoleList => Op::RoleList {},
            AdminOpKind::GrantPermission => grant(role, kind, range),
            AdminOpKind::RevokePermission => Op::RevokePermission {
                role,
                key: range.0,
                range_end: range.1,
            },
        })
    }

    /// Returns a random key-value operation. `user` is the index of the calling user in `users`, or `None` if the
    /// client has no such user. `serial` is a counter from which a unique value to write is made.
    pub(super) fn data_op(&self, user: Option<usize>, serial: u64, rng: &mut Rng) -> Op {
        let (role, keys) = self.partition(user, rng);
        let key = choose(rng, keys);
        let value: Text = if self.values.is_empty() {
            serial.to_string().into()
        } else {
            rng.pick(self.values).into()
        };
        let read = get(key.clone(), false);
        let txn = |equals, success, failure| Op::Txn {
            compare: vec![Compare::equals(key.clone(), equals)],
            success,
            failure,
        };
        match choose_weighted(rng, self.data_weights) {
            KeyValueOpKind::Put { prev_kv } => put(&key, &value, prev_kv),
            KeyValueOpKind::Delete(prev_kv_percent) => Op::Delete {
                key,
                range_end: Text::default(),
                prev_kv: rng.chance(prev_kv_percent),
            },
            KeyValueOpKind::Get => read,
            KeyValueOpKind::SerializableGet => get(key, true),
            KeyValueOpKind::Range { limit } => get_prefix(role, limit, 0, false),
            KeyValueOpKind::HistoricalRange => {
                let revision = choose(rng, &[0, 1, 2, 3, 4, 5]);
                get_prefix(role, 1, revision, rng.chance(20))
            }
            KeyValueOpKind::CreateTxn => {
                let success = vec![put(&key, &value, false), read.clone()];
                txn(CompareTargetValue::Version(0), success, vec![read])
            }
            KeyValueOpKind::UpdateTxn => {
                let success = vec![put(&key, &value, false)];
                txn(CompareTargetValue::Version(1), success, vec![read])
            }
            KeyValueOpKind::ValueTxn => {
                let other = choose(rng, keys);
                let success = vec![put(&other, &value, true), get(other, false)];
                let failure = vec![read, put(&key, &value, true)];
                txn(CompareTargetValue::Value(value), success, failure)
            }
        }
    }

    /// Chooses the keys that the next generated operation of `user` may access. Returns two values:
    /// - a role name, for a range read, which reads all keys that start with `/<role>/`;
    /// - a list of keys, from which any other operation picks one.
    fn partition(&self, user: Option<usize>, rng: &mut Rng) -> (&Text, &[Text]) {
        if !self.is_partitioned {
            return (&self.roles[0], &self.keys);
        }
        let part = match user {
            Some(user) if rng.chance(90) => user % self.initial_roles,
            _ => index_below(rng, self.initial_roles),
        };
        let size = self.keys.len() / self.initial_roles;
        (&self.roles[part], &self.keys[part * size..][..size])
    }
}

/// Returns a random index below `length`, which must be at least 1.
pub(super) fn index_below(rng: &mut Rng, length: usize) -> usize {
    usize::try_from(rng.below(length as u64))
        .expect("a random index below a slice's length fits in usize")
}

/// Returns a random element of `choices`, which must not be empty.
pub(super) fn choose<T: Clone>(rng: &mut Rng, choices: &[T]) -> T {
    choices[index_below(rng, choices.len())].clone()
}

/// Returns a random value from `choices`, which is a list of `(weight, value)` pairs. The probability of each value is
/// proportional to its weight.
pub(super) fn choose_weighted<T: Copy>(rng: &mut Rng, choices: &[(u64, T)]) -> T {
    let mut rest = rng.below(choices.iter().map(|(weight, _)| weight).sum());
    for &(weight, choice) in choices {
        if rest < weight {
            return choice;
        }
        rest -= weight;
    }
    unreachable!("the random number is below the sum of the weights, so one choice matches")
}

/// Returns the key and the range end that cover all keys under `/<role>/`.
pub(super) fn prefix(role: &Text) -> (Text, Text) {
    (format!("/{role}/").into(), format!("/{role}0").into())
}

fn grant(role: Text, kind: GrantKind, (key, range_end): (Text, Text)) -> Op {
    let grant = Grant {
        kind,
        key,
        range_end,
    };
    Op::GrantPermission { role, grant }
}

fn put(key: &Text, value: &Text, prev_kv: bool) -> Op {
    Op::Put {
        key: key.clone(),
        value: value.clone(),
        prev_kv,
        lease: 0,
        options: Default::default(),
    }
}

fn get(key: Text, serializable: bool) -> Op {
    Op::Get {
        key,
        range_end: Text::default(),
        serializable,
        limit: 0,
        revision: 0,
        count_only: false,
        in_parts: false,
        options: None,
    }
}

fn get_prefix(role: &Text, limit: u8, revision: i64, count_only: bool) -> Op {
    let (key, range_end) = prefix(role);
    Op::Get {
        key,
        range_end,
        serializable: false,
        limit: limit.into(),
        revision,
        count_only,
        in_parts: false,
        options: None,
    }
}
