//! Implements the raft-rs storage interface. The newest entries are served from memory and older ones from the store.
//!
//! raft-rs panics on a storage error. A store failure is therefore recorded here, and raft gets a harmless result. The
//! event loop checks [`RaftLogStore::take_failure`] before it acts on raft's next output, and stops if there was a failure.

use super::snapshot::offers::SnapshotOffers;
use crate::storage::{LoadedStore, LogSize, Storage, StorageError};
use protobuf::Message as _;
use raft::eraftpb::{ConfState, Entry, HardState, Snapshot, SnapshotMetadata};
use raft::{GetEntriesContext, RaftState};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::ops::Range;

/// Maximum number of entries cached in memory. A follower that lags further is served from the store.
const TAIL_ENTRIES_MAX: usize = 4096;

/// Maximum total size of the entries cached in memory, in bytes.
const TAIL_BYTES_MAX: usize = 16 << 20;

/// Maximum number of applied entries kept in the log for slightly lagging followers (etcd's
/// `DefaultSnapshotCatchUpEntries`). The log also keeps no more than half of `--snapshot-count`.
const CATCH_UP_ENTRIES_MAX: u64 = 5_000;

/// Minimum size limit of the log, in bytes. The actual limit is the larger of this value and `1 / SHARE_OF_KEYS` of the
/// key-value data, because a follower that needs truncated entries must receive all of that data as a snapshot.
const SIZE_LIMIT_MIN_BYTES: u64 = 64 << 20;
const SIZE_LIMIT_DIVISOR: u64 = 4;

/// Maximum number of entries removed in one transaction, so that a sharply lowered `--snapshot-count` does not stall
/// the member.
const TRUNCATED_ENTRIES_MAX: u64 = 10_000;

/// The stored raft log, with an in-memory cache of its newest entries and its terms.
pub(super) struct RaftLogStore {
    storage: Storage,
    hard_state: HardState,
    conf_state: ConfState,
    first_index: u64,
    last_index: u64,
    /// First index and term number of each term, in order, so that term lookups need no disk access. The first element
    /// covers the entry just before the start of the log.
    terms: Vec<(u64, u64)>,
    tail: LogTailCache,
    size: LogSize,
    /// Number of applied entries after which the log is truncated.
    snapshot_count: u64,
    /// Applied entries up to this index are truncated even if `snapshot_count` has not been reached.
    truncate_up_to: u64,
    /// Snapshots offered to followers that need truncated entries.
    offers: RefCell<SnapshotOffers>,
    failure: RefCell<Option<StorageError>>,
}

impl RaftLogStore {
    pub(super) fn new(
        storage: Storage,
        loaded: &LoadedStore,
        snapshot_count: u64,
        offers: SnapshotOffers,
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

    /// Returns the storage error recorded since the last call. If there is one, the caller must not act on raft's
    /// output since then.
    pub(super) fn take_failure(&self) -> Option<StorageError> {
        self.failure.borrow_mut().take()
    }

    /// Returns the term, vote and commit index. Fields that need not be durable may be newer than the last transaction.
    pub(super) fn hard_state(&self) -> &HardState {
        &self.hard_state
    }

    /// Updates the in-memory hard state. The caller is responsible for storing it.
    pub(super) fn set_hard_state(&mut self, hard_state: HardState) {
        self.hard_state = hard_state;
    }

    /// Returns the ids of all voters.
    pub(super) fn voters(&self) -> &[u64] {
        &self.conf_state.voters
    }

    /// Returns the last index in the store.
    pub(super) fn stored_last_index(&self) -> u64 {
        self.last_index
    }

    /// Whether `entries` start after the end of the log, so that they replace no existing entry.
    pub(super) fn is_continued_by(&self, entries: &[Entry]) -> bool {
        entries
            .first()
            .is_none_or(|first| first.index > self.last_index)
    }

    /// Records entries that have been stored. If they overlap the log, they replace everything from their first index
    /// on.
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
        for entry in entries {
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
    }

    /// Marks the applied entries up to `index` for truncation.
    pub(super) fn request_truncation(&mut self, index: u64) {
        self.truncate_up_to = index;
    }

    /// Returns the range of entries that can be truncated once index `applied` is applied, and the term of the last
    /// entry in it.
    ///
    /// The very first entry is truncated as soon as the membership changes (`members_changed`). Only the initial members know the
    /// state before that entry, and truncating it forces raft to send new members a snapshot.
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
        let term = self
            .term_at(first - 1)
            .expect("the log contains every applied entry that has not been truncated");
        Some((self.first_index..first, term))
    }

