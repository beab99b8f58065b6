//! `--force-new-cluster`: makes a member that has lost its quorum the only member of a new cluster. This happens at
//! startup, before raft runs. `docs/design.md` explains each step.

use super::conf_change::command_in;
use super::failure::MemberError;
use crate::observer::{ObservedEvent, Observer};
use crate::planted::{Bug, planted};
use crate::platform::{Disk, blocking, random_u64};
use crate::state::{MemberRecord, State, Version};
use crate::storage::{CommitCounter, LoadedStore, Storage};

/// Maximum total size of the log entries read in one batch, in bytes.
const ENTRY_BATCH_BYTES_MAX: u64 = 16 << 20;

/// Minimum increase of the auth revision. It exceeds any realistic number of auth changes that the survivor has missed.
const REVISION_STEP_MIN: u64 = 1 << 32;

/// Range of the random part of that increase. Two recoveries of one cluster, such as a second attempt on another
/// member, thus use different auth revisions and reject each other's JWTs. The range is small enough that revisions
/// stay exact in JSON numbers.
const REVISION_STEP_SPREAD: u64 = 1 << 42;

/// A start with `--force-new-cluster`.
pub(super) struct ForcedStart<'a> {
    /// The member's name and peer URLs according to its flags.
    pub(super) configured: MemberRecord,
    /// Gatehouse version of this member.
    pub(super) version: Version,
    pub(super) observer: &'a dyn Observer,
}

/// Forces a new cluster if `forced` is set and the member's previous start did not have the flag. Returns the store as
/// it is afterwards.
///
/// The flag acts only once, because operators leave it in unit files and manifests. A later restart would otherwise
/// split off the members that have been added since, and they would go on as a second cluster.
///
/// # Errors
/// Returns an error if the disk fails or the log cannot be applied.
pub(super) async fn apply_flag(
    forced: Option<ForcedStart<'_>>,
    (storage, commits, disk): (&Storage, &CommitCounter, &Disk),
    mut loaded: LoadedStore,
) -> Result<LoadedStore, MemberError> {
    let number = match (forced, storage.is_forced()?) {
        (None, false) => return Ok(loaded),
        (None, true) => blocking(|| storage.set_forced(false))?,
        (Some(_), true) => {
            tracing::warn!(
                "--force-new-cluster is ignored, because the previous start had it too: remove the flag; to force \
                 another new cluster, first start once without it"
            );
            return Ok(loaded);
        }
        // A joining member has no members in its store until it has received a snapshot.
        (Some(_), false) if loaded.created || loaded.image.members.is_empty() => {
            tracing::warn!(
                "--force-new-cluster has no effect, because this member has no data; to recover a cluster, stop the \
                 member and check --data-dir"
            );
            blocking(|| storage.set_forced(true))?
        }
        (Some(forced), false) => {
            loaded = blocking(|| force_new_cluster(forced, storage, loaded))?;
            loaded.commit
        }
    };
    disk.barrier().await.map_err(MemberError::Disk)?;
    commits.record(number).map_err(MemberError::Disk)?;
    Ok(loaded)
}

fn force_new_cluster(
    forced: ForcedStart<'_>,
    storage: &Storage,
    mut former: LoadedStore,
) -> Result<LoadedStore, MemberError> {
    let (id, observer) = (former.member_id, forced.observer);
    let applied = former.image.meta.applied_index;
    observer.observe(ObservedEvent::Started { id, applied });
    let mut state = State::restore(std::mem::take(&mut former.image));
    // The stored commit index lags, so any entry of the log may have been applied and acknowledged before a crash.
    let last_index = match planted(Bug::RecoveryDropsLogTail) {
        true => former.hard_state.commit,
        false => former.last_index,
    };
    apply_log(storage, &mut state, last_index, observer)?;
    let (own, cluster) = (forced.version, state.version());
    if own < cluster {
        return Err(MemberError::Outdated { own, cluster });
    }
    // The change takes a log index of its own, so that no index stands for two states.
    let term = state.meta().applied_term.max(1);
    state.apply(last_index + 1, term, None, &storage.reader()?)?;
    warn_if_moved(state.member(id), &forced.configured, id);
    let step = REVISION_STEP_MIN + random_u64() % REVISION_STEP_SPREAD;
    let (meta, writes) = state.force_new_cluster(id, forced.configured, step);
    let removed_members = state.members().filter(|(other, _)| *other != id).count();
    drop(state);
    storage.buffer_writes(&writes);
    observer.forced_new_cluster(meta);
    // A new id also keeps out members that were added without the survivor's knowledge.
    let loaded = storage.commit_new_cluster(&former, random_u64().max(1), &meta)?;
    tracing::warn!(
        removed_members,
        last_index,
        revision = meta.kv_revision,
        "forced a new cluster with this member alone; all tokens are invalid, and changes that had not reached this \
         member are lost: repeat recent password changes and revocations, and remove --force-new-cluster"
    );
    Ok(loaded)
}

/// Warns if the peer URLs that new members will connect to are not those of the flags. As in etcd, the stored URLs
/// stay, because the flag is often used from a short command line that has the default URL.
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

/// Applies the log to `state` up to `last_index`, whether or not the entries are committed. Their writes stay in the
/// store's write buffer.
///
/// # Errors
/// Returns an error if an entry cannot be read or decoded.
pub(super) fn apply_log(
    storage: &Storage,
    state: &mut State,
    last_index: u64,
    observer: &dyn Observer,
) -> Result<(), MemberError> {
    while state.meta().applied_index < last_index {
        let next = state.meta().applied_index + 1;
        for entry in storage.entries(next, last_index + 1, ENTRY_BATCH_BYTES_MAX)? {
            let (index, term) = (entry.index, entry.term);
            let command = command_in(&entry);
            let command = command.map_err(|cause| MemberError::Entry { index, cause })?;
            let applied = state.apply(index, term, command.clone(), &storage.reader()?)?;
            storage.buffer_writes(&applied.writes);
            observer.observe(ObservedEvent::Applied {
                term,
                command: command.as_ref(),
                applied: &applied,
                meta: state.meta(),
            });
        }
    }
    Ok(())
}
