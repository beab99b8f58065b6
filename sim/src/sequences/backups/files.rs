//! Generates backups in etcd's format and in the legacy format, each valid or with one defect.

use crate::sequences::formats::{legacy_backup, parts, state_rows, with_sha256};
use crate::sequences::key_model::{KeyModel, KeyVersion, key_value};
use crate::sequences::keys::add_revisions;
use crate::sequences::random::between;
use gatehouse::bolt::{PageWriter, TreeBuilder};
use gatehouse::pb::{authpb, leasepb::Lease, mvccpb::KeyValue};
use gatehouse::state::PermissionKind;
use gatehouse_plans::rng::Rng;
use prost::Message as _;
use std::collections::BTreeMap;

/// The applied index of every backup.
const INDEX: u64 = 50;

const PAGE_BYTES: u64 = 1024;

/// A role of etcd with the name of a maintenance role, about which a restore must warn.
pub(super) const ROLE: &str = "gatehouse:backup";

/// A key and its value.
type Row = (Vec<u8>, Vec<u8>);

type Buckets = BTreeMap<&'static str, BTreeMap<Vec<u8>, Vec<u8>>>;

pub(super) struct Backup {
    pub(super) bytes: Vec<u8>,
    /// A part of the error with which the file must be rejected.
    pub(super) error: Option<&'static str>,
    /// The keys that a restore must produce.
    pub(super) model: KeyModel,
    /// The access that the restored role grants, if the file has a role.
    pub(super) access: Option<PermissionKind>,
    /// A part of each warning that a restore must give.
    pub(super) remarks: Vec<&'static str>,
    /// The number of keys in the file's summary.
    pub(super) total_keys: usize,
    /// The hash in the file's summary.
    pub(super) hash: u32,
}

/// Returns a history that may be compacted.
pub(super) fn random_model(rng: &mut Rng) -> KeyModel {
    let mut model = KeyModel::new();
    add_revisions(&mut model, between(rng, 2, 8), rng);
    if rng.chance(0.5) {
        model.compacted = between(rng, 1, model.revision);
    }
    model
}

fn revision_key(main: i64, sub: i64) -> Vec<u8> {
    [&main.to_be_bytes()[..], b"_", &sub.to_be_bytes()].concat()
}

fn etcd_row(version: &KeyVersion) -> Row {
    let (mut key, mut row) = (
        revision_key(version.0.main, version.0.sub),
        key_value(version),
    );
    if version.1.tombstone {
        key.push(b't');
        row.mod_revision = 0;
    }
    (key, row.encode_to_vec())
}

fn buckets(model: &KeyModel, compaction_row: &str) -> Buckets {
    let mut meta = BTreeMap::from([(b"consistent_index".to_vec(), INDEX.to_be_bytes().to_vec())]);
    if model.compacted > 0 {
        meta.insert(compaction_row.into(), revision_key(model.compacted, 0));
    }
    [
        ("key", model.versions.iter().map(etcd_row).collect()),
        ("meta", meta),
    ]
    .into()
}

fn bolt_file(buckets: &Buckets) -> Vec<u8> {
    let (mut pages, mut names) = (PageWriter::new(PAGE_BYTES), TreeBuilder::default());
    for (name, rows) in buckets {
        let mut tree = TreeBuilder::default();
        rows.iter()
            .for_each(|(key, value)| tree.row(key, value, &mut pages));
        let root = tree.finish(&mut pages);
        names.bucket(name.as_bytes(), root, &mut pages);
    }
    let root = names.finish(&mut pages);
    [
        PageWriter::first_two(PAGE_BYTES, root, pages.count()),
        pages.take(),
    ]
    .concat()
}

/// Returns a valid snapshot of etcd.
pub(super) fn etcd_file(model: &KeyModel) -> Vec<u8> {
    let mut buckets = buckets(model, "finishedCompactRev");
    let role = authpb::Role {
        name: ROLE.into(),
        ..Default::default()
    };
    buckets.insert("authRoles", [(ROLE.into(), role.encode_to_vec())].into());
    with_sha256(&bolt_file(&buckets))
}

