//! Fuzzes the files of a data directory. A member that starts on damaged files must either report an error or recover
//! everything that it acknowledged. `GATEHOUSE_FILE_MUTATIONS` changes the number of damaged directories.

use super::super::member::RunningMember;
use super::super::open_store::open;
use super::super::{MemberError, Node};
use crate::config::{Config, Member as ConfigMember, RollingUpgradeConfig, TOKEN_LIMITS};
use crate::observer::NoopObserver;
use crate::platform::{Clock, Disk};
use crate::state::{
    Authenticate, Caller, Command, KeyAndRangeEnd, KvValueSource as _, Op, PasswordHash,
    Permission, PermissionKind, Put, State, TokenKind, UserAdd,
};
use crate::storage::{CommitDurability, StorageError};
use crate::wire::entry;
use bytes::Bytes;
use fastrand::Rng;
use raft::eraftpb::{Entry, HardState};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::Duration;
use tempfile::TempDir;
use tokio::sync::watch;
use tokio::time::Instant;

const SEED: u64 = 20_240;
const DEFAULT_MUTATIONS: u64 = 2_500;
/// Time after which a member's startup counts as hung.
const TIMEOUT: Duration = Duration::from_secs(30);
const STORE: &str = "member.redb";
const COMMITS: &str = "member.commits";
const JOURNAL: &str = "member.journal";
const BLOBS: &str = "member.blobs";
const SECTOR: usize = 512;
const PAGE: usize = 4096;

fn noise(rng: &mut Rng, count: usize) -> Vec<u8> {
    (0..count).map(|_| rng.u8(..)).collect()
}

/// Contents of the files in a data directory, by file name.
type DataFiles = BTreeMap<&'static str, Vec<u8>>;

/// All data that a member recovers from a data directory.
#[derive(Debug, PartialEq)]
struct RecoveredMemberData {
    state: State,
    values: Vec<Bytes>,
    hard_state: HardState,
    entries: Vec<Entry>,
}

fn config() -> Config {
    let member = ConfigMember {
        id: 1,
        name: "m1".to_owned(),
        peer_address: "127.0.0.1:1".to_owned(),
    };
    Config::for_test(1, vec![member])
}

/// Creates a temporary directory, on a RAM-backed file system if possible, to avoid disk writes.
fn directory() -> TempDir {
    TempDir::new_in("/dev/shm")
        .or_else(|_| TempDir::new())
        .unwrap()
}

fn disk(directory: &Path) -> Disk {
    Disk::file(directory.join(STORE))
}

fn read(directory: &Path) -> DataFiles {
    let file = |name| (name, std::fs::read(directory.join(name)).unwrap());
    [STORE, COMMITS, JOURNAL, BLOBS].map(file).into()
}

fn write(directory: &Path, files: &DataFiles) {
    for (name, bytes) in files {
        std::fs::write(directory.join(name), bytes).unwrap();
    }
}

/// Starts a member on `directory`, applies `ops` and stops the member. Returns the contents of the member's files as
/// they were just before the stop. These are the contents that would remain if the process were killed.
async fn run(directory: &Path, ops: Vec<Op>) -> DataFiles {
    let (stop, stopped) = watch::channel(false);
    let (config, disk) = (config(), disk(directory));
    let observer = Arc::new(NoopObserver);
    let member = RunningMember::start(config, disk, Clock::system(), observer, None, stopped);
    let member = member.await.unwrap();
    for op in ops {
        propose(&member.node, op).await;
    }
    // The commit counter is written with a pause between updates, so wait for its last update.
    tokio::time::sleep(Duration::from_millis(300)).await;
    let killed = read(directory);
    stop.send_replace(true);
    member.task.await.unwrap().unwrap();
    killed
}

async fn propose(node: &Node, op: Op) {
    let command = Command {
        request_id: node.next_request_id(),
        caller: Caller::ANONYMOUS,
        op,
    };
    let outcome = node.propose(command, Instant::now() + TIMEOUT).await;
    let result = outcome.unwrap().result;
    assert!(result.is_ok(), "{result:?}");
}

fn put(key: String, value: usize) -> Op {
    Op::Put(Put {
        key: key.into(),
        value: vec![b'v'; value].into(),
        ..Put::default()
    })
}

