//! Versions of a cluster: what all of its members understand. While an upgrade is under way, members of different age work
//! together, and nothing may enter the log that the older ones could not read, or would decide otherwise.

use std::fmt::{self, Display, Formatter};
use std::str::FromStr;

/// A release of the server, without its last number: those that share the first two understand each other in everything.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    major: u16,
    minor: u16,
}

impl Version {
    /// That of members which tell nobody theirs: 0.1.0 and whatever came before it.
    pub const OLDEST: Version = Version::new(0, 1);

    /// The first one that members tell each other. It has the v2 API.
    pub const V0_2: Version = Version::new(0, 2);

    /// From this one on, a compaction keeps all changes of the compacted revision itself.
    pub const V0_3: Version = Version::new(0, 3);

    /// From this one on, the entry of a compaction only hides old versions, and each member removes them in the background.
    pub const V0_4: Version = Version::new(0, 4);

    /// What this build understands.
    pub const CURRENT: Version = Version::V0_4;

    pub(crate) const fn new(major: u16, minor: u16) -> Version {
        Version { major, minor }
    }

    /// The release of etcd whose protocol its members speak with clients.
    pub fn etcd(self) -> &'static str {
        // A later version that speaks a later one says so here.
        "3.6.0"
    }

    /// As a number that grows with it, and is 0 for the oldest.
    pub fn number(self) -> u32 {
        match self {
            Version::OLDEST => 0,
            Version { major, minor } => u32::from(major) << 16 | u32::from(minor),
        }
    }

    /// The inverse of [`Version::number`].
    pub fn from_number(number: u32) -> Version {
        let half = |bits: u32| u16::try_from(bits & 0xffff).expect("no more than 16 bits");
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

/// What stands in the place of a version, and is none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a version such as 0.1")]
pub struct NotAVersion;

impl FromStr for Version {
    type Err = NotAVersion;

    /// Takes `0.1` and `0.1.0`; the last number tells nothing apart here.
    fn from_str(text: &str) -> Result<Version, NotAVersion> {
        let numbers: Result<Vec<u16>, _> = text.split('.').map(str::parse).collect();
        match numbers.as_deref() {
            Ok(&[major, minor] | &[major, minor, _]) => Ok(Version::new(major, minor)),
            _ => Err(NotAVersion),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_current_version_is_that_of_the_release() {
        let release = env!("CARGO_PKG_VERSION").parse();
        assert_eq!(release, Ok(Version::CURRENT));
    }

    #[test]
    fn versions_are_read_as_they_are_written_and_ordered_by_their_numbers() {
        let versions = ["0.1", "0.2", "0.10", "1.0", "1.2"].map(|text| text.parse().unwrap());
        assert!(versions.is_sorted());
        assert!(versions.map(Version::number).is_sorted());
        for version in versions {
            assert_eq!(version.to_string().parse(), Ok(version));
            assert_eq!(Version::from_number(version.number()), version);
        }
        for wrong in ["", "0", "0.1.2.3", "v0.1", "0.-1", "0.99999"] {
            assert_eq!(wrong.parse::<Version>(), Err(NotAVersion), "{wrong}");
        }
    }
}
