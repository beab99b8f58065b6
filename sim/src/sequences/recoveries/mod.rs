//! The sequence of recoveries: a cluster is stopped, and its members come back with the data of each case of the [`table`].
//!
//! A client never sees an acknowledged write of its own history vanish. It sees no history that the cluster has left, unless
//! that history has a quorum. No member's data is replaced by that of another history.

mod table;

use super::checked::{Checked, dump, expect};
use super::client::{call, read_due, response};
use super::cluster::{SequenceCluster, SequenceMember};
use crate::support::backup_file::restored_state;
use crate::support::session::{Session, watch};
use futures_util::future::join_all;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::SimDisk;
use std::collections::BTreeMap;
use std::time::Duration;
use table::{Case, Data, Procedure};
use tokio::time::{sleep, timeout};

/// Number of consecutive seeds with which the sequence runs every case of its table once.
pub const RECOVERY_SEEDS: u64 = 24;

const HEARTBEAT_MS: u64 = 2_000;

/// Time within which a member answers a read if it serves.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// The disks and backups at the start of the recovery.
struct Material {
    /// The directories with the old data, and with it after the removal of n3.
    old: [SimDisk; 3],
    after_removal: [SimDisk; 3],
    restored_before: [SimDisk; 3],
    backup: Vec<u8>,
    other_backup: Vec<u8>,
    /// The highest revision that a client has seen.
    revision: i64,
}

/// The values that each history has acknowledged, in the order of their keys.
type Histories = BTreeMap<Data, Vec<String>>;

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
        cluster.add(3, HEARTBEAT_MS);
    }
    let session = start_all(cluster).await?;
    let backup_after = async |value| {
        write(&session, value).await?;
        session
            .backup()
            .await
            .map_err(|status| status.message().to_owned())
    };
    let (backup, other_backup) = (backup_after("a").await?, backup_after("b").await?);
    write(&session, "c").await?;
    let old = stop_all(cluster).await;

    let session = start_all(cluster).await?;
    // A member is removed only while its peers have been connected for a while.
    sleep(2 * cluster.members[0].config.election).await;
    session
        .remove_member(cluster.members[2].config.member_id)
        .await?;
    let mut after_removal = stop_all(cluster).await;
    // The member was lost, and never heard of its removal.
    after_removal[2] = old[2].clone();

    for member in &cluster.members {
        member.restore_directory([&member.restored_disk(&backup).await?; 4]);
    }
    let session = start_all(cluster).await?;
    write(&session, "d").await?;
    let revision = revision_of(&session).await?;
    let restored_before = stop_all(cluster).await;
    Ok(Material {
        old,
        after_removal,
        restored_before,
        backup,
        other_backup,
        revision,
    })
}

async fn start_all(cluster: &mut SequenceCluster) -> Checked<Session> {
    cluster.members.iter_mut().for_each(SequenceMember::spawn);
    for member in &mut cluster.members {
        member.wait_until_ready().await?;
    }
    Ok(cluster.members[0].connect())
}

/// Cuts the power once every member has the last write, and returns copies of the directories.
async fn stop_all(cluster: &mut SequenceCluster) -> [SimDisk; 3] {
    sleep(Duration::from_millis(2 * HEARTBEAT_MS)).await;
    cluster.members.iter_mut().for_each(SequenceMember::crash);
    [0, 1, 2].map(|at| cluster.members[at].copy_directory())
}

async fn run_case(cluster: &mut SequenceCluster, material: &Material, case: Case) -> Checked {
    cluster.step(dump(case));
    let mut histories = Histories::new();
    for (at, member) in cluster.members.iter_mut().enumerate() {
        let (disk, values) = match case.data[at] {
            Data::Nothing => (SimDisk::new(0), ""),
            Data::Old if case.procedure == Procedure::Removal => {
                (material.after_removal[at].clone(), "abc")
            }
            Data::Old | Data::Forced => (material.old[at].clone(), "abc"),
            Data::Restored => (member.restored_disk(&material.backup).await?, "a"),
            Data::OtherBackup => (member.restored_disk(&material.other_backup).await?, "ab"),
            Data::RestoredBefore => (material.restored_before[at].clone(), "ad"),
        };
        member.restore_directory([&disk; 4]);
        member.extras.force_new_cluster = case.data[at] == Data::Forced;
        histories.insert(case.data[at], values.chars().map(String::from).collect());
    }
    let early = Vec::from_iter((0..3).filter(|at| Some(*at) != case.late));
    let mut started = Vec::new();
    for (group, value) in [(early, "x"), (Vec::from_iter(case.late), "y")] {
        if !group.is_empty() {
            for at in &group {
                cluster.members[*at].spawn();
            }
            started.extend(group);
            check_clients(cluster, case, &started, &mut histories, value).await?;
        }
    }
    if matches!(case.data[0], Data::Restored | Data::Forced) && case.has_quorum(0, &started) {
        check_revisions(
            &cluster.members[0].connect(),
            material.revision,
            &histories[&case.data[0]],
        )
        .await?;
    }
    for (at, disk) in stop_all(cluster).await.into_iter().enumerate() {
        check_directory(disk, case.data[at], &histories[&case.data[at]])
            .await
            .map_err(|error| format!("n{}: {error}", at + 1))?;
    }
    Ok(())
}

