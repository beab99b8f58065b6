//! The cluster version: the newest version that all members support. During a rolling upgrade, members of different
//! versions work together. No log entry may be proposed that an older member cannot decode or would apply differently.

use std::fmt::{self, Display, Formatter};
use std::str::FromStr;

/// A major and minor version of Gatehouse. Releases that differ only in the patch number are fully compatible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    major: u16,
    minor: u16,
}

impl Version {
    /// The version that is assumed for a member that does not report its version. Such a member runs Gatehouse 0.1.0 or
    /// an earlier build.
    pub const OLDEST: Version = Version::new(0, 1);

    /// Gatehouse 0.2. This is the first version in which members report their version to each other. It is also the
    /// first version with the v2 API.
    pub const V0_2: Version = Version::new(0, 2);

    /// Gatehouse 0.3. From this version on, a compaction at revision N keeps the deletions that were made at revision
    /// N. A watch that starts at revision N therefore still sees those deletions.
    pub const V0_3: Version = Version::new(0, 3);

    /// Gatehouse 0.4. From this version on, applying a compaction deletes nothing; it only makes the old revisions
    /// unreadable. Each member then deletes the obsolete key versions in the background.
    pub const V0_4: Version = Version::new(0, 4);

    /// Gatehouse 0.5. From this version on, maintenance roles such as `gatehouse:backup` can be created,
    /// `--strict-reconfig-check=false` takes effect, and a compaction does not change the result of HashKV.
    pub const V0_5: Version = Version::new(0, 5);

    /// Gatehouse 0.9. From this version on, every cluster has a [`HistoryId`](super::HistoryId), a restored one can
    /// skip revisions, leases and v2 keys count towards the quota, and the digest takes a checksum of many roles.
    pub const V0_6: Version = Version::new(0, 6);

    /// Gatehouse 0.10. From this version on, a restored cluster also skips v2 indexes, a transaction has a limit on
    /// what it loads, a lease call needs an existing user, and a deleted v2 role leaves its users.
    pub const V0_10: Version = Version::new(0, 10);

    /// The newest version that this build supports. A release raises it only if members must agree on a change.
    pub const CURRENT: Version = Version::V0_10;

    /// Marks a restored store that has not applied a command yet. No cluster can ever have this version.
    pub(super) const RESTORED: Version = Version::new(0, 7);

    /// Like [`Version::RESTORED`], for a store that continues at [`Version::V0_10`].
    pub(super) const RESTORED_AT_0_10: Version = Version::new(0, 8);

    pub(crate) const fn new(major: u16, minor: u16) -> Version {
        Version { major, minor }
    }

    /// Whether a cluster can have this version.
    pub fn is_cluster_version(self) -> bool {
        (Version::OLDEST..=Version::V0_6).contains(&self) || self == Version::V0_10
    }

    /// Returns the release of this build, which can be higher than [`Version::CURRENT`].
    pub(crate) fn release() -> Version {
        let release = env!("CARGO_PKG_VERSION").parse();
        release.expect("the package's version has three numbers")
    }

    /// Returns the etcd release whose client protocol this version implements.
    pub fn etcd(self) -> &'static str {
        // All versions so far implement the same etcd release.
        "3.6.0"
    }

    /// Encodes the version as a number. A later version gets a higher number. `OLDEST` is encoded as 0.
    pub fn number(self) -> u32 {
        match self {
            Version::OLDEST => 0,
            Version { major, minor } => u32::from(major) << 16 | u32::from(minor),
        }
    }

    /// Decodes a number produced by [`Version::number`].
    pub fn from_number(number: u32) -> Version {
        let half =
            |bits: u32| u16::try_from(bits & 0xffff).expect("the value was masked to 16 bits");
        let version = Version {
            major: half(number >> 16),
            minor: half(number),
        };
        version.max(Version::OLDEST)
    }
}

impl Default for Version {
    fn default() -> Version {
        Version::OLDEST
    }
}

impl Display for Version {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.0", self.major, self.minor)
    }
}

/// Error returned when a string is not a valid version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a version such as 0.1")]
pub struct ParseVersionError;

impl FromStr for Version {
    type Err = ParseVersionError;

    /// Parses `0.1` or `0.1.0`. The patch number is ignored.
    fn from_str(text: &str) -> Result<Version, ParseVersionError> {
        let numbers: Result<Vec<u16>, _> = text.split('.').map(str::parse).collect();
        match numbers.as_deref() {
            Ok(&[major, minor] | &[major, minor, _]) => Ok(Version::new(major, minor)),
            _ => Err(ParseVersionError),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn current_version_is_not_above_the_release() {
        assert!(Version::CURRENT <= Version::release());
    }

    #[test]
    fn current_version_is_not_the_marker_of_a_restore() {
        let versions = [
            Version::CURRENT,
            Version::RESTORED,
            Version::RESTORED_AT_0_10,
        ];
        assert_eq!(
            versions.map(Version::is_cluster_version),
            [true, false, false]
        );
    }

    #[test]
    fn versions_round_trip_and_sort_numerically() {
        let versions = ["0.1", "0.2", "0.10", "1.0", "1.2"].map(|text| text.parse().unwrap());
        assert!(versions.is_sorted());
        assert!(versions.map(Version::number).is_sorted());
        for version in versions {
            assert_eq!(version.to_string().parse(), Ok(version));
            assert_eq!(Version::from_number(version.number()), version);
        }
        for wrong in ["", "0", "0.1.2.3", "v0.1", "0.-1", "0.99999"] {
            assert_eq!(wrong.parse::<Version>(), Err(ParseVersionError), "{wrong}");
        }
    }
}
