//! Model-based tests that compare the key index with a linear scan over a list of all versions.

use super::index::ReadRevision;
use super::{CompactionSweep, KvIndex};
use crate::state::command::KeyAndRangeEnd;
use crate::state::lease::LeaseTable;
use crate::state::record::{KvRecord, KvRevision};
use crate::test_size::thorough;
use bytes::Bytes;
use proptest::prelude::RngExt as _;
use proptest::test_runner::{RngAlgorithm, TestRng};
use std::collections::BTreeMap;
use std::ops::ControlFlow;

/// Number of distinct keys, enough for a tree of three levels.
const KEYS: u32 = 6_000;
const REVISIONS: i64 = 20_000;

struct KvIndexWithReferenceModel {
    random: TestRng,
    index: KvIndex,
    versions: BTreeMap<KvRevision, KvRecord>,
}

impl KvIndexWithReferenceModel {
    fn new(seed: u8) -> KvIndexWithReferenceModel {
        KvIndexWithReferenceModel {
            random: TestRng::from_seed(RngAlgorithm::XorShift, &[seed; 16]),
            index: KvIndex::restore(1, -1, LeaseTable::default(), BTreeMap::new()),
            versions: BTreeMap::new(),
        }
    }

    /// Returns a random key. Some of the keys are long. Long keys make the B+ tree split leaves that exceed the size
    /// limit in bytes, so that the tests cover this kind of split too.
    fn key(&mut self) -> Bytes {
        let number = self.random.random_range(0..KEYS);
        let length = if number.is_multiple_of(97) { 2_000 } else { 6 };
        format!("{number:0length$}").into()
    }

    fn write(&mut self, tombstone: bool) {
        let main = self.index.revision + 1;
        let at = KvRevision { main, sub: 0 };
        let record = KvRecord {
            key: self.key(),
            create_revision: main,
            version: i64::from(!tombstone),
            tombstone,
            ..KvRecord::default()
        };
        self.index.record(at, &record);
        self.index.revision = main;
        self.versions.insert(at, record);
    }

    /// Deletes a random selection of the live keys in one revision.
    fn delete_many(&mut self, share: f64) {
        let all = KeyAndRangeEnd {
            key: "0".into(),
            range_end: Bytes::from_static(b"\0"),
        };
        let live = self.expected(&all, self.index.revision).into_iter();
        let mut keys: Vec<Bytes> = live.map(|(key, _)| key).collect();
        keys.retain(|_| self.random.random_bool(share));
        self.index.revision += 1;
        let main = self.index.revision;
        self.index.delete_sorted(KvRevision { main, sub: 0 }, &keys);
        for (sub, key) in (0..).zip(keys) {
            let record = KvRecord {
                key,
                tombstone: true,
                ..KvRecord::default()
            };
            self.versions.insert(KvRevision { main, sub }, record);
        }
    }

    /// Returns the keys of `range` that exist at `revision`, each with its mod revision.
    fn expected(&self, range: &KeyAndRangeEnd, revision: i64) -> Vec<(Bytes, i64)> {
        let mut newest = BTreeMap::new();
        for (at, record) in &self.versions {
            if at.main <= revision && range.contains(&record.key) {
                newest.insert(record.key.clone(), (at.main, record.tombstone));
            }
        }
        let live = newest.into_iter().filter(|(_, (_, tombstone))| !tombstone);
        live.map(|(key, (at, _))| (key, at)).collect()
    }

    fn compare(&mut self) {
        let newest = self.index.revision;
        let past = self
            .random
            .random_range(self.index.compact_revision.max(1)..=newest);
        let (key, range_end) = (self.key(), self.key());
        let ranges = [
            KeyAndRangeEnd::single(&key),
            KeyAndRangeEnd {
                key: "0".into(),
                range_end: Bytes::from_static(b"\0"),
            },
            KeyAndRangeEnd { key, range_end },
        ];
        for range in &ranges {
            let from = past.max(self.index.compact_revision + 1);
            let changes = self
                .versions
                .iter()
                .filter(|(at, record)| at.main >= from && range.contains(&record.key));
            let changes: Vec<KvRevision> = changes.map(|(at, _)| *at).collect();
            if let Some(too_few) = changes.len().checked_sub(1) {
                assert_eq!(self.index.changes_since(range, from, too_few), None);
            }
            assert_eq!(
                self.index.changes_since(range, from, changes.len()),
                Some(changes)
            );
            for (read, revision) in [
                (ReadRevision::Newest, newest),
                (ReadRevision::Revision(past), past),
            ] {
                let mut found = Vec::new();
                self.index.visit(range, read, |key, meta| {
                    found.push((Bytes::copy_from_slice(key), meta.at.main));
                    ControlFlow::Continue(())
                });
                let expected = self.expected(range, revision);
                assert_eq!(found, expected, "{range:?} at {revision}");
                assert_eq!(self.index.count(range, read), expected.len());
            }
        }
    }

    /// Replaces the index with one rebuilt from the stored versions, as a restart does.
    fn restart(&mut self) {
        let (revision, compacted) = (self.index.revision, self.index.compact_revision);
        let restored = KvIndex::restore(
            revision,
            compacted,
            LeaseTable::default(),
            self.versions.clone(),
        );
        assert!(restored == self.index);
        self.index = restored;
    }

