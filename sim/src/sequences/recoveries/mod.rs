//! The sequence of recoveries: a cluster is stopped, and its members come back with the data of each case of the [`table`].
//!
//! A client never sees an acknowledged write of its own history vanish. It sees no history that the cluster has left, unless
//! that history has a quorum. No member's data is replaced by that of another history. No history begins beside another one that
//! serves, and none that serves stops for another.

mod numbers;
mod table;

use super::checked::{Checked, dump, expect};
use super::cluster::{SequenceCluster, SequenceMember};
use crate::support::backup_file::{restore_to_new_disk, restored_state};
use crate::support::session::Session;
use futures_util::future::join_all;
use gatehouse::config::V2PermissionCheckMode;
use gatehouse::node::RestoredMemberConfig;
use gatehouse::platform::SimDisk;
use numbers::Numbers;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use table::{Case, Data, History, Past};
use tokio::time::{sleep, timeout};

/// Number of consecutive seeds with which the sequence runs every case of its table once.
pub const RECOVERY_SEEDS: u64 = 32;

const HEARTBEAT_MS: u64 = 2_000;

/// Time within which a member answers a read if it serves.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// The disks and backups at the start of the recovery.
struct Material {
    old: [SimDisk; 3],
    after_removal: [SimDisk; 3],
    /// The directory of n1 after [`Past::LoneLeader`].
    lone_leader: SimDisk,
    restored_before: [SimDisk; 3],
    partly_restored_before: [SimDisk; 3],
    backup: Vec<u8>,
    other_backup: Vec<u8>,
    /// The highest numbers that a client has seen.
    seen: Numbers,
}

/// The values that each history has acknowledged, in the order of their keys.
type Histories = BTreeMap<History, Vec<String>>;

pub(super) async fn run(cluster: &mut SequenceCluster, seed: u64) -> Checked {
    let material = prepare(cluster).await?;
    for (_, case) in (0..)
        .zip(table::cases())
        .filter(|(number, _)| number % RECOVERY_SEEDS == seed % RECOVERY_SEEDS)
    {
        run_case(cluster, &material, case).await?;
    }
    Ok(())
}

async fn prepare(cluster: &mut SequenceCluster) -> Checked<Material> {
    cluster.step("write, take two backups, and restore the first one");
    for _ in 0..3 {
        cluster.add(3, HEARTBEAT_MS).extras.http.v2 = Some(V2PermissionCheckMode::Apply);
    }
    let session = start(&mut cluster.members).await?;
    let backup_after = async |value| {
        write(&session, value).await?;
        session
            .backup()
            .await
            .map_err(|status| status.message().to_owned())
    };
    let (backup, other_backup) = (backup_after("a").await?, backup_after("b").await?);
    write(&session, "c").await?;
    let mut seen = Numbers::default();
    seen.observe(&session).await?;
    let old = stop_all(cluster).await;
    let lone_leader = log_write_alone(cluster).await?;

    for (member, disk) in cluster.members.iter().zip(&old) {
        member.restore_directory([disk; 4]);
    }
    let session = start(&mut cluster.members).await?;
    // A member is removed only while its peers have been connected for a while.
    sleep(2 * cluster.members[0].config.election).await;
    session
        .remove_member(cluster.members[2].config.member_id)
        .await?;
    let mut after_removal = stop_all(cluster).await;
    // The member was lost, and never heard of its removal.
    after_removal[2] = old[2].clone();

    let mut restore_and_start = async |members: usize| {
        for member in &cluster.members {
            member.restore_directory([&member.restored_disk(&backup).await?; 4]);
        }
        let session = start(&mut cluster.members[..members]).await?;
        write(&session, "d").await?;
        seen.observe(&session).await?;
        Checked::Ok(stop_all(cluster).await)
    };
    let restored_before = restore_and_start(3).await?;
    let partly_restored_before = restore_and_start(2).await?;
    Ok(Material {
        old,
        after_removal,
        lone_leader,
        restored_before,
        partly_restored_before,
        backup,
        other_backup,
        seen,
    })
}

