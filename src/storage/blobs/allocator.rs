//! Space allocation in the blob file. A block is free if no blob overlaps it. Blobs are not block-aligned: those
//! written together are stored back to back.

use super::BlobRef;
use std::cmp::Ordering;
use std::ops::Range;

/// Space allocator for the blob file. It divides the file into fixed-size blocks, and keeps a reference count for each
/// block.
#[derive(Debug, Default)]
pub(super) struct BlobAllocator {
    /// Reference count of each block of the blob file. Each reference to a blob adds 1 to the count of every block that
    /// holds a part of that blob.
    ref_counts: Vec<u32>,
    /// Number of blocks without any reference.
    free: usize,
    /// Contiguous range of free bytes in the blob file. New blobs are allocated from the start of this range.
    free_range: Range<u64>,
    /// Number of free blocks in the gaps that the last pass over the blob file found too small. The allocator does not
    /// start another pass until more blocks than this are free.
    skipped: usize,
    /// Whether the allocator does not know yet which blocks of the file are in use. This is the case while the store is
    /// being opened.
    is_usage_unknown: bool,
}

impl BlobAllocator {
    /// Creates an allocator for a blob file of `len` bytes, when it is not yet known which parts of the file are in
    /// use. This allocator reuses no space, and places every new blob at the end of the file.
    pub(super) fn append_only(len: u64) -> BlobAllocator {
        BlobAllocator {
            ref_counts: vec![1; blocks(0..len).len()],
            free_range: len..u64::MAX,
            is_usage_unknown: true,
            ..BlobAllocator::default()
        }
    }

    /// Allocates `len` bytes in the blob file, and returns their offset. The bytes are placed directly after the
    /// previous allocation if there is room, and otherwise in the next free range that is large enough.
    pub(super) fn allocate(&mut self, len: u64) -> u64 {
        if self.free_range.end - self.free_range.start < len {
            let (previous, skipped) = (self.free_range.clone(), self.skipped);
            self.free_range = self.next_free_range(len);
            assert!(
                !cfg!(simulated) || self.is_first_fit(&previous, skipped, len),
                "a search must take the first gap that has room, and count the gaps before it"
            );
        }
        let offset = self.free_range.start;
        if cfg!(simulated) {
            // The block in which the blob begins may also hold the end of the previous one.
            let mut own = blocks(offset.next_multiple_of(block_bytes())..offset + len);
            assert!(
                !own.any(|block| self.is_used(block)),
                "a new blob must not overwrite a block that is in use"
            );
        }
        self.free_range.start += len;
        self.add(offset..offset + len);
        offset
    }

    /// Checks a search for `len` bytes. `previous` and `skipped` are the free range and the count before it.
    fn is_first_fit(&self, previous: &Range<u64>, skipped: usize, len: u64) -> bool {
        let [rest, from, to] =
            [previous.start, previous.end, self.free_range.start].map(|at| blocks(0..at).end);
        let passed = [&self.ref_counts[rest..from], &self.ref_counts[from..to]].into_iter();
        let gaps = passed.flat_map(|counts| counts.split(|uses| *uses > 0));
        let gaps = Vec::from_iter(gaps.map(<[u32]>::len));
        let skipped = if from == 0 { 0 } else { skipped } + gaps.iter().sum::<usize>();
        gaps.iter().all(|gap| *gap as u64 * block_bytes() < len) && self.skipped == skipped
    }

    /// Switches from appending new blobs to filling the gaps in the blob file, if both conditions hold:
    ///
    /// - At least a quarter of the file is free.
    /// - The free space exceeds that of the gaps which were too small in the last pass by more than an eighth.
    pub(super) fn maybe_reuse_gaps(&mut self) {
        let is_at_end = self.free_range.end == u64::MAX;
        // Appending uses the free blocks at the end, so they are no reason for a pass.
        let at_end = self
            .ref_counts
            .len()
            .saturating_sub(blocks(0..self.free_range.start).len());
        let is_worth_it = self.free > at_end + self.skipped + self.skipped / 8;
        if is_at_end && is_worth_it && self.free >= self.ref_counts.len() / 4 {
            self.free_range = 0..0;
        }
    }

