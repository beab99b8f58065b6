//! Model of the users and roles of the v2 API and of the access that they give, according to its documentation.

use super::call::V2Call;
use super::request::{V2Request, V2Scope};
use crate::text::Text;
use std::collections::{BTreeMap, BTreeSet};

/// Name of both the user and the role that may do everything.
pub(super) const ROOT: &str = "root";

/// Name of the role of anonymous callers.
pub(super) const GUEST: &str = "guest";

/// A role of the v2 API. It holds the patterns of the keys that the role may read, and of the keys that it may write.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct V2Role {
    pub(super) read: BTreeSet<Text>,
    pub(super) write: BTreeSet<Text>,
}

/// A v2 user: a password and the names of the user's roles.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct V2User {
    pub(super) password: Text,
    pub(super) roles: BTreeSet<Text>,
}

/// Auth state of the v2 API. It holds the users, the roles, and whether auth is enabled.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct V2AuthState {
    pub(super) enabled: bool,
    pub(super) users: BTreeMap<Text, V2User>,
    pub(super) roles: BTreeMap<Text, V2Role>,
}

pub(super) enum V2CallerAccessLevel {
    /// The caller has full access, as an administrator.
    Admin,
    /// The caller has only the permissions of the roles with these names.
    Roles(BTreeSet<Text>),
    /// No access, because the user is unknown or the password is wrong.
    Unauthenticated,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum V2PathAccess {
    None,
    /// The patterns cover the path only with its trailing slash, so they give no access to a plain key of that name.
    DirectoryOnly,
    Full,
}

impl V2AuthState {
    /// Returns the access level of the user who makes `call`. A call without a user name is made by the user in the
    /// client's certificate, or by a guest if there is no such user.
    pub(super) fn access_of(&self, call: &V2Call) -> V2CallerAccessLevel {
        if !self.enabled {
            return V2CallerAccessLevel::Admin;
        }
        let user = match call.user.is_empty() {
            true => call
                .certificate
                .as_ref()
                .and_then(|name| self.users.get(name)),
            false => self
                .users
                .get(&call.user)
                .filter(|user| user.password == call.password),
        };
        match user {
            Some(user) if user.roles.contains(ROOT) => V2CallerAccessLevel::Admin,
            Some(user) => V2CallerAccessLevel::Roles(user.roles.clone()),
            None if call.user.is_empty() => {
                V2CallerAccessLevel::Roles(BTreeSet::from([GUEST.into()]))
            }
            None => V2CallerAccessLevel::Unauthenticated,
        }
    }

    /// Returns the access to `scope` that a caller has for reading or, if `is_read` is false, for writing.
    pub(super) fn path_access(
        &self,
        access: &V2CallerAccessLevel,
        scope: &V2Scope,
        is_read: bool,
    ) -> V2PathAccess {
        let names = match access {
            V2CallerAccessLevel::Admin => return V2PathAccess::Full,
            V2CallerAccessLevel::Unauthenticated => return V2PathAccess::None,
            V2CallerAccessLevel::Roles(names) => names,
        };
        let is_covered = |name: &str| {
            let roles = names.iter().filter_map(|name| self.roles.get(name));
            let mut patterns =
                roles.flat_map(|role| if is_read { &role.read } else { &role.write });
            patterns.any(|pattern| match pattern.strip_suffix('*') {
                Some(start) => name.starts_with(start),
                None => !scope.recursive && pattern == name,
            })
        };
        if is_covered(&scope.path) {
            V2PathAccess::Full
        } else if scope.slash && is_covered(&format!("{}/", scope.path)) {
            V2PathAccess::DirectoryOnly
        } else {
            V2PathAccess::None
        }
    }

    /// Returns whether an access level is sufficient for a request, provided that its path is not a plain key.
    pub(super) fn allows(&self, access: &V2CallerAccessLevel, request: &V2Request) -> bool {
        let Some(scope) = request.scope() else {
            return matches!(access, V2CallerAccessLevel::Admin);
        };
        // A put makes its path a plain key. The root directory is the exception, because it cannot be written.
        let needed = match request {
            V2Request::Put(..) if !scope.path.is_empty() => V2PathAccess::Full,
            _ => V2PathAccess::DirectoryOnly,
        };
        self.path_access(access, scope, request.is_read()) >= needed
    }

    /// Returns whether the user who makes `call` has the permission for it, provided that its path is not a plain key.
    pub(super) fn permits(&self, call: &V2Call) -> bool {
        self.allows(&self.access_of(call), &call.request)
    }
}
