//! Which parts of the file are free: blocks that no blob lies in. A blob needs no block of its own; those that are written together
//! stand one right behind the other.

use super::BlobRef;
use std::ops::Range;

/// Bytes of a block.
const BLOCK: u64 = if cfg!(simulated) { 16 } else { 1 << 10 };

/// See the module's description.
#[derive(Debug, Default)]
pub(super) struct Space {
    /// How many blobs lie in each block, wholly or partly.
    uses: Vec<u32>,
    /// How many blocks have none.
    free: usize,
    /// Bytes that the next blobs get.
    run: Range<u64>,
    /// Free blocks that were passed over when the file was last gone through, since the gaps are too small.
    passed_over: usize,
    /// Whether nobody has said yet which blobs there are.
    is_unknown: bool,
}

impl Space {
    /// A file of which nothing is known: new blobs stand behind it.
    pub(super) fn taken(len: u64) -> Space {
        Space {
            uses: vec![1; blocks(0..len).len()],
            run: len..u64::MAX,
            is_unknown: true,
            ..Space::default()
        }
    }

    /// Finds room for `len` bytes, as near behind the last ones as may be, and takes it.
    pub(super) fn allocate(&mut self, len: u64) -> u64 {
        if self.run.end - self.run.start < len {
            self.run = self.next_run(len);
        }
        let offset = self.run.start;
        self.run.start += len;
        self.add(offset..offset + len);
        offset
    }

    /// Once a quarter of the file is free, and more than when it was last gone through, the next blobs go there instead of behind
    /// its end.
    pub(super) fn look_for_room(&mut self) {
        let is_at_end = self.run.end == u64::MAX;
        let is_worth_it = self.free > self.passed_over + self.passed_over / 8;
        if is_at_end && is_worth_it && self.free >= self.uses.len() / 4 {
            self.run = 0..0;
        }
    }

    /// Takes note of a row that refers to a blob, or a part of one.
    pub(super) fn take(&mut self, blob: BlobRef) {
        self.add(blob.offset..blob.end());
    }

    /// Takes note that a row does no more.
    pub(super) fn give_back(&mut self, blob: BlobRef) {
        if self.is_unknown {
            return;
        }
        for block in blocks(blob.offset..blob.end()) {
            let uses = &mut self.uses[block];
            *uses = uses.checked_sub(1).expect("it has been taken before");
            self.free += usize::from(*uses == 0);
        }
    }

    /// Bytes of the blocks without a blob.
    pub(super) fn free_bytes(&self) -> u64 {
        self.free as u64 * BLOCK
    }

    /// Bytes that all blobs would take in a file without gaps. The next ones go to the first gap.
    pub(super) fn packed(&mut self) -> u64 {
        self.run = 0..0;
        (self.uses.len() - self.free) as u64 * BLOCK
    }

    /// Bytes up to the end of the last blob's block. What stands behind them can go.
    pub(super) fn trim(&mut self) -> u64 {
        let used = self.uses.iter().rposition(|uses| *uses > 0);
        let used = used.map_or(0, |last| last + 1);
        self.free -= self.uses.len() - used;
        self.uses.truncate(used);
        self.run = 0..0;
        used as u64 * BLOCK
    }

    fn add(&mut self, bytes: Range<u64>) {
        let blocks = blocks(bytes);
        if self.uses.len() < blocks.end {
            self.free += blocks.end - self.uses.len();
            self.uses.resize(blocks.end, 0);
        }
        for uses in &mut self.uses[blocks] {
            self.free -= usize::from(*uses == 0);
            *uses += 1;
        }
    }

    /// The next free blocks that hold `len` bytes, or all behind the file's end.
    fn next_run(&mut self, len: u64) -> Range<u64> {
        let wanted = usize::try_from(len.div_ceil(BLOCK)).unwrap_or(usize::MAX);
        let from = usize::try_from(self.run.end / BLOCK).unwrap_or(usize::MAX);
        let from = from.min(self.uses.len());
        let mut start = from;
        for block in from..self.uses.len() {
            if self.uses[block] > 0 {
                if block - start >= wanted {
                    return start as u64 * BLOCK..block as u64 * BLOCK;
                }
                start = block + 1;
            }
        }
        self.passed_over = self.free - (self.uses.len() - start);
        start as u64 * BLOCK..u64::MAX
    }
}

fn blocks(bytes: Range<u64>) -> Range<usize> {
    let block = |byte: u64| usize::try_from(byte).expect("a file fits into the address space");
    block(bytes.start / BLOCK)..block(bytes.end.div_ceil(BLOCK))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    fn blob(offset: u64, len: u64) -> BlobRef {
        let bytes = vec![0; usize::try_from(len).unwrap()];
        BlobRef::new(offset, &bytes).unwrap()
    }

    #[test]
    fn blobs_never_overlap_and_gaps_are_filled() {
        let mut space = Space::default();
        let mut blobs = BTreeMap::<u64, u64>::new();
        let mut drawn = 7_u64;
        let mut below = |limit: u64| {
            drawn = xxhash_rust::xxh3::xxh3_64(&drawn.to_be_bytes());
            drawn % limit
        };
        let mut total = 0;
        for round in 0..4_000 {
            let len = 1 + below(BLOCK * 5);
            let offset = space.allocate(len);
            let before = blobs.range(..offset + len).next_back();
            if let Some((&start, &taken)) = before {
                assert!(start + taken <= offset, "round {round}");
            }
            blobs.insert(offset, len);
            total += len;
            // A few hundred live at a time.
            while blobs.len() > 300 {
                let nth = usize::try_from(below(blobs.len() as u64)).unwrap();
                let (&offset, &len) = blobs.iter().nth(nth).unwrap();
                blobs.remove(&offset);
                space.give_back(blob(offset, len));
            }
            space.look_for_room();
        }
        let end = space.uses.len() as u64 * BLOCK;
        let live: u64 = blobs.values().sum();
        assert!(end < live * 3, "{end} bytes for {live} of {total}");
        for (offset, len) in std::mem::take(&mut blobs) {
            space.give_back(blob(offset, len));
        }
        assert_eq!(space.free, space.uses.len());
        assert_eq!(space.trim(), 0);
        assert_eq!(space.allocate(5), 0);
    }

    #[test]
    fn a_file_of_which_nothing_is_known_is_only_appended_to() {
        let mut space = Space::taken(BLOCK * 3 + 1);
        assert_eq!(space.allocate(10), BLOCK * 3 + 1);
        space.look_for_room();
        assert_eq!(space.allocate(10), BLOCK * 3 + 11);
    }
}
