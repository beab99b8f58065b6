//! The calls of the model `auth`, their responses and their descriptions.

use crate::text::Text;
use std::fmt;

#[derive(Clone, PartialEq)]
pub(crate) struct AuthCall {
    pub(crate) operation: AuthOperation,
    pub(crate) phase: Phase,
}

/// The part of a call that happens at one moment. If decisions may be stale, a write or a login is split in two, which
/// are linked by the index of the call.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Phase {
    Whole,
    Decision(usize),
    Effect(usize),
}

#[derive(Clone, PartialEq)]
pub(crate) enum AuthOperation {
    Grant(Grantee, Permission),
    Revoke(Grantee, Permission),
    GiveRole { user: Text, role: Text },
    TakeRole { user: Text, role: Text },
    CreateUser(Credentials),
    SetPassword(Credentials),
    DeleteUser(Text),
    Login(Credentials),
    Logout(Text),
    Access(Caller, Permission, AccessKind),
}

#[derive(Clone, PartialEq, Hash)]
pub(crate) struct Credentials {
    pub(crate) user: Text,
    pub(crate) password: Option<Text>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Grantee {
    User(Text),
    Role(Text),
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Permission {
    /// The first field, so that prefixes are sorted last.
    pub(crate) is_prefix: bool,
    pub(crate) action: Text,
    pub(crate) resource: Text,
}

#[derive(Clone, PartialEq)]
pub(crate) enum Caller {
    User(Text),
    Token(Text),
}

#[derive(Clone, PartialEq)]
pub(crate) enum AccessKind {
    Ask,
    Read,
    Write(Text),
}

#[derive(Clone, PartialEq)]
pub(crate) enum AuthResponse {
    /// Holds the token of a login or the value of a read, if it was recorded.
    Allowed(Option<Text>),
    /// The caller lacks the permission or a valid credential.
    Denied,
    /// The caller's token is not valid.
    InvalidToken,
}

impl AuthResponse {
    pub(super) fn is_allowed(&self) -> bool {
        matches!(self, AuthResponse::Allowed(_))
    }

    pub(super) fn result(&self) -> Option<&Text> {
        match self {
            AuthResponse::Allowed(result) => result.as_ref(),
            AuthResponse::Denied | AuthResponse::InvalidToken => None,
        }
    }
}

impl AuthOperation {
    /// Whether the model says if this call is allowed. It does not know who may administer the system.
    pub(crate) fn is_decision(&self) -> bool {
        matches!(
            self,
            Self::Access(..)
                | Self::Login(Credentials {
                    password: Some(_),
                    ..
                })
        )
    }

    /// Returns the user whose tokens this call invalidates, with that user's new password.
    pub(super) fn password_change(&self) -> Option<(&Text, Option<&Text>)> {
        match self {
            Self::CreateUser(new) | Self::SetPassword(new) => {
                Some((&new.user, Some(new.password.as_ref()?)))
            }
            Self::DeleteUser(user) => Some((user, None)),
            _ => None,
        }
    }
}

impl fmt::Display for AuthOperation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Grant(grantee, permission) => write!(f, "grant {permission} to {grantee}"),
            Self::Revoke(grantee, permission) => write!(f, "revoke {permission} from {grantee}"),
            Self::GiveRole { user, role } => write!(f, "give role {role} to {user}"),
            Self::TakeRole { user, role } => write!(f, "take role {role} from {user}"),
            Self::CreateUser(credentials) => write!(f, "create user {credentials}"),
            Self::SetPassword(credentials) => write!(f, "update user {credentials}"),
            Self::DeleteUser(user) => write!(f, "delete user {user}"),
            Self::Login(credentials) => write!(f, "log in as {credentials}"),
            Self::Logout(token) => write!(f, "log out token {token}"),
            Self::Access(caller, permission, kind) => {
                match kind {
                    AccessKind::Ask => write!(f, "ask for {permission}"),
                    AccessKind::Read => write!(f, "read {}", permission.resource),
                    AccessKind::Write(value) => {
                        write!(f, "write {value} to {}", permission.resource)
                    }
                }?;
                match caller {
                    Caller::User(user) => write!(f, " as {user}"),
                    Caller::Token(token) => write!(f, " with token {token}"),
                }
            }
        }
    }
}

impl fmt::Display for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.password {
            Some(password) => write!(f, "{} with password {password}", self.user),
            None => f.write_str(&self.user),
        }
    }
}

impl fmt::Display for Grantee {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Grantee::User(user) => f.write_str(user),
            Grantee::Role(role) => write!(f, "role {role}"),
        }
    }
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let wildcard = if self.is_prefix { "*" } else { "" };
        write!(f, "{} on {}{wildcard}", self.action, self.resource)
    }
}
