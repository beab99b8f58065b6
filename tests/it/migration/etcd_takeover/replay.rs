//! Tests that Gatehouse gets the same data and members out of a generated data directory as etcd does at a restart.

use super::directory::{DirectoryPlan, GeneratedDirectory, UNCOMMITTED_KEY};
use super::dump::ServerDataDump;
use super::node::{copy_directory, start_gatehouse};
use crate::etcd::{EtcdVersion, wait_until_serving};
use crate::harness::{eventually, run_to_exit};
use crate::rng::Rng;
use crate::storage::backup::restore_command;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::{env, fs, panic, thread};

/// Number of directories that are tested at the same time. Each spends most of its time waiting for etcd.
const THREADS: usize = 4;

/// The ways to name etcd's data to `gatehouse restore`, as paths in the data directory. `copy` is a copy of the
/// database.
const SOURCES: [&str; 4] = ["", "member", "member/snap/db", "member/snap/copy"];

#[test]
fn generated_etcd_directory_gives_the_same_data_and_members_as_a_restart_of_etcd() {
    let Some(version) = EtcdVersion::installed() else {
        return;
    };
    let number = |name, default| env::var(name).map_or(default, |text| text.parse().unwrap());
    let first: u64 = number("GATEHOUSE_ETCD_SEED", 0);
    let seeds = Mutex::new(first..first + number("GATEHOUSE_ETCD_KILLS", 4));
    let next_seed = || seeds.lock().unwrap().next();
    let (failed, answers) = (Mutex::new(BTreeSet::new()), Mutex::new(BTreeMap::new()));
    let test_seeds = || {
        while let Some(seed) = next_seed() {
            let Ok(counts) = panic::catch_unwind(|| test_seed(seed, version)) else {
                eprintln!(
                    "seed {seed} failed; repeat it with GATEHOUSE_ETCD_SEED={seed} GATEHOUSE_ETCD_KILLS=1"
                );
                failed.lock().unwrap().insert(seed);
                continue;
            };
            for (answer, count) in counts {
                *answers.lock().unwrap().entry(answer).or_insert(0) += count;
            }
        }
    };
    thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(test_seeds);
        }
    });
    eprintln!("etcd's answers: {:#?}", answers.lock().unwrap());
    let failed = failed.into_inner().unwrap();
    assert!(
        failed.is_empty(),
        "{version:?} differs for the seeds {failed:?}"
    );
}

/// Tests one directory, and returns how often etcd gave each answer while it was generated.
fn test_seed(seed: u64, version: EtcdVersion) -> BTreeMap<String, usize> {
    let mut rng = Rng::new(seed);
    let plan = DirectoryPlan::new(&mut rng, version);
    let source = rng.pick(&SOURCES);
    eprintln!("seed {seed}: {plan:?}, restored from `{source}`");
    let mut directory = GeneratedDirectory::generate(&mut rng, plan, version);
    let (mut restored, mut messages) = restore(&mut directory, source, false);
    let reports_second_voter = messages.contains("other members may have later writes");
    if reports_second_voter {
        let uncommitted = restored
            .lines
            .iter()
            .find(|line| line.contains(UNCOMMITTED_KEY));
        assert_eq!(uncommitted, None, "{messages}");
        // etcd commits the rest of the log as soon as the second voter runs.
        (restored, messages) = restore(&mut directory, source, true);
    }
    let converted = convert(&mut directory);

    directory.restart_etcd();
    let etcd = ServerDataDump::read(&directory.cluster.members[0].address(), true);
    restored.assert_same_as(&etcd);
    let kept = &etcd.lines | etcd.passwords.as_ref().unwrap();
    let lost = directory
        .acknowledged
        .iter()
        .find(|line| !kept.contains(*line));
    assert_eq!(lost, None);
    let alarms = messages.lines().filter_map(|line| {
        Some(
            line.strip_prefix("note: alarm ")?
                .split_once(" is not")?
                .0
                .to_owned(),
        )
    });
    let alarms = alarms.filter(|alarm| !alarm.starts_with("NONE"));
    assert_eq!(alarms.collect::<BTreeSet<_>>(), etcd.alarms);
    let final_ids = etcd.members.iter().map(|member| &member.id);
    let mut accepted = final_ids.chain(&directory.member_changes.ids);
    if directory.plan.etcd_flags.contains(&"--max-learners=2")
        && accepted.any(|id| messages.contains(&format!("learner {id:x} is not counted")))
    {
        eprintln!(
            "seed {seed}: the members are not compared, because they depend on --max-learners"
        );
        return directory.workload.answers;
    }
    assert_eq!(
        reports_second_voter,
        directory.plan.has_second_voter(),
        "{messages}"
    );
    match converted {
        Ok(converted) => {
            converted.assert_same_as(&etcd);
            assert_eq!((converted.ids, converted.members), (etcd.ids, etcd.members));
        }
        Err(listed) => assert_lists_members(&listed, &etcd),
    }
    directory.workload.answers
}

