//! Bulk insertion of sorted rows at the end of a table, as for key versions and log entries. With single inserts, redb
//! splits each full page and leaves both halves half empty. Inserting through a cursor fills each page.

use super::row_checksum::PrintableRedbKey;
use crate::storage::StorageError;
use redb::{CursorError, Table};
use std::ops::Bound;

/// Inserts `rows` into `table`. If a row overwrites another, calls `replaced` with the old row.
///
/// Sorted rows are faster: they are appended through a redb cursor, which fills each page completely. From the first
/// key that is not the greatest in the table, the remaining rows are inserted one by one.
pub(in crate::storage) fn put_in_order<'k, K: PrintableRedbKey, R: AsRef<[u8]>>(
    table: &mut Table<'_, K, &'static [u8]>,
    rows: impl IntoIterator<Item = (K::SelfType<'k>, R)>,
    mut replaced: impl FnMut(&K::SelfType<'k>, &[u8]),
) -> Result<(), StorageError> {
    let mut rows = rows.into_iter();
    let mut out_of_order = None;
    let mut end = table.upper_bound_mut(Bound::<K::SelfType<'k>>::Unbounded)?;
    for (key, row) in rows.by_ref() {
        match end.insert_before(&key, row.as_ref()) {
            Ok(()) => {}
            Err(CursorError::UnorderedKey) => {
                out_of_order = Some((key, row));
                break;
            }
            Err(failure) => return Err(redb::Error::from(failure).into()),
        }
    }
    end.close()?;
    for (key, row) in out_of_order.into_iter().chain(rows) {
        if let Some(before) = table.insert(&key, row.as_ref())? {
            replaced(&key, before.value());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::tables::LOG;
    use redb::{Database, ReadableTable as _, ReadableTableMetadata as _};

    fn rows(from: u64, to: u64, with: u8) -> Vec<(u64, [u8; 200])> {
        (from..to).map(|index| (index, [with; 200])).collect()
    }

    #[test]
    fn bulk_insert_of_sorted_rows_fills_database_pages_densely() {
        let memory = redb::backends::InMemoryBackend::new();
        let database = Database::builder().create_with_backend(memory).unwrap();
        let store = database.begin_write().unwrap();
        let mut table = store.open_table(LOG).unwrap();
        for first in (0..5_000).step_by(50) {
            let new = rows(first, first + 50, 1);
            put_in_order(&mut table, new, |_, _| panic!("all are new")).unwrap();
        }
        let stats = table.stats().unwrap();
        let (stored, wasted) = (stats.stored_bytes(), stats.fragmented_bytes());
        assert!(
            wasted * 5 < stored,
            "{wasted} bytes are wasted for {stored} bytes stored"
        );
        // Overwrite the last hundred rows and append a hundred more.
        let mut replaced = Vec::new();
        let again = rows(4_900, 5_100, 2);
        put_in_order(&mut table, again, |index, before| {
            assert_eq!(before, [1; 200]);
            replaced.push(*index);
        })
        .unwrap();
        assert_eq!(replaced, (4_900..5_000).collect::<Vec<_>>());
        assert_eq!(table.len().unwrap(), 5_100);
        assert_eq!(table.get(4_899).unwrap().unwrap().value()[0], 1);
        assert_eq!(table.get(4_900).unwrap().unwrap().value()[0], 2);
    }
}
