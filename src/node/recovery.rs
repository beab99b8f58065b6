//! `--force-new-cluster`: makes a member that has lost its quorum the only member of a new cluster. This happens at
//! startup, before raft runs.

use super::conf_change::command_in;
use super::failure::MemberError;
use crate::audit::AuditLog;
use crate::observer::{ObservedEvent, Observer};
use crate::platform::{Disk, blocking, random_u64};
use crate::state::{MemberRecord, ResponseUse, State, UncommittedTail, Version, revision_floor};
use crate::storage::{DatabaseCommitCounter, LoadedStore, Storage};

/// Maximum total size of the log entries read in one batch, in bytes.
pub(super) const ENTRY_BATCH_BYTES_MAX: u64 = 16 << 20;

/// Minimum amount by which `--force-new-cluster` raises the auth revision, in order to invalidate all JWTs of the
/// former cluster. The amount exceeds any realistic number of auth changes that the surviving member may have missed.
const REVISION_STEP_MIN: u64 = 1 << 32;

/// Upper bound of the random number that `--force-new-cluster` adds to the auth revision, on top of
/// [`REVISION_STEP_MIN`].
///
/// An operator may use the flag on two members of one cluster, which creates two new clusters. The random number gives
/// them different auth revisions, so that they reject each other's JWTs.
///
/// The bound is low enough that the auth revision still fits into a JSON number without rounding.
const REVISION_STEP_SPREAD: u64 = 1 << 42;

/// The inputs that a member needs when it starts with `--force-new-cluster`, which makes it the only member of a new
/// cluster.
pub(super) struct ForceNewClusterInputs<'a> {
    /// A member record with the name and the peer URLs that this member's command-line flags specify.
    pub(super) configured: MemberRecord,
    /// Gatehouse version of this member.
    pub(super) version: Version,
    pub(super) unix_nanos: i64,
    pub(super) observer: &'a dyn Observer,
    pub(super) audit: &'a AuditLog,
}

/// Carries out `--force-new-cluster`, which makes this member the only member of a new cluster. `forced` is `None` if
/// the flag is not set. `loaded` holds the contents of the store, and is returned with any changes applied.
///
/// The flag is ignored if it was also set at the member's previous start, because operators tend to leave it in systemd
/// units and manifests. Without this rule, each restart would remove all members added since the recovery. Those
/// members would keep running as a second cluster.
///
/// # Errors
/// Returns an error if the member has no data, the disk fails or the log cannot be applied.
pub(super) async fn apply_flag(
    forced: Option<ForceNewClusterInputs<'_>>,
    (storage, commits, disk): (&Storage, &DatabaseCommitCounter, &Disk),
    mut loaded: LoadedStore,
) -> Result<LoadedStore, MemberError> {
    let number = match (forced, storage.is_forced()?) {
        (None, false) => return Ok(loaded),
        (None, true) => blocking(|| storage.set_forced(false))?,
        (Some(_), _) if is_empty(&loaded) => return Err(MemberError::NothingToRecover),
        (Some(_), true) => {
            tracing::warn!(
                "--force-new-cluster is ignored, because it was also set at the previous start: remove the flag; to \
                 force another new cluster, first start the member once without the flag"
            );
            return Ok(loaded);
        }
        (Some(forced), false) => {
            loaded = force_new_cluster(forced, storage, loaded).await?;
            loaded.commit
        }
    };
    disk.barrier().await.map_err(MemberError::Disk)?;
    commits.record(number).map_err(MemberError::Disk)?;
    Ok(loaded)
}

/// Whether `--force-new-cluster` takes effect on this store.
pub(super) fn is_forced_now(storage: &Storage, loaded: &LoadedStore) -> Result<bool, MemberError> {
    Ok(!is_empty(loaded) && !storage.is_forced()?)
}

fn is_empty(loaded: &LoadedStore) -> bool {
    // A joining member has no members in its store until it has received a snapshot.
    loaded.last_index == 0 || loaded.image.members.is_empty()
}

