//! The sequence of a data directory: a member starts with files from different times and stores, or with other flags.
//!
//! `docs/running.md`: "It refuses to start with a damaged or outdated store and says what is wrong with it." A member
//! that does start must never serve other data than that of the files' common source, or else the newest data.

use super::checked::{Checked, dump, expect, expect_errors};
use super::cluster::{FILES, SequenceCluster, SequenceMember};
use super::file_faults;
use super::random::random_text;
use super::store_edits::break_invariant;
use gatehouse::config::Version;
use gatehouse::platform::{SimDataFile, SimDisk};
use gatehouse_plans::rng::Rng;

/// Where a file comes from.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Source {
    Missing,
    OtherStore,
    Older,
    Newest,
}

/// A copy of a stopped member's directory, and the values in it.
struct DirectoryCopy {
    disk: SimDisk,
    values: Vec<String>,
}

pub(super) async fn run(cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
    cluster.add(1, 500).config.snapshot_count = rng.one_of(&[3, 10_000]);
    cluster.step("fill two stores");
    let (member, is_graceful) = (&mut cluster.members[0], rng.chance(0.5));
    let missing = copy(member, Vec::new());
    let other = add_values(member, &missing, is_graceful, rng).await?;
    member.machine.disk().wipe();
    let older = add_values(member, &missing, is_graceful, rng).await?;
    let newest = add_values(member, &older, is_graceful, rng).await?;
    let copies = [missing, other, older, newest];
    for _ in 0..8 {
        let wrong = rng.one_of(&[
            Source::Missing,
            Source::OtherStore,
            Source::Older,
            Source::Older,
        ]);
        let (one, several) = (rng.one_of(&FILES), rng.chance(0.5));
        let sources = FILES.map(|file| match file == one || several && rng.chance(0.4) {
            true => wrong,
            false => Source::Newest,
        });
        cluster.step(format_args!(
            "start with {}",
            dump(Vec::from_iter(FILES.iter().zip(sources)))
        ));
        start_with_files(&mut cluster.members[0], &copies, sources, is_graceful).await?;
    }
    for _ in 0..3 {
        restore(&cluster.members[0], &copies, [Source::Newest; 4]);
        start_with_flags(cluster, &copies[Source::Newest as usize].values, rng).await?;
    }
    // After a power cut, the store is not the only source of the state.
    for _ in 0..3 * usize::from(is_graceful) {
        restore(&cluster.members[0], &copies, [Source::Newest; 4]);
        let disk = cluster.members[0].copy_directory();
        let error = break_invariant(&disk, rng).await?;
        cluster.step("start with a store that contradicts itself");
        cluster.members[0].restore_directory([&disk; 4]);
        expect_errors(cluster.members[0].start().await, &[error])?;
        cluster.members[0].crash();
    }
    restore(&cluster.members[0], &copies, [Source::Newest; 4]);
    damage_while_running(cluster, &copies, rng.chance(0.5)).await?;
    let newest = &copies[Source::Newest as usize];
    file_faults::run(
        cluster,
        (&newest.disk, &newest.values[..]),
        is_graceful,
        rng,
    )
    .await
}

/// Replaces the large values of a running member, and reads them. `docs/running.md`: a member that finds a damaged value
/// stops.
async fn damage_while_running(
    cluster: &mut SequenceCluster,
    copies: &[DirectoryCopy],
    takes_backup: bool,
) -> Checked {
    cluster.step(format_args!(
        "damage member.blobs, and read it; for a backup: {takes_backup}"
    ));
    let member = &mut cluster.members[0];
    let session = member.start().await?;
    member.machine.disk().copy_file(
        SimDataFile::Blobs,
        &copies[Source::OtherStore as usize].disk,
    );
    let backup = match takes_backup {
        true => Some(session.read_backup().await),
        false => None,
    };
    if !matches!(backup, Some(Err(_))) {
        match session.read_all(false).await {
            Ok(values) => {
                return expect("the data", &values, &copies[Source::Newest as usize].values);
            }
            Err(_) if backup.is_some() => return Err("a backup of damaged values succeeds".into()),
            Err(_) => {}
        }
    }
    expect_errors(member.wait_for_exit().await, &["corrupt"]).map(drop)
}

fn copy(member: &SequenceMember, values: Vec<String>) -> DirectoryCopy {
    let disk = member.copy_directory();
    DirectoryCopy { disk, values }
}

fn restore(member: &SequenceMember, copies: &[DirectoryCopy], sources: [Source; 4]) {
    member.restore_directory(sources.map(|source| &copies[source as usize].disk));
}

