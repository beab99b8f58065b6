//! Planted bugs: known bugs that the simulator can switch on. Each one skips or reorders one step of the server. Only
//! simulation builds contain them. In a real build [`planted`] is a constant `false`, so the optimiser removes their
//! code.
//!
//! The active bug is thread-local, because each simulation runs on one thread. Bug names must stay stable: they appear
//! on the command line (`--bug authn-changepw-toctou/a`), in reports and in stored plans.

/// A planted bug that the simulator can switch on. Each variant documents the faulty behaviour and the properties that
/// must detect it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Bug {
    /// Apply issues a token although the user's epoch has changed since the password was verified. Detected by P6.
    AuthnChangepwToctouA,
    /// Login verifies the password against this member's local state, without a read barrier. Detected by the half of
    /// P5 that covers rejected logins.
    AuthnChangepwToctouB,
    /// Login reads the user's epoch after verifying the password instead of before. Detected by P6.
    AuthnChangepwToctouC,
    /// A member waits only for the entry before a token's login entry, so it looks the token up one entry too early
    /// (etcd #18437). Detected by P7.
    TokenActivationLag,
    /// A password change does not revoke the user's tokens. Detected by P6.
    CredentialChangeKeepsTokensA,
    /// Deleting a user does not revoke its tokens, so they become valid for a new user with the same name. Detected by
    /// P6.
    CredentialChangeKeepsTokensB,
    /// Disabling auth does not revoke tokens, so they are valid again once auth is re-enabled. Detected by P6.
    DisableKeepsTokensA,
    /// A login issues a token while auth is disabled. Detected by P5.
    DisableKeepsTokensB,
    /// A member starts with an empty token table. Detected by P7 and P9.
    TokenTableVolatile,
    /// The member that receives a write authorises it against its local state, and apply does not check it again.
    /// Detected by P2 and P1.
    StaleMemberCheckA,
    /// A follower keeps using the auth-enabled flag that it read at startup. Detected by P2 and P1.
    StaleMemberCheckB,
    /// A linearizable read is authorised against the member's local state before the read barrier instead of after it.
    /// Detected by P2 and P3.
    StaleMemberCheckC,
    /// A write is authorised against up-to-date state before it is proposed, and apply does not check it again.
    /// Detected by P1 and P2.
    CheckAtApiLayerA,
    /// An admin call is authorised against up-to-date state before it is proposed, and apply does not check it again.
    /// Detected by P1 and P2.
    CheckAtApiLayerB,
    /// Apply trusts the user name in the entry and does not check that the caller's credential is still valid. Detected
    /// by P6.
    AuthRevisionIgnoredA,
    /// A key-value call is executed regardless of the auth revision in its JWT. Detected by P1.
    AuthRevisionIgnoredB,
    /// An expired JWT is still accepted, as by a cache that never checks the clock (nomad #14922). Detected by P17.
    ClaimExpiryIgnored,
    /// A member that believes auth is disabled treats a caller with a JWT as anonymous, although auth is enabled by the
    /// time the call is authorised. Detected by P8.
    ClaimIgnoredWhileOff,
    /// Apply rejects a key-value request whose token was looked up before the latest auth change, even a change that
    /// concerns another user, as etcd does. Detected by P18.
    StaleStampRefused,
    /// A serializable range is authorised on one view and read from a later one. Detected by P4.
    SerializableNoRecheckA,
    /// A serializable read-only transaction is authorised on one view and read from a later one. Detected by P4.
    SerializableNoRecheckB,
    /// Deleting a role leaves its permissions in the permission cache of the users who had the role. Detected by P1 and
    /// P2.
    RoleDeleteKeepsCache,
    /// Deleting a role leaves it granted to its users, so they get any new role with the same name. Detected by P15.
    RoleDeleteKeepsMembership,
    /// The permissions of a nested transaction are not checked. Detected by P12 and P1.
    NestedTxnUncheckedA,
    /// Only the success branch of a nested transaction is checked for permissions. Detected by P12 and P1.
    NestedTxnUncheckedB,
    /// The comparisons of a nested transaction are not checked for permissions. Detected by P12.
    NestedTxnUncheckedC,
    /// The exclusive end of a granted range counts as granted. Detected by P14.
    RangeMergeEdgesA,
    /// A request that spans a gap between granted ranges is allowed because both of its ends are granted. Detected by
    /// P14.
    RangeMergeEdgesB,
    /// A single-key grant is lost if the key touches a granted range. Detected by P14.
    RangeMergeEdgesC,
    /// An open-ended granted range counts as empty. Detected by P14.
    RangeMergeEdgesD,
    /// While auth is enabled, the user `root` can be deleted or lose its role. Detected by P16.
    RootUnprotected,
    /// An expiry entry removes a token although a use was reported after the expiry was proposed. Detected by P7.
    TokenLifetimeA,
    /// The leader never proposes token expiry. Detected by P17.
    TokenLifetimeB,
    /// A login above the token limit evicts the user's newest other token instead of the least recently used one.
    /// Detected by P6 and P7.
    TokenLifetimeC,
    /// Responses are sent before the data that they acknowledge is durable. Detected after a power cut by P11, or by P9
    /// if another entry has replaced a lost one.
    CommitSkipsSync,
    /// When a later leader's log is shorter, the stale entries after its end stay in the store. Detected by P11 after a
    /// restart.
    ConflictingTailKept,
    /// The applied index is not stored together with auth changes, so a member applies them again after a crash.
    /// Detected by P9.
    AuthIndexNotAtomic,
    /// Installing a snapshot keeps the permission cache of the previous state. Detected by P10.
    PermCacheStaleAfterSnapshotA,
    /// Installing a snapshot leaves the permission cache empty, so the member denies every user except admins. Detected
    /// by P10.
    PermCacheStaleAfterSnapshotB,
    /// A starting member does not load the auth-enabled flag and relies on log replay to set it. Detected by P10, P2
    /// and P9.
    EnabledFlagLostOnBoot,
    /// Every restart increments the stored auth revision. Detected by P9.
    AuthRevBumpOnBoot,
    /// A starting member leaves its permission cache empty, so it denies every user except admins. Detected by P10.
    PermCacheEmptyAfterBoot,
    /// The applied index is not stored for a batch whose entries were all rejected. Detected by P11, because the member
    /// truncates its log beyond the stored applied index.
    DeniedEntrySkipsIndex,
    /// LeaseTimeToLive returns the keys attached to a lease even if the caller may not read them. Detected by P12.
    LeaseKeysLeak,
    /// A put with a lease returns the previous value without requiring read permission. Detected by P12.
    PrevKvUnguardedA,
    /// A range deletion with `prev_kv` requires read permission for its first key only. Detected by P14.
    PrevKvUnguardedB,
    /// Only the member that proposed a lease expiry treats the entry as internal. The other members reject it as an
    /// anonymous request. Detected by P9.
    InternalOpIdentityMixed,
    /// Auth changes do not cancel open watches that lose their permission. Detected by P13.
    WatchSurvivesRevocation,
    /// An open-ended watch is authorised as if it covered its first key only. Detected by P14, and by P13 if the
    /// permission was revoked.
    WatchRangeRewritten,
    /// A member keeps the caller in one shared variable, so a serializable read is authorised for the most recent
    /// caller. Detected by P4.
    SharedIdentitySlotA,
    /// The shared variable that holds the caller is not cleared, so an anonymous write inherits the identity of the
    /// previous write. Detected by P8.
    SharedIdentitySlotB,
    /// A read with a stale auth revision retries its lookup until the revision is current, which never happens for an
    /// anonymous caller. Detected by P17.
    OldRevisionRetrySpin,
    /// The write-ahead log (journal) is written but not synced. Detected by P11 after a power cut.
    JournalUnsynced,
    /// The journal refers to large values that have been written but not synced. Detected by P11 after a power cut.
    BlobsUnsynced,
    /// Journal replay discards the last record as if it were torn. Detected by P11 after a restart.
    JournalReplayMissesLast,
    /// Journal replay does not verify the checksums of records. Detected by P9 or P11 after a power cut.
    JournalTornTailKept,
    /// A membership change is passed to raft although apply has rejected it. Detected by P10.
    RefusedChangeReachesRaft,
    /// Admin calls without a log entry (MoveLeader, Defragment, Downgrade) are executed for any caller, as in etcd
    /// before 3.5.28 (CVE-2026-33413). Detected by P16, and by P2 for an anonymous caller.
    MaintenanceUnguardedA,
    /// Apply lets any caller compact, raise and clear alarms, and change the membership. etcd had this bug for
    /// compaction and alarms. Detected by P16, and by P2 for an anonymous caller.
    MaintenanceUnguardedB,
    /// Calls that need only an authenticated user require the role `root`, as in etcd's first fix for unguarded
    /// maintenance calls (#21549). Detected by P16.
    MaintenanceUnguardedC,
    /// Automatic compaction compacts to the newest revision instead of the oldest one that must be kept. Detected by
    /// P17.
    AutoCompactionA,
    /// The leader does not compact history that is older than the retention. Detected by P17.
    AutoCompactionB,
    /// Apply waits for space in a login queue that only the token expiry tick drains, while that tick waits for apply
    /// (etcd #7492). A member that catches up on many logins deadlocks. Detected by P17.
    TokenKeeperLockCycle,
    /// A lock waiter assumes that it holds the lock once the preceding key is deleted, without checking for other
    /// earlier keys. Detected by P19.
    LockForWhoeverWakes,
    /// The key of a client that stops waiting for a lock is not deleted. Detected by P19.
    LockKeyStays,
    /// A former election winner can still proclaim after another candidate has become leader. Detected by P19.
    ElectedForEver,
    /// A v2 request is authorised by the receiving member against its local state, as in etcd. Detected by P20.
    V2DecidedByReceiver,
    /// A member without data bootstraps without asking its peers whether it has run before. It then votes although it
    /// has lost the entries that it acknowledged. Detected by P11.
    BlankVotesAtOnce,
    /// Entries that need a newer version are proposed while older members remain. Detected by P11, because an older
    /// member stops at such an entry.
    NewerEntryTooEarly,
    /// A vote is sent without being stored, unless new entries are stored with it. Detected by P11.
    VoteNotStored,
    /// A leader appends a proposal that was forwarded for an earlier term, although the sender proposes it again.
    /// Detected by P11.
    ForwardedInAnyTerm,
    /// Every leader serves reads without a ReadIndex, which is safe only in a single-member cluster. Detected by LIN,
    /// P2 or P3.
    LeaderReadsAlone,
    /// The write permission of a client that waits for a lock is not rechecked. Detected by P19.
    LockOutlivesPermission,
    /// A compaction also removes the versions that the next revision replaced. Detected by LIN or P4.
    CompactionTooFar,
    /// A put with `ignore_lease` detaches the key from its lease. Detected by LIN, P1 or P4.
    RequestOptionsA,
    /// A transaction's comparison over a range requires permission for its first key only. Detected by P12 or P14.
    RequestOptionsB,
    /// A watch with `prev_kv` receives delete events without the previous key-value pair. Detected by P11.
    RequestOptionsC,
    /// A progress notification reports the next revision instead of the current one. Detected by P11.
    RequestOptionsD,
    /// A restarting member serves from its store before it has replayed its log. Detected by P4.
    ServesWhileStartingA,
    /// A member without data serves from the empty state before it has caught up. Detected by P4.
    ServesWhileStartingB,
    /// A watch receives progress notifications below its start revision. Detected by P11.
    ProgressBelowStart,
    /// Each renewal on a keep-alive stream waits for the commit of the previous one. Detected by P21.
    KeepAlivesOneAtATime,
    /// After a snapshot, a watch receives events from before its start revision (etcd #15271). Detected by P11.
    WatchGoesBack,
    /// A watch receives the second change of a transaction twice (etcd #17247). Detected by P11.
    WatchEventDuplicated,
    /// A watch whose queue is full drops the change instead of reading it from the store (etcd #17529). Detected by
    /// P11.
    WatchEventStarved,
    /// A write transaction that reads at a compacted revision is not rejected (etcd #18667). Detected by P1.
    CompactedReadInTxn,
    /// A watch stays open across a snapshot that hides a revocation and a later grant. Detected by P13.
    WatchSurvivesSnapshot,
    /// A lock waiter's key is not deleted if its token expires after the deletion is proposed and before it is applied.
    /// Detected by P19.
    LockCleanupGivesUp,
    /// Peer connections time out after one second, regardless of the election timeout and even while data is arriving.
    /// Detected by P22.
    FixedPeerTimeouts,
    /// Heartbeats queue behind large appends on the same connection. Detected by P22.
    HeartbeatsBehindAppends,
    /// A compaction removes all old versions while its entry is applied, which blocks the event loop. Detected by P23.
    CompactionInOneStep,
    /// Defragmentation syncs the applied index without the newest writes, so that a crash lowers the revision (etcd
    /// #14685). Detected by LIN, P9 or P11.
    DefragmentStoresIndexOnly,
    /// After a crash during a compaction, a member derives its revision from the newest version that survives the
    /// compaction (etcd #17780). Detected by P9, P10 or P11.
    RevisionFromLiveVersions,
    /// A snapshot that arrives before the previous one is installed is staged on top of the previous one (modelled on
    /// etcd #18055). Detected by P9.
    SnapshotStagingKept,
}

