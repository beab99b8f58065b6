//! Tests of members that start with a missing or inconsistent data directory. A member without data may be new, or may
//! have been part of the cluster and lost its data.

use crate::etcdctl::EtcdctlRunner;
use crate::harness::{GatehouseCluster, GatehouseMember, WAIT_TIMEOUT, eventually};
use crate::transport::http::client::http_request;
use std::fs;
use std::net::TcpStream;
use std::os::unix::net::UnixDatagram;
use std::time::{Duration, Instant};

const WAITING_MESSAGE: &str = "this member has no data, and waits for 2 of";

fn wait_for_waiting_message(member: &GatehouseMember, times: usize) {
    eventually("the member to log that it is waiting for its peers", || {
        (member.log().matches(WAITING_MESSAGE).count() >= times).then_some(())
    });
}

#[test]
fn new_member_reports_a_waiting_status_while_peers_are_unreachable() {
    let mut cluster = GatehouseCluster::prepare(3, &[]);
    let path = cluster.members[0].data_dir.with_extension("notify");
    let systemd = UnixDatagram::bind(&path).unwrap();
    systemd.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    let mut command = cluster.members[0].command();
    command.env("NOTIFY_SOCKET", &path);
    cluster.members[0].start_with(command);
    wait_for_waiting_message(&cluster.members[0], 1);
    let address = cluster.members[0].address();
    let message =
        format!("{WAITING_MESSAGE} the peers m1, m2 to confirm that it has not run before");
    let mut bytes = [0; 200];
    let length = systemd.recv(&mut bytes).unwrap();
    let status = String::from_utf8(bytes[..length].to_vec()).unwrap();
    assert_eq!(status.trim(), format!("STATUS={message}"));
    let get = |path: &str| http_request(&address, &format!("GET {path}"), &[], "");
    assert_eq!(get("/livez").status, 200);
    let ready = get("/readyz");
    assert_eq!((ready.status, ready.body.contains(&message)), (503, true));
    let range = http_request(&address, "POST /v3/kv/range", &[], "{}");
    assert_eq!((range.status, &range.json()["code"]), (503, &14.into()));
    let health = get("/health");
    assert_eq!(
        (health.status, &health.json()["reason"]),
        (503, &message.clone().into())
    );
    let output = EtcdctlRunner::anonymous(&address).run("get key");
    assert_ne!(output.code, 0, "{}", output.stdout);
    // The member keeps repeating the log line.
    wait_for_waiting_message(&cluster.members[0], 2);
    assert!(cluster.members[0].terminate().success());
    assert!(!cluster.members[0].data_dir.join("member.redb").exists());
    cluster.members[0].start();
    cluster.members[1].start();
    eventually("the member to wait only for the third", || {
        let health = TcpStream::connect(&address).ok().map(|_| get("/health"))?;
        health.body.contains("1 of the peers m2 ").then_some(())
    });
    cluster.members[2].start();
    cluster.members[0].wait_until_ready(1);
    EtcdctlRunner::anonymous(&cluster.client_urls())
        .run("put key value")
        .assert_stdout("OK\n");
}

#[test]
fn quorum_of_new_members_forms_a_cluster_if_a_flag_allows_it() {
    let mut cluster = GatehouseCluster::prepare(3, &["--form-with-quorum"]);
    cluster.members[0].start();
    cluster.members[1].start();
    cluster.members[0].wait_until_ready(1);
    cluster.members[1].wait_until_ready(1);
    // The cluster exists, so the third member need not hear from all.
    cluster.members[1].kill();
    let late = &mut cluster.members[2];
    late.flags.retain(|flag| flag != "--form-with-quorum");
    late.start();
    late.wait_until_ready(1);
}

