//! The definition of a flag: the etcd releases that have it, its value type, and how Gatehouse handles it.

use super::value::FlagType;
use std::fmt;

/// Definition of one command-line flag: its name, its value type, the etcd releases that have it, and how Gatehouse
/// handles it.
#[derive(Debug)]
pub(crate) struct FlagDefinition {
    /// Name of the flag, without dashes.
    pub(crate) name: &'static str,
    pub(super) releases: EtcdReleases,
    /// Type of value that the flag accepts.
    pub(crate) value: FlagType,
    pub(crate) support: FlagSupport,
}

/// The range of etcd releases that have a particular flag. The two fields are the minor versions of the first and the
/// last such release. For example, `(5, 6)` means etcd 3.5 to 3.6. Only the releases 3.4 to 3.6 are taken into account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EtcdReleases(pub(super) u8, pub(super) u8);

pub(super) const ALL: EtcdReleases = EtcdReleases(4, 6);
pub(super) const SINCE_5: EtcdReleases = EtcdReleases(5, 6);
pub(super) const SINCE_6: EtcdReleases = EtcdReleases(6, 6);
pub(super) const UNTIL_5: EtcdReleases = EtcdReleases(4, 5);
pub(super) const UNTIL_4: EtcdReleases = EtcdReleases(4, 4);
pub(super) const BEFORE_4: EtcdReleases = EtcdReleases(0, 3);
/// Special value that marks a flag as specific to Gatehouse. No etcd release has such a flag.
pub(super) const GATEHOUSE_ONLY: EtcdReleases = EtcdReleases(0, 0);

/// Level of support that Gatehouse has for one of etcd's flags.
#[derive(Debug)]
pub(crate) enum FlagSupport {
    /// The flag works as it does in etcd.
    Supported,
    /// The flag is an alias of another flag. The field is the name of that other flag.
    AliasOf(&'static str),
    /// Gatehouse accepts the flag but ignores it, and logs a warning that gives `reason`. There is no warning if the
    /// flag's value is one of `neutral_values`, because those values ask for what the server does anyway.
    Ignored {
        neutral_values: &'static [&'static str],
        reason: &'static str,
    },
    /// Gatehouse rejects the flag with an error, because ignoring the flag would be harmful. The error message suggests
    /// the alternative in `instead`. As an exception, the flag is accepted if its value is one of `neutral_values`,
    /// which are harmless.
    Rejected {
        neutral_values: &'static [&'static str],
        instead: &'static str,
    },
}

pub(super) const fn supported(
    name: &'static str,
    releases: EtcdReleases,
    value: FlagType,
) -> FlagDefinition {
    let support = FlagSupport::Supported;
    FlagDefinition {
        name,
        releases,
        value,
        support,
    }
}

pub(super) const fn renamed(
    name: &'static str,
    releases: EtcdReleases,
    to: &'static str,
) -> FlagDefinition {
    FlagDefinition {
        name,
        releases,
        value: FlagType::Text,
        support: FlagSupport::AliasOf(to),
    }
}

pub(super) const fn ignored(
    name: &'static str,
    releases: EtcdReleases,
    value: FlagType,
    neutral_values: &'static [&'static str],
    reason: &'static str,
) -> FlagDefinition {
    FlagDefinition {
        name,
        releases,
        value,
        support: FlagSupport::Ignored {
            neutral_values,
            reason,
        },
    }
}

pub(super) const fn rejected(
    name: &'static str,
    releases: EtcdReleases,
    value: FlagType,
    neutral_values: &'static [&'static str],
    instead: &'static str,
) -> FlagDefinition {
    FlagDefinition {
        name,
        releases,
        value,
        support: FlagSupport::Rejected {
            neutral_values,
            instead,
        },
    }
}

impl fmt::Display for FlagSupport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FlagSupport::Supported => f.write_str("works"),
            FlagSupport::AliasOf(newer) => write!(f, "the same as --{newer}"),
            FlagSupport::Ignored { reason, .. } => write!(f, "no effect: {reason}"),
            FlagSupport::Rejected { instead, .. } => write!(f, "refused: {instead}"),
        }
    }
}

impl fmt::Display for EtcdReleases {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            &GATEHOUSE_ONLY => f.write_str("none"),
            &ALL => f.write_str("all"),
            EtcdReleases(first, 6) => write!(f, "since 3.{first}"),
            EtcdReleases(_, last) => write!(f, "until 3.{last}"),
        }
    }
}