impl Bug {
    /// All planted bugs, in the order of the kill table.
    pub const ALL: [Bug; 94] = [
        Bug::AuthnChangepwToctouA,
        Bug::AuthnChangepwToctouB,
        Bug::AuthnChangepwToctouC,
        Bug::TokenActivationLag,
        Bug::CredentialChangeKeepsTokensA,
        Bug::CredentialChangeKeepsTokensB,
        Bug::DisableKeepsTokensA,
        Bug::DisableKeepsTokensB,
        Bug::TokenTableVolatile,
        Bug::StaleMemberCheckA,
        Bug::StaleMemberCheckB,
        Bug::StaleMemberCheckC,
        Bug::CheckAtApiLayerA,
        Bug::CheckAtApiLayerB,
        Bug::AuthRevisionIgnoredA,
        Bug::StaleStampRefused,
        Bug::SerializableNoRecheckA,
        Bug::SerializableNoRecheckB,
        Bug::RoleDeleteKeepsCache,
        Bug::RoleDeleteKeepsMembership,
        Bug::NestedTxnUncheckedA,
        Bug::NestedTxnUncheckedB,
        Bug::NestedTxnUncheckedC,
        Bug::RangeMergeEdgesA,
        Bug::RangeMergeEdgesB,
        Bug::RangeMergeEdgesC,
        Bug::RangeMergeEdgesD,
        Bug::RootUnprotected,
        Bug::TokenLifetimeA,
        Bug::TokenLifetimeB,
        Bug::TokenLifetimeC,
        Bug::CommitSkipsSync,
        Bug::ConflictingTailKept,
        Bug::AuthIndexNotAtomic,
        Bug::PermCacheStaleAfterSnapshotA,
        Bug::PermCacheStaleAfterSnapshotB,
        Bug::EnabledFlagLostOnBoot,
        Bug::AuthRevBumpOnBoot,
        Bug::PermCacheEmptyAfterBoot,
        Bug::DeniedEntrySkipsIndex,
        Bug::LeaseKeysLeak,
        Bug::PrevKvUnguardedA,
        Bug::PrevKvUnguardedB,
        Bug::InternalOpIdentityMixed,
        Bug::WatchSurvivesRevocation,
        Bug::WatchRangeRewritten,
        Bug::SharedIdentitySlotA,
        Bug::SharedIdentitySlotB,
        Bug::OldRevisionRetrySpin,
        Bug::JournalUnsynced,
        Bug::BlobsUnsynced,
        Bug::JournalReplayMissesLast,
        Bug::JournalTornTailKept,
        Bug::RefusedChangeReachesRaft,
        Bug::AuthRevisionIgnoredB,
        Bug::ClaimExpiryIgnored,
        Bug::ClaimIgnoredWhileOff,
        Bug::MaintenanceUnguardedA,
        Bug::MaintenanceUnguardedB,
        Bug::MaintenanceUnguardedC,
        Bug::TokenKeeperLockCycle,
        Bug::AutoCompactionA,
        Bug::AutoCompactionB,
        Bug::LockForWhoeverWakes,
        Bug::LockKeyStays,
        Bug::ElectedForEver,
        Bug::V2DecidedByReceiver,
        Bug::BlankVotesAtOnce,
        Bug::NewerEntryTooEarly,
        Bug::VoteNotStored,
        Bug::ForwardedInAnyTerm,
        Bug::LeaderReadsAlone,
        Bug::LockOutlivesPermission,
        Bug::CompactionTooFar,
        Bug::RequestOptionsA,
        Bug::RequestOptionsB,
        Bug::RequestOptionsC,
        Bug::RequestOptionsD,
        Bug::ServesWhileStartingA,
        Bug::ServesWhileStartingB,
        Bug::ProgressBelowStart,
        Bug::KeepAlivesOneAtATime,
        Bug::WatchGoesBack,
        Bug::WatchEventDuplicated,
        Bug::WatchEventStarved,
        Bug::CompactedReadInTxn,
        Bug::WatchSurvivesSnapshot,
        Bug::LockCleanupGivesUp,
        Bug::FixedPeerTimeouts,
        Bug::HeartbeatsBehindAppends,
        Bug::CompactionInOneStep,
        Bug::DefragmentStoresIndexOnly,
        Bug::RevisionFromLiveVersions,
        Bug::SnapshotStagingKept,
    ];

