//! Authorisation for the v2 API. Users have roles, and roles have key patterns. Anonymous callers get the role `guest`.

use super::V2State;
use super::auth::{GUEST, V2AuthStore};
use super::command::{Caller, KeyWrite, V2WriteMethod};
use super::error::V2Rejection;
use super::path::V2KeyOrSubtree;
use super::record::Role;
use crate::state::name::{ROOT, RoleName, UserName};

/// The v2 keys that a caller may read and write.
pub(super) enum V2KeyAccess<'a> {
    /// The caller may access all keys.
    Unrestricted,
    /// The caller may access the keys that any of these roles allows.
    Limited(Vec<&'a Role>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum V2AccessLevel {
    Nothing,
    /// The caller may access the path only if it is a directory or does not exist yet. For example, the pattern `/a/*`
    /// gives this level to a request for `/a/`. That pattern covers the contents of a directory `/a`, but not a key
    /// named `/a`.
    Directory,
    /// The caller may access the path, no matter whether it is a key or a directory.
    Anything,
}

impl V2KeyAccess<'_> {
    pub(super) fn read_level(&self, scope: &V2KeyOrSubtree) -> V2AccessLevel {
        self.highest_level(|role| &role.read, scope)
    }

    pub(super) fn write_level(&self, scope: &V2KeyOrSubtree) -> V2AccessLevel {
        self.highest_level(|role| &role.write, scope)
    }

    fn highest_level(
        &self,
        list: fn(&Role) -> &Option<Vec<String>>,
        scope: &V2KeyOrSubtree,
    ) -> V2AccessLevel {
        let V2KeyAccess::Limited(roles) = self else {
            return V2AccessLevel::Anything;
        };
        let patterns = roles
            .iter()
            .filter_map(|role| list(role).as_ref())
            .flatten();
        let levels = patterns.map(|pattern| pattern_level(pattern, scope));
        levels.max().unwrap_or(V2AccessLevel::Nothing)
    }
}

/// Returns the level of access that one key pattern of a role gives to the keys in `scope`. A `*` at the end of the
/// pattern matches any text. A recursive request is allowed only by a pattern that ends with `*`.
fn pattern_level(pattern: &str, scope: &V2KeyOrSubtree) -> V2AccessLevel {
    let path = scope.path.as_bytes();
    let (prefix, has_star) = match pattern.strip_suffix('*') {
        Some(prefix) => (prefix.as_bytes(), true),
        None => (pattern.as_bytes(), false),
    };
    let is_match = match has_star {
        true => path.starts_with(prefix),
        false => path == prefix,
    };
    if scope.recursive && !has_star {
        V2AccessLevel::Nothing
    } else if is_match {
        V2AccessLevel::Anything
    } else if scope.slash && prefix.strip_suffix(b"/") == Some(path) {
        V2AccessLevel::Directory
    } else {
        V2AccessLevel::Nothing
    }
}

impl V2AuthStore {
    /// Returns the keys that the caller may access.
    ///
    /// # Errors
    /// Returns [`V2Rejection::Again`] if the caller's password must be verified again.
    pub(super) fn access(&self, caller: &Caller) -> Result<V2KeyAccess<'_>, V2Rejection> {
        if !self.enabled || *caller == Caller::Decided {
            return Ok(V2KeyAccess::Unrestricted);
        }
        let Some(user) = self.resolve_user(caller)? else {
            let guest = self.roles.get(&RoleName::from(GUEST));
            return Ok(V2KeyAccess::Limited(guest.into_iter().collect()));
        };
        let names = self.roles_of(user);
        if names.iter().any(|name| name.as_str() == ROOT) {
            return Ok(V2KeyAccess::Unrestricted);
        }
        let roles = names.iter().filter_map(|name| self.roles.get(name));
        Ok(V2KeyAccess::Limited(roles.collect()))
    }

    /// Checks that the caller has the role `root`. Always passes while auth is disabled.
    ///
    /// # Errors
    /// Returns [`V2Rejection::Denied`] if the caller is not an admin, and [`V2Rejection::Again`] if the caller's
    /// password must be verified again.
    pub(super) fn check_admin(&self, caller: &Caller) -> Result<(), V2Rejection> {
        if !self.enabled || *caller == Caller::Decided {
            return Ok(());
        }
        let user = self.resolve_user(caller)?.ok_or(V2Rejection::Denied)?;
        let names = self.roles_of(user);
        let is_admin = names.iter().any(|name| name.as_str() == ROOT);
        is_admin.then_some(()).ok_or(V2Rejection::Denied)
    }

    /// Returns the name of the user that `caller` stands for, or `None` if the caller is a guest (an anonymous caller).
    fn resolve_user<'c>(&self, caller: &'c Caller) -> Result<Option<&'c UserName>, V2Rejection> {
        match caller {
            Caller::Guest | Caller::Decided => Ok(None),
            Caller::Certificate(name) => Ok(self.users.contains_key(name).then_some(name)),
            Caller::User(name, compared) => {
                let user = self.users.get(name).ok_or(V2Rejection::Again)?;
                let is_current = user.password_index == *compared;
                is_current.then_some(Some(name)).ok_or(V2Rejection::Again)
            }
            Caller::Unverified => Err(V2Rejection::Again),
        }
    }
}

