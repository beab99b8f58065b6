//! Planted bugs: known bugs that the simulator can switch on. Each one skips or reorders one step of the server. Only
//! simulation builds contain them. In a real build [`planted`] is a constant `false`, so the optimiser removes their
//! code.
//!
//! The active bug is thread-local, because each simulation runs on one thread. Bug names must stay stable: they appear
//! on the command line (`--bug authn-changepw-toctou/a`), in reports and in stored plans.
//!
//! The file is long because it is one table.

/// Defines [`Bug`] from rows with a description, a variant, a name, and the properties that may detect the bug.
macro_rules! bugs {
    ($($(#[doc = $text:literal])+ $variant:ident = $slug:literal [$($property:ident)+],)+) => {
        /// A planted bug: a known bug that the simulator can switch on in the server, to test that the history checker
        /// detects it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Bug {
            $($(#[doc = $text])+ $variant,)+
        }

        impl Bug {
            /// All planted bugs, in the order in which `gatehouse-sim bugs` lists them.
            pub const ALL: [Bug; [$($slug),+].len()] = [$(Bug::$variant),+];

            /// Returns the bug's name, as used on the command line and in reports. If a bug has several variants, the
            /// name ends with a slash and a letter, as in `token-lifetime/a`.
            pub fn slug(self) -> &'static str {
                match self {
                    $(Bug::$variant => $slug,)+
                }
            }

            /// Returns ids of properties, such as `P6`, which `docs/properties.md` lists. The bug counts as detected if
            /// the checker reports a violation of one of them.
            pub fn properties(self) -> &'static [&'static str] {
                match self {
                    $(Bug::$variant => &[$(stringify!($property)),+],)+
                }
            }

            /// Returns the first sentence of the bug's description.
            pub fn summary(self) -> &'static str {
                let text = match self {
                    $(Bug::$variant => concat!($($text),+),)+
                };
                text.split_inclusive(". ").next().unwrap_or(text).trim()
            }
        }
    };
}

