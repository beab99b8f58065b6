//! Fuzzing profiles, which select what generated plans test.

use crate::plan::BUG_ENTRIES;
use gatehouse::planted::Bug;

/// The mix of calls and faults from which plans are generated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FuzzProfile {
    /// Generates plans with all kinds of v3 calls and all kinds of faults.
    Default,
    /// Generates plans in which changes to users, roles and permissions race with other calls. These plans have few
    /// faults.
    Auth,
    /// Generates plans that test crashes, disk faults, log truncation and snapshots.
    Disk,
    /// Generates plans that test JWT authentication. Clock drift and clock jumps are frequent in these plans, and other
    /// faults are few.
    Jwt,
    /// Generates plans that test etcd's v2 API. These plans have few faults.
    V2,
    /// Generates plans in which clients move from one cluster to another while a mirror copies their keys.
    Mirror,
    /// Generates plans in which greedy clients compete with an ordinary user in a healthy cluster.
    Greedy,
}

impl FuzzProfile {
    /// All profiles.
    pub const ALL: [FuzzProfile; 7] = [
        FuzzProfile::Default,
        FuzzProfile::Auth,
        FuzzProfile::Disk,
        FuzzProfile::Jwt,
        FuzzProfile::V2,
        FuzzProfile::Mirror,
        FuzzProfile::Greedy,
    ];

    /// Returns the profile's name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            FuzzProfile::Default => "default",
            FuzzProfile::Auth => "auth",
            FuzzProfile::Disk => "disk",
            FuzzProfile::Jwt => "jwt",
            FuzzProfile::V2 => "v2",
            FuzzProfile::Mirror => "mirror",
            FuzzProfile::Greedy => "greedy",
        }
    }

    /// Returns the fuzzing profile whose plans are designed to expose the planted bug `bug`.
    pub fn showing(bug: Bug) -> FuzzProfile {
        let entry = BUG_ENTRIES.iter().find(|entry| entry.name == bug.slug());
        if let Some(profile) = entry.and_then(|entry| FuzzProfile::named(&entry.profile)) {
            return profile;
        }
        match bug {
            // These bugs need a restart, a snapshot, a membership change or data loss on a disk.
            Bug::TokenTableVolatile
            | Bug::EnabledFlagLostOnBoot
            | Bug::AuthRevBumpOnBoot
            | Bug::ServesWhileStartingA
            | Bug::CompactionInOneStep
            | Bug::AuditSyncedAfterStore
            | Bug::RecoveryKeepsTokensA => FuzzProfile::Disk,
            Bug::ClaimExpiryIgnored | Bug::ClaimIgnoredWhileOff | Bug::ProviderTokenE => {
                FuzzProfile::Jwt
            }
            Bug::V2DecidedByReceiver => FuzzProfile::V2,
            Bug::RenewalsUnlimited => FuzzProfile::Greedy,
            _ if matches!(bug.properties(), ["P30" | "P31" | "P36"]) => FuzzProfile::Mirror,
            _ if bug.properties() == ["P35"] => FuzzProfile::Greedy,
            // Only sequences show these bugs.
            _ if bug.properties() == ["P34"] => FuzzProfile::Disk,
            // All other bugs need auth changes that race with other calls.
            _ => FuzzProfile::Auth,
        }
    }

    /// Returns the profile called `name`, if there is one.
    pub fn named(name: &str) -> Option<FuzzProfile> {
        FuzzProfile::ALL
            .into_iter()
            .find(|profile| profile.name() == name)
    }
}
