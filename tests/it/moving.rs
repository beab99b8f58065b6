//! Tests of migrating data from etcd to Gatehouse and back through snapshots.

use crate::backup::{fails, restore};
use crate::client::{Client, block_on};
use crate::etcd::{Etcd, Version};
use crate::etcdctl::{Etcdctl, guard};
use crate::harness::{Cluster, free_port, gatehouse, run_to_end, scratch};
use gatehouse::pb::{authpb, etcdserverpb as pb, mvccpb};
use pb::request_op::Request;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Interval, in revisions, at which a `Portrait` samples the key history.
const REVISIONS_BETWEEN: usize = 37;

/// Dump of a server's keys, leases, users and roles, as read by `root`.
struct Portrait {
    /// All key-value pairs by revision, for the current revision and a sample of earlier ones.
    keys: BTreeMap<i64, Vec<mvccpb::KeyValue>>,
    /// Granted TTL and attached keys by lease id.
    leases: BTreeMap<i64, (i64, Vec<bytes::Bytes>)>,
    /// Role names by user name.
    users: BTreeMap<String, Vec<String>>,
    roles: BTreeMap<String, Vec<authpb::Permission>>,
}

impl Portrait {
    /// Asserts that both dumps are equal and that they hold a substantial number of keys and revisions.
    #[track_caller]
    fn is(&self, other: &Portrait) {
        let revisions = |portrait: &Portrait| portrait.keys.keys().copied().collect::<Vec<_>>();
        assert!(self.keys.len() > 5, "there is a past");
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

    /// Reads a dump through `root`, sampling the history from revision `oldest` on.
    async fn of(root: &Client, oldest: i64) -> Portrait {
        let everything = |revision| pb::RangeRequest {
            key: vec![0].into(),
            range_end: vec![0].into(),
            revision,
            ..Default::default()
        };
        let newest = root.range(everything(0)).await.unwrap();
        let newest_revision = newest.header.unwrap().revision;
        let mut keys = BTreeMap::from([(newest_revision, newest.kvs)]);
        for revision in (oldest..newest_revision).step_by(REVISIONS_BETWEEN) {
            let past = root.range(everything(revision)).await.unwrap();
            keys.insert(revision, past.kvs);
        }
        let mut leases = BTreeMap::new();
        let listed = root.lease_leases(pb::LeaseLeasesRequest {}).await.unwrap();
        for pb::LeaseStatus { id } in listed.leases {
            let asked = pb::LeaseTimeToLiveRequest { id, keys: true };
            let mut lease = root.lease_time_to_live(asked).await.unwrap();
            // etcd returns the keys in arbitrary order.
            lease.keys.sort();
            leases.insert(id, (lease.granted_ttl, lease.keys));
        }
        let (mut users, mut roles) = (BTreeMap::new(), BTreeMap::new());
        let listed = root.user_list(pb::AuthUserListRequest {}).await.unwrap();
        for name in listed.users {
            let asked = pb::AuthUserGetRequest { name: name.clone() };
            users.insert(name, root.user_get(asked).await.unwrap().roles);
        }
        let listed = root.role_list(pb::AuthRoleListRequest {}).await.unwrap();
        for role in listed.roles {
            let asked = pb::AuthRoleGetRequest { role: role.clone() };
            roles.insert(role, root.role_get(asked).await.unwrap().perm);
        }
        Portrait {
            keys,
            leases,
            users,
            roles,
        }
    }
}

async fn as_root(address: &str) -> Client {
    let client = Client::anonymous(address);
    client.logged_in("root", "rootpw").await
}

/// Writes more than 20,000 keys with history, some with a lease, and compacts part of the history. Returns the
/// compaction revision.
async fn fill(client: &Client) -> i64 {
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
    revision
}

fn stored(name: &str) -> PathBuf {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/testdata");
    directory.join(name)
}

fn status(file: &Path, format: &str) -> String {
    let mut status = gatehouse();
    status.args(["snapshot", "status", "-w", format]).arg(file);
    String::from_utf8(run_to_end(status).stdout).unwrap()
}

/// Restores a single-member cluster from `backup` and waits until it is ready.
fn restored(backup: &Path) -> Cluster {
    let mut new = Cluster::prepare(1, &["--bcrypt-cost=4"]);
    let made = run_to_end(restore(&new.members[0], backup));
    assert!(made.status.success(), "{made:?}");
    new.members[0].start();
    new.members[0].serves(1);
    new
}

/// Returns the name of the installed etcd release's tool for snapshot files: `etcdutl` since 3.5, `etcdctl` before.
fn offline_tool() -> &'static str {
    let has_its_own = Version::installed() >= Some(Version([3, 5, 0]));
    if has_its_own { "etcdutl" } else { "etcdctl" }
}

/// Restores a single-member etcd cluster from `backup` and waits until it serves requests.
fn restored_in_etcd(backup: &Path) -> Etcd {
    let directory = scratch();
    let peer = format!("http://127.0.0.1:{}", free_port());
    let mut restore = Command::new(offline_tool());
    restore.args(["snapshot", "restore"]).arg(backup);
    restore.args(["--name=etcd0", "--data-dir"]);
    restore.arg(directory.path().join("etcd0.data"));
    restore.arg(format!("--initial-cluster=etcd0={peer}"));
    restore.arg(format!("--initial-advertise-peer-urls={peer}"));
    let made = run_to_end(restore);
    assert!(made.status.success(), "{made:?}");
    Etcd::start_in(directory, 1, &[])
}

