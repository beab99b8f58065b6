//! Tests of the store: data survives reopening, and a store that is corrupt or belongs to another member is rejected.
//! The file is long because it also holds the fixtures that its submodules share.

mod backup;
mod blobs;
mod defragment;
mod journal;
mod mismatched_files;
#[cfg(simulated)]
mod power_cuts;

use super::tables::FORMAT;
use super::tables::FORMAT_KEY;
use super::{CommitDurability, LoadedStore, Storage, StorageError, StoreOpenOrCreateOptions};
use crate::platform::Disk;
use crate::state::{
    Authenticate, Caller, Command, KeyAndRangeEnd, KvRecord, KvRevision, KvValueSource as _,
    MemberRecord, Op, PasswordHash, Permission, PermissionKind, PersistedStateRecords, Put, State,
    StoreWrite, TokenKind, TokenLimits, UserAdd, Version, v2,
};
use bytes::Bytes;
use raft::eraftpb::{Entry, HardState};
use redb::{ReadableDatabase as _, StorageBackend as _};
use std::io::{Seek as _, SeekFrom, Write as _};
use std::path::PathBuf;
use tempfile::TempDir;

const IDENTITY: StoreOpenOrCreateOptions<'_> = StoreOpenOrCreateOptions {
    version: Version::OLDEST,
    cluster_id: 7,
    member_id: 1,
    members: &[
        (1, MemberRecord::UNKNOWN),
        (2, MemberRecord::UNKNOWN),
        (3, MemberRecord::UNKNOWN),
    ],
    may_create: true,
    new_store_id: 99,
    counter: None,
};
const CACHE_BYTES: usize = 1 << 20;
const PAGE_BYTES: usize = 4096;

struct TempStore(TempDir);

impl TempStore {
    fn new() -> TempStore {
        TempStore(TempDir::new().unwrap())
    }

    fn file(&self) -> PathBuf {
        self.0.path().join("store")
    }

    fn open_as(
        &self,
        identity: StoreOpenOrCreateOptions<'_>,
    ) -> Result<(Storage, LoadedStore), StorageError> {
        let disk = Disk::file(self.file());
        let opened = Storage::open(
            disk.backend().unwrap(),
            disk.journal().unwrap(),
            disk.blobs().unwrap(),
            &identity,
            CACHE_BYTES,
        )?;
        disk.mark_initialised().unwrap();
        Ok(opened)
    }

    fn open(&self) -> (Storage, LoadedStore) {
        self.open_as(IDENTITY).unwrap()
    }
}

fn entries(indexes: std::ops::RangeInclusive<u64>, term: u64) -> Vec<Entry> {
    let entry = |index| Entry {
        index,
        term,
        data: vec![7; 100].into(),
        ..Entry::default()
    };
    indexes.map(entry).collect()
}

fn append(storage: &Storage, new: &[Entry], last_index: u64, commit: u64) {
    let transaction = storage.begin(CommitDurability::Synced).unwrap();
    let mut tables = transaction.tables();
    tables.append(new, last_index).unwrap();
    tables
        .put_hard_state(&HardState {
            commit,
            ..HardState::default()
        })
        .unwrap();
    drop(tables);
    transaction.commit().unwrap();
}

#[test]
fn new_store_is_empty_except_for_the_initial_cluster_members() {
    let dir = TempStore::new();
    for _ in 0..2 {
        let (_, loaded) = dir.open();
        assert_eq!(loaded.conf_state.voters, [1, 2, 3]);
        assert_eq!((loaded.first_index, loaded.last_index), (1, 0));
        let mut image = PersistedStateRecords {
            members: IDENTITY.members.iter().cloned().collect(),
            ..PersistedStateRecords::default()
        };
        image.meta.history.id = crate::state::HistoryId::Pending;
        assert_eq!(loaded.image, image);
    }
}

#[test]
fn store_of_another_cluster_is_rejected() {
    let dir = TempStore::new();
    dir.open();
    let rejected = dir.open_as(StoreOpenOrCreateOptions {
        cluster_id: 8,
        ..IDENTITY
    });
    assert!(matches!(
        rejected,
        Err(StorageError::ForeignCluster {
            found: 7,
            expected: 8
        })
    ));
}

