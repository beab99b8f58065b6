//! Fuzzes the files of a data directory. A member that starts on damaged files must either report an error or recover
//! everything that it acknowledged.

use super::super::member::Member;
use super::super::opening::open;
use super::super::{MemberError, Node};
use crate::config::{Age, Config, Member as ConfigMember, TOKEN_LIMITS};
use crate::observer::Unobserved;
use crate::platform::{Clock, Disk};
use crate::state::{
    Authenticate, Caller, Command, Op, PasswordHash, Permission, PermissionKind, Put, RawRange,
    State, TokenKind, UserAdd, Values as _,
};
use crate::storage::{Durability, StorageError};
use crate::wire::entry;
use bytes::Bytes;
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
const MUTATIONS: u64 = 2_500;
/// Time after which a start counts as hung.
const PATIENCE: Duration = Duration::from_secs(30);
const STORE: &str = "member.redb";
const COMMITS: &str = "member.commits";
const JOURNAL: &str = "member.journal";
const BLOBS: &str = "member.blobs";
const SECTOR: usize = 512;
const PAGE: usize = 4096;

/// SplitMix64 random number generator. A copy of the one in `platform/seeded.rs`, which exists only in simulation
/// builds.
struct Chance(u64);

impl Chance {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    fn below(&mut self, limit: usize) -> usize {
        usize::try_from(self.next() % limit.max(1) as u64).unwrap()
    }

    fn bytes(&mut self, count: usize) -> Vec<u8> {
        (0..count).map(|_| self.next().to_le_bytes()[0]).collect()
    }
}

/// Contents of the files in a data directory, by file name.
type Files = BTreeMap<&'static str, Vec<u8>>;

/// All data that a member recovers from a data directory.
#[derive(Debug, PartialEq)]
struct Content {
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
    Config::of_test(1, vec![member])
}

/// Creates a temporary directory, in memory if possible, to spare the disk.
fn directory() -> TempDir {
    TempDir::new_in("/dev/shm")
        .or_else(|_| TempDir::new())
        .unwrap()
}

fn disk(directory: &Path) -> Disk {
    Disk::file(directory.join(STORE))
}

fn read(directory: &Path) -> Files {
    let file = |name| (name, std::fs::read(directory.join(name)).unwrap());
    [STORE, COMMITS, JOURNAL, BLOBS].map(file).into()
}

fn write(directory: &Path, files: &Files) {
    for (name, bytes) in files {
        std::fs::write(directory.join(name), bytes).unwrap();
    }
}

/// Starts a member on `directory`, applies `ops` and stops it. Returns the files as they were before the stop, as a
/// kill would leave them.
async fn run(directory: &Path, ops: Vec<Op>) -> Files {
    let (stop, stopped) = watch::channel(false);
    let (config, disk) = (config(), disk(directory));
    let observer = Arc::new(Unobserved);
    let member = Member::start(config, disk, Clock::system(), observer, None, stopped);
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
    let outcome = node.propose(command, Instant::now() + PATIENCE).await;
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

/// Returns puts and, if `auth` is set, operations that create users, roles and tokens. Auth is enabled late because the
/// test proposes anonymously.
fn ops(auth: bool) -> Vec<Op> {
    let mut ops: Vec<Op> = (0..40)
        .map(|at| put(format!("foo/{}", at % 15), at * 50))
        .collect();
    if !auth {
        return ops;
    }
    let range = RawRange {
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
            // The auth revision at which alice was created, after root, its role and its grant.
            epoch: 5,
            kind: TokenKind::Simple,
            prefix_hash: [at; 32],
            limits: TOKEN_LIMITS,
        })
    }));
    ops
}

/// Opens `directory` as a starting member does, applies the whole log, and returns the recovered data.
async fn start(directory: &Path) -> Result<Content, MemberError> {
    let (storage, loaded, commits) =
        open(&config(), Age::default(), false, true, &disk(directory)).await?;
    let (first, end) = (loaded.first_index, loaded.last_index + 1);
    let entries = storage.entries(first, end, u64::MAX)?;
    let mut state = State::restore(loaded.image);
    for entry in &entries {
        if entry.index > state.meta().applied_index {
            let command = (!entry.data.is_empty()).then(|| entry::decode(&entry.data).unwrap());
            let applied = state.apply(entry.index, entry.term, command, &storage.reader()?)?;
            storage.wrote(&applied.writes);
        }
    }
    storage.applied(Some(state.meta()), &loaded.hard_state)?;
    let number = storage.begin(Durability::Synced)?.commit()?;
    commits.note(number).map_err(MemberError::Disk)?;
    let reader = storage.reader()?;
    let image = state.image();
    let history = image.history.keys();
    let values = history.map(|at| reader.value(*at));
    Ok(Content {
        values: values.collect::<Result<_, _>>()?,
        hard_state: loaded.hard_state,
        entries,
        state,
    })
}

