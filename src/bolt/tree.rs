//! Sequential writer for bbolt files that needs only a few pages of memory. Rows arrive in key order, and each page is
//! emitted as soon as it is full.
//!
//! The two meta pages come first in the file, but they hold the page count and the root page, which are known only at
//! the end. The caller therefore goes over the rows twice, the first time only to count the pages.

use super::meta::BoltMetaPage;
use super::page::{BoltPageHeader, BoltPageType, ELEMENT_BYTES, HEADER_BYTES};

/// Collects the finished pages of a bbolt file in an output buffer, and assigns a page number to each page.
#[derive(Debug)]
pub struct PageWriter {
    page_size: u64,
    /// Page number that the next written page will get.
    next: u64,
    bytes: Vec<u8>,
}

impl PageWriter {
    /// Creates a writer whose first page gets the number 2, because pages 0 and 1 are the meta pages. `page_size` is in
    /// bytes. It must be a power of two and at least 1,024.
    pub fn new(page_size: u64) -> PageWriter {
        PageWriter {
            page_size,
            next: 2,
            bytes: Vec::new(),
        }
    }

    /// Returns the number of pages that have been written so far, plus two for the meta pages.
    pub fn count(&self) -> u64 {
        self.next
    }

    /// Removes and returns the bytes of all pages that have been finished since the previous call of this method.
    pub fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.bytes)
    }

    /// Encodes the first two pages of a bbolt file, which are its meta pages. `count` is the total number of pages in
    /// the file. `root` is the page number of the root of the B+tree that lists the buckets.
    pub fn first_two(page_size: u64, root: u64, count: u64) -> Vec<u8> {
        let meta = |commit| BoltMetaPage {
            page_size,
            root,
            pages: count,
            commit,
        };
        [meta(1).encode(0), meta(0).encode(1)].concat()
    }

    /// Encodes the contents of `node` as the next page of the file, and leaves `node` empty. Returns the page number of
    /// the encoded page.
    fn push(&mut self, node: &mut BoltPageBuilder) -> u64 {
        let (number, begin) = (self.next, self.bytes.len());
        let pages = (node.length() as u64).div_ceil(self.page_size);
        let head = BoltPageHeader {
            number,
            kind: node.kind,
            count: u16::try_from(node.elements.len())
                .expect("the element count of a page fits in u16"),
            overflow: u32::try_from(pages - 1).expect("the overflow page count fits in u32"),
        };
        self.bytes.extend(head.bytes());
        let mut left = node.elements.len();
        for element in node.elements.drain(..) {
            // The offset is relative to the element itself.
            self.bytes.extend(element.bytes(left * ELEMENT_BYTES));
            left -= 1;
        }
        self.bytes.append(&mut node.data);
        self.next += pages;
        let length = usize::try_from(pages * self.page_size)
            .expect("the page is in memory, so its length fits in usize");
        self.bytes.resize(begin + length, 0);
        number
    }
}

/// Builds one B+tree of a bbolt file, and passes the finished pages to a [`PageWriter`]. The tree holds either the
/// key-value pairs of one bucket, or the list of all buckets.
#[derive(Debug)]
pub struct TreeBuilder {
    /// The partly filled page at each level of the B+tree. The first item is the leaf level.
    levels: Vec<BoltPageBuilder>,
}

impl Default for TreeBuilder {
    fn default() -> Self {
        let levels = vec![BoltPageBuilder::new(BoltPageType::Leaf)];
        TreeBuilder { levels }
    }
}

impl TreeBuilder {
    /// Adds a key-value pair to the tree. `key` must be greater than all keys that were added before.
    pub fn row(&mut self, key: &[u8], value: &[u8], pages: &mut PageWriter) {
        let payload = BoltElementContent::Value {
            bucket: false,
            length: length(value),
        };
        self.add(0, key, value, payload, pages);
    }

    /// Adds a bucket called `name` to the tree. `root` is the page number of the root of the bucket's own B+tree.
    /// `name` must be greater than the names of all buckets that were added before.
    pub fn bucket(&mut self, name: &[u8], root: u64, pages: &mut PageWriter) {
        // The root page is followed by the bucket's sequence number, which this writer leaves at 0.
        let value = [root.to_le_bytes(), [0; 8]].concat();
        let payload = BoltElementContent::Value {
            bucket: true,
            length: length(&value),
        };
        self.add(0, name, &value, payload, pages);
    }

