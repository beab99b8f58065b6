//! The calls of the model `auth`, their responses and their descriptions.

use gatehouse_judge::text::Text;
use std::fmt;
use std::time::Duration;

#[derive(Clone, PartialEq)]
pub(crate) struct AuthCall {
    pub(crate) operation: AuthOperation,
    pub(crate) phase: Phase,
    pub(crate) node: Option<Text>,
}

/// The part of a call that happens at one moment. If decisions may be stale, a write or a login is split in two, which
/// are linked by the index of the call. If they may be cached, so is an access with a token.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Phase {
    Whole,
    Decision(usize),
    Effect(usize),
    Authentication,
    Authorisation(usize),
}

#[derive(Clone, PartialEq)]
pub(crate) enum AuthOperation {
    Grant(Grantee, Permission),
    Revoke(Grantee, Permission),
    GiveRole {
        member: Grantee,
        role: Grantee,
    },
    TakeRole {
        member: Grantee,
        role: Grantee,
    },
    CreateUser(Credentials),
    SetPassword(Credentials),
    Delete(Grantee),
    Login {
        credentials: Credentials,
        token: Option<Text>,
        ttl: Option<Duration>,
    },
    Logout(Text),
    /// The end of a token's lifetime. It is derived from the login, and is not a call of a client.
    Expire(Text),
    Access(Caller, Permission, AccessKind),
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Credentials {
    pub(crate) user: Text,
    pub(crate) password: Option<Text>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Grantee {
    User(Text),
    Role(Text),
    Everyone,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Permission {
    pub(crate) resource: Text,
    pub(crate) is_prefix: bool,
    /// `None` stands for any action.
    pub(crate) action: Option<Text>,
    pub(crate) is_deny_rule: bool,
}

impl Permission {
    pub(crate) fn new(action: &str, resource: Text) -> Permission {
        Permission {
            resource,
            is_prefix: false,
            action: Some(action.into()),
            is_deny_rule: false,
        }
    }

    /// Returns a permission that is ordered before all those inside this prefix.
    pub(super) fn lower_bound(&self) -> Permission {
        Permission {
            action: None,
            ..Permission::new("", self.resource.clone())
        }
    }

    /// Returns the `rules` for this action inside this prefix. They must be sorted, and begin at [`Self::lower_bound`].
    pub(super) fn rules_inside<'r>(
        &self,
        rules: impl Iterator<Item = &'r Permission>,
    ) -> impl Iterator<Item = &'r Permission> {
        rules
            .take_while(|rule| self.is_prefix && rule.resource.starts_with(self.resource.as_str()))
            .filter(|rule| rule.has_action_of(self))
    }

    pub(super) fn has_action_of(&self, wanted: &Permission) -> bool {
        self.action.is_none() || self.action == wanted.action
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Caller {
    User(Text),
    Token(Text),
}

#[derive(Clone, PartialEq)]
pub(crate) enum AccessKind {
    Ask,
    Read,
    Write(Text),
    /// A stream delivered this value.
    Event(Text),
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

    pub(crate) fn result(&self) -> Option<&Text> {
        match self {
            AuthResponse::Allowed(result) => result.as_ref(),
            AuthResponse::Denied | AuthResponse::InvalidToken => None,
        }
    }
}

impl AuthOperation {
    /// Whether the model says if this call is allowed. It does not know who may administer the system.
    pub(crate) fn is_decision(&self) -> bool {
        match self {
            Self::Login { credentials, .. } => credentials.password.is_some(),
            _ => self.is_access(),
        }
    }

    pub(crate) fn is_access(&self) -> bool {
        matches!(self, Self::Access(..))
    }

    pub(crate) fn is_event(&self) -> bool {
        matches!(self, Self::Access(.., AccessKind::Event(_)))
    }

    pub(super) fn is_login(&self) -> bool {
        matches!(self, Self::Login { .. })
    }

    /// Whether a level lets this call be decided before its request.
    pub(super) fn may_be_stale(&self) -> bool {
        self.is_access() || self.is_login()
    }

    /// Whether the purpose of this call is to take a permission away.
    pub(super) fn is_revocation(&self) -> bool {
        match self {
            Self::Grant(_, permission) => permission.is_deny_rule,
            Self::Revoke(_, permission) => !permission.is_deny_rule,
            _ => matches!(self, Self::TakeRole { .. } | Self::Delete(_)),
        }
    }

    /// Whether this call removes a grant, role, user or token.
    pub(super) fn is_removal(&self) -> bool {
        matches!(self, Self::Logout(_)) || self.is_revocation() && !matches!(self, Self::Grant(..))
    }

    /// Returns the resource and the value of a write.
    pub(super) fn written(&self) -> Option<(&Text, &Text)> {
        match self {
            Self::Access(_, target, AccessKind::Write(value)) => Some((&target.resource, value)),
            _ => None,
        }
    }

    /// Returns the resource and the value that a read or an event revealed.
    pub(super) fn revealed<'c>(
        &'c self,
        answer: Option<&'c AuthResponse>,
    ) -> Option<(&'c Text, &'c Text)> {
        match self {
            Self::Access(_, source, AccessKind::Event(value)) => Some((&source.resource, value)),
            Self::Access(_, source, _) => Some((&source.resource, answer?.result()?)),
            _ => None,
        }
    }

    /// Returns the user whose tokens this call invalidates, with that user's new password.
    pub(super) fn password_change(&self) -> Option<(&Text, Option<&Text>)> {
        match self {
            Self::CreateUser(new) | Self::SetPassword(new) => {
                Some((&new.user, Some(new.password.as_ref()?)))
            }
            Self::Delete(Grantee::User(user)) => Some((user, None)),
            _ => None,
        }
    }
}

impl fmt::Display for AuthOperation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Grant(grantee, permission) => write!(f, "grant {permission} to {grantee}"),
            Self::Revoke(grantee, permission) => write!(f, "revoke {permission} from {grantee}"),
            Self::GiveRole { member, role } => write!(f, "give {role} to {member}"),
            Self::TakeRole { member, role } => write!(f, "take {role} from {member}"),
            Self::CreateUser(credentials) => write!(f, "create user {credentials}"),
            Self::SetPassword(credentials) => write!(f, "update user {credentials}"),
            Self::Delete(Grantee::User(user)) => write!(f, "delete user {user}"),
            Self::Delete(role) => write!(f, "delete {role}"),
            Self::Expire(token) => write!(f, "the lifetime of token {token} ends"),
            Self::Login { credentials, .. } => write!(f, "log in as {credentials}"),
            Self::Logout(token) => write!(f, "log out token {token}"),
            Self::Access(caller, permission, kind) => {
                match kind {
                    AccessKind::Event(value) => {
                        write!(f, "receive {value} from {}", permission.resource)
                    }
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
            Grantee::Everyone => f.write_str("everyone"),
            Grantee::Role(role) => write!(f, "role {role}"),
        }
    }
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let wildcard = if self.is_prefix { "*" } else { "" };
        let rule = if self.is_deny_rule {
            "a deny rule for "
        } else {
            ""
        };
        let action = self.action.as_deref().unwrap_or("any action");
        write!(f, "{rule}{action} on {}{wildcard}", self.resource)
    }
}
