//! Hashes (digests) of the replicated state after each of the most recently applied log entries, for corruption checks.
//! A digest covers every entry up to its index and the entry's effects on keys, leases, users, roles, tokens and
//! members. Members with equal digests therefore have equal states.

use crate::state::StateMeta;
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Number of recent state hashes (digests) that a member keeps. There is one 8-byte hash for each applied log entry.
/// The number is larger than the number of entries that a member applies while one corruption check runs.
const DIGESTS_MAX: usize = 1 << 16;

/// Recent hashes (digests) of the replicated state. There is one hash for each recently applied log entry. The event
/// loop adds the hashes, and corruption checks read them.
#[derive(Debug)]
pub(super) struct StateHashHistory(Mutex<RecentStateHashes>);

#[derive(Debug)]
struct RecentStateHashes {
    /// Index of the log entry to which the newest state hash (digest) belongs.
    last: u64,
    digests: VecDeque<u64>,
}

impl StateHashHistory {
    /// Creates a history of state hashes. Its first entry is the current hash, `meta.digest`, at the log index
    /// `meta.applied_index`.
    pub(super) fn new(meta: &StateMeta) -> StateHashHistory {
        StateHashHistory(Mutex::new(RecentStateHashes::new(meta)))
    }

    /// Adds the state hash `meta.digest` to the history of recent hashes. This method is called each time a log entry
    /// has been applied.
    pub(super) fn applied(&self, meta: &StateMeta) {
        let mut recent = self.lock();
        recent.last = meta.applied_index;
        if recent.digests.len() == DIGESTS_MAX {
            recent.digests.pop_front();
        }
        recent.digests.push_back(meta.digest);
    }

    /// Discards all recorded state hashes, and starts again with the hash in `meta`. Call it after a raft snapshot has
    /// replaced the state.
    pub(super) fn installed(&self, meta: &StateMeta) {
        *self.lock() = RecentStateHashes::new(meta);
    }

    /// Returns the hash (digest) that the state had after the log entry at `index` was applied. Returns `None` if the
    /// history does not contain that hash.
    pub(super) fn at(&self, index: u64) -> Option<u64> {
        let recent = self.lock();
        let back = usize::try_from(recent.last.checked_sub(index)?).ok()?;
        let at = recent.digests.len().checked_sub(back + 1)?;
        recent.digests.get(at).copied()
    }

    fn lock(&self) -> MutexGuard<'_, RecentStateHashes> {
        // Poisoning is ignored: only an allocation failure can panic in the middle of an update.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RecentStateHashes {
    fn new(meta: &StateMeta) -> RecentStateHashes {
        RecentStateHashes {
            last: meta.applied_index,
            digests: VecDeque::from([meta.digest]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn meta_at(applied_index: u64) -> StateMeta {
        StateMeta {
            applied_index,
            digest: applied_index * 10,
            ..StateMeta::default()
        }
    }

    #[test]
    fn only_the_most_recent_state_hashes_are_kept() {
        let digests = StateHashHistory::new(&meta_at(7));
        digests.applied(&meta_at(8));
        let known = [6, 7, 8, 9].map(|index| digests.at(index));
        assert_eq!(known, [None, Some(70), Some(80), None]);
        digests.installed(&meta_at(20));
        assert_eq!([8, 20].map(|index| digests.at(index)), [None, Some(200)]);
        let last = 20 + DIGESTS_MAX as u64;
        for index in 21..=last {
            digests.applied(&meta_at(index));
        }
        let known = [20, 21, last].map(|index| digests.at(index));
        assert_eq!(known, [None, Some(210), Some(last * 10)]);
    }
}
