//! Implements the raft-rs storage interface. The newest entries are served from memory and older ones from the store.
//!
//! raft-rs panics on a storage error. A store failure is therefore recorded here, and raft gets a harmless result. The
//! event loop checks [`RaftLogStore::take_failure`] before it acts on raft's next output, and stops if there was a failure.

use super::snapshot::offers::OutgoingSnapshots;
use crate::platform::scaled;
use crate::storage::{LoadedStore, RaftLogSizeTracker, Storage, StorageError};
use protobuf::Message as _;
use raft::eraftpb::{ConfState, Entry, HardState, Snapshot, SnapshotMetadata};
use raft::{GetEntriesContext, RaftState};
use std::cell::{RefCell, RefMut};
use std::collections::VecDeque;
use std::ops::Range;

/// Maximum number of log entries that are cached in memory. If a follower needs older entries, they are read from the
/// store. The cache is larger than the write buffer, so the log never has to read that buffer.
fn tail_entries_max() -> usize {
    8 * crate::tuning::write_buffer_entries()
}

/// Maximum total size of the entries cached in memory, in bytes.
const TAIL_BYTES_MAX: usize = 16 << 20;

/// Maximum number of applied entries that remain in the log after a truncation. These entries let a slightly lagging
/// follower catch up without a snapshot. etcd calls this `DefaultSnapshotCatchUpEntries`.
///
/// If half of `--snapshot-count` is lower, that number is used. Otherwise a small `--snapshot-count` would leave a
/// truncation nothing to remove.
const CATCH_UP_ENTRIES_MAX: u64 = 5_000;

/// Lower bound of the raft log's size limit, in bytes. Above this bound, the limit is the size of the key-value data
/// divided by `SIZE_LIMIT_DIVISOR`.
///
/// The limit grows with the data because a follower that needs a truncated entry must receive all data as a snapshot. A
/// long log avoids such snapshots, which matters more when they are large.
const SIZE_LIMIT_MIN_BYTES: usize = 64 << 20;
const SIZE_LIMIT_DIVISOR: u64 = 4;

/// Lower bound of the size to which a defragmentation shrinks the log, in bytes.
const DEFRAGMENTED_MIN_BYTES: u64 = 1 << 20;

/// Maximum number of log entries that are removed in one store transaction. Without this limit, a member could stall on
/// one huge truncation after the operator has sharply lowered `--snapshot-count`.
const TRUNCATED_ENTRIES_MAX: u64 = 10_000;

/// The raft log as it is stored on disk. Two things are also cached in memory: the newest entries, and the index at
/// which each term starts.
pub(super) struct RaftLogStore {
    storage: Storage,
    hard_state: HardState,
    /// The membership at the start of the member. Raft tracks later changes itself.
    conf_state: ConfState,
    first_index: u64,
    last_index: u64,
    /// One (first log index, term) pair for each term in the log, in ascending order. With these pairs, the term of an
    /// entry can be looked up without reading the disk. The first pair also covers the entry just before the first
    /// entry of the log.
    terms: Vec<(u64, u64)>,
    tail: LogTailCache,
    size: RaftLogSizeTracker,
    /// Number of applied entries that may accumulate in the log before old entries are removed (`--snapshot-count`).
    snapshot_count: u64,
    /// Log index up to which a truncation has been requested explicitly. The next truncation removes the applied
    /// entries up to this index, even if the usual threshold of `snapshot_count` applied entries has not been reached.
    truncate_up_to: u64,
    /// Snapshots that the leader holds in order to send them to followers. A follower needs a snapshot if the entries
    /// that it lacks have already been removed from the log.
    offers: RefCell<OutgoingSnapshots>,
    failure: RefCell<Option<StorageError>>,
}

impl RaftLogStore {
    pub(super) fn new(
        storage: Storage,
        loaded: &LoadedStore,
        snapshot_count: u64,
        offers: OutgoingSnapshots,
    ) -> RaftLogStore {
        RaftLogStore {
            storage,
            hard_state: loaded.hard_state.clone(),
            conf_state: loaded.conf_state.clone(),
            first_index: loaded.first_index,
            last_index: loaded.last_index,
            terms: loaded.terms.clone(),
            tail: LogTailCache::default(),
            size: loaded.log_size.clone(),
            snapshot_count,
            truncate_up_to: 0,
            offers: RefCell::new(offers),
            failure: RefCell::new(None),
        }
    }

