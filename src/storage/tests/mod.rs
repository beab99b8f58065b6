//! Tests of the store: data survives reopening, and a foreign or corrupt store is rejected. The file is long because it
//! also holds the fixtures that its submodules share.

mod backup;
mod blobs;
mod journal;
mod moments;
#[cfg(simulated)]
mod power_cuts;

use super::tables::FORMAT;
use super::tables::FORMAT_KEY;
use super::{Durability, Identity, Loaded, Storage, StorageError};
use crate::platform::Disk;
use crate::state::{
    Authenticate, Caller, Command, Image, KvRecord, KvRevision, MemberRecord, Op, PasswordHash,
    Permission, PermissionKind, Put, RawRange, State, TokenKind, TokenLimits, UserAdd, Values as _,
    Version, Write, v2,
};
use bytes::Bytes;
use raft::eraftpb::{Entry, HardState};
use redb::{ReadableDatabase as _, StorageBackend as _};
use std::io::{Seek as _, SeekFrom, Write as _};
use std::path::PathBuf;
use tempfile::TempDir;

const IDENTITY: Identity<'_> = Identity {
    version: Version::OLDEST,
    cluster_id: 7,
    member_id: 1,
    members: &[
        (1, MemberRecord::UNKNOWN),
        (2, MemberRecord::UNKNOWN),
        (3, MemberRecord::UNKNOWN),
    ],
    may_begin: true,
    new_store_id: 99,
};
const CACHE_BYTES: usize = 1 << 20;
const PAGE_BYTES: usize = 4096;

struct Place(TempDir);

impl Place {
    fn new() -> Place {
        Place(TempDir::new().unwrap())
    }

    fn file(&self) -> PathBuf {
        self.0.path().join("store")
    }

    fn open_as(&self, identity: Identity<'_>) -> Result<(Storage, Loaded), StorageError> {
        let disk = Disk::file(self.file());
        let opened = Storage::open(
            disk.backend().unwrap(),
            disk.journal().unwrap(),
            disk.blobs().unwrap(),
            &identity,
            CACHE_BYTES,
        )?;
        disk.keep().unwrap();
        Ok(opened)
    }

