//! Cache of the keys that each role and user may read and write. It corresponds to etcd's unified cache
//! (`server/auth/range_perm_cache.go`), but its size and the time of an update follow the change.
//!
//! A check looks into each of the user's roles, so all holders share a role's keys. Only a user with many roles has a
//! merged copy of them, which bounds the number of lookups. Users with nearly the same roles share most of that copy.

use super::super::command::{KeyAndRangeEnd, Op, PermissionKind};
use super::super::key_range::{KeyRange, KeyUpperBound};
use super::super::name::{ROOT, RoleName, UserName};
use super::super::record::UserRecord;
use super::range_set::{IntervalEnd, RangeSet};
use crate::planted::{Bug, planted};
use bytes::Bytes;
use imbl::ordset::DiffItem;
use imbl::{OrdMap, OrdSet};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

/// Most roles of a user that are not merged. In a simulation the limit is tiny, so that its users often exceed it.
const SEPARATE_ROLES_MAX: usize = if cfg!(simulated) { 2 } else { 16 };

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct PermissionCache {
    /// Has exactly the existing users.
    by_user: OrdMap<UserName, UserPermissions>,
    /// Lacks the roles that grant no key.
    by_role: OrdMap<RoleName, GrantedKeys>,
    holders: Holders,
    /// The holders whose roles are merged.
    merging_holders: Holders,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct UserPermissions {
    /// Whether the user holds the role `root`, which allows access to all keys.
    root: bool,
    /// The user's roles, unless they are merged.
    separate: Vec<RoleName>,
    merged_roles: OrdSet<RoleName>,
    merged: GrantedKeys,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct GrantedKeys {
    read: RangeSet,
    write: RangeSet,
}

/// The users that hold each role. A role without any is absent.
#[derive(Clone, Debug, Default, PartialEq)]
struct Holders(OrdMap<RoleName, OrdSet<UserName>>);

/// The kind of access that a request needs.
#[derive(Clone, Copy)]
pub(super) enum KeyUse {
    Read,
    Write,
}

/// The permissions of one user.
#[derive(Clone, Copy, Debug)]
pub(in crate::state) struct UserKeys<'a> {
    user: &'a UserPermissions,
    by_role: &'a OrdMap<RoleName, GrantedKeys>,
    pub(super) checked: Option<&'a RefCell<CheckedKeys>>,
}

/// The costly checks that the earlier operations of a transaction have passed. They are not repeated, so a transaction
/// follows a range from role to role only once.
#[derive(Debug, Default)]
pub(super) struct CheckedKeys {
    /// Intervals that several roles cover together, for each [`KeyUse`].
    ranges: [RangeSet; 2],
    /// The leases whose keys may all be written.
    pub(super) leases: BTreeSet<i64>,
}

impl PermissionCache {
    /// Returns the permissions of `user`, or `None` if the user does not exist.
    pub(super) fn of(&self, user: &UserName) -> Option<UserKeys<'_>> {
        let (user, by_role) = (self.by_user.get(user)?, &self.by_role);
        Some(UserKeys {
            user,
            by_role,
            checked: None,
        })
    }

    pub(super) fn holds(&self, user: &UserName, role: &RoleName) -> bool {
        (self.holders.0.get(role)).is_some_and(|holders| holders.contains(user))
    }

    /// Returns the users that hold `role`, sorted by name.
    pub(super) fn holders(&self, role: &RoleName) -> Vec<UserName> {
        self.holders.of(role).cloned().collect()
    }

    /// Estimates the memory that an earlier copy of the cache keeps alive after `op`. It stops counting at `limit` bytes.
    pub(super) fn bytes_replaced_by(&self, op: &Op, limit: usize) -> usize {
        // The tree nodes that lead to a user or a permission.
        const PATH_BYTES: usize = 16 << 10;
        const BOUNDARY_BYTES: usize = 128;
        let size = |keys: Option<&GrantedKeys>| {
            PATH_BYTES + keys.map_or(0, GrantedKeys::boundary_count) * BOUNDARY_BYTES
        };
        let of_user = |name| size(self.by_user.get(name).map(|it| &it.merged));
        let users_max = limit.div_ceil(PATH_BYTES);
        #[expect(
            clippy::wildcard_enum_match_arm,
            reason = "the estimate decides no entry"
        )]
        match op {
            Op::UserDelete(user) | Op::UserRevokeRole(user, _) => of_user(user),
            Op::UserGrantRole(user, role) => of_user(user).min(size(self.by_role.get(role))),
            Op::RoleDelete(role) => {
                let holders = self.holders.of(role).take(users_max);
                size(self.by_role.get(role)) + holders.map(of_user).sum::<usize>()
            }
            Op::RoleGrantPermission(role, _) | Op::RoleRevokePermission(role, _) => {
                PATH_BYTES * (1 + self.merging_holders.of(role).take(users_max).count())
            }
            _ => PATH_BYTES,
        }
    }

    /// Records a change of one user. `before` is the old record (`None` for a new user), and `user` is the new record
    /// (`None` for a deleted user).
    pub(super) fn set_user(
        &mut self,
        name: &UserName,
        before: Option<&UserRecord>,
        user: Option<&UserRecord>,
    ) {
        let none = OrdSet::new();
        let [old, new] = [before, user].map(|it| it.map_or(&none, |it| &*it.roles));
        let [old_merged, new_merged] =
            [old, new].map(|roles| match roles.len() > SEPARATE_ROLES_MAX {
                true => roles,
                false => &none,
            });
        let similar = self.similar_user(name, old_merged, new_merged).cloned();
        let permissions = self.by_user.entry(name.clone()).or_default();
        for_each_change(old, new, |role, times| {
            self.holders.add(role, name, times);
            if role.as_str() == ROOT {
                permissions.root = times > 0;
            }
        });
        for_each_change(old_merged, new_merged, |role, times| {
            self.merging_holders.add(role, name, times);
        });
        if let Some(similar) = similar {
            permissions.merged_roles = similar.merged_roles;
            permissions.merged = similar.merged;
        }
        let base = std::mem::replace(&mut permissions.merged_roles, new_merged.clone());
        for_each_change(&base, new_merged, |role, times| {
            if let Some(keys) = self.by_role.get(role).filter(|_| !new_merged.is_empty()) {
                permissions.merged.add_all(keys, times);
            }
        });
        permissions.separate.clear();
        if new_merged.is_empty() {
            permissions.separate.extend(new.iter().cloned());
            permissions.merged = GrantedKeys::default();
        }
        if user.is_none() {
            self.by_user.remove(name);
        }
    }

    /// Returns a user from whose merged keys those of the roles `new` follow with less work than from those of `old`. The
    /// search takes about as long as that work at most.
    fn similar_user(
        &self,
        name: &UserName,
        old: &OrdSet<RoleName>,
        new: &OrdSet<RoleName>,
    ) -> Option<&UserPermissions> {
        let size = |role: &RoleName| {
            self.by_role
                .get(role)
                .map_or(0, GrantedKeys::boundary_count)
        };
        let work_from = |roles| {
            let mut work = 0;
            for_each_change(roles, new, |role, _| work += size(role));
            work
        };
        let added = old.diff(new).filter_map(|item| match item {
            DiffItem::Add(role) => Some(role),
            DiffItem::Remove(_) => None,
        });
        let holders = self
            .merging_holders
            .0
            .get(added.max_by_key(|role| size(role))?)?;
        let other = self
            .by_user
            .get(holders.get_prev(name).or(holders.get_min())?)?;
        let work = work_from(old);
        let is_worth_comparing = other.merged_roles.len().max(new.len()) < work;
        (is_worth_comparing && work_from(&other.merged_roles) < work).then_some(other)
    }

    /// Records that `role` has gained a permission if `times` is 1, or lost it if `times` is -1.
    pub(super) fn add_permission(
        &mut self,
        role: &RoleName,
        (range, kind): (&KeyAndRangeEnd, PermissionKind),
        times: i32,
    ) {
        // An imported image may contain ranges that a grant would reject. As in etcd, they grant nothing.
        let Some(interval) = range.granted_interval() else {
            return;
        };
        if planted(Bug::RangeMergeEdgesD) && interval.end == KeyUpperBound::Open {
            return;
        }
        let mut keys = GrantedKeys::default();
        if let PermissionKind::Read | PermissionKind::ReadWrite = kind {
            keys.read.add(&interval, 1);
        }
        if let PermissionKind::Write | PermissionKind::ReadWrite = kind {
            keys.write.add(&interval, 1);
        }
        self.add_keys(role, &keys, times);
    }

    /// Records that `role` has lost all its permissions.
    pub(super) fn clear_role(&mut self, role: &RoleName) {
        if let Some(keys) = self.by_role.remove(role) {
            self.add_to_merged(role, &keys, -1);
        }
    }

    fn add_keys(&mut self, role: &RoleName, keys: &GrantedKeys, times: i32) {
        let own = self.by_role.entry(role.clone()).or_default();
        own.add_all(keys, times);
        if *own == GrantedKeys::default() {
            self.by_role.remove(role);
        }
        self.add_to_merged(role, keys, times);
    }

    fn add_to_merged(&mut self, role: &RoleName, keys: &GrantedKeys, times: i32) {
        // Holders that share their keys before the change share them after it. Keeping the old keys keeps their addresses.
        let mut changed = BTreeMap::new();
        for holder in self.merging_holders.of(role) {
            let user = self.by_user.get_mut(holder).expect("every holder exists");
            let addresses = [&user.merged.read, &user.merged.write].map(RangeSet::address);
            let (_, after) = changed.entry(addresses).or_insert_with(|| {
                let mut after = user.merged.clone();
                after.add_all(keys, times);
                (user.merged.clone(), after)
            });
            user.merged = after.clone();
        }
    }
}

