//! Restores backups of a running and of a stopped member, and compares the result with the cluster's state (P26).
//!
//! `docs/recovery.md` says what a restore changes: "All tokens are invalid afterwards, except those of an identity
//! provider. Passwords and permissions are those of the backup", and "A backup has no data of the v2 API."

use super::session::{RawRequest, RootSession};
use crate::run::context::RunContext;
use gatehouse::config::Member;
use gatehouse::node::{RestoredMemberConfig, back_up, restore, stored_state};
use gatehouse::platform::{Disk, SimDisk};
use gatehouse::state::{KvRecord, PersistedStateRecords, State};
use gatehouse::storage::BackupFile;
use gatehouse_clients::rng::Rng;
use std::collections::BTreeMap;
use std::io::Cursor;

/// Raft id of the only member of a restored cluster.
const RESTORED_MEMBER: u64 = 77;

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
    let restored = restore_to_new_disk(&bytes, revision_bump, rng).await;
    let restored = restored.map_err(|error| about(format!("cannot be restored: {error}")))?;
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
    // Without its 32 bytes of checksum, the file would be a valid copy of etcd's database.
    let shortened = &bytes[..bytes.len().saturating_sub(position(31))];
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

async fn restore_to_new_disk(
    bytes: &[u8],
    revision_bump: u32,
    rng: &mut Rng,
) -> Result<PersistedStateRecords, Box<dyn std::error::Error + Send + Sync>> {
    let mut backup = BackupFile::open(Cursor::new(bytes))?;
    if revision_bump > 0 {
        backup.bump_revision(revision_bump.into())?;
    }
    let config = RestoredMemberConfig {
        cluster_id: 1,
        member_id: RESTORED_MEMBER,
        members: vec![Member {
            id: RESTORED_MEMBER,
            name: "restored".to_owned(),
            peer_address: "10.0.9.1:2380".to_owned(),
        }],
        secured: false,
    };
    let disk = SimDisk::new(rng.draw());
    restore(&config, &Disk::simulated(disk.clone()), backup).await?;
    // A finished restore must survive a power cut.
    disk.crash();
    Ok(stored_state(&Disk::simulated(disk)).await?)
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
