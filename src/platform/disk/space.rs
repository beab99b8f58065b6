//! Block allocation of a file on a simulated disk.
//!
//! As with a sparse file on Linux, extending a file takes no space: a block is allocated when it is first written. Only
//! a write to a new block can therefore run out of space, never an overwrite.

use std::io;
use std::ops::Range;

/// Size in bytes of a file system block, the unit of allocation.
pub(super) const BLOCK: usize = 4096;

/// Linux error number for a full file system.
const ENOSPC: i32 = 28;

#[derive(Clone, Debug, Default)]
pub(super) struct AllocatedDiskBlocks {
    used: Vec<bool>,
    count: usize,
}

impl AllocatedDiskBlocks {
    pub(super) fn count(&self) -> usize {
        self.count
    }

    /// Allocates all blocks that the byte range `bytes` touches. If they do not all fit, none is allocated.
    ///
    /// # Errors
    /// Returns `StorageFull` if more than `free` new blocks are needed.
    pub(super) fn allocate(&mut self, bytes: Range<usize>, free: usize) -> io::Result<()> {
        let blocks = bytes.start / BLOCK..bytes.end.div_ceil(BLOCK);
        if self.used.len() < blocks.end {
            self.used.resize(blocks.end, false);
        }
        let fresh = self.used[blocks.clone()].iter().filter(|used| !**used);
        let fresh = fresh.count();
        if fresh > free {
            return Err(io::Error::from_raw_os_error(ENOSPC));
        }
        self.used[blocks].fill(true);
        self.count += fresh;
        Ok(())
    }

    /// Frees the blocks beyond the new file length `len`.
    pub(super) fn truncate(&mut self, len: usize) {
        let kept = len.div_ceil(BLOCK).min(self.used.len());
        self.count -= self.used[kept..].iter().filter(|used| **used).count();
        self.used.truncate(kept);
    }

    /// Returns the byte offset of the `nth` allocated block, counted from 0.
    pub(super) fn start_of(&self, nth: usize) -> usize {
        let used = self.used.iter().enumerate().filter(|(_, used)| **used);
        let block = used.map(|(block, _)| block).nth(nth);
        block.expect("the chosen block number is below the number of allocated blocks") * BLOCK
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_disk_still_allows_overwriting_blocks_that_are_already_allocated() {
        let mut space = AllocatedDiskBlocks::default();
        space.allocate(0..BLOCK + 1, 2).unwrap();
        space.allocate(10..BLOCK * 2, 0).unwrap();
        space.allocate(BLOCK * 7..BLOCK * 8, 1).unwrap();
        let full = space.allocate(BLOCK * 2 - 1..BLOCK * 2 + 1, 0).unwrap_err();
        assert_eq!(full.kind(), io::ErrorKind::StorageFull);
        assert_eq!(space.count(), 3);
        assert_eq!(
            [0, 1, 2].map(|nth| space.start_of(nth)),
            [0, BLOCK, BLOCK * 7]
        );
        space.truncate(BLOCK * 3);
        assert_eq!(space.count(), 2);
        space.allocate(BLOCK * 2..BLOCK * 3, 1).unwrap();
    }
}