    /// Records that one more table row refers to the bytes of `blob`. These bytes may lie inside a larger blob, as a
    /// value lies inside its log entry.
    pub(super) fn add_reference(&mut self, blob: BlobRef) {
        self.add(blob.offset..blob.end());
    }

    /// Returns whether all blocks of `blob` are in use.
    pub(super) fn holds(&self, blob: BlobRef) -> bool {
        blocks(blob.bytes()).all(|block| self.is_used(block))
    }

    fn is_used(&self, block: usize) -> bool {
        self.ref_counts.get(block).is_some_and(|uses| *uses > 0)
    }

    /// Records that a row no longer refers to `blob`.
    pub(super) fn release(&mut self, blob: BlobRef) {
        if self.is_usage_unknown {
            return;
        }
        for block in blocks(blob.offset..blob.end()) {
            let uses = &mut self.ref_counts[block];
            *uses = uses
                .checked_sub(1)
                .expect("a large value is released only if a row still refers to it");
            self.free += usize::from(*uses == 0);
        }
    }

    /// Returns the total size in bytes of the free blocks that lie before the last used block.
    pub(super) fn gap_bytes(&self) -> u64 {
        let at_end = self.ref_counts.iter().rev().take_while(|uses| **uses == 0);
        (self.free - at_end.count()) as u64 * block_bytes()
    }

    /// Prepares the allocator for defragmentation, by making the next allocation search for free space from the start
    /// of the file. Returns the size in bytes that the file would have if it had no gaps.
    pub(super) fn begin_packing(&mut self) -> u64 {
        self.free_range = 0..0;
        (self.ref_counts.len() - self.free) as u64 * block_bytes()
    }

    /// Removes the free blocks at the end of the blob file from the allocator. Returns the length in bytes to which the
    /// caller can truncate the file.
    pub(super) fn trim(&mut self) -> u64 {
        let used = self.ref_counts.iter().rposition(|uses| *uses > 0);
        let used = used.map_or(0, |last| last + 1);
        self.free -= self.ref_counts.len() - used;
        self.ref_counts.truncate(used);
        self.free_range = 0..0;
        used as u64 * block_bytes()
    }

    /// Checks that the allocator counts exactly the references in `used`.
    pub(super) fn recount(&self, used: &[BlobRef]) -> Result<(), String> {
        let mut actual = BlobAllocator::default();
        used.iter().for_each(|blob| actual.add_reference(*blob));
        let count = |space: &BlobAllocator, block| space.ref_counts.get(block).map_or(0, |n| *n);
        for block in 0..self.ref_counts.len().max(actual.ref_counts.len()) {
            let (counted, found) = (count(self, block), count(&actual, block));
            let problem = match counted.cmp(&found) {
                Ordering::Greater => "is leaked",
                Ordering::Less => "can be overwritten while it is in use",
                Ordering::Equal
                    if found > 0 && self.free_range.contains(&(block as u64 * block_bytes())) =>
                {
                    "is about to be allocated again"
                }
                Ordering::Equal => continue,
            };
            return Err(format!(
                "block {block} of member.blobs {problem}: its reference count is {counted}, and a recount gives {found}"
            ));
        }
        let free = self.ref_counts.iter().filter(|uses| **uses == 0).count();
        if self.free != free {
            return Err(format!(
                "the number of free blocks of member.blobs is counted as {}, but is {free}",
                self.free
            ));
        }
        Ok(())
    }

    fn add(&mut self, bytes: Range<u64>) {
        let blocks = blocks(bytes);
        if self.ref_counts.len() < blocks.end {
            self.free += blocks.end - self.ref_counts.len();
            self.ref_counts.resize(blocks.end, 0);
        }
        for uses in &mut self.ref_counts[blocks] {
            self.free -= usize::from(*uses == 0);
            *uses += 1;
        }
    }

