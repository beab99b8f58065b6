//! Tests of migrating data from etcd to Gatehouse and back through snapshots.

use crate::client::{GrpcTestClient, block_on};
use crate::etcd::{EtcdCluster, EtcdVersion};
use crate::etcdctl::{EtcdctlRunner, set_up_auth};
use crate::harness::{GatehouseCluster, free_port, gatehouse, run_to_exit, scratch_dir};
use crate::storage::backup::{assert_failed, restore_command};
use gatehouse::pb::{authpb, etcdserverpb as pb, mvccpb};
use pb::request_op::Request;
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Distance between the sampled revisions of a `ClusterDataDump`. The dump reads all keys at each sampled revision.
const REVISION_STEP: usize = 37;

/// Dump of a server's keys, leases, users and roles, as read by `root`.
struct ClusterDataDump {
    /// Maps a revision to all key-value pairs that existed at that revision. The map covers the current revision, as 0, and a
    /// sample of earlier revisions.
    keys: BTreeMap<i64, Vec<mvccpb::KeyValue>>,
    /// Maps each lease id to the lease's granted TTL and the keys attached to it.
    leases: BTreeMap<i64, (i64, Vec<bytes::Bytes>)>,
    /// Maps each user name to the names of that user's roles.
    users: BTreeMap<String, Vec<String>>,
    roles: BTreeMap<String, Vec<authpb::Permission>>,
}

impl ClusterDataDump {
    /// Asserts that `self` and `other` are equal. Also asserts that the dumps hold many keys and revisions, so that
    /// nearly empty dumps cannot pass.
    #[track_caller]
    fn assert_same_as(&self, other: &ClusterDataDump) {
        let revisions = |dump: &ClusterDataDump| dump.keys.keys().copied().collect::<Vec<_>>();
        assert!(
            self.keys.len() > 5,
            "the dump must cover more than five revisions"
        );
        assert!(self.keys.values().all(|keys| keys.len() > 15_000));
        assert_eq!(revisions(self), revisions(other));
        for (revision, keys) in &self.keys {
            let differing = keys.iter().zip(&other.keys[revision]);
            let differing = differing.into_iter().find(|(one, other)| one != other);
            assert_eq!(differing, None, "at revision {revision}");
            assert_eq!(keys.len(), other.keys[revision].len());
        }
        assert_eq!(self.leases, other.leases);
        assert_eq!(self.users, other.users);
        assert_eq!(self.roles, other.roles);
    }

    /// Reads all keys, leases, users and roles through `root`, a client that is logged in as the administrator. The
    /// keys are also read at a sample of the revisions from `oldest` to `last`, the revision of the last write.
    async fn read(root: &GrpcTestClient, oldest: i64, last: i64) -> ClusterDataDump {
        let everything = |revision| pb::RangeRequest {
            key: vec![0].into(),
            range_end: vec![0].into(),
            revision,
            ..Default::default()
        };
        let newest = root.range(everything(0)).await.unwrap();
        let mut keys = BTreeMap::from([(0, newest.kvs)]);
        for revision in (oldest..last).step_by(REVISION_STEP) {
            let response = root.range(everything(revision)).await.unwrap();
            keys.insert(revision, response.kvs);
        }
        let mut leases = BTreeMap::new();
        let listed = root.lease_leases(pb::LeaseLeasesRequest {}).await.unwrap();
        for pb::LeaseStatus { id } in listed.leases {
            let request = pb::LeaseTimeToLiveRequest { id, keys: true };
            let mut lease = root.lease_time_to_live(request).await.unwrap();
            // etcd returns the keys in arbitrary order.
            lease.keys.sort();
            leases.insert(id, (lease.granted_ttl, lease.keys));
        }
        let (mut users, mut roles) = (BTreeMap::new(), BTreeMap::new());
        let listed = root.user_list(pb::AuthUserListRequest {}).await.unwrap();
        for name in listed.users {
            let request = pb::AuthUserGetRequest { name: name.clone() };
            users.insert(name, root.user_get(request).await.unwrap().roles);
        }
        let listed = root.role_list(pb::AuthRoleListRequest {}).await.unwrap();
        for role in listed.roles {
            let request = pb::AuthRoleGetRequest { role: role.clone() };
            roles.insert(role, root.role_get(request).await.unwrap().perm);
        }
        ClusterDataDump {
            keys,
            leases,
            users,
            roles,
        }
    }
}

async fn as_root(address: &str) -> GrpcTestClient {
    let client = GrpcTestClient::anonymous(address);
    client.logged_in("root", "rootpw").await
}

