//! Tests of backup and restore: a restored cluster has the state that was backed up.

use super::{IDENTITY, SharedMemoryBackend, apply, ops};
use crate::bolt::{PageWriter, TreeBuilder};
use crate::pb::mvccpb;
use crate::state::v2;
use crate::state::{
    DeleteRange, KeyAndRangeEnd, KvRevision, KvValueSource as _, LeaseGrant, LeaseRecord, Op,
    PasswordHash, Permission, PermissionKind, PersistedStateRecords, Put, State, StateMeta,
    UserAdd, UserRecord, merge_role_rows,
};
use crate::storage::{BackupError, BackupFile, BackupStream, Storage};
use bytes::Bytes;
use prost::Message as _;
use std::collections::BTreeMap;
use std::io::Cursor;

pub(super) fn new_store() -> (Storage, PersistedStateRecords) {
    let (store, journal) = (
        SharedMemoryBackend::default(),
        SharedMemoryBackend::default(),
    );
    let (storage, loaded) =
        Storage::open(store, journal, SharedMemoryBackend::default(), &IDENTITY, 0).unwrap();
    (storage, loaded.image)
}

/// Returns test operations that create every kind of data that a backup must hold. The data includes all kinds of key
/// versions and some leases. It also includes a role that is stored in several table rows.
fn history() -> Vec<Op> {
    let key = |key: &str| Bytes::copy_from_slice(key.as_bytes());
    let put = |name: &str, length: usize, lease| {
        Op::Put(Put {
            key: key(name),
            value: vec![b'v'; length].into(),
            lease,
            ..Put::default()
        })
    };
    let range = |name: &str| KeyAndRangeEnd::single(&key(name));
    let delete = |name: &str| {
        Op::DeleteRange(DeleteRange {
            range: range(name),
            ..DeleteRange::default()
        })
    };
    let grant = |name: &str| {
        let (kind, range) = (PermissionKind::Read, range(name));
        Op::RoleGrantPermission("many".into(), Some(Permission { kind, range }))
    };
    let mut history = vec![
        Op::LeaseGrant(LeaseGrant { id: -3, ttl: 60 }),
        Op::LeaseGrant(LeaseGrant { id: 5, ttl: 600 }),
        put("gone", 1, 0),
        put("kept", 10_000, 5),
        delete("gone"),
        Op::Compact(4),
        put("gone", 0, -3),
        delete("gone"),
        Op::LeaseCheckpoint(vec![(5, 300)]),
    ];
    history.extend((0..100).map(|at| put(&format!("key {at}"), at, 0)));
    let certified = Op::UserAdd(UserAdd {
        name: "certified".into(),
        password: PasswordHash::default(),
        no_password: true,
    });
    let mut auth = vec![certified, Op::RoleAdd("many".into())];
    auth.extend(["a", "b", "c", "d"].map(grant));
    let mut others = ops();
    let enable = others.iter().position(|op| *op == Op::AuthEnable);
    let enable = enable.expect("the operations include AuthEnable");
    others.splice(enable..enable, auth);
    history.extend(others);
    history
}

#[test]
fn data_survives_backup_and_restore() {
    let (storage, image) = new_store();
    let before = apply(&storage, image, history()).image();
    let mut backup = BackupStream::new(storage.snapshot().unwrap()).unwrap();
    let (mut file, length) = (Vec::new(), backup.left());
    while let Some(piece) = backup.read().unwrap() {
        assert!(!piece.is_empty());
        file.extend(piece);
        assert_eq!(backup.left(), length - file.len() as u64);
    }
    assert_eq!(backup.left(), 0);

    let (restored, _) = new_store();
    let file = BackupFile::open(Cursor::new(file)).unwrap();
    restored.restore(file, IDENTITY.members, 0).unwrap();
    let after = restored.image().unwrap();
    let StateMeta {
        auth_revision,
        applied_index,
        ..
    } = before.meta;
    let user = |(name, user)| {
        let user = UserRecord {
            created_revision: auth_revision,
            password_revision: auth_revision,
            ..user
        };
        (name, user)
    };
    let lease = |(id, lease)| {
        let renewed_index = applied_index;
        let lease = LeaseRecord {
            renewed_index,
            ..lease
        };
        (id, lease)
    };
    assert_eq!(
        merge_role_rows(after.roles.clone()),
        merge_role_rows(before.roles)
    );
    let expected = PersistedStateRecords {
        meta: StateMeta {
            generation: after.meta.generation,
            digest: after.meta.digest,
            history: after.meta.history,
            ..before.meta.restored(true)
        },
        users: before.users.into_iter().map(user).collect(),
        roles: after.roles.clone(),
        tokens: BTreeMap::new(),
        leases: before.leases.into_iter().map(lease).collect(),
        members: IDENTITY.members.iter().cloned().collect(),
        history: before.history,
        v2: v2::PersistedV2StateRecords {
            meta: v2::V2StateMeta {
                told_from: before.v2.meta.index + 1,
                ..before.v2.meta
            },
            events: BTreeMap::new(),
            ..before.v2
        },
    };
    assert_eq!(after, expected);
    let values = |storage: &Storage| {
        let reader = storage.reader().unwrap();
        let read = |at: &KvRevision| reader.value(*at).unwrap();
        let kept = expected.history.iter().filter(|(_, row)| !row.tombstone);
        kept.map(|(at, _)| read(at)).collect::<Vec<_>>()
    };
    assert_eq!(values(&restored), values(&storage));
    // The restored image yields a state whose metadata matches the stored one.
    assert_eq!(State::restore(after.clone()).meta(), after.meta);
}

