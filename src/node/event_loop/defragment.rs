//! Drives the defragmentation of the store. The event loop takes one short step of it between two raft batches, and a
//! background task copies the database, so the member serves throughout.

use super::EventLoop;
use crate::node::apply::AppliedBatchResults;
use crate::node::defragment_tasks::{
    DatabaseCopyTask, DefragmentError, check_free_space, spawn_cleanup,
};
use crate::node::defragmentation::DefragmentPhase;
use crate::node::failure::MemberError;
use crate::node::self_check::check_synced;
use crate::platform::{blocking, charge_rows};
use crate::storage::{BlobMover, DefragmentedStore, StorageError, StoreCopy};
use crate::tuning;

impl EventLoop {
    /// Takes the next step of the running defragmentation, or starts one if a caller has requested it.
    pub(super) async fn defragment(&mut self) -> Result<(), MemberError> {
        let defragmentation = &mut self.deferred.defragmentation;
        let phase = match defragmentation.phase.take() {
            Some(phase) => phase,
            None if defragmentation.start() => {
                self.is_defragmenting.set(true);
                let bytes = self.applier.storage.size_bytes();
                tracing::info!(bytes, "defragmenting the store");
                let revision = self.applier.state.meta().compact_revision;
                DefragmentPhase::AwaitingCompaction { revision }
            }
            None => return Ok(()),
        };
        self.deferred.defragmentation.phase = match self.advance_defragmentation(phase).await? {
            DefragmentPhase::Failed(DefragmentError::Storage(
                damage @ StorageError::Corrupt { .. },
            )) => {
                return Err(damage.into());
            }
            DefragmentPhase::Failed(cause) => {
                tracing::error!(%cause, "defragmentation failed; the store is unchanged");
                self.applier.disk.discard().map_err(MemberError::Disk)?;
                self.end_defragmentation(false);
                None
            }
            DefragmentPhase::Finished(result) => {
                result?;
                let bytes = self.applier.storage.size_bytes();
                tracing::info!(bytes, "defragmented the store");
                self.deferred.unreclaimable_bytes = self
                    .applier
                    .storage
                    .unreclaimable_bytes(self.space_inputs());
                self.end_defragmentation(true);
                None
            }
            next => Some(next),
        };
        Ok(())
    }

    /// Stops the running defragmentation, if there is one. It starts again at the next turn of the event loop.
    pub(super) async fn interrupt_defragmentation(&mut self) -> Result<(), MemberError> {
        if self.deferred.defragmentation.interrupt().await? {
            self.applier.disk.discard().map_err(MemberError::Disk)?;
        }
        Ok(())
    }

    fn end_defragmentation(&mut self, succeeded: bool) {
        self.is_defragmenting.set(false);
        // A caller that asks for the status next must see the new size.
        self.publish_status();
        self.deferred.defragmentation.answer(succeeded);
    }

    async fn advance_defragmentation(
        &mut self,
        phase: DefragmentPhase,
    ) -> Result<DefragmentPhase, MemberError> {
        match phase {
            DefragmentPhase::AwaitingCompaction { revision }
                if self.deferred.sweeper.has_completed(revision) =>
            {
                let applied = self.applier.state.meta().applied_index;
                self.raft.mut_store().request_shrinking(applied);
                Ok(DefragmentPhase::TruncatingLog)
            }
            DefragmentPhase::TruncatingLog => self.truncate_for_defragmentation(),
            DefragmentPhase::Syncing { passes } => self.sync_for_defragmentation(passes).await,
            DefragmentPhase::MovingBlobs { mover, passes } => self.move_blobs(mover, passes).await,
            DefragmentPhase::CreatingCopy => Ok(self.start_copy().await),
            DefragmentPhase::CaughtUp(copy) => self.switch_or_catch_up(*copy).await,
            waiting => Ok(waiting),
        }
    }

    fn truncate_for_defragmentation(&mut self) -> Result<DefragmentPhase, MemberError> {
        let (log, observer) = (self.raft.mut_store(), self.observer.as_ref());
        let applied = self.applier.state.meta().applied_index;
        if log.truncatable(applied, false).is_none() {
            return Ok(DefragmentPhase::Syncing { passes: 0 });
        }
        let limit = tuning::truncation_step_entries() as u64;
        self.applier.truncate(false, limit, log, observer)?;
        Ok(DefragmentPhase::TruncatingLog)
    }