    /// Removes and returns the storage error that has occurred since the previous call of this function, if there is
    /// one. If an error is returned, the caller must discard all output that raft has produced since that previous
    /// call.
    pub(super) fn take_failure(&self) -> Option<StorageError> {
        self.failure.borrow_mut().take()
    }

    /// Returns the in-memory copy of raft's `HardState`: the term, the vote and the commit index. The copy on disk may
    /// lag behind, but only by changes that raft does not require to be durable.
    pub(super) fn hard_state(&self) -> &HardState {
        &self.hard_state
    }

    /// Updates the copy of raft's `HardState` that is kept in memory. The caller is responsible for writing the new
    /// value to disk.
    pub(super) fn set_hard_state(&mut self, hard_state: HardState) {
        // These values come from peers, so a real member does not assert on them.
        if cfg!(simulated) {
            let (old, new) = (&self.hard_state, &hard_state);
            assert!(new.term >= old.term, "the term must not decrease");
            assert!(
                new.commit >= old.commit,
                "the commit index must not decrease"
            );
            assert!(
                new.term > old.term || old.vote == 0 || new.vote == old.vote,
                "a vote must not change within its term"
            );
        }
        self.hard_state = hard_state;
    }

    pub(super) fn voters(&self) -> &[u64] {
        &self.conf_state.voters
    }

    pub(super) fn stored_first_index(&self) -> u64 {
        self.first_index
    }

    pub(super) fn stored_last_index(&self) -> u64 {
        self.last_index
    }

    /// Whether `entries` start after the end of the log, so that they replace no existing entry.
    pub(super) fn is_continued_by(&self, entries: &[Entry]) -> bool {
        entries
            .first()
            .is_none_or(|first| first.index > self.last_index)
    }

    /// Records that `entries` have been written to the store. If the log already has an entry at the index of the first
    /// new entry, that old entry and all later ones are replaced.
    pub(super) fn appended(&mut self, entries: Vec<Entry>) {
        let Some(first) = entries.first() else { return };
        assert!(
            first.index <= self.last_index + 1,
            "appended entries must not leave a gap in the log"
        );
        let first = first.index;
        while self.terms.last().is_some_and(|(start, _)| *start >= first) {
            self.terms.pop();
        }
        self.tail.truncate(first);
        for (index, entry) in (first..).zip(entries) {
            // The entries come from peers, so a real member does not assert on them.
            if cfg!(simulated) {
                assert_eq!(entry.index, index, "log entries must be consecutive");
                assert!(
                    self.terms.last().is_none_or(|last| last.1 <= entry.term),
                    "the terms in the log must not decrease"
                );
            }
            if self
                .terms
                .last()
                .is_none_or(|(_, term)| *term != entry.term)
            {
                self.terms.push((entry.index, entry.term));
            }
            self.last_index = entry.index;
            self.size.add(entry.index, entry.data.len());
            self.tail.push(entry);
        }
        let newest = self.tail.entries.back();
        assert!(
            !cfg!(simulated)
                || newest.is_none_or(|entry| entry.data.len() as u64 <= self.size.bytes()),
            "the size of the log must include its newest entry"
        );
    }

    /// Requests that the applied entries up to `index` be removed at the next truncation of the log.
    pub(super) fn request_truncation(&mut self, index: u64) {
        self.truncate_up_to = index;
    }

    /// Requests the truncation for a defragmentation, for which `SIZE_LIMIT_MIN_BYTES` does not apply. Otherwise the log
    /// of a small store would keep most of the deleted values.
    pub(super) fn request_shrinking(&mut self, applied: u64) {
        let bytes = DEFRAGMENTED_MIN_BYTES.max(self.storage.kv_bytes() / SIZE_LIMIT_DIVISOR);
        let last_removed = self.size.first_within(bytes).saturating_sub(1);
        self.truncate_up_to = self.truncate_up_to.max(last_removed.min(applied));
    }

