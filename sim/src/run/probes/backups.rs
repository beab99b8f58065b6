//! Restores backups of a running and of a stopped member, and compares the result with the cluster's state (P26).
//!
//! `docs/recovery.md` says what a restore changes: tokens become invalid, and the data of the v2 API is lost.

use super::session::{RawRequest, RootSession};
use crate::run::context::RunContext;
use crate::support::backup_file::{remarks_and_status, restore_to_new_disk, restored_state};
use gatehouse::config::Member;
use gatehouse::node::{RestoredMemberConfig, back_up};
use gatehouse::platform::Disk;
use gatehouse::state::{KvRecord, PersistedStateRecords, State};
use gatehouse::storage::BackupFile;
use gatehouse_plans::rng::Rng;
use std::collections::BTreeMap;
use std::io::Cursor;

/// Raft id of the only member of a restored cluster.
const RESTORED_MEMBER: u64 = 77;

/// Size of the SHA-256 at the end of a backup. Without it, the file is a valid copy of etcd's database.
const CHECKSUM_BYTES: usize = 32;

const CHANGED_COPIES: usize = 4;

/// Takes a backup from `member`, either through its API or from its disk after a power cut, and checks the backup.
///
/// # Errors
/// Returns a description of the first problem.
pub(super) async fn check(
    context: &RunContext,
    session: &mut RootSession,
    member: u64,
    rng: &mut Rng,
) -> Result<(), String> {
    let recorder = &context.recorder;
    let oldest_index = recorder.with_states(|states| {
        states
            .of_member(member)
            .map_or(0, |it| it.meta().applied_index)
    });
    let is_running = rng.chance(0.6);
    let (source, taken) = if is_running {
        let downloaded = session.send(member, &RawRequest::Snapshot).await;
        (
            "running",
            downloaded.map_err(|status| status.message().to_owned()),
        )
    } else {
        (
            "stopped",
            from_disk(context.cluster.stop_for_good(member)).await,
        )
    };
    let about = |problem: String| format!("the backup of the {source} member n{member} {problem}");
    let bytes = taken.map_err(|error| about(format!("failed: {error}")))?;
    check_damage_is_detected(&bytes, rng).map_err(about)?;

    let revision_bump = rng.one_of(&[0, 0, 1, 1_000]);
    let unchecked = &bytes[..bytes.len().saturating_sub(CHECKSUM_BYTES)];
    let file = rng.one_of(&[&bytes[..], unchecked]);
    let restored = restore_to_new_disk(&sole_member(), file, revision_bump, rng.draw()).await;
    let restored = restored.map_err(|error| about(format!("cannot be restored: {error}")))?;
    let restored = restored_state(restored).await.map_err(about)?;
    let revision = restored.meta.kv_revision - i64::from(revision_bump);
    // A summary has the revision of the last stored change, which a compaction may have removed.
    let is_stored = revision > restored.meta.compact_revision.max(1);
    check_summary(file, unchecked.len(), is_stored.then_some(revision)).map_err(about)?;
    let checked = check_changed_copies(unchecked, revision_bump, &restored, rng).await;
    checked.map_err(about)?;
    let index = restored.meta.applied_index;
    if index < oldest_index {
        return Err(about(format!(
            "ends at index {index}, but the member had applied index {oldest_index}"
        )));
    }
    let Some(mut original) = recorder.with_states(|states| states.records_at(index)) else {
        // The log of a stopped member may end with entries that no member has applied yet.
        return match is_running {
            true => Err(about(format!(
                "ends at index {index}, which no member has published"
            ))),
            false => Ok(()),
        };
    };
    if !is_running && revision > original.meta.kv_revision {
        original = renumbered(original, revision);
    }
    if revision_bump > 0 {
        original = bumped(original, revision_bump);
    }
    first_difference(&original, &restored).map_or(Ok(()), |part| {
        Err(about(format!("does not restore {part} at index {index}")))
    })
}

async fn from_disk(disk: Disk) -> Result<Vec<u8>, String> {
    let mut backup = back_up(&disk).await.map_err(|error| error.to_string())?;
    let mut bytes = Vec::new();
    while let Some(chunk) = backup.read().map_err(|error| error.to_string())? {
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes)
}

/// Checks that a backup is rejected if one random bit is flipped, or if some of its last bytes are missing.
fn check_damage_is_detected(bytes: &[u8], rng: &mut Rng) -> Result<(), String> {
    let mut position = |max: usize| usize::try_from(rng.between(1, max as u64)).unwrap_or(max);
    let (mut flipped, at) = (bytes.to_vec(), position(bytes.len()) - 1);
    if let Some(byte) = flipped.get_mut(at) {
        *byte ^= 1;
    }
    let shortened = &bytes[..bytes.len().saturating_sub(position(CHECKSUM_BYTES - 1))];
    for (damaged, damage) in [
        (&flipped[..], "one bit is flipped"),
        (shortened, "its end is missing"),
    ] {
        if BackupFile::open(Cursor::new(damaged)).is_ok() {
            return Err(format!("is accepted although {damage}"));
        }
    }
    Ok(())
}

/// Checks what `snapshot status` and `restore` tell the operator about `file`, a database of `size` bytes.
fn check_summary(file: &[u8], size: usize, revision: Option<i64>) -> Result<(), String> {
    let (remarks, status) = remarks_and_status(file)?;
    let warns = remarks.iter().any(|remark| remark.contains("no checksum"));
    match warns == (file.len() == size)
        && status.total_size == size as u64
        && revision.is_none_or(|it| it == status.revision)
    {
        true => Ok(()),
        false => Err(format!(
            "of {size} bytes is summarised as {} bytes at revision {}; warning about its checksum: {warns}",
            status.total_size, status.revision
        )),
    }
}