    /// Syncs the store to disk, and returns the next phase of the defragmentation. The sync turns the space of deleted
    /// values into free gaps in the blob file (the file that holds large values). The next phase is either a pass that
    /// moves values into those gaps, or the copying of the database. `passes` is the number of passes completed so far.
    async fn sync_for_defragmentation(
        &mut self,
        passes: u8,
    ) -> Result<DefragmentPhase, MemberError> {
        self.applier.sync_store().await?;
        // Replace the store snapshot that readers use, because the old one keeps the space of removed values allocated.
        self.publish(AppliedBatchResults::republish()).await?;
        let storage = &self.applier.storage;
        // A value that fitted into no gap keeps the file long. A second pass moves it into the space that other values
        // have vacated.
        if passes > 1 || passes == 1 && !storage.has_large_gaps() {
            return Ok(DefragmentPhase::CreatingCopy);
        }
        if let Err(cause) = check_free_space(&self.applier.disk) {
            return Ok(DefragmentPhase::Failed(cause));
        }
        Ok(match blocking(|| storage.begin_moving_blobs())? {
            Some(mover) => DefragmentPhase::MovingBlobs { mover, passes },
            None => DefragmentPhase::CreatingCopy,
        })
    }

    async fn move_blobs(
        &mut self,
        mut mover: BlobMover,
        passes: u8,
    ) -> Result<DefragmentPhase, MemberError> {
        assert!(
            passes < 2,
            "a defragmentation must move values at most twice"
        );
        if mover.is_done() {
            return Ok(DefragmentPhase::Syncing { passes: passes + 1 });
        }
        if let Err(cause) = check_free_space(&self.applier.disk) {
            return Ok(DefragmentPhase::Failed(cause));
        }
        let step = blocking(|| mover.step(&self.applier.storage))?;
        charge_rows(self.raft.raft.id, step.rows).await;
        if step.is_sync_due {
            self.applier.sync_store().await?;
        }
        Ok(DefragmentPhase::MovingBlobs { mover, passes })
    }

    async fn start_copy(&mut self) -> DefragmentPhase {
        let (storage, disk) = (&self.applier.storage, self.applier.disk.clone());
        match blocking(|| DatabaseCopyTask::spawn(storage, disk, self.raft.raft.id)) {
            Ok(task) => DefragmentPhase::Copying(task),
            Err(cause) => DefragmentPhase::Failed(cause),
        }
    }

    /// Switches the store to `copy`, unless many rows have changed since the background task ended, for example by a
    /// large deletion. In that case, the task continues.
    async fn switch_or_catch_up(
        &mut self,
        copy: StoreCopy,
    ) -> Result<DefragmentPhase, MemberError> {
        if !copy.is_caught_up() {
            let (disk, member_id) = (self.applier.disk.clone(), self.raft.raft.id);
            let task = DatabaseCopyTask::resume(copy, disk, member_id);
            return Ok(DefragmentPhase::Copying(task));
        }
        let (term, leader) = (self.raft.raft.term, self.raft.raft.leader_id);
        let heartbeats = match copy.has_much_left() {
            Ok(is_long) => is_long.then(|| self.peers.send_heartbeats_in_background(term, leader)),
            Err(cause) => return Ok(DefragmentPhase::Failed(cause.into())),
        };
        if heartbeats.is_some() {
            self.stall.stop();
        }
        let next = self.switch_to_copy(copy).await;
        self.end_long_step(heartbeats);
        next
    }

    /// Switches the store to `copy`, the defragmented copy of the database. The most recently changed rows are first
    /// added to the copy. The copy then replaces the database file.
    async fn switch_to_copy(&mut self, copy: StoreCopy) -> Result<DefragmentPhase, MemberError> {
        // The copy makes all transactions of the store durable, so it has the same preconditions as a sync of the store.
        self.applier.audit.sync_changes().await;
        blocking(|| self.applier.storage.sync_blobs())?;
        let defragmented = match self.finish_copy(copy).await {
            Ok(defragmented) => defragmented,
            Err(cause) => return Ok(DefragmentPhase::Failed(cause)),
        };
        let disk = &self.applier.disk;
        let space = disk.hold_space();
        blocking(|| disk.replace()).map_err(MemberError::Disk)?;
        disk.barrier().await.map_err(MemberError::Disk)?;
        check_synced("the defragmented store", disk, self.observer.as_ref());
        let replaced = self.applier.storage.switch_to(defragmented);
        // Replace the store snapshot that readers use, because the old one reads from the replaced file.
        self.publish(AppliedBatchResults::republish()).await?;
        let cleanup = spawn_cleanup(self.applier.storage.clone(), replaced, space);
        Ok(DefragmentPhase::CleaningUp(cleanup))
    }

    async fn finish_copy(&mut self, copy: StoreCopy) -> Result<DefragmentedStore, DefragmentError> {
        let (defragmented, rows) = blocking(|| copy.finish())?;
        charge_rows(self.raft.raft.id, rows).await;
        Ok(defragmented)
    }
}