/// At times returns a bucket, a row that makes it invalid, and a part of the error. `next` is the next revision.
fn random_defect(next: i64, rng: &mut Rng) -> Option<(&'static str, Row, &'static str)> {
    const MISSING: &str = "a revision is missing";
    const INVALID: &str = "cannot be decoded";
    let row = |key: &[u8], value: &[u8]| (key.to_vec(), value.to_vec());
    let version = |(create_revision, mod_revision, version)| {
        let key = "a".into();
        KeyValue {
            key,
            create_revision,
            mod_revision,
            version,
            ..Default::default()
        }
        .encode_to_vec()
    };
    let deletion = |(main, sub)| {
        (
            [&revision_key(main, sub)[..], b"t"].concat(),
            version((0, 0, 0)),
        )
    };
    let wrong = [
        (next, next - 1, 1),
        (next + 1, next, 1),
        (0, next, 1),
        (next, next, 0),
    ];
    let lease_6 = Lease {
        id: 6,
        ttl: 9,
        ..Default::default()
    }
    .encode_to_vec();
    Some(match rng.between(1, 16) {
        1 => ("meta", row(b"storageVersion", b"3.8.0"), "by etcd 3.8"),
        2 => ("cluster", row(b"clusterVersion", b"4.0.0"), "by etcd 4.0"),
        3 => ("gatehouse", row(b"format", &[0, 0, 0, 7]), "has format 7"),
        4 => ("key", deletion((next + 1, 0)), MISSING),
        5 => ("key", deletion((next, 1)), MISSING),
        6 => ("key", deletion(rng.one_of(&[(next, -1), (0, 0)])), INVALID),
        7 => (
            "key",
            (revision_key(next, 0), version(rng.one_of(&wrong))),
            INVALID,
        ),
        8 => (
            "lease",
            row(&5_i64.to_be_bytes(), &lease_6),
            "id of another lease",
        ),
        _ => return None,
    })
}

/// Returns the row of a role that lists one key twice, as etcd allows, and the access that it grants.
fn random_role(rng: &mut Rng) -> (Vec<u8>, PermissionKind) {
    let types = [(); 2].map(|()| rng.one_of(&[0, 1, 2]));
    let permission = |perm_type| authpb::Permission {
        perm_type,
        key: "a".into(),
        ..Default::default()
    };
    let role = authpb::Role {
        name: ROLE.into(),
        key_permission: types.map(permission).into(),
    };
    let access = match types {
        [0, 0] => PermissionKind::Read,
        [1, 1] => PermissionKind::Write,
        _ => PermissionKind::ReadWrite,
    };
    (role.encode_to_vec(), access)
}