    /// Completes the B+tree by writing the pages that are still only partly filled. Returns the page number of the
    /// tree's root.
    pub fn finish(mut self, pages: &mut PageWriter) -> u64 {
        let mut level = 0;
        loop {
            let first = self.levels[level].first_key();
            let page = pages.push(&mut self.levels[level]);
            level += 1;
            if level == self.levels.len() {
                return page;
            }
            // A split would leave the last child alone on its page, which bbolt forbids. The page overflows instead.
            self.levels[level].push(&first, &[], BoltElementContent::Child(page));
        }
    }

    fn add(
        &mut self,
        level: usize,
        key: &[u8],
        value: &[u8],
        payload: BoltElementContent,
        pages: &mut PageWriter,
    ) {
        if level == self.levels.len() {
            self.levels.push(BoltPageBuilder::new(BoltPageType::Branch));
        }
        let node = &mut self.levels[level];
        let grown = node.length() + ELEMENT_BYTES + key.len() + value.len();
        // With one child on each branch page, long keys would add levels for ever.
        let elements_min = if level == 0 { 1 } else { 2 };
        if node.elements.len() >= elements_min && grown as u64 > pages.page_size {
            let first = node.first_key();
            let page = pages.push(node);
            self.add(
                level + 1,
                &first,
                &[],
                BoltElementContent::Child(page),
                pages,
            );
        }
        self.levels[level].push(key, value, payload);
    }
}

/// A branch or leaf page of a bbolt B+tree, to which elements are still being added.
#[derive(Debug)]
struct BoltPageBuilder {
    kind: BoltPageType,
    elements: Vec<BoltPageBuilderElement>,
    /// The keys and values of the page, concatenated. Each key is directly followed by its value.
    data: Vec<u8>,
}

impl BoltPageBuilder {
    fn new(kind: BoltPageType) -> BoltPageBuilder {
        BoltPageBuilder {
            kind,
            elements: Vec::new(),
            data: Vec::new(),
        }
    }

    fn push(&mut self, key: &[u8], value: &[u8], payload: BoltElementContent) {
        self.elements.push(BoltPageBuilderElement {
            offset: self.data.len(),
            key_len: length(key),
            payload,
        });
        self.data.extend(key);
        self.data.extend(value);
    }

    fn length(&self) -> usize {
        HEADER_BYTES + self.elements.len() * ELEMENT_BYTES + self.data.len()
    }

    fn first_key(&self) -> Vec<u8> {
        let first = self.elements.first();
        let length = first.map_or(0, |element| element.key_len as usize);
        self.data[..length].to_vec()
    }
}

#[derive(Debug)]
struct BoltPageBuilderElement {
    /// Offset of this element's key in the `data` buffer of the page that is being built.
    offset: usize,
    key_len: u32,
    payload: BoltElementContent,
}

#[derive(Debug)]
enum BoltElementContent {
    Value { bucket: bool, length: u32 },
    Child(u64),
}

impl BoltPageBuilderElement {
    /// Encodes the fixed-size part of this bbolt page element. A page stores all its keys and values in one area, which
    /// follows the elements. `data_distance` is the number of bytes from the start of this element to the start of that
    /// area.
    fn bytes(&self, data_distance: usize) -> [u8; ELEMENT_BYTES] {
        let position = u32::try_from(data_distance + self.offset)
            .expect("an offset within a page fits in u32");
        let [mut first, mut second] = [[0; 8]; 2];
        match self.payload {
            BoltElementContent::Value { bucket, length } => {
                first[..4].copy_from_slice(&u32::from(bucket).to_le_bytes());
                first[4..].copy_from_slice(&position.to_le_bytes());
                second[..4].copy_from_slice(&self.key_len.to_le_bytes());
                second[4..].copy_from_slice(&length.to_le_bytes());
            }
            BoltElementContent::Child(page) => {
                first[..4].copy_from_slice(&position.to_le_bytes());
                first[4..].copy_from_slice(&self.key_len.to_le_bytes());
                second = page.to_le_bytes();
            }
        }
        let mut bytes = [0; ELEMENT_BYTES];
        bytes[..8].copy_from_slice(&first);
        bytes[8..].copy_from_slice(&second);
        bytes
    }
}

fn length(bytes: &[u8]) -> u32 {
    u32::try_from(bytes.len()).expect("key and value lengths fit in u32")
}
