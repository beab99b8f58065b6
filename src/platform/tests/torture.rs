//! Crash test of redb with power cuts at random times. No acknowledged row may be lost, no unwritten row may appear,
//! and the database must always reopen.

use super::fixture::simulate;
use crate::platform::seeded_rng::SeededRng;
use crate::platform::{Disk, SimDisk};
use crate::test_size::thorough;
use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition};
use std::collections::BTreeMap;
use std::time::Duration;

const ROWS: TableDefinition<u64, &[u8]> = TableDefinition::new("rows");
const BOOTS: u64 = 4;
const COMMITS_MAX: u64 = 40;

/// Selects when the crash test treats a written row as acknowledged: before or after the row has become durable.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WriteAcknowledgementTiming {
    AfterDurable,
    /// Acknowledges each row before the row has become durable. This is a deliberate bug, which the crash test must
    /// detect.
    BeforeDurable,
}

/// The rows that the test expects in the database after a crash. Acknowledged rows must be present. Rows whose commit
/// was still in progress may be present or missing.
#[derive(Default)]
struct ExpectedRowsAfterCrash {
    acknowledged: BTreeMap<u64, Vec<u8>>,
    /// Rows whose commit has started but which are not acknowledged yet, in commit order.
    in_flight: Vec<(u64, Vec<u8>)>,
    next_row: u64,
}

#[derive(Debug, Default, PartialEq, Eq)]
struct CrashTestOutcome {
    acknowledged: usize,
    lost: usize,
    in_flight: usize,
    in_flight_kept: usize,
    fingerprint: u64,
}

impl ExpectedRowsAfterCrash {
    fn acknowledge_all(&mut self) {
        self.acknowledged.extend(self.in_flight.drain(..));
    }

    /// Compares the `rows` that the database contains after a crash with the expected rows. Afterwards, every row in
    /// `rows` is treated as acknowledged, so it must survive all later crashes.
    fn check(&mut self, rows: BTreeMap<u64, Vec<u8>>, outcome: &mut CrashTestOutcome) {
        for (row, data) in &self.acknowledged {
            match rows.get(row) {
                Some(kept) => assert_eq!(kept, data, "row {row} changed"),
                None => outcome.lost += 1,
            }
        }
        let in_flight = std::mem::take(&mut self.in_flight);
        outcome.in_flight += in_flight.len();
        let kept = |(row, data): &&(u64, Vec<u8>)| rows.get(row) == Some(data);
        let prefix = in_flight.iter().take_while(kept).count();
        assert_eq!(
            in_flight.iter().filter(kept).count(),
            prefix,
            "commits reordered"
        );
        outcome.in_flight_kept += prefix;
        let known = rows.keys().all(|row| {
            self.acknowledged.contains_key(row) || in_flight[..prefix].iter().any(|(r, _)| r == row)
        });
        assert!(known, "the database contains a row that was never written");
        self.acknowledged = rows;
    }
}

fn read_all(database: &Database) -> BTreeMap<u64, Vec<u8>> {
    let reading = database.begin_read().unwrap();
    match reading.open_table(ROWS) {
        Ok(table) => table
            .iter()
            .unwrap()
            .map(|entry| {
                let (row, data) = entry.unwrap();
                (row.value(), data.value().to_vec())
            })
            .collect(),
        Err(redb::TableError::TableDoesNotExist(_)) => BTreeMap::new(),
        Err(error) => panic!("{error}"),
    }
}

fn commit(database: &Database, row: u64, data: &[u8]) -> Result<(), redb::Error> {
    let writing = database.begin_write()?;
    writing.open_table(ROWS)?.insert(row, data)?;
    writing.commit()?;
    Ok(())
}

/// Commits rows until the power fails, for at most `COMMITS_MAX` rounds.
async fn write_rows(
    database: &Database,
    disk: &Disk,
    rng: &mut SeededRng,
    expected: &mut ExpectedRowsAfterCrash,
    acknowledge: WriteAcknowledgementTiming,
) {
    for _ in 0..COMMITS_MAX {
        // One barrier may cover several commits.
        for _ in 0..=rng.below(3) {
            let size = 16 + rng.below(3_000);
            let data: Vec<u8> = (0..size).map(|_| rng.next().to_le_bytes()[0]).collect();
            let row = expected.next_row;
            expected.next_row += 1;
            expected.in_flight.push((row, data.clone()));
            if commit(database, row, &data).is_err() {
                return;
            }
        }
        if acknowledge == WriteAcknowledgementTiming::BeforeDurable {
            expected.acknowledge_all();
        }
        if disk.barrier().await.is_err() {
            return;
        }
        expected.acknowledge_all();
    }
}

async fn torture(seed: u64, acknowledge: WriteAcknowledgementTiming) -> CrashTestOutcome {
    let mut rng = SeededRng::new(!seed);
    let sim = SimDisk::new(seed);
    let disk = Disk::simulated(sim.clone());
    let (mut expected, mut outcome) = (
        ExpectedRowsAfterCrash::default(),
        CrashTestOutcome::default(),
    );
    for boot in 0..=BOOTS {
        let database = Database::builder()
            .create_with_backend(disk.backend().unwrap())
            .unwrap_or_else(|error| panic!("seed {seed}, boot {boot}: {error}"));
        expected.check(read_all(&database), &mut outcome);
        if boot == BOOTS {
            break;
        }
        // Cut the power either during a commit or while a barrier is waiting.
        let crash = if rng.coin_flip() {
            sim.set_fuse(Some(rng.below(300)));
            None
        } else {
            let (sim, after) = (sim.clone(), Duration::from_micros(rng.below(60_000)));
            Some(tokio::spawn(async move {
                tokio::time::sleep(after).await;
                sim.cut_power();
            }))
        };
        write_rows(&database, &disk, &mut rng, &mut expected, acknowledge).await;
        if let Some(crash) = crash {
            crash.abort();
        }
        sim.cut_power();
        drop(database);
        sim.crash();
    }
    outcome.acknowledged = expected.acknowledged.len();
    outcome.fingerprint = sim.fingerprint();
    outcome
}

fn torture_all(seeds: u64, acknowledge: WriteAcknowledgementTiming) -> Vec<CrashTestOutcome> {
    (0..seeds)
        .map(|seed| simulate(seed, 0.0, move || torture(seed, acknowledge)))
        .collect()
}

#[test]
fn rows_acknowledged_after_a_completed_sync_survive_power_cuts() {
    let outcomes = torture_all(thorough(100, 200), WriteAcknowledgementTiming::AfterDurable);
    for (seed, outcome) in outcomes.iter().enumerate() {
        assert_eq!(outcome.lost, 0, "seed {seed}: {outcome:?}");
    }
    let sum = |field: fn(&CrashTestOutcome) -> usize| outcomes.iter().map(field).sum::<usize>();
    let (in_flight, kept) = (sum(|o| o.in_flight), sum(|o| o.in_flight_kept));
    assert!(
        sum(|o| o.acknowledged) > 1_000,
        "too few rows were acknowledged for a meaningful test"
    );
    assert!(kept > 0, "no crash kept a commit in flight");
    assert!(kept < in_flight, "no crash lost a commit in flight");
}

#[test]
fn power_cuts_lose_rows_that_were_acknowledged_before_being_durable() {
    let outcomes = torture_all(20, WriteAcknowledgementTiming::BeforeDurable);
    assert!(outcomes.iter().any(|outcome| outcome.lost > 0));
}

#[test]
fn same_seed_gives_identical_disk_contents() {
    let outcomes = || torture_all(5, WriteAcknowledgementTiming::AfterDurable);
    assert_eq!(outcomes(), outcomes());
}