    /// Returns the bug's name on the command line and in reports: `slug`, or `slug/x` for one of several variants of a
    /// bug.
    #[expect(clippy::too_many_lines, reason = "a table with one line for each bug")]
    pub fn slug(self) -> &'static str {
        match self {
            Bug::AuthnChangepwToctouA => "authn-changepw-toctou/a",
            Bug::AuthnChangepwToctouB => "authn-changepw-toctou/b",
            Bug::AuthnChangepwToctouC => "authn-changepw-toctou/c",
            Bug::TokenActivationLag => "token-activation-lag",
            Bug::CredentialChangeKeepsTokensA => "credential-change-keeps-tokens/a",
            Bug::CredentialChangeKeepsTokensB => "credential-change-keeps-tokens/b",
            Bug::DisableKeepsTokensA => "disable-keeps-tokens/a",
            Bug::DisableKeepsTokensB => "disable-keeps-tokens/b",
            Bug::TokenTableVolatile => "token-table-volatile",
            Bug::StaleMemberCheckA => "stale-member-check/a",
            Bug::StaleMemberCheckB => "stale-member-check/b",
            Bug::StaleMemberCheckC => "stale-member-check/c",
            Bug::CheckAtApiLayerA => "check-at-api-layer/a",
            Bug::CheckAtApiLayerB => "check-at-api-layer/b",
            Bug::AuthRevisionIgnoredA => "auth-revision-ignored/a",
            Bug::AuthRevisionIgnoredB => "auth-revision-ignored/b",
            Bug::ClaimExpiryIgnored => "claim-expiry-ignored",
            Bug::ClaimIgnoredWhileOff => "claim-ignored-while-off",
            Bug::StaleStampRefused => "stale-stamp-refused",
            Bug::SerializableNoRecheckA => "serializable-no-recheck/a",
            Bug::SerializableNoRecheckB => "serializable-no-recheck/b",
            Bug::RoleDeleteKeepsCache => "role-delete-keeps-cache",
            Bug::RoleDeleteKeepsMembership => "role-delete-keeps-membership",
            Bug::NestedTxnUncheckedA => "nested-txn-unchecked/a",
            Bug::NestedTxnUncheckedB => "nested-txn-unchecked/b",
            Bug::NestedTxnUncheckedC => "nested-txn-unchecked/c",
            Bug::RangeMergeEdgesA => "range-merge-edges/a",
            Bug::RangeMergeEdgesB => "range-merge-edges/b",
            Bug::RangeMergeEdgesC => "range-merge-edges/c",
            Bug::RangeMergeEdgesD => "range-merge-edges/d",
            Bug::RootUnprotected => "root-unprotected",
            Bug::TokenLifetimeA => "token-lifetime/a",
            Bug::TokenLifetimeB => "token-lifetime/b",
            Bug::TokenLifetimeC => "token-lifetime/c",
            Bug::CommitSkipsSync => "commit-skips-sync",
            Bug::ConflictingTailKept => "conflicting-tail-kept",
            Bug::AuthIndexNotAtomic => "auth-index-not-atomic",
            Bug::PermCacheStaleAfterSnapshotA => "perm-cache-stale-after-snapshot/a",
            Bug::PermCacheStaleAfterSnapshotB => "perm-cache-stale-after-snapshot/b",
            Bug::EnabledFlagLostOnBoot => "enabled-flag-lost-on-boot",
            Bug::AuthRevBumpOnBoot => "auth-rev-bump-on-boot",
            Bug::PermCacheEmptyAfterBoot => "perm-cache-empty-after-boot",
            Bug::DeniedEntrySkipsIndex => "denied-entry-skips-index",
            Bug::LeaseKeysLeak => "lease-keys-leak",
            Bug::PrevKvUnguardedA => "prev-kv-unguarded/a",
            Bug::PrevKvUnguardedB => "prev-kv-unguarded/b",
            Bug::InternalOpIdentityMixed => "internal-op-identity-mixed",
            Bug::WatchSurvivesRevocation => "watch-survives-revocation",
            Bug::WatchRangeRewritten => "watch-range-rewritten",
            Bug::SharedIdentitySlotA => "shared-identity-slot/a",
            Bug::SharedIdentitySlotB => "shared-identity-slot/b",
            Bug::OldRevisionRetrySpin => "old-revision-retry-spin",
            Bug::JournalUnsynced => "journal-unsynced",
            Bug::BlobsUnsynced => "blobs-unsynced",
            Bug::JournalReplayMissesLast => "journal-replay-misses-last",
            Bug::JournalTornTailKept => "journal-torn-tail-kept",
            Bug::RefusedChangeReachesRaft => "refused-change-reaches-raft",
            Bug::MaintenanceUnguardedA => "maintenance-unguarded/a",
            Bug::MaintenanceUnguardedB => "maintenance-unguarded/b",
            Bug::MaintenanceUnguardedC => "maintenance-unguarded/c",
            Bug::TokenKeeperLockCycle => "token-keeper-lock-cycle",
            Bug::AutoCompactionA => "auto-compaction/a",
            Bug::AutoCompactionB => "auto-compaction/b",
            Bug::LockForWhoeverWakes => "lock-for-whoever-wakes",
            Bug::LockKeyStays => "lock-key-stays",
            Bug::ElectedForEver => "elected-for-ever",
            Bug::V2DecidedByReceiver => "v2-decided-by-receiver",
            Bug::BlankVotesAtOnce => "blank-votes-at-once",
            Bug::NewerEntryTooEarly => "newer-entry-too-early",
            Bug::VoteNotStored => "vote-not-stored",
            Bug::ForwardedInAnyTerm => "forwarded-in-any-term",
            Bug::LeaderReadsAlone => "leader-reads-alone",
            Bug::LockOutlivesPermission => "lock-outlives-permission",
            Bug::CompactionTooFar => "compaction-too-far",
            Bug::RequestOptionsA => "request-options/a",
            Bug::RequestOptionsB => "request-options/b",
            Bug::RequestOptionsC => "request-options/c",
            Bug::RequestOptionsD => "request-options/d",
            Bug::ServesWhileStartingA => "serves-while-starting/a",
            Bug::ServesWhileStartingB => "serves-while-starting/b",
            Bug::ProgressBelowStart => "progress-below-start",
            Bug::KeepAlivesOneAtATime => "keep-alives-one-at-a-time",
            Bug::WatchGoesBack => "watch-goes-back",
            Bug::WatchEventDuplicated => "watch-event-duplicated",
            Bug::WatchEventStarved => "watch-event-starved",
            Bug::CompactedReadInTxn => "compacted-read-in-txn",
            Bug::WatchSurvivesSnapshot => "watch-survives-snapshot",
            Bug::LockCleanupGivesUp => "lock-cleanup-gives-up",
            Bug::FixedPeerTimeouts => "slow-peers/a",
            Bug::HeartbeatsBehindAppends => "slow-peers/b",
            Bug::CompactionInOneStep => "compaction-in-one-step",
            Bug::DefragmentStoresIndexOnly => "defragment-stores-index-only",
            Bug::RevisionFromLiveVersions => "revision-from-live-versions",
            Bug::SnapshotStagingKept => "snapshot-staging-kept",
        }
    }

    /// Returns the properties (see `scenarios/README.md`) that can detect this bug. At least one of them must do so.
    #[expect(
        clippy::too_many_lines,
        reason = "one table with an entry for each bug"
    )]
    pub fn properties(self) -> &'static [&'static str] {
        match self {
            Bug::AuthnChangepwToctouA
            | Bug::AuthnChangepwToctouC
            | Bug::CredentialChangeKeepsTokensA
            | Bug::DisableKeepsTokensA => &["P6"],
            Bug::AuthnChangepwToctouB | Bug::DisableKeepsTokensB => &["P5"],
            Bug::TokenActivationLag | Bug::TokenLifetimeA => &["P7"],
            // The token that should have been evicted stays valid (P6), and the token evicted in its place is rejected
            // (P7).
            Bug::TokenLifetimeC => &["P6", "P7"],
            Bug::CredentialChangeKeepsTokensB => &["P6", "P15"],
            Bug::TokenTableVolatile => &["P7", "P9", "P10"],
            Bug::StaleMemberCheckA => &["P1", "P2", "P3"],
            Bug::StaleMemberCheckB | Bug::CheckAtApiLayerA | Bug::CheckAtApiLayerB => &["P1", "P2"],
            Bug::StaleMemberCheckC => &["P2", "P3", "P6"],
            Bug::AuthRevisionIgnoredA => &["P1", "P6"],
            Bug::AuthRevisionIgnoredB => &["P1", "P4"],
            Bug::ClaimExpiryIgnored => &["P17"],
            Bug::ClaimIgnoredWhileOff => &["P8"],
            Bug::StaleStampRefused => &["P18"],
            Bug::SerializableNoRecheckA
            | Bug::SerializableNoRecheckB
            | Bug::SharedIdentitySlotA => &["P4"],
            Bug::RoleDeleteKeepsCache => &["P1", "P2", "P10"],
            Bug::RoleDeleteKeepsMembership => &["P15"],
            Bug::NestedTxnUncheckedA | Bug::NestedTxnUncheckedB => &["P1", "P12"],
            Bug::NestedTxnUncheckedC => &["P12"],
            Bug::RangeMergeEdgesA
            | Bug::RangeMergeEdgesB
            | Bug::RangeMergeEdgesC
            | Bug::RangeMergeEdgesD => &["P14"],
            Bug::RootUnprotected | Bug::MaintenanceUnguardedC => &["P16"],
            Bug::MaintenanceUnguardedA | Bug::MaintenanceUnguardedB => &["P2", "P16"],
            Bug::TokenLifetimeB
            | Bug::OldRevisionRetrySpin
            | Bug::TokenKeeperLockCycle
            | Bug::AutoCompactionA
            | Bug::AutoCompactionB => &["P17"],
            Bug::ConflictingTailKept => &["P11"],
            Bug::CommitSkipsSync | Bug::AuthIndexNotAtomic => &["P9", "P11"],
            Bug::PermCacheStaleAfterSnapshotA
            | Bug::PermCacheStaleAfterSnapshotB
            | Bug::RefusedChangeReachesRaft => &["P10"],
            Bug::EnabledFlagLostOnBoot => &["P1", "P2", "P4", "P9", "P10"],
            Bug::AuthRevBumpOnBoot => &["P9", "P10", "P11"],
            Bug::PermCacheEmptyAfterBoot => &["P3", "P4", "P9", "P10"],
            Bug::DeniedEntrySkipsIndex => &["P11"],
            Bug::LeaseKeysLeak => &["P2", "P12"],
            Bug::PrevKvUnguardedA => &["P2", "P12"],
            Bug::PrevKvUnguardedB => &["P2", "P14"],
            Bug::InternalOpIdentityMixed => &["P9"],
            Bug::WatchSurvivesRevocation | Bug::WatchSurvivesSnapshot => &["P13"],
            Bug::WatchRangeRewritten => &["P13", "P14"],
            Bug::SharedIdentitySlotB => &["P8"],
            Bug::LockForWhoeverWakes | Bug::LockKeyStays | Bug::ElectedForEver => &["P19"],
            Bug::V2DecidedByReceiver => &["P20"],
            Bug::JournalUnsynced
            | Bug::BlobsUnsynced
            | Bug::JournalReplayMissesLast
            | Bug::BlankVotesAtOnce
            | Bug::NewerEntryTooEarly => &["P11"],
            Bug::VoteNotStored => &["P11"],
            Bug::ForwardedInAnyTerm => &["P11"],
            Bug::LeaderReadsAlone => &["LIN", "P2", "P3"],
            Bug::LockOutlivesPermission | Bug::LockCleanupGivesUp => &["P19"],
            Bug::CompactionTooFar => &["LIN", "P4"],
            Bug::RequestOptionsA => &["LIN", "P1", "P4"],
            Bug::RequestOptionsB => &["P12", "P14"],
            Bug::RequestOptionsC => &["P11"],
            Bug::RequestOptionsD => &["P11"],
            Bug::JournalTornTailKept => &["P9", "P11"],
            Bug::ServesWhileStartingA | Bug::ServesWhileStartingB => &["P4"],
            Bug::ProgressBelowStart
            | Bug::WatchGoesBack
            | Bug::WatchEventDuplicated
            | Bug::WatchEventStarved => &["P11"],
            Bug::KeepAlivesOneAtATime => &["P21"],
            Bug::CompactedReadInTxn => &["P1"],
            Bug::FixedPeerTimeouts => &["P22"],
            Bug::HeartbeatsBehindAppends => &["P22"],
            Bug::CompactionInOneStep => &["P23"],
            Bug::DefragmentStoresIndexOnly => &["LIN", "P9", "P11"],
            Bug::RevisionFromLiveVersions => &["P9", "P10", "P11"],
            Bug::SnapshotStagingKept => &["P9"],
        }
    }

    /// Returns the bugs that `name` selects: one variant for `slug/x`, all variants for `slug`, and none for an unknown
    /// name.
    pub fn named(name: &str) -> Vec<Bug> {
        let selects = |bug: &Bug| {
            bug.slug() == name
                || bug
                    .slug()
                    .split('/')
                    .next()
                    .is_some_and(|slug| slug == name)
        };
        Bug::ALL.into_iter().filter(selects).collect()
    }
}

/// Whether `bug` is switched on in this simulation. Constant `false` in a real build.
#[cfg(not(simulated))]
#[inline(always)]
pub(crate) const fn planted(_bug: Bug) -> bool {
    false
}

#[cfg(simulated)]
pub use simulated::plant;
#[cfg(simulated)]
pub(crate) use simulated::planted;

#[cfg(simulated)]
mod simulated {
    use super::Bug;
    use std::cell::Cell;

    thread_local! {
        static PLANTED: Cell<Option<Bug>> = const { Cell::new(None) };
    }

    pub(crate) fn planted(bug: Bug) -> bool {
        PLANTED.get() == Some(bug)
    }

    /// Sets the active planted bug for the simulation on this thread. `None` switches all bugs off.
    pub fn plant(bug: Option<Bug>) {
        PLANTED.set(bug);
    }
}
