//! Page-level read access to a bbolt file.

use super::error::BoltError;
use super::meta::{META_BYTES, MetaPage, PAGE_SIZES};
use super::page::{HEADER_BYTES, PageHeader, PageKind};
use bytes::Bytes;
use std::io::{Read, Seek, SeekFrom};

/// Maximum size in bytes of a page together with its overflow pages. This is far more than the largest etcd value
/// requires.
const PAGE_BYTES_MAX: u64 = 1 << 30;

/// A bbolt file opened for reading, as of its latest commit.
#[derive(Debug)]
pub struct BoltDatabase<F> {
    file: F,
    meta: MetaPage,
}

/// Location of a bucket's key-value pairs in a bbolt file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BucketLocation {
    /// The rows are in the tree with this root page.
    Tree(u64),
    /// The rows are in this page, which is stored inline in the bucket's value.
    Inline(Bytes),
}

/// A branch or leaf page of a bbolt B+tree.
#[derive(Clone, Debug)]
pub(super) struct BoltPage {
    pub(super) header: PageHeader,
    /// The raw page, including its header.
    pub(super) bytes: Bytes,
}

impl<F: Read + Seek> BoltDatabase<F> {
    /// Opens `file`, whose first `length` bytes are the database, and reads its meta pages.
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

    /// Returns the number of pages of all kinds.
    pub(super) fn pages(&self) -> u64 {
        self.meta.pages
    }

    /// Returns the number of the root page of the B+tree that lists the top-level buckets.
    pub(super) fn root(&self) -> u64 {
        self.meta.root
    }

    /// Reads a branch or leaf page together with its overflow pages.
    pub(super) fn page(&mut self, number: u64) -> Result<BoltPage, BoltError> {
        let damaged = |what| BoltError::Damaged { page: number, what };
        if number < 2 || number >= self.meta.pages {
            return Err(damaged(
                "is referenced, but its page number is out of range",
            ));
        }
        self.file
            .seek(SeekFrom::Start(number * self.meta.page_size))?;
        let size =
            usize::try_from(self.meta.page_size).expect("the page size is one of PAGE_SIZES");
        let mut bytes = vec![0; size];
        self.file.read_exact(&mut bytes)?;
        let head = bytes
            .first_chunk::<HEADER_BYTES>()
            .and_then(PageHeader::parse);
        let parsed = head.filter(|head| head.kind != PageKind::Meta);
        let parsed = parsed.ok_or(damaged("is neither a branch nor a leaf"))?;
        if parsed.number != number {
            return Err(damaged("has a header that states a different page number"));
        }
        let pages = u64::from(parsed.overflow) + 1;
        let length = pages * self.meta.page_size;
        if pages > self.meta.pages - number || length > PAGE_BYTES_MAX {
            return Err(damaged("claims too many overflow pages"));
        }
        if parsed.overflow > 0 {
            bytes.resize(
                usize::try_from(length).expect("the length is at most PAGE_BYTES_MAX"),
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

/// Reads the meta page at offset `offset`. Returns `None` if there is no valid one.
fn meta_at(
    file: &mut (impl Read + Seek),
    length: u64,
    offset: u64,
) -> Result<Option<MetaPage>, BoltError> {
    if offset + META_BYTES as u64 > length {
        return Ok(None);
    }
    file.seek(SeekFrom::Start(offset))?;
    let mut bytes = [0; META_BYTES];
    file.read_exact(&mut bytes)?;
    Ok(MetaPage::parse(&bytes))
}
