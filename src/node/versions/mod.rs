//! Support for members with different versions in one cluster. Each member sends its version when it connects
//! ([`handshake`]), and the leader writes the lowest one to the log as the cluster version ([`keeper`]). A log entry
//! that needs a higher version cannot be appended until the cluster version has risen. Members older than the cluster
//! version are rejected.

mod changed_semantics;
pub(in crate::node) mod handshake;
pub(in crate::node) mod keeper;

use crate::state::{Command, MaintenanceRole, Op, State, Version};
use crate::wire::entry::{self, EntryDecodeError};
use crate::wire::entry_version;
use bytes::Bytes;

/// Returns the lowest cluster version at which `command` may be appended to the log. `entry` is the encoded form of
/// `command`.
pub(in crate::node) fn required_cluster_version(
    state: &State,
    command: &Command,
    entry: &Bytes,
) -> Version {
    if state.version() >= Version::CURRENT {
        // No check is needed, because the cluster version never decreases.
        return Version::OLDEST;
    }
    if matches!(&command.op, Op::RoleAdd(name) if MaintenanceRole::named(name).is_some()) {
        // An older member can decode the entry, but it would create an ordinary role that allows no maintenance calls.
        return MaintenanceRole::SINCE;
    }
    match changed_semantics::applies_identically(state, &command.caller, &command.op) {
        true => entry_version::required_version(entry),
        false => Version::V0_2,
    }
}

/// Returns the lowest cluster version at which the internal log entry `entry` may be appended. An internal entry is one
/// that a member proposes without a client request, such as a lease expiry.
///
/// For a client's entry, it also matters whether all versions apply the entry in the same way. For an internal entry
/// they always do, so it matters only which versions can decode it.
pub(in crate::node) fn required_version_for_internal(state: &State, entry: &Bytes) -> Version {
    match state.version() >= Version::CURRENT {
        true => Version::OLDEST,
        false => entry_version::required_version(entry),
    }
}

/// Returns whether a log entry must be rejected because the cluster version is too low for it. `needed` is the lowest
/// cluster version that the entry requires, and `state` holds the current cluster version.
pub(in crate::node) fn needs_newer_cluster(needed: Version, state: &State) -> bool {
    needed > state.version()
}

/// Returns whether a member with this `version` emulates an early Gatehouse release. This is true only for the oldest
/// version, and only in simulations.
///
/// An emulating member does not send its version to its peers. It also cannot decode the kinds of log entry that later
/// releases added. Any other member decodes all entries, whichever version it advertises.
fn emulates_earlier_build(version: Version) -> bool {
    cfg!(simulated) && version == Version::OLDEST
}

/// Checks that a member with the given `version` can decode `command`. The check can fail only in simulations, where a
/// member may emulate an early release of the server.
///
/// # Errors
/// Returns the same error that the emulated release returned for a log entry that it did not know.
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
