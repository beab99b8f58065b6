//! The sequence of backups: generated files are restored or rejected, and then three members start from equal or from
//! different files, or one backup is restored repeatedly.

mod files;
mod incarnations;

use super::checked::{Checked, dump, expect, expect_errors};
use super::cluster::{SequenceCluster, SequenceMember};
use super::key_model::KeyModel;
use super::store_edits::hide_origin;
use crate::support::backup_file::{remarks_and_status, restored_state};
use files::{Backup, ROLE, etcd_file, random_etcd_backup, random_legacy_backup, random_model};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_plans::rng::Rng;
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

/// Starts members of one history whose data differ, as after undetected damage. The corruption checks must notice that.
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
        hide_origin(&disk).await?;
        member.restore_directory([&disk; 4]);
        member.spawn();
    }
    let votes = |number: &u8| variants.iter().filter(|it| *it == number).count();
    // `docs/design.md`: "a starting member serves once a majority has the same digest, and exits if too many voters
    // disagree".
    let errors: &[&str] = match votes(&variants[0]) {
        1 if checks_at_start && running == 3 => &["the data of this member is corrupt"],
        1 if checks_at_start => &["does not become ready"],
        _ => &[],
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
    let mut index = 0;
    for check in 1..=3 {
        cluster.step(format_args!("wait for corruption check {check}"));
        sleep_until(start + CHECK_INTERVAL * check + CHECK_INTERVAL / 2).await;
        // `docs/design.md`: "If the digests differ and none has a majority of the voters, the leader raises the CORRUPT
        // alarm for all members that answered." If a voter did not answer, it does so "only if the next check also
        // finds different digests and no majority".
        let suspects = (1..)
            .zip(variants)
            .filter(|(_, number)| votes(number) == 1 && (running == 3 || check > 1));
        let before = std::mem::replace(&mut index, session.member_status().await?.raft_index);
        let alarms = session.alarm(pb::AlarmRequest::default()).await?;
        let alarms = Vec::from_iter(alarms.iter().map(|it| (it.member_id, it.alarm())));
        expect(
            "the alarms",
            alarms,
            suspects
                .map(|(id, _)| (id, pb::AlarmType::Corrupt))
                .collect(),
        )?;
        if check == 3 {
            expect("the last index, without new alarms", index, before)?;
        }
    }
    cluster.step("grant the restored role, and ask for a backup");
    // `docs/auth.md`: a role from etcd is "an ordinary role, also after the upgrade".
    session.add_user("user", false).await?;
    session.grant_role("user", ROLE).await?;
    session.enable_auth(&["root"]).await?;
    let user = session.as_user("user", "user").await?;
    expect_errors(user.read_backup().await, &["permission denied"]).map(drop)
}