/// Returns the operations that a test run proposes. They always include puts. If `auth` is set, they also create users,
/// roles and tokens. The test proposes as an anonymous caller, so it must create the users and roles before it enables
/// auth.
fn ops(auth: bool) -> Vec<Op> {
    let mut ops: Vec<Op> = (0..40)
        .map(|at| put(format!("foo/{}", at % 15), at * 50))
        .collect();
    if !auth {
        return ops;
    }
    let range = KeyAndRangeEnd {
        key: Bytes::from_static(b"foo/"),
        range_end: Bytes::from_static(b"foo0"),
    };
    for name in ["root", "alice", "bob"] {
        ops.push(Op::UserAdd(UserAdd {
            name: name.into(),
            password: PasswordHash(Bytes::from_static(b"$2b$04$hash")),
            no_password: false,
        }));
        ops.push(Op::RoleAdd(name.into()));
        ops.push(Op::UserGrantRole(name.into(), name.into()));
    }
    ops.push(Op::RoleGrantPermission(
        "alice".into(),
        Some(Permission {
            kind: PermissionKind::ReadWrite,
            range,
        }),
    ));
    ops.push(Op::AuthEnable);
    ops.extend((0..5).map(|at| {
        Op::Authenticate(Authenticate {
            user: "alice".into(),
            // The auth revision that resulted from creating alice. Three auth changes came before: creating the user
            // `root`, creating the role `root`, and granting that role.
            epoch: 5,
            kind: TokenKind::Simple,
            prefix_hash: [at; 32],
            limits: TOKEN_LIMITS,
        })
    }));
    ops
}

/// Opens `directory` as a starting member does, applies the whole log, and returns the recovered data.
async fn start(directory: &Path) -> Result<RecoveredMemberData, MemberError> {
    let (storage, loaded, commits) = open(
        &config(),
        RollingUpgradeConfig::default(),
        false,
        true,
        &disk(directory),
    )
    .await?;
    let (first, end) = (loaded.first_index, loaded.last_index + 1);
    let entries = storage.entries(first, end, u64::MAX)?;
    let mut state = State::restore(loaded.image);
    for entry in &entries {
        if entry.index > state.meta().applied_index {
            let command = (!entry.data.is_empty()).then(|| entry::decode(&entry.data).unwrap());
            let applied = state.apply(entry.index, entry.term, command, &storage.reader()?)?;
            storage.buffer_writes(&applied.writes);
        }
    }
    storage.buffer_applied_state(state.meta(), &loaded.hard_state)?;
    let number = storage.begin(CommitDurability::Synced)?.commit()?;
    commits.record(number).map_err(MemberError::Disk)?;
    let reader = storage.reader()?;
    let image = state.image();
    let history = image.history.keys();
    let values = history.map(|at| reader.value(*at));
    Ok(RecoveredMemberData {
        values: values.collect::<Result<_, _>>()?,
        hard_state: loaded.hard_state,
        entries,
        state,
    })
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().build().unwrap();
    let output = runtime.block_on(future);
    // Do not wait for the thread that writes the commit counter, which sleeps after each update.
    runtime.shutdown_background();
    output
}

/// Three copies of the files in a data directory, taken at different points of a short test run.
struct DataDirectoryCopies {
    /// The files as they were halfway through the test run, after a clean shutdown of the member.
    older: DataFiles,
    /// The files at the end of the run, as killing the process would leave them.
    killed: DataFiles,
    /// The files at the end of the run, after a clean shutdown.
    stopped: DataFiles,
}

fn record_data_dir_states() -> DataDirectoryCopies {
    let dir = directory();
    let path = dir.path();
    let killed = block_on(async {
        run(path, ops(false)).await;
        let older = read(path);
        let killed = run(path, ops(true)).await;
        (older, killed)
    });
    let (older, killed) = killed;
    DataDirectoryCopies {
        older,
        killed,
        stopped: read(path),
    }
}

const DAMAGE_KINDS: [&str; 12] = [
    "a changed byte",
    "changed bytes",
    "a changed byte in the head",
    "a zeroed sector",
    "a zeroed page",
    "swapped sectors",
    "swapped pages",
    "an older page",
    "a truncation",
    "an extension",
    "an older file",
    "a deleted file",
];

