//! Streams the replicated state to a client as an etcd database. The pages are generated while they are sent, a few at
//! a time, without a temporary file.

use super::super::checksum::CHECKSUM_BYTES;
use super::buckets::KEY_BUCKET;
use super::contents::buckets;
use super::rows::BucketContents;
use super::version::{encode_revision, encode_row};
use crate::bolt::{PageWriter, TreeBuilder};
use crate::state::{KvRevision, is_skip_end};
use crate::storage::StorageError;
use crate::storage::record::decode_kv;
use crate::storage::row_checksum::verify_checksum;
use crate::storage::snapshot::{
    SnapshotCursor, SnapshotRowKey as _, SnapshotRowTable, StoreSnapshot,
};
use crate::storage::tables::KV;
use crate::tuning;
use bytes::Bytes;
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;
use std::io;

/// Size of a page in the generated bbolt file, in bytes. bbolt itself uses this size on most machines.
const PAGE_BYTES: u64 = 4096;

/// A backup in etcd's snapshot format, generated chunk by chunk while it is sent to a client.
pub struct BackupStream {
    source: BackupSource,
    /// The two bbolt meta pages at the start of the file, or `None` once they have been sent.
    meta_pages: Option<Vec<u8>>,
    writer: BackupWriter,
    /// Running SHA-256 of all bytes returned so far.
    digest: Sha256,
    left: u64,
}

/// The data from which a backup is generated.
struct BackupSource {
    snapshot: StoreSnapshot,
    /// Contents of all bbolt buckets of the backup except the `key` bucket. The `key` bucket is not held in memory,
    /// because its rows are read from `snapshot` while the backup is sent.
    other_buckets: BTreeMap<&'static str, BucketContents>,
    revision: i64,
}

impl BackupStream {
    /// Prepares to stream `snapshot` as a backup in bbolt format.
    ///
    /// This function scans all rows once to compute the layout of the bbolt pages. The layout must be known before the
    /// first byte is sent, for two reasons. The file starts with meta pages that hold the number of the root page. The
    /// client also receives the total size first.
    ///
    /// # Errors
    /// Returns an error if the store cannot be read. The member then stops.
    pub(crate) fn new(snapshot: StoreSnapshot) -> io::Result<BackupStream> {
        let image = snapshot.without_versions();
        let image = image.map_err(|failure| snapshot.report_failure(failure))?;
        let source = BackupSource {
            snapshot,
            revision: image.meta.kv_revision,
            other_buckets: buckets(image),
        };
        let mut counted = BackupWriter {
            count_only: true,
            ..BackupWriter::default()
        };
        let root = loop {
            if let Some(root) = counted.next(&source)? {
                break root;
            }
            counted.pages.take();
        };
        let count = counted.pages.count();
        Ok(BackupStream {
            source,
            meta_pages: Some(PageWriter::first_two(PAGE_BYTES, root, count)),
            writer: BackupWriter::default(),
            digest: Sha256::new(),
            left: count * PAGE_BYTES + CHECKSUM_BYTES,
        })
    }

    /// Returns the number of bytes of the backup that have not been read yet.
    pub fn left(&self) -> u64 {
        self.left
    }

    /// Returns the next chunk of the backup, about 1 MiB in size, or `None` at the end. Blocks on disk I/O.
    ///
    /// # Errors
    /// Returns an error if the store cannot be read. The member then stops.
    pub fn read(&mut self) -> io::Result<Option<Bytes>> {
        let bytes = match self.left {
            0 => return Ok(None),
            CHECKSUM_BYTES => self.digest.finalize_reset().to_vec(),
            _ => self.next_pages()?,
        };
        self.digest.update(&bytes);
        self.left -= bytes.len() as u64;
        Ok(Some(bytes.into()))
    }

    fn next_pages(&mut self) -> io::Result<Vec<u8>> {
        let mut bytes = self.meta_pages.take().unwrap_or_default();
        while bytes.is_empty() {
            self.writer.next(&self.source)?;
            bytes = self.writer.pages.take();
        }
        Ok(bytes)
    }
}

/// Generates the bbolt pages of a backup, a few pages at a time.
///
/// Each backup is generated twice. The first pass only counts the pages, and the second pass sends them to the client.
/// The writer is deterministic, so both passes produce the same page layout.
struct BackupWriter {
    pages: PageWriter,
    versions: TreeBuilder,
    cursor: SnapshotCursor,
    /// The key of the last row in `versions`.
    last_key: Vec<u8>,
    /// Whether this writer only counts the pages of the backup instead of sending them. Counting needs only the size of
    /// each value, so large values are not read.
    count_only: bool,
}

impl Default for BackupWriter {
    fn default() -> Self {
        BackupWriter {
            pages: PageWriter::new(PAGE_BYTES),
            versions: TreeBuilder::default(),
            cursor: SnapshotCursor::KV_START,
            last_key: Vec::new(),
            count_only: false,
        }
    }
}

impl BackupWriter {
    /// Converts the next batch of rows to bbolt pages. Returns `None` if more rows remain. After the last batch,
    /// returns the page number of the database's root page, which lists the buckets.
    fn next(&mut self, source: &BackupSource) -> io::Result<Option<u64>> {
        let read = match self.count_only {
            true => source
                .snapshot
                .rows_with_zeroed_blobs(&self.cursor, tuning::backup_read_bytes()),
            false => source
                .snapshot
                .rows(&self.cursor, tuning::backup_read_bytes()),
        };
        let (rows, next) = read.map_err(|failure| source.snapshot.report_failure(failure))?;
        for stored in rows
            .iter()
            .take_while(|row| row.table == SnapshotRowTable::Kv)
        {
            let (key, value) = to_etcd_row(&stored.key, &stored.value)
                .map_err(|failure| source.snapshot.report_failure(failure))?;
            self.versions.row(&key, &value, &mut self.pages);
            self.last_key = key;
        }
        if let Some(next) = next.filter(SnapshotCursor::is_in_kv_table) {
            self.cursor = next;
            return Ok(None);
        }
        // etcd takes the current revision from the last row. An empty one is how `etcdutl` raises it.
        let current = encode_revision(KvRevision {
            main: source.revision,
            sub: 0,
        });
        if is_skip_end(source.revision) && self.last_key < current {
            self.versions.row(&current, &[], &mut self.pages);
        }
        let mut names = TreeBuilder::default();
        let versions = std::mem::take(&mut self.versions).finish(&mut self.pages);
        let mut roots = BTreeMap::from([(KEY_BUCKET, versions)]);
        for (name, rows) in &source.other_buckets {
            let mut tree = TreeBuilder::default();
            for (key, value) in rows {
                tree.row(key, value, &mut self.pages);
            }
            roots.insert(name, tree.finish(&mut self.pages));
        }
        for (name, root) in roots {
            names.bucket(name.as_bytes(), root, &mut self.pages);
        }
        Ok(Some(names.finish(&mut self.pages)))
    }
}

fn to_etcd_row(key: &[u8], stored: &[u8]) -> Result<(Vec<u8>, Vec<u8>), StorageError> {
    let key = <(i64, i64)>::unpack(key)
        .expect("a row key that this member has just encoded can be decoded");
    let (main, sub) = key;
    let version = decode_kv(verify_checksum(KV, &key, stored)?)?;
    Ok(encode_row(KvRevision { main, sub }, version))
}
