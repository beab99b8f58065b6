//! The definition of a flag: the etcd releases that have it, its value type, and how Gatehouse handles it.

use super::value::FlagType;
use std::fmt;

/// Definition of one flag in the flag table.
#[derive(Debug)]
pub(crate) struct FlagDefinition {
    /// Name of the flag, without dashes.
    pub(crate) name: &'static str,
    pub(super) releases: EtcdReleases,
    /// Type of value that the flag accepts.
    pub(crate) value: FlagType,
    pub(crate) support: FlagSupport,
}

/// The first and the last etcd 3.x release that have a flag, as minor version numbers. Only releases 3.4 to 3.6 are
/// considered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EtcdReleases(pub(super) u8, pub(super) u8);

pub(super) const ALL: EtcdReleases = EtcdReleases(4, 6);
pub(super) const SINCE_5: EtcdReleases = EtcdReleases(5, 6);
pub(super) const SINCE_6: EtcdReleases = EtcdReleases(6, 6);
pub(super) const UNTIL_5: EtcdReleases = EtcdReleases(4, 5);
pub(super) const UNTIL_4: EtcdReleases = EtcdReleases(4, 4);
pub(super) const BEFORE_4: EtcdReleases = EtcdReleases(0, 3);
/// Placeholder release range for a flag that only Gatehouse has.
pub(super) const GATEHOUSE_ONLY: EtcdReleases = EtcdReleases(0, 0);

/// Level of support that Gatehouse has for one of etcd's flags.
#[derive(Debug)]
pub(crate) enum FlagSupport {
    /// The flag works as it does in etcd.
    Supported,
    /// The flag is an alias of the named flag.
    AliasOf(&'static str),
    /// The flag is accepted and ignored. A value in `neutral_values` describes what the server does anyway, so it
    /// causes no warning. For any other value, `reason` is logged as a warning.
    Ignored {
        neutral_values: &'static [&'static str],
        reason: &'static str,
    },
    /// The flag is rejected, because ignoring it would be harmful. As an exception, the harmless values in
    /// `neutral_values` are accepted. `instead` is the alternative that the error message suggests.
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
