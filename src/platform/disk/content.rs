//! The bytes of one file on a simulated disk.

use super::batch::{SimWriteBatch, set_len, write};
use super::space::{AllocatedDiskBlocks, BLOCK};
use crate::platform::seeded_rng::SeededRng;

#[derive(Debug, Default)]
pub(super) struct SimFileContent {
    /// The file's contents as reads see them, including writes that are not durable yet.
    pub(super) visible: Vec<u8>,
    /// The file's contents that are certain to survive a power cut.
    pub(super) durable: Vec<u8>,
    /// The writes and length changes that were made to the file since its last sync.
    pub(super) unsynced: SimWriteBatch,
    pub(super) space: AllocatedDiskBlocks,
}

impl SimFileContent {
    pub(super) fn write(&mut self, offset: usize, data: &[u8]) {
        write(&mut self.visible, offset, data);
        self.unsynced.write(offset, data);
    }

    pub(super) fn set_len(&mut self, len: usize) {
        self.space.truncate(len);
        set_len(&mut self.visible, len);
        self.unsynced.set_len(len);
    }

    /// Corrupts one byte of the `nth` allocated block. The byte is changed both in the durable contents of the file and
    /// in the contents that reads see. Returns `false` if the block lies beyond the end of the durable contents.
    pub(super) fn corrupt_block(&mut self, nth: usize, rng: &mut SeededRng) -> bool {
        let start = self.space.start_of(nth);
        let len = self.durable.len().saturating_sub(start).min(BLOCK);
        if len == 0 {
            return false;
        }
        let within =
            usize::try_from(rng.below(len as u64)).expect("the offset is less than the block size");
        // The mask is never 0, so the byte always changes.
        let bits = u8::try_from(rng.below(255) + 1)
            .expect("the XOR mask is between 1 and 255, so it fits in u8");
        self.durable[start + within] ^= bits;
        if let Some(byte) = self.visible.get_mut(start + within) {
            *byte ^= bits;
        }
        true
    }
}
