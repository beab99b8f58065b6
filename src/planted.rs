//! Planted bugs: known bugs that the simulator can switch on. Each one skips or reorders one step of the server. Only
//! simulation builds contain them. In a real build [`planted`] is a constant `false`, so the optimiser removes their
//! code.
//!
//! The active bug is thread-local, because each simulation runs on one thread. Bug names must stay stable: they appear
//! on the command line (`--bug authn-changepw-toctou/a`), in reports and in stored plans.
//!
//! The file is long because it is the one list of all planted bugs.

/// A planted bug: a known bug that the simulator can switch on in the server, to test that the history checker detects
/// it.
///
/// The comment on each variant describes the faulty behaviour. It also names the properties whose violation reveals the
/// bug. A property is a rule that the checker tests, such as P6; `scenarios/README.md` lists them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Bug {
    /// Variant a of the planted bug `authn-changepw-toctou`: A login issues a token even if the password was changed
    /// after the login verified it. The state machine skips the check of the user's count of credential changes.
    /// Detected by property P6 (token invalidation).
    AuthnChangepwToctouA,
    /// Variant b of the planted bug `authn-changepw-toctou`: A login verifies the password against the member's
    /// possibly stale state, without first waiting for a ReadIndex. It can therefore reject a correct password.
    /// Detected by property P5 (login).
    AuthnChangepwToctouB,
    /// Variant c of the planted bug `authn-changepw-toctou`: A login misses a password change that happens while it
    /// verifies the password. It reads the user's count of credential changes after the verification instead of before.
    /// Detected by property P6 (token invalidation).
    AuthnChangepwToctouC,
    /// Before a lagging member looks up a token, it must wait until it has applied the login that issued the token.
    /// With this bug, it waits only for the preceding log entry, and rejects the token (etcd #18437). Detected by
    /// property P7 (valid tokens).
    TokenActivationLag,
    /// Variant a of the planted bug `credential-change-keeps-tokens`: A password change does not revoke the user's
    /// tokens. Detected by property P6 (token invalidation).
    CredentialChangeKeepsTokensA,
    /// Variant b of the planted bug `credential-change-keeps-tokens`: Deleting a user does not revoke the user's
    /// tokens. If a new user with the same name is created, the old tokens are valid for that user. Detected by
    /// property P6 (token invalidation).
    CredentialChangeKeepsTokensB,
    /// Variant a of the planted bug `disable-keeps-tokens`: Disabling auth does not revoke tokens, so they are valid
    /// again once auth is re-enabled. Detected by property P6 (token invalidation).
    DisableKeepsTokensA,
    /// Variant b of the planted bug `disable-keeps-tokens`: A login issues a token while auth is disabled. Detected by
    /// property P5 (login).
    DisableKeepsTokensB,
    /// A member forgets all simple tokens when it restarts. Detected by properties P7 (valid tokens) and P9 (member
    /// agreement).
    TokenTableVolatile,
    /// Variant a of the planted bug `stale-member-check`: The member that receives a write authorises it against its
    /// local state, and the permission is not checked again when the log entry is applied. Detected by properties P2
    /// (revocation) and P1 (decision in log order).
    StaleMemberCheckA,
    /// Variant b of the planted bug `stale-member-check`: A follower does not notice that auth has been enabled,
    /// because it keeps using the setting that it read at startup. Detected by properties P2 (revocation) and P1
    /// (decision in log order).
    StaleMemberCheckB,
    /// Variant c of the planted bug `stale-member-check`: A linearizable read is authorised against the member's local
    /// state before the ReadIndex wait instead of after it. Detected by properties P2 (revocation) and P3 (granted
    /// access).
    StaleMemberCheckC,
    /// Variant a of the planted bug `check-at-api-layer`: A write is authorised against up-to-date state before it is
    /// proposed, but not again when its log entry is applied. Detected by properties P1 (decision in log order) and P2
    /// (revocation).
    CheckAtApiLayerA,
    /// Variant b of the planted bug `check-at-api-layer`: An admin call is authorised against up-to-date state before
    /// it is proposed, but not again when its log entry is applied. Detected by properties P1 (decision in log order)
    /// and P2 (revocation).
    CheckAtApiLayerB,
    /// Variant a of the planted bug `auth-revision-ignored`: The state machine trusts the user name in a log entry and
    /// does not check that the caller's credential is still valid. Detected by property P6 (token invalidation).
    AuthRevisionIgnoredA,
    /// Variant b of the planted bug `auth-revision-ignored`: A key-value call is executed even if its JWT contains an
    /// outdated auth revision. Detected by property P1 (decision in log order).
    AuthRevisionIgnoredB,
    /// An expired JWT is still accepted, as it would be by a token cache that never checks the clock (nomad #14922).
    /// Detected by property P17 (liveness and expiry).
    ClaimExpiryIgnored,
    /// A lagging member that has not yet seen auth being enabled ignores a caller's JWT. The call is later authorised
    /// as anonymous, although auth is enabled by then. Detected by property P8 (caller identity).
    ClaimIgnoredWhileOff,
    /// Variant a of the planted bug `key-rotation`: A member that reloads its JWT keys adds the new ones but keeps the
    /// removed ones. Detected by properties P6 (token invalidation) and P13 (watch permissions).
    KeyRotationA,
    /// Variant b of the planted bug `key-rotation`: A member trusts only the first key of a file with several JWT keys.
    /// Detected by property P7 (valid tokens).
    KeyRotationB,
    /// Variant c of the planted bug `key-rotation`: A member that reloads its JWT keys goes on signing with its earlier
    /// private key. Detected by property P7 (valid tokens).
    KeyRotationC,
    /// Variant d of the planted bug `key-rotation`: A member that reads a half-written key file stops trusting its JWT
    /// keys. Detected by property P7 (valid tokens).
    KeyRotationD,
    /// Variant e of the planted bug `key-rotation`: A watch that was opened with a JWT stays open although the JWT's
    /// signing key is no longer trusted. Detected by property P13 (watch permissions).
    KeyRotationE,
    /// Variant a of the planted bug `provider-token`: A token that an identity provider issued for another audience is
    /// accepted. Detected by property P6 (token invalidation).
    ProviderTokenA,
    /// Variant b of the planted bug `provider-token`: A member accepts a token from an external identity provider even
    /// if the token names the user `root`. Such a token must be rejected. Detected by property P6 (token invalidation).
    ProviderTokenB,
    /// Variant c of the planted bug `provider-token`: A token from an identity provider still authenticates after its
    /// user was deleted. Detected by properties P6 (token invalidation) and P1 (decision in log order).
    ProviderTokenC,
    /// Variant d of the planted bug `provider-token`: Watch and Observe streams continue after the identity provider's
    /// token has expired. Detected by property P29 (expiry of providers' tokens).
    ProviderTokenD,
    /// Variant e of the planted bug `provider-token`: A Lock or Campaign call keeps waiting, and can succeed, after the
    /// identity provider's token has expired. Detected by property P29 (expiry of providers' tokens).
    ProviderTokenE,
    /// A key-value request is rejected if an auth change is applied after the request's token was checked but before
    /// the request is applied. As in etcd, this happens even if the change concerns another user. Detected by property
    /// P18 (unrelated auth changes).
    StaleStampRefused,
    /// Variant a of the planted bug `serializable-no-recheck`: A serializable range request is authorised against one
    /// version of the state, but reads its data from a later version. Detected by property P4 (serializable reads).
    SerializableNoRecheckA,
    /// Variant b of the planted bug `serializable-no-recheck`: A serializable read-only transaction is authorised
    /// against one version of the state, but reads its data from a later version. Detected by property P4 (serializable
    /// reads).
    SerializableNoRecheckB,
    /// Deleting a role leaves its permissions in the permission cache of the users who had the role. Detected by
    /// properties P1 (decision in log order) and P2 (revocation).
    RoleDeleteKeepsCache,
    /// Deleting a role leaves it granted to its users, so they also hold any later role with the same name. Detected by
    /// property P15 (name reuse).
    RoleDeleteKeepsMembership,
    /// Variant a of the planted bug `nested-txn-unchecked`: The permissions of a nested transaction are not checked.
    /// Detected by properties P12 (confidentiality) and P1 (decision in log order).
    NestedTxnUncheckedA,
    /// Variant b of the planted bug `nested-txn-unchecked`: Only the success branch of a nested transaction is checked
    /// for permissions. Detected by properties P12 (confidentiality) and P1 (decision in log order).
    NestedTxnUncheckedB,
    /// Variant c of the planted bug `nested-txn-unchecked`: The permission check skips the compare conditions of a
    /// nested transaction. Detected by property P12 (confidentiality).
    NestedTxnUncheckedC,
    /// Variant a of the planted bug `range-merge-edges`: A permission for a key range also grants access to the range's
    /// exclusive end key. Detected by property P14 (key ranges).
    RangeMergeEdgesA,
    /// Variant b of the planted bug `range-merge-edges`: A request for a key range is allowed if both ends of the range
    /// are permitted, even if keys in between are not. Detected by property P14 (key ranges).
    RangeMergeEdgesB,
    /// Variant c of the planted bug `range-merge-edges`: A permission for a single key is ignored if the key lies
    /// inside a key range that is already granted, or directly next to such a range. Detected by property P14 (key
    /// ranges).
    RangeMergeEdgesC,
    /// Variant d of the planted bug `range-merge-edges`: A permission for an open-ended key range grants nothing.
    /// Detected by property P14 (key ranges).
    RangeMergeEdgesD,
    /// While auth is enabled, the user `root` can be deleted or lose its role. Detected by property P16
    /// (administration).
    RootUnprotected,
    /// Variant a of the planted bug `token-lifetime`: The leader proposes the expiry of an idle token. With this bug,
    /// the token is removed even if a member has reported a new use since the proposal. Detected by property P7 (valid
    /// tokens).
    TokenLifetimeA,
    /// Variant b of the planted bug `token-lifetime`: Idle auth tokens never expire, because the leader never proposes
    /// their expiry. Detected by property P17 (liveness and expiry).
    TokenLifetimeB,
    /// Variant c of the planted bug `token-lifetime`: A login that exceeds the user's token limit evicts the user's
    /// most recently used token instead of the least recently used one. Detected by properties P6 (token invalidation)
    /// and P7 (valid tokens).
    TokenLifetimeC,
    /// A member sends responses before the data that they acknowledge is durable. Detected after a power cut by
    /// property P11 (durability and delivery). If another log entry has taken the place of a lost one, P9 (member
    /// agreement) detects it.
    CommitSkipsSync,
    /// A new leader replaces a member's conflicting log entries with a smaller number of entries. The stale entries
    /// beyond the new end of the log are not deleted from the store. Detected by property P11 (durability and delivery)
    /// after a restart.
    ConflictingTailKept,
    /// When a member stores auth changes, it does not store the new applied index with them. After a crash, it
    /// therefore applies those changes a second time. Detected by property P9 (member agreement).
    AuthIndexNotAtomic,
    /// Variant a of the planted bug `perm-cache-stale-after-snapshot`: Installing a snapshot keeps the permission cache
    /// of the previous state. Detected by property P10 (derived data).
    PermCacheStaleAfterSnapshotA,
    /// Variant b of the planted bug `perm-cache-stale-after-snapshot`: Installing a snapshot leaves the permission
    /// cache empty, so the member denies every user except admins. Detected by property P10 (derived data).
    PermCacheStaleAfterSnapshotB,
    /// At startup, a member does not load the stored flag that says whether auth is enabled. It assumes that auth is
    /// disabled, unless replaying the log happens to enable it. Detected by properties P10 (derived data), P2
    /// (revocation) and P9 (member agreement).
    EnabledFlagLostOnBoot,
    /// Every restart increments the stored auth revision. Detected by property P9 (member agreement).
    AuthRevBumpOnBoot,
    /// A starting member leaves its permission cache empty, so it denies every user except admins. Detected by property
    /// P10 (derived data).
    PermCacheEmptyAfterBoot,
    /// A member does not store its applied index after a batch of log entries that were all rejected. It can later
    /// truncate its raft log past the applied index that it has stored. Detected by property P11 (durability and
    /// delivery).
    DeniedEntrySkipsIndex,
    /// LeaseTimeToLive returns the keys attached to a lease even if the caller may not read them. Detected by property
    /// P12 (confidentiality).
    LeaseKeysLeak,
    /// Variant a of the planted bug `prev-kv-unguarded`: A put that attaches a lease returns the key's previous value
    /// even if the caller has no read permission. Detected by property P12 (confidentiality).
    PrevKvUnguardedA,
    /// Variant b of the planted bug `prev-kv-unguarded`: For a range deletion with `prev_kv`, only the read permission
    /// for the first key of the range is checked. Detected by property P14 (key ranges).
    PrevKvUnguardedB,
    /// Members disagree about a lease expiry. The member that proposed it applies it as an internal operation, while
    /// the other members reject it as a request from an anonymous caller. Detected by property P9 (member agreement).
    InternalOpIdentityMixed,
    /// A watch stays open after an auth change has removed its caller's permission. Detected by property P13 (watch
    /// permissions).
    WatchSurvivesRevocation,
    /// For a watch on a key range without an end, only the permission for the first key is checked. Detected by
    /// property P14 (key ranges). If the permission was revoked, P13 (watch permissions) also detects it.
    WatchRangeRewritten,
    /// Variant a of the planted bug `shared-identity-slot`: A member stores the caller's identity in one variable that
    /// all calls share. A serializable read is therefore authorised with the identity of whichever caller arrived last.
    /// Detected by property P4 (serializable reads).
    SharedIdentitySlotA,
    /// Variant b of the planted bug `shared-identity-slot`: A member stores the caller's identity in one variable that
    /// all calls share, and never clears the variable. An anonymous write therefore runs as the user who made the
    /// previous write. Detected by property P8 (caller identity).
    SharedIdentitySlotB,
    /// A read authenticates its caller in a loop until the caller's auth revision has caught up with the member's. An
    /// anonymous caller always has auth revision 0, so the loop never ends. Detected by property P17 (liveness and
    /// expiry).
    OldRevisionRetrySpin,
    /// The write-ahead log (journal) is written but not synced. Detected by property P11 (durability and delivery)
    /// after a power cut.
    JournalUnsynced,
    /// Large values are stored in a separate file, to which the write-ahead log refers. With this bug, that file is
    /// written but not synced. Detected by property P11 (durability and delivery) after a power cut.
    BlobsUnsynced,
    /// Replay of the write-ahead log discards the last record as if it were torn. Detected by property P11 (durability
    /// and delivery) after a restart.
    JournalReplayMissesLast,
    /// Replay of the write-ahead log does not verify the checksums of records. Detected by property P9 (member
    /// agreement) or P11 (durability and delivery) after a power cut.
    JournalTornTailKept,
    /// A membership change is applied to raft's configuration although the state machine has rejected it. Detected by
    /// property P10 (derived data).
    RefusedChangeReachesRaft,
    /// Variant a of the planted bug `maintenance-unguarded`: Any caller may make the admin calls that have no log
    /// entry: MoveLeader, Defragment and Downgrade. etcd had this bug before 3.5.28 (CVE-2026-33413). Detected by
    /// property P16 (administration). If the caller is anonymous, P2 (revocation) also detects it.
    MaintenanceUnguardedA,
    /// Variant b of the planted bug `maintenance-unguarded`: The state machine lets any caller compact, raise or clear
    /// an alarm, and change the membership. etcd had this bug for compaction and alarms. Detected by property P16
    /// (administration). If the caller is anonymous, P2 (revocation) also detects it.
    MaintenanceUnguardedB,
    /// Variant c of the planted bug `maintenance-unguarded`: The role `root` is required even for calls that should be
    /// open to every authenticated user. etcd made this mistake when it first added permission checks to its
    /// maintenance calls (etcd #21549). Detected by property P16 (administration).
    MaintenanceUnguardedC,
    /// Variant a of the planted bug `maintenance-role`: Gatehouse has maintenance roles, such as `gatehouse:backup`,
    /// that each allow certain calls without `root`. With this bug, each role also allows the calls of the others.
    /// Detected by property P16 (administration).
    MaintenanceRoleA,
    /// Variant b of the planted bug `maintenance-role`: A Gatehouse role that should allow only maintenance calls, such
    /// as `gatehouse:backup`, also lets its holder manage users, roles and members. Detected by property P16
    /// (administration).
    MaintenanceRoleB,
    /// Variant c of the planted bug `maintenance-role`: Revoking a Gatehouse role that allows maintenance calls, such
    /// as `gatehouse:backup`, does not update the permission cache. Detected by properties P2 (revocation) and P10
    /// (derived data).
    MaintenanceRoleC,
    /// Variant d of the planted bug `maintenance-role`: A member authorises Defragment and MoveLeader against its local
    /// state, without waiting for a ReadIndex. It can therefore miss a revocation. The bug affects only callers with
    /// `gatehouse:maintain`, a Gatehouse role that allows these calls without `root`. Detected by property P2
    /// (revocation).
    MaintenanceRoleD,
    /// Variant e of the planted bug `maintenance-role`: Gatehouse's roles for maintenance calls, such as
    /// `gatehouse:backup`, stop working after a member restarts or installs a snapshot. Detected by properties P3
    /// (granted access), P9 (member agreement) and P10 (derived data).
    MaintenanceRoleE,
    /// Variant a of the planted bug `auto-compaction`: Automatic compaction compacts to the newest revision instead of
    /// the oldest one that must be kept. Detected by property P17 (liveness and expiry).
    AutoCompactionA,
    /// Variant b of the planted bug `auto-compaction`: Automatic compaction does not happen: the leader keeps revisions
    /// that are older than the configured retention. Detected by property P17 (liveness and expiry).
    AutoCompactionB,
    /// A member deadlocks when it applies many logins to catch up (etcd #7492). The login waits for space in a full
    /// queue. The token expiry timer, which empties that queue, waits for the login. Detected by property P17 (liveness
    /// and expiry).
    TokenKeeperLockCycle,
    /// A client that waits for a lock acquires it as soon as the key directly ahead of it in the lock's queue is
    /// deleted. This happens even if other keys are still ahead of it. Detected by property P19 (locks and elections).
    LockForWhoeverWakes,
    /// A client's key stays in the lock's queue after the client has stopped waiting for the lock. Detected by property
    /// P19 (locks and elections).
    LockKeyStays,
    /// In the Election service, a former winner can still call Proclaim after another candidate has won. Detected by
    /// property P19 (locks and elections).
    ElectedForEver,
    /// The member that receives a v2 API request checks the permission against its own, possibly stale state, as etcd
    /// does. Detected by property P20 (v2 API).
    V2DecidedByReceiver,
    /// A member with an empty data directory starts as a new member, without asking its peers whether it has run
    /// before. If it has lost its data, it then votes without the log entries that it once acknowledged. Detected by
    /// property P11 (durability and delivery).
    BlankVotesAtOnce,
    /// A new kind of log entry is proposed before all members have been upgraded. A member with the older version
    /// cannot decode the entry, and stops. Detected by property P11 (durability and delivery).
    NewerEntryTooEarly,
    /// A member sends its raft vote without first writing it to disk. The vote is stored only if new log entries happen
    /// to be written at the same time. Detected by property P11 (durability and delivery).
    VoteNotStored,
    /// A leader accepts a proposal that a follower forwarded in an earlier term. The follower resends its proposals
    /// when the term changes, so the proposal can be applied twice. Detected by property P11 (durability and delivery).
    ForwardedInAnyTerm,
    /// A leader serves linearizable reads without confirming its leadership through a ReadIndex. That shortcut is safe
    /// only in a single-member cluster. Detected by the linearizability check, property P2 (revocation) or P3 (granted
    /// access).
    LeaderReadsAlone,
    /// A client's write permission is checked when the client starts to wait for a lock, but not again afterwards.
    /// Detected by property P19 (locks and elections).
    LockOutlivesPermission,
    /// A compaction to revision R also removes the key versions that were overwritten at R + 1, which reads at R still
    /// need. Detected by the linearizability check or property P4 (serializable reads).
    CompactionTooFar,
    /// Variant a of the planted bug `request-options`: A put with `ignore_lease` detaches the key from its lease.
    /// Detected by the linearizability check, property P1 (decision in log order) or P4 (serializable reads).
    RequestOptionsA,
    /// Variant b of the planted bug `request-options`: For a transaction's compare condition on a key range, only the
    /// permission for the first key of the range is checked. Detected by property P12 (confidentiality) or P14 (key
    /// ranges).
    RequestOptionsB,
    /// Variant c of the planted bug `request-options`: A watch with `prev_kv` receives delete events without the
    /// previous key-value pair. Detected by property P11 (durability and delivery).
    RequestOptionsC,
    /// Variant d of the planted bug `request-options`: A watch progress notification reports the next revision instead
    /// of the current one. Detected by property P11 (durability and delivery).
    RequestOptionsD,
    /// Variant a of the planted bug `serves-while-starting`: A restarting member serves from its store before it has
    /// replayed its log. Detected by property P4 (serializable reads).
    ServesWhileStartingA,
    /// Variant b of the planted bug `serves-while-starting`: A member that starts without data answers requests from
    /// its empty state, before it has caught up with the cluster. Detected by property P4 (serializable reads).
    ServesWhileStartingB,
    /// A watch receives progress notifications with a revision below its start revision. Detected by property P11
    /// (durability and delivery).
    ProgressBelowStart,
    /// A member handles the renewals on a keep-alive stream one at a time: each renewal waits until the previous one is
    /// committed. Detected by property P21 (lease renewal).
    KeepAlivesOneAtATime,
    /// After a snapshot, a watch receives events from before its start revision (etcd #15271). Detected by property P11
    /// (durability and delivery).
    WatchGoesBack,
    /// A watch receives the second change of a transaction twice (etcd #17247). Detected by property P11 (durability
    /// and delivery).
    WatchEventDuplicated,
    /// If the event queue of a watch is full, the watch loses an event. A correct watch would read that event from the
    /// store later (etcd #17529). Detected by property P11 (durability and delivery).
    WatchEventStarved,
    /// A write transaction that reads at a compacted revision is not rejected (etcd #18667). Detected by property P1
    /// (decision in log order).
    CompactedReadInTxn,
    /// A watch stays open when its member installs a snapshot with auth changes. The snapshot can hide that the watch's
    /// permission was revoked and then granted again, which should end the watch. Detected by property P13 (watch
    /// permissions).
    WatchSurvivesSnapshot,
    /// A cancelled Lock call can leave its key behind. The member deletes the key with the client's credential, which
    /// fails if the permission was revoked or the token has expired. Detected by property P19 (locks and elections).
    LockCleanupGivesUp,
    /// Peer connections time out after one second, regardless of the election timeout and even while data is arriving.
    /// Detected by property P22 (progress when slow).
    FixedPeerTimeouts,
    /// Raft heartbeats queue behind large append messages on the same connection. Detected by property P22 (progress
    /// when slow).
    HeartbeatsBehindAppends,
    /// A compaction removes all old key versions at once while its log entry is applied, which blocks the event loop.
    /// Detected by property P23 (maintenance without elections).
    CompactionInOneStep,
    /// A new leader keeps the lease deadlines that it had as a follower, instead of giving every lease its full TTL.
    /// Detected by property P17 (liveness and expiry).
    NewLeaderKeepsLeaseDeadlines,
    /// Defragmentation makes the applied index durable, but not the newest writes that this index covers. After a
    /// crash, the member therefore has a lower revision than before (etcd #14685). Detected by the linearizability
    /// check, property P9 (member agreement) or P11 (durability and delivery).
    DefragmentStoresIndexOnly,
    /// Defragmentation switches to the new database file without copying the key versions that were written last.
    /// Detected by the linearizability check, property P9 (member agreement) or P11 (durability and delivery).
    DefragmentMissesLastWrites,
    /// The event loop waits while a defragmentation copies the database, so the member sends no heartbeats. Detected by
    /// property P23 (maintenance without elections).
    DefragmentBlocksEventLoop,
    /// A member that restarts after a crash during a compaction ignores its stored revision. It uses the revision of
    /// the newest key version that the compaction keeps, which can be lower (etcd #17780). Detected by property P9
    /// (member agreement), P10 (derived data) or P11 (durability and delivery).
    RevisionFromLiveVersions,
    /// If a snapshot arrives before the previous one is installed, its data is written on top of the previous one's
    /// instead of replacing it (modelled on etcd #18055). Detected by property P9 (member agreement).
    SnapshotStagingKept,
    /// A member syncs auth changes to its store before it has synced their records to the audit log. A power cut can
    /// then lose those records for good, because the member does not apply the changes again after its restart.
    /// Detected by property P24 (audit log).
    AuditSyncedAfterStore,
    /// A member that installs a snapshot skips log entries, but does not write the audit log record that reports this
    /// gap. Detected by property P24 (audit log).
    AuditGapUnmarked,
    /// An auth change is written only to the audit log of the member that received the request, instead of to the audit
    /// log of every member. Detected by property P24 (audit log).
    AuditOnlyOwnChanges,
    /// The audit record of an auth change is written to the audit log ahead of older records that are still queued.
    /// Detected by property P24 (audit log).
    AuditChangesReordered,
    /// The audit log records a rejected auth change as if it had been applied. Detected by property P24 (audit log).
    AuditRecordsRejectedChange,
    /// `--force-new-cluster` writes no audit records for the auth changes that it applies from the log. Detected by
    /// property P24 (audit log).
    AuditSkipsForcedRecovery,
    /// A call whose client gives up before it is authorised gets no audit record.
    /// Detected by property P24 (audit log).
    AuditSkipsCancelledCall,
    /// A stream that ends because of its JWT gets no second audit record.
    /// Detected by property P24 (audit log).
    AuditSkipsStreamEnd,
    /// A v2 watch that loses its permission gets no second audit record.
    /// Detected by property P24 (audit log).
    AuditSkipsV2WatchEnd,
    /// Audit records omit the options of a request, such as the revision of a compaction.
    /// Detected by property P24 (audit log).
    AuditOmitsRequestOptions,
    /// `--force-new-cluster` discards the log entries after the stored commit index. That index can be out of date
    /// after a crash, so entries that the member had already applied are lost. Detected by property P25 (forced
    /// recovery).
    RecoveryDropsLogTail,
    /// Variant a of the planted bug `recovery-keeps-tokens`: `--force-new-cluster` keeps all auth tokens instead of
    /// revoking them. If this member missed the revocation of a token, that token becomes valid again. Detected by
    /// property P25 (forced recovery).
    RecoveryKeepsTokensA,
    /// Variant b of the planted bug `recovery-keeps-tokens`: `--force-new-cluster` raises the auth revision by only
    /// one. The new cluster then reuses auth revisions of the former cluster, so JWTs from the former cluster become
    /// valid. Detected by property P25 (forced recovery).
    RecoveryKeepsTokensB,
    /// A member sends no heartbeats while it applies a large deletion or lease revocation. Detected by property P23
    /// (maintenance without elections).
    DeletionStopsHeartbeats,
    /// Variant f of the planted bug `maintenance-role`: a deleted maintenance role stays marked as active. Detected by
    /// property P10 (derived data).
    MaintenanceRoleF,
    /// Variant a of the planted bug `running-backup`: a backup continues after its user has lost the permission.
    /// Detected by property P16 (administration).
    RunningBackupA,
    /// Variant b of the planted bug `running-backup`: a backup fails when its token expires or is evicted. Detected by
    /// property P16 (administration).
    RunningBackupB,
    /// Variant a of the planted bug `backup-contents`: a backup lacks the revision of the last compaction. Detected by
    /// property P26 (backups).
    BackupContentsA,
    /// Variant b of the planted bug `backup-contents`: the checksum of a backup is not verified. Detected by property
    /// P26 (backups).
    BackupContentsB,
    /// A member logs simple tokens at the debug level. Detected by property P27 (metrics and log).
    TokenInLog,
    /// Watches stay registered after their stream has closed. Detected by property P27 (metrics and log).
    WatchOutlivesStream,
    /// A deletion without a key passes validation. Detected by property P28 (invalid requests).
    EmptyKeyDeleted,
    /// The leader expires a lease although its renewal is waiting at a member that applies a large deletion. Detected by
    /// property P21 (lease renewals).
    DeletionExpiresLeases,
    /// The last step of a defragmentation copies all changed rows on the event loop and without heartbeats, even after a
    /// large deletion. Detected by property P23 (maintenance without elections).
    DefragmentUnboundedLastStep,
    /// The mirror takes the revision in the response that confirms its watch as copied, although the events up to that
    /// revision are still to come. Detected by property P30 (mirror lag).
    MirrorFalseZero,
    /// After a compaction of the source, the mirror makes the destination equal to the source again, as in its first
    /// comparison. Detected by property P31 (writes in the mirror's destination).
    MirrorRevertsMovedClients,
    /// The mirror copies the deletions that the expiry of a lease causes in the source, although a client renews that
    /// lease in the destination. Detected by property P31 (writes in the mirror's destination).
    MirrorCopiesLeaseExpiry,
    /// A write without credentials becomes a log entry, and is denied only there. Detected by property P32.
    AnonymousWritesProposed,
    /// A keep-alive stream queues all its renewals at once, before its client is identified. Detected by property P32.
    RenewalsUnlimited,
    /// Each lagging watch scans all missed changes, and does not yield. Detected by property P32.
    WatchScanBlocks,
    /// Only each single watch has a limit on its queued events. Detected by property P32.
    WatchQueuesUnlimited,
    /// A RangeStream keeps its read transaction while its client does not read. Detected by property P32.
    UnreadStreamPinsStoreA,
    /// A backup has no idle timeout. Detected by property P32.
    UnreadStreamPinsStoreB,
    /// One client can use up a limit of the member. Detected by property P32.
    LimitsNotShared,
    /// The logins of one connection can fill the queue of password checks. Detected by property P32.
    LoginsShareOneQueue,
    /// All large writes of one user enter the log at once, ahead of the writes of others. Detected by property P32.
    LargeWritesShareOneQueue,
    /// A full token table rejects the logins of root. Detected by property P1.
    RootLockedOut,
}

