//! Edits a stopped member's store, so that all checksums are right but one of its invariants is broken.

use super::checked::Checked;
use super::formats::with_row_checksum;
use gatehouse::platform::{Disk, SimDisk};
use gatehouse_clients::rng::Rng;
use prost::encoding::uint64;
use redb::{
    ReadableTable as _, ReadableTableMetadata as _, Table, TableDefinition, WriteTransaction,
};
use std::error::Error;

const META: TableDefinition<&str, &[u8]> = TableDefinition::new("meta");
const LOG: TableDefinition<u64, &[u8]> = TableDefinition::new("log");
const KV: TableDefinition<(i64, i64), &[u8]> = TableDefinition::new("kv");

const ROW_CHECKSUM_BYTES: usize = 8;

/// A number that is above every index, term and revision of a sequence.
const HIGH: u64 = 9_999;

type Edited<T> = Result<T, Box<dyn Error>>;

/// Makes one random edit on `disk`. Returns a part of the error with which the member must refuse to start.
pub(super) async fn break_invariant(disk: &SimDisk, rng: &mut Rng) -> Checked<&'static str> {
    let disk = Disk::simulated(disk.clone());
    let mut edit_store = || -> Edited<_> {
        let database = redb::Builder::new().create_with_backend(disk.backend()?)?;
        let transaction = database.begin_write()?;
        let error = edit(&transaction, rng)?;
        transaction.commit()?;
        Ok(error)
    };
    let error = edit_store().map_err(|error| format!("the store cannot be edited: {error}"))?;
    disk.barrier().await.map_err(|error| error.to_string())?;
    Ok(error)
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
    let (key, row, error) = match rng.between(1, 11) {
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
        _ => ("first_index", vec![0; 8], "the first log index is 0"),
    };
    meta.insert(key, &*with_row_checksum("meta", key.as_bytes(), &row))?;
    Ok(error)
}
