//! The SHA-256 at the end of a backup. The data before it is a whole number of blocks, so etcd's clients detect the
//! checksum from the file length.

use sha2::{Digest as _, Sha256};
use std::io::{self, BufReader, Read, Seek};

/// Block size in bytes. The length of a backup without its checksum is a multiple of it.
pub(super) const BLOCK_BYTES: u64 = 512;

/// Length of the SHA-256 checksum in bytes.
pub(super) const CHECKSUM_BYTES: u64 = 32;

/// Size in bytes of the read buffer.
const READ_BYTES: usize = 1 << 20;

/// Returns whether `file`, which is `length` bytes long and ends with a checksum, matches that checksum.
pub(super) fn matches(file: &mut (impl Read + Seek), length: u64) -> io::Result<bool> {
    file.rewind()?;
    let mut digest = Sha256::new();
    let content = (&mut *file).take(length - CHECKSUM_BYTES);
    io::copy(
        &mut BufReader::with_capacity(READ_BYTES, content),
        &mut digest,
    )?;
    let mut checksum = [0; 32];
    file.read_exact(&mut checksum)?;
    Ok(checksum == *digest.finalize())
}