/// Lets each history that can do so acknowledge `value`, and reads from every `started` member.
async fn check_clients(
    cluster: &mut SequenceCluster,
    case: Case,
    started: &[usize],
    histories: &mut Histories,
    value: &str,
) -> Checked {
    let must_serve = |at: usize| case.has_quorum(at, started) && case.must_serve(at);
    // Members that wrongly accept each other elect a leader within this time.
    sleep(cluster.members[0].config.election * 5 / 2).await;
    for at in started.iter().filter(|at| must_serve(**at)) {
        let session = cluster.members[*at].connect();
        if session.read_all(false).await.is_err() {
            // A vote may have been split.
            session
                .read_all(false)
                .await
                .map_err(|error| format!("n{} does not serve: {error}", at + 1))?;
        }
    }
    let mut winners = Vec::new();
    for at in started {
        let (data, session) = (case.data[*at], cluster.members[*at].connect());
        if !winners.contains(&data) && read(&session, false).await.is_some() {
            write(&session, value).await?;
            histories.entry(data).or_default().push(value.to_owned());
            winners.push(data);
        }
    }
    let members = &cluster.members;
    let checks = started.iter().map(async |at| {
        let (name, data, session) = (
            format!("n{}", at + 1),
            case.data[*at],
            members[*at].connect(),
        );
        let (current, local) = (read(&session, false).await, read(&session, true).await);
        if let Some(values) = &current {
            expect(&format!("the data of {name}"), values, &histories[&data])?;
        }
        if let Some(values) = local
            .as_ref()
            .filter(|it| !histories[&data].starts_with(it))
        {
            return Err(format!(
                "{name} serves [{}], which is not from its history",
                values.join(", ")
            ));
        }
        // The member that has forced a new cluster contacts nobody, so only its former peers learn of it.
        let is_left = winners
            .iter()
            .any(|it| *it != Data::Forced || data == Data::Old);
        match case.has_quorum(*at, started) {
            true if must_serve(*at) && current.is_none() => Err(format!("{name} does not serve")),
            false if current.is_some() || is_left && local.is_some() => {
                Err(format!("{name} serves a history without a quorum"))
            }
            _ => Ok(()),
        }
    });
    join_all(checks).await.into_iter().collect()
}

/// Checks that the recovered cluster at `session` uses no revision again, and tells the watches that have seen a lost one.
async fn check_revisions(session: &Session, seen: i64, values: &[String]) -> Checked {
    let revision = revision_of(session).await?;
    expect(
        "whether the revision is above all earlier ones",
        revision > seen + 2,
        true,
    )?;
    for (start, expected) in [
        (1, (values.len(), false)),
        (6, (0, true)),
        (seen + 1, (0, true)),
    ] {
        let request = session.request(futures_util::stream::iter([watch("k", start)]));
        let mut client = pb::watch_client::WatchClient::new(session.channel.clone());
        let (responses, _) = read_due(&mut response(client.watch(request)).await?).await;
        let events = responses.iter().map(|it| it.events.len()).sum();
        let is_compacted = responses.iter().any(|it| it.compact_revision > 0);
        expect(
            &format!("the events and the compaction of a watch from {start}"),
            (events, is_compacted),
            expected,
        )?;
    }
    Ok(())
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
    session.write(&format!("k/{value}"), value).await
}

/// Returns all values, or `None` if the member does not serve them.
async fn read(session: &Session, serializable: bool) -> Option<Vec<String>> {
    timeout(READ_TIMEOUT, session.read_all(serializable))
        .await
        .ok()?
        .ok()
}

async fn revision_of(session: &Session) -> Checked<i64> {
    let range = pb::RangeRequest {
        key: "k".into(),
        ..Default::default()
    };
    let header = call!(session, kv_client::KvClient, range, range)
        .await?
        .header;
    Ok(header.unwrap_or_default().revision)
}
