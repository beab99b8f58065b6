//! Opening a member's store, which must be its own and have lost nothing.

use super::failure::MemberError;
use crate::config::{Age, Config, Member as ConfigMember};
use crate::planted::{Bug, planted};
use crate::platform::{Disk, blocking};
use crate::state::{Image, MemberRecord, State, Version};
use crate::storage::{Commits, Identity, Loaded, Storage};

/// redb's cache, bytes. A simulation runs many members in one process and has small stores.
const CACHE_BYTES: usize = if cfg!(simulated) { 1 << 20 } else { 32 << 20 };

/// Opens the store, and makes sure that it has not lost anything. `secured` says that members speak TLS with each other,
/// `may_begin` that a new store may be created.
pub(super) async fn open(
    config: &Config,
    age: Age,
    secured: bool,
    may_begin: bool,
    disk: &Disk,
) -> Result<(Storage, Loaded, Commits), MemberError> {
    let members = match config.joins {
        // It gets them with the state.
        true => Vec::new(),
        false => first_members(&config.members, secured),
    };
    let ids = (config.cluster_id, config.member_id);
    let version = age.of_cluster(config.members.len());
    open_as(ids, (&members, version), may_begin, disk).await
}

/// Likewise, for a member of a cluster that begins with `members` and `version`.
pub(super) async fn open_as(
    (cluster_id, member_id): (u64, u64),
    (members, version): (&[(u64, MemberRecord)], Version),
    may_begin: bool,
    disk: &Disk,
) -> Result<(Storage, Loaded, Commits), MemberError> {
    let backend = disk.backend().map_err(MemberError::Disk)?;
    let identity = Identity {
        cluster_id,
        member_id,
        members,
        version,
        may_begin,
        new_store_id: disk.draw_id(),
    };
    let unusable = |cause| MemberError::Open {
        disk: disk.to_string(),
        cause,
    };
    let journal = disk.journal().map_err(MemberError::Disk)?;
    let blobs = disk.blobs().map_err(MemberError::Disk)?;
    let opened = blocking(|| Storage::open(backend, journal, blobs, &identity, CACHE_BYTES));
    let (storage, mut loaded) = opened.map_err(unusable)?;
    if planted(Bug::RevisionFromLiveVersions) {
        derive_revision(&mut loaded.image);
    }
    // Opening may have written: a new store's mark, or a repair.
    disk.barrier().await.map_err(MemberError::Disk)?;
    let counted = blocking(|| Commits::open(disk.register(), &loaded));
    let commits = counted.map_err(unusable)?;
    disk.keep().map_err(MemberError::Disk)?;
    Ok((storage, loaded, commits))
}

/// For a planted bug: resumes an incomplete compaction at the revision of the newest version that it keeps alive.
fn derive_revision(image: &mut Image) {
    let kept = State::restore(image.clone()).image().history;
    if kept.len() < image.history.len() {
        let compacted = image.meta.compact_revision;
        let alive = kept
            .iter()
            .rfind(|(at, version)| !version.tombstone || at.main > compacted);
        image.meta.kv_revision = alive.map_or(1, |(at, _)| at.main);
    }
}

/// Who the cluster is created with: the same at every member, since none of them can ask another yet.
pub(super) fn first_members(members: &[ConfigMember], secured: bool) -> Vec<(u64, MemberRecord)> {
    let scheme = if secured { "https" } else { "http" };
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
