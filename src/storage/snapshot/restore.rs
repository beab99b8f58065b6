//! Restores a backup into a new store, for a new cluster.

use super::backup::{BackupError, BackupFile};
use super::{EncodedSnapshotRow, SnapshotRowKey as _, SnapshotRowTable};
use crate::platform::read_ahead;
use crate::state::{MemberRecord, StateMeta, skip_counter};
use crate::storage::record::{conf_state, decode_meta, encode_member, encode_meta};
use crate::storage::row_checksum::{append_checksum, verify_checksum};
use crate::storage::tables::{MEMBERS, META, STATE_KEY};
use crate::storage::{CommitDurability, Storage, StorageError, TransactionTables};
use raft::eraftpb::{HardState, SnapshotMetadata};
use std::io::{Read, Seek};

/// An error from restoring a backup into a store.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The backup cannot be read.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// Writing to the store failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

impl Storage {
    /// Replaces the state of this store with the contents of `backup`. The store then holds the initial state of a new
    /// cluster that consists of `members`, at the term `floor` or above. Returns the number of the last transaction.
    ///
    /// The caller must await `Disk::barrier` before it starts a member from the store. On the simulated disk, the
    /// restored state becomes durable only during that call.
    pub(crate) fn restore(
        &self,
        mut backup: BackupFile<impl Read + Seek + Send>,
        members: &[(u64, MemberRecord)],
        floor: i64,
    ) -> Result<u64, RestoreError> {
        self.write_deferred(|tables| {
            tables.begin_staging()?;
            let rows: Vec<EncodedSnapshotRow> = members.iter().map(member_row).collect();
            tables.stage(&rows)
        })?;
        let (mut restored, skips_revisions) = (None, backup.skips_revisions);
        read_ahead(
            || backup.rows().transpose(),
            |rows| {
                let mut rows = rows?;
                for row in rows
                    .iter_mut()
                    .filter(|row| row.table == SnapshotRowTable::State)
                {
                    let meta = decode_meta(verify_checksum(META, &STATE_KEY, &row.value)?)?
                        .restored(skips_revisions);
                    row.value = append_checksum(META, &STATE_KEY, encode_meta(&meta)).into();
                    restored = Some(meta);
                }
                self.write_deferred(|tables| tables.stage(&rows))?;
                Ok::<_, RestoreError>(())
            },
        )?;
        let meta = restored.ok_or(BackupError::Damaged(
            "the row with the state machine's metadata is missing",
        ))?;
        Ok(self.install_restored(meta, members, floor)?)
    }

    /// Runs `change` in its own transaction, and commits that transaction without a disk sync.
    ///
    /// Use this to write the rows of a snapshot that has not been installed yet. Such rows need not be durable, because
    /// the member deletes them anyway when it restarts.
    ///
    /// # Errors
    /// Returns the error of `change`, or [`StorageError::Failed`] on a disk error.
    pub(crate) fn write_deferred(
        &self,
        change: impl FnOnce(&mut TransactionTables<'_>) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        let transaction = self.begin(CommitDurability::Deferred)?;
        change(&mut transaction.tables())?;
        transaction.commit().map(drop)
    }

    /// Finishes a restore. The backup's rows have been written to temporary tables, and this function makes those
    /// tables the store's state. It does so in the same way as when a snapshot from the leader is installed.
    fn install_restored(
        &self,
        meta: StateMeta,
        members: &[(u64, MemberRecord)],
        floor: i64,
    ) -> Result<u64, StorageError> {
        let mut snapshot = SnapshotMetadata::default();
        (snapshot.index, snapshot.term) = (meta.applied_index, meta.applied_term);
        snapshot.set_conf_state(conf_state(&members.iter().cloned().collect()));
        let hard_state = HardState {
            term: skip_counter(meta.applied_term, floor),
            commit: meta.applied_index,
            ..HardState::default()
        };
        let transaction = self.begin(CommitDurability::Synced)?;
        transaction.tables().swap_in_staged(&snapshot)?;
        transaction.tables().put_hard_state(&hard_state)?;
        transaction.commit()
    }
}

fn member_row((id, member): &(u64, MemberRecord)) -> EncodedSnapshotRow {
    EncodedSnapshotRow {
        table: SnapshotRowTable::Members,
        key: u64::pack(id),
        value: append_checksum(MEMBERS, id, encode_member(member)).into(),
    }
}
