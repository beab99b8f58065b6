//! Creates a backup from the store of a stopped member, for disaster recovery.

use crate::node::conf_change::command_in;
use crate::node::failure::MemberError;
use crate::node::open_store::open_as;
use crate::platform::{Disk, blocking};
use crate::state::{State, Version};
use crate::storage::{BackupStream, CommitDurability, LoadedStore, Storage};

/// Maximum total size of the log entries read in one batch, in bytes.
const ENTRY_BATCH_BYTES_MAX: u64 = 16 << 20;

/// Creates a backup from `copy`, which is a copy of the disk of a stopped member.
///
/// All entries in the member's log are applied as if they were committed. The reason is that the log may hold a write
/// that was acknowledged to a client, although this member never learnt that the write was committed. Afterwards,
/// `copy` must not be used to start a member.
///
/// # Errors
/// Returns the errors that starting a member on this disk would return.
pub async fn back_up(copy: &Disk) -> Result<BackupStream, MemberError> {
    // The ids are unknown here and are read from the store.
    let (storage, loaded, _) = open_as((0, 0), (&[], Version::OLDEST), false, copy).await?;
    blocking(|| {
        apply_all(&storage, loaded)?;
        BackupStream::new(storage.snapshot()?).map_err(MemberError::Disk)
    })
}

fn apply_all(storage: &Storage, loaded: LoadedStore) -> Result<(), MemberError> {
    let mut state = State::restore(loaded.image);
    loop {
        let next = state.meta().applied_index + 1;
        if next > loaded.last_index {
            break;
        }
        for entry in storage.entries(next, loaded.last_index + 1, ENTRY_BATCH_BYTES_MAX)? {
            let index = entry.index;
            let command = command_in(&entry);
            let command = command.map_err(|cause| MemberError::Entry { index, cause })?;
            let applied = state.apply(index, entry.term, command, &storage.reader()?)?;
            storage.buffer_writes(&applied.writes);
        }
    }
    storage.buffer_applied_state(Some(state.meta()), &loaded.hard_state)?;
    storage.begin(CommitDurability::Synced)?.commit()?;
    Ok(())
}