/// Returns the directory of n1 with a write that no other member has.
async fn log_write_alone(cluster: &mut SequenceCluster) -> Checked<SimDisk> {
    let session = start(&mut cluster.members).await?;
    let leader = session.member_status().await?.leader;
    let mut members = cluster.members.iter();
    let leader = members.find(|it| it.config.member_id == leader);
    let leader = leader.ok_or("the cluster has no leader")?.connect();
    leader
        .move_leader(cluster.members[0].config.member_id)
        .await?;
    session.read_all(false).await?;
    cluster.members[1..]
        .iter_mut()
        .for_each(SequenceMember::crash);
    let written = timeout(READ_TIMEOUT, session.write("k/t", "t")).await;
    expect(
        "whether a lone member answers a write",
        written.is_ok(),
        false,
    )?;
    let [disk, ..] = stop_all(cluster).await;
    Ok(disk)
}

/// Returns a connection to the first of the `members`.
async fn start(members: &mut [SequenceMember]) -> Checked<Session> {
    members.iter_mut().for_each(SequenceMember::spawn);
    for member in &mut *members {
        member.wait_until_ready().await?;
    }
    Ok(members[0].connect())
}

/// Cuts the power once every member has the last write, and returns copies of the directories.
async fn stop_all(cluster: &mut SequenceCluster) -> [SimDisk; 3] {
    sleep(Duration::from_millis(2 * HEARTBEAT_MS)).await;
    cluster.members.iter_mut().for_each(SequenceMember::crash);
    [0, 1, 2].map(|at| cluster.members[at].copy_directory())
}

/// Returns the directory with which the member at position `at` starts, and the values of its history.
async fn directory(
    member: &SequenceMember,
    material: &Material,
    case: Case,
    at: usize,
) -> Checked<(SimDisk, &'static str)> {
    Ok(match (case.data[at], case.past) {
        (Data::Nothing, _) => (SimDisk::new(0), ""),
        (Data::Old, Past::Removal) => (material.after_removal[at].clone(), "abc"),
        (Data::Forced, Past::LoneLeader) => (material.lone_leader.clone(), "abct"),
        (Data::Old | Data::Forced, _) => (material.old[at].clone(), "abc"),
        (Data::Restored, _) => (member.restored_disk(&material.backup).await?, "a"),
        (Data::OtherBackup, _) => (member.restored_disk(&material.other_backup).await?, "ab"),
        (Data::RestoredBefore, Past::PartialRestore) => {
            (material.partly_restored_before[at].clone(), "ad")
        }
        (Data::RestoredBefore, _) => (material.restored_before[at].clone(), "ad"),
        (Data::RestoredAlone, _) => {
            let own = member.config.members[at].clone();
            let alone = RestoredMemberConfig {
                // The id is derived from the members.
                cluster_id: member.config.cluster_id + own.id,
                member_id: own.id,
                members: vec![own],
                secured: false,
            };
            (
                restore_to_new_disk(&alone, &material.backup, 0, 0).await?,
                "a",
            )
        }
    })
}

async fn run_case(cluster: &mut SequenceCluster, material: &Material, case: Case) -> Checked {
    cluster.step(dump(case));
    let mut histories = Histories::new();
    for (at, member) in cluster.members.iter_mut().enumerate() {
        let (disk, values) = directory(member, material, case, at).await?;
        member.restore_directory([&disk; 4]);
        member.extras.force_new_cluster = case.data[at] == Data::Forced;
        histories.insert(case.history(at), values.chars().map(String::from).collect());
    }
    let early = Vec::from_iter((0..3).filter(|at| Some(*at) != case.late));
    let mut started = Vec::new();
    let mut serving = BTreeSet::new();
    for (group, value) in [(early, "x"), (Vec::from_iter(case.late), "y")] {
        if group.is_empty() {
            continue;
        }
        for at in &group {
            cluster.members[*at].spawn();
        }
        started.extend(group);
        let must_serve = |at: &usize| case.must_serve(*at, &started) || serving.contains(at);
        let required = Vec::from_iter(started.iter().copied().filter(must_serve));
        let served_before = serving;
        serving = serving_members(cluster, &started, &required).await?;
        check_beginnings(case, &served_before, &serving)?;
        let writers = BTreeMap::from_iter(serving.iter().map(|at| (case.history(*at), *at)));
        for (history, at) in writers {
            write(&cluster.members[at].connect(), value).await?;
            histories.entry(history).or_default().push(value.to_owned());
        }
        check_reads(cluster, case, &started, &serving, &histories).await?;
    }
    if case.begins_history(0) && serving.contains(&0) {
        let values = &histories[&case.history(0)];
        numbers::check(&cluster.members[0].connect(), &material.seen, values).await?;
    }
    for (at, disk) in stop_all(cluster).await.into_iter().enumerate() {
        check_directory(disk, case.data[at], &histories[&case.history(at)])
            .await
            .map_err(|error| format!("n{}: {error}", at + 1))?;
    }
    Ok(())
}

