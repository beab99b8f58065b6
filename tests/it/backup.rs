//! Tests of saving a backup and restoring a new cluster from it.

use crate::client::{Client, block_on, refusal};
use crate::cluster::agree;
use crate::etcdctl::{Etcdctl, guard};
use crate::harness::{Cluster, Member, gatehouse, run_to_end};
use gatehouse::pb::etcdserverpb as pb;
use std::fs;
use std::path::Path;
use std::process::{Command, Output};

/// Returns the `gatehouse restore` command that creates the data directory of `member` from `backup`.
pub(crate) fn restore(member: &Member, backup: &Path) -> Command {
    let mut command = gatehouse();
    command.arg("restore").arg(backup).arg("--data-dir");
    command.arg(&member.data_dir);
    command.arg(format!("--name={}", member.name()));
    command.arg(format!(
        "--initial-advertise-peer-urls={}",
        member.peer_url()
    ));
    let listed = member.flags.iter();
    command.args(listed.filter(|flag| flag.starts_with("--initial-cluster=")));
    command
}

/// Asserts that the process exited with code 1 and that its standard error contains `expected`.
#[track_caller]
pub(crate) fn fails(output: &Output, expected: &str) {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    assert!(stderr.contains(expected), "{stderr}");
}

#[test]
fn a_new_cluster_has_what_the_backup_had_and_takes_no_old_token() {
    let old = Cluster::start(1, &["--bcrypt-cost=4"]);
    let (root, alice) = guard(&old.addresses());
    root.run("put foo 1").says("OK\n");
    root.run("put foo 2").says("OK\n");
    root.run("lease grant 1000");
    let backup = old.directory().join("backup.db");
    let path = backup.to_str().unwrap();
    let token = block_on(async {
        let client = Client::anonymous(&old.members[0].address());
        client.login("root", "rootpw").await.unwrap()
    });

    let refused_save = alice.run(&format!("snapshot save {path}"));
    assert!(
        refused_save.stderr.contains("permission denied"),
        "{refused_save:?}"
    );
    assert!(!backup.exists());
    root.run(&format!("snapshot save {path}"))
        .says(&format!("Snapshot saved at {path}\n"));
    root.run("put foo later").says("OK\n");

    let mut status = gatehouse();
    status.args(["snapshot", "status", path, "--write-out=json"]);
    let status = String::from_utf8(run_to_end(status).stdout).unwrap();
    assert!(status.contains(r#""revision":3,"#), "{status}");
    root.run(&format!("snapshot status {path} --write-out=json"))
        .says(&status);

    let mut new = Cluster::prepare(3, &["--bcrypt-cost=4"]);
    for member in &mut new.members {
        let made = run_to_end(restore(member, &backup));
        assert!(made.status.success(), "{made:?}");
        fails(&run_to_end(restore(member, &backup)), "it exists already");
        member.start();
    }
    for member in &mut new.members {
        member.serves(1);
    }
    let ctl = Etcdctl::user(&new.addresses(), "alice:alicepw");
    ctl.run("get foo").says("foo\n2\n");
    assert!(ctl.run("lease list").stdout.starts_with("found 1 leases"));
    block_on(async {
        let clients = new.members.iter();
        let clients = clients.map(|member| Client::anonymous(&member.address()));
        let mut roots = Vec::new();
        for client in clients {
            let stale = client.presenting("token", &token);
            let (code, text) = refusal(stale.set("foo", "3").await).expect("an old token");
            assert_eq!(
                (code, text.as_str()),
                (16, "etcdserver: invalid auth token")
            );
            roots.push(client.logged_in("root", "rootpw").await);
        }
        roots[0].set("foo", "3").await.unwrap();
        let status = roots[0]
            .auth_status(pb::AuthStatusRequest {})
            .await
            .unwrap();
        assert!(status.auth_revision > 1 << 32, "{status:?}");
        agree(&roots).await;
    });
}

/// `testdata/gatehouse-6.backup` was written by an earlier version that used its own backup format.
#[test]
fn a_backup_of_an_earlier_version_is_restored() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/testdata");
    let stored = directory.join("gatehouse-6.backup");
    let mut new = Cluster::prepare(1, &["--bcrypt-cost=4"]);
    let whole = fs::read(&stored).unwrap();
    let damaged = new.directory().join("damaged.db");
    for (place, reason) in [
        (19, "damaged.db: it has format"),
        (100, "damaged.db: it is damaged: it does not match"),
    ] {
        let mut bytes = whole.clone();
        bytes[place] ^= 1;
        fs::write(&damaged, bytes).unwrap();
        fails(&run_to_end(restore(&new.members[0], &damaged)), reason);
    }
    let made = run_to_end(restore(&new.members[0], &stored));
    assert!(made.status.success(), "{made:?}");
    new.members[0].start();
    new.members[0].serves(1);
    let root = Etcdctl::user(&new.addresses(), "root:rootpw");
    root.run("get gone").says("gone\n4\n");
    root.run("get gone --rev 6").says("gone\n3\n");
    let alice = root.named("alice:alicepw");
    alice.run("put /app/x 1").says("OK\n");
}

#[test]
fn what_is_no_whole_backup_leaves_nothing_behind() {
    let old = Cluster::start(1, &[]);
    let ctl = Etcdctl::anonymous(&old.addresses());
    ctl.run("put foo secret").says("OK\n");
    let backup = old.directory().join("backup.db");
    let save = format!("snapshot save {}", backup.display());
    assert_eq!(ctl.run(&save).code, 0);
    let whole = fs::read(&backup).unwrap();
    let new = Cluster::prepare(1, &[]);
    let member = &new.members[0];
    let damaged = |change: &dyn Fn(&mut Vec<u8>)| {
        let mut bytes = whole.clone();
        change(&mut bytes);
        fs::write(&backup, bytes).unwrap();
        run_to_end(restore(member, &backup))
    };
    fails(
        &damaged(&|bytes| bytes.truncate(5000)),
        "backup.db: it is cut short: it has 4608 bytes of",
    );
    fails(
        &damaged(&|bytes| bytes[100] ^= 1),
        "backup.db: it is damaged: it does not match its checksum",
    );
    fails(
        &damaged(&|bytes| bytes.clear()),
        "backup.db: it is no backup of a gatehouse cluster",
    );
    fails(
        &run_to_end(restore(member, Path::new("/nowhere/at/all"))),
        "/nowhere/at/all: cannot read it: No such file",
    );
    let left: Vec<_> = fs::read_dir(new.directory()).unwrap().collect();
    assert!(left.is_empty(), "{left:?}");
}

/// Without a quorum the cluster cannot serve a backup, but one member's data directory is enough to restore from.
#[test]
fn a_cluster_without_a_majority_lives_on_from_what_one_member_has() {
    let mut old = Cluster::start(3, &["--bcrypt-cost=4"]);
    let (root, _) = guard(&old.addresses());
    root.run("put foo 1").says("OK\n");
    let last = Etcdctl::user(&old.members[0].address(), "root:rootpw");
    last.run("get foo").says("foo\n1\n");
    let backup = old.directory().join("backup.db");
    let save = |data_dir: &Path| {
        let mut save = gatehouse();
        save.args(["snapshot", "save"]).arg(&backup);
        run_to_end({
            save.arg("--data-dir").arg(data_dir);
            save
        })
    };
    fails(&save(&old.members[0].data_dir), "another process");
    fails(&save(old.directory()), "no member has run with it");
    for member in &mut old.members {
        member.kill();
    }
    // The temporary file's path is occupied by something that the command did not create.
    let taken = old.directory().join("backup.db.part");
    fs::create_dir(&taken).unwrap();
    fails(&save(&old.members[0].data_dir), "it exists already");
    fs::remove_dir(&taken).unwrap();
    let saved = save(&old.members[0].data_dir);
    assert!(saved.status.success(), "{saved:?}");

    let mut new = Cluster::prepare(1, &["--bcrypt-cost=4"]);
    let made = run_to_end(restore(&new.members[0], &backup));
    assert!(made.status.success(), "{made:?}");
    new.members[0].start();
    new.members[0].serves(1);
    let ctl = Etcdctl::user(&new.addresses(), "alice:alicepw");
    ctl.run("get foo").says("foo\n1\n");
}

/// With auth enabled, a member needs a quorum to verify that the caller is an administrator. With auth disabled, there
/// is nothing to verify.
#[test]
fn survivors_without_auth_hand_out_what_they_have() {
    let mut old = Cluster::start(3, &["--bcrypt-cost=4"]);
    let backup = old.directory().join("backup.db");
    let save = format!("snapshot save {}", backup.display());
    Etcdctl::anonymous(&old.addresses())
        .run("put foo 1")
        .says("OK\n");
    let last = Etcdctl::anonymous(&old.members[0].address());
    last.run("get foo").says("foo\n1\n");
    for at in [1, 2] {
        old.members[at].kill();
    }
    last.run(&save)
        .says(&format!("Snapshot saved at {}\n", backup.display()));
    let mut new = Cluster::prepare(1, &[]);
    let made = run_to_end(restore(&new.members[0], &backup));
    assert!(made.status.success(), "{made:?}");
    new.members[0].start();
    new.members[0].serves(1);
    Etcdctl::anonymous(&new.addresses())
        .run("get foo")
        .says("foo\n1\n");

    for at in [1, 2] {
        old.members[at].start();
        old.members[at].serves(2);
    }
    let (root, _) = guard(&old.addresses());
    let last = root.at(&old.members[0].address());
    last.run("get foo").says("foo\n1\n");
    for at in [1, 2] {
        old.members[at].kill();
    }
    let refused = last.run(&save);
    assert_ne!(refused.code, 0, "{refused:?}");
}
