//! Remembers every right that the changes of one API have given, and the calls that have ended it since.
//!
//! A state without some removals is then the present state and the rights that those have ended. A right that is granted
//! again forgets its removals, because the state would be the same without them.

use crate::record::{GrantKind, Op, PasswordForm, V2Ask};
use crate::text::Text;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Right<'h> {
    /// The user exists.
    User(&'h str),
    Role {
        user: &'h str,
        role: &'h str,
    },
    /// In the v2 API, `key` is a pattern.
    Keys {
        role: &'h str,
        key: &'h str,
        range_end: &'h str,
        is_write: bool,
    },
}

#[derive(Default)]
pub(super) struct Rights<'h> {
    /// `None` for a right that is held. Otherwise, the removals of the right that are not known to be tested.
    all: BTreeMap<Right<'h>, Option<Vec<u64>>>,
    /// The event at which each user last got each password.
    passwords: BTreeMap<(&'h str, &'h str), usize>,
    /// The event at which the password and the tokens of each user last ended.
    credentials_ended: BTreeMap<&'h str, usize>,
    /// The calls that did so and are not known to be tested, by user and event.
    credential_removals: BTreeMap<(&'h str, usize), u64>,
    /// The last event that ended them by a call which is not left out.
    credentials_lost: BTreeMap<&'h str, usize>,
    /// Whether the change that is being applied is never left out.
    is_kept: bool,
    /// The call that has enabled authentication, while that is on.
    pub(super) enabled_by: Option<u64>,
    has_guest_role: bool,
    /// The calls that have taken something away.
    pub(super) removals: BTreeSet<u64>,
    pub(super) tested: BTreeSet<u64>,
}

/// The role of anonymous callers of the v2 API.
pub(super) const GUEST: &str = "guest";

impl<'h> Rights<'h> {
    /// Records that `call` has made the change `op` at `event`. If it `is_kept` in every state, what it ends is forgotten.
    pub(super) fn apply(&mut self, call: u64, event: usize, op: &'h Op, is_kept: bool) {
        self.is_kept = is_kept;
        match op {
            Op::AuthEnable {} => self.enable(call),
            Op::AuthDisable {} => self.enabled_by = None,
            Op::UserAdd { user, password } | Op::ChangePassword { user, password } => {
                self.set_password(call, event, user, password);
            }
            Op::UserDelete { user } => self.delete_user(call, event, user),
            Op::GrantRole { user, role } => self.grant(Right::Role { user, role }),
            Op::RevokeRole { user, role } => self.end(call, Right::Role { user, role }),
            Op::RoleDelete { role } => self.delete_role(call, role),
            // A grant replaces the kind of an earlier one with the same range.
            Op::GrantPermission { role, grant } => {
                let [read, write] = both_kinds(role, &grant.key, &grant.range_end);
                for (right, other_kind) in [(read, GrantKind::Write), (write, GrantKind::Read)] {
                    if grant.kind == other_kind {
                        self.end(call, right);
                    } else {
                        self.grant(right);
                    }
                }
            }
            Op::RevokePermission {
                role,
                key,
                range_end,
            } => {
                for right in both_kinds(role, key, range_end) {
                    self.end(call, right);
                }
            }
            Op::V2 { ask, .. } => self.apply_v2(call, event, ask),
            _ => {}
        }
    }

