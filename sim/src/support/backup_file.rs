//! Does with a backup what `restore` and `snapshot status` do.

use gatehouse::node::{RestoredMemberConfig, restore, stored_state};
use gatehouse::platform::{Disk, SimDisk};
use gatehouse::state::PersistedStateRecords;
use gatehouse::storage::{BackupError, BackupFile, BackupStatus};
use std::io::Cursor;

/// Restores `file` onto a new disk with the given seed. A `revision_bump` of 0 stands for no `--bump-revision`.
pub(crate) async fn restore_to_new_disk(
    config: &RestoredMemberConfig,
    file: &[u8],
    revision_bump: u32,
    disk_seed: u64,
) -> Result<SimDisk, String> {
    let mut backup = BackupFile::open(Cursor::new(file)).map_err(|error| error.to_string())?;
    if revision_bump > 0 {
        let bumped = backup.bump_revision(revision_bump.into());
        bumped.map_err(|error| error.to_string())?;
    }
    let disk = SimDisk::new(disk_seed);
    let restored = restore(config, &Disk::simulated(disk.clone()), backup).await;
    restored.map_err(|error| error.to_string())?;
    // A finished restore must survive a power cut.
    disk.crash();
    Ok(disk)
}

pub(crate) async fn restored_state(disk: SimDisk) -> Result<PersistedStateRecords, String> {
    let state = stored_state(&Disk::simulated(disk)).await;
    state.map_err(|error| format!("is restored to a store that cannot be opened: {error}"))
}

/// Returns the warnings of a restore, and the summary.
pub(crate) fn remarks_and_status(file: &[u8]) -> Result<(Vec<String>, BackupStatus), String> {
    let read = || {
        let mut backup = BackupFile::open(Cursor::new(file))?;
        Ok::<_, BackupError>((backup.remarks()?, backup.status()?))
    };
    read().map_err(|error| format!("has no summary: {error}"))
}
