//! The refusals that the rules know, with etcd's texts (`api/v3rpc/rpctypes/error.go`).

/// Why a call is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Refusal {
    /// No identity, or an empty name.
    UserEmpty,
    /// The token was never good, or has died.
    InvalidToken,
    /// A signed token claims an older auth revision than that of the state that is asked for keys. With any other credential
    /// no reason to refuse anything.
    OldRevision,
    /// The caller lacks the right.
    PermissionDenied,
    /// AuthEnable without a user `root`.
    NoRootUser,
    /// AuthEnable while `root` lacks the role `root`.
    NoRootRole,
    /// UserAdd of a known name.
    UserExists,
    /// No such user.
    UserNotFound,
    /// RoleAdd of a known name.
    RoleExists,
    /// No such role.
    RoleNotFound,
    /// RoleAdd of an empty name.
    RoleEmpty,
    /// Unknown user or wrong password.
    AuthFailed,
    /// Login while auth is off.
    NotEnabled,
    /// A protected name, or a range that holds no key.
    InvalidManagement,
    /// RevokeRole of a role that the user does not hold.
    RoleNotGranted,
    /// RevokePermission of a permission that the role does not hold.
    PermissionNotGranted,
    /// A read at a revision that does not exist yet.
    FutureRevision,
    /// A read at a revision that has been compacted, or a compaction that takes nothing away.
    Compacted,
    /// A write while some member has no space.
    NoSpace,
    /// A login while there are as many tokens as there may be.
    TooManyTokens,
    /// No such lease.
    LeaseNotFound,
    /// LeaseGrant of a known id.
    LeaseExists,
    /// LeaseGrant for longer than any lease may live.
    LeaseTooLong,
    /// No such member, or no more.
    MemberNotFound,
    /// MemberAdd of a machine that belongs to the cluster.
    MemberKnown,
    /// MemberPromote of a member that has a vote.
    NotALearner,
    /// MemberAdd of a learner beside another one.
    TooManyLearners,
    /// MemberPromote of a learner that has not caught up.
    LearnerLags,
    /// Those members that have started would be no majority.
    NotEnoughStarted,
    /// MoveLeader at a member that does not lead.
    NotLeader,
    /// MoveLeader to a member without a vote, or to none.
    BadTransferee,
    /// A login at a member that cannot sign tokens.
    VerifyOnly,
    /// A put that keeps the value or the lease of a key that does not exist.
    KeyNotFound,
    /// Leader of an election without candidates.
    NobodyElected,
}

impl Refusal {
    /// Every refusal.
    pub const ALL: [Refusal; 34] = [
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
    ];

    /// Whether it says who the members are, or how they are, and nothing else.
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

    /// Whether it says who leads, or who could. That the model does not know; but whoever is told of it was let in.
    pub(crate) fn is_about_leadership(self) -> bool {
        matches!(self, Refusal::NotLeader | Refusal::BadTransferee)
    }

    /// The text, without etcd's prefix.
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
            // Etcd has no such limit; its text for another one is what its clients know.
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
            Refusal::NotLeader => "not leader",
            Refusal::BadTransferee => "bad leader transferee",
            Refusal::VerifyOnly => "token signing attempted with verify-only key",
        }
    }

    /// The refusal with this text.
    pub fn from_text(text: &str) -> Option<Refusal> {
        Refusal::ALL
            .into_iter()
            .find(|refusal| refusal.text() == text)
    }

    /// The refusal in a gRPC message, which carries etcd's prefix and, for the key-value store, a second one; what only the
    /// store of users says has a prefix of its own.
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
    fn every_refusal_is_known_by_its_text_and_by_its_message() {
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
