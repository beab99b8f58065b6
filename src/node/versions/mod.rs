//! Members of different age in one cluster. Each says its version wherever it connects ([`handshake`]), whoever leads puts the lowest
//! of all into the log ([`keeper`]), and what needs a higher one waits for that. Members that are older than the cluster are refused.

mod alike;
pub(in crate::node) mod handshake;
pub(in crate::node) mod keeper;

use crate::planted::{Bug, planted};
use crate::state::{Command, State, Version};
use crate::wire::entry::{self, EntryError};
use crate::wire::since;
use bytes::Bytes;

/// The version that a cluster must have before `entry`, which says `command`, may enter its log.
pub(in crate::node) fn needed(state: &State, command: &Command, entry: &Bytes) -> Version {
    if state.version() >= Version::CURRENT {
        // It never falls, and whoever leads may not have heard of it yet.
        return Version::OLDEST;
    }
    match alike::is_decided_alike(state, &command.caller, &command.op) {
        true => since::needed(entry),
        false => Version::V0_2,
    }
}

/// The same for an entry of the cluster's own, which all members decide alike.
pub(in crate::node) fn needed_by_own(state: &State, entry: &Bytes) -> Version {
    match state.version() >= Version::CURRENT {
        true => Version::OLDEST,
        false => since::needed(entry),
    }
}

/// Whether something that needs this version must not enter the log of a cluster in `state`.
pub(in crate::node) fn is_early(needed: Version, state: &State) -> bool {
    needed > state.version() && !planted(Bug::NewerEntryTooEarly)
}

/// Whether a member of this version is one of an earlier build, which simulations have: it says nothing of versions, and understands
/// no more than that build did. A newer one that merely stands for an old version understands everything.
fn is_earlier_build(version: Version) -> bool {
    cfg!(simulated) && version == Version::OLDEST
}

/// Lets a simulated member of an earlier build read no more than that build did.
///
/// # Errors
/// What it said of a newer entry.
pub(in crate::node) fn check_readable(
    version: Version,
    command: &Command,
) -> Result<(), EntryError> {
    let is_newer = || since::needed(&entry::encode(command)) > version;
    if is_earlier_build(version) && is_newer() {
        return Err(EntryError::unknown());
    }
    Ok(())
}