fn block_on<T>(story: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().build().unwrap();
    let told = runtime.block_on(story);
    // Do not wait for the thread that writes the commit counter, which sleeps after each update.
    runtime.shutdown_background();
    told
}

/// A data directory at three points of a short run.
struct Life {
    /// After the first half of the run and a clean shutdown.
    older: Files,
    /// At the end of the run, as a kill would leave it.
    killed: Files,
    /// At the end of the run, after a clean shutdown.
    stopped: Files,
}

fn live() -> Life {
    let place = directory();
    let path = place.path();
    let killed = block_on(async {
        run(path, ops(false)).await;
        let older = read(path);
        let killed = run(path, ops(true)).await;
        (older, killed)
    });
    let (older, killed) = killed;
    Life {
        older,
        killed,
        stopped: read(path),
    }
}

const KINDS: [&str; 12] = [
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

/// Applies one random kind of damage to one of `files`. Returns the kind's index and a description.
fn damage(files: &mut Files, older: &Files, chance: &mut Chance) -> (usize, String) {
    let name = match chance.below(10) {
        0 => COMMITS,
        1 | 2 => JOURNAL,
        3 | 4 => BLOBS,
        _ => STORE,
    };
    let kind = chance.below(KINDS.len());
    let bytes = files.get_mut(name).unwrap();
    let at = place(bytes, chance);
    let sector = at / SECTOR * SECTOR;
    let page = at / PAGE * PAGE;
    match kind {
        0 => bytes[at] ^= 1 << chance.below(8),
        1 => {
            let end = (at + 1 + chance.below(300)).min(bytes.len());
            let noise = chance.bytes(end - at);
            bytes[at..end].copy_from_slice(&noise);
        }
        2 => bytes[at % SECTOR] = chance.bytes(1)[0],
        3 => bytes[sector..sector + SECTOR].fill(0),
        4 => bytes[page..page + PAGE].fill(0),
        5 => swap(bytes, sector, chance, SECTOR),
        6 => swap(bytes, page, chance, PAGE),
        7 => {
            let old = older[name].get(page..page + PAGE);
            bytes[page..page + PAGE].copy_from_slice(old.unwrap_or(&[0; PAGE]));
        }
        8 => bytes.truncate(if chance.below(2) == 0 { at } else { page }),
        9 => {
            let more = 1 + chance.below(2 * PAGE);
            let zero = chance.below(2) == 0;
            let noise = chance.bytes(more);
            bytes.extend(noise.into_iter().map(|byte| if zero { 0 } else { byte }));
        }
        10 => bytes.clone_from(&older[name]),
        _ => {
            files.remove(name);
        }
    }
    (kind, format!("{} at {at} of {name}", KINDS[kind]))
}

/// Returns a random offset in the file, preferring pages that are not all zeros.
fn place(bytes: &[u8], chance: &mut Chance) -> usize {
    for _ in 0..20 {
        let at = chance.below(bytes.len());
        let page = at / PAGE * PAGE;
        if bytes[page..page + PAGE].iter().any(|byte| *byte != 0) {
            return at;
        }
    }
    chance.below(bytes.len())
}

fn swap(bytes: &mut [u8], one: usize, chance: &mut Chance, size: usize) {
    let other = place(bytes, chance) / size * size;
    for at in 0..size {
        bytes.swap(one + at, other + at);
    }
}

#[derive(Default)]
struct Tally {
    refused: u64,
    served: u64,
}

/// Runs all mutations, sending a description of each one before it starts.
fn fuzz(told: &mpsc::Sender<String>) -> [Tally; KINDS.len()] {
    let life = live();
    let moments = [&life.killed, &life.stopped].map(|files| {
        let place = directory();
        write(place.path(), files);
        let content = block_on(start(place.path())).unwrap();
        assert_eq!(content.state.image().tokens.len(), 5);
        (files, content)
    });
    let mut chance = Chance(SEED);
    let mut tallies: [Tally; KINDS.len()] = Default::default();
    for number in 0..MUTATIONS {
        let (sound, expected) = &moments[chance.below(2)];
        let mut files = (*sound).clone();
        let (kind, what) = damage(&mut files, &life.older, &mut chance);
        let what = format!("mutation {number} of seed {SEED}: {what}");
        told.send(what.clone()).unwrap();
        let place = directory();
        write(place.path(), &files);
        let started = catch_unwind(AssertUnwindSafe(|| block_on(start(place.path()))));
        match started.unwrap_or_else(|_| panic!("{what}: a panic")) {
            Ok(content) => {
                assert!(content == *expected, "{what}: wrong content");
                tallies[kind].served += 1;
            }
            Err(error) => {
                let text = error.to_string();
                // Only an error from opening must name the directory. Values are read on demand, after the member has
                // logged its paths at startup.
                let is_refused = matches!(error, MemberError::Open { .. });
                let named = text.contains(&place.path().display().to_string());
                assert!(named || !is_refused, "{what}: {text}");
                assert!(
                    files != **sound,
                    "{what}: nothing changed, and refused: {text}"
                );
                tallies[kind].refused += 1;
            }
        }
    }
    tallies
}

#[test]
fn a_start_on_damaged_files_is_refused_or_finds_everything() {
    eprintln!("seed {SEED}, {MUTATIONS} mutations");
    let (told, news) = mpsc::channel();
    let fuzzer = std::thread::spawn(move || fuzz(&told));
    let mut last = "the sound life".to_owned();
    loop {
        match news.recv_timeout(PATIENCE) {
            Ok(what) => last = what,
            Err(mpsc::RecvTimeoutError::Disconnected) => break,
            Err(mpsc::RecvTimeoutError::Timeout) => panic!("{last}: hangs"),
        }
    }
    let tallies = fuzzer.join().unwrap_or_else(|_| panic!("{last}: failed"));
    for (kind, Tally { refused, served }) in KINDS.iter().zip(&tallies) {
        eprintln!("{kind}: {refused} refused, {served} without harm");
        assert!(refused + served > 0, "{kind} was never tried");
    }
    let refused: u64 = tallies.iter().map(|tally| tally.refused).sum();
    assert!(refused > MUTATIONS / 4, "damage must be noticed: {refused}");
}

fn refusal(files: &Files) -> StorageError {
    let place: PathBuf = directory().keep();
    write(&place, files);
    let refused = block_on(start(&place));
    std::fs::remove_dir_all(&place).unwrap();
    match refused {
        Err(MemberError::Open { cause, .. }) => cause,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_store_that_has_gone_back_in_time_is_refused() {
    let life = live();
    let older = life.older[STORE].clone();
    for now in [&life.killed, &life.stopped] {
        let mut files = now.clone();
        files.insert(STORE, older.clone());
        let refused = refusal(&files);
        let is_told = matches!(refused, StorageError::OtherJournal { .. });
        assert!(is_told, "{refused}");
        // Even if the journal and the blobs are rolled back too, the commit counter detects it.
        for beside in [JOURNAL, BLOBS] {
            files.insert(beside, life.older[beside].clone());
        }
        let refused = refusal(&files);
        assert!(
            matches!(refused, StorageError::LostCommits { found, noted, missing }
                if missing == noted - found && missing > 0),
            "{refused}"
        );
    }
}

#[test]
fn a_store_or_a_counter_without_the_other_is_refused() {
    let life = live();
    let mut without = life.stopped.clone();
    without.remove(STORE);
    assert!(matches!(refusal(&without), StorageError::LostStore { .. }));
    without.remove(COMMITS);
    let text = refusal(&without).to_string();
    assert!(text.contains("there is a journal, but the store"), "{text}");
    let mut without = life.stopped.clone();
    without.remove(COMMITS);
    let missing = StorageError::Uncounted { what: "missing" };
    assert_eq!(refusal(&without).to_string(), missing.to_string());
    let mut blank = life.stopped.clone();
    blank.insert(COMMITS, vec![0; 8192]);
    let damaged = StorageError::Uncounted { what: "damaged" };
    assert_eq!(refusal(&blank).to_string(), damaged.to_string());
    let mut foreign = life.stopped;
    foreign.insert(COMMITS, live().stopped[COMMITS].clone());
    assert!(matches!(
        refusal(&foreign),
        StorageError::ForeignCounter { .. }
    ));
}