bugs! {
    /// A login issues a token even if the password was changed after the login verified it. The state machine skips the
    /// check of the user's count of credential changes.
    AuthnChangepwToctouA = "authn-changepw-toctou/a" [P6],
    /// A login verifies the password against the member's possibly stale state, without first waiting for a ReadIndex.
    /// It can therefore reject a correct password.
    AuthnChangepwToctouB = "authn-changepw-toctou/b" [P5],
    /// A login misses a password change that happens while it verifies the password. It reads the user's count of
    /// credential changes after the verification instead of before.
    AuthnChangepwToctouC = "authn-changepw-toctou/c" [P6],
    /// A lagging member rejects a new token, because it waits only for the log entry before the token's login (etcd
    /// #18437).
    TokenActivationLag = "token-activation-lag" [P7],
    /// A password change does not revoke the user's tokens.
    CredentialChangeKeepsTokensA = "credential-change-keeps-tokens/a" [P6],
    /// Deleting a user does not revoke the user's tokens. If a new user with the same name is created, the old tokens
    /// are valid for that user.
    CredentialChangeKeepsTokensB = "credential-change-keeps-tokens/b" [P6 P15],
    /// Disabling auth does not revoke tokens, so they are valid again once auth is re-enabled.
    DisableKeepsTokensA = "disable-keeps-tokens/a" [P6],
    /// A login issues a token while auth is disabled.
    DisableKeepsTokensB = "disable-keeps-tokens/b" [P5],
    /// A member forgets all simple tokens when it restarts.
    TokenTableVolatile = "token-table-volatile" [P7 P9 P10],
    /// The member that receives a write authorises it against its local state, and the permission is not checked again
    /// when the log entry is applied.
    StaleMemberCheckA = "stale-member-check/a" [P1 P2 P3],
    /// A follower does not notice that auth has been enabled, because it keeps using the setting that it read at
    /// startup.
    StaleMemberCheckB = "stale-member-check/b" [P1 P2],
    /// A linearizable read is authorised against the member's local state before the ReadIndex wait instead of after
    /// it.
    StaleMemberCheckC = "stale-member-check/c" [P2 P3 P6],
    /// A write is authorised against up-to-date state before it is proposed, but not again when its log entry is
    /// applied.
    CheckAtApiLayerA = "check-at-api-layer/a" [P1 P2],
    /// An admin call is authorised against up-to-date state before it is proposed, but not again when its log entry is
    /// applied.
    CheckAtApiLayerB = "check-at-api-layer/b" [P1 P2],
    /// The state machine trusts the user name in a log entry and does not check that the caller's credential is still
    /// valid.
    AuthRevisionIgnoredA = "auth-revision-ignored/a" [P1 P6],
    /// A key-value call is executed even if its JWT contains an outdated auth revision.
    AuthRevisionIgnoredB = "auth-revision-ignored/b" [P1 P4],
    /// An expired JWT is still accepted, as it would be by a token cache that never checks the clock (nomad #14922).
    ClaimExpiryIgnored = "claim-expiry-ignored" [P17],
    /// A client that has given up waiting for a lock can repeat the call after its JWT has expired.
    RepeatedLockIgnoresExpiry = "repeated-lock-ignores-expiry" [P17],
    /// A lagging member that has not yet seen auth being enabled ignores a caller's JWT. The call is later authorised
    /// as anonymous, although auth is enabled by then.
    ClaimIgnoredWhileOff = "claim-ignored-while-off" [P8],
    /// A member that reloads its JWT keys adds the new ones but keeps the removed ones.
    KeyRotationA = "key-rotation/a" [P6 P13],
    /// A member trusts only the first key of a file with several JWT keys.
    KeyRotationB = "key-rotation/b" [P7],
    /// A member that reloads its JWT keys goes on signing with its earlier private key.
    KeyRotationC = "key-rotation/c" [P7],
    /// A member that reads a half-written key file stops trusting its JWT keys.
    KeyRotationD = "key-rotation/d" [P7],
    /// A watch that was opened with a JWT stays open although the JWT's signing key is no longer trusted.
    KeyRotationE = "key-rotation/e" [P13],
    /// A RangeStream or a backup continues although the key that signed its JWT is no longer trusted.
    KeyRotationF = "key-rotation/f" [P13],
    /// A RangeStream checks its caller only for the first chunk.
    RangeStreamCheckedOnce = "range-stream-checked-once" [P13],
    /// A deposed leader tells a caller who has lost access why a change of the members cannot be made.
    ClusterErrorUnchecked = "cluster-error-unchecked" [P2],
    /// A client is taken for the user in its certificate although the member runs without `--client-cert-auth`.
    CertificateNameWithoutFlag = "certificate-name-without-flag" [P1 P2 P4 P8 P12 P16],
    /// A token that an identity provider issued for another audience is accepted.
    ProviderTokenA = "provider-token/a" [P6 P34],
    /// A member accepts a token from an external identity provider even if the token names the user `root`. Such a
    /// token must be rejected.
    ProviderTokenB = "provider-token/b" [P6],
    /// A token from an identity provider still authenticates after its user was deleted.
    ProviderTokenC = "provider-token/c" [P1 P6],
    /// Watch and Observe streams continue after the identity provider's token has expired.
    ProviderTokenD = "provider-token/d" [P29],
    /// A Lock or Campaign call keeps waiting, and can succeed, after the identity provider's token has expired.
    ProviderTokenE = "provider-token/e" [P29],
    /// A token from an identity provider is accepted up to twice the allowed time before its `nbf` claim.
    ProviderTokenF = "provider-token/f" [P6],
    /// A key-value request is rejected if an auth change is applied after the request's token was checked but before
    /// the request is applied. As in etcd, this happens even if the change concerns another user.
    StaleStampRefused = "stale-stamp-refused" [P18],
    /// A serializable range request is authorised against one version of the state, but reads its data from a later
    /// version.
    SerializableNoRecheckA = "serializable-no-recheck/a" [P4],
    /// A serializable read-only transaction is authorised against one version of the state, but reads its data from a
    /// later version.
    SerializableNoRecheckB = "serializable-no-recheck/b" [P4],
    /// A range request checks the permission on one view, and reads from a view that it loads right afterwards. Only
    /// preemption can separate the two loads.
    ReadLoadsViewTwice = "read-loads-view-twice" [P4 P6],
    /// Deleting a role leaves its permissions in the permission cache of the users who had the role.
    RoleDeleteKeepsCache = "role-delete-keeps-cache" [P1 P2 P10],
    /// Deleting a role leaves it granted to its users, so they also hold any later role with the same name.
    RoleDeleteKeepsMembership = "role-delete-keeps-membership" [P15],
    /// The permissions of a nested transaction are not checked.
    NestedTxnUncheckedA = "nested-txn-unchecked/a" [P1 P12],
    /// Only the success branch of a nested transaction is checked for permissions.
    NestedTxnUncheckedB = "nested-txn-unchecked/b" [P1 P12],
    /// The permission check skips the compare conditions of a nested transaction.
    NestedTxnUncheckedC = "nested-txn-unchecked/c" [P12],
    /// A permission for a key range also grants access to the range's exclusive end key.
    RangeMergeEdgesA = "range-merge-edges/a" [P14],
    /// A request for a key range is allowed if both ends of the range are permitted, even if keys in between are not.
    RangeMergeEdgesB = "range-merge-edges/b" [P14],
    /// A permission for a single key is ignored if the key lies inside a key range that is already granted, or directly
    /// next to such a range.
    RangeMergeEdgesC = "range-merge-edges/c" [P14],
    /// A permission for an open-ended key range grants nothing.
    RangeMergeEdgesD = "range-merge-edges/d" [P14],
    /// While auth is enabled, the user `root` can be deleted or lose its role.
    RootUnprotected = "root-unprotected" [P16],
    /// An idle token expires even if a member has reported a new use since the leader proposed the expiry.
    TokenLifetimeA = "token-lifetime/a" [P7],
    /// Idle auth tokens never expire, because no member proposes their expiry.
    TokenLifetimeB = "token-lifetime/b" [P17],
    /// A login that exceeds the user's token limit evicts the user's most recently used token instead of the least
    /// recently used one.
    // The token that should have been evicted stays valid (P6), and the token evicted in its place is rejected (P7).
    TokenLifetimeC = "token-lifetime/c" [P6 P7],
    /// Every leader change gives all tokens their full lifetime again.
    TokenLifetimeD = "token-lifetime/d" [P17],
    /// A member accepts every token in its own state, so an idle token never expires at a member that is cut off.
    TokenLifetimeE = "token-lifetime/e" [P17],
    /// A restarted member does not learn the age of the tokens from its peers, so rolling restarts keep a token alive.
    TokenLifetimeF = "token-lifetime/f" [P17],
    /// A member that reports the use of one token also refreshes the idle tokens that it has issued or accepted.
    TokenLifetimeG = "token-lifetime/g" [P17],
    /// A member sends responses before the data that they acknowledge is durable.
    CommitSkipsSync = "commit-skips-sync" [P9 P11],
    /// When a new leader replaces a member's conflicting log entries with fewer entries, the stale ones beyond the new
    /// end of the log stay in the store.
    ConflictingTailKept = "conflicting-tail-kept" [P11],
    /// When a member stores auth changes, it does not store the new applied index with them. After a crash, it
    /// therefore applies those changes a second time.
    AuthIndexNotAtomic = "auth-index-not-atomic" [P9 P11],
    /// Installing a snapshot keeps the permission cache of the previous state.
    PermCacheStaleAfterSnapshotA = "perm-cache-stale-after-snapshot/a" [P10],
    /// Installing a snapshot leaves the permission cache empty, so the member denies every user except admins.
    PermCacheStaleAfterSnapshotB = "perm-cache-stale-after-snapshot/b" [P10],
    /// At startup, a member does not load the stored flag that says whether auth is enabled. It assumes that auth is
    /// disabled, unless replaying the log happens to enable it.
    EnabledFlagLostOnBoot = "enabled-flag-lost-on-boot" [P1 P2 P4 P9 P10],
    /// Every restart increments the stored auth revision.
    AuthRevBumpOnBoot = "auth-rev-bump-on-boot" [P9 P10 P11],
    /// A starting member leaves its permission cache empty, so it denies every user except admins.
    PermCacheEmptyAfterBoot = "perm-cache-empty-after-boot" [P3 P4 P9 P10],
    /// A member does not store its applied index after a batch of log entries that were all rejected. It can later
    /// truncate its raft log past the applied index that it has stored.
    DeniedEntrySkipsIndex = "denied-entry-skips-index" [P11],
    /// LeaseTimeToLive returns the keys attached to a lease even if the caller may not read them.
    LeaseKeysLeak = "lease-keys-leak" [P2 P12],
    /// A put that attaches a lease returns the key's previous value even if the caller has no read permission.
    PrevKvUnguardedA = "prev-kv-unguarded/a" [P2 P12],
    /// For a range deletion with `prev_kv`, only the read permission for the first key of the range is checked.
    PrevKvUnguardedB = "prev-kv-unguarded/b" [P2 P14],
    /// Only the member that proposed a lease expiry applies it; the others reject it as an anonymous request.
    InternalOpIdentityMixed = "internal-op-identity-mixed" [P9],
    /// A watch stays open after an auth change has removed its caller's permission.
    WatchSurvivesRevocation = "watch-survives-revocation" [P13],
    /// For a watch on a key range without an end, only the permission for the first key is checked.
    WatchRangeRewritten = "watch-range-rewritten" [P13 P14],
    /// A serializable read is authorised as whichever caller arrived last, because all calls share one variable for the
    /// caller.
    SharedIdentitySlotA = "shared-identity-slot/a" [P4],
    /// An anonymous write runs as the user of the previous write, because all calls share one variable for the caller.
    SharedIdentitySlotB = "shared-identity-slot/b" [P8],
    /// A read authenticates its caller in a loop until the caller's auth revision has caught up with the member's. An
    /// anonymous caller always has auth revision 0, so the loop never ends.
    OldRevisionRetrySpin = "old-revision-retry-spin" [P17],
    /// The write-ahead log (journal) is written but not synced.
    JournalUnsynced = "journal-unsynced" [P11],
    /// The file of large values, to which the write-ahead log refers, is written but not synced.
    BlobsUnsynced = "blobs-unsynced" [P11],
    /// The marker that announces a sync of the store is written to the write-ahead log but not synced.
    JournalMarkUnsynced = "journal-mark-unsynced" [P11],
    /// A truncation of the raft log leaks the blocks of the removed entries in the file of large values.
    StorageMiscountA = "storage-miscount/a" [P10],
    /// The size of all key versions still includes those that a compaction has removed.
    StorageMiscountB = "storage-miscount/b" [P10],
    /// The size of the raft log's cache still includes the entries that a truncation has removed.
    StorageMiscountC = "storage-miscount/c" [P10],
    /// The key index still counts the tombstone of a key that has been created again.
    StorageMiscountD = "storage-miscount/d" [P10],
    /// Replay of the write-ahead log discards the last record as if it were torn.
    JournalReplayMissesLast = "journal-replay-misses-last" [P11],
    /// Replay of the write-ahead log does not verify the checksums of records.
    JournalTornTailKept = "journal-torn-tail-kept" [P9 P11],
    /// A membership change is applied to raft's configuration although the state machine has rejected it.
    RefusedChangeReachesRaft = "refused-change-reaches-raft" [P10],
    /// Any caller may make the admin calls that have no log entry: MoveLeader, Defragment and Downgrade. etcd had this
    /// bug before 3.5.28 (CVE-2026-33413).
    MaintenanceUnguardedA = "maintenance-unguarded/a" [P2 P16],
    /// The state machine lets any caller compact, raise or clear an alarm, and change the membership. etcd had this bug
    /// for compaction and alarms.
    MaintenanceUnguardedB = "maintenance-unguarded/b" [P2 P16],
    /// The role `root` is required even for calls that should be open to every authenticated user. etcd made this
    /// mistake when it first added permission checks to its maintenance calls (etcd #21549).
    MaintenanceUnguardedC = "maintenance-unguarded/c" [P16],
    /// Each maintenance role, such as `gatehouse:backup`, also allows the calls of the others.
    MaintenanceRoleA = "maintenance-role/a" [P1 P2 P4 P12 P16],
    /// A maintenance role also lets its holder manage users, roles and members.
    MaintenanceRoleB = "maintenance-role/b" [P1 P2 P4 P12 P16],
    /// Revoking a maintenance role does not update the permission cache.
    MaintenanceRoleC = "maintenance-role/c" [P1 P2 P4 P10 P15],
    /// A member authorises Defragment and MoveLeader against its local state, without waiting for a ReadIndex. It can
    /// therefore miss a revocation. The bug affects only callers with `gatehouse:maintain`, a Gatehouse role that
    /// allows these calls without `root`.
    MaintenanceRoleD = "maintenance-role/d" [LIN P2],
    /// Maintenance roles stop working after a member restarts or installs a snapshot.
    MaintenanceRoleE = "maintenance-role/e" [P3 P4 P9 P10],
    /// Automatic compaction compacts to the newest revision instead of the oldest one that must be kept.
    AutoCompactionA = "auto-compaction/a" [P17 P34],
    /// Automatic compaction does not happen: the leader keeps revisions that are older than the configured retention.
    AutoCompactionB = "auto-compaction/b" [P17],
    /// A member deadlocks when it applies many logins to catch up (etcd #7492). The login waits for space in a full
    /// queue. The token expiry timer, which empties that queue, waits for the login.
    TokenKeeperLockCycle = "token-keeper-lock-cycle" [P17],
    /// A client that waits for a lock acquires it as soon as the key directly ahead of it in the lock's queue is
    /// deleted. This happens even if other keys are still ahead of it.
    LockForWhoeverWakes = "lock-for-whoever-wakes" [P19],
    /// A client's key stays in the lock's queue after the client has stopped waiting for the lock.
    LockKeyStays = "lock-key-stays" [P19],
    /// In the Election service, a former winner can still call Proclaim after another candidate has won.
    ElectedForEver = "elected-for-ever" [P19],
    /// The member that receives a v2 API request checks the permission against its own, possibly stale state, as etcd
    /// does.
    V2DecidedByReceiver = "v2-decided-by-receiver" [P20],
    /// A v2 watch ignores its `waitIndex`, and waits for the next change.
    V2WatchSkipsHistory = "v2-watch-skips-history" [P20 P34],
    /// Any change that a v2 watch does not report ends it, as if its caller had lost access.
    V2WatchEndsEarly = "v2-watch-ends-early" [P20],
    /// A member with an empty data directory starts as a new member, without asking its peers whether it has run
    /// before. If it has lost its data, it then votes without the log entries that it once acknowledged.
    BlankVotesAtOnce = "blank-votes-at-once" [P11],
    /// A new kind of log entry is proposed before all members have been upgraded. A member with the older version
    /// cannot decode the entry, and stops.
    NewerEntryTooEarly = "newer-entry-too-early" [P11],
    /// A member sends its raft vote without first writing it to disk. The vote is stored only if new log entries happen
    /// to be written at the same time.
    VoteNotStored = "vote-not-stored" [P11],
    /// A leader accepts a proposal that a follower forwarded in an earlier term. The follower resends its proposals
    /// when the term changes, so the proposal can be applied twice.
    ForwardedInAnyTerm = "forwarded-in-any-term" [P11],
    /// A leader serves linearizable reads without confirming its leadership through a ReadIndex. That shortcut is safe
    /// only in a single-member cluster.
    LeaderReadsAlone = "leader-reads-alone" [LIN P2 P3],
    /// A client's write permission is checked when the client starts to wait for a lock, but not again afterwards.
    LockOutlivesPermission = "lock-outlives-permission" [P19],
    /// A compaction to revision R also removes the key versions that were overwritten at R + 1, which reads at R still
    /// need.
    CompactionTooFar = "compaction-too-far" [LIN P4],
    /// A put with `ignore_lease` detaches the key from its lease.
    RequestOptionsA = "request-options/a" [LIN P1 P4],
    /// For a transaction's compare condition on a key range, only the permission for the first key of the range is
    /// checked.
    RequestOptionsB = "request-options/b" [P12 P14],
    /// A watch with `prev_kv` receives delete events without the previous key-value pair.
    RequestOptionsC = "request-options/c" [P11],
    /// A watch progress notification reports the next revision instead of the current one.
    RequestOptionsD = "request-options/d" [P11],
    /// A restarting member serves from its store before it has replayed its log.
    ServesWhileStartingA = "serves-while-starting/a" [P4],
    /// A member that starts without data answers requests from its empty state, before it has caught up with the
    /// cluster.
    ServesWhileStartingB = "serves-while-starting/b" [P4],
    /// A watch receives progress notifications with a revision below its start revision.
    ProgressBelowStart = "progress-below-start" [P11],
    /// A member handles the renewals on a keep-alive stream one at a time: each renewal waits until the previous one is
    /// committed.
    KeepAlivesOneAtATime = "keep-alives-one-at-a-time" [P21],
    /// After a snapshot, a watch receives events from before its start revision (etcd #15271).
    WatchGoesBack = "watch-goes-back" [P11],
    /// A watch receives the second change of a transaction twice (etcd #17247).
    WatchEventDuplicated = "watch-event-duplicated" [P11],
    /// If the event queue of a watch is full, the watch loses an event. A correct watch would read that event from the
    /// store later (etcd #17529).
    WatchEventStarved = "watch-event-starved" [P11],
    /// A watch that reads from the store loses the rest of a revision in which a batch becomes full.
    WatchBatchCutsRevision = "watch-batch-cuts-revision" [P11],
    /// A write transaction that reads at a compacted revision is not rejected (etcd #18667).
    CompactedReadInTxn = "compacted-read-in-txn" [P1],
    /// A watch stays open when its member installs a snapshot with auth changes. The snapshot can hide that the watch's
    /// permission was revoked and then granted again, which should end the watch.
    WatchSurvivesSnapshot = "watch-survives-snapshot" [P13],
    /// A cancelled Lock call can leave its key behind. The member deletes the key with the client's credential, which
    /// fails if the permission was revoked or the token has expired.
    LockCleanupGivesUp = "lock-cleanup-gives-up" [P19],
    /// Peer connections time out after one second, regardless of the election timeout and even while data is arriving.
    FixedPeerTimeouts = "slow-peers/a" [P22],
    /// Raft heartbeats queue behind large append messages on the same connection.
    HeartbeatsBehindAppends = "slow-peers/b" [P22],
    /// A compaction removes all old key versions at once while its log entry is applied, which blocks the event loop.
    CompactionInOneStep = "compaction-in-one-step" [P23],
    /// A new leader keeps the lease deadlines that it had as a follower, instead of giving every lease its grace.
    NewLeaderKeepsLeaseDeadlines = "new-leader-keeps-lease-deadlines" [P17],
    /// Defragmentation makes the applied index durable, but not the newest writes that this index covers. After a
    /// crash, the member therefore has a lower revision than before (etcd #14685).
    DefragmentStoresIndexOnly = "defragment-stores-index-only" [LIN P9 P11],
    /// Defragmentation switches to the new database file without copying the key versions that were written last.
    DefragmentMissesLastWrites = "defragment-misses-last-writes" [LIN P9 P11],
    /// The event loop waits while a defragmentation copies the database, so the member sends no heartbeats.
    DefragmentBlocksEventLoop = "defragment-blocks-event-loop" [P23],
    /// A member that restarts after a crash during a compaction ignores its stored revision. It uses the revision of
    /// the newest key version that the compaction keeps, which can be lower (etcd #17780).
    RevisionFromLiveVersions = "revision-from-live-versions" [P9 P10 P11],
    /// If a snapshot arrives before the previous one is installed, its data is written on top of the previous one's
    /// instead of replacing it (modelled on etcd #18055).
    SnapshotStagingKept = "snapshot-staging-kept" [P9],
    /// A member syncs auth changes to its store before it has synced their records to the audit log. A power cut can
    /// then lose those records for good, because the member does not apply the changes again after its restart.
    AuditSyncedAfterStore = "audit-log/a" [P24],
    /// A member that installs a snapshot skips log entries, but does not write the audit log record that reports this
    /// gap.
    AuditGapUnmarked = "audit-log/b" [P24],
    /// An auth change is written only to the audit log of the member that received the request, instead of to the audit
    /// log of every member.
    AuditOnlyOwnChanges = "audit-log/c" [P24],
    /// The audit record of an auth change is written to the audit log ahead of older records that are still queued.
    AuditChangesReordered = "audit-log/d" [P24],
    /// The audit log records a rejected auth change as if it had been applied.
    AuditRecordsRejectedChange = "audit-log/e" [P24],
    /// `--force-new-cluster` writes no audit records for the auth changes that it applies from the log.
    AuditSkipsForcedRecovery = "audit-log/f" [P24],
    /// A call whose client gives up before it is authorised gets no audit record.
    AuditSkipsCancelledCall = "audit-log/g" [P24],
    /// A stream that ends because of its JWT gets no second audit record.
    AuditSkipsStreamEnd = "audit-log/h" [P24],
    /// A v2 watch that loses its permission gets no second audit record.
    AuditSkipsV2WatchEnd = "audit-log/i" [P24],
    /// Audit records omit the options of a request, such as the revision of a compaction.
    AuditOmitsRequestOptions = "audit-log/j" [P24 P34],
    /// The audit record of a denied call names its first key as missing, even if the user lacks only a later one.
    AuditNamesWrongPermission = "audit-log/k" [P24],
    /// The `change` record of a change of a user names the caller as the changed user.
    AuditNamesCallerAsTarget = "audit-log/l" [P24],
    /// The `change` record of an auth change through the v2 API has no caller.
    AuditOmitsV2Caller = "audit-log/m" [P24],
    /// `--force-new-cluster` discards the log entries after the stored commit index. That index can be out of date
    /// after a crash, so entries that the member had already applied are lost.
    RecoveryDropsLogTail = "recovery-drops-log-tail" [P25],
    /// `--force-new-cluster` keeps all auth tokens instead of revoking them. If this member missed the revocation of a
    /// token, that token becomes valid again.
    RecoveryKeepsTokensA = "recovery-keeps-tokens/a" [P25],
    /// `--force-new-cluster` raises the auth revision by only one. The new cluster then reuses auth revisions of the
    /// former cluster, so JWTs from the former cluster become valid.
    RecoveryKeepsTokensB = "recovery-keeps-tokens/b" [P25],
    /// A member sends no heartbeats while it applies a large deletion or lease revocation.
    DeletionStopsHeartbeats = "deletion-stops-heartbeats" [P23],
    /// A deleted maintenance role stays marked as active.
    MaintenanceRoleF = "maintenance-role/f" [P10],
    /// A backup continues after its user has lost the permission.
    RunningBackupA = "running-backup/a" [P16],
    /// A backup fails when its token expires or is evicted.
    RunningBackupB = "running-backup/b" [P16],
    /// A backup continues if its member applies a revocation and a new grant in one batch.
    RunningBackupC = "running-backup/c" [P13 P16],
    /// A backup lacks the revision of the last compaction.
    BackupContentsA = "backup-contents/a" [P26],
    /// The checksum of a backup is not verified.
    BackupContentsB = "backup-contents/b" [P26],
    /// A member logs simple tokens at the debug level.
    TokenInLog = "token-in-log" [P27],
    /// Watches stay registered after their stream has closed.
    WatchOutlivesStream = "watch-outlives-stream" [P27],
    /// A deletion without a key passes validation.
    EmptyKeyDeleted = "empty-key-deleted" [P28],
    /// A put with a lease fails validation if it keeps the key's value.
    ValidPutRejected = "valid-put-rejected" [P28],
    /// The leader expires a lease although its renewal is waiting at a member that applies a large deletion.
    DeletionExpiresLeases = "deletion-expires-leases" [P21],
    /// The last step of a defragmentation copies all changed rows on the event loop and without heartbeats, even after
    /// a large deletion.
    DefragmentUnboundedLastStep = "defragment-unbounded-last-step" [P23],
    /// The mirror takes the revision in the response that confirms its watch as copied, although the events up to that
    /// revision are still to come.
    MirrorFalseZero = "mirror-false-zero" [P30],
    /// After a compaction of the source, the mirror makes the destination equal to the source again, as in its first
    /// comparison.
    MirrorRevertsMovedClients = "mirror-reverts-moved-clients" [P31],
    /// The mirror copies the deletions that the expiry of a lease causes in the source, although a client renews that
    /// lease in the destination.
    MirrorCopiesLeaseExpiry = "mirror-copies-lease-expiry" [P31],
    /// The mirror creates a key without looking for its deletion by a client in the destination.
    MirrorMissesDeletion = "mirror-misses-deletion" [P31],
    /// Once the mirror has granted an expired lease again, it mistakes the expiry of its other keys for deletions by a
    /// client.
    MirrorForgetsExpiry = "mirror-forgets-expiry" [P30],
    /// After an interrupted update, the mirror treats the keys that this update has created as new.
    MirrorForgetsProgressA = "mirror-forgets-progress/a" [P31],
    /// After an interrupted update, the mirror treats every absent key with a lease as expired.
    MirrorForgetsProgressB = "mirror-forgets-progress/b" [P31],
    /// The mirror copies both changes of a key that one transaction has written and then deleted.
    MirrorCopiesReplacedChange = "mirror-copies-replaced-change" [P30],
    /// The mirror counts the leases that are left to expire as lag, so steadily expiring keys keep it above zero.
    MirrorNeverReadyA = "mirror-never-ready/a" [P36],
    /// Only a renewal makes the mirror copy an expired key again, although its owner takes a new lease for each put.
    MirrorNeverReadyB = "mirror-never-ready/b" [P36],
    /// The mirror grants one lease at a time, and falls behind clients that take many.
    MirrorNeverReadyC = "mirror-never-ready/c" [P36],
    /// The mirror copies every value of a key, even if the key changes faster than that.
    MirrorNeverReadyD = "mirror-never-ready/d" [P36],
    /// The mirror attaches a key to a lease that is about to expire in the destination, without renewing it first.
    MirrorNeverReadyE = "mirror-never-ready/e" [P36],
    /// The mirror forgets the renewals in the source that it sees during a long step, so expired keys do not return.
    MirrorNeverReadyF = "mirror-never-ready/f" [P36],
    /// The mirror reads all values again whenever a compaction has interrupted its comparison.
    MirrorNeverReadyG = "mirror-never-ready/g" [P36],
    /// Once the mirror skips values, it goes on for as long as it finds any to skip.
    MirrorKeepsSkipping = "mirror-keeps-skipping" [P36],
    /// A write without credentials becomes a log entry, and is denied only there.
    AnonymousWritesProposed = "anonymous-writes-proposed" [P32],
    /// A keep-alive stream queues all its renewals at once, before its client is identified.
    RenewalsUnlimited = "renewals-unlimited" [P32],
    /// Each lagging watch scans all missed changes, and does not yield.
    WatchScanBlocks = "watch-scan-blocks" [P32],
    /// Only each single watch has a limit on its queued events.
    WatchQueuesUnlimited = "watch-queues-unlimited" [P32],
    /// A RangeStream keeps its read transaction while its client does not read.
    UnreadStreamPinsStoreA = "unread-stream-pins-store/a" [P32],
    /// A backup has no idle timeout.
    UnreadStreamPinsStoreB = "unread-stream-pins-store/b" [P32],
    /// One client can use up a limit of the member.
    LimitsNotShared = "limits-not-shared" [P32],
    /// The logins of one connection can fill the queue of password checks.
    LoginsShareOneQueue = "logins-share-one-queue" [P32],
    /// All large writes of one user enter the log at once, ahead of the writes of others.
    LargeWritesShareOneQueue = "large-writes-share-one-queue" [P32],
    /// A write beyond its user's limit is rejected instead of waiting for its turn.
    LoneUserRejectedA = "lone-user-rejected/a" [P35],
    /// Only 64 password checks may wait for each worker, however short they are.
    LoneUserRejectedB = "lone-user-rejected/b" [P35],
    /// A transaction reserves twice the memory that it needs.
    LoneUserRejectedC = "lone-user-rejected/c" [P35],
    /// A user without a competitor gets only half of the memory for requests.
    LoneUserRejectedD = "lone-user-rejected/d" [P35],
    /// A large event counts towards the limit of a stream once for each watch, so a compaction cancels prompt readers.
    LoneUserRejectedE = "lone-user-rejected/e" [P35],
    /// A thousand open streams block all other calls of their connection.
    LoneUserRejectedF = "lone-user-rejected/f" [P35],
    /// The limit on a stream's queued events applies although no other stream needs the memory.
    LoneUserRejectedG = "lone-user-rejected/g" [P35],
    /// A burst of renewals, each in a frame of its own, closes their connection.
    LoneUserRejectedH = "lone-user-rejected/h" [P35],
    /// Enabling auth cancels an anonymous watch, which a client with a password then does not resume.
    AuthEnableCancelsWatch = "auth-enable-cancels-watch" [P35],
    /// A password change cancels the user's watches, which a client that can log in again then does not resume.
    InvalidTokenCancelsWatch = "invalid-token-cancels-watch" [P13],
    /// Concurrent grants are each checked without the others, and take a role far beyond its limit.
    ConcurrentGrantsUnlimited = "concurrent-grants-unlimited" [P34],
    /// A full token table rejects the logins of root.
    RootLockedOut = "root-locked-out" [P1],
    /// A waiting Lock or Campaign call does not watch the key ahead of its own, and misses its turn.
    LockMissesItsTurn = "lock-misses-its-turn" [P19 P34],
    /// The digest does not cover the lease of a key.
    DigestOmitsLease = "digest-omits-lease" [P9],
    /// A user stays in the index of open watches after its last watch has closed.
    LeakA = "resource-leak/a" [P33],
    /// The task that sends a backup never ends.
    LeakB = "resource-leak/b" [P33],
    /// A client stays in the table of a shared limit after it has released its share.
    LeakC = "resource-leak/c" [P33],
    /// The leader sends an empty append message to every follower at every tick.
    WastedWorkA = "wasted-work/a" [P33],
    /// A member syncs its journal for every batch of raft's work, even for a heartbeat.
    WastedWorkB = "wasted-work/b" [P33],
    /// Each of the writes that reach the quota together proposes an alarm of its own.
    RepeatedAlarm = "repeated-alarm" [P33],
    /// A lease checkpoint overwrites a renewal that precedes it in the log. After a restart, the lease expires early.
    LeaseCheckpointA = "lease-checkpoint/a" [P34],
    /// A restarted member ignores the lease checkpoints that it replays from its log, and so extends the leases.
    LeaseCheckpointB = "lease-checkpoint/b" [P34],
    /// A member that catches up by the log ignores the checkpoints of the renewals that it has missed.
    LeaseCheckpointC = "lease-checkpoint/c" [P34],
    /// A restarted member reports a lease's remaining time without asking its peers, and so overstates it.
    LateLeaseDeadlineReported = "late-lease-deadline-reported" [P34],
    /// A start writes to the store and the journal before the commit counter refuses them.
    RefusedStartWrites = "refused-start-writes" [P34],
    /// The leader waits for ever for a snapshot transfer that it has aborted because the receiver's URLs changed.
    SnapshotTransferForgotten = "snapshot-transfer-forgotten" [P34],
    /// A progress request that waits for a watch's start revision is answered only when the stream has something else
    /// to do.
    ProgressRequestForgotten = "progress-request-forgotten" [P34],
    /// A member keeps running after a read has found a damaged value.
    DamagedValueIgnored = "damaged-value-ignored" [P34],
    /// Blocks of the blob file that are freed behind the search for gaps count as too small, so the file keeps growing.
    FreedBlocksNotReused = "freed-blocks-not-reused" [P34],
    /// The response to a v2 refresh shows the key's value to a client that may not read it.
    V2RefreshRevealsValue = "v2-refresh-reveals-value" [P34],
    /// With `--v2-auth=receiver`, a read of a directory returns a plain key that was created after the permission check.
    V2ReadRevealsPlainKey = "v2-read-reveals-plain-key" [P34],
    /// A learner that was down or cut off when it was removed never learns of its removal, and keeps serving reads.
    RemovedLearnerKeepsRunning = "removed-learner-keeps-running" [P17],
    /// A member installs a snapshot whose key history has a gap, and then cannot start again.
    UncheckedHistoryA = "unchecked-history/a" [P34],
    /// A legacy backup whose key history has a gap is restored, and the member then cannot start.
    UncheckedHistoryB = "unchecked-history/b" [P34],
    /// A key version counts less towards the quota while it is in the write buffer.
    BufferedSizeTooLow = "buffered-size-too-low" [P34],
    /// Members that were restored from backups with different values have the same digest.
    RestoredDigestLacksValues = "restored-digest-lacks-values" [P34 P26],
    /// The response to an auth change has no header.
    AuthResponseLacksHeader = "auth-response-lacks-header" [P1],
    /// A read that finds no key is never answered.
    UnansweredReadA = "unanswered-read/a" [P22],
    /// A read that finds no key fails with `no leader`.
    UnansweredReadB = "unanswered-read/b" [P22],
    /// A Defragment call is never answered.
    UnansweredMaintenanceA = "unanswered-maintenance/a" [P22],
    /// A Snapshot call is never answered.
    UnansweredMaintenanceB = "unanswered-maintenance/b" [P22],
    /// An error that should have the gRPC code `NotFound` has `InvalidArgument`.
    WrongErrorCode = "wrong-error-code" [P1],
    /// A lease is granted for one second more than requested.
    LeaseTimingA = "lease-timing/a" [P17],
    /// LeaseTimeToLive reports the full TTL as the remaining time.
    LeaseTimingB = "lease-timing/b" [P17],
    /// The leader expires leases one second late.
    LeaseTimingC = "lease-timing/c" [P17],
    /// LeaseTimeToLive reports that a lease exists and has no time left, if the lease is revoked during the call.
    LeaseTimeRacesRevoke = "lease-time-races-revoke" [P17],
    /// A watch event does not name the lease of its key.
    WatchEventLacksLease = "watch-event-lacks-lease" [P11],
    /// The header of a login's response has a revision that does not exist yet.
    LoginRevisionAhead = "login-revision-ahead" [P1],
    /// An observer of an election hears of no leader after the first.
    ObserverStalls = "observer-stalls" [P19],
    /// A member ignores requests for a progress notification.
    ProgressRequestIgnored = "progress-request-ignored" [P11],
    /// A lagging member raises the NOSPACE alarm for the put of a user who has lost the permission.
    StaleAlarmA = "stale-alarm/a" [P2],
    /// The leader appends a NOSPACE alarm although the user whose put caused it has lost the permission meanwhile.
    StaleAlarmB = "stale-alarm/b" [P2],
    /// Two restores of one backup get the same auth revisions, and so accept each other's JWTs.
    RestoreReusesRevisions = "restore-reuses-revisions" [P34],
    /// A restored cluster serves calls before its first command has raised the auth revision.
    RestoreServesEarly = "restore-serves-early" [P34],
    /// The leader appends the proposals of a member that has been removed.
    RemovedMemberProposes = "removed-member-proposes" [P38],
    /// After auth is enabled, the client of a quiet watch resumes it with an event from before its creation.
    WatchResumesTooEarly = "watch-resumes-too-early" [P11],
    /// `--max-staleness` does not apply while auth is off at the member, which may have missed that it was enabled.
    MaxStalenessA = "max-staleness/a" [P37],
    /// `--max-staleness` counts from the end of the last barrier instead of its start.
    MaxStalenessB = "max-staleness/b" [P37],
    /// `--max-staleness` does not apply to the v2 API.
    MaxStalenessC = "max-staleness/c" [P37],
    /// `--max-staleness` does not count the time for which the machine was suspended.
    SuspendNotCounted = "suspend-not-counted" [P34],
}

impl Bug {
    /// Returns the planted bugs that `name` selects. A full name such as `token-lifetime/a` selects one variant of a
    /// bug. A name without the letter, such as `token-lifetime`, selects all variants. An unknown name selects nothing.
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

/// Whether any planted bug is active, which is never the case in a real build.
#[cfg(not(simulated))]
pub(crate) const fn any_planted() -> bool {
    false
}

#[cfg(simulated)]
pub use simulated::plant;
#[cfg(simulated)]
pub(crate) use simulated::{any_planted, planted};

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

    pub(crate) fn any_planted() -> bool {
        PLANTED.get().is_some()
    }

    /// Sets the active planted bug for the simulation on this thread. `None` switches all bugs off.
    pub fn plant(bug: Option<Bug>) {
        PLANTED.set(bug);
    }
}
