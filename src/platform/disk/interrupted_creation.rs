//! Detects and discards a database whose creation was interrupted.

use redb::StorageBackend;
use std::io;

/// Length of the magic number at the start of a redb file (see redb's `docs/design.md`).
const MAGIC_BYTES: u64 = 9;
/// Size of the header page of a redb file, which contains the magic number.
pub(super) const HEADER_PAGE_BYTES: u64 = 4096;

/// Upper bound on the size of a newly created redb file, in bytes. A file that is larger than this cannot be new, and
/// must have held data at some point.
const NEW_FILE_BYTES_MAX: u64 = 16 << 20;

/// Number of bytes read at a time.
const CHUNK_BYTES: u64 = 64 << 10;

/// Empties a database file if its creation was interrupted. In such a file, the magic number and everything after the
/// header page are still zero.
///
/// Emptying it loses nothing. redb writes the magic number last when it creates a database (redb 5.0,
/// `page_manager.rs`), so the database has never committed.
///
/// Any other file is left for redb to validate. It may belong to another program. It may also be a database that has
/// lost its first sector but still holds votes and acknowledged log entries.
pub(super) fn discard(backend: &impl StorageBackend) -> io::Result<()> {
    let len = backend.len()?;
    let unfinished = len > 0
        && len <= NEW_FILE_BYTES_MAX
        && is_zero(backend, 0, MAGIC_BYTES.min(len))?
        && is_zero(backend, HEADER_PAGE_BYTES.min(len), len)?;
    if unfinished {
        backend.set_len(0)?;
    }
    Ok(())
}

fn is_zero(backend: &impl StorageBackend, from: u64, to: u64) -> io::Result<bool> {
    let mut chunk = Vec::new();
    let mut at = from;
    while at < to {
        let bytes = CHUNK_BYTES.min(to - at);
        chunk.resize(
            usize::try_from(bytes).expect("the chunk size fits in usize"),
            0,
        );
        backend.read(at, &mut chunk)?;
        if chunk.iter().any(|byte| *byte != 0) {
            return Ok(false);
        }
        at += bytes;
    }
    Ok(true)
}
