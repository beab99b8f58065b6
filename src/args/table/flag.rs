//! The definition of a flag: the etcd releases that have it, its value type, and how Gatehouse handles it.

use super::value::Value;
use std::fmt;

/// Definition of one flag in the flag table.
#[derive(Debug)]
pub(crate) struct Flag {
    /// Name of the flag, without dashes.
    pub(crate) name: &'static str,
    pub(super) releases: Releases,
    /// Type of value that the flag accepts.
    pub(crate) value: Value,
    pub(crate) here: Here,
}

/// First and last minor release of etcd 3 that has a flag, considering only releases 3.4 to 3.6.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Releases(pub(super) u8, pub(super) u8);

pub(super) const ALL: Releases = Releases(4, 6);
pub(super) const SINCE_5: Releases = Releases(5, 6);
pub(super) const SINCE_6: Releases = Releases(6, 6);
pub(super) const UNTIL_5: Releases = Releases(4, 5);
pub(super) const UNTIL_4: Releases = Releases(4, 4);
pub(super) const BEFORE_4: Releases = Releases(0, 3);
/// Marks a flag that only Gatehouse has.
pub(super) const OURS: Releases = Releases(0, 0);

/// Level of support that Gatehouse has for one of etcd's flags.
#[derive(Debug)]
pub(crate) enum Here {
    /// The flag works as it does in etcd.
    Works,
    /// The flag is an alias of the named flag.
    As(&'static str),
    /// The flag is accepted and ignored. The values in `same` match the server's actual behaviour. For any other value,
    /// `why` is logged as a warning.
    Idle {
        same: &'static [&'static str],
        why: &'static str,
    },
    /// The flag is rejected, because ignoring it would be harmful. The values in `same` are harmless and accepted.
    /// `instead` says what to use.
    Refused {
        same: &'static [&'static str],
        instead: &'static str,
    },
}

pub(super) const fn works(name: &'static str, releases: Releases, value: Value) -> Flag {
    let here = Here::Works;
    Flag {
        name,
        releases,
        value,
        here,
    }
}

pub(super) const fn renamed(name: &'static str, releases: Releases, to: &'static str) -> Flag {
    Flag {
        name,
        releases,
        value: Value::Text,
        here: Here::As(to),
    }
}

pub(super) const fn idle(
    name: &'static str,
    releases: Releases,
    value: Value,
    same: &'static [&'static str],
    why: &'static str,
) -> Flag {
    Flag {
        name,
        releases,
        value,
        here: Here::Idle { same, why },
    }
}

pub(super) const fn refused(
    name: &'static str,
    releases: Releases,
    value: Value,
    same: &'static [&'static str],
    instead: &'static str,
) -> Flag {
    Flag {
        name,
        releases,
        value,
        here: Here::Refused { same, instead },
    }
}

impl fmt::Display for Here {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Here::Works => f.write_str("works"),
            Here::As(newer) => write!(f, "the same as --{newer}"),
            Here::Idle { why, .. } => write!(f, "no effect: {why}"),
            Here::Refused { instead, .. } => write!(f, "refused: {instead}"),
        }
    }
}

impl fmt::Display for Releases {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            &OURS => f.write_str("none"),
            &ALL => f.write_str("all"),
            Releases(first, 6) => write!(f, "since 3.{first}"),
            Releases(_, last) => write!(f, "until 3.{last}"),
        }
    }
}