    /// Returns the index range of the log entries that can be truncated, and the term of the last entry in that range.
    /// `applied` is the applied index.
    ///
    /// If `members_changed` is true, entry 1 is always truncated. This forces raft to send a snapshot to a newly added
    /// member. Replaying the log from entry 1 would not work for that member, because it lacks the cluster's initial
    /// state, which is not in the log.
    pub(super) fn truncatable(
        &self,
        applied: u64,
        members_changed: bool,
    ) -> Option<(Range<u64>, u64)> {
        let exceeds_count = applied >= self.first_index.saturating_add(self.snapshot_count);
        let kept = CATCH_UP_ENTRIES_MAX.min(self.snapshot_count / 2);
        let wanted = if exceeds_count { applied + 1 - kept } else { 0 };
        let wanted = wanted.max(self.truncate_up_to + 1);
        let wanted = wanted.max(self.first_index_within_size_limit(applied));
        let first = self
            .first_to_keep(wanted)
            .max(if members_changed { 2 } else { 1 });
        if first <= self.first_index {
            return None;
        }
        assert!(
            first <= applied + 1,
            "only applied entries may be truncated"
        );
        let term = self
            .term_at(first - 1)
            .expect("the log contains every applied entry that has not been truncated");
        Some((self.first_index..first, term))
    }

    /// Returns the next batch of old log entries to remove, as their index range and the term of the last entry. The
    /// batch is the first `limit` entries of [`RaftLogStore::truncatable`], or all of them if there are fewer. Later
    /// calls return the rest.
    pub(super) fn truncation_step(
        &mut self,
        applied: u64,
        members_changed: bool,
        limit: u64,
    ) -> Option<(Range<u64>, u64)> {
        let (removed, _) = self.truncatable(applied, members_changed)?;
        self.truncate_up_to = self.truncate_up_to.max(removed.end - 1);
        let end = removed.end.min(removed.start.saturating_add(limit));
        Some((removed.start..end, self.term_at(end - 1)?))
    }

    /// Asserts that a step of at most `limit` entries has made the truncation that was due. Before it, the log began at
    /// `first_before`.
    pub(super) fn assert_truncation_step(&self, first_before: u64, applied: u64, limit: u64) {
        let (removed, limit) = (
            self.first_index - first_before,
            limit.min(TRUNCATED_ENTRIES_MAX),
        );
        assert!(removed <= limit, "a truncation step must be short");
        assert!(
            self.has_offers() || removed == limit || self.truncate_up_to < self.first_index,
            "a truncation must continue until it is complete"
        );
        let kept = CATCH_UP_ENTRIES_MAX.min(self.snapshot_count / 2);
        assert!(
            self.has_offers()
                || applied < first_before.saturating_add(self.snapshot_count)
                || self.truncate_up_to
                    >= (applied - kept).min(first_before + TRUNCATED_ENTRIES_MAX - 1),
            "a log with too many applied entries must be cut down to the catch-up entries"
        );
    }

    /// Returns the number of entries in the log, and the approximate size of their data in bytes.
    pub(super) fn entries_and_bytes(&self) -> (u64, u64) {
        let entries = (self.last_index + 1).saturating_sub(self.first_index);
        (entries, self.size.bytes())
    }

    /// Returns the index at which the log should start in order to satisfy its size limit. If the log exceeds the
    /// limit, the index is chosen so that the log shrinks to half of the limit. Entries that have not been applied yet
    /// are always kept. If the log is within the limit, returns 0.
    fn first_index_within_size_limit(&self, applied: u64) -> u64 {
        let min_bytes = scaled(SIZE_LIMIT_MIN_BYTES) as u64;
        let limit_bytes = min_bytes.max(self.storage.kv_bytes() / SIZE_LIMIT_DIVISOR);
        if self.size.bytes() <= limit_bytes {
            return 0;
        }
        self.size.first_within(limit_bytes / 2).min(applied + 1)
    }

