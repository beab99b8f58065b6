//! A second implementation of the formats of rows, journals, snapshots and legacy backups, as `src/storage` describes them.

use super::key_model::KeyModel;
use gatehouse::config::Version;
use gatehouse::pb::gatehousepb::{self as pb, SnapshotTable};
use prost::Message as _;
use ring::digest::{SHA256, digest};
use std::ops::Range;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// Returns `row` with the checksum that it needs in `table`. `key` is encoded as redb stores it.
pub(super) fn with_row_checksum(table: &str, key: &[u8], row: &[u8]) -> Vec<u8> {
    let seed = xxh3_64_with_seed(key, xxh3_64(table.as_bytes()));
    [row, &xxh3_64_with_seed(row, seed).to_be_bytes()].concat()
}

/// Returns the position of the record at the offset `at` of `journal`, if it is valid in this store and generation.
pub(super) fn journal_record(
    journal: &[u8],
    (store_id, generation): (u64, u64),
    at: usize,
) -> Option<Range<usize>> {
    let (length, rest) = journal.get(at..)?.split_first_chunk::<4>()?;
    let (checksum, rest) = rest.split_first_chunk::<8>()?;
    let message = rest.get(..u32::from_be_bytes(*length) as usize)?;
    let seed = xxh3_64_with_seed(&generation.to_be_bytes(), store_id);
    let seed = xxh3_64_with_seed(&(at as u64).to_be_bytes(), seed);
    let end = at + length.len() + checksum.len() + message.len();
    (xxh3_64_with_seed(message, seed) == u64::from_be_bytes(*checksum)).then_some(at..end)
}

pub(super) fn with_sha256(file: &[u8]) -> Vec<u8> {
    [file, digest(&SHA256, file).as_ref()].concat()
}

/// Returns a row whose key consists of `numbers`. They are big-endian in a snapshot, and little-endian in redb.
fn numbered_row(
    (table, name): (SnapshotTable, &str),
    numbers: &[u64],
    row: &[u8],
) -> pb::SnapshotRow {
    let stored_key = Vec::from_iter(numbers.iter().flat_map(|number| number.to_le_bytes()));
    pb::SnapshotRow {
        table: table.into(),
        key: numbers
            .iter()
            .flat_map(|number| number.to_be_bytes())
            .collect(),
        value: with_row_checksum(name, &stored_key, row).into(),
    }
}

pub(super) fn member_row(id: u64, member: &pb::MemberRecord) -> pb::SnapshotRow {
    numbered_row(
        (SnapshotTable::Members, "members"),
        &[id],
        &member.encode_to_vec(),
    )
}

/// Returns the rows of the keys in `model`, and of the metadata after the log entry `index` of `term`.
pub(super) fn state_rows(model: &KeyModel, (index, term): (u64, u64)) -> Vec<pb::SnapshotRow> {
    let meta = pb::Meta {
        applied_index: index,
        applied_term: term,
        kv_revision: model.revision,
        compact_revision: model.compacted,
        auth_revision: 1,
        cluster_version: Version::CURRENT.number(),
        ..Default::default()
    };
    let state = pb::SnapshotRow {
        table: SnapshotTable::State.into(),
        key: "state".into(),
        value: with_row_checksum("meta", b"state", &meta.encode_to_vec()).into(),
    };
    let versions = model.versions.iter().map(|(at, record)| {
        let row = pb::KvRecord {
            key: record.key.clone(),
            create_revision: record.create_revision,
            version: record.version,
            lease: record.lease,
            tombstone: record.tombstone,
            value: record.value.clone(),
        };
        let key = [at.main, at.sub].map(i64::unsigned_abs);
        numbered_row((SnapshotTable::Kv, "kv"), &key, &row.encode_to_vec())
    });
    [state].into_iter().chain(versions).collect()
}

/// Divides `rows` into parts of `rows_max` rows, each with its number and its running checksum.
pub(super) fn parts(rows: &[pb::SnapshotRow], rows_max: usize) -> Vec<pb::SnapshotPart> {
    let (count, mut checksum) = (rows.len().div_ceil(rows_max) as u64, 0);
    let part = |(number, rows): (u64, &[pb::SnapshotRow])| {
        let mut hashed = Vec::new();
        for row in rows {
            hashed.push(row.table.to_le_bytes()[0]);
            for bytes in [&row.key, &row.value] {
                hashed.extend((bytes.len() as u64).to_le_bytes().iter().chain(bytes));
            }
        }
        checksum = xxh3_64_with_seed(&hashed, checksum);
        pb::SnapshotPart {
            number,
            rows: rows.to_vec(),
            checksum,
            last: number == count,
            ..Default::default()
        }
    };
    (1..).zip(rows.chunks(rows_max)).map(part).collect()
}

/// Returns a backup in the legacy format, without the SHA-256 at its end.
pub(super) fn legacy_backup(format: u32, parts: &[pb::SnapshotPart]) -> Vec<u8> {
    let mut file = [&b"gatehouse backup"[..], &format.to_be_bytes()].concat();
    for part in parts.iter().map(prost::Message::encode_to_vec) {
        file.extend(&(part.len() as u64).to_be_bytes()[4..]);
        file.extend(part);
    }
    file.resize(file.len().next_multiple_of(512), 0);
    file
}