pub(super) fn random_etcd_backup(rng: &mut Rng) -> Backup {
    let mut model = random_model(rng);
    let (before_bump, bump) = (model.compacted, model.revision + between(rng, 1, 1_000));
    let is_bumped = rng.chance(0.4);
    if is_bumped {
        // As after `etcdutl snapshot restore --bump-revision`, with or without its compaction.
        (model.revision, model.compacted) = (bump, rng.one_of(&[before_bump, bump]));
        add_revisions(&mut model, between(rng, 0, 2), rng);
    }
    let mut buckets = buckets(
        &model,
        rng.one_of(&["scheduledCompactRev", "finishedCompactRev"]),
    );
    let mut set = |bucket, key: &[u8], value: &[u8]| {
        buckets
            .entry(bucket)
            .or_default()
            .insert(key.into(), value.into())
    };
    if is_bumped {
        set("key", &revision_key(bump, 0), &[]);
        model.compacted = bump;
    }
    let mut remarks = Vec::new();
    if rng.chance(0.3) {
        set("other", b"k", b"v");
        remarks.push("bucket `other` is unknown");
    }
    let role = rng.chance(0.5).then(|| random_role(rng));
    if let Some((row, _)) = &role {
        set("authRoles", ROLE.as_bytes(), row);
        remarks.push(ROLE);
    }
    set("cluster", b"clusterVersion", b"3.5.0");
    match rng.one_of(&["", "3.6.0", "3.7.0"]) {
        // The warning about v2 data is only for files that etcd has written.
        "" if rng.chance(0.3) => drop(set("gatehouse", b"format", &[0, 0, 0, 6])),
        "" => remarks.push("v2 API"),
        version => drop(set("meta", b"storageVersion", version.as_bytes())),
    }
    let error = random_defect(model.revision + 1, rng).map(|(bucket, (key, value), error)| {
        set(bucket, &key, &value);
        error
    });
    let total_keys = buckets.values().map(BTreeMap::len).sum();
    // As in etcd, the hash covers the name and the rows of each bucket.
    let mut hashed = Vec::new();
    for (name, rows) in &buckets {
        hashed.extend(name.bytes());
        hashed.extend(rows.iter().flat_map(|(key, value)| key.iter().chain(value)));
    }
    let backup = Backup {
        bytes: bolt_file(&buckets),
        error,
        model,
        access: role.map(|(_, access)| access),
        remarks,
        total_keys,
        hash: crc32c::crc32c(&hashed),
    };
    backup.finish(rng)
}

pub(super) fn random_legacy_backup(rng: &mut Rng) -> Backup {
    const INVALID: &str = "a batch of rows has an invalid";
    let (mut model, defect) = (random_model(rng), rng.between(1, 12));
    if defect == 6 {
        model.compacted = i64::MAX;
    }
    let mut rows = state_rows(&model, (INDEX, 1));
    if let (7, Some(row)) = (defect, rows.get_mut(1)) {
        row.key.truncate(15);
    }
    let mut versions = model.versions.iter().zip(1..);
    let first_kept = versions.find(|((at, _), _)| at.main > model.compacted);
    let gap = first_kept
        .filter(|_| defect == 5)
        .map(|(_, at)| rows.remove(at));
    let mut parts = parts(&rows, rng.one_of(&[1, 4, 100]));
    let at = rng.one_of(&Vec::from_iter(0..parts.len()));
    let mut format = 6;
    match defect {
        1 => parts[at].number += 1,
        2 => parts[at].checksum ^= 1,
        3 => format = rng.one_of(&[5, 7]),
        _ => {}
    }
    let mut bytes = legacy_backup(format, &parts);
    if defect == 4 {
        // The highest byte of the first part's length.
        bytes[20] = rng.one_of(&[1, 255]);
    }
    let error = match defect {
        1 | 2 | 4 => Some(INVALID),
        3 => Some("the backup has format"),
        6 => Some("is out of range"),
        7 if rows.len() > 1 => Some("has an invalid key"),
        _ => gap.map(|_| "a revision is missing"),
    };
    let total_keys = model.versions.len();
    let hash = parts.last().map_or(0, |part| (part.checksum >> 32) as u32);
    Backup {
        bytes,
        error,
        model,
        access: None,
        remarks: Vec::new(),
        total_keys,
        hash,
    }
    .finish(rng)
}

impl Backup {
    /// Appends the SHA-256, and at times damages a valid file afterwards.
    fn finish(mut self, rng: &mut Rng) -> Backup {
        self.bytes = with_sha256(&self.bytes);
        let last = self.bytes.len() - 1;
        match rng.between(1, 8) {
            1 if self.error.is_none() => {
                self.bytes[last] ^= 1;
                self.error = Some("does not match its checksum");
            }
            2 if self.error.is_none() => {
                let is_legacy = self.bytes.starts_with(b"gatehouse");
                let is_short = is_legacy && rng.chance(0.5);
                self.bytes.truncate(if is_short {
                    rng.one_of(&[16, 19, 20])
                } else {
                    last
                });
                self.error = Some("the end of the backup is missing");
            }
            _ => {}
        }
        self
    }
}