    /// Returns the byte range of the next free gap in the blob file that has room for `len` bytes. If there is no such
    /// gap, returns a range that starts after the last allocated block and ends at `u64::MAX`.
    fn next_free_range(&mut self, len: u64) -> Range<u64> {
        let wanted = usize::try_from(len.div_ceil(block_bytes())).unwrap_or(usize::MAX);
        let from = usize::try_from(self.free_range.end / block_bytes()).unwrap_or(usize::MAX);
        let from = from.min(self.ref_counts.len());
        let mut start = from;
        if from == 0 {
            self.skipped = 0;
        } else {
            // The rest of the current gap is too small as well.
            self.skipped += from.saturating_sub(blocks(0..self.free_range.start).len());
        }
        for block in from..self.ref_counts.len() {
            if self.ref_counts[block] > 0 {
                if block - start >= wanted {
                    return start as u64 * block_bytes()..block as u64 * block_bytes();
                }
                self.skipped += block - start;
                start = block + 1;
            }
        }
        start as u64 * block_bytes()..u64::MAX
    }
}

fn blocks(bytes: Range<u64>) -> Range<usize> {
    let block = |byte: u64| {
        usize::try_from(byte).expect("a block number of the blob file always fits in a usize")
    };
    block(bytes.start / block_bytes())..block(bytes.end.div_ceil(block_bytes()))
}

fn block_bytes() -> u64 {
    crate::tuning::blob_block_bytes() as u64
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
    fn free_space_at_the_end_of_the_file_starts_no_further_pass() {
        let (mut space, len) = (BlobAllocator::default(), 100 * block_bytes());
        let offsets = [(); 2].map(|()| space.allocate(len));
        space.release(blob(offsets[1], len));
        space.maybe_reuse_gaps();
        assert_eq!(space.allocate(1), offsets[1]);
        space.maybe_reuse_gaps();
        assert_eq!(space.free_range, offsets[1] + 1..u64::MAX);
    }

    #[test]
    fn rest_of_a_gap_that_was_too_small_starts_no_further_pass() {
        let (mut space, block) = (BlobAllocator::default(), block_bytes());
        let blobs = [10, 1, 100].map(|n| blob(space.allocate(n * block), n * block));
        space.release(blobs[0]);
        space.release(blobs[2]);
        space.maybe_reuse_gaps();
        assert_eq!(space.allocate(block), 0);
        assert_eq!(space.allocate(20 * block), 11 * block);
        space.maybe_reuse_gaps();
        assert_eq!(space.free_range, 31 * block..u64::MAX);
    }

    #[test]
    fn allocated_blobs_never_overlap_and_freed_space_is_reused() {
        let mut space = BlobAllocator::default();
        let mut blobs = BTreeMap::<u64, u64>::new();
        let mut rng_state = 7_u64;
        let mut below = |limit: u64| {
            rng_state = xxhash_rust::xxh3::xxh3_64(&rng_state.to_be_bytes());
            rng_state % limit
        };
        let mut total = 0;
        for round in 0..4_000 {
            let len = 1 + below(block_bytes() * 5);
            let offset = space.allocate(len);
            let before = blobs.range(..offset + len).next_back();
            if let Some((&start, &taken)) = before {
                assert!(start + taken <= offset, "round {round}");
            }
            blobs.insert(offset, len);
            total += len;
            // Keep a few hundred blobs alive at a time.
            while blobs.len() > 300 {
                let nth = usize::try_from(below(blobs.len() as u64)).unwrap();
                let (&offset, &len) = blobs.iter().nth(nth).unwrap();
                blobs.remove(&offset);
                space.release(blob(offset, len));
            }
            space.maybe_reuse_gaps();
        }
        let end = space.ref_counts.len() as u64 * block_bytes();
        let live: u64 = blobs.values().sum();
        assert!(end < live * 3, "{end} bytes for {live} of {total}");
        for (offset, len) in std::mem::take(&mut blobs) {
            space.release(blob(offset, len));
        }
        assert_eq!(space.free, space.ref_counts.len());
        assert_eq!(space.trim(), 0);
        assert_eq!(space.allocate(5), 0);
    }

    #[test]
    fn blob_allocator_only_appends_while_block_usage_is_unknown() {
        let mut space = BlobAllocator::append_only(block_bytes() * 3 + 1);
        assert_eq!(space.allocate(10), block_bytes() * 3 + 1);
        space.maybe_reuse_gaps();
        assert_eq!(space.allocate(10), block_bytes() * 3 + 11);
    }
}
