//! The errors that the model knows, with etcd's texts (`api/v3rpc/rpctypes/error.go`).

/// An etcd error with which a member rejects a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Refusal {
    /// The caller is anonymous, or the request has an empty user name.
    UserEmpty,
    /// The token was never valid, or is no longer valid.
    InvalidToken,
    /// A key-value call presented a JWT whose auth revision is older than the current one. This error is never correct
    /// for a simple token or a certificate.
    OldRevision,
    /// The caller lacks the permission.
    PermissionDenied,
    /// AuthEnable was called while the user `root` does not exist.
    NoRootUser,
    /// AuthEnable was called while the user `root` lacks the role `root`.
    NoRootRole,
    /// UserAdd named a user that already exists.
    UserExists,
    /// The user does not exist.
    UserNotFound,
    /// RoleAdd named a role that already exists.
    RoleExists,
    /// The role does not exist.
    RoleNotFound,
    /// RoleAdd was called with an empty name.
    RoleEmpty,
    /// A login named an unknown user or presented a wrong password.
    AuthFailed,
    /// A login was attempted while auth is disabled.
    NotEnabled,
    /// The call is an invalid change to users or roles. This error has two causes:
    /// - Auth is enabled, and the call would delete the user `root`, delete the role `root`, or revoke the role `root`
    ///   from the user `root`.
    /// - The call would grant a permission on an empty key range.
    InvalidManagement,
    /// RevokeRole named a role that the user does not hold.
    RoleNotGranted,
    /// RevokePermission named a permission that the role does not hold.
    PermissionNotGranted,
    /// A read or a compaction requested a revision that does not exist yet.
    FutureRevision,
    /// A read requested a revision that has been compacted, or a compaction requested a revision that is already
    /// compacted.
    Compacted,
    /// A write was attempted while a NOSPACE alarm is active.
    NoSpace,
    /// A login would exceed the limit on the total number of tokens.
    TooManyTokens,
    /// The lease does not exist.
    LeaseNotFound,
    /// LeaseGrant named a lease id that already exists.
    LeaseExists,
    /// LeaseGrant requested more than the maximum TTL.
    LeaseTooLong,
    /// A membership call named a member that does not exist or has been removed.
    MemberNotFound,
    /// MemberAdd or MemberUpdate named a peer URL of another member.
    MemberKnown,
    /// MemberPromote named a member that is already a voter.
    NotALearner,
    /// MemberAdd was asked to add a learner, but the cluster already has one. Only one learner is allowed.
    TooManyLearners,
    /// MemberPromote named a learner that has not caught up with the leader.
    LearnerLags,
    /// A membership change was rejected because too few members are running. After the change, the started members
    /// would not form a quorum.
    NotEnoughStarted,
    /// MoveLeader was sent to a member that is not the leader.
    NotLeader,
    /// MoveLeader named a learner or an unknown member as the new leader.
    BadTransferee,
    /// A login was sent to a member that cannot sign JWTs. That member can only verify them.
    VerifyOnly,
    /// A put with `ignore_value` or `ignore_lease` named a key that does not exist.
    KeyNotFound,
    /// The Leader call of etcd's Election service named an election that has no candidates.
    NobodyElected,
    /// A login named a user that was created without a password. A password change with a malformed hash gets this error
    /// too, unless its user was created without a password.
    NoPasswordUser,
    /// UserAdd or UserChangePassword presented a password of more than 72 bytes.
    PasswordTooLong,
    /// Downgrade was asked to cancel a downgrade, but none is in progress.
    NoDowngrade,
}

impl Refusal {
    /// All variants of this enum.
    pub const ALL: [Refusal; 37] = [
        Refusal::UserEmpty,
        Refusal::InvalidToken,
        Refusal::OldRevision,
        Refusal::PermissionDenied,
        Refusal::NoRootUser,
        Refusal::NoRootRole,
        Refusal::UserExists,
        Refusal::UserNotFound,
        Refusal::RoleExists,
        Refusal::RoleNotFound,
        Refusal::RoleEmpty,
        Refusal::AuthFailed,
        Refusal::NotEnabled,
        Refusal::InvalidManagement,
        Refusal::RoleNotGranted,
        Refusal::PermissionNotGranted,
        Refusal::FutureRevision,
        Refusal::Compacted,
        Refusal::NoSpace,
        Refusal::TooManyTokens,
        Refusal::LeaseNotFound,
        Refusal::LeaseExists,
        Refusal::LeaseTooLong,
        Refusal::MemberNotFound,
        Refusal::MemberKnown,
        Refusal::NotALearner,
        Refusal::TooManyLearners,
        Refusal::LearnerLags,
        Refusal::NotEnoughStarted,
        Refusal::NotLeader,
        Refusal::BadTransferee,
        Refusal::VerifyOnly,
        Refusal::KeyNotFound,
        Refusal::NobodyElected,
        Refusal::NoPasswordUser,
        Refusal::PasswordTooLong,
        Refusal::NoDowngrade,
    ];