#[test]
fn store_of_another_member_is_rejected() {
    let dir = TempStore::new();
    dir.open();
    let rejected = dir.open_as(StoreOpenOrCreateOptions {
        member_id: 2,
        ..IDENTITY
    });
    assert!(matches!(
        rejected,
        Err(StorageError::ForeignMember {
            found: 1,
            expected: 2
        })
    ));
}

#[test]
fn store_recognises_a_reconfigured_member_by_name_or_peer_url() {
    let member = |name: &str, url: &str| MemberRecord {
        name: name.to_owned(),
        peer_urls: vec![url.to_owned()],
        ..MemberRecord::default()
    };
    let dir = TempStore::new();
    let first = [(1, member("m1", "http://a:2380"))];
    let opened = dir.open_as(StoreOpenOrCreateOptions {
        members: &first,
        ..IDENTITY
    });
    drop(opened.unwrap());
    for (name, url, is_accepted) in [
        ("m1", "http://a:2380", true),
        ("m1", "http://moved:2380", true),
        ("renamed", "http://a:2380", true),
        ("m2", "http://b:2380", false),
    ] {
        let now = [(5, member(name, url)), (6, member("new", "http://c:2380"))];
        let opened = dir.open_as(StoreOpenOrCreateOptions {
            cluster_id: 8,
            member_id: 5,
            members: &now,
            ..IDENTITY
        });
        assert_eq!(opened.is_ok(), is_accepted, "{name} {url}");
    }
}

#[test]
fn unsupported_store_format_is_reported_before_a_wrong_cluster_id() {
    let dir = TempStore::new();
    let (storage, _) = dir.open();
    let transaction = storage.begin(CommitDurability::Synced).unwrap();
    transaction
        .tables()
        .put_meta_row(FORMAT_KEY, &(FORMAT + 1).to_be_bytes())
        .unwrap();
    transaction.commit().unwrap();
    drop(storage);
    let rejected = dir.open_as(StoreOpenOrCreateOptions {
        cluster_id: 8,
        ..IDENTITY
    });
    let rejected = rejected.map(drop).unwrap_err();
    assert!(matches!(
        rejected,
        StorageError::NewerVersion { found, known: FORMAT, .. } if found == FORMAT + 1
    ));
    let (text, version) = (rejected.to_string(), Version::release().to_string());
    assert_eq!(text.matches(&version).count(), 2, "{text}");
}

#[test]
fn appending_conflicting_log_entries_replaces_the_rest_of_the_log() {
    let dir = TempStore::new();
    let (storage, _) = dir.open();
    append(&storage, &entries(1..=6, 1), 0, 2);
    append(&storage, &entries(3..=4, 2), 6, 2);
    drop(storage);
    let (storage, loaded) = dir.open();
    assert_eq!(loaded.last_index, 4);
    assert_eq!(loaded.terms, [(1, 1), (3, 2)]);
    let terms: Vec<_> = storage
        .entries(1, 5, u64::MAX)
        .unwrap()
        .iter()
        .map(|entry| entry.term)
        .collect();
    assert_eq!(terms, [1, 1, 2, 2]);
}

#[test]
fn log_read_respects_size_limit_but_returns_at_least_one_entry() {
    let dir = TempStore::new();
    let (storage, _) = dir.open();
    append(&storage, &entries(1..=6, 1), 0, 0);
    let count = |max_bytes| storage.entries(2, 7, max_bytes).unwrap().len();
    assert_eq!(count(0), 1);
    assert_eq!(count(250), 2);
    assert_eq!(count(u64::MAX), 5);
    assert!(matches!(
        storage.entries(5, 9, u64::MAX),
        Err(StorageError::Corrupt { .. })
    ));
}

#[test]
fn dropped_transaction_is_rolled_back() {
    let dir = TempStore::new();
    let (storage, _) = dir.open();
    let transaction = storage.begin(CommitDurability::Synced).unwrap();
    transaction.tables().append(&entries(1..=3, 1), 0).unwrap();
    drop(transaction);
    assert!(storage.entries(1, 2, u64::MAX).is_err());
    drop(storage);
    assert_eq!(dir.open().1.last_index, 0);
}

fn truncate(storage: &Storage, indices: std::ops::Range<u64>, term: u64) {
    let transaction = storage.begin(CommitDurability::Synced).unwrap();
    transaction.tables().truncate(indices, term).unwrap();
    transaction.commit().unwrap();
}

