//! Decides when a stream fails, so that its client logs in again and resumes its watches.

use crate::api::service::error::ApiError;
use crate::state::ApplyError;
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hasher as _};
use std::sync::{Mutex, PoisonError};

const TOKENS_MAX: usize = 10_000;

/// Hashes of the tokens that were already invalid when a client resumed a watch with them.
///
/// Some clients log in for each stream, and give up a rejected watch. Others log in only after a rejection, or never. So
/// the stream fails the first time that it presents the token, and the watch is rejected after that.
#[derive(Default)]
pub(in crate::api::service) struct FailedResumptions(Mutex<BTreeSet<u64>>);

impl FailedResumptions {
    /// Records `token`, and returns whether it is new.
    pub(super) fn insert(&self, token: &str) -> bool {
        let mut hasher = DefaultHasher::new();
        hasher.write(token.as_bytes());
        let mut hashes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if hashes.len() >= TOKENS_MAX {
            hashes.clear();
        }
        hashes.insert(hasher.finish())
    }
}

/// Returns the error that ends the whole stream, if a new login can cure the `reason` for which a watch has ended. etcd's
/// clients give up a cancelled watch. If the stream fails instead, they log in and resume it.
pub(super) fn stream_error(reason: &ApplyError) -> Option<ApiError> {
    match reason {
        ApplyError::UserEmpty => Some(ApiError::WatchNeedsLogin),
        ApplyError::InvalidAuthToken => Some(ApiError::WatchTokenInvalidated),
        _ => None,
    }
}
