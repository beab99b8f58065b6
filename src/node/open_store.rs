//! Opens a member's store, and verifies that it belongs to this member and has lost no committed transactions.

use super::failure::MemberError;
use crate::config::{Config, Member as ConfigMember, RollingUpgradeConfig};
use crate::platform::{Disk, blocking, unix_socket_path};
use crate::state::{MemberRecord, Version};
use crate::storage::{DatabaseCommitCounter, LoadedStore, Storage, StoreOpenOrCreateOptions};
use crate::tuning;

/// Opens the member's store, and verifies that the store has not lost any committed transaction. `uses_tls` is true if
/// connections to peers use TLS. If the store does not exist, it is created only if `may_create` is true.
pub(super) async fn open(
    config: &Config,
    version_config: RollingUpgradeConfig,
    uses_tls: bool,
    may_create: bool,
    disk: &Disk,
) -> Result<(Storage, LoadedStore, DatabaseCommitCounter), MemberError> {
    let members = match config.joins {
        // A joining member receives the membership with the replicated state.
        true => Vec::new(),
        false => initial_members(&config.members, uses_tls),
    };
    let ids = (config.cluster_id, config.member_id);
    let version = version_config.initial_cluster_version(config.members.len());
    let opened = open_as(ids, (&members, version), may_create, disk).await?;
    if opened.1.created {
        tracing::info!("there was no store in {disk}, so this member starts without data");
    }
    let stored = &opened.1.image.members;
    if config.members.len() > 1
        && stored.len() == 1
        && stored.values().all(MemberRecord::is_unnamed)
    {
        tracing::warn!(
            "the data directory was restored without --initial-cluster, so this member forms a cluster of its own; to \
             restore a larger cluster, give `gatehouse restore` the flags that name the members"
        );
    }
    Ok(opened)
}

/// Opens the store. Unlike `open`, this function does not read the member's configuration. The caller instead passes
/// the cluster id, the member id, the cluster's initial `members` and the cluster's initial `version`.
pub(super) async fn open_as(
    (cluster_id, member_id): (u64, u64),
    (members, version): (&[(u64, MemberRecord)], Version),
    may_create: bool,
    disk: &Disk,
) -> Result<(Storage, LoadedStore, DatabaseCommitCounter), MemberError> {
    let backend = disk.member_backend().map_err(MemberError::Disk)?;
    let counter = DatabaseCommitCounter::read(&disk.register()).map_err(MemberError::Disk)?;
    let identity = StoreOpenOrCreateOptions {
        cluster_id,
        member_id,
        members,
        version,
        may_create,
        new_store_id: disk.generate_store_id(),
        counter: Some(counter),
    };
    let open_error = |cause| MemberError::Open {
        disk: disk.to_string(),
        cause,
    };
    let journal = disk.journal().map_err(MemberError::Disk)?;
    let blobs = disk.blobs().map_err(MemberError::Disk)?;
    let opened = blocking(|| {
        Storage::open(
            backend,
            journal,
            blobs,
            &identity,
            tuning::store_cache_bytes(),
        )
    });
    let (storage, loaded) = opened.map_err(open_error)?;
    // Opening may have written to the disk, to initialise a new store or to repair an existing one.
    disk.barrier().await.map_err(MemberError::Disk)?;
    let counted =
        blocking(|| DatabaseCommitCounter::open(disk.register(), loaded.store_id, loaded.commit));
    let commits = counted.map_err(open_error)?;
    disk.mark_initialised().map_err(MemberError::Disk)?;
    Ok((storage, loaded, commits))
}

/// Returns the records of the members that form a new cluster, sorted by member id. All members must compute identical
/// records. Each member uses only its own configuration for this, because it cannot contact its peers yet.
pub(super) fn initial_members(
    members: &[ConfigMember],
    uses_tls: bool,
) -> Vec<(u64, MemberRecord)> {
    let scheme = if uses_tls { "https" } else { "http" };
    let url = |address: &str| match unix_socket_path(address) {
        Some(_) => address.to_owned(),
        None => format!("{scheme}://{address}"),
    };
    let record = |member: &ConfigMember| MemberRecord {
        name: member.name.clone(),
        peer_urls: member.peer_addresses().map(url).collect(),
        ..MemberRecord::default()
    };
    let mut members: Vec<_> = members
        .iter()
        .map(|member| (member.id, record(member)))
        .collect();
    members.sort_unstable_by_key(|(id, _)| *id);
    members
}
