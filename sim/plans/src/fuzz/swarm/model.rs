//! A rough model of the cluster's state, with which the generator makes most calls act on something that exists.
//!
//! The model assumes that every permitted call succeeds, in the order in which it was generated. A mistake only makes a
//! later call fail, because the checker never sees this model.

use crate::fuzz::focused_builder::ANONYMOUS;
use crate::fuzz::ops::grant_role;
use gatehouse_judge::KeyRange;
use gatehouse_judge::operations::{is_auth_change, leaf_ops};
use gatehouse_judge::record::{Grant, GrantKind, Op, WatchRequest};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const ROOT: &str = "root";

#[derive(Clone, Default)]
pub(super) struct Model {
    pub(super) is_auth_enabled: bool,
    pub(super) has_jwts: bool,
    pub(super) users: BTreeMap<String, User>,
    pub(super) roles: BTreeMap<String, Vec<Grant>>,
    /// The valid token of each user that has one.
    pub(super) tokens: BTreeMap<String, Token>,
    /// The lease of each key, or 0.
    pub(super) keys: BTreeMap<String, i64>,
    pub(super) leases: BTreeMap<i64, Lease>,
    /// The lease that holds each lock or election.
    pub(super) holders: BTreeMap<String, i64>,
    pub(super) revision: i64,
    pub(super) compacted: i64,
    pub(super) alarms: BTreeSet<u64>,
    pub(super) voters: BTreeSet<u64>,
    pub(super) learner: Option<u64>,
    /// `None` after an election.
    pub(super) leader: Option<u64>,
    /// Highest number of a machine that has been a member.
    pub(super) last_added: u64,
}

#[derive(Clone)]
pub(super) struct User {
    pub(super) password: String,
    pub(super) roles: BTreeSet<String>,
}

#[derive(Clone)]
pub(super) struct Token {
    /// Label of the login.
    pub(super) label: String,
    pub(super) expires_ms: u64,
}

#[derive(Clone, Copy)]
pub(super) struct Lease {
    ttl_ms: u64,
    pub(super) expires_ms: u64,
}

impl Model {
    pub(super) fn is_admin(&self, user: &str) -> bool {
        (self.users.get(user)).is_some_and(|user| user.roles.contains(ROOT))
    }

    pub(super) fn allows(&self, user: &str, op: &Op) -> bool {
        match op {
            _ if !self.is_auth_enabled || self.is_admin(user) => true,
            Op::Login { .. } | Op::Health { .. } => true,
            _ if user == ANONYMOUS || !self.users.contains_key(user) => false,
            Op::Status {} | Op::MemberList { .. } | Op::Alarms {} | Op::AuthStatus {} => true,
            Op::UserGet { user: name } => name == user,
            _ if op.is_data() || op.is_watch() || op.is_about_leases() => {
                let accesses = self.accesses(op);
                (accesses.iter()).all(|access| self.grant_for(user, access).is_some())
            }
            _ => false,
        }
    }

    /// Returns the users who lack a single permission for `op`, but have another one that touches the keys of `op`.
    pub(super) fn nearly_allowed(&self, op: &Op) -> Vec<&str> {
        let accesses = self.accesses(op);
        let users = self.users.keys().filter(|user| {
            let missing = accesses
                .iter()
                .filter(|it| self.grant_for(user, it).is_none());
            let touches = |grant| accesses.iter().any(|it| range_of(grant).touches(&it.0));
            missing.count() == 1
                && !self.is_admin(user)
                && self.grants_of(user).any(|(_, grant)| touches(grant))
        });
        users.map(String::as_str).collect()
    }

    /// Returns the role and the permission that allow `user` the first access of `op`.
    pub(super) fn deciding_grant(&self, user: &str, op: &Op) -> Option<(String, Grant)> {
        let (role, grant) = self.grant_for(user, self.accesses(op).first()?)?;
        Some((role.clone(), grant.clone()))
    }

    fn grants_of(&self, user: &str) -> impl Iterator<Item = (&String, &Grant)> {
        let roles = self.users.get(user).into_iter().flat_map(|it| &it.roles);
        roles.flat_map(|role| {
            let grants = self.roles.get(role).into_iter().flatten();
            grants.map(move |grant| (role, grant))
        })
    }

    fn grant_for(&self, user: &str, (range, kind): &Access) -> Option<(&String, &Grant)> {
        self.grants_of(user).find(|(_, grant)| {
            [*kind, GrantKind::Readwrite].contains(&grant.kind) && range_of(grant).covers(range)
        })
    }