/// Restores copies of `unchecked`, a backup without a checksum, with one bit flipped. That may fail, but must not panic.
///
/// `docs/design.md`: by the digest, "the cluster detects members that were restored from different files".
async fn check_changed_copies(
    unchecked: &[u8],
    revision_bump: u32,
    original: &PersistedStateRecords,
    rng: &mut Rng,
) -> Result<(), String> {
    let used = Vec::from_iter((0..unchecked.len()).filter(|at| unchecked[*at] != 0));
    let config = sole_member();
    for _ in 0..CHANGED_COPIES {
        let (mut copy, at) = (unchecked.to_vec(), rng.one_of(&used));
        copy[at] ^= 1 << rng.between(0, 7);
        let Ok(disk) = restore_to_new_disk(&config, &copy, revision_bump, rng.draw()).await else {
            continue;
        };
        let problem = match restored_state(disk).await {
            Ok(changed) if changed == *original || changed.meta.digest != original.meta.digest => {
                continue;
            }
            Ok(_) => "restores another state with the same digest".to_owned(),
            Err(problem) => problem,
        };
        return Err(format!("{problem}, if its byte {at} is changed"));
    }
    Ok(())
}

fn sole_member() -> RestoredMemberConfig {
    RestoredMemberConfig {
        cluster_id: 1,
        member_id: RESTORED_MEMBER,
        members: vec![Member {
            id: RESTORED_MEMBER,
            name: "restored".to_owned(),
            peer_address: "10.0.9.1:2380".to_owned(),
        }],
        secured: false,
    }
}

/// Returns `records` with the newest writes moved behind a skip, so that they end at `revision`. `docs/design.md`: a skip ends
/// at a multiple of 10,000.
fn renumbered(mut records: PersistedStateRecords, revision: i64) -> PersistedStateRecords {
    let last_kept = records.meta.kv_revision - revision % 10_000;
    let distance = revision - records.meta.kv_revision;
    let renumber = |revision: &mut i64| {
        if *revision > last_kept {
            *revision += distance;
        }
    };
    for (mut at, mut record) in std::mem::take(&mut records.history) {
        renumber(&mut at.main);
        renumber(&mut record.create_revision);
        records.history.insert(at, record);
    }
    renumber(&mut records.meta.compact_revision);
    records.meta.kv_revision = revision;
    records
}

/// Returns the state that `--bump-revision` and `--mark-compacted` must produce from `records`.
fn bumped(mut records: PersistedStateRecords, amount: u32) -> PersistedStateRecords {
    records.meta.kv_revision += i64::from(amount);
    records.meta.compact_revision = records.meta.kv_revision;
    let newest = records
        .history
        .iter()
        .map(|(at, record)| (record.key.clone(), *at));
    let newest: BTreeMap<_, _> = newest.collect();
    records
        .history
        .retain(|at, record| newest[&record.key] == *at && !record.tombstone);
    records
}

/// Names the first part of the `original` state that `restored` lacks, or has although a restore must drop it.
fn first_difference(
    original: &PersistedStateRecords,
    restored: &PersistedStateRecords,
) -> Option<&'static str> {
    let (before, after) = (original.meta, restored.meta);
    let users = |records: &PersistedStateRecords| -> Vec<_> {
        let users = records.users.clone().into_iter();
        users
            .map(|(name, user)| (name, user.password, user.no_password, user.roles))
            .collect()
    };
    let roles = |records: &PersistedStateRecords| -> Vec<_> {
        let (state, caller) = (
            State::restore(records.clone()),
            gatehouse::state::Caller::INTERNAL,
        );
        let names = state.role_list(&caller).unwrap_or_default().into_iter();
        names
            .map(|name| (state.role_get(&caller, &name), name))
            .collect()
    };
    let leases = |records: &PersistedStateRecords| -> Vec<_> {
        records
            .leases
            .iter()
            .map(|(id, lease)| (*id, lease.ttl, lease.remaining_ttl))
            .collect()
    };
    // No read can see a deletion at the compacted revision, and etcd's format need not keep it.
    let versions = |records: &PersistedStateRecords| -> Vec<(_, KvRecord)> {
        let versions = records.history.clone().into_iter();
        versions
            .filter(|(at, record)| !record.tombstone || at.main > before.compact_revision)
            .collect()
    };
    let parts = [
        ("the revision", before.kv_revision == after.kv_revision),
        (
            "the compacted revision",
            before.compact_revision == after.compact_revision,
        ),
        (
            "the keys and their versions",
            versions(original) == versions(restored),
        ),
        ("the leases", leases(original) == leases(restored)),
        ("the v2 keys", original.v2.nodes == restored.v2.nodes),
        (
            "the v2 index",
            original.v2.meta.index == restored.v2.meta.index,
        ),
        (
            "v2 authentication",
            original.v2.meta.auth_enabled == restored.v2.meta.auth_enabled
                && original.v2.users == restored.v2.users
                && original.v2.roles == restored.v2.roles,
        ),
        ("the users", users(original) == users(restored)),
        ("the roles", roles(original) == roles(restored)),
        (
            "the active maintenance roles",
            before.maintenance_roles == after.maintenance_roles,
        ),
        (
            "whether auth is enabled",
            before.auth_enabled == after.auth_enabled,
        ),
        (
            "a state without valid tokens",
            restored.tokens.is_empty() && after.epoch_floor > before.auth_revision,
        ),
        (
            "only the new member",
            restored.members.keys().eq([&RESTORED_MEMBER]),
        ),
    ];
    parts
        .into_iter()
        .find_map(|(part, is_restored)| (!is_restored).then_some(part))
}
