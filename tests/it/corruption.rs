//! Tests corruption detection on a cluster restored from two different backups. Its members have different data, which
//! raft alone would never notice.

use crate::backup::restore;
use crate::etcdctl::Etcdctl;
use crate::harness::{Cluster, eventually, run_to_end};
use std::path::PathBuf;

/// Starts a single-member cluster, sets `foo` to `value`, and returns the cluster and the path of its backup.
fn backed_up(value: &str) -> (Cluster, PathBuf) {
    let cluster = Cluster::start(1, &[]);
    let ctl = Etcdctl::anonymous(&cluster.addresses());
    ctl.run(&format!("put foo {value}")).says("OK\n");
    let backup = cluster.directory().join("backup.db");
    let save = format!("snapshot save {}", backup.display());
    assert_eq!(ctl.run(&save).code, 0);
    (cluster, backup)
}

#[test]
fn a_member_with_other_data_does_not_start_and_stops_the_cluster_if_it_does() {
    let ((_right, right), (_wrong, wrong)) = (backed_up("right"), backed_up("wrong"));
    let mut cluster = Cluster::prepare(3, &["--initial-corrupt-check", "--corrupt-check-time=0s"]);
    for (member, backup) in cluster.members.iter().zip([&right, &right, &wrong]) {
        let made = run_to_end(restore(member, backup));
        assert!(made.status.success(), "{made:?}");
    }
    let [first, second, odd] = &mut cluster.members[..] else {
        panic!("there are three");
    };
    for member in [&mut *first, &mut *second, &mut *odd] {
        member.start();
    }
    first.serves(1);
    second.serves(1);
    assert_eq!(odd.ends().code(), Some(1));
    let log = odd.log();
    assert!(log.contains("the data of this member is corrupt"), "{log}");
    let ctl = Etcdctl::anonymous(&first.address());
    ctl.run("get foo").says("foo\nright\n");

    first.kill();
    second.kill();
    for member in [&mut *first, &mut *second, &mut *odd] {
        member.flags.retain(|flag| !flag.contains("corrupt-check"));
        let often = "--experimental-corrupt-check-time=300ms".to_owned();
        member.flags.push(often);
    }
    first.start();
    second.start();
    first.serves(2);
    second.serves(2);
    odd.start();
    let alarm = eventually("an alarm", || {
        let listed = ctl.run("alarm list").stdout;
        (!listed.is_empty()).then_some(listed)
    });
    let members = ctl.run("member list").stdout;
    let row = members.lines().find(|row| row.contains(&odd.peer_url()));
    let id = row.unwrap().split(',').next().unwrap();
    let number = u64::from_str_radix(id, 16).unwrap();
    assert_eq!(alarm, format!("memberID:{number} alarm:CORRUPT \n"));
    ctl.run("get foo").refuses(1, "etcdserver: corrupt cluster");

    eventually("a removal", || {
        let removed = ctl.run(&format!("member remove {id}"));
        (removed.code == 0).then_some(())
    });
    ctl.run("get foo").says("foo\nright\n");
}