/// The names of the roles that the caller of a v2 request holds.
///
/// With `--v2-auth=receiver`, the member that receives a request authorises it in two steps:
/// 1. It looks up the caller's role names, which gives a value of this type.
/// 2. It looks up the key patterns of those roles, and checks the request against them.
///
/// As in etcd, each step uses the member's latest state, so the two steps may see different states.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum V2CallerRoleNames {
    /// The caller may access all keys, because it is an admin or auth is disabled.
    Unrestricted,
    /// The caller may access the keys that any of these roles allows.
    Roles(Vec<RoleName>),
}

impl V2State {
    /// Looks up the names of the roles that the v2 caller holds.
    ///
    /// # Errors
    /// Returns [`V2Rejection::Again`] if the caller's password must be verified again.
    pub fn caller_roles(&self, caller: &Caller) -> Result<V2CallerRoleNames, V2Rejection> {
        if !self.auth.enabled {
            return Ok(V2CallerRoleNames::Unrestricted);
        }
        let roles = match self.auth.resolve_user(caller)? {
            Some(user) => self.auth.roles_of(user),
            None => vec![GUEST.into()],
        };
        let is_admin = roles.iter().any(|name| name.as_str() == ROOT);
        Ok(match is_admin {
            true => V2CallerRoleNames::Unrestricted,
            false => V2CallerRoleNames::Roles(roles),
        })
    }

    /// Returns how far the patterns of `caller_roles` cover `scope`, whatever is stored at its path. This is the check of
    /// a read for `--v2-auth=receiver`.
    pub(crate) fn read_level_of(
        &self,
        caller_roles: &V2CallerRoleNames,
        scope: &V2KeyOrSubtree,
    ) -> V2AccessLevel {
        self.access_of(caller_roles).read_level(scope)
    }

    pub(crate) fn is_plain_key(&self, path: &super::Path) -> bool {
        self.tree.has_value(path)
    }

    /// Whether a caller who holds `caller_roles` may make the v2 write `write`. This is the check for
    /// `--v2-auth=receiver`, where the caller's role names were looked up earlier. The key patterns of the roles come
    /// from this state.
    pub fn lets_write(&self, caller_roles: &V2CallerRoleNames, write: &KeyWrite) -> bool {
        self.may_write(&self.access_of(caller_roles), write)
    }

    fn access_of(&self, caller_roles: &V2CallerRoleNames) -> V2KeyAccess<'_> {
        let V2CallerRoleNames::Roles(names) = caller_roles else {
            return V2KeyAccess::Unrestricted;
        };
        let roles = names.iter().filter_map(|name| self.auth.roles.get(name));
        V2KeyAccess::Limited(roles.collect())
    }

    pub(super) fn may_read(&self, access: &V2KeyAccess<'_>, scope: &V2KeyOrSubtree) -> bool {
        match access.read_level(scope) {
            V2AccessLevel::Nothing => false,
            V2AccessLevel::Directory => !self.tree.has_value(&scope.path),
            V2AccessLevel::Anything => true,
        }
    }

    /// Whether a caller with the given `access` may make the v2 write `write`. A pattern such as `/a/*` allows creating
    /// and deleting the directory `/a`, but not writing a key named `/a`.
    pub(super) fn may_write(&self, access: &V2KeyAccess<'_>, write: &KeyWrite) -> bool {
        match access.write_level(&write.scope()) {
            V2AccessLevel::Nothing => false,
            V2AccessLevel::Directory => {
                let writes_value = write.method == V2WriteMethod::Put && !write.directory;
                !writes_value && !self.tree.has_value(&write.path)
            }
            V2AccessLevel::Anything => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn v2_key_pattern_is_a_wildcard_only_with_a_trailing_star() {
        use V2AccessLevel::{Anything, Directory, Nothing};
        for (pattern, name, alone, recursive) in [
            ("/foo", "/foo", Anything, Nothing),
            ("/foo", "/foo/", Anything, Nothing),
            ("/foo", "/foo/bar", Nothing, Nothing),
            ("/foo/", "/foo/", Directory, Nothing),
            ("/foo/", "/foo", Nothing, Nothing),
            ("/foo/*", "/foo", Nothing, Nothing),
            ("/foo/*", "/foo/", Directory, Directory),
            ("/foo/*", "/foo/bar", Anything, Anything),
            ("/foo/*", "/foo/bar/", Anything, Anything),
            ("/foo/b*", "/foo/", Nothing, Nothing),
            ("/foo*", "/foobar", Anything, Anything),
            ("/*", "/", Anything, Anything),
            ("*", "/foo", Anything, Anything),
            ("/q/**", "/q/a", Nothing, Nothing),
            ("/f*o", "/foo", Nothing, Nothing),
        ] {
            let found = [false, true]
                .map(|all| pattern_level(pattern, &V2KeyOrSubtree::new(name, all).unwrap()));
            assert_eq!(found, [alone, recursive], "{pattern} for {name}");
        }
    }
}