/// Builds an etcd database file that holds the history of a single key, `k`. Each element of `versions` is a revision
/// together with the change made in it:
///
/// - `Some(true)` is a put.
/// - `Some(false)` is a deletion.
/// - `None` is the marker row that `etcdutl snapshot restore --bump-revision` writes.
fn database(versions: &[(i64, Option<bool>)], compaction: i64, format: u32) -> Vec<u8> {
    let revision_key = |main: i64| [&main.to_be_bytes()[..], b"_", &[0; 8]].concat();
    let mut pages = PageWriter::new(4096);
    let mut own = TreeBuilder::default();
    own.row(b"format", &format.to_be_bytes(), &mut pages);
    let own = own.finish(&mut pages);
    let mut keys = TreeBuilder::default();
    for (main, version) in versions {
        let mut row = mvccpb::KeyValue {
            key: Bytes::from_static(b"k"),
            ..mvccpb::KeyValue::default()
        };
        let mut revision_key = revision_key(*main);
        match version {
            Some(true) => {
                (row.create_revision, row.mod_revision, row.version) = (*main, *main, 1);
            }
            Some(false) => revision_key.push(b't'),
            None => row.key.clear(),
        }
        keys.row(&revision_key, &row.encode_to_vec(), &mut pages);
    }
    let keys = keys.finish(&mut pages);
    let mut meta = TreeBuilder::default();
    meta.row(b"finishedCompactRev", &revision_key(1), &mut pages);
    meta.row(
        b"scheduledCompactRev",
        &revision_key(compaction),
        &mut pages,
    );
    let meta = meta.finish(&mut pages);
    let mut names = TreeBuilder::default();
    for (name, root) in [("gatehouse", own), ("key", keys), ("meta", meta)] {
        names.bucket(name.as_bytes(), root, &mut pages);
    }
    let root = names.finish(&mut pages);
    let mut file = PageWriter::first_two(4096, root, pages.count());
    file.extend(pages.take());
    file
}

#[test]
fn restore_skips_key_versions_that_etcd_has_compacted() {
    let (put, deletion, bump) = (Some(true), Some(false), None);
    // Columns: the versions, the scheduled compaction, the revisions that are kept, and the resulting compacted and
    // latest revision.
    type TestCase<'a> = (&'a [(i64, Option<bool>)], i64, &'a [i64], [i64; 2]);
    let rows: [TestCase<'_>; 7] = [
        (&[(2, put), (3, put), (4, put)], 1, &[2, 3, 4], [1, 4]),
        (&[(2, put), (3, put), (4, put)], 3, &[3, 4], [3, 4]),
        (&[(2, put), (3, deletion), (4, put)], 3, &[3, 4], [3, 4]),
        (&[(2, put), (3, deletion), (4, put)], 4, &[4], [4, 4]),
        (&[(2, put), (3, deletion)], 3, &[3], [3, 3]),
        (&[(2, put), (3, put), (900, bump)], 1, &[3], [900, 900]),
        (
            &[(2, put), (900, bump), (901, put)],
            900,
            &[2, 901],
            [900, 901],
        ),
    ];
    for (versions, compaction, kept, revisions) in rows {
        let file = Cursor::new(database(versions, compaction, 1));
        let (storage, _) = new_store();
        let file = BackupFile::open(file).unwrap();
        storage.restore(file, IDENTITY.members, 0).unwrap();
        let image = storage.image().unwrap();
        let found: Vec<i64> = image.history.keys().map(|at| at.main).collect();
        assert_eq!(found, kept, "{versions:?}");
        let meta = image.meta;
        assert_eq!([meta.compact_revision, meta.kv_revision], revisions);
    }
}

#[test]
fn invalid_or_unsupported_backup_is_rejected_with_the_reason() {
    let put = Some(true);
    for (versions, format, reason) in [
        (
            [(2, put), (4, put)],
            1,
            "the file is damaged: a revision is missing",
        ),
        (
            [(2, put), (3, put)],
            99,
            "the backup has format 99, but this version reads format 6",
        ),
    ] {
        let file = Cursor::new(database(&versions, 1, format));
        let rejected = BackupFile::open(file).unwrap().remarks();
        assert_eq!(rejected.unwrap_err().to_string(), reason);
    }
}

/// The test removes the SHA-256 checksum from the end of the snapshot. The checksum would otherwise reveal all damage
/// at once, and the code that parses the file would never see damaged data.
#[test]
fn reading_a_damaged_etcd_snapshot_never_panics() {
    let path = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../tests/it/testdata/etcd/3.6.db"
    );
    let mut file = std::fs::read(path).unwrap();
    file.truncate(file.len() / 512 * 512);
    let read = |file: &[u8]| -> Result<usize, BackupError> {
        let mut backup = BackupFile::open(Cursor::new(file))?;
        let mut rows = backup.remarks()?.len();
        while let Some(more) = backup.rows()? {
            rows += more.len();
        }
        Ok(rows)
    };
    assert!(read(&file).unwrap() > 10);
    let mut rejected = 0;
    let offsets: Vec<usize> = (0..file.len())
        .filter(|offset| file[*offset] != 0)
        .collect();
    for offset in offsets.into_iter().step_by(7) {
        for change in [0x01, 0x80, 0xff] {
            file[offset] ^= change;
            rejected += usize::from(read(&file).is_err());
            file[offset] ^= change;
        }
    }
    assert!(rejected > 100, "{rejected}");
}
