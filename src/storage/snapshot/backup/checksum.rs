//! The SHA-256 checksum at the end of a backup. The length of the data before it is a multiple of 512 bytes, so etcd's
//! clients can tell from the file length that a checksum is present.

use sha2::{Digest as _, Sha256};
use std::io::{self, BufRead as _, BufReader, Read, Seek};

/// Block size of a backup file, in bytes. The length of a backup, not counting its trailing checksum, is always a
/// multiple of this size.
pub(super) const BLOCK_BYTES: u64 = 512;

/// Length of the SHA-256 checksum in bytes.
pub(super) const CHECKSUM_BYTES: u64 = 32;

/// Size in bytes of the read buffer.
const READ_BYTES: usize = 1 << 20;

/// Returns whether the SHA-256 in the last 32 bytes of `file` matches the data before it. `length` is the size of the
/// whole file in bytes.
pub(super) fn matches(file: &mut (impl Read + Seek), length: u64) -> io::Result<bool> {
    file.rewind()?;
    let mut digest = Sha256::new();
    let content = (&mut *file).take(length - CHECKSUM_BYTES);
    let mut content = BufReader::with_capacity(READ_BYTES, content);
    while let chunk @ [_, ..] = content.fill_buf()? {
        let len = chunk.len();
        digest.update(chunk);
        content.consume(len);
    }
    let mut checksum = [0; 32];
    file.read_exact(&mut checksum)?;
    Ok(checksum == *digest.finalize())
}
