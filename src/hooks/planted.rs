//! Planted bugs: known bugs that the simulator can switch on. In a real build [`planted`] is a constant `false`, so the
//! optimiser removes their code.
//!
//! The source has only the bugs that the manual names, and one for each other property. The rest are entries in
//! `sim/mutants/bugs`, which `cargo mutate sim` adds to this table in a copy of the source.
//!
//! The active bug is thread-local, because each simulation runs on one thread. Bug names must stay stable: they appear
//! on the command line (`--bug authn-changepw-toctou/a`), in reports and in stored plans.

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
    /// A member forgets all simple tokens when it restarts.
    TokenTableVolatile = "token-table-volatile" [P7 P9 P10],
    /// The member that receives a write authorises it against its local state, and the permission is not checked again
    /// when the log entry is applied.
    StaleMemberCheckA = "stale-member-check/a" [P1 P2 P3],
    /// A write is authorised against up-to-date state before it is proposed, but not again when its log entry is
    /// applied.
    CheckAtApiLayerA = "check-at-api-layer/a" [P1 P2],
    /// An expired JWT is still accepted, as it would be by a token cache that never checks the clock (nomad #14922).
    ClaimExpiryIgnored = "claim-expiry-ignored" [P17],
    /// A lagging member that has not yet seen auth being enabled ignores a caller's JWT. The call is later authorised
    /// as anonymous, although auth is enabled by then.
    ClaimIgnoredWhileOff = "claim-ignored-while-off" [P8],
    /// A client is taken for the user in its certificate although the member runs without `--client-cert-auth`.
    CertificateNameWithoutFlag = "certificate-name-without-flag" [P1 P2 P4 P8 P12 P16],
    /// A Lock or Campaign call keeps waiting, and can succeed, after the identity provider's token has expired.
    ProviderTokenE = "provider-token/e" [P29],
    /// A key-value request is rejected if an auth change is applied after the request's token was checked but before
    /// the request is applied. As in etcd, this happens even if the change concerns another user.
    StaleStampRefused = "stale-stamp-refused" [P18],
    /// A serializable range request is authorised against one version of the state, but reads its data from a later
    /// version.
    SerializableNoRecheckA = "serializable-no-recheck/a" [P4],
    /// Deleting a role leaves it granted to its users, so they also hold any later role with the same name.
    RoleDeleteKeepsMembership = "role-delete-keeps-membership" [P15],
    /// A permission for an open-ended key range grants nothing.
    RangeMergeEdgesD = "range-merge-edges/d" [P14],
    /// While auth is enabled, the user `root` can be deleted or lose its role.
    RootUnprotected = "root-unprotected" [P16],
    /// At startup, a member does not load the stored flag that says whether auth is enabled. It assumes that auth is
    /// disabled, unless replaying the log happens to enable it.
    EnabledFlagLostOnBoot = "enabled-flag-lost-on-boot" [P1 P2 P4 P9 P10],
    /// Every restart increments the stored auth revision.
    AuthRevBumpOnBoot = "auth-rev-bump-on-boot" [P9 P10 P11],
    /// LeaseTimeToLive returns the keys attached to a lease even if the caller may not read them.
    LeaseKeysLeak = "lease-keys-leak" [P2 P12],
    /// A watch stays open after an auth change has removed its caller's permission.
    WatchSurvivesRevocation = "watch-survives-revocation" [P13],
    /// A client's key stays in the lock's queue after the client has stopped waiting for the lock.
    LockKeyStays = "lock-key-stays" [P19],
    /// The member that receives a v2 API request checks the permission against its own, possibly stale state, as etcd
    /// does.
    V2DecidedByReceiver = "v2-decided-by-receiver" [P20],
    /// A leader serves linearizable reads without confirming its leadership through a ReadIndex. That shortcut is safe
    /// only in a single-member cluster.
    LeaderReadsAlone = "leader-reads-alone" [LIN P2 P3],
    /// A restarting member serves from its store before it has replayed its log.
    ServesWhileStartingA = "serves-while-starting/a" [P4],
    /// A member handles the renewals on a keep-alive stream one at a time: each renewal waits until the previous one is
    /// committed.
    KeepAlivesOneAtATime = "keep-alives-one-at-a-time" [P21],
    /// A watch receives the second change of a transaction twice (etcd #17247).
    WatchEventDuplicated = "watch-event-duplicated" [P11],
    /// A compaction removes all old key versions at once while its log entry is applied, which blocks the event loop.
    CompactionInOneStep = "compaction-in-one-step" [P23],
    /// A member syncs auth changes to its store before it has synced their records to the audit log. A power cut can
    /// then lose those records for good, because the member does not apply the changes again after its restart.
    AuditSyncedAfterStore = "audit-log/a" [P24],
    /// `--force-new-cluster` keeps all auth tokens instead of revoking them. If this member missed the revocation of a
    /// token, that token becomes valid again.
    RecoveryKeepsTokensA = "recovery-keeps-tokens/a" [P25],
    /// The checksum of a backup is not verified.
    BackupContentsB = "backup-contents/b" [P26],
    /// A member logs simple tokens at the debug level.
    TokenInLog = "token-in-log" [P27],
    /// A deletion without a key passes validation.
    EmptyKeyDeleted = "empty-key-deleted" [P28],
    /// The mirror creates a key without looking for its deletion by a client in the destination.
    MirrorMissesDeletion = "mirror-misses-deletion" [P31],
    /// The mirror copies both changes of a key that one transaction has written and then deleted.
    MirrorCopiesReplacedChange = "mirror-copies-replaced-change" [P30],
    /// Once the mirror skips values, it goes on for as long as it finds any to skip.
    MirrorKeepsSkipping = "mirror-keeps-skipping" [P36],
    /// A keep-alive stream queues all its renewals at once, before its client is identified.
    RenewalsUnlimited = "renewals-unlimited" [P32],
    /// A write beyond its user's limit is rejected instead of waiting for its turn.
    LoneUserRejectedA = "lone-user-rejected/a" [P35],
    /// A user stays in the index of open watches after its last watch has closed.
    LeakA = "resource-leak/a" [P33],
    /// A legacy backup whose key history has a gap is restored, and the member then cannot start.
    UncheckedHistoryB = "unchecked-history/b" [P34],
    /// A read that finds no key is never answered.
    UnansweredReadA = "unanswered-read/a" [P22],
    /// LeaseTimeToLive reports that a lease exists and has no time left, if the lease is revoked during the call.
    LeaseTimeRacesRevoke = "lease-time-races-revoke" [P17],
    /// The leader appends the proposals of a member that has been removed.
    RemovedMemberProposes = "removed-member-proposes" [P38],
    /// `--max-staleness` does not apply while auth is off at the member, which may have missed that it was enabled.
    MaxStalenessA = "max-staleness/a" [P37],
}

impl Bug {
    /// Returns the planted bugs of this build that `name` [`selects`], in the order of their variants.
    pub fn named(name: &str) -> Vec<Bug> {
        let mut bugs = Vec::from_iter(Bug::ALL.into_iter().filter(|bug| selects(name, bug.slug())));
        bugs.sort_by_key(|bug| bug.slug());
        bugs
    }
}

/// Whether `name` selects the bug `slug`. A full name such as `token-lifetime/a` selects one variant of a bug. A name
/// without the letter, such as `token-lifetime`, selects all variants.
pub fn selects(name: &str, slug: &str) -> bool {
    slug == name || slug.split('/').next() == Some(name)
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
