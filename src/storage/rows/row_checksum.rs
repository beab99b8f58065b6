//! Per-row checksums. redb verifies its pages only when it opens a file, so a page that is corrupted while the member
//! runs would otherwise be served unnoticed.
//!
//! Each stored row is followed by its XXH3 hash, as 8 big-endian bytes. The seed of that hash is the hash of the row's
//! key as redb stores it, which in turn is seeded with the hash of the table name. A row therefore also fails the check
//! under another key or in another table.

use crate::storage::StorageError;
use crate::storage::panic_guard::PanicGuard;
use redb::{
    ReadTransaction, ReadableTable as _, ReadableTableMetadata as _, TableDefinition, TableError,
    TableHandle as _, WriteTransaction,
};
use std::fmt::Write as _;
use std::ops::Bound;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

pub(in crate::storage) const CHECKSUM_BYTES: usize = 8;

/// Definition of a redb table in which each stored value ends with a checksum.
pub(in crate::storage) type ChecksummedTable<K> = TableDefinition<'static, K, &'static [u8]>;

/// A table key that can be shown in an error message.
pub(in crate::storage) trait PrintableRedbKey: redb::Key + 'static {
    /// Formats the key for an error message.
    fn name(key: &Self::SelfType<'_>) -> String;
}

impl PrintableRedbKey for &'static str {
    fn name(key: &&str) -> String {
        format!("`{key}`")
    }
}

impl PrintableRedbKey for u64 {
    fn name(key: &u64) -> String {
        key.to_string()
    }
}

impl PrintableRedbKey for i64 {
    fn name(key: &i64) -> String {
        key.to_string()
    }
}

impl PrintableRedbKey for (i64, i64) {
    fn name((main, sub): &(i64, i64)) -> String {
        format!("{main}.{sub}")
    }
}

impl PrintableRedbKey for &'static [u8] {
    fn name(key: &&[u8]) -> String {
        key.iter().fold(String::new(), |mut name, byte| {
            let _ = write!(name, "{byte:02x}");
            name
        })
    }
}

/// Returns `row` with its checksum appended. The checksum also covers `key` and the name of `table`.
pub(in crate::storage) fn append_checksum<K: PrintableRedbKey>(
    table: ChecksummedTable<K>,
    key: &K::SelfType<'_>,
    mut row: Vec<u8>,
) -> Vec<u8> {
    let checksum = checksum(table, key, &row);
    row.extend_from_slice(&checksum.to_be_bytes());
    row
}

/// Verifies the checksum at the end of `stored`, which is the row under `key` in `table`. Returns the row with the
/// checksum removed.
///
/// # Errors
/// Returns [`StorageError::Corrupt`] if the checksum does not match. The error names the table and the key.
pub(in crate::storage) fn verify_checksum<'r, K: PrintableRedbKey>(
    table: ChecksummedTable<K>,
    key: &K::SelfType<'_>,
    stored: &'r [u8],
) -> Result<&'r [u8], StorageError> {
    let parts = stored.split_last_chunk::<CHECKSUM_BYTES>();
    match parts {
        Some((row, sum)) if u64::from_be_bytes(*sum) == checksum(table, key, row) => Ok(row),
        Some(_) | None => Err(StorageError::corrupt(format!(
            "row {} of table `{}` does not match its checksum",
            K::name(key),
            table.name()
        ))),
    }
}

fn checksum<K: PrintableRedbKey>(
    table: ChecksummedTable<K>,
    key: &K::SelfType<'_>,
    row: &[u8],
) -> u64 {
    let table = xxh3_64(table.name().as_bytes());
    let key_seed = xxh3_64_with_seed(K::as_bytes(key).as_ref(), table);
    xxh3_64_with_seed(row, key_seed)
}

/// Copies `table` from the transaction `from` to the transaction `to`, and verifies the checksum of each row. Does
/// nothing if the table does not exist.
///
/// A row's checksum includes a table name, which is taken from `checksum_table`. That is normally `table` itself. A
/// temporary table of an incoming snapshot uses the name of the table that it will replace.
///
/// # Errors
/// Returns [`StorageError::Corrupt`] if a checksum does not match, or if the copy has a different number of rows than
/// the original. The rows are counted because a damaged page could otherwise make rows disappear unnoticed.
pub(in crate::storage) fn copy<K: PrintableRedbKey>(
    from: &ReadTransaction,
    to: &WriteTransaction,
    table: ChecksummedTable<K>,
    checksum_table: ChecksummedTable<K>,
) -> Result<(), StorageError> {
    let old = match from.open_table(table) {
        Err(TableError::TableDoesNotExist(_)) => return Ok(()),
        opened => opened?,
    };
    let mut new = PanicGuard::new(to.open_table(table)?);
    let mut end = new.upper_bound_mut(Bound::<K::SelfType<'_>>::Unbounded)?;
    for row in old.iter()? {
        let (key, row) = row?;
        let (key, row) = (key.value(), row.value());
        verify_checksum(checksum_table, &key, row)?;
        let inserted = end.insert_before(&key, row);
        inserted.map_err(redb::Error::from)?;
    }
    end.close()?;
    let (expected, found) = (old.len()?, new.len()?);
    if found != expected {
        let what = format!(
            "table `{}` should have {expected} rows, but a scan found {found}",
            table.name()
        );
        return Err(StorageError::corrupt(what));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::platform::REPLACE;
    use crate::storage::tables::{KV, LOG, ROLES, USERS};

    #[test]
    fn row_moved_to_another_key_or_table_fails_its_checksum() {
        let stored = append_checksum(USERS, &"alice", b"row".to_vec());
        assert_eq!(verify_checksum(USERS, &"alice", &stored).unwrap(), b"row");
        for elsewhere in [
            verify_checksum(USERS, &"bob", &stored),
            verify_checksum(ROLES, &"alice", &stored),
        ] {
            assert!(matches!(elsewhere, Err(StorageError::Corrupt { .. })));
        }
    }

    #[test]
    fn row_checksum_error_names_table_and_key_but_not_the_value() {
        let stored = append_checksum(KV, &(7, 2), b"secret".to_vec());
        for bit in 0..stored.len() * 8 {
            let mut corrupt = stored.clone();
            corrupt[bit / 8] ^= 1 << (bit % 8);
            let error = verify_checksum(KV, &(7, 2), &corrupt)
                .unwrap_err()
                .to_string();
            let what = "row 7.2 of table `kv` does not match its checksum";
            assert_eq!(
                error,
                format!("the store is corrupt: {what}; restore it, or {REPLACE}")
            );
        }
    }

    #[test]
    fn truncated_row_is_reported_as_corrupt() {
        for stored in [&[][..], &[0; 7], &[0; 8]] {
            assert!(verify_checksum(LOG, &1, stored).is_err());
        }
    }
}
