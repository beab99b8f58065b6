//! Errors of the v2 state machine. `api/http/v2` maps each to its error code, text and HTTP status. The `Display` texts
//! must not change, because they are part of the state hash that members compare to detect divergence.

use crate::state::name::{RoleName, UserName};

/// Reason why a v2 request was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum V2Rejection {
    /// The caller lacks a required permission.
    #[error("Insufficient credentials")]
    Denied,
    /// The request was not executed and must be retried, so that the caller's password is verified again. After the
    /// receiving member checked the request, either the password was changed or auth was enabled.
    #[error("the credentials have to be looked at again")]
    Again,
    /// The operation on a key or directory failed.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The operation on users or roles failed.
    #[error(transparent)]
    Auth(#[from] AuthError),
}

/// Error of an operation on a v2 key or directory.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{fault:?}: {cause}")]
pub struct KeyError {
    /// The kind of error that occurred, for example that the key does not exist.
    pub fault: KeyErrorKind,
    /// The `cause` field of etcd's v2 error response. It is usually the path that the error is about. For some kinds of
    /// error, such as a failed comparison, it holds details of the failure instead.
    pub cause: String,
    /// The v2 index at the time of the error.
    pub index: u64,
}

/// The kind of error in an operation on a v2 key or directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyErrorKind {
    /// The key or directory does not exist.
    NotFound,
    /// The key's current value or modified index does not match `prevValue` or `prevIndex`.
    CompareFailed,
    /// The path is a directory, but a key is required.
    NotAFile,
    /// The path is a key, but a directory is required.
    NotADirectory,
    /// The key or directory already exists.
    Exists,
    /// The root directory cannot be changed.
    RootIsReadOnly,
    /// The directory is not empty.
    NotEmpty,
    /// A watch asked to start at a v2 index whose events have already been evicted from the event history.
    Cleared,
}

/// Error of an operation on v2 users or roles, with etcd's message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuthError {
    /// Auth cannot be enabled, because the user `root` does not exist. That user is needed to disable auth again.
    #[error("No root user available, please create one")]
    NoRootUser,
    /// Auth is already enabled.
    #[error("already enabled")]
    AlreadyEnabled,
    /// Auth is already disabled.
    #[error("already disabled")]
    AlreadyDisabled,
    /// The user to create already exists.
    #[error("User {0} already exists.")]
    UserExists(UserName),
    /// The request to create this user did not include a password.
    #[error("Cannot create user {0} with an empty password")]
    NoPassword(UserName),
    /// The user to read or change does not exist.
    #[error("User {0} does not exist.")]
    NoUser(UserName),
    /// The user to delete does not exist.
    #[error("User {0} does not exist")]
    NoUserToDelete(UserName),
    /// The user `root` cannot be deleted while auth is enabled.
    #[error("Cannot delete root user while auth is enabled.")]
    RootIsNeeded,
    /// The request would not change the user.
    #[error("User not updated. Use grant/revoke/password to update the user.")]
    UserUnchanged,
    /// The user already holds the role to grant.
    #[error("Granting duplicate role {0} for user {1}")]
    RoleIsGranted(RoleName, UserName),
    /// The user does not hold the role to revoke.
    #[error("Revoking ungranted role {0} for user {1}")]
    RoleNotGranted(RoleName, UserName),
    /// The built-in role `root` cannot be changed or deleted.
    #[error("Cannot modify role {0}: is root role.")]
    RootRole(RoleName),
    /// The role to create already exists.
    #[error("Role {0} already exists.")]
    RoleExists(RoleName),
    /// The role to read or change does not exist.
    #[error("Role {0} does not exist.")]
    NoRole(RoleName),
    /// The role to delete does not exist.
    #[error("Role {0} doesn't exist.")]
    NoRoleToDelete(RoleName),
    /// The request would not change the role.
    #[error("Role not updated. Use grant/revoke to update the role.")]
    RoleUnchanged,
    /// The request grants read permission on this key pattern, but the role already has that permission.
    #[error("Granting duplicate read permission {0}")]
    ReadIsGranted(String),
    /// The request grants write permission on this key pattern, but the role already has that permission.
    #[error("Granting duplicate write permission {0}")]
    WriteIsGranted(String),
    /// A key pattern of the role is the empty string.
    #[error("A pattern must not be empty.")]
    EmptyPattern,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks that the texts of v2 errors are unchanged. The texts are part of the state hash that members compare. If
    /// two releases used different texts, a cluster that runs both would wrongly report corruption.
    #[test]
    fn v2_error_texts_stay_the_same_across_releases() {
        let missing = KeyError {
            fault: KeyErrorKind::NotFound,
            cause: "/a".to_owned(),
            index: 1,
        };
        for (rejection, text) in [
            (V2Rejection::Denied, "Insufficient credentials"),
            (
                V2Rejection::Again,
                "the credentials have to be looked at again",
            ),
            (missing.into(), "NotFound: /a"),
            (
                AuthError::EmptyPattern.into(),
                "A pattern must not be empty.",
            ),
        ] {
            assert_eq!(rejection.to_string(), text);
        }
    }
}