/// Calls `change` with 1 for each role that only `new` has, and with -1 for each that only `old` has. The parts that
/// both share cost no time.
fn for_each_change(
    old: &OrdSet<RoleName>,
    new: &OrdSet<RoleName>,
    mut change: impl FnMut(&RoleName, i32),
) {
    for item in old.diff(new) {
        match item {
            DiffItem::Add(role) => change(role, 1),
            DiffItem::Remove(role) => change(role, -1),
        }
    }
}

impl GrantedKeys {
    fn boundary_count(&self) -> usize {
        self.read.boundary_count() + self.write.boundary_count()
    }

    fn add_all(&mut self, other: &GrantedKeys, times: i32) {
        self.read.add_all(&other.read, times);
        self.write.add_all(&other.write, times);
    }
}

impl Holders {
    fn of(&self, role: &RoleName) -> impl Iterator<Item = &UserName> {
        self.0.get(role).into_iter().flatten()
    }

    fn add(&mut self, role: &RoleName, user: &UserName, times: i32) {
        let holders = self.0.entry(role.clone()).or_default();
        if times > 0 {
            holders.insert(user.clone());
        } else if holders.remove(user).is_some() && holders.is_empty() {
            self.0.remove(role);
        }
    }
}

impl<'a> UserKeys<'a> {
    pub(super) fn is_root(self) -> bool {
        self.user.root
    }