/// Returns the `started` members that answer a linearizable read. The `required` ones must, and must first become healthy
/// without a client's call.
async fn serving_members(
    cluster: &SequenceCluster,
    started: &[usize],
    required: &[usize],
) -> Checked<BTreeSet<usize>> {
    let election = cluster.members[0].config.election;
    // Members that wrongly accept each other elect a leader within this time, after they have waited for a silent peer.
    sleep(election * 9 / 2).await;
    for at in required {
        let session = cluster.members[*at].connect();
        let is_healthy = async || matches!(session.http("GET", "/health").await, Ok((200, _)));
        if !is_healthy().await {
            // A vote may have been split.
            sleep(4 * election).await;
            expect(
                &format!("whether n{} is healthy", at + 1),
                is_healthy().await,
                true,
            )?;
        }
    }
    let mut serving = BTreeSet::from_iter(required.iter().copied());
    for at in started {
        if read(&cluster.members[*at].connect(), false).await.is_some() {
            serving.insert(*at);
        }
    }
    Ok(serving)
}

/// Checks that no history has begun beside another one.
fn check_beginnings(case: Case, before: &BTreeSet<usize>, serving: &BTreeSet<usize>) -> Checked {
    for at in serving.iter().filter(|at| case.begins_history(**at)) {
        let is_same = |other: &usize| case.history(*other) == case.history(*at);
        if !before.iter().any(is_same)
            && let Some(other) = serving.iter().find(|other| !is_same(other))
        {
            return Err(format!(
                "n{} has begun a history beside that of n{}",
                at + 1,
                other + 1
            ));
        }
    }
    Ok(())
}

/// Reads from every `started` member.
async fn check_reads(
    cluster: &SequenceCluster,
    case: Case,
    started: &[usize],
    serving: &BTreeSet<usize>,
    histories: &Histories,
) -> Checked {
    let checks = started.iter().map(async |at| {
        let name = format!("n{}", at + 1);
        let session = cluster.members[*at].connect();
        let acknowledged = &histories[&case.history(*at)];
        let current = read(&session, false).await;
        let local = read(&session, true).await;
        if let Some(values) = &current {
            expect(&format!("the data of {name}"), values, acknowledged)?;
        }
        if let Some(values) = local.as_ref().filter(|it| !acknowledged.starts_with(it)) {
            return Err(format!(
                "{name} serves [{}], which is not from its history",
                values.join(", ")
            ));
        }
        // The member that has forced a new cluster contacts nobody, so only its former peers learn of it.
        let is_left = serving
            .iter()
            .any(|it| case.data[*it] != Data::Forced || case.data[*at] == Data::Old);
        let is_served = current.is_some() || is_left && local.is_some();
        if is_served && !case.has_quorum(*at, started) {
            return Err(format!("{name} serves a history without a quorum"));
        }
        if serving.contains(at) && current.is_none() {
            return Err(format!("{name} does not serve"));
        }
        Ok(())
    });
    join_all(checks).await.into_iter().collect()
}

/// Checks that a stopped member's store has only `values`, or the first of them.
async fn check_directory(disk: SimDisk, data: Data, values: &[String]) -> Checked {
    let stored = match restored_state(disk).await {
        Err(_) if data == Data::Nothing => return Ok(()),
        stored => stored?.history.into_values(),
    };
    let stored = Vec::from_iter(stored.map(|it| String::from_utf8_lossy(&it.value).into_owned()));
    match values.starts_with(&stored) {
        true => Ok(()),
        false => Err(format!(
            "the store has [{}], but its history has [{}]",
            stored.join(", "),
            values.join(", ")
        )),
    }
}

async fn write(session: &Session, value: &str) -> Checked {
    session.write(&format!("k/{value}"), value).await?;
    let (status, _) = session
        .http("PUT", &format!("/v2/keys/k/{value}?value={value}"))
        .await?;
    expect("the status of a v2 write", status, 201)
}

/// Returns all values, or `None` if the member does not serve them.
async fn read(session: &Session, serializable: bool) -> Option<Vec<String>> {
    timeout(READ_TIMEOUT, session.read_all(serializable))
        .await
        .ok()?
        .ok()
}
