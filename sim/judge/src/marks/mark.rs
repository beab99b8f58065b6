//! The coverage points and their names.

/// A rare situation that tests should exercise. The simulator counts how often each one occurs in a run. The
/// simulator's plan files and reports call coverage points "marks".
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CoveragePoint {
    /// A login was retried because its user was modified while the password was being verified.
    LoginRepeated,
    /// A key-value call took effect although the auth revision changed while the call was in flight. The change
    /// happened after the member had looked up the call's token, and before the call's log entry was applied.
    AuthChangedInFlight,
    /// A call succeeded on one member with a token that another member had issued.
    TokenUsedOnOtherMember,
    /// A call presented a token that its member did not know yet, and still succeeded. When the call was sent, the
    /// member had not yet applied the login that issued the token.
    TokenWaited,
    /// A member gave up waiting for a new token to replicate, and returned `Unavailable` for the call. The member had
    /// still not applied the login that issued the call's token.
    TokenWaitTimedOut,
    /// A user lost a permission while at least eight of the user's writes were in flight. Each of these writes needed
    /// the lost permission.
    RevokeWithEightWritesInFlight,
    /// Auth was disabled while valid tokens existed.
    AuthOffWithLiveTokens,
    /// Auth was enabled while a read was in flight.
    EnableDuringRead,
    /// A login succeeded although raft elected a leader while the login was in flight.
    LoginOverLeaderChange,
    /// A member applied two auth changes with no time between them. The changes have consecutive log indices, and the
    /// member applied both at the same virtual time.
    TwoAuthChangesAtOnce,
    /// A user was deleted and recreated while an auth change sent by that user was in flight.
    AdminRecreatedInFlight,
    /// A login succeeded while at least one member, but less than half of the cluster, was powered off. Those members
    /// were off both when the login was sent and when it returned.
    MinorityDownWithLogins,
    /// A member truncated log entries that conflicted with those of a later leader.
    ConflictingTailRemoved,
    /// A member lost power in the middle of committing a write to its disk.
    PowerCutInCommit,
    /// A member stopped because its disk failed.
    StoppedForDisk,
    /// A member installed a snapshot.
    SnapshotInstalled,
    /// A lease expired, and the expiry deleted attached keys.
    LeaseExpired,
    /// A renewal saved a lease that was about to expire. The expiry had already been proposed to raft, but the renewal
    /// was applied first.
    LeaseExpiryOutrun,
    /// A member cancelled a watch.
    WatchEnded,
    /// A key-value call was rejected because its JWT claimed a stale auth revision.
    ClaimTooOld,
    /// A call was rejected because its JWT had expired according to the clock of the member that handled it.
    ClaimExpired,
    /// A member that can only verify JWTs, and cannot sign them, became the raft leader.
    VerifierLeads,
    /// The cluster performed an automatic compaction.
    AutoCompacted,
}

impl CoveragePoint {
    /// All coverage points, in the order in which coverage reports list them.
    pub const ALL: [CoveragePoint; 23] = [
        CoveragePoint::LoginRepeated,
        CoveragePoint::AuthChangedInFlight,
        CoveragePoint::TokenUsedOnOtherMember,
        CoveragePoint::TokenWaited,
        CoveragePoint::TokenWaitTimedOut,
        CoveragePoint::RevokeWithEightWritesInFlight,
        CoveragePoint::AuthOffWithLiveTokens,
        CoveragePoint::EnableDuringRead,
        CoveragePoint::LoginOverLeaderChange,
        CoveragePoint::TwoAuthChangesAtOnce,
        CoveragePoint::AdminRecreatedInFlight,
        CoveragePoint::MinorityDownWithLogins,
        CoveragePoint::ConflictingTailRemoved,
        CoveragePoint::PowerCutInCommit,
        CoveragePoint::StoppedForDisk,
        CoveragePoint::SnapshotInstalled,
        CoveragePoint::LeaseExpired,
        CoveragePoint::LeaseExpiryOutrun,
        CoveragePoint::WatchEnded,
        CoveragePoint::ClaimTooOld,
        CoveragePoint::ClaimExpired,
        CoveragePoint::VerifierLeads,
        CoveragePoint::AutoCompacted,
    ];

    /// Returns the coverage point's name, as used in plans and reports.
    pub fn name(self) -> &'static str {
        match self {
            CoveragePoint::LoginRepeated => "login-repeated",
            CoveragePoint::AuthChangedInFlight => "auth-changed-in-flight",
            CoveragePoint::TokenUsedOnOtherMember => "token-used-on-other-member",
            CoveragePoint::TokenWaited => "token-waited",
            CoveragePoint::TokenWaitTimedOut => "token-wait-timed-out",
            CoveragePoint::RevokeWithEightWritesInFlight => "revoke-with-8-writes-in-flight",
            CoveragePoint::AuthOffWithLiveTokens => "auth-off-with-live-tokens",
            CoveragePoint::EnableDuringRead => "enable-during-read",
            CoveragePoint::LoginOverLeaderChange => "login-over-leader-change",
            CoveragePoint::TwoAuthChangesAtOnce => "two-auth-changes-at-once",
            CoveragePoint::AdminRecreatedInFlight => "admin-recreated-in-flight",
            CoveragePoint::MinorityDownWithLogins => "minority-down-with-logins",
            CoveragePoint::ConflictingTailRemoved => "conflicting-tail-removed",
            CoveragePoint::PowerCutInCommit => "power-cut-in-commit",
            CoveragePoint::StoppedForDisk => "stopped-for-disk",
            CoveragePoint::SnapshotInstalled => "snapshot-installed",
            CoveragePoint::LeaseExpired => "lease-expired",
            CoveragePoint::LeaseExpiryOutrun => "lease-expiry-outrun",
            CoveragePoint::WatchEnded => "watch-ended",
            CoveragePoint::ClaimTooOld => "claim-too-old",
            CoveragePoint::ClaimExpired => "claim-expired",
            CoveragePoint::VerifierLeads => "verifier-leads",
            CoveragePoint::AutoCompacted => "auto-compacted",
        }
    }
}