/// Writes more than 20,000 keys. Some keys are written several times, and some have a lease. Then compacts part of the
/// history, and returns the compaction revision and the last one.
async fn fill(client: &GrpcTestClient) -> (i64, i64) {
    let id = 7;
    let lease = pb::LeaseGrantRequest { id, ttl: 5000 };
    client.lease_grant(lease).await.unwrap();
    let put = |at: usize, round: usize| pb::PutRequest {
        key: format!("foo/{:05}", at * 31 % 26_000).into(),
        value: format!("{at} in round {round}").into(),
        lease: if at.is_multiple_of(100) { id } else { 0 },
        ..Default::default()
    };
    let mut revision = 0;
    for round in 0..320 {
        let puts = (0..100).map(|at| put(round * 100 + at, round));
        let puts = puts.map(|put| pb::RequestOp {
            request: Some(Request::RequestPut(put)),
        });
        let txn = pb::TxnRequest {
            success: puts.collect(),
            ..Default::default()
        };
        revision = client.txn(txn).await.unwrap().header.unwrap().revision;
        let deleted = pb::DeleteRangeRequest {
            key: format!("foo/{:05}", round * 40).into(),
            range_end: format!("foo/{:05}", round * 40 + 10).into(),
            ..Default::default()
        };
        client.delete_range(deleted).await.unwrap();
    }
    let revision = revision - 300;
    let compaction = pb::CompactionRequest {
        revision,
        physical: true,
    };
    client.compact(compaction).await.unwrap();
    client.set("large", &"x".repeat(100_000)).await.unwrap();
    (revision, revision + 302)
}

/// Returns the path of a file in `tests/it/testdata`.
pub(crate) fn testdata_path(name: &str) -> PathBuf {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/testdata");
    directory.join(name)
}

fn snapshot_status(file: &Path, format: &str) -> String {
    let mut status = gatehouse();
    status.args(["snapshot", "status", "-w", format]).arg(file);
    String::from_utf8(run_to_exit(status).stdout).unwrap()
}

/// Restores a single-member cluster from `backup` and waits until it is ready.
pub(crate) fn restore_gatehouse(backup: &Path) -> GatehouseCluster {
    restore_with_flags(backup, &[])
}

fn restore_with_flags(backup: &Path, flags: &[&str]) -> GatehouseCluster {
    let mut new = GatehouseCluster::prepare(1, &["--bcrypt-cost=4"]);
    let mut restore = restore_command(&new.members[0], backup);
    restore.args(flags);
    let output = run_to_exit(restore);
    assert!(output.status.success(), "{output:?}");
    new.members[0].start();
    new.members[0].wait_until_ready(1);
    new
}

/// Returns the name of the installed tool that works on etcd's snapshot files. The tool is `etcdutl` in etcd 3.5 and
/// later, and `etcdctl` in earlier releases.
pub(crate) fn offline_tool() -> &'static str {
    let has_etcdutl = EtcdVersion::installed() >= Some(EtcdVersion([3, 5, 0]));
    if has_etcdutl { "etcdutl" } else { "etcdctl" }
}

/// Restores a single-member etcd cluster from `backup` and waits until it serves requests.
pub(crate) fn restore_etcd(backup: &Path) -> EtcdCluster {
    let directory = scratch_dir();
    let peer = format!("http://127.0.0.1:{}", free_port());
    let mut restore = Command::new(offline_tool());
    restore.args(["snapshot", "restore"]).arg(backup);
    restore.args(["--name=m0", "--data-dir"]);
    restore.arg(directory.path().join("m0.data"));
    restore.arg(format!("--initial-cluster=m0={peer}"));
    restore.arg(format!("--initial-advertise-peer-urls={peer}"));
    let output = run_to_exit(restore);
    assert!(output.status.success(), "{output:?}");
    EtcdCluster::start_in(directory, 1, &[])
}

