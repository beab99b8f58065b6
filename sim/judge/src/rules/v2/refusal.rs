//! The errors with which the v2 API rejects a request of an authorised caller. Their statuses and texts are etcd's,
//! because `docs/differences.md` lists no difference other than the empty pattern.

use crate::text::Text;
use std::fmt;

/// The reason why a v2 request is invalid in the current state.
pub(super) enum V2Refusal {
    KeyNotFound,
    NotAFile,
    NotADirectory,
    RootDirectoryReadOnly,
    AlreadyEnabled,
    AlreadyDisabled,
    NoRootUser,
    RootUserDeleted,
    UserExists(Text),
    NoPassword(Text),
    NoUser(Text),
    NoUserToDelete(Text),
    UserUnchanged,
    RoleAlreadyGranted { role: Text, user: Text },
    RoleNotGranted { role: Text, user: Text },
    RootRoleChanged,
    RoleExists(Text),
    NoRole(Text),
    NoRoleToDelete(Text),
    RoleUnchanged,
    PatternAlreadyGranted { access: &'static str, pattern: Text },
    EmptyPattern,
}

impl V2Refusal {
    /// Returns whether a recorded error message reports this error. The message may go on with the cause, which is
    /// usually a path.
    pub(super) fn is_reported_by(&self, message: &str) -> bool {
        let rest = message.strip_prefix(&self.to_string());
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
    }
}

/// Writes the HTTP status and the message, as a history records them.
impl fmt::Display for V2Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const BAD: &str = "400 Bad Request:";
        const FORBIDDEN: &str = "403 Forbidden:";
        const MISSING: &str = "404 Not Found:";
        const CONFLICT: &str = "409 Conflict:";
        match self {
            Self::KeyNotFound => write!(f, "{MISSING} Key not found"),
            Self::NotAFile => write!(f, "{FORBIDDEN} Not a file"),
            Self::NotADirectory => write!(f, "{BAD} Not a directory"),
            Self::RootDirectoryReadOnly => write!(f, "{BAD} Root is read only"),
            Self::AlreadyEnabled => write!(f, "{CONFLICT} auth: already enabled"),
            Self::AlreadyDisabled => write!(f, "{CONFLICT} auth: already disabled"),
            Self::NoRootUser => write!(
                f,
                "{CONFLICT} auth: No root user available, please create one"
            ),
            Self::RootUserDeleted => write!(
                f,
                "{FORBIDDEN} auth: Cannot delete root user while auth is enabled."
            ),
            Self::UserExists(user) => write!(f, "{CONFLICT} auth: User {user} already exists."),
            Self::NoPassword(user) => write!(
                f,
                "{BAD} auth: Cannot create user {user} with an empty password"
            ),
            Self::NoUser(user) => write!(f, "{MISSING} auth: User {user} does not exist."),
            Self::NoUserToDelete(user) => write!(f, "{MISSING} auth: User {user} does not exist"),
            Self::UserUnchanged => write!(f, "{BAD} auth: User not updated."),
            Self::RoleAlreadyGranted { role, user } => write!(
                f,
                "{CONFLICT} auth: Granting duplicate role {role} for user {user}"
            ),
            Self::RoleNotGranted { role, user } => write!(
                f,
                "{CONFLICT} auth: Revoking ungranted role {role} for user {user}"
            ),
            Self::RootRoleChanged => write!(
                f,
                "{FORBIDDEN} auth: Cannot modify role root: is root role."
            ),
            Self::RoleExists(role) => write!(f, "{CONFLICT} auth: Role {role} already exists."),
            Self::NoRole(role) => write!(f, "{MISSING} auth: Role {role} does not exist."),
            Self::NoRoleToDelete(role) => write!(f, "{MISSING} auth: Role {role} doesn't exist."),
            Self::RoleUnchanged => write!(f, "{BAD} auth: Role not updated."),
            Self::PatternAlreadyGranted { access, pattern } => write!(
                f,
                "{CONFLICT} auth: Granting duplicate {access} permission {pattern}"
            ),
            Self::EmptyPattern => write!(f, "{BAD} auth: A pattern must not be empty."),
        }
    }
}
