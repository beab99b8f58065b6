//! Opens a member's store, and verifies that it belongs to this member and has lost no committed transactions.

use super::failure::MemberError;
use crate::config::{Config, Member as ConfigMember, VersionConfig};
use crate::planted::{Bug, planted};
use crate::platform::{Disk, blocking};
use crate::state::{MemberRecord, State, StateImage, Version};
use crate::storage::{CommitCounter, LoadedStore, Storage, StoreIdentity};

/// Size of redb's cache, in bytes. It is small in simulations, which run many members with small stores in one process.
const CACHE_BYTES: usize = if cfg!(simulated) { 1 << 20 } else { 32 << 20 };

/// Opens the store and verifies that it has lost no committed transactions. `uses_tls` is whether peer connections use
/// TLS, and `may_create` is whether a new store may be created.
pub(super) async fn open(
    config: &Config,
    version_config: VersionConfig,
    uses_tls: bool,
    may_create: bool,
    disk: &Disk,
) -> Result<(Storage, LoadedStore, CommitCounter), MemberError> {
    let members = match config.joins {
        // A joining member receives the membership with the replicated state.
        true => Vec::new(),
        false => initial_members(&config.members, uses_tls),
    };
    let ids = (config.cluster_id, config.member_id);
    let version = version_config.initial_cluster_version(config.members.len());
    open_as(ids, (&members, version), may_create, disk).await
}

/// Opens the store like `open`, but takes the cluster id, the member id, and the cluster's initial `members` and
/// `version` as arguments instead of from the configuration.
pub(super) async fn open_as(
    (cluster_id, member_id): (u64, u64),
    (members, version): (&[(u64, MemberRecord)], Version),
    may_create: bool,
    disk: &Disk,
) -> Result<(Storage, LoadedStore, CommitCounter), MemberError> {
    let backend = disk.backend().map_err(MemberError::Disk)?;
    let identity = StoreIdentity {
        cluster_id,
        member_id,
        members,
        version,
        may_create,
        new_store_id: disk.generate_store_id(),
    };
    let open_error = |cause| MemberError::Open {
        disk: disk.to_string(),
        cause,
    };
    let journal = disk.journal().map_err(MemberError::Disk)?;
    let blobs = disk.blobs().map_err(MemberError::Disk)?;
    let opened = blocking(|| Storage::open(backend, journal, blobs, &identity, CACHE_BYTES));
    let (storage, mut loaded) = opened.map_err(open_error)?;
    if planted(Bug::RevisionFromLiveVersions) {
        planted_derive_revision_from_live_versions(&mut loaded.image);
    }
    // Opening may have written to the disk, to initialise a new store or to repair an existing one.
    disk.barrier().await.map_err(MemberError::Disk)?;
    let counted = blocking(|| CommitCounter::open(disk.register(), &loaded));
    let commits = counted.map_err(open_error)?;
    disk.mark_initialised().map_err(MemberError::Disk)?;
    Ok((storage, loaded, commits))
}

/// Deliberately planted bug: if a compaction is unfinished at startup, resets the store's revision to that of the
/// newest key version that survives the compaction.
fn planted_derive_revision_from_live_versions(image: &mut StateImage) {
    let kept = State::restore(image.clone()).image().history;
    if kept.len() < image.history.len() {
        let compacted = image.meta.compact_revision;
        let alive = kept
            .iter()
            .rfind(|(at, version)| !version.tombstone || at.main > compacted);
        image.meta.kv_revision = alive.map_or(1, |(at, _)| at.main);
    }
}

/// Returns the records of the initial members, sorted by id. Every member must compute the same records from its
/// configuration alone, because it cannot ask its peers yet.
pub(super) fn initial_members(
    members: &[ConfigMember],
    uses_tls: bool,
) -> Vec<(u64, MemberRecord)> {
    let scheme = if uses_tls { "https" } else { "http" };
    let record = |member: &ConfigMember| MemberRecord {
        name: member.name.clone(),
        peer_urls: member
            .peer_addresses()
            .map(|address| format!("{scheme}://{address}"))
            .collect(),
        ..MemberRecord::default()
    };
    let mut members: Vec<_> = members
        .iter()
        .map(|member| (member.id, record(member)))
        .collect();
    members.sort_unstable_by_key(|(id, _)| *id);
    members
}
