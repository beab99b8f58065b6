//! Support for members with different versions in one cluster. Each member sends its version when it connects
//! ([`handshake`]), and the leader writes the lowest one to the log as the cluster version ([`keeper`]). A log entry
//! that needs a higher version cannot be appended until the cluster version has risen. Members older than the cluster
//! version are rejected.

mod changed_semantics;
pub(in crate::node) mod handshake;
pub(in crate::node) mod keeper;

use crate::planted::{Bug, planted};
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
        // No check is needed, because the cluster version never decreases. A check could even fail on a leader that has
        // not applied the new version yet.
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

/// Returns the lowest cluster version at which `entry` may be appended to the log. `entry` must be one that the member
/// proposes without a client request, such as a lease expiry. All versions that can decode such an entry apply it in
/// the same way, so the result depends only on which versions can decode it.
pub(in crate::node) fn required_version_for_internal(state: &State, entry: &Bytes) -> Version {
    match state.version() >= Version::CURRENT {
        true => Version::OLDEST,
        false => entry_version::required_version(entry),
    }
}

/// Returns whether a log entry must be rejected because the cluster version is too low for it. `needed` is the lowest
/// cluster version that the entry requires, and `state` holds the current cluster version.
pub(in crate::node) fn needs_newer_cluster(needed: Version, state: &State) -> bool {
    needed > state.version() && !planted(Bug::NewerEntryTooEarly)
}

/// Returns whether a member with this `version` emulates an early release of the server. This happens only in
/// simulations. Such a member does not send its version to its peers, and it can decode only the log entries that the
/// early release could decode.
///
/// Outside simulations, a member can decode all entries, even if it advertises an old version.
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
