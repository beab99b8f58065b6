//! The sequence of backups: generated files are restored or rejected, and then three members start from equal or from
//! different files, or one backup is restored repeatedly.

mod files;
mod incarnations;

use super::checked::{Checked, dump, expect, expect_errors};
use super::cluster::{SequenceCluster, SequenceMember};
use super::key_model::KeyModel;
use crate::support::backup_file::{remarks_and_status, restored_state};
use files::{Backup, ROLE, etcd_file, random_etcd_backup, random_legacy_backup, random_model};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_clients::rng::Rng;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// The value of `--corrupt-check-time`. The members have a leader long before the first check.
const CHECK_INTERVAL: Duration = Duration::from_secs(200);

pub(super) async fn run(cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
    for _ in 0..3 {
        cluster.add(3, 2_000).config.comparisons.every = CHECK_INTERVAL;
    }
    for is_legacy in [false, true].repeat(4) {
        let backup = match is_legacy {
            true => random_legacy_backup(rng),
            false => random_etcd_backup(rng),
        };
        cluster.step(format_args!(
            "restore a backup; legacy: {is_legacy}, defect: {}",
            dump(backup.error)
        ));
        check_restore(&cluster.members[0], &backup).await?;
    }
    if rng.chance(0.3) {
        return incarnations::run(cluster, etcd_file(&random_model(rng)), rng).await;
    }
    start_from_backups(cluster, rng).await
}

async fn check_restore(member: &SequenceMember, backup: &Backup) -> Checked {
    let restored = member.restored_disk(&backup.bytes).await;
    let Some(disk) = expect_errors(restored, backup.error.as_slice())? else {
        return Ok(());
    };
    let about = |problem: String| format!("the backup {problem}");
    let (model, records) = (&backup.model, restored_state(disk).await.map_err(about)?);
    let revisions = (records.meta.kv_revision, records.meta.compact_revision);
    expect(
        "the revisions",
        revisions,
        (model.revision, model.compacted),
    )?;
    let permissions = records.roles.values().flatten();
    let mut access = Vec::from_iter(permissions.map(|permission| permission.kind));
    access.dedup();
    expect("the role's access", access, Vec::from_iter(backup.access))?;
    let kept = model.kept_versions(model.revision).cloned().collect();
    expect("the history", Vec::from_iter(records.history), kept)?;
    let (remarks, status) = remarks_and_status(&backup.bytes).map_err(about)?;
    let summary = (status.revision, status.total_keys, status.hash);
    expect(
        "the summary",
        summary,
        (model.revision, backup.total_keys as u64, backup.hash),
    )?;
    let mut pairs = remarks.iter().zip(&backup.remarks);
    match remarks.len() == backup.remarks.len() && pairs.all(|(it, part)| it.contains(part)) {
        true => Ok(()),
        false => Err(format!(
            "the warnings {} must be about {}",
            dump(remarks),
            dump(&backup.remarks)
        )),
    }
}

/// Returns `model` with another value in one of its versions.
fn variant(model: &KeyModel, number: u8) -> KeyModel {
    let mut model = model.clone();
    let last = model
        .versions
        .iter_mut()
        .rfind(|(_, record)| !record.tombstone);
    last.into_iter()
        .for_each(|(_, record)| record.value = vec![b'0' + number].into());
    model
}

/// `docs/design.md`: "Members of different histories exchange no vote, entry or snapshot".
async fn start_from_backups(cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
    let (model, running) = (random_model(rng), rng.one_of(&[2, 3, 3]));
    let (variants, checks_at_start) =
        ([(); 3].map(|()| rng.one_of(&[0, 0, 1, 2])), rng.chance(0.4));
    cluster.step(format_args!(
        "start {running} members from the files {}; n1 checks at start: {checks_at_start}",
        dump(variants)
    ));
    let (variants, start) = (&variants[..running], Instant::now());
    cluster.members[0].config.comparisons.at_start = checks_at_start;
    for (member, number) in cluster.members.iter_mut().zip(variants) {
        let disk = member
            .restored_disk(&etcd_file(&variant(&model, *number)))
            .await?;
        member.restore_directory([&disk; 4]);
        member.spawn();
    }
    let errors: &[&str] = match variants[1..].contains(&variants[0]) {
        true => &[],
        false if running == 3 => &["belongs to another history"],
        false => &["does not become ready"],
    };
    if expect_errors(cluster.members[0].wait_until_ready().await, errors)?.is_none() {
        return Ok(());
    }
    let session = cluster.members[0].connect();
    expect(
        "the data",
        session.read_all(false).await?,
        variant(&model, variants[0]).values(),
    )?;
    cluster.step("wait for two corruption checks");
    sleep_until(start + CHECK_INTERVAL * 5 / 2).await;
    expect(
        "the alarms",
        session.alarm(pb::AlarmRequest::default()).await?,
        Vec::new(),
    )?;
    cluster.step("grant the restored role, and ask for a backup");
    // `docs/auth.md`: a role from etcd is "an ordinary role, also after the upgrade".
    session.add_user("user", false).await?;
    session.grant_role("user", ROLE).await?;
    session.enable_auth(&["root"]).await?;
    let user = session.as_user("user", "user").await?;
    expect_errors(user.read_backup().await, &["permission denied"]).map(drop)
}