/// Damages one of `files` in a randomly chosen way. Returns two values: the index of the chosen kind of damage in
/// `DAMAGE_KINDS`, and a description of the damage.
fn damage(files: &mut DataFiles, older: &DataFiles, rng: &mut Rng) -> (usize, String) {
    let name = match rng.usize(..10) {
        0 => COMMITS,
        1 | 2 => JOURNAL,
        3 | 4 => BLOBS,
        _ => STORE,
    };
    let kind = rng.usize(..DAMAGE_KINDS.len());
    let bytes = files.get_mut(name).unwrap();
    let at = random_offset(bytes, rng);
    let sector = at / SECTOR * SECTOR;
    let page = at / PAGE * PAGE;
    match kind {
        0 => bytes[at] ^= 1 << rng.usize(..8),
        1 => {
            let end = (at + 1 + rng.usize(..300)).min(bytes.len());
            let noise = noise(rng, end - at);
            bytes[at..end].copy_from_slice(&noise);
        }
        2 => bytes[at % SECTOR] = rng.u8(..),
        3 => bytes[sector..sector + SECTOR].fill(0),
        4 => bytes[page..page + PAGE].fill(0),
        5 => swap(bytes, sector, rng, SECTOR),
        6 => swap(bytes, page, rng, PAGE),
        7 => {
            let old = older[name].get(page..page + PAGE);
            bytes[page..page + PAGE].copy_from_slice(old.unwrap_or(&[0; PAGE]));
        }
        8 => bytes.truncate(if rng.usize(..2) == 0 { at } else { page }),
        9 => {
            let more = 1 + rng.usize(..2 * PAGE);
            let zero = rng.usize(..2) == 0;
            let noise = noise(rng, more);
            bytes.extend(noise.into_iter().map(|byte| if zero { 0 } else { byte }));
        }
        10 => bytes.clone_from(&older[name]),
        _ => {
            files.remove(name);
        }
    }
    (kind, format!("{} at {at} of {name}", DAMAGE_KINDS[kind]))
}

/// Returns a random offset in the file, preferring pages that are not all zeros.
fn random_offset(bytes: &[u8], rng: &mut Rng) -> usize {
    for _ in 0..20 {
        let at = rng.usize(..bytes.len().max(1));
        let page = at / PAGE * PAGE;
        if bytes[page..page + PAGE].iter().any(|byte| *byte != 0) {
            return at;
        }
    }
    rng.usize(..bytes.len().max(1))
}

fn swap(bytes: &mut [u8], one: usize, rng: &mut Rng, size: usize) {
    let other = random_offset(bytes, rng) / size * size;
    for at in 0..size {
        bytes.swap(one + at, other + at);
    }
}

#[derive(Default)]
struct DamagedFileOutcomeCounts {
    refused: u64,
    served: u64,
}

/// Repeatedly damages a data directory and then tries to open it. Before each attempt, sends a description of the
/// damage to `progress`. For each kind of damage, returns how often the directory was rejected and how often its data
/// was recovered.
fn fuzz(
    mutations: u64,
    progress: &mpsc::Sender<String>,
) -> [DamagedFileOutcomeCounts; DAMAGE_KINDS.len()] {
    let states = record_data_dir_states();
    let baselines = [&states.killed, &states.stopped].map(|files| {
        let dir = directory();
        write(dir.path(), files);
        let content = block_on(start(dir.path())).unwrap();
        assert_eq!(content.state.image().tokens.len(), 5);
        (files, content)
    });
    let mut rng = Rng::with_seed(SEED);
    let mut tallies: [DamagedFileOutcomeCounts; DAMAGE_KINDS.len()] = Default::default();
    for number in 0..mutations {
        let (intact, expected) = &baselines[rng.usize(..2)];
        let mut files = (*intact).clone();
        let (kind, description) = damage(&mut files, &states.older, &mut rng);
        let description = format!("mutation {number} of seed {SEED}: {description}");
        progress.send(description.clone()).unwrap();
        let dir = directory();
        write(dir.path(), &files);
        let started = catch_unwind(AssertUnwindSafe(|| block_on(start(dir.path()))));
        match started.unwrap_or_else(|_| panic!("{description}: a panic")) {
            Ok(content) => {
                assert!(content == *expected, "{description}: wrong content");
                tallies[kind].served += 1;
            }
            Err(error) => {
                let text = error.to_string();
                // Only an error from opening the store must name the data directory. An error from reading a value need
                // not, because it happens later, after the member has logged its paths.
                let is_refused = matches!(error, MemberError::Open { .. });
                let named = text.contains(&dir.path().display().to_string());
                assert!(named || !is_refused, "{description}: {text}");
                assert!(
                    files != **intact,
                    "{description}: unchanged files were rejected: {text}"
                );
                tallies[kind].refused += 1;
            }
        }
    }
    tallies
}