    /// Returns whether the error is caused only by the state of the cluster's members. That state consists of the
    /// membership, the members' health, and which member is the raft leader.
    pub(crate) fn is_about_members(self) -> bool {
        matches!(
            self,
            Refusal::MemberNotFound
                | Refusal::MemberKnown
                | Refusal::NotALearner
                | Refusal::TooManyLearners
                | Refusal::LearnerLags
                | Refusal::NotEnoughStarted
                | Refusal::NoSpace
        ) || self.is_about_leadership()
    }

    /// Returns whether the error depends on which member is the raft leader, or on which member can become the leader.
    /// The model does not track leadership. All that the model learns from such an error is that the caller passed the
    /// auth checks.
    pub(crate) fn is_about_leadership(self) -> bool {
        matches!(self, Refusal::NotLeader | Refusal::BadTransferee)
    }

    /// Returns the error's message without the prefix `etcdserver: `, such as `invalid auth token`.
    pub fn text(self) -> &'static str {
        match self {
            Refusal::UserEmpty => "user name is empty",
            Refusal::InvalidToken => "invalid auth token",
            Refusal::OldRevision => "revision of auth store is old",
            Refusal::PermissionDenied => "permission denied",
            Refusal::NoRootUser => "root user does not exist",
            Refusal::NoRootRole => "root user does not have root role",
            Refusal::UserExists => "user name already exists",
            Refusal::UserNotFound => "user name not found",
            Refusal::RoleExists => "role name already exists",
            Refusal::RoleNotFound => "role name not found",
            Refusal::RoleEmpty => "role name is empty",
            Refusal::AuthFailed => "authentication failed, invalid user ID or password",
            Refusal::NotEnabled => "authentication is not enabled",
            Refusal::InvalidManagement => "invalid auth management",
            Refusal::RoleNotGranted => "role is not granted to the user",
            Refusal::PermissionNotGranted => "permission is not granted to the role",
            Refusal::FutureRevision => "required revision is a future revision",
            Refusal::Compacted => "required revision has been compacted",
            Refusal::NoSpace => "database space exceeded",
            // etcd has no token limit. This is its text for overload, which its clients recognise.
            Refusal::TooManyTokens => "too many requests",
            Refusal::LeaseNotFound => "requested lease not found",
            Refusal::LeaseExists => "lease already exists",
            Refusal::LeaseTooLong => "too large lease TTL",
            Refusal::MemberNotFound => "member not found",
            Refusal::MemberKnown => "Peer URLs already exists",
            Refusal::NotALearner => "can only promote a learner member",
            Refusal::TooManyLearners => "too many learner members in cluster",
            Refusal::LearnerLags => {
                "can only promote a learner member which is in sync with leader"
            }
            Refusal::NotEnoughStarted => {
                "re-configuration failed due to not enough started members"
            }
            Refusal::KeyNotFound => "key not found",
            Refusal::NobodyElected => "election: no leader",
            Refusal::NoPasswordUser => {
                "authentication failed, password was given for no password user"
            }
            Refusal::PasswordTooLong => "bcrypt: password length exceeds 72 bytes",
            Refusal::NoDowngrade => "no inflight downgrade job",
            Refusal::NotLeader => "not leader",
            Refusal::BadTransferee => "bad leader transferee",
            Refusal::VerifyOnly => "token signing attempted with verify-only key",
        }
    }

    /// Returns the error whose message, without etcd's prefix, is `text`.
    pub(crate) fn from_text(text: &str) -> Option<Refusal> {
        Refusal::ALL
            .into_iter()
            .find(|refusal| refusal.text() == text)
    }

    /// Returns the error that the gRPC status message `message` denotes, or `None` if the error is not known. Before
    /// the lookup, this strips etcd's prefix `etcdserver: `, and then the prefix `mvcc: ` or `auth: `. Each prefix is
    /// optional.
    pub fn from_message(message: &str) -> Option<Refusal> {
        let text = message.strip_prefix("etcdserver: ").unwrap_or(message);
        let inner = text.strip_prefix("mvcc: ");
        Refusal::from_text(inner.or(text.strip_prefix("auth: ")).unwrap_or(text))
    }
}

#[cfg(test)]
mod tests {
    use super::Refusal;

    #[test]
    fn every_etcd_error_is_parsed_with_and_without_the_etcdserver_prefix() {
        for refusal in Refusal::ALL {
            assert_eq!(Refusal::from_text(refusal.text()), Some(refusal));
            assert_eq!(
                Refusal::from_message(&format!("etcdserver: {}", refusal.text())),
                Some(refusal)
            );
        }
        let future = "etcdserver: mvcc: required revision is a future revision";
        assert_eq!(Refusal::from_message(future), Some(Refusal::FutureRevision));
        assert_eq!(Refusal::from_message("etcdserver: no leader"), None);
    }
}