    fn apply_v2(&mut self, call: u64, event: usize, ask: &'h V2Ask) {
        let roles_of = |user: &'h str, roles: &'h [Text]| {
            Vec::from_iter(roles.iter().map(|role| Right::Role { user, role }))
        };
        let patterns = |role: &'h str, read: &'h [Text], write: &'h [Text]| {
            let read = read.iter().map(|key| both_kinds(role, key, "")[0]);
            Vec::from_iter(read.chain(write.iter().map(|key| both_kinds(role, key, "")[1])))
        };
        let mut granted = Vec::new();
        let mut ended = Vec::new();
        match ask {
            V2Ask::Enable {} => {
                self.enable(call);
                if !self.has_guest_role {
                    granted.extend(both_kinds(GUEST, "/*", ""));
                }
            }
            V2Ask::Disable {} => self.enabled_by = None,
            V2Ask::User {
                name,
                password,
                roles,
            } => {
                // Every request presents the password, so setting it again ends nothing.
                if (self.password_set(name, password)).is_none_or(|it| self.has_ended(name, it)) {
                    self.set_password(call, event, name, password);
                }
                granted = roles_of(name, roles);
                let user = name.as_str();
                let role = "root";
                granted.extend((user == role).then_some(Right::Role { user, role }));
            }
            V2Ask::UserDelete { name } => self.delete_user(call, event, name),
            V2Ask::Grant { name, role } => granted.push(Right::Role { user: name, role }),
            V2Ask::Revoke { name, role } => ended.push(Right::Role { user: name, role }),
            V2Ask::UserUpdate {
                name,
                grant,
                revoke,
            } => (granted, ended) = (roles_of(name, grant), roles_of(name, revoke)),
            V2Ask::Role { role, read, write } => granted = patterns(role, read, write),
            V2Ask::RoleDelete { role } => self.delete_role(call, role),
            V2Ask::Allow { role, pattern } => granted.extend(both_kinds(role, pattern, "")),
            V2Ask::Forbid { role, pattern } => ended.extend(both_kinds(role, pattern, "")),
            V2Ask::RoleUpdate {
                role,
                grant_read,
                grant_write,
                revoke_read,
                revoke_write,
            } => {
                granted = patterns(role, grant_read, grant_write);
                ended = patterns(role, revoke_read, revoke_write);
            }
            _ => {}
        }
        self.has_guest_role = match ask {
            V2Ask::Enable {} => true,
            V2Ask::Role { role, .. } | V2Ask::RoleUpdate { role, .. } if role == GUEST => true,
            V2Ask::RoleDelete { role } if role == GUEST => false,
            _ => self.has_guest_role,
        };
        granted.into_iter().for_each(|right| self.grant(right));
        ended.into_iter().for_each(|right| self.end(call, right));
    }

    fn enable(&mut self, call: u64) {
        if self.enabled_by.is_none() {
            self.enabled_by = Some(call);
            self.removals.insert(call);
        }
    }

    fn grant(&mut self, right: Right<'h>) {
        self.all.insert(right, None);
    }

    fn end(&mut self, call: u64, right: Right<'h>) {
        if self.is_kept {
            self.all.remove(&right);
        } else if let Some(removals) = self.all.get_mut(&right) {
            self.removals.extend(removals.is_none().then_some(call));
            removals.get_or_insert_default().push(call);
        }
    }

    fn set_password(&mut self, call: u64, event: usize, user: &'h str, password: &'h str) {
        if self.is_held(&Right::User(user)) {
            self.end_credentials(call, event, user);
        }
        self.grant(Right::User(user));
        let password = match PasswordForm::of(password) {
            PasswordForm::Hash(id) => id,
            _ => password,
        };
        self.passwords.insert((user, password), event);
    }

    fn end_credentials(&mut self, call: u64, event: usize, user: &'h str) {
        self.removals.insert(call);
        self.credentials_ended.insert(user, event);
        self.credential_removals.insert((user, event), call);
        self.credentials_lost
            .extend(self.is_kept.then_some((user, event)));
    }

    fn delete_user(&mut self, call: u64, event: usize, user: &'h str) {
        self.end_credentials(call, event, user);
        self.end(call, Right::User(user));
        for role in Vec::from_iter(self.roles_of(user)) {
            self.end(call, Right::Role { user, role });
        }
    }

    fn delete_role(&mut self, call: u64, name: &'h str) {
        let holders = self.all.keys().copied();
        let holders = holders.filter(|it| matches!(it, Right::Role { role, .. } if *role == name));
        for right in Vec::from_iter(holders.chain(self.keys_of(name))) {
            self.end(call, right);
        }
    }

    pub(super) fn has_existed(&self, right: &Right<'h>) -> bool {
        self.all.contains_key(right)
    }

    pub(super) fn is_held(&self, right: &Right<'h>) -> bool {
        self.all.get(right) == Some(&None)
    }

    /// Returns the roles that `name` has ever had.
    pub(super) fn roles_of(&self, name: &'h str) -> impl Iterator<Item = &'h str> {
        let first = Right::Role {
            user: name,
            role: "",
        };
        self.all.range(first..).map_while(move |(it, _)| match *it {
            Right::Role { user, role } if user == name => Some(role),
            _ => None,
        })
    }

    /// Returns the permissions that the role `name` has ever had.
    pub(super) fn keys_of(&self, name: &'h str) -> impl Iterator<Item = Right<'h>> {
        let later = self.all.range(both_kinds(name, "", "")[0]..);
        let later = later.map(|(right, _)| *right);
        later.take_while(move |it| matches!(it, Right::Keys { role, .. } if *role == name))
    }

    /// Returns the event at which `user` last got `password`.
    pub(super) fn password_set(&self, user: &'h str, password: &'h str) -> Option<usize> {
        self.passwords.get(&(user, password)).copied()
    }

    /// Whether a change has ended the password or the token that `user` got at the event `since`.
    pub(super) fn has_ended(&self, user: &str, since: usize) -> bool {
        self.credentials_ended.get(user) > Some(&since)
    }

    /// Whether that credential has ended in every state.
    pub(super) fn is_lost(&self, user: &str, since: usize) -> bool {
        self.credentials_lost.get(user) > Some(&since)
    }

    /// Marks the changes that have ended the credential from the event `since` as tested.
    pub(super) fn test_credential(&mut self, user: &'h str, since: usize) {
        let later = (user, since + 1)..=(user, usize::MAX);
        let removals = self.credential_removals.extract_if(later, |_, _| true);
        self.tested.extend(removals.map(|(_, call)| call));
    }

    fn has_untested_removal(&self, right: &Right<'h>) -> bool {
        matches!(self.all.get(right), Some(Some(removals)) if !removals.is_empty())
    }

    /// Marks the removals of each right in `ended` as tested, if a set of them that `suffices` does not without that right.
    pub(super) fn test_needed(
        &mut self,
        mut ended: Vec<Right<'h>>,
        suffices: impl Fn(&[Right<'h>]) -> bool,
    ) {
        // Several sets can suffice. Each round finds a minimal one, and rules it out for the next.
        while ended.iter().any(|it| self.has_untested_removal(it)) && suffices(&ended) {
            let mut needed = ended.clone();
            for right in &ended {
                let others = Vec::from_iter(needed.iter().copied().filter(|it| it != right));
                if suffices(&others) {
                    needed = others;
                }
            }
            for right in &needed {
                if let Some(Some(removals)) = self.all.get_mut(right) {
                    self.tested.extend(removals.drain(..));
                }
            }
            let Some(narrowest) = needed.iter().max() else {
                break;
            };
            ended.retain(|it| it != narrowest);
        }
    }
}

/// Returns the rights to read and to write a range.
fn both_kinds<'h>(role: &'h str, key: &'h str, range_end: &'h str) -> [Right<'h>; 2] {
    [false, true].map(|is_write| Right::Keys {
        role,
        key,
        range_end,
        is_write,
    })
}
