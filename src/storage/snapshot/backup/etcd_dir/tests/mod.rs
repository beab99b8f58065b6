//! Tests with handmade logs, for the cases that a real etcd produces rarely or only in a larger cluster.
//! `tests/it/migration/etcd_takeover/` compares the replay with real etcd.

mod membership;

use super::messages::{
    Caller, ConfChange, ConfState, Entry, EtcdMutation, HardState, PartlyDecodedRequest, Request,
    WalOwnerIds, WalRecord, WalSnapshotRecord,
};
use super::{EtcdDirError, EtcdMemberData, EtcdMemberPaths, WalReplayOptions};
use crate::bolt::{PageWriter, TreeBuilder};
use crate::pb::{authpb, etcdserverpb as pb};
use crate::storage::record::decode_kv;
use crate::storage::row_checksum::verify_checksum;
use crate::storage::snapshot::{SnapshotRowKey as _, SnapshotRowTable};
use crate::storage::tables::KV;
use pb::request_op::Request as TxnOp;
use prost::Message;
use std::collections::BTreeMap;
use std::io::{self, Cursor};
use std::path::{Path, PathBuf};

const OWNER: WalOwnerIds = WalOwnerIds {
    member_id: 1,
    cluster_id: 9,
};

/// An in-memory etcd data directory that a test builds record by record.
#[derive(Clone)]
struct EtcdTestDirectory {
    files: BTreeMap<PathBuf, Vec<u8>>,
    segments: u64,
    crc: u32,
    term: u64,
    last_index: u64,
    /// Offsets of the records in the last segment.
    offsets: Vec<usize>,
}

/// Builds an etcd database file that has no keys and whose consistent index (applied index) is `applied`.
fn database(applied: u64) -> Vec<u8> {
    database_of_member(applied, None)
}

/// Like [`database`], and lists the member with the hexadecimal `id` if there is one.
fn database_of_member(applied: u64, id: Option<&str>) -> Vec<u8> {
    let mut pages = PageWriter::new(4096);
    let keys = TreeBuilder::default().finish(&mut pages);
    let mut meta = TreeBuilder::default();
    meta.row(b"consistent_index", &applied.to_be_bytes(), &mut pages);
    let meta = meta.finish(&mut pages);
    let mut names = TreeBuilder::default();
    names.bucket(b"key", keys, &mut pages);
    if let Some(id) = id {
        let mut members = TreeBuilder::default();
        members.row(id.as_bytes(), b"{}", &mut pages);
        let members = members.finish(&mut pages);
        names.bucket(b"members", members, &mut pages);
    }
    names.bucket(b"meta", meta, &mut pages);
    let root = names.finish(&mut pages);
    [
        PageWriter::first_two(4096, root, pages.count()),
        pages.take(),
    ]
    .concat()
}

fn segment_path(number: u64) -> PathBuf {
    format!("wal/{number:016x}-0000000000000000.wal").into()
}

fn put_request(key: &str) -> pb::PutRequest {
    pb::PutRequest {
        key: key.to_owned().into(),
        ..pb::PutRequest::default()
    }
}

fn txn(ops: Vec<TxnOp>) -> pb::TxnRequest {
    let success = ops
        .into_iter()
        .map(|op| pb::RequestOp { request: Some(op) });
    pb::TxnRequest {
        success: success.collect(),
        ..pb::TxnRequest::default()
    }
}

impl EtcdTestDirectory {
    /// Returns the directory of the first member of a new cluster with `size` members.
    fn new(size: u64) -> EtcdTestDirectory {
        let files = BTreeMap::from([("snap/db".into(), database(0))]);
        let mut directory = EtcdTestDirectory {
            files,
            segments: 0,
            crc: 0,
            term: 1,
            last_index: 0,
            offsets: Vec::new(),
        };
        directory.start_segment();
        directory.record(WalRecord::SNAPSHOT, &WalSnapshotRecord::default());
        for id in 1..=size {
            directory.change_member(0, id, id);
        }
        directory.commit();
        directory.term = 2;
        directory
    }

    fn tail(&mut self) -> &mut Vec<u8> {
        self.files.entry(segment_path(self.segments)).or_default()
    }

    fn start_segment(&mut self) {
        self.segments += 1;
        self.offsets.clear();
        self.record(WalRecord::CRC, &());
        self.record(WalRecord::METADATA, &OWNER);
    }

