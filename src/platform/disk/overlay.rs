//! A real file that is opened read-only, with all writes kept in memory. A store can thus be recovered and checked
//! without changing it.

use super::file::with_path_context;
use redb::{BackendError, StorageBackend};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Size in bytes of the pieces in which written data is kept.
const PAGE_BYTES: usize = 4096;

/// A copy-on-write view of a file.
#[derive(Debug)]
pub(crate) struct OverlayFile {
    path: PathBuf,
    file: Option<File>,
    changes: Mutex<OverlayChanges>,
}

#[derive(Debug)]
struct OverlayChanges {
    len: u64,
    /// Number of bytes of the real file that no truncation has hidden.
    original_len: u64,
    /// The pages that have been written, by their offset.
    pages: BTreeMap<u64, Vec<u8>>,
}

impl OverlayFile {
    /// Opens the file at `path`, and keeps members from opening it. A missing file reads as an empty one, because a
    /// member would create it.
    ///
    /// # Errors
    /// Returns an I/O error that names the file. Its kind is `WouldBlock` if a member has the file open.
    pub(crate) fn open(path: &Path) -> io::Result<OverlayFile> {
        with_path_context(path, || {
            let file = match path.metadata() {
                Err(error) if error.kind() == io::ErrorKind::NotFound => None,
                // Opening a named pipe would block.
                Ok(found) if !found.is_file() => {
                    return Err(io::Error::other("not a regular file"));
                }
                _ => Some(File::open(path)?),
            };
            let mut len = 0;
            if let Some(file) = &file {
                file.try_lock_shared()?;
                len = file.metadata()?.len();
            }
            let changes = Mutex::new(OverlayChanges {
                len,
                original_len: len,
                pages: BTreeMap::new(),
            });
            let path = path.to_owned();
            Ok(OverlayFile {
                path,
                file,
                changes,
            })
        })
    }

    fn changes(&self) -> MutexGuard<'_, OverlayChanges> {
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads from the first `len` bytes of the real file, and fills the rest of `out` with zeros.
    fn read_original(&self, len: u64, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let available = usize::try_from(len.saturating_sub(offset)).unwrap_or(usize::MAX);
        let (read, rest) = out.split_at_mut(available.min(out.len()));
        rest.fill(0);
        let Some(file) = &self.file else {
            return Ok(());
        };
        with_path_context(&self.path, || file.read_exact_at(read, offset))
    }
}

/// Splits `len` bytes at `offset` along pages. Returns each page's offset, the range within the page, and the range
/// within the `len` bytes.
fn pieces(offset: u64, len: usize) -> impl Iterator<Item = (u64, Range<usize>, Range<usize>)> {
    let skipped = usize::try_from(offset % PAGE_BYTES as u64).expect("it is below the page size");
    (0..skipped + len).step_by(PAGE_BYTES).map(move |page| {
        let (from, to) = (page.max(skipped), (page + PAGE_BYTES).min(skipped + len));
        let at = offset - skipped as u64 + page as u64;
        (at, from - page..to - page, from - skipped..to - skipped)
    })
}

impl StorageBackend for OverlayFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.changes().len)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let changes = self.changes();
        let (len, end) = (changes.len, offset.saturating_add(out.len() as u64));
        if end > len {
            let path = self.path.display();
            let message = format!("{path} has {len} bytes, but data up to byte {end} is needed");
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, message).into());
        }
        self.read_original(changes.original_len, offset, out)?;
        for (at, in_page, in_out) in pieces(offset, out.len()) {
            if let Some(page) = changes.pages.get(&at) {
                out[in_out].copy_from_slice(&page[in_page]);
            }
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let mut changes = self.changes();
        (changes.len, changes.original_len) = (len, changes.original_len.min(len));
        changes.pages.split_off(&len);
        for (at, in_page, _) in pieces(len, 0) {
            if let Some(page) = changes.pages.get_mut(&at) {
                page[in_page.start..].fill(0);
            }
        }
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let changes = &mut *self.changes();
        for (at, in_page, in_data) in pieces(offset, data.len()) {
            let page = match changes.pages.entry(at) {
                Entry::Occupied(page) => page.into_mut(),
                Entry::Vacant(place) => {
                    let mut page = vec![0; PAGE_BYTES];
                    self.read_original(changes.original_len, at, &mut page)?;
                    place.insert(page)
                }
            };
            page[in_page].copy_from_slice(&data[in_data]);
        }
        changes.len = changes.len.max(offset + data.len() as u64);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use xxhash_rust::xxh3::xxh3_64;

    #[test]
    fn overlay_behaves_like_a_file_and_leaves_the_real_one_unchanged() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        let original: Vec<u8> = (1..=251).cycle().take(15_000).collect();
        std::fs::write(&path, &original).unwrap();
        let mut state = 1_u64;
        let mut below = |limit: usize| {
            state = xxh3_64(&state.to_be_bytes());
            usize::try_from(state % limit as u64).unwrap()
        };
        for _ in 0..50 {
            let (overlay, mut model) = (OverlayFile::open(&path).unwrap(), original.clone());
            for byte in 1..10 {
                let (at, len) = (below(20_000), 1 + below(9_000));
                if below(3) == 0 {
                    overlay.set_len(at as u64).unwrap();
                    model.resize(at, 0);
                } else {
                    overlay.write(at as u64, &vec![byte; len]).unwrap();
                    model.resize(model.len().max(at + len), 0);
                    model[at..at + len].fill(byte);
                }
                let from = below(model.len() + 1);
                let mut read = vec![99; model.len() - from];
                overlay.read(from as u64, &mut read).unwrap();
                assert_eq!(read, model[from..]);
                assert!(overlay.read(model.len() as u64, &mut [0]).is_err());
            }
        }
        assert_eq!(std::fs::read(&path).unwrap(), original);
    }
}
