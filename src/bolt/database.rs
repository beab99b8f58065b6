//! Page-level read access to a bbolt file.

use super::error::BoltError;
use super::meta::{BoltMetaPage, META_BYTES, PAGE_SIZES};
use super::page::{BoltPageHeader, BoltPageType, HEADER_BYTES};
use bytes::Bytes;
use std::io::{Read, Seek, SeekFrom};

/// Maximum size in bytes of a page together with its overflow pages. This is far more than the largest etcd value
/// requires.
const PAGE_BYTES_MAX: u64 = 1 << 30;

/// A bbolt file that is open for reading. Reads see the data of the file's most recently committed transaction.
#[derive(Debug)]
pub struct BoltDatabase<F> {
    file: F,
    meta: BoltMetaPage,
}

/// Location of a bucket's key-value pairs in a bbolt file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BucketLocation {
    /// The bucket's key-value pairs are stored in a B+tree of their own. The field is the page number of the tree's
    /// root.
    Tree(u64),
    /// The bucket is small, so its key-value pairs fit into one page that is stored inline, in the parent bucket. The
    /// field holds the bytes of that page.
    Inline(Bytes),
}

/// A branch or leaf page of a bbolt B+tree.
#[derive(Clone, Debug)]
pub(super) struct BoltPage {
    pub(super) header: BoltPageHeader,
    /// The raw page, including its header.
    pub(super) bytes: Bytes,
}

impl<F: Read + Seek> BoltDatabase<F> {
    /// Opens a bbolt database for reading, and reads its meta pages. The database occupies the first `length` bytes of
    /// `file`.
    ///
    /// # Errors
    /// Returns [`BoltError::Failed`] on an I/O error, [`BoltError::Foreign`] if neither meta page is valid, and
    /// [`BoltError::CutShort`] if the file is truncated.
    pub fn open(mut file: F, length: u64) -> Result<BoltDatabase<F>, BoltError> {
        let first = meta_at(&mut file, length, 0)?;
        // The offset of the second meta page is the page size. If the first meta page is invalid, try every size.
        let offsets = PAGE_SIZES.into_iter();
        let offsets = offsets.filter(|size| first.is_none_or(|first| first.page_size == *size));
        let mut second = None;
        for size in offsets {
            let found = meta_at(&mut file, length, size)?;
            second = second.or(found.filter(|meta| meta.page_size == size));
        }
        let metas = first.into_iter().chain(second);
        let meta = metas.max_by_key(|meta| meta.commit);
        let meta = meta.ok_or(BoltError::Foreign)?;
        let expected = meta.pages.saturating_mul(meta.page_size);
        if expected > length {
            let found = length;
            return Err(BoltError::CutShort { found, expected });
        }
        Ok(BoltDatabase { file, meta })
    }

    /// Returns the total size of all pages in bytes. The file may be longer, because bbolt preallocates space.
    pub fn bytes(&self) -> u64 {
        self.meta.pages * self.meta.page_size
    }

    /// Returns the total number of pages in the file, regardless of their type.
    pub(super) fn pages(&self) -> u64 {
        self.meta.pages
    }

    /// Returns the page number of the root of the B+tree that lists the top-level buckets.
    pub(super) fn root(&self) -> u64 {
        self.meta.root
    }

    /// Reads the page with the given page number, together with its overflow pages. The page must be a branch page or a
    /// leaf page.
    pub(super) fn page(&mut self, number: u64) -> Result<BoltPage, BoltError> {
        let damaged = |what| BoltError::Damaged { page: number, what };
        if number < 2 || number >= self.meta.pages {
            return Err(damaged("is referenced, but no data page has that number"));
        }
        self.file
            .seek(SeekFrom::Start(number * self.meta.page_size))?;
        let size = usize::try_from(self.meta.page_size)
            .expect("the page size fits in usize, because it is one of PAGE_SIZES");
        let mut bytes = vec![0; size];
        self.file.read_exact(&mut bytes)?;
        let head = bytes
            .first_chunk::<HEADER_BYTES>()
            .and_then(BoltPageHeader::parse);
        let parsed = head.filter(|head| head.kind != BoltPageType::Meta);
        let parsed = parsed.ok_or(damaged("is neither a branch page nor a leaf page"))?;
        if parsed.number != number {
            return Err(damaged(
                "has a header that contains the number of a different page",
            ));
        }
        let pages = u64::from(parsed.overflow) + 1;
        let length = pages * self.meta.page_size;
        if pages > self.meta.pages - number || length > PAGE_BYTES_MAX {
            return Err(damaged("has a header that claims too many overflow pages"));
        }
        if parsed.overflow > 0 {
            bytes.resize(
                usize::try_from(length)
                    .expect("the page length fits in usize, because it is at most PAGE_BYTES_MAX"),
                0,
            );
            self.file.read_exact(&mut bytes[size..])?;
        }
        Ok(BoltPage {
            header: parsed,
            bytes: bytes.into(),
        })
    }
}

/// Reads the bbolt meta page that starts at byte `offset` of `file`. `length` is the size of the database in bytes.
/// Returns `None` if there is no valid meta page at that offset.
fn meta_at(
    file: &mut (impl Read + Seek),
    length: u64,
    offset: u64,
) -> Result<Option<BoltMetaPage>, BoltError> {
    if offset + META_BYTES as u64 > length {
        return Ok(None);
    }
    file.seek(SeekFrom::Start(offset))?;
    let mut bytes = [0; META_BYTES];
    file.read_exact(&mut bytes)?;
    Ok(BoltMetaPage::parse(&bytes))
}
