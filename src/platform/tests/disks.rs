//! Tests of the simulated disk's durability guarantees, without a database on top.

use super::fixture::simulate;
use crate::platform::{Disk, DiskFile, SimDisk};
use redb::StorageBackend;
use std::time::Duration;
use tokio::time::Instant;

const BLOCK: usize = 2_048;

fn byte(backend: &DiskFile, block: u64) -> u8 {
    let mut out = [0];
    backend.read(offset(block), &mut out).unwrap();
    out[0]
}

/// Returns the byte offset of block number `block` in the test file. Block 0 follows a non-zero header. The header is
/// needed because a file that starts with zeros looks like a partly created database, and is emptied when it is opened.
fn offset(block: u64) -> u64 {
    (block + 1) * BLOCK as u64
}

/// Opens the database file on `sim` and fills it with a header followed by four blocks of zeros. Waits until this
/// content is durable.
async fn open_file_with_four_blocks(sim: &SimDisk) -> (Disk, DiskFile) {
    let disk = Disk::simulated(sim.clone());
    let backend = disk.backend().unwrap();
    backend.set_len(offset(4)).unwrap();
    backend.write(0, b"something").unwrap();
    backend.sync_data().unwrap();
    disk.barrier().await.unwrap();
    (disk, backend)
}

fn put(backend: &DiskFile, block: u64, value: u8) {
    backend.write(offset(block), &[value; BLOCK]).unwrap();
}

#[test]
fn opening_a_database_file_empties_only_a_partly_created_file() {
    for (content, expected) in [
        (vec![], 0),
        (vec![0; 5], 0),
        (vec![0; 5_000], 0),
        ([[0; 9], [7; 9]].concat(), 0),
        (b"redb".to_vec(), 4),
        ([vec![0; 8], vec![1; 8]].concat(), 16),
    ] {
        let disk = Disk::simulated(SimDisk::new(1));
        disk.backend().unwrap().write(0, &content).unwrap();
        assert_eq!(
            disk.backend().unwrap().len().unwrap(),
            expected,
            "{content:?}"
        );
    }
}

#[test]
fn crash_loses_only_a_suffix_of_the_pending_syncs() {
    let mut outcomes = std::collections::BTreeSet::new();
    for seed in 0..200 {
        outcomes.insert(simulate(seed, 0.0, move || async move {
            let sim = SimDisk::new(seed);
            let (disk, backend) = open_file_with_four_blocks(&sim).await;
            put(&backend, 0, 1);
            backend.sync_data().unwrap();
            disk.barrier().await.unwrap();
            put(&backend, 1, 1);
            backend.sync_data().unwrap();
            put(&backend, 2, 1);
            backend.sync_data().unwrap();
            put(&backend, 3, 1);
            sim.crash();
            assert!(backend.len().is_err(), "a crash invalidates open handles");

            let backend = disk.backend().unwrap();
            let kept: Vec<u8> = (0..4).map(|block| byte(&backend, block)).collect();
            assert_eq!(kept[0], 1, "a write followed by a barrier is durable");
            if kept[2] == 1 {
                let mut first = [0; BLOCK];
                backend.read(offset(1), &mut first).unwrap();
                assert_eq!(
                    first, [1; BLOCK],
                    "a batch survives only if the previous one is complete"
                );
            }
            assert!(
                kept[3] == 0 || kept[2] == 1,
                "unsynced writes survive only if the synced ones do"
            );
            kept
        }));
    }
    for expected in [[1, 0, 0, 0], [1, 1, 0, 0], [1, 1, 1, 0], [1, 1, 1, 1]] {
        assert!(
            outcomes.contains(expected.as_slice()),
            "never saw {expected:?}"
        );
    }
}

#[test]
fn disk_barrier_waits_until_pending_syncs_are_durable() {
    simulate(1, 0.0, || async {
        let sim = SimDisk::new(1);
        let (disk, backend) = open_file_with_four_blocks(&sim).await;
        let before = sim.fingerprint();
        let start = Instant::now();
        disk.barrier().await.unwrap();
        assert!(
            start.elapsed() < Duration::from_micros(10),
            "a barrier without pending syncs returns immediately"
        );

        put(&backend, 0, 1);
        backend.sync_data().unwrap();
        assert_eq!(
            sim.fingerprint(),
            before,
            "a sync alone makes nothing durable"
        );
        disk.barrier().await.unwrap();
        assert!(start.elapsed() >= Duration::from_micros(500));
        assert_ne!(sim.fingerprint(), before);

        sim.set_latency(Duration::from_secs(1)..Duration::from_secs(1));
        put(&backend, 1, 1);
        backend.sync_data().unwrap();
        let waiting = tokio::spawn({
            let disk = disk.clone();
            async move { disk.barrier().await }
        });
        tokio::time::sleep(Duration::from_millis(500)).await;
        sim.cut_power();
        assert!(waiting.await.unwrap().is_err());
        assert!(
            disk.barrier().await.is_err(),
            "barriers fail until the disk is reopened"
        );

        let backend = disk.backend().unwrap();
        assert_eq!(byte(&backend, 1), 1, "a killed process loses nothing");
        disk.barrier().await.unwrap();
        sim.crash();
        assert_eq!(byte(&disk.backend().unwrap(), 1), 1);
    });
}

#[test]
fn scheduled_power_cut_happens_after_the_given_number_of_disk_operations() {
    simulate(1, 0.0, || async {
        let sim = SimDisk::new(1);
        let (disk, backend) = open_file_with_four_blocks(&sim).await;
        let before = sim.counters();
        sim.set_fuse(Some(2));
        put(&backend, 0, 1);
        backend.sync_data().unwrap();
        assert!(backend.sync_data().is_err());
        assert!(backend.len().is_err());
        assert!(disk.barrier().await.is_err());
        let after = sim.counters();
        assert_eq!(after.writes - before.writes, 1);
        assert_eq!(after.syncs - before.syncs, 1);
        assert_eq!(after.bytes - before.bytes, BLOCK as u64);
        sim.crash();
        assert!(
            disk.backend().unwrap().len().is_ok(),
            "the scheduled power cut happens only once"
        );
    });
}

#[test]
fn reading_past_the_end_of_a_file_is_an_error() {
    let backend = Disk::simulated(SimDisk::new(1)).backend().unwrap();
    backend.set_len(10).unwrap();
    let mut out = [0; 4];
    for offset in [7, 10, u64::MAX] {
        let error = std::io::Error::from(backend.read(offset, &mut out).unwrap_err());
        assert_eq!(error.kind(), std::io::ErrorKind::UnexpectedEof);
    }
}
