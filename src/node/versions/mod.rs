//! Support for members with different versions in one cluster. Each member sends its version when it connects
//! ([`handshake`]), and the leader writes the lowest one to the log as the cluster version ([`keeper`]). A log entry
//! that needs a higher version cannot be appended until the cluster version has risen. Members older than the cluster
//! version are rejected.

mod changed_semantics;
pub(in crate::node) mod handshake;
pub(in crate::node) mod keeper;

use crate::planted::{Bug, planted};
use crate::state::{Command, State, Version};
use crate::wire::entry::{self, EntryDecodeError};
use crate::wire::entry_version;
use bytes::Bytes;

/// Returns the cluster version required before `entry`, the encoding of `command`, may be appended to the log.
pub(in crate::node) fn required_cluster_version(
    state: &State,
    command: &Command,
    entry: &Bytes,
) -> Version {
    if state.version() >= Version::CURRENT {
        // No check is needed, because the cluster version never decreases. A check could even fail on a leader that has
        // not applied the new version yet.
        return Version::OLDEST;
    }
    match changed_semantics::applies_identically(state, &command.caller, &command.op) {
        true => entry_version::required_version(entry),
        false => Version::V0_2,
    }
}

/// Returns the cluster version required for a log `entry` that the member itself proposes. Only decoding matters here,
/// because all versions that can decode such an entry apply it identically.
pub(in crate::node) fn required_version_for_internal(state: &State, entry: &Bytes) -> Version {
    match state.version() >= Version::CURRENT {
        true => Version::OLDEST,
        false => entry_version::required_version(entry),
    }
}

/// Whether an entry that requires version `needed` must be rejected because the cluster version in `state` is lower.
pub(in crate::node) fn needs_newer_cluster(needed: Version, state: &State) -> bool {
    needed > state.version() && !planted(Bug::NewerEntryTooEarly)
}

/// Whether a member with this `version` emulates an early build of the server, which happens only in simulations. Such
/// a member sends no version to its peers, and decodes only the entries that the early build could decode. Outside
/// simulations, a member that advertises an old version still decodes everything.
fn emulates_earlier_build(version: Version) -> bool {
    cfg!(simulated) && version == Version::OLDEST
}

/// Checks that a member of `version` can decode `command`. The check can fail only in simulations, where a member may
/// emulate an early build.
///
/// # Errors
/// Returns the error that the emulated build returned for an unknown log entry.
pub(in crate::node) fn check_readable(
    version: Version,
    command: &Command,
) -> Result<(), EntryDecodeError> {
    let is_newer = || entry_version::required_version(&entry::encode(command)) > version;
    if emulates_earlier_build(version) && is_newer() {
        return Err(EntryDecodeError::unknown());
    }
    Ok(())
}