impl Bug {
    /// All planted bugs, in the order in which `gatehouse-sim bugs` lists them.
    pub const ALL: [Bug; 149] = [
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
        Bug::KeyRotationA,
        Bug::KeyRotationB,
        Bug::KeyRotationC,
        Bug::KeyRotationD,
        Bug::KeyRotationE,
        Bug::ProviderTokenA,
        Bug::ProviderTokenB,
        Bug::ProviderTokenC,
        Bug::ProviderTokenD,
        Bug::ProviderTokenE,
        Bug::MaintenanceUnguardedA,
        Bug::MaintenanceUnguardedB,
        Bug::MaintenanceUnguardedC,
        Bug::MaintenanceRoleA,
        Bug::MaintenanceRoleB,
        Bug::MaintenanceRoleC,
        Bug::MaintenanceRoleD,
        Bug::MaintenanceRoleE,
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
        Bug::NewLeaderKeepsLeaseDeadlines,
        Bug::DefragmentStoresIndexOnly,
        Bug::DefragmentMissesLastWrites,
        Bug::DefragmentBlocksEventLoop,
        Bug::RevisionFromLiveVersions,
        Bug::SnapshotStagingKept,
        Bug::AuditSyncedAfterStore,
        Bug::AuditGapUnmarked,
        Bug::AuditOnlyOwnChanges,
        Bug::AuditChangesReordered,
        Bug::AuditRecordsRejectedChange,
        Bug::AuditSkipsForcedRecovery,
        Bug::AuditSkipsCancelledCall,
        Bug::AuditSkipsStreamEnd,
        Bug::AuditSkipsV2WatchEnd,
        Bug::AuditOmitsRequestOptions,
        Bug::RecoveryDropsLogTail,
        Bug::RecoveryKeepsTokensA,
        Bug::RecoveryKeepsTokensB,
        Bug::DeletionStopsHeartbeats,
        Bug::MaintenanceRoleF,
        Bug::RunningBackupA,
        Bug::RunningBackupB,
        Bug::BackupContentsA,
        Bug::BackupContentsB,
        Bug::TokenInLog,
        Bug::WatchOutlivesStream,
        Bug::EmptyKeyDeleted,
        Bug::DeletionExpiresLeases,
        Bug::DefragmentUnboundedLastStep,
        Bug::MirrorFalseZero,
        Bug::MirrorRevertsMovedClients,
        Bug::MirrorCopiesLeaseExpiry,
        Bug::AnonymousWritesProposed,
        Bug::RenewalsUnlimited,
        Bug::WatchScanBlocks,
        Bug::WatchQueuesUnlimited,
        Bug::UnreadStreamPinsStoreA,
        Bug::UnreadStreamPinsStoreB,
        Bug::LimitsNotShared,
        Bug::LoginsShareOneQueue,
        Bug::LargeWritesShareOneQueue,
        Bug::RootLockedOut,
    ];