    /// Returns the index of the first log entry that a truncation keeps. Normally this is `wanted`. The result is lower
    /// in two cases:
    /// - One truncation may remove at most `TRUNCATED_ENTRIES_MAX` entries.
    /// - The receiver of a snapshot needs all entries after it.
    fn first_to_keep(&self, wanted: u64) -> u64 {
        let offered = self.offers.borrow().lowest_index().unwrap_or(u64::MAX);
        wanted
            .min(self.first_index + TRUNCATED_ENTRIES_MAX)
            .min(offered.saturating_add(1))
    }

    /// Records that old entries have been removed from the log, so that the log now starts at `first_index`.
    /// `first_index` must not be greater than the last log index plus one.
    pub(super) fn truncated(&mut self, first_index: u64) {
        assert!(
            first_index > self.first_index,
            "truncation must advance the first index"
        );
        assert!(
            first_index <= self.last_index + 1,
            "truncation must not go past the end of the log"
        );
        self.first_index = first_index;
        // Keep the last term that starts before `first_index`, because it covers the entry just before the log.
        let covering = self
            .terms
            .partition_point(|(start, _)| *start < first_index);
        self.terms.drain(..covering.saturating_sub(1));
        self.tail.evict_before(first_index);
        self.size.truncate_before(first_index);
    }

    /// Returns the snapshots that are kept for sending to lagging followers.
    pub(super) fn offers(&self) -> RefMut<'_, OutgoingSnapshots> {
        self.offers.borrow_mut()
    }

    pub(super) fn has_offers(&self) -> bool {
        self.offers.borrow().lowest_index().is_some()
    }

    /// Records that `snapshot` has been installed. The snapshot replaces all entries in the log.
    pub(super) fn installed(&mut self, snapshot: &SnapshotMetadata) {
        self.first_index = snapshot.index + 1;
        self.last_index = snapshot.index;
        self.terms = vec![(snapshot.index, snapshot.term)];
        self.tail = LogTailCache::default();
        self.size = RaftLogSizeTracker::default();
    }

    /// Returns the term of the log entry at `index`. This works for every entry in the log, and also for the entry just
    /// before the first one. Returns `None` for any other index.
    pub(super) fn term_at(&self, index: u64) -> Option<u64> {
        if index + 1 < self.first_index || index > self.last_index {
            return None;
        }
        let after = self.terms.partition_point(|(start, _)| *start <= index);
        let (_, term) = self.terms[after.checked_sub(1)?];
        Some(term)
    }

    /// Checks that the log in memory agrees with `stored`, which has just been loaded from the store.
    pub(super) fn compare_with(&self, stored: &LoadedStore) -> Result<(), String> {
        let compare = |what: &str, memory: &[(u64, u64)], store: &[(u64, u64)]| {
            if memory == store {
                return Ok(());
            }
            Err(format!(
                "the raft log's {what} are {memory:?} in memory, but {store:?} in the store"
            ))
        };
        let (first, last) = (stored.first_index, stored.last_index);
        let bounds = (self.first_index, self.last_index);
        compare("first and last index", &[bounds], &[(first, last)])?;
        let vote = |state: &HardState| [(state.term, state.vote)];
        let (own, loaded) = (vote(&self.hard_state), vote(&stored.hard_state));
        compare("term and vote", &own, &loaded)?;
        // The store does not know where the term before its first entry began.
        let clamp = |&(start, term): &(u64, u64)| (start.max(first - 1), term);
        let terms: Vec<_> = self.terms.iter().map(clamp).collect();
        compare("first indices of the terms", &terms, &stored.terms)?;
        let size: usize = self.tail.entries.iter().map(encoded_size).sum();
        if self.tail.bytes != size {
            return Err(format!(
                "the size of the cached log entries is counted as {} bytes, but they add up to {size}",
                self.tail.bytes
            ));
        }
        let from = self.tail.first_index().unwrap_or(last + 1).min(last + 1);
        let entries = self.storage.entries(from, last + 1, u64::MAX);
        if !entries.is_ok_and(|entries| self.tail.entries == entries) {
            return Err(format!(
                "the cached log entries from index {from} on differ from the stored ones"
            ));
        }
        Ok(())
    }

    fn read(&self, low: u64, high: u64, max_bytes: u64) -> Result<Vec<Entry>, StorageError> {
        let newest = self.tail.entries.back();
        assert!(
            newest.is_none_or(|newest| newest.index == self.last_index),
            "the cache must end with the last entry of the log"
        );
        let from_tail = self
            .tail
            .first_index()
            .map_or(high, |first| first.clamp(low, high));
        let mut entries = Vec::new();
        if low < from_tail {
            entries = self.storage.entries(low, from_tail, max_bytes)?;
            if (entries.len() as u64) < from_tail - low {
                return Ok(entries);
            }
        }
        entries.extend(self.tail.range(from_tail, high).cloned());
        raft::util::limit_size(&mut entries, Some(max_bytes));
        Ok(entries)
    }
}

