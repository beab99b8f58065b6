//! What a fuzzing session is after.

use gatehouse::planted::Bug;

/// What plans are after.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Profile {
    /// Everything.
    Default,
    /// Auth changes against calls, with few faults.
    Auth,
    /// Crashes, disks, logs that are cut short and snapshots.
    Disk,
    /// Signed tokens on clocks that are wrong, with few other faults.
    Jwt,
    /// Etcd's v2 API, with few faults.
    V2,
}

impl Profile {
    /// Every profile.
    pub const ALL: [Profile; 5] = [
        Profile::Default,
        Profile::Auth,
        Profile::Disk,
        Profile::Jwt,
        Profile::V2,
    ];

    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Profile::Default => "default",
            Profile::Auth => "auth",
            Profile::Disk => "disk",
            Profile::Jwt => "jwt",
            Profile::V2 => "v2",
        }
    }

    /// The profile whose plans are after bugs of this kind.
    pub fn showing(bug: Bug) -> Profile {
        match bug {
            // Those need a start, a snapshot, a change of the members or a disk that has lost something.
            Bug::TokenTableVolatile
            | Bug::StaleMemberCheckB
            | Bug::CommitSkipsSync
            | Bug::ConflictingTailKept
            | Bug::AuthIndexNotAtomic
            | Bug::PermCacheStaleAfterSnapshotA
            | Bug::PermCacheStaleAfterSnapshotB
            | Bug::EnabledFlagLostOnBoot
            | Bug::AuthRevBumpOnBoot
            | Bug::PermCacheEmptyAfterBoot
            | Bug::DeniedEntrySkipsIndex
            | Bug::JournalUnsynced
            | Bug::BlobsUnsynced
            | Bug::JournalReplayMissesLast
            | Bug::JournalTornTailKept
            | Bug::RefusedChangeReachesRaft
            | Bug::ServesWhileStartingA
            | Bug::ServesWhileStartingB
            | Bug::WatchGoesBack
            | Bug::WatchSurvivesSnapshot
            | Bug::FixedPeerTimeouts
            | Bug::HeartbeatsBehindAppends
            | Bug::CompactionInOneStep
            | Bug::DefragmentStoresIndexOnly
            | Bug::RevisionFromLiveVersions
            | Bug::SnapshotStagingKept
            | Bug::TokenKeeperLockCycle => Profile::Disk,
            // Those are about what signed tokens say.
            Bug::AuthRevisionIgnoredB | Bug::ClaimExpiryIgnored | Bug::ClaimIgnoredWhileOff => {
                Profile::Jwt
            }
            Bug::V2DecidedByReceiver => Profile::V2,
            // All others need auth changes beside calls.
            _ => Profile::Auth,
        }
    }

    /// The profile of this name.
    pub fn named(name: &str) -> Option<Profile> {
        Profile::ALL
            .into_iter()
            .find(|profile| profile.name() == name)
    }
}