    /// Returns the first `limit` entries of [`RaftLogStore::truncatable`] and the term of the last one. The rest stay
    /// truncatable for later steps.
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

    /// Returns the first index to keep in order to shrink the log to half of its size limit, or 0 if the log is within
    /// the limit. Unapplied entries are always kept.
    fn first_index_within_size_limit(&self, applied: u64) -> u64 {
        let limit_bytes = SIZE_LIMIT_MIN_BYTES.max(self.storage.kv_bytes() / SIZE_LIMIT_DIVISOR);
        if self.size.bytes() <= limit_bytes {
            return 0;
        }
        self.size.first_within(limit_bytes / 2).min(applied + 1)
    }

    /// Lowers `wanted`, the desired new first index, to respect the batch limit and to keep the entries after any
    /// offered snapshot.
    fn first_to_keep(&self, wanted: u64) -> u64 {
        let offered = self.offers.borrow().lowest_index().unwrap_or(u64::MAX);
        wanted
            .min(self.first_index + TRUNCATED_ENTRIES_MAX)
            .min(offered.saturating_add(1))
    }

    /// Records that the log has been truncated and starts at `first_index`, which is at most one past its last index.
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

    /// Returns the snapshots offered to other members.
    pub(super) fn offers(&mut self) -> &mut SnapshotOffers {
        self.offers.get_mut()
    }

    /// Records that `snapshot` has been installed and replaces all entries.
    pub(super) fn installed(&mut self, snapshot: &SnapshotMetadata) {
        self.first_index = snapshot.index + 1;
        self.last_index = snapshot.index;
        self.terms = vec![(snapshot.index, snapshot.term)];
        self.tail = LogTailCache::default();
        self.size = LogSize::default();
        self.conf_state = snapshot.get_conf_state().clone();
    }

    /// Returns the term of an entry in the log or of the entry just before it; `None` for any other index.
    pub(super) fn term_at(&self, index: u64) -> Option<u64> {
        if index + 1 < self.first_index || index > self.last_index {
            return None;
        }
        let after = self.terms.partition_point(|(start, _)| *start <= index);
        let (_, term) = self.terms[after.checked_sub(1)?];
        Some(term)
    }

