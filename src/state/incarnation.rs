//! Gives each cluster that is restored from a backup its own range of auth revisions. A JWT claims an auth revision, so no
//! JWT of an earlier cluster is valid there, even if that cluster was restored from the same backup.
//!
//! Members are restored separately, and must get the same state. So a restore only adds [`RESTORE_STEP`] to the auth revision.
//! The cluster's first command then adds a random number, before any login can issue a token.
//!
//! Releases up to 0.6.0 would apply that command without the addition. Until it has been applied, the store therefore has the
//! cluster version `Version::RESTORED`, with which they refuse to start.

/// Exceeds any realistic number of auth changes that the backed-up cluster made after the backup.
pub(super) const RESTORE_STEP: u64 = 1 << 32;

/// Limit of the random number. After 2,000 successive restores, the auth revision still fits into a JSON number.
const SPREAD: u64 = 1 << 42;

/// Returns the auth revision at which the first command, which has the random `request_id`, is executed.
pub(super) fn first_revision(revision: u64, request_id: u64) -> u64 {
    revision.saturating_add(request_id % SPREAD)
}