fn apply_up_to(storage: &Storage, index: u64, term: u64) {
    let meta = crate::state::StateMeta {
        applied_index: index,
        applied_term: term,
        ..crate::state::StateMeta::default()
    };
    let transaction = storage.begin(CommitDurability::Synced).unwrap();
    transaction.tables().put_state(&meta).unwrap();
    transaction.commit().unwrap();
}

#[test]
fn term_of_last_truncated_log_entry_survives_reopening_the_store() {
    let dir = TempStore::new();
    let (storage, _) = dir.open();
    append(&storage, &entries(1..=3, 1), 0, 3);
    append(&storage, &entries(4..=6, 2), 3, 6);
    apply_up_to(&storage, 5, 2);
    truncate(&storage, 1..3, 1);
    drop(storage);
    let (storage, loaded) = dir.open();
    assert_eq!((loaded.first_index, loaded.last_index), (3, 6));
    assert_eq!(loaded.terms, [(2, 1), (4, 2)]);
    truncate(&storage, 3..5, 2);
    drop(storage);
    let (_, loaded) = dir.open();
    assert_eq!((loaded.first_index, loaded.terms), (5, vec![(4, 2)]));
}

#[test]
fn gap_between_applied_index_and_first_log_index_is_reported_as_corruption() {
    let dir = TempStore::new();
    let (storage, _) = dir.open();
    append(&storage, &entries(1..=6, 1), 0, 6);
    apply_up_to(&storage, 2, 1);
    truncate(&storage, 1..4, 1);
    drop(storage);
    let rejected = dir.open_as(IDENTITY).map(drop).unwrap_err();
    assert!(
        rejected.to_string().contains("the log begins at 4"),
        "{rejected}"
    );
}

#[test]
fn commit_index_above_the_last_log_index_is_reported_as_corruption() {
    let dir = TempStore::new();
    let (storage, _) = dir.open();
    append(&storage, &entries(1..=3, 1), 0, 4);
    drop(storage);
    assert!(matches!(
        dir.open_as(IDENTITY),
        Err(StorageError::Corrupt { .. })
    ));
}

/// Appends one log entry for each of `ops` to `storage`, applies the operations, and syncs the store. The store's log
/// must be empty beforehand, and every operation must succeed. Returns the resulting state.
fn apply(storage: &Storage, image: PersistedStateRecords, ops: Vec<Op>) -> State {
    let mut state = State::restore(image);
    let count = ops.len() as u64;
    append(storage, &entries(1..=count, 1), 0, count);
    for (index, op) in (1..).zip(ops) {
        let command = Command {
            request_id: index,
            caller: match op {
                Op::LeaseCheckpoint(_) => Caller::INTERNAL,
                _ => Caller::ANONYMOUS,
            },
            op,
        };
        let applied = state
            .apply(index, 1, Some(command), &storage.reader().unwrap())
            .unwrap();
        assert!(
            applied.result.is_ok(),
            "entry {index}: {:?}",
            applied.result
        );
        storage.buffer_writes(&applied.writes);
        let hard_state = HardState {
            commit: count,
            ..HardState::default()
        };
        storage
            .buffer_applied_state(state.meta(), &hard_state)
            .unwrap();
    }
    // A synced transaction flushes the write buffer and makes it durable.
    append(storage, &[], count, count);
    state
}

#[test]
fn reopened_store_restores_the_same_state() {
    let dir = TempStore::new();
    let (storage, loaded) = dir.open();
    let state = apply(&storage, loaded.image, ops());
    let first = *state.image().history.keys().next().unwrap();
    let value = storage.reader().unwrap().value(first).unwrap();
    drop(storage);
    let (storage, loaded) = dir.open();
    assert_eq!(State::restore(loaded.image), state);
    assert_eq!(storage.reader().unwrap().value(first).unwrap(), value);
}

