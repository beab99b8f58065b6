//! The store's part of `--force-new-cluster`: the transaction that starts the new cluster, and the records of earlier
//! attempts at a recovery.

use super::load::{self, MetaTable};
use super::tables::{CLUSTER_KEY, FORCED_KEY, RECOVERY_MET_KEY};
use super::{CommitDurability, LoadedStore, Storage, StorageError};
use crate::state::{StateMeta, skip_counter};
use raft::eraftpb::HardState;
use redb::ReadableDatabase as _;

impl Storage {
    /// Returns whether the member was started with `--force-new-cluster` the previous time that it ran.
    pub(crate) fn is_forced(&self) -> Result<bool, StorageError> {
        self.health.guard(|| {
            let store = self.store_file().database.begin_read()?;
            Ok(MetaTable::open(&store)?.number_or_zero(FORCED_KEY)? != 0)
        })
    }

    /// Records in the store whether the member was started with `--force-new-cluster`, and syncs the store. Returns the
    /// sequence number of the database transaction that wrote the record.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error.
    pub(crate) fn set_forced(&self, is_forced: bool) -> Result<u64, StorageError> {
        let transaction = self.begin(CommitDurability::Synced)?;
        transaction
            .tables()
            .put_number(FORCED_KEY, u64::from(is_forced))?;
        transaction.commit()
    }

    /// Returns the last log index at which the member has met another recovery of its data.
    pub(crate) fn recovery_met_at(&self) -> Result<Option<u64>, StorageError> {
        self.health.guard(|| {
            let store = self.store_file().database.begin_read()?;
            let index = MetaTable::open(&store)?.number_or_zero(RECOVERY_MET_KEY)?;
            Ok((index != 0).then_some(index))
        })
    }

    /// Stores `index` for [`Storage::recovery_met_at`], and returns the number of the synced transaction.
    pub(crate) fn set_recovery_met(&self, index: u64) -> Result<u64, StorageError> {
        let transaction = self.begin(CommitDurability::Synced)?;
        transaction.tables().put_number(RECOVERY_MET_KEY, index)?;
        transaction.commit()
    }

    /// Converts the store for `--force-new-cluster`, so that it belongs to the new cluster `cluster_id`. `former` is
    /// the store as loaded before the conversion. Returns the store as loaded afterwards.
    ///
    /// One synced transaction makes all changes, so a crash leaves either the former cluster or the new one:
    ///
    /// - It stores the new cluster's first state: the contents of the write buffer, and the metadata `meta`.
    /// - It empties the raft log, because replaying that log would not produce this state. Members that join later
    ///   receive a snapshot.
    /// - It raises the term to `floor` or above.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error.
    pub(crate) fn commit_new_cluster(
        &self,
        former: &LoadedStore,
        cluster_id: u64,
        meta: &StateMeta,
        floor: i64,
    ) -> Result<LoadedStore, StorageError> {
        let hard_state = HardState {
            term: skip_counter(former.hard_state.term, floor),
            commit: meta.applied_index,
            ..HardState::default()
        };
        let transaction = self.begin(CommitDurability::Synced)?;
        let mut tables = transaction.tables();
        tables.truncate(former.first_index..former.last_index + 1, meta.applied_term)?;
        tables.put_log_start(meta.applied_index + 1, meta.applied_term)?;
        tables.put_state(meta)?;
        tables.put_hard_state(&hard_state)?;
        tables.put_number(CLUSTER_KEY, cluster_id)?;
        tables.put_number(FORCED_KEY, 1)?;
        drop(tables);
        transaction.commit()?;
        let load = || load::load(&self.store_file().database, false);
        let (loaded, _) = self.health.guard(load)?;
        assert!(
            !cfg!(simulated)
                || (loaded.cluster_id, loaded.image.meta.applied_index)
                    == (cluster_id, meta.applied_index)
                    && loaded.first_index > loaded.last_index,
            "a new cluster must begin with its id, its state and an empty log"
        );
        Ok(loaded)
    }
}