    fn accesses(&self, op: &Op) -> Vec<Access> {
        let of_lease = |lease: i64, kind| {
            let keys = self
                .keys
                .iter()
                .filter(move |(_, it)| lease != 0 && **it == lease);
            keys.map(move |(key, _)| (KeyRange::new(key, ""), kind))
        };
        let write = |prev_kv| match prev_kv {
            true => GrantKind::Readwrite,
            false => GrantKind::Write,
        };
        match op {
            Op::Txn {
                compare,
                success,
                failure,
            } => (success.iter().chain(failure))
                .flat_map(|op| self.accesses(op))
                .chain(compare.iter().map(|it| read(&it.key, &it.range_end)))
                .collect(),
            Op::Delete {
                key,
                range_end,
                prev_kv,
            } => vec![(KeyRange::new(key, range_end), write(*prev_kv))],
            Op::Leader { name } | Op::Observe { name, .. } => {
                vec![read(&format!("{name}/"), &format!("{name}0"))]
            }
            Op::LeaseRevoke { lease } | Op::LeaseKeepAlive { lease } => {
                of_lease(*lease, GrantKind::Write).collect()
            }
            Op::LeaseTimeToLive { lease, keys: true } => {
                of_lease(*lease, GrantKind::Read).collect()
            }
            _ if let Some(place) = op.place() => self.accesses(&place),
            Op::Put {
                key,
                prev_kv,
                lease,
                ..
            } => {
                let own = (KeyRange::new(key, ""), write(*prev_kv));
                let others = of_lease(*lease, GrantKind::Write).filter(|it| it.0 != own.0);
                [own.clone()].into_iter().chain(others).collect()
            }
            Op::Get { key, range_end, .. } | Op::Watch(WatchRequest { key, range_end, .. }) => {
                vec![read(key, range_end)]
            }
            _ => Vec::new(),
        }
    }

    /// Removes the leases and tokens that have expired by `now_ms`.
    pub(super) fn expire(&mut self, now_ms: u64) {
        self.tokens.retain(|_, token| token.expires_ms > now_ms);
        let expired = self.leases.iter().filter(|(_, it)| it.expires_ms <= now_ms);
        for lease in Vec::from_iter(expired.map(|(lease, _)| *lease)) {
            self.apply(&Op::LeaseRevoke { lease }, now_ms);
        }
    }

    pub(super) fn apply(&mut self, op: &Op, now_ms: u64) {
        match op {
            _ if is_auth_change(op) => self.apply_auth_change(op),
            _ if op.is_data() => self.apply_writes(op),
            Op::LeaseGrant { lease, ttl } if self.alarms.is_empty() => {
                let ttl_ms = ttl.unsigned_abs().max(1).saturating_mul(1_000);
                let expires_ms = now_ms.saturating_add(ttl_ms);
                self.leases.insert(*lease, Lease { ttl_ms, expires_ms });
            }
            Op::LeaseKeepAlive { lease } => {
                if let Some(lease) = self.leases.get_mut(lease) {
                    lease.expires_ms = now_ms.saturating_add(lease.ttl_ms);
                }
            }
            Op::LeaseRevoke { lease } => {
                self.leases.remove(lease);
                self.holders.retain(|_, holder| holder != lease);
                let deleted = self.keys.extract_if(.., |_, it| it == lease).count();
                self.revision += i64::from(deleted > 0);
            }
            Op::Lock { name, lease } | Op::Campaign { name, lease, .. } => {
                self.holders.entry(name.to_string()).or_insert(*lease);
                self.revision += 1;
            }
            Op::Unlock { name, lease } | Op::Resign { name, lease, .. }
                if self.holders.get(name.as_str()) == Some(lease) =>
            {
                self.holders.remove(name.as_str());
                self.revision += 1;
            }
            Op::Compact { revision } if *revision <= self.revision => {
                self.compacted = self.compacted.max(*revision);
            }
            Op::AlarmRaise { of } => self.alarms.extend([*of]),
            Op::AlarmDisarm { of } => self.alarms.retain(|it| it != of),
            Op::MoveLeader { to } if self.voters.contains(to) => self.leader = Some(*to),
            Op::MemberAdd { new, learner } => {
                self.last_added = self.last_added.max(*new);
                match learner {
                    true => self.learner = self.learner.or(Some(*new)),
                    false => self.voters.extend([*new]),
                }
            }
            Op::MemberRemove { old } => {
                self.voters.remove(old);
                self.learner.take_if(|it| it == old);
                self.leader.take_if(|it| it == old);
            }
            _ => {}
        }
    }

