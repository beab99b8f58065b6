//! Creates a backup from the store of a stopped member, for disaster recovery.

use crate::audit::AuditLog;
use crate::node::failure::MemberError;
use crate::node::open_store::open_as;
use crate::node::recovery::apply_log;
use crate::observer::NoopObserver;
use crate::platform::{Clock, Disk, blocking};
use crate::state::{State, Version, revision_floor};
use crate::storage::{BackupStream, CommitDurability, LoadedStore, ReadOnlyStore, Storage};

/// Creates a backup from `copy`, which is a copy of the disk of a stopped member. Afterwards, `copy` must not be used
/// to start a member.
///
/// All entries in the member's log are applied, even those that it does not know to be committed. The leader may have
/// committed such an entry and acknowledged it to a client. Their writes get revisions that no client has seen.
///
/// # Errors
/// Returns the errors that starting a member on this disk would return.
pub async fn back_up(copy: &Disk) -> Result<BackupStream, MemberError> {
    // The ids are unknown here and are read from the store.
    let (storage, loaded, _) = open_as((0, 0), (&[], Version::OLDEST), false, copy).await?;
    blocking(|| apply_all(&storage, loaded))
}

/// Like [`back_up`], for the member's own files.
///
/// # Errors
/// Returns an error if the store cannot be read, or its log cannot be applied.
pub fn back_up_read_only(store: ReadOnlyStore) -> Result<BackupStream, MemberError> {
    apply_all(&store.storage, store.loaded)
}

fn apply_all(storage: &Storage, mut loaded: LoadedStore) -> Result<BackupStream, MemberError> {
    let mut state = State::restore(std::mem::take(&mut loaded.image));
    let audit = AuditLog::default();
    let tail = apply_log(storage, &mut state, &loaded, &NoopObserver, &audit)?;
    let mut meta = state.meta();
    if tail.has_writes(&meta) {
        let (skipped, writes) = tail.skip(meta, revision_floor(Clock::system().unix_nanos()));
        storage.buffer_writes(&writes);
        meta = skipped;
    }
    storage.buffer_applied_state(meta, &loaded.hard_state)?;
    storage.begin(CommitDurability::Synced)?.commit()?;
    BackupStream::new(storage.snapshot()?).map_err(MemberError::Disk)
}
