//! The commit register, which holds the store's commit counter, implemented as a real file.

use crate::platform::disk::file::{directory, private_file, with_path_context};
use crate::platform::disk::slot::{CommitRegisterSlot, REGISTER_BYTES};
use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// File offset of the second of the two copies of the commit counter. The first copy is at offset 0. At this distance,
/// the two copies are in different pages, and in different sectors on any disk.
const SECOND_COPY_OFFSET: u64 = 4096;

/// Pause between two syncs of the file that counts the store's database commits. Client requests do not wait for this
/// file. However, syncing it can delay a sync of the write-ahead log on the same disk, and clients do wait for that.
/// The pause makes such delays rare.
#[cfg(not(simulated))]
const SYNC_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(in crate::platform::disk) struct RealDatabaseCommitCounterFile(
    Arc<DatabaseCommitCounterFileInner>,
);

#[derive(Debug)]
struct DatabaseCommitCounterFileInner {
    path: PathBuf,
    state: Mutex<DatabaseCommitCounterFileState>,
}

#[derive(Debug, Default)]
struct DatabaseCommitCounterFileState {
    /// The open file that holds the commit counter. It is `None` until [`RealDatabaseCommitCounterFile::replace`] has created the
    /// file.
    file: Option<Arc<File>>,
    /// Selects which of the two copies of the commit counter in the file is overwritten next. The value is 0 or 1.
    next: u64,
    syncing: bool,
    queued: Option<CommitRegisterSlot>,
    failure: Option<io::Error>,
}

impl RealDatabaseCommitCounterFile {
    pub(in crate::platform::disk) fn new(path: PathBuf) -> RealDatabaseCommitCounterFile {
        RealDatabaseCommitCounterFile(Arc::new(DatabaseCommitCounterFileInner {
            path,
            state: Mutex::default(),
        }))
    }

    pub(in crate::platform::disk) fn read(&self) -> io::Result<Option<[CommitRegisterSlot; 2]>> {
        let path = &self.0.path;
        with_path_context(path, || {
            let mut file = match File::open(path) {
                Ok(file) => file,
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
                Err(error) => return Err(error),
            };
            let mut slots = [[0; REGISTER_BYTES]; 2];
            for (at, slot) in (0..).zip(&mut slots) {
                file.seek(SeekFrom::Start(at * SECOND_COPY_OFFSET))?;
                read_up_to(&mut file, slot)?;
            }
            Ok(Some(slots))
        })
    }

    pub(in crate::platform::disk) fn replace(&self, content: CommitRegisterSlot) -> io::Result<()> {
        let file = with_path_context(&self.0.path, || replace(&self.0.path, content))?;
        *self.0.state() = DatabaseCommitCounterFileState {
            file: Some(Arc::new(file)),
            ..DatabaseCommitCounterFileState::default()
        };
        Ok(())
    }

    pub(in crate::platform::disk) fn set(&self, content: CommitRegisterSlot) -> io::Result<()> {
        {
            let mut state = self.0.state();
            if let Some(failure) = state.failure.take() {
                return with_path_context(&self.0.path, || Err(failure));
            }
            if state.syncing {
                state.queued = Some(content);
                return Ok(());
            }
            with_path_context(&self.0.path, || state.write(content))?;
            state.syncing = true;
        }
        sync_in_background(Arc::clone(&self.0));
        Ok(())
    }
}

/// Syncs the commit counter's file on one of tokio's blocking threads, so that the sync does not delay client requests.
/// If no tokio runtime is running, there are no client requests either, so the sync runs on the current thread.
fn sync_in_background(shared: Arc<DatabaseCommitCounterFileInner>) {
    #[cfg(not(simulated))]
    if let Ok(handle) = tokio::runtime::Handle::try_current() {
        handle.spawn_blocking(move || shared.sync(SYNC_INTERVAL));
        return;
    }
    shared.sync(Duration::ZERO);
}