/// A member loses its data directory and restarts while all its peers are down. On its own, the member cannot tell this
/// from a first start, so it must wait for a peer. The peer then reports that the member has run before, and the member
/// must exit.
#[test]
fn member_restarted_with_an_empty_data_directory_exits_after_reaching_a_peer() {
    let mut cluster = GatehouseCluster::start(3, &[]);
    let first = EtcdctlRunner::anonymous(&cluster.members[0].address());
    first.run("put key value").assert_stdout("OK\n");
    for member in &mut cluster.members {
        member.kill();
    }
    fs::remove_dir_all(&cluster.members[2].data_dir).unwrap();
    cluster.members[2].start();
    wait_for_waiting_message(&cluster.members[2], 1);
    cluster.members[0].start();
    assert_eq!(cluster.members[2].wait_for_exit().code(), Some(1));
    let log = cluster.members[2].log();
    assert!(
        log.contains("has run before, and its data is not here"),
        "{log}"
    );
    cluster.members[1].start();
    cluster.members[0].wait_until_ready(2);
    first.run("get key").assert_stdout("key\nvalue\n");
}

/// A member's data directory holds a journal, `member.journal`, and a store, `member.redb`. The journal can be older
/// than the store if an operator restores the two files from different backups.
#[test]
fn startup_error_names_both_files_when_journal_is_older_than_store() {
    let mut cluster = GatehouseCluster::start(1, &[]);
    let member = &mut cluster.members[0];
    let etcdctl = EtcdctlRunner::anonymous(&member.address());
    let journal = member.data_dir.join("member.journal");
    etcdctl.run("put early 1").assert_stdout("OK\n");
    assert!(member.terminate().success());
    let counter = member.data_dir.join("member.commits");
    let early = [&journal, &counter].map(|path| fs::read(path).unwrap());
    member.start();
    member.wait_until_ready(2);
    etcdctl.run("put late 1").assert_stdout("OK\n");
    assert!(member.terminate().success());
    let late = fs::read(&journal).unwrap();
    for (path, content) in [&journal, &counter].into_iter().zip(early) {
        fs::write(path, content).unwrap();
    }
    member.start();
    assert_eq!(member.wait_for_exit().code(), Some(1));
    let log = member.log();
    let expected =
        "member.redb: the journal, member.journal, is older than the store, member.redb:";
    assert!(log.contains(expected), "{log}");
    fs::write(&journal, late).unwrap();
    member.start();
    member.wait_until_ready(3);
    etcdctl.run("get late").assert_stdout("late\n1\n");
}

#[test]
fn failed_join_names_every_peer() {
    let mut cluster = GatehouseCluster::prepare(3, &["--initial-cluster-state=existing"]);
    cluster.members[0].start();
    assert_eq!(cluster.members[0].wait_for_exit().code(), Some(1));
    let log = cluster.members[0].log();
    let (_, reasons) = log.split_once("cannot join the cluster").expect(&log);
    for peer in &cluster.members[1..] {
        assert!(
            reasons.contains(peer.peer_url().trim_start_matches("http://")),
            "{log}"
        );
    }
}

#[test]
fn member_that_waits_to_join_is_alive_but_not_ready() {
    let mut cluster = GatehouseCluster::prepare(2, &[]);
    let [first, second] = &mut cluster.members[..] else {
        unreachable!("the cluster has two members")
    };
    let (list, url) = (format!("m0={}", first.peer_url()), second.peer_url());
    first.set_initial_cluster("new", &list);
    first.start();
    first.wait_until_ready(1);
    second.set_initial_cluster("existing", &format!("{list},m1={url}"));
    second.flags.push("--election-timeout=20000".to_owned());
    second.start();
    let address = second.address();
    eventually("the listener", || TcpStream::connect(&address).ok());
    let get = |path: &str| http_request(&address, &format!("GET {path}"), &[], "");
    let asked = Instant::now();
    assert_eq!(get("/livez").status, 200);
    assert!(asked.elapsed() < Duration::from_secs(10));
    let ready = get("/readyz");
    assert_eq!(
        (ready.status, ready.body.contains("to let it join")),
        (503, true)
    );
    EtcdctlRunner::anonymous(&first.address())
        .run(&format!("member add m1 --peer-urls={url}"))
        .assert_contains("added to cluster");
    second.wait_until_ready(1);
    assert_eq!(get("/readyz").status, 200);
}
