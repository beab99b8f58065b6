//! The bugs that can be switched on, each one skipped or swapped step. Only simulation builds contain them: in a real
//! build [`planted`] is a constant `false` and the optimiser removes every trace.
//!
//! A switch is set for one thread, because one thread is one simulation. Names are stable: they appear on the command
//! line (`--bug authn-changepw-toctou/a`), in reports and in stored plans.

/// One switch. Its documentation says which step it skips or swaps, and which property must notice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Bug {
    /// Apply mints a token although the user's epoch moved since the password was compared. Noticed by P6.
    AuthnChangepwToctouA,
    /// Login compares the password with this member's own state, without a barrier. Noticed by the refusal half of P5.
    AuthnChangepwToctouB,
    /// Login reads the user's epoch after comparing the password instead of before. Noticed by P6.
    AuthnChangepwToctouC,
    /// A member waits for the entry before a token's own, so that the look-up comes one entry too early (etcd #18437).
    /// Noticed by P7.
    TokenActivationLag,
    /// A password change leaves the user's tokens alive. Noticed by P6.
    CredentialChangeKeepsTokensA,
    /// Deleting a user leaves its tokens, which then belong to whoever is created under that name. Noticed by P6.
    CredentialChangeKeepsTokensB,
    /// Switching auth off leaves the tokens, which are good again once it is switched on. Noticed by P6.
    DisableKeepsTokensA,
    /// A login gives a token while auth is off. Noticed by P5.
    DisableKeepsTokensB,
    /// A member starts with an empty token table. Noticed by P7, and by P9.
    TokenTableVolatile,
    /// A write is decided by the member that takes it, from its own state, and no more at apply. Noticed by P2 and P1.
    StaleMemberCheckA,
    /// A member that does not lead goes on believing what it read at its start: whether auth is on. Noticed by P2 and P1.
    StaleMemberCheckB,
    /// A linearizable read is decided on the member's own state, and only then passes the barrier. Noticed by P2 and P3.
    StaleMemberCheckC,
    /// A write is decided on fresh state before it is proposed, and no more at apply. Noticed by P1 and P2.
    CheckAtApiLayerA,
    /// The same for admin calls. Noticed by P1 and P2.
    CheckAtApiLayerB,
    /// Apply takes the user's name from the entry, and does not ask whether the credential that gave it still lives.
    /// Noticed by P6.
    AuthRevisionIgnoredA,
    /// A call for keys is carried out whatever auth revision its signed token claims. Noticed by P1.
    AuthRevisionIgnoredB,
    /// A signed token is good after its time is over, as in a cache that does not look at the clock (nomad #14922). Noticed by
    /// P17.
    ClaimExpiryIgnored,
    /// A signed token names nobody at a member that takes auth to be off, though the call is decided where it is on. Noticed by
    /// P8.
    ClaimIgnoredWhileOff,
    /// Apply refuses data whose token was looked up before the newest auth change, whomever that is about, as etcd does.
    /// Noticed by P18.
    StaleStampRefused,
    /// A serializable range is decided on one view and read from a later one. Noticed by P4.
    SerializableNoRecheckA,
    /// The same for transactions that only read. Noticed by P4.
    SerializableNoRecheckB,
    /// Deleting a role leaves what it allowed in the derived rights of its holders. Noticed by P1 and P2.
    RoleDeleteKeepsCache,
    /// Deleting a role leaves its name with its holders, so that a new role of that name is theirs. Noticed by P15.
    RoleDeleteKeepsMembership,
    /// A transaction inside a transaction is not looked at. Noticed by P12 and P1.
    NestedTxnUncheckedA,
    /// Of a transaction inside a transaction only the success branch is looked at. Noticed by P12 and P1.
    NestedTxnUncheckedB,
    /// Of a transaction inside a transaction the comparisons are not looked at. Noticed by P12.
    NestedTxnUncheckedC,
    /// The end of a granted range counts as granted. Noticed by P14.
    RangeMergeEdgesA,
    /// A request across a gap is allowed because both of its ends are granted. Noticed by P14.
    RangeMergeEdgesB,
    /// The grant of a single key that touches a granted range is lost. Noticed by P14.
    RangeMergeEdgesC,
    /// A granted range without an end counts as empty. Noticed by P14.
    RangeMergeEdgesD,
    /// While auth is on, the user `root` may be deleted and may lose its role. Noticed by P16.
    RootUnprotected,
    /// An expiry ends a token although its use has been reported since it was proposed. Noticed by P7.
    TokenLifetimeA,
    /// Nobody proposes that tokens expire. Noticed by P17.
    TokenLifetimeB,
    /// A login beyond the limit ends the user's newest other token instead of the one that was longest unused. Noticed by
    /// P6 and P7.
    TokenLifetimeC,
    /// Answers leave before the disk has made durable what they promise. Noticed after a power cut, by P11, or by P9 where
    /// another entry has taken the place of a lost one.
    CommitSkipsSync,
    /// Where a later leader's log is shorter, the old entries behind it stay in the store. Noticed by P11 after a restart.
    ConflictingTailKept,
    /// The applied index is not stored with auth changes, which a member then applies again after a crash. Noticed by P9.
    AuthIndexNotAtomic,
    /// Installing a snapshot leaves what was derived from the users and roles of before. Noticed by P10.
    PermCacheStaleAfterSnapshotA,
    /// Installing a snapshot derives nothing, so that only admins may do anything there. Noticed by P10.
    PermCacheStaleAfterSnapshotB,
    /// A start does not read whether auth is on, and relies on the log to say so. Noticed by P10, P2 and P9.
    EnabledFlagLostOnBoot,
    /// Every start raises the stored auth revision. Noticed by P9.
    AuthRevBumpOnBoot,
    /// A start derives nothing from users and roles, so that only admins may do anything there. Noticed by P10.
    PermCacheEmptyAfterBoot,
    /// The applied index is not stored with entries that were all refused. Noticed by P11: the log of such a member is
    /// truncated behind what its store says is applied.
    DeniedEntrySkipsIndex,
    /// Whoever asks for a lease's time is told which keys hang on it, whether it may read them or not. Noticed by P12.
    LeaseKeysLeak,
    /// A put that hangs its key on a lease is told the value before without a right to read it. Noticed by P12.
    PrevKvUnguardedA,
    /// A deletion that asks for what it deletes needs the right to read the first key alone. Noticed by P14.
    PrevKvUnguardedB,
    /// Only the member that proposed the end of a lease knows that the cluster asks for it: the others refuse the entry as
    /// nobody's. Noticed by P9.
    InternalOpIdentityMixed,
    /// Auth changes leave open watches as they are. Noticed by P13.
    WatchSurvivesRevocation,
    /// The permission for a watch without an end is looked up as if it were for its first key alone. Noticed by P14, and by
    /// P13 where the right was taken away.
    WatchRangeRewritten,
    /// A member keeps in one place who asks, so that a serializable read is decided for whoever came last. Noticed by P4.
    SharedIdentitySlotA,
    /// That place is not cleared, so that a write without an identity inherits that of the one before. Noticed by P8.
    SharedIdentitySlotB,
    /// A reader whose auth revision is old is looked up again until it is new, which that of nobody never is. Noticed by P17.
    OldRevisionRetrySpin,
    /// The journal is written and not synced. Noticed by P11 after a power cut.
    JournalUnsynced,
    /// The journal refers to large values that have been written and not synced. Noticed by P11 after a power cut.
    BlobsUnsynced,
    /// A start takes the journal's last record for one that was torn. Noticed by P11 after a restart.
    JournalReplayMissesLast,
    /// A start does not compare the journal's records with their checksums. Noticed by P9 or P11 after a power cut.
    JournalTornTailKept,
    /// raft is told of a change of the members although apply has refused it. Noticed by P10.
    RefusedChangeReachesRaft,
    /// Administrators' calls that leave no entry (MoveLeader, Defragment, Downgrade) are carried out for whoever asks, as in etcd
    /// before 3.5.28 (CVE-2026-33413). Noticed by P16, and by P2 when nobody in particular asks.
    MaintenanceUnguardedA,
    /// Apply lets everybody compact, raise and end alarms, and change the members, as etcd did with the first two. Noticed by P16,
    /// and by P2 when nobody in particular asks.
    MaintenanceUnguardedB,
    /// Calls that need a name and nothing else ask for the role `root`, as etcd's first repair of that did (#21549). Noticed by
    /// P16.
    MaintenanceUnguardedC,
    /// Whoever leads compacts to the newest revision instead of the oldest one that is to be kept. Noticed by P17.
    AutoCompactionA,
    /// Whoever leads does not compact what is older than the retention. Noticed by P17.
    AutoCompactionB,
    /// Apply waits for room in a queue of logins that only the tick which expires tokens makes, and that tick waits for apply (etcd
    /// #7492): a member that has many logins to catch up with stops for ever. Noticed by P17.
    TokenKeeperLockCycle,
    /// Whoever waits for a lock takes the end of the key before its own for its turn, and does not look who else is there.
    /// Noticed by P19.
    LockForWhoeverWakes,
    /// The key of whoever gives up waiting for a lock stays. Noticed by P19.
    LockKeyStays,
    /// Whoever was elected once speaks as the leader, whoever leads meanwhile. Noticed by P19.
    ElectedForEver,
    /// The v2 API decides as etcd does: at the member that takes a request, by what it knows. Noticed by P20.
    V2DecidedByReceiver,
    /// A member without data founds a cluster without asking anybody whether it has run before, and votes with the others although it
    /// has forgotten what it acknowledged. Noticed by P11.
    BlankVotesAtOnce,
    /// Entries that only newer members understand are proposed while there are older ones. Noticed by P11: an older member stops
    /// before such an entry.
    NewerEntryTooEarly,
    /// A vote without new entries is sent and not stored. Noticed by P11.
    VoteNotStored,
    /// A leader appends a proposal that was forwarded for an earlier term, and that its member proposes again. Noticed by P11.
    ForwardedInAnyTerm,
    /// Every leader answers reads without a ReadIndex, as only the sole member of a cluster may. Noticed by LIN or P2 or P3.
    LeaderReadsAlone,
    /// A client that waits for a lock is not checked for the permission to write again. Noticed by P19.
    LockOutlivesPermission,
    /// A compaction also removes the versions that the next revision replaced. Noticed by LIN or P4.
    CompactionTooFar,
    /// A put with `ignore_lease` detaches the key from its lease. Noticed by LIN or P1 or P4.
    RequestOptionsA,
    /// A comparison of a range needs the permission for its first key only. Noticed by P12 or P14.
    RequestOptionsB,
    /// A watch with `prev_kv` gets deletions without the previous pair. Noticed by P11.
    RequestOptionsC,
    /// A progress notification names the next revision instead of the last one. Noticed by P11.
    RequestOptionsD,
    /// A member that restarts answers from its store before it has applied its log. Noticed by P4.
    ServesWhileStartingA,
    /// A member without data answers from the empty state before it has caught up. Noticed by P4.
    ServesWhileStartingB,
    /// A watch gets progress notifications below its start revision. Noticed by P11.
    ProgressBelowStart,
    /// Each renewal on a keep-alive stream waits for the commit of the previous one. Noticed by P21.
    KeepAlivesOneAtATime,
    /// After a snapshot, a watch gets events from before its start revision (etcd #15271). Noticed by P11.
    WatchGoesBack,
    /// A watch gets the second change of a transaction twice (etcd #17247). Noticed by P11.
    WatchEventDuplicated,
    /// A watch whose queue is full loses the change instead of reading it from the store (etcd #17529). Noticed by P11.
    WatchEventStarved,
    /// A transaction that writes is not refused for a read at a compacted revision (etcd #18667). Noticed by P1.
    CompactedReadInTxn,
    /// A watch goes on after a snapshot that hides a revocation and a later grant. Noticed by P13.
    WatchSurvivesSnapshot,
    /// A waiter's key stays if its token expires between the proposal of the deletion and its apply. Noticed by P19.
    LockCleanupGivesUp,
    /// Peer connections time out after a second, whatever the election timeout is and although data still arrives. Noticed by P22.
    FixedPeerTimeouts,
    /// Heartbeats wait behind large appends, on the same connection. Noticed by P22.
    HeartbeatsBehindAppends,
    /// A compaction removes all old versions while its entry is applied, which blocks the event loop. Noticed by P23.
    CompactionInOneStep,
    /// Defragmentation syncs the applied index without the newest writes, so that a crash lowers the revision (etcd #14685).
    /// Noticed by LIN, P9 or P11.
    DefragmentStoresIndexOnly,
    /// After a crash during a compaction, a member takes its revision from the newest version that the compaction keeps alive
    /// (etcd #17780). Noticed by P9, P10 or P11.
    RevisionFromLiveVersions,
    /// A snapshot that arrives before the previous one is installed is staged on top of that one (after etcd #18055). Noticed by
    /// P9.
    SnapshotStagingKept,
}

impl Bug {
    /// Every switch, in the order of the kill table.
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

    /// The name on the command line and in reports: `slug` or `slug/x` for a sub-switch.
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

    /// The properties (as in `scenarios/README.md`) of which one must notice it.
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
            // The one that should have made room goes on, and the one that made it is called invalid.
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

    /// The switches that a name selects: one for `slug/x`, all of a bug's for `slug`, none for an unknown name.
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

    /// Switches `bug` on (or all off) for the simulation that runs on this thread.
    pub fn plant(bug: Option<Bug>) {
        PLANTED.set(bug);
    }
}
