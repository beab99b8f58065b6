//! The definition of a flag: the etcd releases that have it, its value type, and how Gatehouse handles it.

use super::value::FlagValueType;
use std::fmt;

/// Definition of one command-line flag: its name, its value type, the etcd releases that have it, and how Gatehouse
/// handles it.
#[derive(Debug)]
pub struct FlagDefinition {
    /// Name of the flag, without dashes.
    pub name: &'static str,
    pub(super) releases: EtcdReleaseRange,
    pub value: FlagValueType,
    pub support: FlagSupportLevel,
    /// Whether the value 0 selects the default, as in etcd.
    pub zero_is_default: bool,
}

impl FlagDefinition {
    pub(super) const fn with_zero_as_default(mut self) -> FlagDefinition {
        self.zero_is_default = true;
        self
    }
}

/// The range of etcd releases that have a particular flag. The two fields are the minor versions of the first and the
/// last such release. For example, `(5, 6)` means etcd 3.5 to 3.6. Only the releases 3.4 to 3.6 are taken into account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EtcdReleaseRange(pub(super) u8, pub(super) u8);

pub(super) const ALL: EtcdReleaseRange = EtcdReleaseRange(4, 6);
pub(super) const SINCE_5: EtcdReleaseRange = EtcdReleaseRange(5, 6);
pub(super) const SINCE_6: EtcdReleaseRange = EtcdReleaseRange(6, 6);
/// Release range for a feature gate that etcd 3.7 introduced. Only feature gates use this range, because etcd 3.7 added
/// no flags.
pub(super) const SINCE_7: EtcdReleaseRange = EtcdReleaseRange(7, 7);
pub(super) const UNTIL_5: EtcdReleaseRange = EtcdReleaseRange(4, 5);
pub(super) const UNTIL_4: EtcdReleaseRange = EtcdReleaseRange(4, 4);
pub(super) const BEFORE_4: EtcdReleaseRange = EtcdReleaseRange(0, 3);
/// Special value that marks a flag as specific to Gatehouse. No etcd release has such a flag.
pub(super) const GATEHOUSE_ONLY: EtcdReleaseRange = EtcdReleaseRange(0, 0);

#[derive(Debug)]
pub enum FlagSupportLevel {
    /// The flag works as it does in etcd.
    Supported,
    /// The flag is an alias of another flag. The field is the name of that other flag.
    AliasOf(&'static str),
    /// Gatehouse accepts the flag but ignores it, and logs a warning that gives `reason`.
    ///
    /// `neutral_values` lists the values that ask for what Gatehouse does anyway. They cause no warning.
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
    releases: EtcdReleaseRange,
    value: FlagValueType,
) -> FlagDefinition {
    let support = FlagSupportLevel::Supported;
    FlagDefinition {
        name,
        zero_is_default: false,
        releases,
        value,
        support,
    }
}

pub(super) const fn renamed(
    name: &'static str,
    releases: EtcdReleaseRange,
    to: &'static str,
) -> FlagDefinition {
    FlagDefinition {
        name,
        zero_is_default: false,
        releases,
        value: FlagValueType::Text,
        support: FlagSupportLevel::AliasOf(to),
    }
}

pub(super) const fn ignored(
    name: &'static str,
    releases: EtcdReleaseRange,
    value: FlagValueType,
    neutral_values: &'static [&'static str],
    reason: &'static str,
) -> FlagDefinition {
    FlagDefinition {
        name,
        zero_is_default: false,
        releases,
        value,
        support: FlagSupportLevel::Ignored {
            neutral_values,
            reason,
        },
    }
}

pub(super) const fn rejected(
    name: &'static str,
    releases: EtcdReleaseRange,
    value: FlagValueType,
    neutral_values: &'static [&'static str],
    instead: &'static str,
) -> FlagDefinition {
    FlagDefinition {
        name,
        zero_is_default: false,
        releases,
        value,
        support: FlagSupportLevel::Rejected {
            neutral_values,
            instead,
        },
    }
}

impl fmt::Display for FlagSupportLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FlagSupportLevel::Supported => f.write_str("works"),
            FlagSupportLevel::AliasOf(newer) => write!(f, "the same as --{newer}"),
            FlagSupportLevel::Ignored { reason, .. } => write!(f, "no effect: {reason}"),
            FlagSupportLevel::Rejected { instead, .. } => write!(f, "refused: {instead}"),
        }
    }
}

impl fmt::Display for EtcdReleaseRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            &GATEHOUSE_ONLY => f.write_str("none"),
            &ALL => f.write_str("all"),
            EtcdReleaseRange(first, 6..) => write!(f, "since 3.{first}"),
            EtcdReleaseRange(_, last) => write!(f, "until 3.{last}"),
        }
    }
}
