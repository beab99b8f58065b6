//! Edits a stopped member's store, and keeps all checksums right. Most edits break one of its invariants.

use super::checked::Checked;
use super::formats::with_row_checksum;
use gatehouse::pb::gatehousepb as pb;
use gatehouse::platform::{Disk, SimDisk};
use gatehouse_plans::rng::Rng;
use prost::Message as _;
use prost::encoding::uint64;
use redb::{
    ReadableTable as _, ReadableTableMetadata as _, Table, TableDefinition, WriteTransaction,
};
use std::error::Error;

const META: TableDefinition<&str, &[u8]> = TableDefinition::new("meta");
const LOG: TableDefinition<u64, &[u8]> = TableDefinition::new("log");
const KV: TableDefinition<(i64, i64), &[u8]> = TableDefinition::new("kv");
const STAGED_USERS: TableDefinition<&str, &[u8]> = TableDefinition::new("staged_users");

const ROW_CHECKSUM_BYTES: usize = 8;

/// A number that is above every index, term and revision of a sequence.
const HIGH: u64 = 9_999;

type Edited<T> = Result<T, Box<dyn Error>>;

/// Makes one random edit on `disk`. Returns a part of the error with which the member must refuse to start.
pub(super) async fn break_invariant(disk: &SimDisk, rng: &mut Rng) -> Checked<&'static str> {
    in_transaction(disk, |transaction| edit(transaction, rng)).await
}

/// Gives a restored store a fixed origin, so that members with different data take each other for one history.
pub(super) async fn hide_origin(disk: &SimDisk) -> Checked {
    in_transaction(disk, |transaction| {
        let mut meta = transaction.open_table(META)?;
        let stored = read(&meta, "state")?;
        let mut state = pb::Meta::decode(&stored[..stored.len() - ROW_CHECKSUM_BYTES])?;
        state.history.get_or_insert_default().origin = 1;
        meta.insert(
            "state",
            &*with_row_checksum("meta", b"state", &state.encode_to_vec()),
        )?;
        Ok(())
    })
    .await
}

/// Turns the store into one of release 0.1.0 that stopped while it received a snapshot. Such a release does not keep
/// the rows `journaled` and `blobs` up to date.
pub(super) async fn make_older(disk: &SimDisk) -> Checked {
    in_transaction(disk, |transaction| {
        let mut meta = transaction.open_table(META)?;
        let rows = [
            ("format", vec![0, 0, 0, 6]),
            ("journaled", vec![0; 8]),
            ("blobs", reference_beyond_end()),
        ];
        for (key, row) in rows {
            meta.insert(key, &*with_row_checksum("meta", key.as_bytes(), &row))?;
        }
        drop(transaction.open_table(STAGED_USERS)?);
        Ok(())
    })
    .await
}

/// Returns the store's format, and whether it has a table of an incoming snapshot.
pub(super) async fn format_and_staging(disk: &SimDisk) -> Checked<(u32, bool)> {
    in_transaction(disk, |transaction| {
        let format = u32::from_be_bytes(read_number(transaction, "format")?);
        Ok((format, transaction.delete_table(STAGED_USERS)?))
    })
    .await
}

/// Returns the store's id and the generation of its journal.
pub(super) async fn id_and_generation(disk: &SimDisk) -> Checked<(u64, u64)> {
    in_transaction(disk, |transaction| {
        let number = |key| read_number(transaction, key).map(u64::from_be_bytes);
        Ok((number("store_id")?, number("generation")?))
    })
    .await
}

async fn in_transaction<T>(
    disk: &SimDisk,
    work: impl FnOnce(&WriteTransaction) -> Edited<T>,
) -> Checked<T> {
    let disk = Disk::simulated(disk.clone());
    let edit_store = || -> Edited<T> {
        let database = redb::Builder::new().create_with_backend(disk.backend()?)?;
        let transaction = database.begin_write()?;
        let result = work(&transaction)?;
        transaction.commit()?;
        Ok(result)
    };
    let result = edit_store().map_err(|error| format!("the store cannot be edited: {error}"))?;
    disk.barrier().await.map_err(|error| error.to_string())?;
    Ok(result)
}