impl DatabaseCommitCounterFileInner {
    /// Syncs the commit counter's file until no counter value is left to write. Each round syncs the latest write,
    /// sleeps for `pause`, and then writes the queued value, if there is one.
    fn sync(&self, pause: Duration) {
        loop {
            let file = self.state().file.clone();
            let synced = file.map_or(Ok(()), |file| file.sync_data());
            std::thread::sleep(pause);
            let mut state = self.state();
            let written = synced.and_then(|()| {
                state.next ^= 1;
                let waiting = state.queued.take();
                waiting.map(|content| state.write(content)).transpose()
            });
            match written {
                Ok(Some(())) => {}
                Ok(None) => {
                    state.syncing = false;
                    return;
                }
                Err(failure) => {
                    state.failure = Some(failure);
                    state.syncing = false;
                    return;
                }
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, DatabaseCommitCounterFileState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl DatabaseCommitCounterFileState {
    fn write(&self, content: CommitRegisterSlot) -> io::Result<()> {
        let file = self.file.as_deref();
        let mut file = file
            .ok_or_else(|| io::Error::other("the commit counter file has not been created yet"))?;
        file.seek(SeekFrom::Start(self.next * SECOND_COPY_OFFSET))?;
        file.write_all(&content)
    }
}

/// Creates the commit counter's file under a temporary name and renames it, so that a crash leaves either the old or
/// the new file.
fn replace(path: &Path, content: CommitRegisterSlot) -> io::Result<File> {
    let mut name = path.as_os_str().to_owned();
    name.push(".new");
    let mut file = private_file().open(&name)?;
    file.set_len(0)?;
    // Give the file its full length up front, so that later syncs need no metadata update.
    file.set_len(2 * SECOND_COPY_OFFSET)?;
    for at in 0..2 {
        file.seek(SeekFrom::Start(at * SECOND_COPY_OFFSET))?;
        let mut page = content.to_vec();
        page.resize(
            usize::try_from(SECOND_COPY_OFFSET).expect("SLOT_STRIDE fits in usize"),
            0,
        );
        file.write_all(&page)?;
    }
    file.sync_all()?;
    std::fs::rename(&name, path)?;
    File::open(directory(path))?.sync_all()?;
    Ok(file)
}

fn read_up_to(file: &mut File, slot: &mut CommitRegisterSlot) -> io::Result<()> {
    let mut read = Vec::with_capacity(slot.len());
    file.take(slot.len() as u64).read_to_end(&mut read)?;
    slot[..read.len()].copy_from_slice(&read);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slots(register: &RealDatabaseCommitCounterFile) -> [u8; 2] {
        register.read().unwrap().unwrap().map(|slot| slot[0])
    }

    #[test]
    fn writes_alternate_between_the_two_slots_of_the_counter_file() {
        let directory = tempfile::tempdir().unwrap();
        let register = RealDatabaseCommitCounterFile::new(directory.path().join("register"));
        assert_eq!(register.read().unwrap(), None);
        register.replace([1; REGISTER_BYTES]).unwrap();
        assert_eq!(slots(&register), [1, 1]);
        for (content, expected) in [(2, [2, 1]), (3, [2, 3]), (4, [4, 3])] {
            register.set([content; REGISTER_BYTES]).unwrap();
            assert_eq!(slots(&register), expected);
        }
    }

    #[test]
    fn counter_updates_during_a_file_sync_are_coalesced_into_one_write() {
        let directory = tempfile::tempdir().unwrap();
        let register = RealDatabaseCommitCounterFile::new(directory.path().join("register"));
        register.replace([1; REGISTER_BYTES]).unwrap();
        // Simulate a write whose sync is still in progress.
        register.0.state().write([2; REGISTER_BYTES]).unwrap();
        register.0.state().syncing = true;
        for content in [3, 4] {
            register.set([content; REGISTER_BYTES]).unwrap();
            assert_eq!(slots(&register), [2, 1], "one slot stays intact");
        }
        register.0.sync(Duration::ZERO);
        assert_eq!(slots(&register), [2, 4]);
    }

    #[test]
    fn missing_bytes_of_a_truncated_counter_file_are_read_as_zeros() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("register");
        std::fs::write(&path, [7; 10]).unwrap();
        let [first, second] = RealDatabaseCommitCounterFile::new(path.clone())
            .read()
            .unwrap()
            .unwrap();
        assert_eq!(
            (&first[..11], second),
            (&[7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 0][..], [0; 64])
        );
        let below = path.join("below");
        let error = RealDatabaseCommitCounterFile::new(below.clone())
            .replace(first)
            .unwrap_err();
        assert!(
            error.to_string().contains(&below.display().to_string()),
            "{error}"
        );
    }
}