#[test]
fn startup_on_damaged_files_either_fails_or_recovers_all_data() {
    let mutations = std::env::var("GATEHOUSE_FILE_MUTATIONS").map_or(DEFAULT_MUTATIONS, |text| {
        text.parse().expect("GATEHOUSE_FILE_MUTATIONS is a number")
    });
    eprintln!("seed {SEED}, {mutations} mutations");
    let (progress, progress_receiver) = mpsc::channel();
    let fuzzer = std::thread::spawn(move || fuzz(mutations, &progress));
    let mut last = "the run on undamaged files".to_owned();
    loop {
        match progress_receiver.recv_timeout(TIMEOUT) {
            Ok(description) => last = description,
            Err(mpsc::RecvTimeoutError::Disconnected) => break,
            Err(mpsc::RecvTimeoutError::Timeout) => panic!("{last}: hangs"),
        }
    }
    let tallies = fuzzer.join().unwrap_or_else(|_| panic!("{last}: failed"));
    for (kind, DamagedFileOutcomeCounts { refused, served }) in DAMAGE_KINDS.iter().zip(&tallies) {
        eprintln!("{kind}: {refused} rejected, {served} recovered");
        assert!(refused + served > 0, "{kind} was never tried");
    }
    let refused: u64 = tallies.iter().map(|tally| tally.refused).sum();
    assert!(
        refused > mutations / 4,
        "too few mutations were detected: {refused}"
    );
}

fn open_error(files: &DataFiles) -> StorageError {
    let dir: PathBuf = directory().keep();
    write(&dir, files);
    let refused = block_on(start(&dir));
    std::fs::remove_dir_all(&dir).unwrap();
    match refused {
        Err(MemberError::Open { cause, .. }) => cause,
        other => panic!("{other:?}"),
    }
}

#[test]
fn store_file_replaced_by_an_older_copy_is_rejected() {
    let states = record_data_dir_states();
    let older = states.older[STORE].clone();
    for now in [&states.killed, &states.stopped] {
        let mut files = now.clone();
        files.insert(STORE, older.clone());
        let refused = open_error(&files);
        let is_other_journal = matches!(refused, StorageError::OtherJournal { .. });
        assert!(is_other_journal, "{refused}");
        // Even if the journal and the blobs are rolled back too, the commit counter detects it.
        for name in [JOURNAL, BLOBS] {
            files.insert(name, states.older[name].clone());
        }
        let refused = open_error(&files);
        assert!(
            matches!(refused, StorageError::LostCommits { found, noted, missing }
                if missing == noted - found && missing > 0),
            "{refused}"
        );
    }
}

#[test]
fn startup_fails_when_a_data_file_is_missing_or_invalid() {
    let states = record_data_dir_states();
    let mut without = states.stopped.clone();
    without.remove(STORE);
    assert!(matches!(
        open_error(&without),
        StorageError::LostStore { .. }
    ));
    without.remove(COMMITS);
    let text = open_error(&without).to_string();
    assert!(
        text.contains("a journal exists but its store is missing"),
        "{text}"
    );
    let mut without = states.stopped.clone();
    without.remove(COMMITS);
    let missing = StorageError::Uncounted { what: "missing" };
    assert_eq!(open_error(&without).to_string(), missing.to_string());
    let mut blank = states.stopped.clone();
    blank.insert(COMMITS, vec![0; 8192]);
    let damaged = StorageError::Uncounted { what: "damaged" };
    assert_eq!(open_error(&blank).to_string(), damaged.to_string());
    let mut foreign = states.stopped;
    foreign.insert(COMMITS, record_data_dir_states().stopped[COMMITS].clone());
    assert!(matches!(
        open_error(&foreign),
        StorageError::ForeignCounter { .. }
    ));
}
