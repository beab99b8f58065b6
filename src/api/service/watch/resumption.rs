//! Decides whether a client may try again, if its new token was invalidated before it had resumed its watches.
//!
//! Some clients log in for each stream, and give up a rejected watch. Others log in only after a rejection, or never. So
//! the stream fails the first time that it presents the token, and the watch is rejected after that.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hasher as _};
use std::sync::{Mutex, PoisonError};

const TOKENS_MAX: usize = 10_000;

/// Hashes of the invalid tokens for which a stream has failed.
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
