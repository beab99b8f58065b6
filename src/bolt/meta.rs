//! The two meta pages at the start of a bbolt file. Commits write them alternately, so one stays valid if a write is
//! torn.

use super::page::{BoltPageHeader, BoltPageType, HEADER_BYTES, read_u32, read_u64};

/// Number of bytes that the header and the fields of a bbolt meta page occupy. The rest of the page is unused.
pub(super) const META_BYTES: usize = HEADER_BYTES + 64;

const MAGIC: u32 = 0xED0C_DAED;
const VERSION: u32 = 2;

/// Special page number that a bbolt meta page uses to say that the file contains no freelist. bbolt then finds the free
/// pages by scanning the file.
const NO_FREELIST: u64 = u64::MAX;

/// Supported page sizes in bytes.
pub(super) const PAGE_SIZES: [u64; 15] = {
    let mut sizes = [1024; 15];
    let mut at = 1;
    while at < sizes.len() {
        sizes[at] = sizes[at - 1] * 2;
        at += 1;
    }
    sizes
};

/// The decoded fields of a bbolt meta page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BoltMetaPage {
    /// Page size in bytes.
    pub(super) page_size: u64,
    /// Page number of the root of the B+tree that lists the top-level buckets.
    pub(super) root: u64,
    /// Number of pages in the file, including free ones.
    pub(super) pages: u64,
    /// Transaction id of the commit that wrote this meta page.
    pub(super) commit: u64,
}

impl BoltMetaPage {
    /// Parses a bbolt meta page from the first bytes of the page. Returns `None` if the bytes are not a valid meta
    /// page.
    pub(super) fn parse(bytes: &[u8; META_BYTES]) -> Option<BoltMetaPage> {
        let fields = &bytes[HEADER_BYTES..];
        let is_valid = read_u32(fields, 0) == MAGIC
            && read_u32(fields, 4) == VERSION
            && read_u64(fields, 56) == checksum(&fields[..56]);
        let meta = BoltMetaPage {
            page_size: read_u32(fields, 8).into(),
            root: read_u64(fields, 16),
            pages: read_u64(fields, 40),
            commit: read_u64(fields, 48),
        };
        (is_valid && PAGE_SIZES.contains(&meta.page_size)).then_some(meta)
    }

    /// Encodes these fields as a complete bbolt meta page, padded to the page size. `number` is the page number to
    /// write into the header.
    pub(super) fn encode(&self, number: u64) -> Vec<u8> {
        let head = BoltPageHeader {
            number,
            kind: BoltPageType::Meta,
            count: 0,
            overflow: 0,
        };
        let mut page = head.bytes().to_vec();
        page.extend(MAGIC.to_le_bytes());
        page.extend(VERSION.to_le_bytes());
        let size = u32::try_from(self.page_size)
            .expect("the page size fits in u32, because it is one of PAGE_SIZES");
        page.extend(size.to_le_bytes());
        page.extend(0_u32.to_le_bytes());
        // The root is a bucket too, so it has a sequence number. This writer leaves it at 0.
        for number in [self.root, 0, NO_FREELIST, self.pages, self.commit] {
            page.extend(number.to_le_bytes());
        }
        page.extend(checksum(&page[HEADER_BYTES..]).to_le_bytes());
        page.resize(size as usize, 0);
        page
    }
}

/// Computes the 64-bit FNV-1a hash.
fn checksum(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3)
    })
}