async fn force_new_cluster(
    forced: ForceNewClusterInputs<'_>,
    storage: &Storage,
    mut former: LoadedStore,
) -> Result<LoadedStore, MemberError> {
    let (id, observer) = (former.member_id, forced.observer);
    let applied = former.image.meta.applied_index;
    observer.observe(ObservedEvent::Started { id, applied });
    let name = &forced.configured.name;
    (forced.audit).started(name, id, former.cluster_id, &former.image.meta);
    let mut state = blocking(|| State::restore(std::mem::take(&mut former.image)));
    // Apply the whole log. The commit index on disk may be out of date, so an entry beyond it may have been committed
    // and acknowledged to a client before a crash.
    let (last_index, audit) = (former.last_index, forced.audit);
    let tail = blocking(|| apply_log(storage, &mut state, &former, observer, audit))?;
    let (own, cluster) = (forced.version, state.version());
    if own < cluster {
        return Err(MemberError::Outdated { own, cluster });
    }
    // Apply an empty entry, so that the forced change gets a new log index. Otherwise the states before and after the
    // change would have the same applied index.
    let term = state.meta().applied_term.max(1);
    state.apply(last_index + 1, term, None, &storage.reader()?)?;
    warn_if_moved(state.member(id), &forced.configured, id);
    let step = REVISION_STEP_MIN + random_u64() % REVISION_STEP_SPREAD;
    let floor = revision_floor(forced.unix_nanos);
    let (meta, writes) = state.force_new_cluster(id, forced.configured, tail, step, floor);
    assert!(
        meta.applied_index > last_index,
        "the forced change must have a log index of its own"
    );
    let removed_members = state.members().filter(|(other, _)| *other != id).count();
    drop(state);
    storage.buffer_writes(&writes);
    observer.forced_new_cluster(meta, &writes);
    audit.forced_new_cluster(&meta);
    audit.sync_changes().await;
    // The cluster gets a new random id. Members of the former cluster therefore cannot connect, not even those that
    // were added in log entries that this member never received.
    let cluster_id = random_u64().max(1);
    let loaded = blocking(|| storage.commit_new_cluster(&former, cluster_id, &meta, floor))?;
    tracing::warn!(
        removed_members,
        last_index,
        revision = meta.kv_revision,
        "forced a new cluster with this member alone; all tokens are invalid, and changes that had not reached this \
         member are lost: repeat recent password changes and revocations, and remove --force-new-cluster"
    );
    Ok(loaded)
}

/// Logs a warning if the member seems to have a new address. That is the case if its `stored` record and its
/// command-line flags (`configured`) have no peer URL in common.
///
/// As in etcd, `--force-new-cluster` keeps the stored peer URLs, and new members will connect to those. The URLs from
/// the flags are not trusted, because operators often run a recovery with a minimal command line that leaves the peer
/// URL at its default.
fn warn_if_moved(stored: Option<&MemberRecord>, configured: &MemberRecord, id: u64) {
    if let Some(stored) = stored
        && !(stored.peer_urls.iter()).any(|url| configured.peer_urls.contains(url))
    {
        tracing::warn!(
            "this member keeps its stored peer URLs {}; if it has moved, run `etcdctl member update {id:x} \
             --peer-urls=URLS` before you add members",
            stored.peer_urls.join(",")
        );
    }
}

/// Applies the whole raft log of `loaded` to `state`, and returns the part that may never have been committed. The
/// resulting writes are only added to the store's write buffer; this function does not commit them.
///
/// # Errors
/// Returns an error if an entry cannot be read or decoded.
pub(super) fn apply_log(
    storage: &Storage,
    state: &mut State,
    loaded: &LoadedStore,
    observer: &dyn Observer,
    audit: &AuditLog,
) -> Result<UncommittedTail, MemberError> {
    let last_index = loaded.last_index;
    let mut tail = UncommittedTail::new(loaded.member_id, loaded.hard_state.commit);
    while state.meta().applied_index < last_index {
        let next = state.meta().applied_index + 1;
        for entry in storage.entries(next, last_index + 1, ENTRY_BATCH_BYTES_MAX)? {
            let (index, term) = (entry.index, entry.term);
            let command = command_in(&entry);
            let command = command.map_err(|cause| MemberError::Entry { index, cause })?;
            tail.before_entry(state);
            let applied = state.apply_for(
                ResponseUse::Unused,
                index,
                term,
                command.clone(),
                &storage.reader()?,
            )?;
            storage.buffer_writes(&applied.writes);
            tail.after_entry(&applied.writes);
            if let Some(command) = &command {
                audit.applied(command, &applied, &state.meta());
            }
            observer.observe(ObservedEvent::Applied {
                term,
                command: command.as_ref(),
                applied: &applied,
                meta: state.meta(),
            });
        }
    }
    Ok(tail)
}
