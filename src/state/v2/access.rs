//! Authorisation for the v2 API. Users have roles, and roles have key patterns. Anonymous callers get the role `guest`.

use super::V2;
use super::auth::{Auth, GUEST};
use super::command::{Caller, KeyWrite, Method};
use super::path::Scope;
use super::record::Role;
use super::refusal::Refusal;
use crate::state::name::{ROOT, RoleName, UserName};

/// The v2 keys that a caller may read and write.
pub(super) enum Access<'a> {
    /// The caller may access all keys.
    Unrestricted,
    /// The caller may access the keys that any of these roles allows.
    Limited(Vec<&'a Role>),
}

/// The level of access that a caller has to a v2 path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reach {
    /// No access.
    Nothing,
    /// Access only if the path is not a key with a value. The pattern covers the contents of the requested directory,
    /// but not a key of the same name.
    Directory,
    /// Access whether the path is a key or a directory.
    Anything,
}

impl Access<'_> {
    pub(super) fn reads(&self, scope: &Scope) -> Reach {
        self.best(|role| &role.read, scope)
    }

    pub(super) fn writes(&self, scope: &Scope) -> Reach {
        self.best(|role| &role.write, scope)
    }

    fn best(&self, list: fn(&Role) -> &Option<Vec<String>>, scope: &Scope) -> Reach {
        let Access::Limited(roles) = self else {
            return Reach::Anything;
        };
        let patterns = roles
            .iter()
            .filter_map(|role| list(role).as_ref())
            .flatten();
        let reached = patterns.map(|pattern| reach(pattern, scope));
        reached.max().unwrap_or(Reach::Nothing)
    }
}

/// Returns the access that one pattern gives to `scope`. A trailing `*` matches any text, and recursive access requires
/// one.
fn reach(pattern: &str, scope: &Scope) -> Reach {
    let path = scope.path.as_bytes();
    let (beginning, has_star) = match pattern.strip_suffix('*') {
        Some(beginning) => (beginning.as_bytes(), true),
        None => (pattern.as_bytes(), false),
    };
    let is_meant = match has_star {
        true => path.starts_with(beginning),
        false => path == beginning,
    };
    if scope.recursive && !has_star {
        Reach::Nothing
    } else if is_meant {
        Reach::Anything
    } else if scope.slash && beginning.strip_suffix(b"/") == Some(path) {
        Reach::Directory
    } else {
        Reach::Nothing
    }
}

impl Auth {
    /// Returns the keys that the caller may access.
    ///
    /// # Errors
    /// Returns [`Refusal::Again`] if the caller's password must be verified again.
    pub(super) fn access(&self, caller: &Caller) -> Result<Access<'_>, Refusal> {
        if !self.enabled || *caller == Caller::Decided {
            return Ok(Access::Unrestricted);
        }
        let Some(user) = self.user_behind(caller)? else {
            let guest = self.roles.get(&RoleName::from(GUEST));
            return Ok(Access::Limited(guest.into_iter().collect()));
        };
        let names = self.roles_of(user);
        if names.iter().any(|name| name.as_str() == ROOT) {
            return Ok(Access::Unrestricted);
        }
        let roles = names.iter().filter_map(|name| self.roles.get(name));
        Ok(Access::Limited(roles.collect()))
    }

    /// Checks that the caller has the role `root`. Always passes while auth is disabled.
    ///
    /// # Errors
    /// Returns [`Refusal::Denied`] if the caller is not an admin, and [`Refusal::Again`] if its password must be
    /// verified again.
    pub(super) fn check_admin(&self, caller: &Caller) -> Result<(), Refusal> {
        if !self.enabled || *caller == Caller::Decided {
            return Ok(());
        }
        let user = self.user_behind(caller)?.ok_or(Refusal::Denied)?;
        let names = self.roles_of(user);
        let is_admin = names.iter().any(|name| name.as_str() == ROOT);
        is_admin.then_some(()).ok_or(Refusal::Denied)
    }

    /// Resolves the caller to a user name, or to `None` for a guest.
    fn user_behind<'c>(&self, caller: &'c Caller) -> Result<Option<&'c UserName>, Refusal> {
        match caller {
            Caller::Guest | Caller::Decided => Ok(None),
            Caller::Certificate(name) => Ok(self.users.contains_key(name).then_some(name)),
            Caller::User(name, compared) => {
                let user = self.users.get(name).ok_or(Refusal::Again)?;
                let is_current = user.password_index == *compared;
                is_current.then_some(Some(name)).ok_or(Refusal::Again)
            }
            Caller::Unverified => Err(Refusal::Again),
        }
    }
}

/// The roles of a v2 caller, before their patterns have been looked up. With `--v2-auth=receiver`, the receiving member
/// resolves the roles and checks their patterns in separate steps, each on its latest state, as etcd does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Standing {
    /// The caller may access all keys, because it is an admin or auth is disabled.
    Unrestricted,
    /// The caller may access the keys that any of these roles allows.
    Roles(Vec<RoleName>),
}

impl V2 {
    /// Resolves the caller to its roles.
    ///
    /// # Errors
    /// Returns [`Refusal::Again`] if the caller's password must be verified again.
    pub fn standing(&self, caller: &Caller) -> Result<Standing, Refusal> {
        if !self.auth.enabled {
            return Ok(Standing::Unrestricted);
        }
        let roles = match self.auth.user_behind(caller)? {
            Some(user) => self.auth.roles_of(user),
            None => vec![GUEST.into()],
        };
        let is_admin = roles.iter().any(|name| name.as_str() == ROOT);
        Ok(match is_admin {
            true => Standing::Unrestricted,
            false => Standing::Roles(roles),
        })
    }

    /// Whether the given roles allow reading `scope`.
    pub fn lets_read(&self, standing: &Standing, scope: &Scope) -> bool {
        self.may_read(&self.access_of(standing), scope)
    }

    /// Whether the given roles allow `write`.
    pub fn lets_write(&self, standing: &Standing, write: &KeyWrite) -> bool {
        self.may_write(&self.access_of(standing), write)
    }

    fn access_of(&self, standing: &Standing) -> Access<'_> {
        let Standing::Roles(names) = standing else {
            return Access::Unrestricted;
        };
        let roles = names.iter().filter_map(|name| self.auth.roles.get(name));
        Access::Limited(roles.collect())
    }

    pub(super) fn may_read(&self, access: &Access<'_>, scope: &Scope) -> bool {
        match access.reads(scope) {
            Reach::Nothing => false,
            Reach::Directory => !self.tree.has_value(&scope.path),
            Reach::Anything => true,
        }
    }

    /// Whether `access` allows `write`. A caller with access to a directory's contents may create and delete the
    /// directory, but may not write a value at its path.
    pub(super) fn may_write(&self, access: &Access<'_>, write: &KeyWrite) -> bool {
        match access.writes(&write.scope()) {
            Reach::Nothing => false,
            Reach::Directory => {
                let writes_value = write.method == Method::Put && !write.directory;
                !writes_value && !self.tree.has_value(&write.path)
            }
            Reach::Anything => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_star_at_the_end_is_for_more_than_one_key() {
        use Reach::{Anything, Directory, Nothing};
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
            let found = [false, true].map(|all| reach(pattern, &Scope::new(name, all).unwrap()));
            assert_eq!(found, [alone, recursive], "{pattern} for {name}");
        }
    }
}
