//! The last steps of the sequence of a data directory: one file is damaged, outdated or from an old release, or its sync
//! fails. Each step begins with a stopped member and intact files.

use super::checked::{Checked, expect, expect_errors};
use super::cluster::{SequenceCluster, SequenceMember};
use super::formats::journal_record;
use super::store_edits::{format_and_staging, id_and_generation, make_older};
use gatehouse::platform::{Disk, DiskOperation, SimDataFile, SimDisk};
use gatehouse_plans::rng::Rng;
use redb::StorageBackend as _;
use std::io;
use xxhash_rust::xxh3::xxh3_64;

/// Offset of the checksum in a slot of the commit counter.
const SLOT_CHECKSUM: usize = 28;

/// `intact` is a copy of the member's directory, with `values` in it. `is_graceful` says how the member had stopped.
pub(super) async fn run(
    cluster: &mut SequenceCluster,
    (intact, values): (&SimDisk, &[String]),
    is_graceful: bool,
    rng: &mut Rng,
) -> Checked {
    if is_graceful {
        let member = begin(cluster, intact, "start with the store of an old release");
        start_with_older_store(member, values).await?;
    } else {
        let member = begin(cluster, intact, "start with a damaged journal record");
        damage_journal(member, rng).await?;
    }
    let member = begin(cluster, intact, "start with an unreadable commit counter");
    damage_counter(member, rng).await?;
    let member = begin(cluster, intact, "write, and put member.blobs back");
    put_back_blobs(member, intact, rng).await?;
    let member = begin(cluster, intact, "write, and stop with a failing sync");
    fail_last_sync(member, values.to_vec(), rng).await
}

#[track_caller]
fn begin<'a>(
    cluster: &'a mut SequenceCluster,
    intact: &SimDisk,
    step: &str,
) -> &'a mut SequenceMember {
    cluster.step(step);
    let member = &mut cluster.members[0];
    member.crash();
    member.restore_directory([intact; 4]);
    member
}

/// Returns a value of `words` times 8 digits, which no other step writes.
fn unique_value(words: usize, rng: &mut Rng) -> String {
    format!("{:08}", rng.between(0, 99_999_999)).repeat(words)
}

/// `docs/design.md`: the server "converts it to format 7 at start".
async fn start_with_older_store(member: &mut SequenceMember, values: &[String]) -> Checked {
    let copy = member.copy_directory();
    make_older(&copy).await?;
    member.restore_directory([&copy; 4]);
    let session = member.start().await?;
    expect("the data", &session.read_all(false).await?[..], values)?;
    member.stop().await?;
    member.crash();
    let found = format_and_staging(&member.copy_directory()).await?;
    expect(
        "the format, and whether staged rows remain",
        found,
        (7, false),
    )
}

/// `docs/design.md`: "If valid records follow, that record is damaged, and the member refuses to start."
async fn damage_journal(member: &mut SequenceMember, rng: &mut Rng) -> Checked {
    let copy = member.copy_directory();
    let seed = id_and_generation(&copy).await?;
    let disk = Disk::simulated(copy.clone());
    let mut flip_bit = || -> io::Result<Option<usize>> {
        let file = disk.journal()?;
        let mut bytes = vec![0; usize::try_from(file.len()?).map_err(io::Error::other)?];
        file.read(0, &mut bytes)?;
        let record_at = |at| journal_record(&bytes, seed, at);
        let mut records =
            Vec::from_iter(std::iter::successors(record_at(0), |it| record_at(it.end)));
        // Damage to the last record looks like a torn write.
        records.pop();
        let Some(record) = rng.pick(&records) else {
            return Ok(None);
        };
        let at = rng.one_of(&Vec::from_iter(record.clone()));
        file.write(at as u64, &[bytes[at] ^ 1])?;
        file.sync_data()?;
        Ok(Some(record.start))
    };
    let Some(start) = flip_bit().map_err(|error| error.to_string())? else {
        return Ok(());
    };
    disk.barrier().await.map_err(|error| error.to_string())?;
    member.restore_directory([&copy; 4]);
    let error = format!("the journal is damaged at byte {start}, and valid records follow");
    expect_errors(member.start().await, &[&error]).map(drop)
}

/// `docs/design.md`: the member refuses to start if the counter "has two damaged slots".
async fn damage_counter(member: &mut SequenceMember, rng: &mut Rng) -> Checked {
    const DAMAGED: &str = "member.commits, is damaged";
    let copy = member.copy_directory();
    let counter = Disk::simulated(copy.clone()).register();
    let slots = counter.read().map_err(|error| error.to_string())?;
    let mut slots = slots.into_iter().flatten();
    let slot = slots.find(|slot| slot.starts_with(b"GHCOMMIT\0\0\0\x01"));
    let mut slot = slot.ok_or("member.commits has no slot of format 1")?;
    // A byte of the magic, of the format or of the number, and whether the new checksum is right.
    let (at, is_valid, error) = rng.one_of(&[
        (0, true, DAMAGED),
        (11, true, "has format version 3"),
        (27, false, DAMAGED),
    ]);
    slot[at] ^= 2;
    let checksum = xxh3_64(&slot[..SLOT_CHECKSUM]) ^ u64::from(!is_valid);
    slot[SLOT_CHECKSUM..][..8].copy_from_slice(&checksum.to_be_bytes());
    counter.replace(slot).map_err(|error| error.to_string())?;
    member.restore_directory([&copy; 4]);
    expect_errors(member.start().await, &[error]).map(drop)
}

/// `docs/design.md`: a `member.blobs` that lacks the last bytes before a sync "is an older copy, and the member rejects
/// it".
async fn put_back_blobs(member: &mut SequenceMember, older: &SimDisk, rng: &mut Rng) -> Checked {
    let session = member.start().await?;
    // The values that the start has replayed must be stored first, because the old file may contain their bytes.
    session.hash_kv().await?;
    // The value is large with every tuning.
    session.write("large", &unique_value(200, rng)).await?;
    if rng.chance(0.5) {
        // The member stores its write buffer for this call, without a sync.
        session.hash_kv().await?;
    }
    if rng.chance(0.3) {
        member.crash();
        member.start().await?;
    }
    member.stop().await?;
    member.crash();
    member.machine.disk().copy_file(SimDataFile::Blobs, older);
    let error = "member.blobs, is missing, damaged or older";
    expect_errors(member.start().await, &[error]).map(drop)
}

/// `docs/design.md`: if a sync of `member.blobs` fails, "the member leaves the store as a crash would, and the next start
/// replays the journal".
async fn fail_last_sync(
    member: &mut SequenceMember,
    mut values: Vec<String>,
    rng: &mut Rng,
) -> Checked {
    let session = member.start().await?;
    for _ in 0..rng.between(1, 4) {
        let value = unique_value(rng.one_of(&[1, 8, 200]), rng);
        session
            .write(&format!("{:03}", values.len()), &value)
            .await?;
        values.push(value);
    }
    // The member stores its write buffer for this call, without a sync.
    session.hash_kv().await?;
    member
        .machine
        .disk()
        .set_failing(DiskOperation::Sync, Some(1));
    expect_errors(member.stop().await, &["the store failed"])?;
    member.machine.disk().heal();
    member.crash();
    let session = member.start().await?;
    expect("the data", session.read_all(false).await?, values)
}
