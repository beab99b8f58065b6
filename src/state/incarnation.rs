//! Gives each cluster that is restored from a backup its own range of auth revisions. A JWT claims an auth revision, so no
//! JWT of an earlier cluster is valid there, even if that cluster was restored from the same backup.
//!
//! Members are restored separately, and must get the same state. So a restore only raises the auth revision to a multiple of
//! [`RESTORE_STEP`]. The cluster's first command then adds a random number, before any login can issue a token.

use crate::planted::{Bug, planted};

/// Exceeds any realistic number of auth changes that the backed-up cluster made after the backup.
const RESTORE_STEP: u64 = 1 << 32;

/// Limit of the random number. After 2,000 successive restores, the auth revision still fits into a JSON number.
const SPREAD: u64 = 1 << 42;

/// Returns the auth revision of a store that is restored from a backup with `revision`.
pub(super) fn after_restore(revision: u64) -> u64 {
    (revision / RESTORE_STEP + 2).saturating_mul(RESTORE_STEP)
}

/// Whether a restore has set this minimum epoch.
pub(super) fn is_from_restore(epoch_floor: u64) -> bool {
    epoch_floor != 0 && epoch_floor.is_multiple_of(RESTORE_STEP)
}

/// Returns the auth revision at which the first command, which has the random `request_id`, is executed. It is odd.
pub(super) fn first_revision(revision: u64, request_id: u64) -> u64 {
    let random = if planted(Bug::RestoreReusesRevisions) {
        0
    } else {
        request_id % SPREAD
    };
    revision.saturating_add(random) | 1
}
