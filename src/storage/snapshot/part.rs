//! Wire format of one part of a snapshot transfer: its rows as protobuf, and a running checksum over this part and all
//! earlier ones.
//!
//! - Part 0 holds raft's message. The other parts hold rows, ordered by table and key. A part ends with the row that
//!   brings it to 1 MiB, and each side holds one part in memory.
//! - The `checksum` of a part is the XXH3 of its rows (the table's number; key and value, each with its length as 8
//!   bytes, little-endian), seeded with the checksum of the previous part. The last checksum thus covers the whole
//!   snapshot.
//! - The leader does not announce the total size and checksum, because it would have to read everything first.

pub(crate) use super::{EncodedSnapshotRow, SnapshotRowTable};
use crate::pb::gatehousepb as pb;
use xxhash_rust::xxh3::Xxh3;

/// Initial value of the running checksum that covers all rows of a snapshot. A snapshot is sent in several parts, and
/// the checksum is carried over from each part to the next.
pub(crate) const CHECKSUM_START: u64 = 0;

/// Adds `rows` to a running checksum, and returns the new checksum. `before` is the checksum of all earlier rows. The
/// result depends on the contents and the order of all rows so far.
pub(crate) fn checksum(before: u64, rows: &[EncodedSnapshotRow]) -> u64 {
    let mut hash = Xxh3::with_seed(before);
    for row in rows {
        hash.update(&[row.table as u8]);
        for bytes in [&row.key, &row.value] {
            // Hash the length too, so that moving a byte from the key to the value changes the checksum.
            hash.update(&(bytes.len() as u64).to_le_bytes());
            hash.update(bytes);
        }
    }
    hash.digest()
}

pub(crate) fn rows_to_pb(rows: Vec<EncodedSnapshotRow>) -> Vec<pb::SnapshotRow> {
    let row = |row: EncodedSnapshotRow| pb::SnapshotRow {
        table: row.table as i32,
        key: row.key,
        value: row.value,
    };
    rows.into_iter().map(row).collect()
}

/// Converts the rows of a snapshot from protobuf. Returns `None` if a row belongs to a table that this Gatehouse
/// version does not know.
pub(crate) fn rows_from_pb(rows: Vec<pb::SnapshotRow>) -> Option<Vec<EncodedSnapshotRow>> {
    let row = |row: pb::SnapshotRow| {
        let known = SnapshotRowTable::ALL.into_iter();
        let table = known.clone().find(|table| *table as i32 == row.table)?;
        Some(EncodedSnapshotRow {
            table,
            key: row.key,
            value: row.value,
        })
    };
    rows.into_iter().map(row).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn row(table: SnapshotRowTable, key: &'static str, value: &'static str) -> EncodedSnapshotRow {
        EncodedSnapshotRow {
            table,
            key: Bytes::from_static(key.as_bytes()),
            value: Bytes::from_static(value.as_bytes()),
        }
    }

    #[test]
    fn snapshot_rows_round_trip_through_protobuf() {
        let rows: Vec<_> = SnapshotRowTable::ALL
            .into_iter()
            .map(|table| row(table, "k", "v"))
            .collect();
        assert_eq!(rows_from_pb(rows_to_pb(rows.clone())), Some(rows));
    }

    #[test]
    fn snapshot_row_of_unknown_table_is_rejected() {
        for table in [-1, 0, 9] {
            let unknown = pb::SnapshotRow {
                table,
                ..pb::SnapshotRow::default()
            };
            assert_eq!(rows_from_pb(vec![unknown]), None);
        }
    }

    #[test]
    fn snapshot_checksum_depends_on_the_whole_sequence_of_rows() {
        let (a, b) = (
            row(SnapshotRowTable::Users, "a", "1"),
            row(SnapshotRowTable::Users, "b", "2"),
        );
        let of = |before, rows: &[EncodedSnapshotRow]| checksum(before, rows);
        let one = of(CHECKSUM_START, &[a.clone(), b.clone()]);
        assert_eq!(one, of(CHECKSUM_START, &[a.clone(), b.clone()]));
        for other in [
            of(CHECKSUM_START, &[b.clone(), a.clone()]),
            of(CHECKSUM_START, std::slice::from_ref(&a)),
            of(1, &[a, b]),
            of(
                CHECKSUM_START,
                &[
                    row(SnapshotRowTable::Users, "a1", ""),
                    row(SnapshotRowTable::Users, "b", "2"),
                ],
            ),
            of(
                CHECKSUM_START,
                &[
                    row(SnapshotRowTable::Roles, "a", "1"),
                    row(SnapshotRowTable::Users, "b", "2"),
                ],
            ),
        ] {
            assert_ne!(one, other);
        }
    }
}
