//! Extracts the leases and auth tokens that a log entry expires or refreshes, for the history.

use gatehouse::state::{self, SimpleTokenId};
use gatehouse_judge::record::{LeaseExpiryDetails, RefreshedOrExpiredToken};

/// Returns the lease that `op` expires, in the form in which a history refers to it. Returns `None` if `op` is not a
/// lease expiry.
pub(super) fn expired_lease(op: &state::Op) -> Option<Box<LeaseExpiryDetails>> {
    match op {
        state::Op::LeaseExpire(lease, renewed_index) => Some(Box::new(LeaseExpiryDetails {
            lease: *lease,
            renewed_index: *renewed_index,
        })),
        _ => None,
    }
}

/// Returns the auth tokens that `op` refreshes or expires, in the form in which a history refers to them. Returns an
/// empty list if `op` is neither a token refresh nor a token expiry.
pub(super) fn token_notes(op: &state::Op) -> Vec<RefreshedOrExpiredToken> {
    let note = |key: &SimpleTokenId, refresh_count| RefreshedOrExpiredToken {
        login_index: key.index,
        refresh_count,
    };
    match op {
        state::Op::TokenRefresh(used) => used.iter().map(|key| note(key, 0)).collect(),
        state::Op::TokenExpire(due) => due.iter().map(|(key, count)| note(key, *count)).collect(),
        _ => Vec::new(),
    }
}