    fn record(&mut self, kind: i64, message: &impl Message) {
        let data = message.encode_to_vec();
        self.crc = crc32c::crc32c_append(self.crc, &data);
        let mut body = WalRecord {
            kind,
            crc: self.crc,
            data: data.into(),
        }
        .encode_to_vec();
        let mut frame = (body.len() as u64).to_le_bytes();
        let padding = body.len().wrapping_neg() % 8;
        frame[7] = if padding == 0 {
            0
        } else {
            0x80 | u8::try_from(padding).unwrap()
        };
        body.resize(body.len() + padding, 0);
        let offset = self.tail().len();
        self.offsets.push(offset);
        self.tail().extend(frame.into_iter().chain(body));
    }

    fn entry(&mut self, kind: i32, message: &impl Message) {
        self.last_index += 1;
        let (term, index, data) = (self.term, self.last_index, message.encode_to_vec().into());
        self.record(
            WalRecord::ENTRY,
            &Entry {
                kind,
                term,
                index,
                data,
            },
        );
    }

    fn change_member(&mut self, kind: i32, member_id: u64, host: u64) {
        let context =
            format!(r#"{{"name":"m{member_id}","peerURLs":["http://h{host}:2380"]}}"#).into();
        self.entry(
            Entry::CONF_CHANGE,
            &ConfChange {
                kind,
                member_id,
                context,
            },
        );
    }

    fn request(&mut self, (user, auth_revision): (&'static str, u64), change: EtcdMutation) {
        let caller = Some(Caller {
            request_id: 1,
            user: user.into(),
            auth_revision,
        });
        self.entry(
            Entry::NORMAL,
            &Request {
                caller,
                change: Some(change),
            },
        );
    }

    fn put(&mut self, key: &str) {
        self.request(("", 0), EtcdMutation::Put(put_request(key)));
    }

    fn commit(&mut self) {
        self.record(
            WalRecord::HARD_STATE,
            &HardState {
                term: self.term,
                commit: self.last_index,
            },
        );
    }

    fn read(
        &self,
        apply_uncommitted: bool,
    ) -> Result<EtcdMemberData<Cursor<Vec<u8>>>, EtcdDirError> {
        let paths = EtcdMemberPaths {
            snap_dir: "snap".into(),
            wal_files: self.files.keys().cloned().collect(),
        };
        let open = |path: &Path| {
            let file = self.files.get(path).cloned().map(Cursor::new);
            file.ok_or(io::Error::from(io::ErrorKind::NotFound))
        };
        EtcdMemberData::read(
            &paths,
            open,
            WalReplayOptions {
                apply_uncommitted,
                bcrypt_cost: 4,
            },
        )
    }

    /// Reads this directory as a backup, and returns two strings:
    ///
    /// - The keys of the restored key versions, separated by spaces.
    /// - The warnings, one per line.
    fn outcome(&self, apply_uncommitted: bool) -> Result<(String, String), EtcdDirError> {
        let mut member = self.read(apply_uncommitted)?;
        let mut keys = Vec::new();
        while let Some(rows) = member.backup.rows().unwrap() {
            for row in rows.iter().filter(|row| row.table == SnapshotRowTable::Kv) {
                let at = <(i64, i64)>::unpack(&row.key).unwrap();
                let version = decode_kv(verify_checksum(KV, &at, &row.value).unwrap()).unwrap();
                keys.push(version.key.escape_ascii().to_string());
            }
        }
        Ok((keys.join(" "), member.warnings.join("\n")))
    }

    fn keys(&self) -> String {
        self.outcome(false).unwrap().0
    }

    fn error(&self) -> String {
        self.outcome(false).unwrap_err().to_string()
    }
}

#[test]
fn wal_replay_by_default_applies_uncommitted_entries_only_in_a_single_voter_cluster() {
    for (size, expected) in [(1, "a b c"), (3, "a")] {
        let mut directory = EtcdTestDirectory::new(size);
        directory.put("a");
        directory.commit();
        directory.put("b");
        directory.put("c");
        let (keys, warnings) = directory.outcome(false).unwrap();
        assert_eq!(keys, expected);
        assert_eq!(
            warnings.contains("it is unknown whether entries 5 to 6 (2 Put) were committed"),
            size == 3,
            "{warnings}"
        );
        assert_eq!(directory.outcome(true).unwrap().0, "a b c");
    }
}

#[test]
fn wal_replay_skips_entries_overwritten_by_a_new_leader() {
    let mut directory = EtcdTestDirectory::new(3);
    for key in ["a", "lost", "lost too"] {
        directory.put(key);
    }
    directory.start_segment();
    (directory.term, directory.last_index) = (3, 4);
    directory.put("b");
    directory.commit();
    assert_eq!(directory.outcome(true).unwrap().0, "a b");
}

#[test]
fn wal_entries_already_in_the_database_are_not_applied_again() {
    let mut directory = EtcdTestDirectory::new(1);
    directory.put("a");
    directory.put("b");
    directory.files.insert("snap/db".into(), database(2));
    assert_eq!(directory.keys(), "b");
    directory.files.insert("snap/db".into(), database(7));
    assert!(
        directory
            .outcome(false)
            .unwrap()
            .1
            .contains("ends at entry 3, before its database")
    );
}

#[test]
fn restore_uses_a_received_but_not_yet_installed_raft_snapshot() {
    let mut directory = EtcdTestDirectory::new(3);
    directory.put("replaced");
    let conf_state = Some(ConfState {
        voters: vec![1, 2, 3],
        learners: Vec::new(),
    });
    directory.record(
        WalRecord::SNAPSHOT,
        &WalSnapshotRecord {
            index: 50,
            term: 3,
            conf_state,
        },
    );
    (directory.term, directory.last_index) = (3, 50);
    directory.put("a");
    directory.commit();
    assert!(directory.error().contains(
        "the database's applied index is 0, but entries 1 to 50 are missing from the log"
    ));
    directory
        .files
        .insert("snap/0000000000000032.snap.db".into(), database(50));
    assert_eq!(directory.keys(), "a");
}

/// Builds an etcd data directory whose write-ahead log holds four puts. The values of the second and the fourth put
/// consist of `filler` bytes, and span several disk sectors.
fn log_with_large_values(filler: u8) -> EtcdTestDirectory {
    let mut directory = EtcdTestDirectory::new(1);
    for (key, length) in [("a", 0), ("b", 1100), ("c", 0), ("d", 1100)] {
        directory.commit();
        let value = vec![filler; length].into();
        directory.request(
            ("", 0),
            EtcdMutation::Put(pb::PutRequest {
                value,
                ..put_request(key)
            }),
        );
    }
    directory
}

#[test]
fn torn_last_wal_record_is_ignored_with_a_warning() {
    let mut intact = log_with_large_values(b'v');
    let (start, end) = (*intact.offsets.last().unwrap(), intact.tail().len());
    for written in (start + 8..end).filter(|offset| offset % 512 == 0) {
        for file_length in [written, 100_000] {
            let mut torn = intact.clone();
            torn.tail().truncate(written);
            torn.tail().resize(file_length, 0);
            let (keys, warnings) = torn.outcome(false).unwrap();
            assert_eq!(keys, "a b c");
            assert!(
                warnings.contains(&format!("at offset {start}, is incomplete")),
                "{warnings}"
            );
            torn.start_segment();
            assert!(torn.error().contains("another segment follows"));
        }
    }
}

/// The values in this test's log consist of zeros, as the unwritten part of a torn record does. A damaged record can
/// therefore be mistaken for a torn write. etcd itself would silently drop that record and all later ones.
#[test]
fn bit_flip_in_the_middle_of_the_wal_never_loses_data_silently() {
    let mut intact = log_with_large_values(0);
    intact.tail().resize(5000, 0);
    let mut rejected = 0;
    for at in 0..*intact.offsets.last().unwrap() {
        for bit in [0x08, 0x80] {
            let mut damaged = intact.clone();
            damaged.tail()[at] ^= bit;
            match damaged.outcome(false) {
                // Padding has no checksum.
                Ok((keys, _)) => assert_eq!(keys, "a b c d", "byte {at}"),
                Err(EtcdDirError::Damaged { offset, .. }) => {
                    let record = intact.offsets.iter().rfind(|start| **start <= at).unwrap();
                    assert_eq!(offset, *record as u64, "byte {at}");
                    rejected += 1;
                }
                Err(other) => panic!("byte {at}: {other}"),
            }
        }
    }
    assert!(rejected > 2000, "{rejected}");
}

#[test]
fn zeroed_sector_in_the_middle_of_the_wal_is_reported_as_damage() {
    let mut directory = log_with_large_values(b'v');
    let mut blank_record = directory.clone();
    directory.tail()[512..1024].fill(0);
    assert!(
        directory
            .error()
            .contains("is damaged in wal/0000000000000001-0000000000000000.wal at offset")
    );
    let start = blank_record.offsets[6];
    blank_record.tail()[start..start + 512].fill(0);
    assert!(blank_record.error().contains(&format!(
        "at offset {start}: a record's length field is zero"
    )));
}

#[test]
fn wal_with_a_missing_or_truncated_segment_file_is_rejected() {
    let mut intact = EtcdTestDirectory::new(1);
    for key in ["a", "b", "c"] {
        intact.start_segment();
        intact.put(key);
    }
    assert_eq!(intact.keys(), "a b c");
    let mut missing = intact.clone();
    missing.files.remove(&segment_path(3));
    assert!(missing.error().contains("is not the segment that follows"));
    let mut shortened = intact.clone();
    shortened
        .files
        .get_mut(&segment_path(3))
        .unwrap()
        .truncate(intact.offsets[2]);
    assert!(
        shortened
            .error()
            .contains("4-0000000000000000.wal at offset 0: the file does not start with")
    );
    intact.files.remove(&segment_path(1));
    assert!(
        intact
            .error()
            .contains("entries 1 to 1 are missing from the log")
    );
}

#[test]
fn wal_replay_skips_a_transaction_that_reads_a_future_revision() {
    let mut directory = EtcdTestDirectory::new(1);
    for (key, revision) in [("rejected", 9), ("accepted", 1)] {
        let read = pb::RangeRequest {
            revision,
            ..pb::RangeRequest::default()
        };
        let ops = vec![
            TxnOp::RequestPut(put_request(key)),
            TxnOp::RequestRange(read),
        ];
        directory.request(("", 0), EtcdMutation::Txn(txn(ops)));
    }
    assert_eq!(directory.keys(), "accepted");
}

#[test]
fn wal_replay_skips_unauthorised_writes() {
    let mut directory = EtcdTestDirectory::new(1);
    let perm = Some(authpb::Permission {
        perm_type: 1,
        key: "a".into(),
        range_end: "c".into(),
    });
    directory.request(
        ("", 0),
        EtcdMutation::RoleAdd(pb::AuthRoleAddRequest {
            name: "writer".into(),
        }),
    );
    directory.request(
        ("", 0),
        EtcdMutation::RoleGrantPermission(pb::AuthRoleGrantPermissionRequest {
            name: "writer".into(),
            perm,
        }),
    );
    for (name, role) in [("root", "root"), ("alice", "writer")] {
        let add = pb::AuthUserAddRequest {
            name: name.into(),
            ..pb::AuthUserAddRequest::default()
        };
        directory.request(("", 0), EtcdMutation::UserAdd(add));
        let grant = pb::AuthUserGrantRoleRequest {
            user: name.into(),
            role: role.into(),
        };
        directory.request(("", 0), EtcdMutation::UserGrantRole(grant));
    }
    directory.request(("", 0), EtcdMutation::AuthEnable(pb::AuthEnableRequest {}));
    for (caller, key) in [
        (("", 0), "anonymous"),
        (("root", 6), "old"),
        (("alice", 7), "b"),
        (("alice", 7), "c"),
    ] {
        directory.request(caller, EtcdMutation::Put(put_request(key)));
    }
    let nested = txn(vec![TxnOp::RequestPut(put_request("nested"))]);
    directory.request(
        ("alice", 7),
        EtcdMutation::Txn(txn(vec![TxnOp::RequestTxn(nested)])),
    );
    let reversed = TxnOp::RequestDeleteRange(pb::DeleteRangeRequest {
        key: "b".into(),
        range_end: "a".into(),
        prev_kv: false,
    });
    directory.request(("alice", 7), EtcdMutation::Txn(txn(vec![reversed])));
    let (keys, warnings) = directory.outcome(false).unwrap();
    assert_eq!(keys, "b");
    assert!(warnings.contains("the request in entry 14,"), "{warnings}");
    assert!(
        warnings.starts_with("it is unknown whether etcd accepted the request in entry 13,"),
        "{warnings}"
    );
}

#[test]
fn v2_api_usage_is_detected_from_key_writes_but_not_from_member_metadata() {
    let mut directory = EtcdTestDirectory::new(1);
    for (path, expected) in [("/0/members/1/attributes", false), ("/1/key", true)] {
        let request = PartlyDecodedRequest {
            v2_method: "PUT".into(),
            v2_path: path.into(),
            ..PartlyDecodedRequest::default()
        };
        directory.entry(Entry::NORMAL, &request);
        assert_eq!(directory.read(false).unwrap().has_v2_data, expected);
    }
}