    /// Whether the user may use every key of `range`, through one role or several. An empty range is covered only if
    /// its start key is, as in etcd. This case matters because clients that compute their ranges sometimes request
    /// empty ones.
    pub(super) fn covers(self, key_use: KeyUse, range: &KeyRange) -> bool {
        let mut from = range.start.clone();
        let mut checked = self.checked.map(RefCell::borrow_mut);
        let mut checked = checked.as_mut().map(|it| &mut it.ranges[key_use as usize]);
        loop {
            let known = checked
                .as_ref()
                .and_then(|it| it.end_of_interval_with(&from));
            match known.or_else(|| self.end_of_interval_with(key_use, &from)) {
                Some(IntervalEnd::Before(end)) if range.end.is_above(end) => from = end.clone(),
                Some(_) => break,
                None => return false,
            }
        }
        if let Some(checked) = checked.take().filter(|_| from != range.start) {
            checked.add(range, 1);
        }
        true
    }

    /// If the user may use `key`, returns a later key up to which that holds for all keys.
    pub(super) fn end_of_interval_with(
        self,
        key_use: KeyUse,
        key: &Bytes,
    ) -> Option<IntervalEnd<'a>> {
        self.granted().find_map(|keys| match key_use {
            KeyUse::Read => keys.read.end_of_interval_with(key),
            KeyUse::Write => keys.write.end_of_interval_with(key),
        })
    }

    fn granted(self) -> impl Iterator<Item = &'a GrantedKeys> {
        let separate = self
            .user
            .separate
            .iter()
            .filter_map(|role| self.by_role.get(role));
        std::iter::once(&self.user.merged).chain(separate)
    }
}

