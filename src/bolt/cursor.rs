//! Cursor over the key-value pairs (rows) of a bbolt bucket, in key order. The top-level buckets are themselves the
//! rows of an unnamed root bucket.

use super::database::{BoltDatabase, BoltPage, BucketLocation};
use super::error::BoltError;
use super::page::{BoltLeafElement, BoltPageHeader, BoltPageType, HEADER_BYTES, child, read_u64};
use bytes::Bytes;
use std::io::{Read, Seek};

/// Size in bytes of the header with which every stored bbolt bucket begins. If a bucket is small enough to fit into one
/// page, that page is stored directly after the header.
const BUCKET_HEADER_BYTES: usize = 16;

/// A key-value pair in a bbolt bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BoltRow {
    /// The key of this key-value pair.
    pub key: Bytes,
    /// The value stored under the key.
    pub value: BoltValue,
}

/// The value of one key-value pair in a bbolt bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BoltValue {
    /// A plain byte string.
    Bytes(Bytes),
    /// A nested bucket.
    Bucket(BucketLocation),
}

/// Cursor over the key-value pairs of a bbolt bucket, in key order. It holds one page per level of the B+tree in
/// memory.
#[derive(Debug)]
pub struct BucketCursor {
    /// The bucket to iterate over, as long as the iteration has not begun. The first call of `next` loads the bucket's
    /// root page and sets this field to `None`.
    unopened: Option<BucketLocation>,
    /// The cursor's path through the B+tree, from the root page to the current leaf page. Each page is paired with the
    /// index of the next element to visit in that page.
    path: Vec<(BoltPage, usize)>,
    /// Number of pages visited so far, used to detect cycles.
    visited: u64,
    /// The key that the cursor returned last. It is used to verify that the keys are in ascending order.
    previous_key: Option<Bytes>,
}

impl BucketCursor {
    /// Creates a cursor positioned before the first row of `bucket`.
    pub fn new(bucket: BucketLocation) -> BucketCursor {
        BucketCursor {
            unopened: Some(bucket),
            path: Vec::new(),
            visited: 0,
            previous_key: None,
        }
    }

    /// Returns the next key-value pair of the bucket, or `None` after the last pair.
    ///
    /// # Errors
    /// Returns [`BoltError::Failed`] on an I/O error and [`BoltError::Damaged`] for an invalid page. After an error,
    /// the rest of the bucket cannot be read.
    pub fn next<F: Read + Seek>(
        &mut self,
        database: &mut BoltDatabase<F>,
    ) -> Result<Option<BoltRow>, BoltError> {
        match self.unopened.take() {
            Some(BucketLocation::Tree(root)) => self.visit(database, root)?,
            Some(BucketLocation::Inline(bytes)) => self.path.push((parse_inline_page(bytes)?, 0)),
            None => {}
        }
        while let Some((page, at)) = self.path.last_mut() {
            if *at == usize::from(page.header.count) {
                self.path.pop();
                continue;
            }
            let (number, element) = (page.header.number, *at);
            *at += 1;
            let damaged = |what| BoltError::Damaged { page: number, what };
            if page.header.kind == BoltPageType::Leaf {
                let row = parse_row(&page.bytes, element);
                let row = row.ok_or(damaged(
                    "has a key-value pair that extends beyond the end of the page",
                ))?;
                if self
                    .previous_key
                    .as_ref()
                    .is_some_and(|key| *key >= row.key)
                {
                    return Err(damaged("has unsorted keys"));
                }
                self.previous_key = Some(row.key.clone());
                return Ok(Some(row));
            }
            let child = child(&page.bytes, element);
            let child = child.ok_or(damaged(
                "is too small for the number of child pointers that its header claims",
            ))?;
            self.visit(database, child)?;
        }
        Ok(None)
    }

    fn visit<F: Read + Seek>(
        &mut self,
        database: &mut BoltDatabase<F>,
        number: u64,
    ) -> Result<(), BoltError> {
        let page = database.page(number)?;
        self.visited += 1 + u64::from(page.header.overflow);
        if self.visited > database.pages() {
            // In a valid tree each page has one parent, so the tree cannot have more pages than the file.
            let what = "is reached twice";
            return Err(BoltError::Damaged { page: number, what });
        }
        self.path.push((page, 0));
        Ok(())
    }
}

impl<F: Read + Seek> BoltDatabase<F> {
    /// Returns the top-level buckets with their names, sorted by name.
    ///
    /// # Errors
    /// Returns [`BoltError::Failed`] on an I/O error and [`BoltError::Damaged`] for an invalid page.
    pub fn buckets(&mut self) -> Result<Vec<(Bytes, BucketLocation)>, BoltError> {
        let root = self.root();
        let mut cursor = BucketCursor::new(BucketLocation::Tree(root));
        let mut buckets = Vec::new();
        while let Some(BoltRow { key, value }) = cursor.next(self)? {
            let BoltValue::Bucket(bucket) = value else {
                let what = "contains a plain value where a bucket was expected";
                return Err(BoltError::Damaged { page: root, what });
            };
            buckets.push((key, bucket));
        }
        Ok(buckets)
    }
}

fn parse_row(page: &Bytes, at: usize) -> Option<BoltRow> {
    let BoltLeafElement { bucket, key, value } = BoltLeafElement::parse(page, at)?;
    let (key, value) = (page.slice_ref(key), page.slice_ref(value));
    let value = if bucket {
        let root = value.get(..BUCKET_HEADER_BYTES)?;
        BoltValue::Bucket(match read_u64(root, 0) {
            0 => BucketLocation::Inline(value.slice(BUCKET_HEADER_BYTES..)),
            root => BucketLocation::Tree(root),
        })
    } else {
        BoltValue::Bytes(value)
    };
    Some(BoltRow { key, value })
}

fn parse_inline_page(bytes: Bytes) -> Result<BoltPage, BoltError> {
    let head = bytes
        .first_chunk::<HEADER_BYTES>()
        .and_then(BoltPageHeader::parse);
    // An inline page has no page number and cannot have children.
    let head = head.filter(|head| head.kind == BoltPageType::Leaf && head.number == 0);
    let what = "(the inline page of a small bucket) is not a valid leaf page";
    let head = head.ok_or(BoltError::Damaged { page: 0, what })?;
    Ok(BoltPage {
        header: head,
        bytes,
    })
}