    fn open(&self) -> (Storage, Loaded) {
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
    let transaction = storage.begin(Durability::Synced).unwrap();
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
fn a_new_store_has_its_members_and_nothing_else() {
    let place = Place::new();
    for _ in 0..2 {
        let (_, loaded) = place.open();
        assert_eq!(loaded.conf_state.voters, [1, 2, 3]);
        assert_eq!((loaded.first_index, loaded.last_index), (1, 0));
        let image = Image {
            members: IDENTITY.members.iter().cloned().collect(),
            ..Image::default()
        };
        assert_eq!(loaded.image, image);
    }
}

#[test]
fn a_store_of_another_cluster_is_refused() {
    let place = Place::new();
    place.open();
    let refused = place.open_as(Identity {
        cluster_id: 8,
        ..IDENTITY
    });
    assert!(matches!(
        refused,
        Err(StorageError::ForeignCluster {
            found: 7,
            expected: 8
        })
    ));
}

#[test]
fn a_store_of_another_member_is_refused() {
    let place = Place::new();
    place.open();
    let refused = place.open_as(Identity {
        member_id: 2,
        ..IDENTITY
    });
    assert!(matches!(
        refused,
        Err(StorageError::ForeignMember {
            found: 1,
            expected: 2
        })
    ));
}

#[test]
fn a_store_is_known_by_its_members_name_or_url_when_the_cluster_has_grown() {
    let member = |name: &str, url: &str| MemberRecord {
        name: name.to_owned(),
        peer_urls: vec![url.to_owned()],
        ..MemberRecord::default()
    };
    let place = Place::new();
    let first = [(1, member("m1", "http://a:2380"))];
    let opened = place.open_as(Identity {
        members: &first,
        ..IDENTITY
    });
    drop(opened.unwrap());
    for (name, url, is_it) in [
        ("m1", "http://a:2380", true),
        ("m1", "http://moved:2380", true),
        ("renamed", "http://a:2380", true),
        ("m2", "http://b:2380", false),
    ] {
        let now = [(5, member(name, url)), (6, member("new", "http://c:2380"))];
        let opened = place.open_as(Identity {
            cluster_id: 8,
            member_id: 5,
            members: &now,
            ..IDENTITY
        });
        assert_eq!(opened.is_ok(), is_it, "{name} {url}");
    }
}

#[test]
fn a_store_of_a_newer_format_is_refused_before_anything_else_is_read() {
    let place = Place::new();
    let (storage, _) = place.open();
    let transaction = storage.begin(Durability::Synced).unwrap();
    transaction
        .tables()
        .put_meta_row(FORMAT_KEY, &(FORMAT + 1).to_be_bytes())
        .unwrap();
    transaction.commit().unwrap();
    drop(storage);
    let refused = place.open_as(Identity {
        cluster_id: 8,
        ..IDENTITY
    });
    let refused = refused.map(drop).unwrap_err();
    assert!(matches!(
        refused,
        StorageError::NewerVersion { found, known: FORMAT, writer: Version::CURRENT } if found == FORMAT + 1
    ));
    let (text, version) = (refused.to_string(), Version::CURRENT.to_string());
    assert_eq!(text.matches(&version).count(), 2, "{text}");
}

#[test]
fn a_conflicting_tail_is_replaced() {
    let place = Place::new();
    let (storage, _) = place.open();
    append(&storage, &entries(1..=6, 1), 0, 2);
    append(&storage, &entries(3..=4, 2), 6, 2);
    drop(storage);
    let (storage, loaded) = place.open();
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
fn entries_are_read_up_to_a_size_but_never_none() {
    let place = Place::new();
    let (storage, _) = place.open();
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
fn what_was_not_committed_is_gone() {
    let place = Place::new();
    let (storage, _) = place.open();
    let transaction = storage.begin(Durability::Synced).unwrap();
    transaction.tables().append(&entries(1..=3, 1), 0).unwrap();
    drop(transaction);
    assert!(storage.entries(1, 2, u64::MAX).is_err());
    drop(storage);
    assert_eq!(place.open().1.last_index, 0);
}

fn truncate(storage: &Storage, gone: std::ops::Range<u64>, term: u64) {
    let transaction = storage.begin(Durability::Synced).unwrap();
    transaction.tables().truncate(gone, term).unwrap();
    transaction.commit().unwrap();
}

fn apply_up_to(storage: &Storage, index: u64, term: u64) {
    let meta = crate::state::Meta {
        applied_index: index,
        applied_term: term,
        ..crate::state::Meta::default()
    };
    let transaction = storage.begin(Durability::Synced).unwrap();
    transaction.tables().put_state(&meta).unwrap();
    transaction.commit().unwrap();
}

#[test]
fn a_truncated_log_is_found_again_with_the_term_before_it() {
    let place = Place::new();
    let (storage, _) = place.open();
    append(&storage, &entries(1..=3, 1), 0, 3);
    append(&storage, &entries(4..=6, 2), 3, 6);
    apply_up_to(&storage, 5, 2);
    truncate(&storage, 1..3, 1);
    drop(storage);
    let (storage, loaded) = place.open();
    assert_eq!((loaded.first_index, loaded.last_index), (3, 6));
    assert_eq!(loaded.terms, [(2, 1), (4, 2)]);
    truncate(&storage, 3..5, 2);
    drop(storage);
    let (_, loaded) = place.open();
    assert_eq!((loaded.first_index, loaded.terms), (5, vec![(4, 2)]));
}

#[test]
fn a_log_that_begins_beyond_what_was_applied_is_corrupt() {
    let place = Place::new();
    let (storage, _) = place.open();
    append(&storage, &entries(1..=6, 1), 0, 6);
    apply_up_to(&storage, 2, 1);
    truncate(&storage, 1..4, 1);
    drop(storage);
    let refused = place.open_as(IDENTITY).map(drop).unwrap_err();
    assert!(
        refused.to_string().contains("the log begins at 4"),
        "{refused}"
    );
}

#[test]
fn a_store_that_was_committed_beyond_its_log_is_corrupt() {
    let place = Place::new();
    let (storage, _) = place.open();
    append(&storage, &entries(1..=3, 1), 0, 4);
    drop(storage);
    assert!(matches!(
        place.open_as(IDENTITY),
        Err(StorageError::Corrupt { .. })
    ));
}

/// Appends and applies `ops`, all of which must succeed, to a store with an empty log. Everything is durable
/// afterwards.
fn apply(storage: &Storage, image: Image, ops: Vec<Op>) -> State {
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
        storage.wrote(&applied.writes);
        let hard_state = HardState {
            commit: count,
            ..HardState::default()
        };
        storage.applied(Some(state.meta()), &hard_state).unwrap();
    }
    // A synced transaction flushes the write buffer and makes it durable.
    append(storage, &[], count, count);
    state
}

#[test]
fn a_reopened_store_restores_the_same_state() {
    let place = Place::new();
    let (storage, loaded) = place.open();
    let state = apply(&storage, loaded.image, ops());
    let first = *state.image().history.keys().next().unwrap();
    let value = storage.reader().unwrap().value(first).unwrap();
    drop(storage);
    let (storage, loaded) = place.open();
    assert_eq!(State::restore(loaded.image), state);
    assert_eq!(storage.reader().unwrap().value(first).unwrap(), value);
}

/// Returns operations that produce at least one write of every kind, and one removal.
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
        range: RawRange {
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
        v2_write(v2::Method::Put, "/a/b"),
        v2_write(v2::Method::Put, "/c"),
        v2_write(v2::Method::Delete, "/c"),
    ]
}

fn v2_write(method: v2::Method, path: &str) -> Op {
    let path = v2::Path::new(path).unwrap();
    Op::V2(Box::new(v2::Command {
        caller: v2::Caller::Guest,
        op: v2::Op::Write(v2::KeyWrite::new(method, path)),
    }))
}

#[test]
fn a_store_without_anything_of_the_v2_api_has_no_table_for_it() {
    let place = Place::new();
    let (storage, loaded) = place.open();
    let state = apply(&storage, loaded.image, vec![Op::RoleAdd("r".into())]);
    let tables = || {
        let store = storage.opened().database.begin_read().unwrap();
        store.list_tables().unwrap().count()
    };
    let snapshot = storage.snapshot().unwrap();
    let (rows, _) = snapshot.rows(&super::Place::START, usize::MAX).unwrap();
    assert!(
        rows.iter()
            .all(|row| row.table != super::part::RowTable::V2)
    );
    assert_eq!(storage.image().unwrap(), state.image());
    let before = tables();
    let row = Write::V2(v2::Row::Meta(v2::Meta::default()));
    storage.change(|tables| tables.put_writes(&[row])).unwrap();
    assert_eq!(tables(), before + 1);
}

#[test]
fn opening_a_damaged_store_is_an_error_or_harmless_but_never_a_panic() {
    let place = Place::new();
    let (storage, _) = place.open();
    append(&storage, &entries(1..=200, 1), 0, 200);
    drop(storage);
    let sound = std::fs::read(place.file()).unwrap();
    let mut refused = 0;
    for page in 0..sound.len() / PAGE_BYTES {
        let bytes = page * PAGE_BYTES..(page + 1) * PAGE_BYTES;
        if sound[bytes.clone()].iter().all(|byte| *byte == 0) {
            continue;
        }
        for damage in [0x01, 0x5a, 0xff] {
            let mut damaged = sound.clone();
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
                Err(_) => refused += 1,
                Ok(opened) => drop(opened),
            }
        }
    }
    assert!(refused > 0, "some damage must have been noticed");
}

#[test]
fn a_creation_that_was_cut_short_is_done_again() {
    let place = Place::new();
    // Recreate the state between redb's two syncs: a header without the magic number, and no pages. The file gets its
    // final name only once the creation is complete.
    let mut file = std::fs::File::create(place.file().with_extension("new")).unwrap();
    file.set_len(1 << 20).unwrap();
    file.seek(SeekFrom::Start(9)).unwrap();
    file.write_all(&[3; 200]).unwrap();
    drop(file);
    assert_eq!(place.open().1.last_index, 0);
}

#[test]
fn a_store_without_its_magic_number_is_not_made_anew() {
    let place = Place::new();
    drop(place.open());
    let mut file = std::fs::File::options()
        .write(true)
        .open(place.file())
        .unwrap();
    file.write_all(&[0; 9]).unwrap();
    drop(file);
    assert!(matches!(
        place.open_as(IDENTITY),
        Err(StorageError::Corrupt { .. })
    ));
}

#[test]
fn a_journal_longer_than_any_can_be_is_refused_and_not_read() {
    let place = Place::new();
    drop(place.open());
    let journal = place.file().with_extension("journal");
    let journal = std::fs::File::options().write(true).open(journal).unwrap();
    journal.set_len(1 << 40).unwrap();
    let refused = place.open_as(IDENTITY).err().unwrap().to_string();
    assert!(
        refused.contains("the journal has 1099511627776 bytes"),
        "{refused}"
    );
}

/// An in-memory backend that a test can modify while the store has it open.
#[derive(Clone, Debug, Default)]
struct Memory(std::sync::Arc<redb::backends::InMemoryBackend>);

impl Memory {
    /// Flips one bit in every occurrence of `needle`.
    fn rot(&self, needle: &[u8]) {
        let mut bytes = vec![0; usize::try_from(self.0.len().unwrap()).unwrap()];
        self.0.read(0, &mut bytes).unwrap();
        let copies = bytes.windows(needle.len()).enumerate();
        for (at, _) in copies.filter(|(_, window)| *window == needle) {
            self.0.write(at as u64, &[needle[0] ^ 1]).unwrap();
        }
    }
}

impl redb::StorageBackend for Memory {
    fn len(&self) -> std::io::Result<u64> {
        self.0.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> std::io::Result<()> {
        self.0.read(offset, out)
    }

    fn set_len(&self, len: u64) -> std::io::Result<()> {
        self.0.set_len(len)
    }

    fn sync_data(&self) -> std::io::Result<()> {
        self.0.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> std::io::Result<()> {
        self.0.write(offset, data)
    }
}

#[test]
fn a_row_that_rots_while_it_is_served_is_an_error_and_is_reported() {
    let (memory, blobs) = (Memory::default(), Memory::default());
    let (storage, _) = Storage::open(
        memory.clone(),
        Memory::default(),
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
    let mut writes = vec![Write::Kv(at, version.clone())];
    writes.extend(others.clone().map(|other| Write::Kv(other, large.clone())));
    let transaction = storage.begin(Durability::Synced).unwrap();
    transaction.tables().put_writes(&writes).unwrap();
    transaction.commit().unwrap();
    let reader = storage.reader().unwrap();
    assert_eq!(reader.value(at).unwrap(), version.value);
    assert!(storage.take_failure().is_none());
    for other in others {
        assert_eq!(reader.value(other).unwrap(), large.value);
    }

    memory.rot(&version.key);
    let error = reader.value(at).unwrap_err().to_string();
    assert!(error.contains("row 2.0 of table `kv`"), "{error}");
    let reported = storage.take_failure();
    assert!(matches!(reported, Some(StorageError::Corrupt { .. })));
    // A new reader, such as the one that apply uses, fails too.
    assert!(storage.reader().unwrap().value(at).is_err());

    memory.rot(&[7; 100]);
    blobs.rot(&[7; 100]);
    let error = storage.entries(1, 4, u64::MAX).unwrap_err().to_string();
    assert!(error.contains("does not match its checksum"), "{error}");
}
