//! Detects and discards a database whose creation was interrupted.

use redb::StorageBackend;
use std::io;

/// Length of the magic number at the start of a redb file (see redb's `docs/design.md`).
const MAGIC_BYTES: u64 = 9;
/// Size of the header page of a redb file, which contains the magic number.
const HEADER_PAGE_BYTES: u64 = 4096;

/// Upper bound on the size of a newly created redb file, in bytes. A file that is larger than this cannot be new, and
/// must have held data at some point.
const NEW_FILE_BYTES_MAX: u64 = 16 << 20;

/// Number of bytes read at a time.
const CHUNK_BYTES: u64 = 64 << 10;

/// Empties a database file if its creation was interrupted. Such a file is recognised by its contents: it is not empty,
/// the place of the magic number holds only zeros, and everything after the header page is zero too.
///
/// redb writes the magic number last, after it has synced everything else (redb 4.6, `page_manager.rs`). A database
/// with these contents has therefore never committed, and no write in it was acknowledged.
///
/// A file with any other contents is left unchanged for redb to validate. It may belong to another program, or it may
/// be a database that has lost its first sector. Emptying such a database would lose votes and acknowledged log
/// entries.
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