/// Returns state machine operations for tests. Applying all of them produces every kind of `StoreWrite` at least once,
/// including a write that removes a row.
fn ops() -> Vec<Op> {
    let put = |key: &str, value: &str| {
        Op::Put(Put {
            key: Bytes::copy_from_slice(key.as_bytes()),
            value: Bytes::copy_from_slice(value.as_bytes()),
            ..Put::default()
        })
    };
    let hash = || PasswordHash(Bytes::from_static(b"$2b$04$hash"));
    let user = |name: &str| {
        Op::UserAdd(UserAdd {
            name: name.into(),
            password: hash(),
            no_password: false,
        })
    };
    let permission = Permission {
        kind: PermissionKind::ReadWrite,
        range: KeyAndRangeEnd {
            key: Bytes::from_static(b"a"),
            range_end: Bytes::from_static(b"b"),
        },
    };
    vec![
        put("a", "1"),
        put("a", "2"),
        put("b", "3"),
        user("root"),
        user("alice"),
        user("bob"),
        Op::RoleAdd("root".into()),
        Op::RoleAdd("writer".into()),
        Op::RoleAdd("unused".into()),
        Op::RoleDelete("unused".into()),
        Op::RoleGrantPermission("writer".into(), Some(permission)),
        Op::UserGrantRole("root".into(), "root".into()),
        Op::UserGrantRole("alice".into(), "writer".into()),
        Op::UserDelete("bob".into()),
        Op::AuthEnable,
        Op::Authenticate(Authenticate {
            user: "alice".into(),
            epoch: 6,
            kind: TokenKind::Simple,
            prefix_hash: [9; 32],
            limits: TokenLimits::default(),
        }),
        v2_write(v2::V2WriteMethod::Put, "/a/b"),
        v2_write(v2::V2WriteMethod::Put, "/c"),
        v2_write(v2::V2WriteMethod::Delete, "/c"),
    ]
}

fn v2_write(method: v2::V2WriteMethod, path: &str) -> Op {
    let path = v2::Path::new(path).unwrap();
    Op::V2(Box::new(v2::Command {
        caller: v2::Caller::Guest,
        op: v2::Op::Write(v2::KeyWrite::new(method, path)),
    }))
}

#[test]
fn v2_table_is_created_only_by_the_first_v2_write() {
    let dir = TempStore::new();
    let (storage, loaded) = dir.open();
    let state = apply(&storage, loaded.image, vec![Op::RoleAdd("r".into())]);
    let tables = || {
        let store = storage.store_file().database.begin_read().unwrap();
        store.list_tables().unwrap().count()
    };
    let snapshot = storage.snapshot().unwrap();
    let (rows, _) = snapshot
        .rows(&super::SnapshotCursor::START, usize::MAX)
        .unwrap();
    assert!(
        rows.iter()
            .all(|row| row.table != super::part::SnapshotRowTable::V2)
    );
    assert_eq!(storage.image().unwrap(), state.image());
    let before = tables();
    let row = StoreWrite::V2(v2::V2Row::Meta(v2::V2StateMeta::default()));
    storage
        .write_deferred(|tables| tables.put_writes(&[row]))
        .unwrap();
    assert_eq!(tables(), before + 1);
}

#[test]
fn opening_a_damaged_store_never_panics() {
    let dir = TempStore::new();
    let (storage, _) = dir.open();
    append(&storage, &entries(1..=200, 1), 0, 200);
    drop(storage);
    let intact = std::fs::read(dir.file()).unwrap();
    let mut rejected = 0;
    for page in 0..intact.len() / PAGE_BYTES {
        let bytes = page * PAGE_BYTES..(page + 1) * PAGE_BYTES;
        if intact[bytes.clone()].iter().all(|byte| *byte == 0) {
            continue;
        }
        for damage in [0x01, 0x5a, 0xff] {
            let mut damaged = intact.clone();
            damaged[bytes.clone()].fill(damage);
            let disk = redb::backends::InMemoryBackend::new();
            disk.set_len(damaged.len() as u64).unwrap();
            disk.write(0, &damaged).unwrap();
            match Storage::open(
                disk,
                redb::backends::InMemoryBackend::new(),
                redb::backends::InMemoryBackend::new(),
                &IDENTITY,
                CACHE_BYTES,
            ) {
                Err(_) => rejected += 1,
                Ok(opened) => drop(opened),
            }
        }
    }
    assert!(rejected > 0, "at least some of the damage must be detected");
}

#[test]
fn partly_created_store_is_created_again() {
    let dir = TempStore::new();
    // Recreate the state between redb's two syncs: a header without the magic number, and no pages. The file gets its
    // final name only once the creation is complete.
    let mut file = std::fs::File::create(dir.file().with_extension("new")).unwrap();
    file.set_len(1 << 20).unwrap();
    file.seek(SeekFrom::Start(9)).unwrap();
    file.write_all(&[3; 200]).unwrap();
    drop(file);
    assert_eq!(dir.open().1.last_index, 0);
}

