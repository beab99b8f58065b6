//! The state of a member's defragmentation: its current phase and the callers that wait for it.

use super::defragment_tasks::{DatabaseCopyTask, DefragmentError};
use crate::storage::{BlobMover, StorageError, StoreCopy};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// The running defragmentation of a member's store, and the requests for the next one.
#[derive(Default)]
pub(super) struct DefragmentationState {
    /// Phase of the running defragmentation, or `None` if none is running.
    pub(super) phase: Option<DefragmentPhase>,
    /// Callers that wait for the running defragmentation. They receive whether it succeeded.
    callers: Vec<oneshot::Sender<bool>>,
    /// Callers that wait for the next defragmentation, because they arrived while one was running. The running one is
    /// not enough for them: it may have started before the compaction whose space they want to reclaim.
    queued: Vec<oneshot::Sender<bool>>,
}

/// Phase of a running defragmentation. The variants are in the order in which they occur.
pub(super) enum DefragmentPhase {
    /// The defragmentation is waiting for the compaction at `revision` to finish removing old key versions. Without
    /// this wait, those versions would be copied into the new database file.
    AwaitingCompaction { revision: i64 },
    /// Old log entries are being removed. They hold copies of the values that the compaction has removed.
    TruncatingLog,
    /// The next step is to sync the store to disk. The sync frees the space of deleted values, which leaves gaps in the
    /// blob file (the file that holds large values). A later phase moves values into those gaps. `passes` counts how
    /// often that phase has run so far.
    Syncing { passes: u8 },
    /// Values are being moved into the free gaps of the blob file (the file that holds large values), so that the file
    /// can shrink. This may take more than one pass. `passes` is the number of completed passes.
    MovingBlobs { mover: BlobMover, passes: u8 },
    /// The new database file must be created next.
    CreatingCopy,
    /// A background task is copying the database.
    Copying(DatabaseCopyTask),
    /// The copy of the database lacks only the latest changes. The event loop can now copy those changes and switch to
    /// the new database file.
    CaughtUp(Box<StoreCopy>),
    /// A background task is closing the old database file and cutting the unused end off the blob file (the file that
    /// holds large values).
    CleaningUp(JoinHandle<Result<(), StorageError>>),
    /// The defragmentation has ended, and the new database file is in use. The value is the result of the final
    /// cleanup, which shrinks the blob file (the file that holds large values).
    Finished(Result<(), StorageError>),
    /// The defragmentation has failed, and the previous database file is still in use.
    Failed(DefragmentError),
}

impl DefragmentPhase {
    /// Returns the phase that follows [`DefragmentPhase::Copying`], given the result of the background task.
    pub(super) fn after_copy(result: Result<StoreCopy, DefragmentError>) -> DefragmentPhase {
        match result {
            Ok(copy) => DefragmentPhase::CaughtUp(Box::new(copy)),
            Err(cause) => DefragmentPhase::Failed(cause),
        }
    }
}

impl DefragmentationState {
    /// Requests a defragmentation. `caller` receives whether it succeeded.
    pub(super) fn request(&mut self, caller: oneshot::Sender<bool>) {
        self.queued.push(caller);
    }

    pub(super) fn is_idle(&self) -> bool {
        self.phase.is_none() && self.callers.is_empty() && self.queued.is_empty()
    }

    /// Moves the queued callers to the list of callers that the next defragmentation will answer. Returns whether any
    /// caller is waiting, that is, whether a defragmentation should start.
    pub(super) fn start(&mut self) -> bool {
        self.callers.append(&mut self.queued);
        !self.callers.is_empty()
    }

    /// Tells the callers of the defragmentation that has just ended whether it succeeded.
    pub(super) fn answer(&mut self, succeeded: bool) {
        for caller in self.callers.drain(..) {
            // The caller may have been dropped.
            let _ = caller.send(succeeded);
        }
    }

    /// Whether the event loop has defragmentation work to do now. Returns `false` while a background task does the
    /// work, and if no defragmentation is running or requested.
    pub(super) fn has_step(&self) -> bool {
        !self.is_idle() && !self.has_task()
    }

    /// Whether a background task does the work of the current phase.
    pub(super) fn has_task(&self) -> bool {
        matches!(
            self.phase,
            Some(DefragmentPhase::Copying(_) | DefragmentPhase::CleaningUp(_))
        )
    }

    /// Waits until the background task of the current phase has ended, and enters the next phase. Never returns if the
    /// phase has no background task. This method is cancel safe.
    pub(super) async fn background_task_ended(&mut self) {
        let next = match &mut self.phase {
            Some(DefragmentPhase::Copying(task)) => {
                DefragmentPhase::after_copy(task.caught_up().await)
            }
            // If the cleanup has panicked, some space stays allocated, but the store is intact.
            Some(DefragmentPhase::CleaningUp(task)) => {
                DefragmentPhase::Finished(task.await.unwrap_or(Ok(())))
            }
            _ => std::future::pending().await,
        };
        self.phase = Some(next);
    }

    /// Abandons the running defragmentation, and waits until its background task has ended. The callers that requested
    /// the defragmentation get no answer yet; they keep waiting for the next one. Returns whether a defragmentation was
    /// running.
    ///
    /// # Errors
    /// Returns an error if truncating the blob file has failed.
    pub(super) async fn interrupt(&mut self) -> Result<bool, StorageError> {
        match self.phase.take() {
            None => return Ok(false),
            Some(DefragmentPhase::Copying(task)) => task.stop().await,
            Some(DefragmentPhase::CleaningUp(task)) => task.await.unwrap_or(Ok(()))?,
            Some(DefragmentPhase::Finished(result)) => result?,
            Some(_) => {}
        }
        Ok(true)
    }
}
