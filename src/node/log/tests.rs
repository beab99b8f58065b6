//! Tests of the stored raft log and its cache.

use super::*;
use crate::state::{MemberRecord, Version};
use crate::storage::{CommitDurability, StoreOpenOrCreateOptions};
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
    let identity = StoreOpenOrCreateOptions {
        version: Version::OLDEST,
        cluster_id: 1,
        member_id: 1,
        members: &[(1, MemberRecord::UNKNOWN)],
        may_create: true,
        new_store_id: 1,
        counter: None,
    };
    let (storage, loaded) = Storage::open(
        InMemoryBackend::new(),
        InMemoryBackend::new(),
        InMemoryBackend::new(),
        &identity,
        1 << 20,
    )
    .unwrap();
    RaftLogStore::new(storage, &loaded, 10, OutgoingSnapshots::new(7, 1 << 20))
}

fn append(log: &mut RaftLogStore, new: Vec<Entry>) {
    let transaction = log.storage.begin(CommitDurability::Deferred).unwrap();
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
fn log_entries_are_read_from_both_cache_and_store() {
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
fn cache_of_newest_log_entries_stays_within_its_limits() {
    let mut log = log();
    for first in (1..20_000).step_by(1000) {
        append(&mut log, entries(first..=first + 999, 1, 10));
    }
    assert_eq!(log.tail.entries.len(), tail_entries_max());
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

/// Truncates the log in the same way as the event loop does once it has applied the entry at index `applied`. Returns
/// the index range of the removed entries.
fn truncate(log: &mut RaftLogStore, applied: u64) -> Option<Range<u64>> {
    let (removed, term) = log.truncatable(applied, false)?;
    let transaction = log.storage.begin(CommitDurability::Deferred).unwrap();
    transaction
        .tables()
        .truncate(removed.clone(), term)
        .unwrap();
    transaction.commit().unwrap();
    log.truncated(removed.end);
    Some(removed)
}

#[test]
fn number_of_applied_entries_kept_by_log_truncation_is_half_the_snapshot_count() {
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
fn truncated_log_still_knows_the_term_of_the_last_removed_entry() {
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
fn log_can_be_truncated_on_request_even_below_the_entry_limit() {
    let mut log = log();
    append(&mut log, entries(1..=30, 1, 10));
    assert_eq!(truncate(&mut log, 4), None);
    log.request_truncation(3);
    assert_eq!(truncate(&mut log, 5), Some(1..4));
    assert_eq!(truncate(&mut log, 6), None);
    // The limit on the entry count still applies if it removes more entries than were requested. A truncation that one
    // step leaves unfinished continues in the next step.
    assert_eq!(log.truncation_step(20, false, 8), Some((4..12, 1)));
    log.truncated(12);
    assert_eq!(truncate(&mut log, 20), Some(12..16));
    assert_eq!(truncate(&mut log, 21), None);
}

#[test]
fn log_is_truncated_when_its_entries_exceed_the_size_limit() {
    let mut log = log();
    log.snapshot_count = 10_000;
    let megabytes = SIZE_LIMIT_MIN_BYTES as u64 >> 20;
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
fn large_log_truncation_is_split_into_batches() {
    let mut log = log();
    let last = 3 * TRUNCATED_ENTRIES_MAX;
    append(&mut log, entries(1..=last, 1, 0));
    let steps: Vec<_> = std::iter::from_fn(|| truncate(&mut log, last)).collect();
    let first = TRUNCATED_ENTRIES_MAX + 1;
    assert_eq!(steps[0], 1..first);
    assert_eq!(steps.last().unwrap().end, last + 1 - 5);
}

#[test]
fn log_read_error_is_reported_to_the_event_loop_instead_of_raft() {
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