impl PartialEq for UserKeys<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.user.root == other.user.root && self.granted().eq(other.granted())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::tests::small_keys::{range_contains, raw_ranges, sample_keys};
    use proptest::prelude::*;

    /// Returns a cache in which the user `u` may read `grants`, which are dealt out to `roles` roles.
    fn cache_with(grants: &[KeyAndRangeEnd], roles: usize) -> PermissionCache {
        let (mut cache, mut user) = (PermissionCache::default(), UserRecord::default());
        for (number, grant) in grants.iter().enumerate() {
            let role = RoleName((number % roles).to_string());
            cache.add_permission(&role, (grant, PermissionKind::Read), 1);
            user.roles.insert(role);
        }
        cache.set_user(&"u".into(), None, Some(&user));
        cache
    }

    /// Asks for `query` with one role, with separate roles and with merged ones, which must agree.
    fn covers(caches: &[PermissionCache; 3], query: &KeyAndRangeEnd) -> bool {
        let covers = |it: &PermissionCache| {
            it.of(&"u".into())
                .unwrap()
                .covers(KeyUse::Read, &query.interval())
        };
        let [first, second, third] = caches.each_ref().map(covers);
        assert_eq!([first, first], [second, third], "{query:?}");
        first
    }

    fn caches(grants: &[KeyAndRangeEnd]) -> [PermissionCache; 3] {
        [1, 2, 3].map(|roles| cache_with(grants, roles))
    }

    proptest! {
        #[test]
        fn range_is_covered_only_if_no_key_of_it_is_missing(
            mut grants in proptest::collection::vec(proptest::sample::select(raw_ranges()), 0..6),
        ) {
            let (caches, probes) = (caches(&grants), sample_keys());
            grants.retain(|grant| !grant.key.is_empty());
            let is_granted = |key| grants.iter().any(|grant| range_contains(grant, key));
            let granted = Vec::from_iter(probes.iter().map(is_granted));
            for query in raw_ranges() {
                let mut inside = probes.iter().zip(&granted).filter(|(key, _)| range_contains(&query, key)).peekable();
                let expected = match inside.peek() {
                    Some(_) => inside.all(|(_, granted)| *granted),
                    None => grants.iter().any(|grant| range_contains(grant, &query.key)),
                };
                prop_assert_eq!(covers(&caches, &query), expected, "{:?}", query);
            }
        }
    }

    #[track_caller]
    fn check(
        grants: &[(&'static str, &'static str)],
        query: (&'static str, &'static str),
        covered: bool,
    ) {
        let raw = |(key, end): (&'static str, &'static str)| KeyAndRangeEnd {
            key: key.into(),
            range_end: end.into(),
        };
        let grants: Vec<KeyAndRangeEnd> = grants.iter().copied().map(raw).collect();
        assert_eq!(covers(&caches(&grants), &raw(query)), covered);
    }

    #[test]
    fn keys_at_the_boundaries_of_grants_are_covered_exactly() {
        check(&[("a", "c")], ("a", ""), true);
        check(&[("a", "c")], ("c", ""), false);
        check(&[("a", "c")], ("b", "c"), true);
        check(&[("a", "c")], ("b", "c\0"), false);
        check(&[("a", "c"), ("c", "e")], ("a", "e"), true);
        check(&[("a", "c"), ("c\0", "e")], ("a", "e"), false);
        check(&[("a", "c"), ("c", ""), ("c\0", "e")], ("a", "e"), true);
        check(&[("a", "b"), ("c", "d")], ("a", "d"), false);
        check(&[("a", "")], ("a", "a\0"), true);
        check(&[("a", "")], ("a", "\0"), false);
        check(&[("a", "\0")], ("b", "\0"), true);
        check(&[("b", "\0")], ("a", "\0"), false);
        check(&[("\0", "\0")], ("\0", "\0"), true);
        check(&[("a", "\0")], ("b", "a"), true);
        check(&[("a", "c")], ("b", "b"), true);
        check(&[("a", "c")], ("c", "a"), false);
        check(&[], ("a", ""), false);
    }

    #[test]
    fn change_of_a_shared_role_touches_no_holder() {
        let (role, key) = (RoleName::from("0"), KeyAndRangeEnd::single(&"k".into()));
        let mut cache = cache_with(std::slice::from_ref(&key), 1);
        let before = cache.clone();
        cache.add_permission(&role, (&key, PermissionKind::Read), -1);
        assert!(cache.by_user.ptr_eq(&before.by_user));
        assert_ne!(cache.of(&"u".into()), before.of(&"u".into()));
    }

    #[test]
    fn users_with_nearly_the_same_roles_share_their_merged_keys() {
        let key = |number: usize| KeyAndRangeEnd::single(&format!("k{number}").into());
        let mut cache = cache_with(&Vec::from_iter((0..200).map(key)), 20);
        let roles = cache
            .by_role
            .keys()
            .cloned()
            .chain(["empty".into()])
            .collect();
        let user = UserRecord {
            roles,
            ..UserRecord::default()
        };
        cache.set_user(&"v".into(), None, Some(&user));
        cache.add_permission(&"0".into(), (&key(200), PermissionKind::Read), 1);
        let address = |name: &str| cache.by_user[&UserName::from(name)].merged.read.address();
        assert_eq!(address("u"), address("v"));
    }

    #[test]
    fn transaction_follows_a_range_through_the_roles_only_once() {
        let range = |key: &'static str, end: &'static str| KeyAndRangeEnd {
            key: key.into(),
            range_end: end.into(),
        };
        let cache = cache_with(&[range("a", "b"), range("b", "c"), range("c", "d")], 2);
        let checked = RefCell::default();
        let mut keys = cache.of(&"u".into()).unwrap();
        keys.checked = Some(&checked);
        assert!(keys.covers(KeyUse::Read, &range("a", "d").interval()));
        // Without the roles, only the earlier check can answer.
        let no_roles = OrdMap::new();
        keys.by_role = &no_roles;
        let covers = |key_use, key, end| keys.covers(key_use, &range(key, end).interval());
        assert!(covers(KeyUse::Read, "aa", "cc"));
        assert!(!covers(KeyUse::Read, "a", "e") && !covers(KeyUse::Write, "a", "d"));
    }
}