    fn compact(&mut self) {
        let revision = self
            .random
            .random_range(self.index.compact_revision.max(1)..=self.index.revision);
        let removed = self.index.compact_in_one_step(revision, revision);
        let mut last: BTreeMap<Bytes, KvRevision> = BTreeMap::new();
        let mut expected = Vec::new();
        for (at, record) in self.versions.range(
            ..=KvRevision {
                main: revision,
                sub: i64::MAX,
            },
        ) {
            expected.extend(last.insert(record.key.clone(), *at));
        }
        let is_tombstone = |at: &KvRevision| self.versions[at].tombstone;
        expected.extend(last.into_values().filter(is_tombstone));
        expected.sort_unstable();
        assert_eq!(removed, expected);
        for at in removed {
            self.versions.remove(&at);
        }
    }
}

#[test]
fn key_index_returns_the_same_results_as_a_linear_scan() {
    for seed in 1..=thorough(2, 3) {
        let mut model = KvIndexWithReferenceModel::new(seed);
        for revision in 0..REVISIONS {
            // The first half mostly creates keys, and the second half mostly deletes them.
            let deletes = if revision < REVISIONS / 2 { 0.1 } else { 0.8 };
            let tombstone = model.random.random_bool(deletes);
            model.write(tombstone);
            if revision % 2_000 == 1_200 {
                model.delete_many(if seed == 1 { 1.0 } else { 0.3 });
            }
            if revision % 4_400 == 0 {
                model.restart();
            }
            if revision % 400 == 0 {
                model.compare();
            }
            if revision % 3_000 == 2_999 {
                model.compact();
                model.compare();
            }
        }
        assert_eq!(model.index.records().len(), model.versions.len());
        model.restart();
    }
}

#[test]
fn incremental_compaction_stays_correct_across_writes_and_restarts() {
    const BUDGET: usize = 40;
    let mut model = KvIndexWithReferenceModel::new(1);
    let write = |model: &mut KvIndexWithReferenceModel, count| {
        for _ in 0..count {
            let tombstone = model.random.random_bool(0.5);
            model.write(tombstone);
        }
    };
    for restart_at in [None, Some(30), Some(100), None] {
        write(&mut model, 3_000);
        model.delete_many(0.5);
        write(&mut model, 3_000);
        // This deletion is after the compacted revision.
        model.delete_many(0.1);
        let revision = model.index.revision - 500;
        model.index.compact_revision = revision;
        let mut sweep = CompactionSweep::new(&model.index);
        let mut steps = 0;
        while !sweep.is_done() {
            let removed = sweep.step(&mut model.index, &mut BUDGET.clone());
            assert!(removed.len() <= BUDGET);
            for at in removed {
                assert!(model.versions.remove(&at).is_some());
            }
            write(&mut model, 3);
            steps += 1;
            if steps % 50 == 0 {
                model.compare();
            }
            if restart_at == Some(steps) {
                model.restart();
                sweep = CompactionSweep::new(&model.index);
            }
        }
        assert_eq!(model.index.records(), model.versions);
        let missed = model
            .index
            .clone()
            .compact_in_one_step(revision, revision - 1);
        assert_eq!(missed, []);
    }
}

#[test]
fn incremental_compaction_gives_the_same_index_as_compacting_at_once() {
    let mut model = KvIndexWithReferenceModel::new(2);
    for number in 0..10_000 {
        model.write(number % 3 == 0);
        if [4_000, 8_996, 9_500].contains(&number) {
            model.delete_many(0.3);
        }
    }
    let mut at_once = model.index.clone();
    let expected = at_once.compact_in_one_step(9_000, 8_999);
    model.index.compact_revision = 9_000;
    assert!(model.index == at_once, "equal before the sweep");
    let mut removed =
        CompactionSweep::new(&model.index).step(&mut model.index, &mut usize::MAX.clone());
    removed.sort_unstable();
    assert_eq!(removed, expected);
    assert!(model.index == at_once, "equal after the sweep");
}

#[test]
fn key_index_can_be_restored_with_very_long_keys() {
    let record = |main: i64| {
        let key = format!("{main:020000}").into();
        (
            KvRevision { main, sub: 0 },
            KvRecord {
                key,
                ..KvRecord::default()
            },
        )
    };
    let records: BTreeMap<_, _> = (2..40).map(record).collect();
    let index = KvIndex::restore(39, -1, LeaseTable::default(), records.clone());
    for (at, record) in records {
        assert_eq!(index.newest(&record.key).unwrap().at, at);
    }
}

#[test]
fn restored_tombstone_is_not_attached_to_a_lease() {
    let record = |key: &'static str, tombstone| KvRecord {
        key: key.into(),
        lease: 7,
        tombstone,
        ..KvRecord::default()
    };
    let records = BTreeMap::from([
        (KvRevision { main: 2, sub: 0 }, record("deleted", true)),
        (KvRevision { main: 3, sub: 0 }, record("live", false)),
    ]);
    let index = KvIndex::restore(3, -1, LeaseTable::default(), records);
    assert_eq!(Vec::from_iter(index.leases.keys(7)), ["live"]);
}
