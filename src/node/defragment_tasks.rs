//! The two parts of a defragmentation that run in the background: copying the database, and freeing the old space
//! afterwards. `event_loop/defragment.rs` starts them and does the rest.

use crate::platform::{Disk, ReplacedFileSpace, charge_rows, spawn_on_own_thread};
use crate::storage::{ReplacedStoreFile, Storage, StorageError, StoreCopy};
use crate::tuning;
use std::io;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::task::JoinHandle;

/// Interval at which the cleanup after a defragmentation checks whether any reader still uses the old database file.
const READER_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Maximum number of times that the cleanup task checks whether the old database file still has readers. The task runs
/// after a defragmentation, and closes the file once the readers are gone. If it gives up, the last reader, such as a
/// backup, closes the file.
const READER_POLLS_MAX: u32 = 20;

/// Pause between two truncations of a file, in which writes can take the locks that each truncation holds.
const TRUNCATION_PAUSE: Duration = Duration::from_millis(1);

/// Reason why a defragmentation failed. These errors are not fatal: the member keeps running with its current files.
#[derive(Debug, thiserror::Error)]
pub(super) enum DefragmentError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Disk(#[from] io::Error),
    #[error(
        "the disk has only {0} bytes of free space left, which the member needs for its writes"
    )]
    DiskAlmostFull(u64),
    #[error("the background task stopped before it had finished copying the database")]
    Interrupted,
}

/// Checks that the disk has enough free space for the next step of a defragmentation.
///
/// # Errors
/// Returns [`DefragmentError::DiskAlmostFull`] if it does not.
pub(super) fn check_free_space(disk: &Disk) -> Result<(), DefragmentError> {
    match disk.free_bytes()? {
        free if free < tuning::defragment_reserved_bytes() as u64 => {
            Err(DefragmentError::DiskAlmostFull(free))
        }
        _ => Ok(()),
    }
}

/// The background task that copies the database into a new file.
pub(super) struct DatabaseCopyTask {
    task: JoinHandle<Result<StoreCopy, DefragmentError>>,
    /// Dropping this sender stops the task after its current step.
    keep_running: oneshot::Sender<()>,
}

impl DatabaseCopyTask {
    /// Starts copying the database of the member `member_id`. Call it from the event loop, the store's only writer.
    ///
    /// # Errors
    /// Returns an error if the new file cannot be created.
    pub(super) fn spawn(
        storage: &Storage,
        disk: Disk,
        member_id: u64,
    ) -> Result<DatabaseCopyTask, DefragmentError> {
        check_free_space(&disk)?;
        let copy = storage.begin_copy(disk.open_replacement()?)?;
        Ok(DatabaseCopyTask::resume(copy, disk, member_id))
    }

    /// Continues `copy` in the background until it has caught up with the store.
    pub(super) fn resume(mut copy: StoreCopy, disk: Disk, member_id: u64) -> DatabaseCopyTask {
        let (keep_running, mut stopped) = oneshot::channel();
        let task = spawn_on_own_thread(async move {
            let mut is_caught_up = false;
            while !is_caught_up {
                let rows = copy.step()?;
                // This is checked before the simulated time passes, so that a simulated member can also write to the
                // store between the check and the last step.
                is_caught_up = copy.is_caught_up();
                charge_rows(member_id, rows).await;
                disk.barrier().await?;
                if stopped.try_recv() != Err(TryRecvError::Empty) {
                    return Err(DefragmentError::Interrupted);
                }
                check_free_space(&disk)?;
            }
            Ok(copy)
        });
        DatabaseCopyTask { task, keep_running }
    }

    /// Waits until the task has copied the whole database except for the most recently changed rows, and returns the
    /// copy. This method is cancel safe.
    pub(super) async fn caught_up(&mut self) -> Result<StoreCopy, DefragmentError> {
        let result = (&mut self.task).await;
        result.unwrap_or(Err(DefragmentError::Interrupted))
    }

    /// Stops the task, and waits until it has closed the new file.
    pub(super) async fn stop(self) {
        drop(self.keep_running);
        // The copy is abandoned, so its result does not matter.
        let _ = self.task.await;
    }
}

/// Starts the cleanup task that follows a defragmentation. The task closes `replaced`, the old database file, frees
/// its `space`, and shrinks the blob file (the file that holds large values). These steps can be slow, because the file
/// system has to free the disk space.
pub(super) fn spawn_cleanup(
    storage: Storage,
    replaced: ReplacedStoreFile,
    space: Option<ReplacedFileSpace>,
) -> JoinHandle<Result<(), StorageError>> {
    spawn_on_own_thread(async move {
        for _ in 0..READER_POLLS_MAX {
            if !replaced.has_readers() {
                break;
            }
            tokio::time::sleep(READER_POLL_INTERVAL).await;
        }
        if replaced.close()
            && let Some(space) = space
        {
            // After an error, dropping the handle frees the rest.
            while space.free_step().unwrap_or(false) {
                tokio::time::sleep(TRUNCATION_PAUSE).await;
            }
        }
        while storage.truncate_blob_file()? {
            tokio::time::sleep(TRUNCATION_PAUSE).await;
        }
        Ok(())
    })
}