/// Runs the member, whose directory equals `before`, for some writes. Returns a copy of the directory afterwards.
async fn add_values(
    member: &mut SequenceMember,
    before: &DirectoryCopy,
    is_graceful: bool,
    rng: &mut Rng,
) -> Checked<DirectoryCopy> {
    let (session, mut values) = (member.start().await?, before.values.clone());
    for _ in 0..rng.between(1, 12) {
        let value = random_text(rng, 2_000);
        session
            .write(&format!("{:03}", values.len()), &value)
            .await?;
        values.push(value);
    }
    member.end(is_graceful).await?;
    member.crash();
    Ok(copy(member, values))
}

async fn start_with_files(
    member: &mut SequenceMember,
    copies: &[DirectoryCopy],
    sources: [Source; 4],
    is_graceful: bool,
) -> Checked {
    use Source::{Missing, Newest, Older, OtherStore};
    restore(member, copies, sources);
    let [store, journal, counter, blobs] = sources;
    let had_problem = member.problem.lock().is_some();
    let started = member.start().await;
    let read = match &started {
        Ok(session) => session.read_all(false).await,
        Err(error) => Err(error.clone()),
    };
    member.crash();
    if store != blobs && !had_problem {
        // `docs/running.md`: large values "are verified when they are read", so the member may have started.
        let is_damaged_value = |it: &mut String| it.contains("checksum (member.blobs");
        member.problem.lock().take_if(is_damaged_value);
    }
    if started.is_err() {
        start_after_correction(member, &copies[Newest as usize], sources).await?;
    }
    let reason = match (store, journal, counter, blobs) {
        (Newest, Newest, Missing, Newest) => "member.commits, is missing",
        (Newest, Newest, OtherStore, Newest) => "member.commits, belongs to store",
        (Newest, Missing, Newest, Newest) => "member.journal, is missing or empty",
        (Newest, OtherStore, Newest, Newest) if is_graceful => {
            "member.journal, belongs to a different store"
        }
        (Newest, Older, Newest, Newest) if is_graceful => "member.journal, is older than",
        (Older, Newest, Older, Older | Newest) if is_graceful => "member.journal, is newer than",
        (Newest, Newest, Newest, Missing | Older | OtherStore) if started.is_err() => {
            return expect_errors(started, &["member.blobs", "file of large values"]).map(drop);
        }
        _ => "",
    };
    if !reason.is_empty() {
        return expect_errors(started, &[reason]).map(drop);
    }
    let belongs_together =
        store == journal && (store == counter || !is_graceful && counter == Newest);
    let expected = &copies[if belongs_together { store } else { Newest } as usize].values;
    match read {
        Err(error) if sources == [store; 4] || error.starts_with(&member.config.name) => Err(error),
        Err(_) => Ok(()),
        Ok(values) => expect("the number of values", values.len(), expected.len())
            .and(expect("the data", &values, expected)),
    }
}

/// Replaces only the wrong files after a refused start, which must not have spoiled the others.
async fn start_after_correction(
    member: &mut SequenceMember,
    newest: &DirectoryCopy,
    sources: [Source; 4],
) -> Checked {
    for (file, source) in FILES.into_iter().zip(sources) {
        if source != Source::Newest {
            member.machine.disk().copy_file(file, &newest.disk);
        }
    }
    let started = member.start().await;
    let session = started.map_err(|error| format!("with the right files again: {error}"))?;
    let values = session.read_all(false).await?;
    member.crash();
    expect("the data of the right files", &values, &newest.values)
}

/// Starts the member with some flags changed. `docs/running.md`: "The member recognises its data by its name or its peer
/// URL."
async fn start_with_flags(
    cluster: &mut SequenceCluster,
    values: &[String],
    rng: &mut Rng,
) -> Checked {
    let changes @ [cluster_id, member_id, name, url] = [(); 4].map(|()| rng.chance(0.6));
    let is_outdated = rng.chance(0.15);
    cluster.step(format_args!(
        "start with another cluster id, member id, name, URL: {}",
        dump(changes)
    ));
    let member = &mut cluster.members[0];
    let original = member.config.clone();
    let config = &mut member.config;
    config.cluster_id += u64::from(cluster_id);
    config.member_id += u64::from(member_id);
    config.name += if name { "-new" } else { "" };
    let own = &mut config.members[0];
    (own.id, own.name) = (config.member_id, config.name.clone());
    own.peer_address += if url { "1" } else { "" };
    member.extras.age.version = if is_outdated {
        Version::V0_4
    } else {
        Version::CURRENT
    };
    let errors: &[&str] = match changes {
        [true, _, true, true] => &["the store belongs to cluster"],
        [_, true, true, true] => &["the store belongs to member"],
        _ if is_outdated => &["upgrade the member"],
        _ => &[],
    };
    if let Some(session) = expect_errors(member.start().await, errors)? {
        expect("the data", &session.read_all(false).await?[..], values)?;
    }
    member.crash();
    (member.config, member.extras.age.version) = (original, Version::CURRENT);
    Ok(())
}
