//! Cuts the power at random disk operations, including during startup. The store must reopen with everything that was
//! durable, and must never reject its own files as foreign or mismatched.

use super::{IDENTITY, entries};
use crate::platform::{Disk, SimDisk};
use crate::storage::{CommitDurability, Storage, StorageError};
use crate::test_size::thorough;
use raft::eraftpb::{Entry, HardState};

const BOOTS: u64 = 12;

/// State of the power cut test for one seed. It holds the random number generator, the index up to which log entries
/// must survive, and a count of successful starts.
#[derive(Default)]
struct PowerCutTestState {
    rng_state: u64,
    /// Index of the last log entry that is known to be durable. It must survive a power cut.
    durable: u64,
    /// Number of simulated starts of the member in which the store was opened successfully.
    opened: u64,
}

impl PowerCutTestState {
    fn below(&mut self, limit: u64) -> u64 {
        self.rng_state = xxhash_rust::xxh3::xxh3_64(&self.rng_state.to_be_bytes());
        self.rng_state % limit
    }

    /// Generates a batch of log entries that follow index `last`.
    ///
    /// Some batches are large enough to reach the marker in the write-ahead log that identifies the store. They test
    /// that the marker survives a power cut during such a write.
    fn entries(&mut self, last: u64) -> Vec<Entry> {
        let count = match self.below(8) {
            0 => 200,
            _ => 1 + self.below(3),
        };
        entries(last + 1..=last + count, 1)
    }

    /// Simulates one run of a member. Opens the store, and writes a random number of batches of log entries. Stops
    /// early if the simulated power fails.
    async fn boot(&mut self, disk: &Disk) -> Result<(), StorageError> {
        let (store, journal, blobs) = (disk.backend(), disk.journal(), disk.blobs());
        let failed = |error| StorageError::from(redb::Error::Io(error));
        let (store, journal) = (store.map_err(failed)?, journal.map_err(failed)?);
        let blobs = blobs.map_err(failed)?;
        let (storage, loaded) = Storage::open(store, journal, blobs, &IDENTITY, 0)?;
        assert!(
            loaded.last_index >= self.durable,
            "durable entries were lost"
        );
        let mut last = loaded.last_index;
        disk.barrier().await.map_err(failed)?;
        (self.durable, self.opened) = (last, self.opened + 1);
        for _ in 0..self.below(30) {
            let new = self.entries(last);
            let hard_state = HardState::default();
            let durability = match self.below(4) {
                0 => CommitDurability::Synced,
                _ => CommitDurability::Journaled,
            };
            let journaled = match self.below(2) {
                0 => None,
                _ => storage.journal(&new, &hard_state)?,
            };
            if journaled.is_none() {
                let transaction = storage.begin(durability)?;
                transaction.tables().append(&new, last)?;
                transaction.tables().put_hard_state(&hard_state)?;
                transaction.commit()?;
            }
            last += new.len() as u64;
            disk.barrier().await.map_err(failed)?;
            self.durable = last;
        }
        Ok(())
    }
}

async fn one_run(seed: u64) -> (u64, u64) {
    let sim_disk = SimDisk::new(seed);
    let disk = Disk::simulated(sim_disk.clone());
    let mut run = PowerCutTestState {
        rng_state: seed,
        ..PowerCutTestState::default()
    };
    for boot in 0..BOOTS {
        let fuse = run.below(250);
        sim_disk.set_fuse((boot + 1 < BOOTS).then_some(fuse));
        if let Err(error) = run.boot(&disk).await {
            assert!(sim_disk.has_no_power(), "seed {seed}, boot {boot}: {error}");
        }
        match run.below(4) {
            // Kill only the process, so that no data is lost.
            0 => sim_disk.cut_power(),
            _ => sim_disk.crash(),
        }
    }
    (run.durable, run.opened)
}

#[test]
fn store_reopens_after_a_power_cut_at_any_operation() {
    let (seeds, mut durable, mut opened) = (thorough(100, 300), 0, 0);
    for seed in 0..seeds {
        let config = madsim::Config::default();
        let run = crate::platform::simulate(seed, config, None, move || one_run(seed));
        durable += run.0;
        opened += run.1;
    }
    // Check that the power cuts left enough progress for the test to be meaningful.
    assert!(
        durable > seeds * 50,
        "only {durable} entries became durable"
    );
    assert!(
        opened > seeds * BOOTS / 3,
        "only {opened} boots opened the store"
    );
}