    /// Returns the bug's name, as used on the command line and in reports. An example is `root-unprotected`. If a bug
    /// has several variants, the name ends with a slash and a letter, as in `token-lifetime/a`.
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
            Bug::KeyRotationA => "key-rotation/a",
            Bug::KeyRotationB => "key-rotation/b",
            Bug::KeyRotationC => "key-rotation/c",
            Bug::KeyRotationD => "key-rotation/d",
            Bug::KeyRotationE => "key-rotation/e",
            Bug::ProviderTokenA => "provider-token/a",
            Bug::ProviderTokenB => "provider-token/b",
            Bug::ProviderTokenC => "provider-token/c",
            Bug::ProviderTokenD => "provider-token/d",
            Bug::ProviderTokenE => "provider-token/e",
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
            Bug::MaintenanceRoleA => "maintenance-role/a",
            Bug::MaintenanceRoleB => "maintenance-role/b",
            Bug::MaintenanceRoleC => "maintenance-role/c",
            Bug::MaintenanceRoleD => "maintenance-role/d",
            Bug::MaintenanceRoleE => "maintenance-role/e",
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
            Bug::NewLeaderKeepsLeaseDeadlines => "new-leader-keeps-lease-deadlines",
            Bug::DefragmentStoresIndexOnly => "defragment-stores-index-only",
            Bug::DefragmentMissesLastWrites => "defragment-misses-last-writes",
            Bug::DefragmentBlocksEventLoop => "defragment-blocks-event-loop",
            Bug::RevisionFromLiveVersions => "revision-from-live-versions",
            Bug::SnapshotStagingKept => "snapshot-staging-kept",
            Bug::AuditSyncedAfterStore => "audit-log/a",
            Bug::AuditGapUnmarked => "audit-log/b",
            Bug::AuditOnlyOwnChanges => "audit-log/c",
            Bug::AuditChangesReordered => "audit-log/d",
            Bug::AuditRecordsRejectedChange => "audit-log/e",
            Bug::AuditSkipsForcedRecovery => "audit-log/f",
            Bug::AuditSkipsCancelledCall => "audit-log/g",
            Bug::AuditSkipsStreamEnd => "audit-log/h",
            Bug::AuditSkipsV2WatchEnd => "audit-log/i",
            Bug::AuditOmitsRequestOptions => "audit-log/j",
            Bug::RecoveryDropsLogTail => "recovery-drops-log-tail",
            Bug::RecoveryKeepsTokensA => "recovery-keeps-tokens/a",
            Bug::RecoveryKeepsTokensB => "recovery-keeps-tokens/b",
            Bug::DeletionStopsHeartbeats => "deletion-stops-heartbeats",
            Bug::DeletionExpiresLeases => "deletion-expires-leases",
            Bug::DefragmentUnboundedLastStep => "defragment-unbounded-last-step",
            Bug::MaintenanceRoleF => "maintenance-role/f",
            Bug::RunningBackupA => "running-backup/a",
            Bug::RunningBackupB => "running-backup/b",
            Bug::BackupContentsA => "backup-contents/a",
            Bug::BackupContentsB => "backup-contents/b",
            Bug::TokenInLog => "token-in-log",
            Bug::WatchOutlivesStream => "watch-outlives-stream",
            Bug::EmptyKeyDeleted => "empty-key-deleted",
            Bug::MirrorFalseZero => "mirror-false-zero",
            Bug::MirrorRevertsMovedClients => "mirror-reverts-moved-clients",
            Bug::MirrorCopiesLeaseExpiry => "mirror-copies-lease-expiry",
            Bug::AnonymousWritesProposed => "anonymous-writes-proposed",
            Bug::RenewalsUnlimited => "renewals-unlimited",
            Bug::WatchScanBlocks => "watch-scan-blocks",
            Bug::WatchQueuesUnlimited => "watch-queues-unlimited",
            Bug::UnreadStreamPinsStoreA => "unread-stream-pins-store/a",
            Bug::UnreadStreamPinsStoreB => "unread-stream-pins-store/b",
            Bug::LimitsNotShared => "limits-not-shared",
            Bug::LoginsShareOneQueue => "logins-share-one-queue",
            Bug::LargeWritesShareOneQueue => "large-writes-share-one-queue",
            Bug::RootLockedOut => "root-locked-out",
        }
    }

    /// Returns the ids of the checker properties that this bug is expected to violate, such as `P6` (see
    /// `scenarios/README.md`). The bug counts as detected if the checker reports a violation of at least one of them.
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
            Bug::KeyRotationA => &["P6", "P13"],
            Bug::ProviderTokenA | Bug::ProviderTokenB => &["P6"],
            Bug::ProviderTokenC => &["P1", "P6"],
            Bug::ProviderTokenD | Bug::ProviderTokenE => &["P29"],
            Bug::KeyRotationB | Bug::KeyRotationC | Bug::KeyRotationD => &["P7"],
            Bug::KeyRotationE => &["P13"],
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
            Bug::MaintenanceRoleA | Bug::MaintenanceRoleB => &["P1", "P2", "P4", "P12", "P16"],
            Bug::MaintenanceRoleC => &["P1", "P2", "P4", "P10", "P15"],
            Bug::MaintenanceRoleD => &["LIN", "P2"],
            Bug::MaintenanceRoleE => &["P3", "P4", "P9", "P10"],
            Bug::TokenLifetimeB
            | Bug::OldRevisionRetrySpin
            | Bug::TokenKeeperLockCycle
            | Bug::AutoCompactionA
            | Bug::NewLeaderKeepsLeaseDeadlines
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
            Bug::KeepAlivesOneAtATime | Bug::DeletionExpiresLeases => &["P21"],
            Bug::CompactedReadInTxn => &["P1"],
            Bug::FixedPeerTimeouts => &["P22"],
            Bug::HeartbeatsBehindAppends => &["P22"],
            Bug::CompactionInOneStep
            | Bug::DefragmentBlocksEventLoop
            | Bug::DefragmentUnboundedLastStep
            | Bug::DeletionStopsHeartbeats => &["P23"],
            Bug::DefragmentStoresIndexOnly | Bug::DefragmentMissesLastWrites => {
                &["LIN", "P9", "P11"]
            }
            Bug::RevisionFromLiveVersions => &["P9", "P10", "P11"],
            Bug::SnapshotStagingKept => &["P9"],
            Bug::AuditSyncedAfterStore
            | Bug::AuditGapUnmarked
            | Bug::AuditOnlyOwnChanges
            | Bug::AuditChangesReordered
            | Bug::AuditRecordsRejectedChange
            | Bug::AuditSkipsForcedRecovery
            | Bug::AuditSkipsCancelledCall
            | Bug::AuditSkipsStreamEnd
            | Bug::AuditSkipsV2WatchEnd
            | Bug::AuditOmitsRequestOptions => &["P24"],
            Bug::RecoveryDropsLogTail | Bug::RecoveryKeepsTokensA | Bug::RecoveryKeepsTokensB => {
                &["P25"]
            }
            Bug::MaintenanceRoleF => &["P10"],
            Bug::RunningBackupA | Bug::RunningBackupB => &["P16"],
            Bug::BackupContentsA | Bug::BackupContentsB => &["P26"],
            Bug::TokenInLog | Bug::WatchOutlivesStream => &["P27"],
            Bug::EmptyKeyDeleted => &["P28"],
            Bug::MirrorFalseZero => &["P30"],
            Bug::MirrorRevertsMovedClients | Bug::MirrorCopiesLeaseExpiry => &["P31"],
            Bug::AnonymousWritesProposed
            | Bug::RenewalsUnlimited
            | Bug::WatchScanBlocks
            | Bug::WatchQueuesUnlimited
            | Bug::UnreadStreamPinsStoreA
            | Bug::UnreadStreamPinsStoreB
            | Bug::LimitsNotShared
            | Bug::LoginsShareOneQueue
            | Bug::LargeWritesShareOneQueue => &["P32"],
            Bug::RootLockedOut => &["P1"],
        }
    }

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
