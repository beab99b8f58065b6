//! The writes to a simulated file between two syncs.

use crate::platform::seeded_rng::SeededRng;
use std::ops::Range;

/// Sector size in bytes. A disk writes a sector atomically.
const SECTOR: usize = 512;

/// The writes and length changes that were made to a simulated file between two syncs, in their original order. The
/// data of all writes is kept in one buffer, so a batch can be reused without allocating memory. As an example of the
/// size, a small database commit consists of seven writes with 25 kB in total.
#[derive(Debug, Default)]
pub(super) struct SimWriteBatch {
    operations: Vec<SimFileOperation>,
    bytes: Vec<u8>,
}

#[derive(Clone, Copy, Debug)]
enum SimFileOperation {
    /// A write of `len` bytes at position `offset` in the file. The bytes are stored in the batch's buffer, beginning
    /// at position `start`.
    Write {
        offset: usize,
        start: usize,
        len: usize,
    },
    SetLen(usize),
}

impl SimWriteBatch {
    pub(super) fn write(&mut self, offset: usize, data: &[u8]) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(data);
        self.operations.push(SimFileOperation::Write {
            offset,
            start,
            len: data.len(),
        });
    }

    pub(super) fn set_len(&mut self, len: usize) {
        self.operations.push(SimFileOperation::SetLen(len));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.operations.is_empty()
    }

    /// Returns the offset of the first write that overlaps `bytes` of the file.
    pub(super) fn first_write_to(&self, bytes: &Range<u64>) -> Option<u64> {
        self.operations.iter().find_map(|operation| {
            let SimFileOperation::Write { offset, len, .. } = *operation else {
                return None;
            };
            let (start, end) = (offset as u64, (offset + len) as u64);
            (start < bytes.end && bytes.start < end).then_some(start)
        })
    }

    /// Empties the batch but keeps its allocations.
    pub(super) fn clear(&mut self) {
        self.operations.clear();
        self.bytes.clear();
    }

    pub(super) fn apply(&self, disk: &mut Vec<u8>) {
        for operation in &self.operations {
            match *operation {
                SimFileOperation::Write { offset, start, len } => {
                    write(disk, offset, &self.bytes[start..start + len]);
                }
                SimFileOperation::SetLen(len) => set_len(disk, len),
            }
        }
    }

    /// Returns the writes of this batch as they would be found on the disk after a power cut. For each operation, one
    /// of three outcomes is picked at random: it is lost, it is kept in full, or only some of its sectors are kept.
    pub(super) fn torn(&self, rng: &mut SeededRng) -> SimWriteBatch {
        let mut torn = SimWriteBatch::default();
        for operation in &self.operations {
            match *operation {
                SimFileOperation::Write { offset, start, len } => {
                    let data = &self.bytes[start..start + len];
                    match rng.below(3) {
                        0 => {}
                        1 => torn.write(offset, data),
                        _ => {
                            for sector in sectors(offset, data) {
                                if rng.coin_flip() {
                                    torn.write(sector.0, sector.1);
                                }
                            }
                        }
                    }
                }
                SimFileOperation::SetLen(len) => {
                    if rng.coin_flip() {
                        torn.set_len(len);
                    }
                }
            }
        }
        torn
    }
}

/// Splits a write into pieces that each lie within one disk sector. The write puts `data` at the file offset `offset`.
/// Returns each piece together with its own file offset.
fn sectors(mut offset: usize, mut data: &[u8]) -> Vec<(usize, &[u8])> {
    let mut sectors = Vec::new();
    while !data.is_empty() {
        let (sector, rest) = data.split_at(data.len().min(SECTOR - offset % SECTOR));
        sectors.push((offset, sector));
        (offset, data) = (offset + sector.len(), rest);
    }
    sectors
}

/// Truncates the file contents `disk`, or extends them with zeros. In a debug build, `resize` would write single bytes.
pub(super) fn set_len(disk: &mut Vec<u8>, len: usize) {
    static ZEROS: [u8; 16 * SECTOR] = [0; _];
    disk.truncate(len);
    disk.reserve(len - disk.len());
    while disk.len() < len {
        disk.extend_from_slice(&ZEROS[..ZEROS.len().min(len - disk.len())]);
    }
}

/// Writes `data` at `offset` into the file contents `disk`. If the contents are too short, they are first extended with
/// zeros, like a real file.
pub(super) fn write(disk: &mut Vec<u8>, offset: usize, data: &[u8]) {
    let end = offset + data.len();
    if disk.len() < end {
        set_len(disk, end);
    }
    disk[offset..end].copy_from_slice(data);
}
