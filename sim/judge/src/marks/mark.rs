//! The coverage points and their names.

/// A coverage point: a rare situation that tests should exercise, and whose occurrences in a run are counted. Plans and
/// reports call coverage points "marks".
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mark {
    /// A login was retried because its user was modified while the password was being verified.
    LoginRepeated,
    /// A key-value call took effect although the auth revision changed between the lookup of its token and the
    /// application of its log entry.
    AuthChangedInFlight,
    /// A call succeeded with a token that a different member had issued.
    TokenUsedOnOtherMember,
    /// A call succeeded with a token so new that, when the call was sent, the receiving member had not yet applied the
    /// login that issued it.
    TokenWaited,
    /// A member returned `Unavailable` for a call because it had still not applied the login that issued the call's
    /// token.
    TokenWaitTimedOut,
    /// A user lost a permission while at least eight writes from that user which needed the permission were in flight.
    RevokeWithEightWritesInFlight,
    /// Auth was disabled while valid tokens existed.
    AuthOffWithLiveTokens,
    /// Auth was enabled while a read was in flight.
    EnableDuringRead,
    /// A login succeeded although a leader was elected while it was in flight.
    LoginOverLeaderChange,
    /// A member applied two auth changes at consecutive log indices at the same virtual time.
    TwoAuthChangesAtOnce,
    /// A user was deleted and recreated while an auth change sent by that user was in flight.
    AdminRecreatedInFlight,
    /// A login succeeded while a minority of the members was powered off throughout the call.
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
    /// A lease survived because it was renewed after its expiry had been proposed but before the expiry was applied.
    LeaseExpiryOutrun,
    /// A member cancelled a watch.
    WatchEnded,
    /// A key-value call was rejected because its JWT claimed a stale auth revision.
    ClaimTooOld,
    /// A call was rejected because its JWT had expired according to the clock of the member that handled it.
    ClaimExpired,
    /// A member that can verify but not sign JWTs became the leader.
    VerifierLeads,
    /// The cluster performed an automatic compaction.
    AutoCompacted,
}

impl Mark {
    /// All coverage points, in the order in which coverage reports list them.
    pub const ALL: [Mark; 23] = [
        Mark::LoginRepeated,
        Mark::AuthChangedInFlight,
        Mark::TokenUsedOnOtherMember,
        Mark::TokenWaited,
        Mark::TokenWaitTimedOut,
        Mark::RevokeWithEightWritesInFlight,
        Mark::AuthOffWithLiveTokens,
        Mark::EnableDuringRead,
        Mark::LoginOverLeaderChange,
        Mark::TwoAuthChangesAtOnce,
        Mark::AdminRecreatedInFlight,
        Mark::MinorityDownWithLogins,
        Mark::ConflictingTailRemoved,
        Mark::PowerCutInCommit,
        Mark::StoppedForDisk,
        Mark::SnapshotInstalled,
        Mark::LeaseExpired,
        Mark::LeaseExpiryOutrun,
        Mark::WatchEnded,
        Mark::ClaimTooOld,
        Mark::ClaimExpired,
        Mark::VerifierLeads,
        Mark::AutoCompacted,
    ];

    /// Returns the coverage point's name, as used in plans and reports.
    pub fn name(self) -> &'static str {
        match self {
            Mark::LoginRepeated => "login-repeated",
            Mark::AuthChangedInFlight => "auth-changed-in-flight",
            Mark::TokenUsedOnOtherMember => "token-used-on-other-member",
            Mark::TokenWaited => "token-waited",
            Mark::TokenWaitTimedOut => "token-wait-timed-out",
            Mark::RevokeWithEightWritesInFlight => "revoke-with-8-writes-in-flight",
            Mark::AuthOffWithLiveTokens => "auth-off-with-live-tokens",
            Mark::EnableDuringRead => "enable-during-read",
            Mark::LoginOverLeaderChange => "login-over-leader-change",
            Mark::TwoAuthChangesAtOnce => "two-auth-changes-at-once",
            Mark::AdminRecreatedInFlight => "admin-recreated-in-flight",
            Mark::MinorityDownWithLogins => "minority-down-with-logins",
            Mark::ConflictingTailRemoved => "conflicting-tail-removed",
            Mark::PowerCutInCommit => "power-cut-in-commit",
            Mark::StoppedForDisk => "stopped-for-disk",
            Mark::SnapshotInstalled => "snapshot-installed",
            Mark::LeaseExpired => "lease-expired",
            Mark::LeaseExpiryOutrun => "lease-expiry-outrun",
            Mark::WatchEnded => "watch-ended",
            Mark::ClaimTooOld => "claim-too-old",
            Mark::ClaimExpired => "claim-expired",
            Mark::VerifierLeads => "verifier-leads",
            Mark::AutoCompacted => "auto-compacted",
        }
    }
}