/// Runs `gatehouse restore` on `source` in the directory, and starts Gatehouse on the result. Returns its data and the
/// messages of the command.
fn restore(
    directory: &mut GeneratedDirectory,
    source: &str,
    apply_uncommitted: bool,
) -> (ServerDataDump, String) {
    let member = &mut directory.cluster.members[0];
    let original = member.data_dir.clone();
    let (is_copy, source) = (source.ends_with("copy"), original.join(source));
    let mut wal_dir = directory.wal_dir.clone();
    if is_copy {
        fs::copy(source.with_file_name("db"), &source).unwrap();
        wal_dir.get_or_insert(original.join("member/wal"));
    }
    member.data_dir = original.with_extension(format!("restored-{apply_uncommitted}"));
    let mut command = restore_command(member, &source);
    command.args(wal_dir.map(|path| format!("--wal-dir={}", path.display())));
    command.args((!apply_uncommitted).then_some("--apply-uncommitted=false"));
    // The restored revisions are compared with etcd's.
    command.arg("--bump-revision=0");
    let output = run_to_exit(command);
    assert!(output.status.success(), "{output:?}");
    if is_copy {
        fs::remove_file(source).unwrap();
    }
    start_gatehouse(member);
    // `restore` hashes the plain passwords of etcd 3.4 with the default cost, which makes logins slow. The conversion
    // at start uses the cost in the flags, so they are tried there.
    let tries_passwords = directory.workload.version >= EtcdVersion([3, 5, 0]);
    let dump = ServerDataDump::read(&member.address(), tries_passwords);
    member.kill();
    member.data_dir = original;
    (dump, String::from_utf8(output.stderr).unwrap())
}

/// Starts Gatehouse on a copy of the directory, and returns its data. If Gatehouse refuses because of other members,
/// returns their list from its message, in the form of `--initial-cluster`.
fn convert(directory: &mut GeneratedDirectory) -> Result<ServerDataDump, String> {
    let member = &mut directory.cluster.members[0];
    let original = member.data_dir.clone();
    member.data_dir = original.with_extension("converted");
    copy_directory(&original, &member.data_dir);
    let earlier = member.log().len();
    member.start();
    let listed = eventually("the conversion", || {
        let log = member.log().split_off(earlier);
        let listed = log
            .split_once("--initial-cluster ")
            .and_then(|(_, rest)| rest.split_once('`'));
        let listed = listed.map(|(listed, _)| listed.to_owned());
        (listed.is_some() || log.contains("converted etcd's data directory")).then_some(listed)
    });
    let outcome = match listed {
        Some(listed) => Err(listed),
        None => {
            wait_until_serving(member);
            Ok(ServerDataDump::read(&member.address(), true))
        }
    };
    member.kill();
    member.data_dir = original;
    outcome
}

/// Asserts that `listed`, a value of `--initial-cluster`, has the members of `etcd`, and that there are several.
fn assert_lists_members(listed: &str, etcd: &ServerDataDump) {
    let mut expected = BTreeSet::new();
    for member in &etcd.members {
        // A member whose name is not in the database yet is listed by its id.
        let id = format!("{:x}", member.id);
        let name = if listed.contains(&format!("{id}=")) {
            &id
        } else {
            &member.name
        };
        expected.extend(member.peer_ur_ls.iter().map(|url| format!("{name}={url}")));
    }
    assert_eq!(
        listed
            .split(',')
            .map(str::to_owned)
            .collect::<BTreeSet<_>>(),
        expected
    );
    assert!(etcd.members.len() > 1, "{listed}");
}