#[test]
fn data_goes_from_etcd_to_a_new_cluster_and_back() {
    if Version::installed().is_none() {
        return;
    }
    let etcd = Etcd::start();
    let address = etcd.address();
    let oldest = block_on(fill(&Client::anonymous(&address)));
    let (root, _) = guard(&address);
    let directory = scratch();
    let backup = directory.path().join("etcd.db");
    let save = format!("snapshot save {}", backup.display());
    assert_eq!(root.run(&save).code, 0);
    for format in ["json", "table"] {
        let mut theirs = Command::new(offline_tool());
        theirs
            .args(["snapshot", "status", "-w", format])
            .arg(&backup);
        let theirs = String::from_utf8(run_to_end(theirs).stdout).unwrap();
        let ours = status(&backup, format);
        if Version::installed() < Some(Version([3, 6, 0])) {
            assert_eq!(ours, theirs);
        } else if format == "json" {
            // Since 3.6, `etcdutl` counts a key with several versions only once, and also prints the file's storage
            // version.
            let agreed = |text: &str| {
                let status: serde_json::Value = serde_json::from_str(text).unwrap();
                ["hash", "revision", "totalSize"].map(|name| status[name].as_u64().unwrap())
            };
            assert_eq!(agreed(&ours), agreed(&theirs));
        }
    }

    let new = restored(&backup);
    let portrait = |address: &str| {
        block_on(async {
            let root = as_root(address).await;
            Portrait::of(&root, oldest).await
        })
    };
    let before = portrait(&address);
    before.is(&portrait(&new.addresses()));
    let alice = Etcdctl::user(&new.addresses(), "alice:alicepw");
    alice.run("get foo --print-value-only").says("");
    alice
        .run("put foo 1")
        .refuses(1, "etcdserver: permission denied");
    let root = alice.named("root:rootpw");
    let past = format!("get large --rev {}", oldest - 1);
    let compacted = "etcdserver: mvcc: required revision has been compacted";
    root.run(&past).refuses(1, compacted);
    let auth = block_on(async {
        let root = as_root(&new.addresses()).await;
        root.auth_status(pb::AuthStatusRequest {}).await.unwrap()
    });
    // The auth revision was 7 after six changes. The restore raises it to invalidate every token that etcd issued.
    assert_eq!((auth.enabled, auth.auth_revision), (true, 7 + (1 << 32)));

    let backup = directory.path().join("gatehouse.db");
    let save = format!("snapshot save {}", backup.display());
    assert_eq!(root.run(&save).code, 0);
    let etcd = restored_in_etcd(&backup);
    before.is(&portrait(&etcd.address()));
    let alice = Etcdctl::user(&etcd.address(), "alice:alicepw");
    alice
        .run("put foo 1")
        .refuses(1, "etcdserver: permission denied");
    let root = alice.named("root:rootpw");
    root.run("put foo 1").says("OK\n");
    root.run(&past).refuses(1, compacted);
}

/// Covers snapshots with a checksum trailer, and without one as found in a member's data directory.
#[test]
fn snapshots_of_old_and_new_releases_are_taken() {
    for name in ["etcd/3.4.db", "etcd/3.6.db"] {
        let directory = scratch();
        let copy = directory.path().join("db");
        let mut bytes = fs::read(stored(name)).unwrap();
        bytes.truncate(bytes.len() / 512 * 512);
        fs::write(&copy, bytes).unwrap();
        assert_eq!(status(&copy, "json"), status(&stored(name), "json"));
        let new = restored(&copy);
        let alice = Etcdctl::user(&new.addresses(), "alice:alicepw");
        alice.run("put /app/x 1").says("OK\n");
        alice.named("root:rootpw").run("get gone").says("gone\n4\n");
    }
}

#[test]
fn what_is_no_whole_snapshot_of_a_known_release_leaves_nothing_behind() {
    let new = Cluster::prepare(1, &[]);
    let whole = fs::read(stored("etcd/3.6.db")).unwrap();
    let directory = scratch();
    let file = directory.path().join("snapshot.db");
    let refused = |bytes: &[u8], reason: &str| {
        fs::write(&file, bytes).unwrap();
        fails(&run_to_end(restore(&new.members[0], &file)), reason);
    };
    let length = whole.len();
    refused(&whole[..length - 4096], "snapshot.db: it is cut short");
    refused(
        &whole[..length - 1],
        "snapshot.db: it is damaged: its end is missing",
    );
    let mut flipped = whole.clone();
    flipped[length / 2] ^= 1;
    refused(&flipped, "it does not match its checksum");
    refused(
        b"SQLite format 3\0",
        "no backup of a gatehouse cluster, and no snapshot of etcd",
    );
    let mut newer = whole[..length - 32].to_vec();
    let said = b"storageVersion3.6.0";
    // The version also appears in free pages, so replace every occurrence.
    while let Some(at) = newer.windows(said.len()).position(|bytes| bytes == said) {
        newer[at + said.len() - 3] = b'7';
    }
    refused(&newer, "etcd 3.7.0 wrote it");
    let left: Vec<_> = fs::read_dir(new.directory()).unwrap().collect();
    assert!(left.is_empty(), "{left:?}");
}