/// Returns a reference to one byte, far beyond the end of `member.blobs`.
fn reference_beyond_end() -> Vec<u8> {
    let (offset, length) = (1_u64 << 24, 1_u32);
    [
        &[0][..],
        &offset.to_be_bytes(),
        &length.to_be_bytes(),
        &[0; 8],
    ]
    .concat()
}

fn read_number<const N: usize>(transaction: &WriteTransaction, key: &str) -> Edited<[u8; N]> {
    let row = read(&transaction.open_table(META)?, key)?;
    Ok(*row.first_chunk::<N>().ok_or("a row is too short")?)
}

/// Returns the protobuf message in the row `stored`, with its `field` set to `value`.
fn with_field(stored: &[u8], field: u32, value: u64) -> Vec<u8> {
    let mut row = stored[..stored.len() - ROW_CHECKSUM_BYTES].to_vec();
    // The last value of a field counts.
    uint64::encode(field, &value, &mut row);
    row
}

fn read(meta: &Table<&str, &[u8]>, key: &str) -> Edited<Vec<u8>> {
    Ok(meta.get(key)?.ok_or("a row is missing")?.value().to_vec())
}

fn edit(transaction: &WriteTransaction, rng: &mut Rng) -> Edited<&'static str> {
    let (mut meta, mut log, mut kv) = (
        transaction.open_table(META)?,
        transaction.open_table(LOG)?,
        transaction.open_table(KV)?,
    );
    let (state, hard_state) = (read(&meta, "state")?, read(&meta, "hard_state")?);
    let is_truncated = meta.get("previous_term")?.is_some();
    let (key, row, error) = match rng.between(1, 12) {
        1 if log.len()? > 1 => return Ok(log.pop_first().map(|_| "the log has a gap")?),
        2 if log.len()? > 1 => {
            let last = log
                .last()?
                .map(|(index, row)| (index.value(), with_field(row.value(), 2, 0)));
            let (index, row) = last.ok_or("the log is empty")?;
            log.insert(
                index,
                &*with_row_checksum("log", &index.to_le_bytes(), &row),
            )?;
            return Ok("the term decreases");
        }
        3 => return Ok(kv.pop_first().map(|_| "the key history has a gap")?),
        4 => {
            return Ok(kv
                .pop_last()
                .map(|_| "the stored changes end at revision")?);
        }
        5 if is_truncated => ("state", with_field(&state, 1, 0), "must still be applied"),
        6 => (
            "state",
            with_field(&state, 2, HIGH),
            "was applied with term",
        ),
        7 => (
            "hard_state",
            with_field(&hard_state, 3, 1),
            "is above commit index",
        ),
        8 => (
            "hard_state",
            with_field(&hard_state, 3, HIGH),
            "above the last log index",
        ),
        9 => ("format", vec![0, 0, 0, 8], "the store has format 8"),
        10 => ("format", vec![0, 0, 0, 5], "predates the first release"),
        11 => {
            let last = kv
                .last()?
                .map(|(at, row)| (at.value(), row.value().to_vec()));
            let ((main, sub), stored) = last.ok_or("there are no keys")?;
            let mut row = reference_beyond_end();
            let message = if stored[0] == 0 { row.len() } else { 0 };
            row.extend(&stored[message..stored.len() - ROW_CHECKSUM_BYTES]);
            let key = [main.to_le_bytes(), sub.to_le_bytes()].concat();
            kv.insert((main, sub), &*with_row_checksum("kv", &key, &row))?;
            return Ok("a row refers to byte");
        }
        _ => ("first_index", vec![0; 8], "the first log index is 0"),
    };
    meta.insert(key, &*with_row_checksum("meta", key.as_bytes(), &row))?;
    Ok(error)
}