    fn read(&self, low: u64, high: u64, max_bytes: u64) -> Result<Vec<Entry>, StorageError> {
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
            "raft requests only stored entries"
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

/// In-memory cache of the newest entries, contiguous up to the end of the log. Its count and size limits hold after
/// every push.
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
        while self.entries.len() > TAIL_ENTRIES_MAX || self.bytes > TAIL_BYTES_MAX {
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
                .expect("the loop condition found an entry");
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
                .expect("the loop condition found an entry");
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
mod tests {
    use super::*;
    use crate::state::{MemberRecord, Version};
    use crate::storage::{Durability, StoreIdentity};
    use raft::Storage as _;
    use redb::backends::InMemoryBackend;

    fn entries(indexes: std::ops::RangeInclusive<u64>, term: u64, size: usize) -> Vec<Entry> {
        let entry = |index| Entry {
            index,
            term,
            data: vec![7; size].into(),
            ..Entry::default()
        };
        indexes.map(entry).collect()
    }

    fn log() -> RaftLogStore {
        let identity = StoreIdentity {
            version: Version::OLDEST,
            cluster_id: 1,
            member_id: 1,
            members: &[(1, MemberRecord::UNKNOWN)],
            may_create: true,
            new_store_id: 1,
        };
        let (storage, loaded) = Storage::open(
            InMemoryBackend::new(),
            InMemoryBackend::new(),
            InMemoryBackend::new(),
            &identity,
            1 << 20,
        )
        .unwrap();
        RaftLogStore::new(storage, &loaded, 10, SnapshotOffers::new(7, 1 << 20))
    }

    fn append(log: &mut RaftLogStore, new: Vec<Entry>) {
        let transaction = log.storage.begin(Durability::Deferred).unwrap();
        transaction.tables().append(&new, log.last_index).unwrap();
        transaction.commit().unwrap();
        log.appended(new);
    }

    fn read(log: &RaftLogStore, low: u64, high: u64, max_bytes: Option<u64>) -> Vec<(u64, u64)> {
        let entries = log
            .entries(low, high, max_bytes, GetEntriesContext::empty(false))
            .unwrap();
        entries
            .iter()
            .map(|entry| (entry.index, entry.term))
            .collect()
    }

    #[test]
    fn entries_are_read_from_both_cache_and_store() {
        let mut log = log();
        let size = TAIL_BYTES_MAX / 4;
        append(&mut log, entries(1..=10, 1, size));
        let in_memory = log.tail.first_index().unwrap();
        assert!(
            in_memory > 1 && in_memory < 10,
            "the test needs some entries evicted from the cache"
        );
        let all: Vec<_> = (1..=10).map(|index| (index, 1)).collect();
        assert_eq!(read(&log, 1, 11, None), all);
        assert_eq!(read(&log, in_memory - 1, in_memory + 1, None).len(), 2);
        assert_eq!(read(&log, 1, 11, Some(size as u64)).len(), 1);
        assert_eq!(read(&log, 10, 11, Some(0)), [(10, 1)]);
    }

    #[test]
    fn tail_cache_stays_within_its_limits() {
        let mut log = log();
        for first in (1..20_000).step_by(1000) {
            append(&mut log, entries(first..=first + 999, 1, 10));
        }
        assert_eq!(log.tail.entries.len(), TAIL_ENTRIES_MAX);
        let total_bytes: usize = log.tail.entries.iter().map(encoded_size).sum();
        assert_eq!(log.tail.bytes, total_bytes);
    }

    #[test]
    fn conflicting_entries_replace_the_log_suffix() {
        let mut log = log();
        append(&mut log, entries(1..=6, 1, 10));
        append(&mut log, entries(4..=5, 3, 10));
        assert_eq!(log.last_index().unwrap(), 5);
        assert_eq!(
            read(&log, 1, 6, None),
            [(1, 1), (2, 1), (3, 1), (4, 3), (5, 3)]
        );
        let terms: Vec<_> = (0..=6).map(|index| log.term(index).ok()).collect();
        assert_eq!(
            terms,
            [Some(0), Some(1), Some(1), Some(1), Some(3), Some(3), None]
        );
    }

    /// Truncates the log as apply does, and returns the removed range.
    fn truncate(log: &mut RaftLogStore, applied: u64) -> Option<Range<u64>> {
        let (removed, term) = log.truncatable(applied, false)?;
        let transaction = log.storage.begin(Durability::Deferred).unwrap();
        transaction
            .tables()
            .truncate(removed.clone(), term)
            .unwrap();
        transaction.commit().unwrap();
        log.truncated(removed.end);
        Some(removed)
    }

    #[test]
    fn log_is_truncated_at_snapshot_count_and_keeps_half_of_it() {
        let mut log = log();
        append(&mut log, entries(1..=30, 1, 10));
        assert_eq!(truncate(&mut log, 10), None);
        assert_eq!(truncate(&mut log, 11), Some(1..7));
        assert_eq!(truncate(&mut log, 16), None);
        assert_eq!(truncate(&mut log, 17), Some(7..13));
        assert_eq!(log.first_index().unwrap(), 13);
        assert_eq!(log.tail.first_index(), Some(13));
        assert_eq!(read(&log, 13, 15, None), [(13, 1), (14, 1)]);
    }

    #[test]
    fn truncated_entries_report_compacted_but_the_last_term_is_kept() {
        let mut log = log();
        append(&mut log, entries(1..=4, 1, 10));
        append(&mut log, entries(5..=5, 2, 10));
        append(&mut log, entries(6..=6, 3, 10));
        append(&mut log, entries(7..=20, 5, 10));
        assert_eq!(truncate(&mut log, 11), Some(1..7));
        assert_eq!(log.terms, [(6, 3), (7, 5)]);
        let compacted = raft::Error::Store(raft::StorageError::Compacted);
        assert_eq!(
            log.term(0),
            Err(raft::Error::Store(raft::StorageError::Compacted))
        );
        assert_eq!(
            log.term(5),
            Err(raft::Error::Store(raft::StorageError::Compacted))
        );
        assert_eq!((log.term(6), log.term(7)), (Ok(3), Ok(5)));
        let removed = log.entries(6, 8, None, GetEntriesContext::empty(false));
        assert_eq!(removed, Err(compacted));
        assert!(log.take_failure().is_none());
    }

    #[test]
    fn fully_truncated_log_accepts_new_entries() {
        let mut log = log();
        log.snapshot_count = 1;
        append(&mut log, entries(1..=3, 4, 10));
        assert_eq!(truncate(&mut log, 3), Some(1..4));
        assert_eq!((log.first_index(), log.last_index()), (Ok(4), Ok(3)));
        assert_eq!((log.term(3), log.term(2).ok()), (Ok(4), None));
        append(&mut log, entries(4..=5, 6, 10));
        assert_eq!(read(&log, 4, 6, None), [(4, 6), (5, 6)]);
        assert_eq!(log.term(3), Ok(4));
    }

    #[test]
    fn requested_truncation_happens_below_snapshot_count() {
        let mut log = log();
        append(&mut log, entries(1..=30, 1, 10));
        assert_eq!(truncate(&mut log, 4), None);
        log.request_truncation(3);
        assert_eq!(truncate(&mut log, 5), Some(1..4));
        assert_eq!(truncate(&mut log, 6), None);
        // Truncation by count still applies if it removes more, and it continues after a partial step.
        assert_eq!(log.truncation_step(20, false, 8), Some((4..12, 1)));
        log.truncated(12);
        assert_eq!(truncate(&mut log, 20), Some(12..16));
        assert_eq!(truncate(&mut log, 21), None);
    }

    #[test]
    fn log_of_large_entries_is_truncated_by_size() {
        let mut log = log();
        log.snapshot_count = 10_000;
        let megabytes = SIZE_LIMIT_MIN_BYTES >> 20;
        append(&mut log, entries(1..=megabytes, 1, 1 << 20));
        assert_eq!(truncate(&mut log, megabytes), None);
        append(&mut log, entries(megabytes + 1..=megabytes + 1, 1, 1 << 20));
        let half = megabytes / 2;
        assert_eq!(truncate(&mut log, megabytes + 1), Some(1..half + 2));
        // Unapplied entries are kept.
        append(&mut log, entries(megabytes + 2..=3 * megabytes, 1, 1 << 20));
        let applied = megabytes + 2;
        assert_eq!(truncate(&mut log, applied), Some(half + 2..applied + 1));
    }

    #[test]
    fn large_truncation_is_split_into_batches() {
        let mut log = log();
        let last = 3 * TRUNCATED_ENTRIES_MAX;
        append(&mut log, entries(1..=last, 1, 0));
        let steps: Vec<_> = std::iter::from_fn(|| truncate(&mut log, last)).collect();
        let first = TRUNCATED_ENTRIES_MAX + 1;
        assert_eq!(steps[0], 1..first);
        assert_eq!(steps.last().unwrap().end, last + 1 - 5);
    }

    #[test]
    fn store_failure_is_recorded_instead_of_returned_to_raft() {
        let mut log = log();
        append(&mut log, entries(1..=3, 1, 10));
        // Pretend that the log has an entry that is missing from the store.
        log.tail.truncate(1);
        log.last_index = 4;
        assert_eq!(read(&log, 1, 5, None), []);
        assert!(matches!(
            log.take_failure(),
            Some(StorageError::Corrupt { .. })
        ));
        assert!(log.take_failure().is_none());
    }
}