#[test]
fn data_survives_migration_from_etcd_and_back() {
    if EtcdVersion::installed().is_none() {
        return;
    }
    let etcd = EtcdCluster::start();
    let address = etcd.address();
    let (oldest, last) = block_on(fill(&GrpcTestClient::anonymous(&address)));
    let (root, _) = set_up_auth(&address);
    let directory = scratch_dir();
    let backup = directory.path().join("etcd.db");
    let save = format!("snapshot save {}", backup.display());
    assert_eq!(root.run(&save).code, 0);
    for format in ["json", "table"] {
        let mut theirs = Command::new(offline_tool());
        theirs
            .args(["snapshot", "status", "-w", format])
            .arg(&backup);
        let theirs = String::from_utf8(run_to_exit(theirs).stdout).unwrap();
        let ours = snapshot_status(&backup, format);
        if EtcdVersion::installed() < Some(EtcdVersion([3, 6, 0])) {
            assert_eq!(ours, theirs);
        } else if format == "json" {
            // Since 3.6, `etcdutl` counts a key with several versions only once, and also prints the file's storage
            // version.
            let common_fields = |text: &str| {
                let status: serde_json::Value = serde_json::from_str(text).unwrap();
                ["hash", "revision", "totalSize"].map(|name| status[name].as_u64().unwrap())
            };
            assert_eq!(common_fields(&ours), common_fields(&theirs));
        }
    }

    let new = restore_gatehouse(&backup);
    let dump = |address: &str| {
        block_on(async {
            let root = as_root(address).await;
            ClusterDataDump::read(&root, oldest, last).await
        })
    };
    let before = dump(&address);
    before.assert_same_as(&dump(&new.addresses()));
    let alice = EtcdctlRunner::user(&new.addresses(), "alice:alicepw");
    alice.run("get foo --print-value-only").assert_stdout("");
    alice
        .run("put foo 1")
        .assert_error(1, "etcdserver: permission denied");
    let root = alice.with_user("root:rootpw");
    let old_read = format!("get large --rev {}", oldest - 1);
    let compacted = "etcdserver: mvcc: required revision has been compacted";
    root.run(&old_read).assert_error(1, compacted);
    let auth = block_on(async {
        let root = as_root(&new.addresses()).await;
        root.auth_status(pb::AuthStatusRequest {}).await.unwrap()
    });
    // The auth revision was 7 after six changes. The restore raises it to invalidate every token that etcd issued.
    assert!(
        auth.enabled && auth.auth_revision >= 7 + (1 << 32),
        "{auth:?}"
    );

    let backup = directory.path().join("gatehouse.db");
    let save = format!("snapshot save {}", backup.display());
    assert_eq!(root.run(&save).code, 0);
    let etcd = restore_etcd(&backup);
    before.assert_same_as(&dump(&etcd.address()));
    // No write has followed the restore, so no key has the revision that Gatehouse's clients have seen.
    let revision = |address: &str| {
        block_on(async {
            let status = as_root(address).await.status(pb::StatusRequest {}).await;
            status.unwrap().header.unwrap().revision
        })
    };
    assert_eq!(revision(&etcd.address()), revision(&new.addresses()));
    let alice = EtcdctlRunner::user(&etcd.address(), "alice:alicepw");
    alice
        .run("put foo 1")
        .assert_error(1, "etcdserver: permission denied");
    let root = alice.with_user("root:rootpw");
    root.run("put foo 1").assert_stdout("OK\n");
    root.run(&old_read).assert_error(1, compacted);
}

/// The test covers two kinds of file. A saved snapshot ends with a checksum. A database file copied from an etcd
/// member's data directory has no checksum.
#[test]
fn snapshots_of_etcd_3_4_to_3_7_are_restored() {
    for name in ["etcd/3.4.db", "etcd/3.6.db", "etcd/3.7.db"] {
        let directory = scratch_dir();
        let copy = directory.path().join("db");
        let mut bytes = fs::read(testdata_path(name)).unwrap();
        bytes.truncate(bytes.len() / 512 * 512);
        fs::write(&copy, bytes).unwrap();
        assert_eq!(
            snapshot_status(&copy, "json"),
            snapshot_status(&testdata_path(name), "json")
        );
        let new = restore_with_flags(&copy, &["--skip-hash-check"]);
        let alice = EtcdctlRunner::user(&new.addresses(), "alice:alicepw");
        alice.run("put /app/x 1").assert_stdout("OK\n");
        alice
            .with_user("root:rootpw")
            .run("get gone")
            .assert_stdout("gone\n4\n");
    }
}

#[test]
fn damaged_or_unsupported_etcd_snapshot_is_rejected_and_leaves_no_files() {
    let new = GatehouseCluster::prepare(1, &[]);
    let intact = fs::read(testdata_path("etcd/3.6.db")).unwrap();
    let directory = scratch_dir();
    let file = directory.path().join("snapshot.db");
    let assert_rejected = |bytes: &[u8], reason: &str| {
        fs::write(&file, bytes).unwrap();
        assert_failed(
            &run_to_exit(restore_command(&new.members[0], &file)),
            reason,
        );
    };
    let length = intact.len();
    assert_rejected(&intact[..length - 32], "it has no checksum");
    assert_rejected(
        &intact[..length - 4096],
        "snapshot.db: the file is truncated",
    );
    assert_rejected(
        &intact[..length - 1],
        "snapshot.db: the file is damaged: the end of the backup is missing",
    );
    let mut flipped = intact.clone();
    flipped[length / 2] ^= 1;
    assert_rejected(&flipped, "the backup does not match its checksum");
    assert_rejected(
        b"SQLite format 3\0",
        "neither a gatehouse backup nor an etcd snapshot",
    );
    let mut newer = intact[..length - 32].to_vec();
    let version_field = b"storageVersion3.6.0";
    // The version also appears in free pages, so replace every occurrence.
    while let Some(at) = newer
        .windows(version_field.len())
        .position(|bytes| bytes == version_field)
    {
        newer[at + version_field.len() - 3] = b'8';
    }
    newer.extend(Sha256::digest(&newer));
    assert_rejected(&newer, "the snapshot was written by etcd 3.8.0");
    let leftovers: Vec<_> = fs::read_dir(new.directory()).unwrap().collect();
    assert!(leftovers.is_empty(), "{leftovers:?}");
}