#[test]
fn store_file_without_magic_number_is_rejected_instead_of_being_recreated() {
    let dir = TempStore::new();
    drop(dir.open());
    let mut file = std::fs::File::options()
        .write(true)
        .open(dir.file())
        .unwrap();
    file.write_all(&[0; 9]).unwrap();
    drop(file);
    assert!(matches!(
        dir.open_as(IDENTITY),
        Err(StorageError::Corrupt { .. })
    ));
}

#[test]
fn oversized_journal_file_is_rejected_without_being_read() {
    let dir = TempStore::new();
    drop(dir.open());
    let journal = dir.file().with_extension("journal");
    let journal = std::fs::File::options().write(true).open(journal).unwrap();
    journal.set_len(1 << 40).unwrap();
    let rejected = dir.open_as(IDENTITY).err().unwrap().to_string();
    assert!(
        rejected.contains("the journal file is 1099511627776 bytes"),
        "{rejected}"
    );
}

/// An in-memory redb storage backend. A test can keep a clone of it, and use the clone to modify the bytes while the
/// store is open.
#[derive(Clone, Debug, Default)]
struct SharedMemoryBackend(std::sync::Arc<redb::backends::InMemoryBackend>);

impl SharedMemoryBackend {
    /// Corrupts the file by flipping one bit in every occurrence of the bytes `needle`.
    fn corrupt(&self, needle: &[u8]) {
        let mut bytes = vec![0; usize::try_from(self.0.len().unwrap()).unwrap()];
        self.0.read(0, &mut bytes).unwrap();
        let copies = bytes.windows(needle.len()).enumerate();
        for (at, _) in copies.filter(|(_, window)| *window == needle) {
            self.0.write(at as u64, &[needle[0] ^ 1]).unwrap();
        }
    }
}

impl redb::StorageBackend for SharedMemoryBackend {
    fn len(&self) -> Result<u64, redb::BackendError> {
        self.0.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), redb::BackendError> {
        self.0.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), redb::BackendError> {
        self.0.set_len(len)
    }

    fn sync_data(&self) -> Result<(), redb::BackendError> {
        self.0.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), redb::BackendError> {
        self.0.write(offset, data)
    }
}

#[test]
fn reading_a_corrupt_row_from_an_open_store_fails() {
    let (memory, blobs) = (
        SharedMemoryBackend::default(),
        SharedMemoryBackend::default(),
    );
    let (storage, _) = Storage::open(
        memory.clone(),
        SharedMemoryBackend::default(),
        blobs.clone(),
        &IDENTITY,
        0,
    )
    .unwrap();
    append(&storage, &entries(1..=3, 1), 0, 3);
    let at = KvRevision { main: 2, sub: 0 };
    let version = KvRecord {
        key: Bytes::from_static(b"a key of some length"),
        value: Bytes::from_static(b"a value"),
        ..KvRecord::default()
    };
    // redb keeps its most recently read pages whatever its cache size, so many other rows are needed to evict this one.
    let others = (3..800).map(|main| KvRevision { main, sub: 0 });
    let large = KvRecord {
        value: Bytes::from(vec![1; 3000]),
        ..KvRecord::default()
    };
    let mut writes = vec![StoreWrite::Kv(at, version.clone())];
    writes.extend(
        others
            .clone()
            .map(|other| StoreWrite::Kv(other, large.clone())),
    );
    let transaction = storage.begin(CommitDurability::Synced).unwrap();
    transaction.tables().put_writes(&writes).unwrap();
    transaction.commit().unwrap();
    let reader = storage.reader().unwrap();
    assert_eq!(reader.value(at).unwrap(), version.value);
    assert!(storage.take_failure().is_none());
    for other in others {
        assert_eq!(reader.value(other).unwrap(), large.value);
    }

    memory.corrupt(&version.key);
    let error = reader.value(at).unwrap_err().to_string();
    assert!(error.contains("row 2.0 of table `kv`"), "{error}");
    let reported = storage.take_failure();
    assert!(matches!(reported, Some(StorageError::Corrupt { .. })));
    // A new reader, such as the one that apply uses, fails too.
    assert!(storage.reader().unwrap().value(at).is_err());

    memory.corrupt(&[7; 100]);
    blobs.corrupt(&[7; 100]);
    let error = storage.entries(1, 4, u64::MAX).unwrap_err().to_string();
    assert!(error.contains("does not match its checksum"), "{error}");
}
