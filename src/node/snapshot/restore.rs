//! Creates a new member's store from a backup. All members of the new cluster must be restored from the same backup.

use crate::config::Member;
use crate::node::failure::MemberError;
use crate::node::open_store::{initial_members, open_as};
use crate::platform::{Clock, Disk, blocking};
use crate::state::{MemberRecord, Version, revision_floor};
use crate::storage::{BackupFile, DatabaseCommitCounter};
use std::io::{Read, Seek};

/// Configuration of a member that is restored from a backup: its member id, and the id and the initial members of its
/// new cluster.
#[derive(Clone, Debug)]
pub struct RestoredMemberConfig {
    /// Id of the new cluster.
    pub cluster_id: u64,
    /// Id of the restored member.
    pub member_id: u64,
    /// All initial members of the new cluster.
    pub members: Vec<Member>,
    /// Whether peer connections use TLS.
    pub secured: bool,
}

/// Restores `backup` onto `disk`, which must be empty. If the restore fails, the disk must not be used to start a
/// member.
///
/// # Errors
/// Returns [`MemberError::Restore`] if the backup is invalid. Other errors come from the disk.
pub async fn restore(
    new: &RestoredMemberConfig,
    disk: &Disk,
    backup: BackupFile<impl Read + Seek + Send>,
) -> Result<(), MemberError> {
    let members = initial_members(&new.members, new.secured);
    let ids = (new.cluster_id, new.member_id);
    restore_as(ids, &members, disk, backup).await
}

/// Restores the data of an etcd member onto `disk`. Unlike [`restore`], this function keeps the identity of the etcd
/// cluster: the cluster id, the member ids and the peer URLs all come from `etcd`.
///
/// In a single-member cluster, the member is renamed to `name`. etcd starts such a member with any `--name`, so the
/// name in its data may differ from the name that the operator uses.
///
/// # Errors
/// Returns the errors of [`restore`].
#[cfg(not(simulated))]
pub async fn restore_etcd_member(
    name: &str,
    etcd: &crate::storage::EtcdMembership,
    disk: &Disk,
    backup: BackupFile<impl Read + Seek + Send>,
) -> Result<(), MemberError> {
    let mut members: Vec<_> = etcd.members.clone().into_iter().collect();
    if let [(_, only)] = &mut members[..] {
        name.clone_into(&mut only.name);
    }
    restore_as((etcd.cluster_id, etcd.member_id), &members, disk, backup).await
}

async fn restore_as(
    ids: (u64, u64),
    members: &[(u64, MemberRecord)],
    disk: &Disk,
    backup: BackupFile<impl Read + Seek + Send>,
) -> Result<(), MemberError> {
    let opened = open_as(ids, (members, Version::OLDEST), true, disk).await;
    let (storage, loaded, _) = opened?;
    assert!(
        loaded.created,
        "the caller must ensure that the disk is empty before a restore"
    );
    let floor = revision_floor(Clock::system().unix_nanos());
    let commit = blocking(|| storage.restore(backup, members, floor))?;
    disk.barrier().await.map_err(MemberError::Disk)?;
    // With the counter still at 1, a member that lacks the store would take the directory for an unfinished new one.
    blocking(|| DatabaseCommitCounter::open(disk.register(), loaded.store_id, commit))?;
    Ok(())
}