    /// Applies a key-value call, unless its writes depend on a comparison.
    fn apply_writes(&mut self, op: &Op) {
        let taken = match op {
            Op::Txn { compare, .. } if !compare.is_empty() => return,
            Op::Txn { success, .. } => success,
            op => std::slice::from_ref(op),
        };
        let mut has_written = false;
        for op in taken.iter().flat_map(leaf_ops) {
            if let Op::Delete { key, range_end, .. } = op {
                let range = KeyRange::new(key, range_end);
                let deleted = self.keys.extract_if(.., |key, _| range.contains(key));
                has_written |= deleted.count() > 0;
            } else if let Op::Put { key, lease, .. } = op
                && self.alarms.is_empty()
            {
                self.keys.insert(key.to_string(), *lease);
                has_written = true;
            }
        }
        self.revision += i64::from(has_written);
    }

    fn apply_auth_change(&mut self, op: &Op) {
        let is_protected = |name: &str| self.is_auth_enabled && name == ROOT;
        match op {
            Op::AuthEnable {} => self.is_auth_enabled = self.is_admin(ROOT),
            Op::AuthDisable {} => (self.is_auth_enabled, self.tokens) = Default::default(),
            Op::UserAdd { user, password } => {
                let (password, roles) = (password.to_string(), BTreeSet::new());
                (self.users.entry(user.to_string())).or_insert(User { password, roles });
            }
            Op::UserDelete { user } if !is_protected(user) => {
                self.users.remove(user.as_str());
                self.tokens.remove(user.as_str());
            }
            Op::ChangePassword { user, password } => {
                self.tokens.remove(user.as_str());
                self.change_user(user, |user| user.password = password.to_string());
            }
            Op::GrantRole { user, role } if role == ROOT || self.roles.contains_key(&**role) => {
                self.change_user(user, |user| user.roles.extend([role.to_string()]));
            }
            Op::RevokeRole { user, role } if !(is_protected(user) && role == ROOT) => {
                self.change_user(user, |user| user.roles.retain(|it| role != it.as_str()));
            }
            Op::RoleAdd { role } => {
                self.roles.entry(role.to_string()).or_default();
            }
            Op::RoleDelete { role }
                if !is_protected(role) && self.roles.contains_key(role.as_str()) =>
            {
                self.roles.remove(role.as_str());
                for user in self.users.values_mut() {
                    user.roles.remove(role.as_str());
                }
            }
            Op::GrantPermission { role, grant } => {
                if let Some(grants) = self.roles.get_mut(role.as_str()) {
                    grants.retain(|it| (&it.key, &it.range_end) != (&grant.key, &grant.range_end));
                    grants.push(grant.clone());
                }
            }
            Op::RevokePermission {
                role,
                key,
                range_end,
            } => {
                if let Some(grants) = self.roles.get_mut(role.as_str()) {
                    grants.retain(|it| (&it.key, &it.range_end) != (key, range_end));
                }
            }
            _ => {}
        }
        if self.has_jwts {
            self.tokens.clear();
        }
    }

    fn change_user(&mut self, name: &str, change: impl FnOnce(&mut User)) {
        if let Some(user) = self.users.get_mut(name) {
            change(user);
        }
    }

    /// Returns the calls that give back all access that has been removed since `earlier`.
    pub(super) fn restore_access(&self, earlier: &Model) -> Vec<Op> {
        let mut ops = Vec::new();
        for (name, grants) in &earlier.roles {
            let (role, now) = (|| name.as_str().into(), self.roles.get(name));
            ops.extend(now.is_none().then(|| Op::RoleAdd { role: role() }));
            let lost = (grants.iter()).filter(|it| now.is_none_or(|now| !now.contains(it)));
            ops.extend(lost.cloned().map(|grant| Op::GrantPermission {
                role: role(),
                grant,
            }));
        }
        for (name, user) in &earlier.users {
            let now = self.users.get(name);
            ops.extend(now.is_none().then(|| Op::UserAdd {
                user: name.as_str().into(),
                password: user.password.as_str().into(),
            }));
            let is_lost = |role: &&String| now.is_none_or(|now| !now.roles.contains(*role));
            let lost = user.roles.iter().filter(is_lost);
            ops.extend(lost.map(|role| grant_role(name, role)));
        }
        ops.extend((earlier.is_auth_enabled && !self.is_auth_enabled).then_some(Op::AuthEnable {}));
        ops
    }
}

type Access = (KeyRange, GrantKind);

fn range_of(grant: &Grant) -> KeyRange {
    KeyRange::new(&grant.key, &grant.range_end)
}

fn read(key: &str, range_end: &str) -> Access {
    (KeyRange::new(key, range_end), GrantKind::Read)
}