impl raft::Storage for RaftLogStore {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(RaftState::new(
            self.hard_state.clone(),
            self.conf_state.clone(),
        ))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        if low < self.first_index {
            return Err(raft::StorageError::Compacted.into());
        }
        assert!(
            high <= self.last_index + 1,
            "raft must not request entries beyond the end of the stored log"
        );
        match self.read(low, high, max_size.into().unwrap_or(u64::MAX)) {
            Ok(entries) => Ok(entries),
            Err(failure) => {
                *self.failure.borrow_mut() = Some(failure);
                if context.can_async() {
                    Err(raft::StorageError::LogTemporarilyUnavailable.into())
                } else {
                    Ok(Vec::new())
                }
            }
        }
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        // The term of the entry just before the log is known too. Index 0 has term 0.
        if index + 1 < self.first_index {
            return Err(raft::StorageError::Compacted.into());
        }
        if index == 0 {
            return Ok(0);
        }
        self.term_at(index)
            .ok_or_else(|| raft::StorageError::Unavailable.into())
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.first_index)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last_index)
    }

    fn snapshot(&self, _request_index: u64, to: u64) -> raft::Result<Snapshot> {
        let mut offers = self.offers.borrow_mut();
        match offers.announce(to, &self.storage, self.first_index) {
            Ok(snapshot) => Ok(snapshot),
            Err(failure) => {
                *self.failure.borrow_mut() = Some(failure);
                Err(raft::StorageError::SnapshotTemporarilyUnavailable.into())
            }
        }
    }
}

/// In-memory cache of the newest log entries. It holds consecutive entries and ends with the last entry of the log.
/// After each insertion, old entries are evicted until the cache is within its limits on entry count and total size.
#[derive(Default)]
struct LogTailCache {
    entries: VecDeque<Entry>,
    bytes: usize,
}

impl LogTailCache {
    fn first_index(&self) -> Option<u64> {
        self.entries.front().map(|entry| entry.index)
    }

    fn push(&mut self, entry: Entry) {
        self.bytes += encoded_size(&entry);
        self.entries.push_back(entry);
        while self.entries.len() > tail_entries_max() || self.bytes > TAIL_BYTES_MAX {
            let Some(oldest) = self.entries.pop_front() else {
                return;
            };
            self.bytes -= encoded_size(&oldest);
        }
    }

    fn truncate(&mut self, from: u64) {
        while self.entries.back().is_some_and(|entry| entry.index >= from) {
            let newest = self
                .entries
                .pop_back()
                .expect("the cache is not empty, as the loop condition has just checked");
            self.bytes -= encoded_size(&newest);
        }
    }

    fn evict_before(&mut self, first_index: u64) {
        while self
            .entries
            .front()
            .is_some_and(|entry| entry.index < first_index)
        {
            let oldest = self
                .entries
                .pop_front()
                .expect("the cache is not empty, as the loop condition has just checked");
            self.bytes -= encoded_size(&oldest);
        }
    }

    /// Returns the entries in `[low, high)`. The range must lie within the cache.
    fn range(&self, low: u64, high: u64) -> impl Iterator<Item = &Entry> {
        let skip = self
            .first_index()
            .map_or(0, |first| low.saturating_sub(first));
        self.entries
            .iter()
            .skip(usize::try_from(skip).unwrap_or(usize::MAX))
            .take_while(move |entry| entry.index < high)
    }
}

fn encoded_size(entry: &Entry) -> usize {
    entry.compute_size() as usize
}

#[cfg(test)]
mod tests;
