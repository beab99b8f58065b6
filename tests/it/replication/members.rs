//! Tests of listing, adding, promoting and removing members with `etcdctl member`.

use crate::client::{GrpcTestClient, block_on};
use crate::etcdctl::{EtcdctlRunner, set_up_auth};
use crate::harness::{GatehouseCluster, GatehouseMember, eventually};
use crate::replication::cluster::assert_members_agree;
use crate::transport::http::client::http_request;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::{Channel, ChannelOptions};
use tonic::{Code, Request};

/// Returns the sorted output lines of `etcdctl member list`, with the member ids removed.
pub(crate) fn member_rows(etcdctl: &EtcdctlRunner) -> Vec<String> {
    let output = etcdctl.run("member list");
    let row = |line: &str| line.split_once(", ").map(|(_, row)| row.to_owned());
    let mut rows: Vec<String> = output.stdout.lines().filter_map(row).collect();
    rows.sort();
    rows
}

/// Returns the row that `etcdctl member list` is expected to print for `member`, if it is a voting member that has
/// started. The member id is left out.
pub(crate) fn started_row(member: &GatehouseMember) -> String {
    let (name, peer, client) = (member.name(), member.peer_url(), member.address());
    format!("started, {name}, {peer}, http://{client}, false")
}

#[track_caller]
fn check_member_list(size: usize) {
    let cluster = GatehouseCluster::start(size, &["--bcrypt-cost=4"]);
    let expected: Vec<String> = cluster.members.iter().map(started_row).collect();
    for member in &cluster.members {
        let etcdctl = EtcdctlRunner::anonymous(&member.address());
        // A member answers from its local state, which may not yet show that the others have started.
        eventually("all members in the list", || {
            (member_rows(&etcdctl) == expected).then_some(())
        });
    }
    let (_, alice) = set_up_auth(&cluster.addresses());
    assert_eq!(member_rows(&alice), expected);
    let refused = EtcdctlRunner::anonymous(&cluster.addresses()).run("member list");
    refused.assert_error(1, "etcdserver: user name is empty");
}

#[test]
fn member_list_of_single_member_cluster_is_complete_and_requires_login() {
    check_member_list(1);
}

#[test]
fn member_list_of_three_member_cluster_is_complete_and_requires_login() {
    check_member_list(3);
}

/// Configures `size` members, but starts only the first one, as a single-member cluster. Returns the cluster, and the
/// `--initial-cluster` value with which the first member was started.
fn start_first_member(size: usize) -> (GatehouseCluster, String) {
    let mut cluster = GatehouseCluster::prepare(size, &["--bcrypt-cost=4"]);
    let first = &mut cluster.members[0];
    let list = cluster_entry(first);
    first.set_initial_cluster("new", &list);
    first.start();
    first.wait_until_ready(1);
    (cluster, list)
}

/// Returns the member's entry in `--initial-cluster`: `name=peer-url`.
pub(crate) fn cluster_entry(member: &GatehouseMember) -> String {
    format!("{}={}", member.name(), member.peer_url())
}

/// Adds `member` to the cluster by running `etcdctl member add` with `extra_flags`. Then starts the member and waits
/// until it is ready. `list` is the cluster's `--initial-cluster` value, and the new member is appended to it.
pub(crate) fn join(
    etcdctl: &EtcdctlRunner,
    member: &mut GatehouseMember,
    extra_flags: &str,
    list: &mut String,
) {
    let line = format!(
        "member add {} --peer-urls={} {extra_flags}",
        member.name(),
        member.peer_url()
    );
    run_until_success(etcdctl, line.trim());
    list.push(',');
    list.push_str(&cluster_entry(member));
    member.set_initial_cluster("existing", list);
    member.start();
    member.wait_until_ready(1);
}

/// Retries the `etcdctl` command `line` until it succeeds, and returns its output. Retries are needed because
/// Gatehouse, like etcd, rejects a membership change while members are joining or lagging.
fn run_until_success(etcdctl: &EtcdctlRunner, line: &str) -> String {
    eventually(line, || {
        let output = etcdctl.run(line);
        (output.code == 0).then_some(output.stdout)
    })
}

/// Counts the warnings about unreachable peers that `member` has logged.
fn unreachable_count(member: &GatehouseMember) -> usize {
    member.log().matches("cannot be reached").count()
}

/// Returns the id that `member list` shows for `member`.
fn id_of(etcdctl: &EtcdctlRunner, member: &GatehouseMember) -> String {
    let url = member.peer_url();
    let list = etcdctl.run("member list").stdout;
    let row = list.lines().find(|row| row.contains(&url));
    let row = row.unwrap_or_else(|| panic!("{url} is not in\n{list}"));
    row.split(',').next().unwrap().to_owned()
}

#[test]
fn cluster_grows_to_three_members_and_shrinks_back_to_one() {
    let (mut cluster, mut list) = start_first_member(3);
    let first = EtcdctlRunner::anonymous(&cluster.members[0].address());
    first.run("put before 1").assert_stdout("OK\n");

    join(&first, &mut cluster.members[1], "--learner", &mut list);
    let learner = EtcdctlRunner::anonymous(&cluster.members[1].address());
    for (version, code) in [
        ("3.4", Code::Unavailable),
        ("3.5", Code::Unavailable),
        ("3.6", Code::FailedPrecondition),
        ("", Code::FailedPrecondition),
    ] {
        let mut request = Request::new(pb::RangeRequest {
            key: "before".into(),
            ..pb::RangeRequest::default()
        });
        request
            .metadata_mut()
            .insert("client-api-version", version.parse().unwrap());
        let status = block_on(async {
            let channel = Channel::new(cluster.members[1].address(), ChannelOptions::default());
            pb::kv_client::KvClient::new(channel)
                .range(request)
                .await
                .unwrap_err()
        });
        assert_eq!(
            (status.code(), status.message()),
            (code, "etcdserver: rpc not supported for learner")
        );
    }
    learner
        .run("get before --consistency=s")
        .assert_stdout("before\n1\n");
    let id = id_of(&first, &cluster.members[1]);
    run_until_success(&first, &format!("member promote {id}"));
    eventually("a read at the promoted member", || {
        (learner.run("get before").code == 0).then_some(())
    });

    join(&first, &mut cluster.members[2], "", &mut list);
    let expected: Vec<String> = cluster.members.iter().map(started_row).collect();
    let last = EtcdctlRunner::anonymous(&cluster.members[2].address());
    eventually("all members in the list", || {
        (member_rows(&last) == expected).then_some(())
    });
    first.run("put after 2").assert_stdout("OK\n");
    last.run("get after").assert_stdout("after\n2\n");

    // The first member has been the leader so far. It exits when it is removed, and the others continue.
    let id = id_of(&last, &cluster.members[0]);
    run_until_success(&last, &format!("member remove {id}"));
    assert!(cluster.members[0].wait_for_exit().success());
    let log = cluster.members[0].log();
    assert!(log.contains("has been removed from the cluster"), "{log}");
    run_until_success(&last, "put alone 3");
    let id = id_of(&last, &cluster.members[1]);
    run_until_success(&last, &format!("member remove {id}"));
    assert!(cluster.members[1].wait_for_exit().success());
    run_until_success(&last, "put alone 4");
    let id = id_of(&last, &cluster.members[2]);
    let too_few_members = "etcdserver: re-configuration failed due to not enough started members";
    last.run(&format!("member remove {id}"))
        .assert_error(1, too_few_members);

    // A restart with different flags does not move a member to another cluster, and a removed member stays removed.
    cluster.members[2].kill();
    let current_entry = cluster_entry(&cluster.members[2]);
    cluster.members[2].set_initial_cluster("new", &current_entry);
    cluster.members[2].start();
    cluster.members[2].wait_until_ready(2);
    last.run("get alone").assert_stdout("alone\n4\n");
    cluster.members[0].start();
    assert!(cluster.members[0].wait_for_exit().success());
}

#[test]
fn dead_member_cannot_rejoin_after_being_replaced() {
    let mut cluster = GatehouseCluster::prepare(4, &["--bcrypt-cost=4"]);
    let entries: Vec<String> = cluster.members.iter().map(cluster_entry).collect();
    let mut list = entries[..3].join(",");
    for member in &mut cluster.members[..3] {
        member.set_initial_cluster("new", &list);
        member.start();
    }
    for member in &mut cluster.members[..3] {
        member.wait_until_ready(1);
    }
    let address = cluster.members[0].address();
    let (root, alice) = set_up_auth(&address);
    let before: Vec<usize> = cluster.members[..2].iter().map(unreachable_count).collect();
    cluster.members[2].kill();
    let dead = id_of(&root, &cluster.members[2]);
    let url = cluster.members[3].peer_url();

    // A caller without permission gets an auth error, which reveals nothing about the cluster's health or members.
    let add = format!("member add m3 --peer-urls={url}");
    for line in [add.as_str(), &format!("member remove {dead}")] {
        alice
            .run(line)
            .assert_error(1, "etcdserver: permission denied");
        EtcdctlRunner::anonymous(&address)
            .run(line)
            .assert_error(1, "etcdserver: user name is empty");
    }
    eventually("both members to log that their peer is unreachable", || {
        let now: Vec<usize> = cluster.members[..2].iter().map(unreachable_count).collect();
        (now[0] > before[0] && now[1] > before[1]).then_some(())
    });
    root.run(&add)
        .assert_error(1, "etcdserver: unhealthy cluster");
    root.run("member remove 1")
        .assert_error(1, "etcdserver: member not found");
    run_until_success(&root, &format!("member remove {dead}"));
    join(&root, &mut cluster.members[3], "", &mut list);
    run_until_success(&root, "put foo 1");
    let newest = EtcdctlRunner::user(&cluster.members[3].address(), "root:rootpw");
    newest.run("get foo").assert_stdout("foo\n1\n");

    // The dead member missed its removal, and learns of it when it restarts.
    cluster.members[2].start();
    assert!(cluster.members[2].wait_for_exit().success());
}

#[test]
fn new_member_cannot_join_without_a_prior_member_add() {
    let (mut cluster, list) = start_first_member(2);
    let unknown_entry = cluster_entry(&cluster.members[1]);
    cluster.members[1].set_initial_cluster("existing", &format!("{list},{unknown_entry}"));
    cluster.members[1].start();
    assert_eq!(cluster.members[1].wait_for_exit().code(), Some(1));
    let log = cluster.members[1].log();
    assert!(
        log.contains("the cluster has no member with the peer address"),
        "{log}"
    );
}

#[test]
fn member_that_joins_after_compaction_has_the_same_state_as_its_peers() {
    let (mut cluster, mut list) = start_first_member(3);
    let (root, alice) = set_up_auth(&cluster.members[0].address());
    for value in 1..=5 {
        root.run(&format!("put foo {value}")).assert_stdout("OK\n");
    }
    root.run("compaction 5")
        .assert_stdout("compacted revision 5\n");
    join(&root, &mut cluster.members[1], "", &mut list);
    join(&root, &mut cluster.members[2], "--learner", &mut list);
    // The first member is the leader, so the second one forwards the request.
    let follower = root.with_endpoints(&cluster.members[1].address());
    let promote = format!("member promote {}", id_of(&root, &cluster.members[2]));
    alice
        .with_endpoints(&cluster.members[1].address())
        .run(&promote)
        .assert_error(1, "etcdserver: permission denied");
    run_until_success(&follower, &promote);
    let all = root.with_endpoints(&cluster.addresses());
    eventually("all members to report the same hash", || {
        let output = all.run("endpoint hashkv");
        let hash = |row: &str| Some(row.split_once(", ")?.1.to_owned());
        let hashes: Vec<String> = output.stdout.lines().filter_map(hash).collect();
        (hashes.len() == 3 && hashes.iter().all(|hash| *hash == hashes[0])).then_some(())
    });
    let last = alice.with_endpoints(&cluster.members[2].address());
    last.run("get foo").assert_stdout("foo\n5\n");
    last.run("get foo --rev=4")
        .assert_error(1, "etcdserver: mvcc: required revision has been compacted");
}

/// A member that loses its data forgets how it voted and which log entries it acknowledged. If it rejoined under its
/// old identity, it could help to elect a leader that lacks acknowledged writes.
#[test]
fn member_that_lost_its_data_cannot_rejoin_under_its_old_identity() {
    let mut cluster = GatehouseCluster::start(3, &["--bcrypt-cost=4"]);
    let first = EtcdctlRunner::anonymous(&cluster.members[0].address());
    let expected: Vec<String> = cluster.members.iter().map(started_row).collect();
    eventually("all members in the list", || {
        (member_rows(&first) == expected).then_some(())
    });
    cluster.members[1].kill();
    first.run("put acknowledged 1").assert_stdout("OK\n");
    let last = &mut cluster.members[2];
    last.kill();
    std::fs::remove_dir_all(&last.data_dir).unwrap();
    cluster.members[1].start();
    cluster.members[1].wait_until_ready(2);
    let last = &mut cluster.members[2];
    last.start();
    assert_eq!(last.wait_for_exit().code(), Some(1));
    let log = last.log();
    assert!(
        log.contains("has run before, and its data is not here"),
        "{log}"
    );
    first
        .run("get acknowledged")
        .assert_stdout("acknowledged\n1\n");
}

#[test]
fn joining_with_initial_cluster_state_new_logs_one_cluster_id_mismatch() {
    let (mut cluster, mut list) = start_first_member(2);
    let first = EtcdctlRunner::anonymous(&cluster.members[0].address());
    let joiner = &mut cluster.members[1];
    let (name, url) = (joiner.name(), joiner.peer_url());
    run_until_success(
        &first,
        &format!("member add {name} --peer-urls={url} --learner"),
    );
    list.push(',');
    list.push_str(&cluster_entry(joiner));
    joiner.set_initial_cluster("new", &list);
    joiner.start();
    let reason = "cluster ID mismatch";
    eventually("the cluster ID mismatch in the log", || {
        joiner.log().contains(reason).then_some(())
    });
    std::thread::sleep(std::time::Duration::from_secs(1));
    let log = joiner.log();
    assert_eq!(log.matches(reason).count(), 1, "{log}");
    assert!(log.contains("--initial-cluster-state existing"), "{log}");
    assert!(!log.contains("data directory aside"), "{log}");
}

#[test]
fn large_write_replicates_to_members_with_a_lower_request_size_limit() {
    let mut cluster = GatehouseCluster::prepare(3, &["--bcrypt-cost=4", "--form-with-quorum"]);
    let large = "x".repeat(7 << 20);
    let higher_limit = format!("--max-request-bytes={}", 8 << 20);
    cluster.members[0].flags.push(higher_limit);
    for member in &mut cluster.members[..2] {
        member.start();
    }
    for member in &mut cluster.members[..2] {
        member.wait_until_ready(1);
    }
    // The write must succeed with either member as the leader. The last member receives the entry when it starts.
    let clients: Vec<GrpcTestClient> = cluster
        .members
        .iter()
        .map(|member| GrpcTestClient::anonymous(&member.address()))
        .collect();
    block_on(async {
        clients[0].set("foo", &large).await.unwrap();
        clients[1].set("bar", "1").await.unwrap();
        assert!(clients[1].set("foo", &large).await.is_err());
    });
    cluster.members[2].start();
    cluster.members[2].wait_until_ready(1);
    block_on(assert_members_agree(&clients));
}

/// Kills a follower of `cluster`, and waits until the other members log that it is unreachable. Returns an `etcdctl`
/// runner for the remaining members, and the `etcdctl` arguments for adding a learner.
fn kill_follower(cluster: &mut GatehouseCluster) -> (EtcdctlRunner, String) {
    let is_leader = |member: &GatehouseMember| {
        let client = GrpcTestClient::anonymous(&member.address());
        let status = block_on(client.status(pb::StatusRequest {})).unwrap();
        status.leader == status.header.unwrap().member_id
    };
    let follower = cluster.members.iter().position(|member| !is_leader(member));
    let mut follower = cluster.members.remove(follower.unwrap());
    let before: Vec<usize> = cluster.members.iter().map(unreachable_count).collect();
    follower.kill();
    eventually("all members to log that their peer is unreachable", || {
        let mut members = cluster.members.iter().zip(&before);
        let noticed = members.all(|(member, before)| unreachable_count(member) > *before);
        noticed.then_some(())
    });
    let add = format!(
        "member add new --learner --peer-urls=http://{}",
        follower.address()
    );
    (EtcdctlRunner::anonymous(&cluster.addresses()), add)
}

#[test]
fn learner_can_be_added_while_one_of_four_members_is_down() {
    let mut cluster = GatehouseCluster::start(4, &[]);
    let (etcdctl, add_learner) = kill_follower(&mut cluster);
    run_until_success(&etcdctl, &add_learner);
}

#[test]
fn learner_can_be_added_while_a_member_is_down_if_strict_reconfig_check_is_off() {
    let mut cluster = GatehouseCluster::start(3, &["--strict-reconfig-check=false"]);
    // The flag needs the current cluster version, which rises only while all members run.
    eventually("the cluster version to rise", || {
        let has_risen = cluster.members.iter().all(|member| {
            let versions = http_request(&member.address(), "GET /version", &[], "").json();
            versions["gatehousecluster"] == versions["gatehouseserver"]
        });
        has_risen.then_some(())
    });
    let (etcdctl, add_learner) = kill_follower(&mut cluster);
    run_until_success(&etcdctl, &add_learner);
}

#[test]
fn learner_serves_a_snapshot() {
    let (mut cluster, mut list) = start_first_member(2);
    let first = EtcdctlRunner::anonymous(&cluster.members[0].address());
    join(&first, &mut cluster.members[1], "--learner", &mut list);
    let learner = cluster.members[1].address();
    block_on(GrpcTestClient::anonymous(&learner).snapshot()).unwrap();
    set_up_auth(&cluster.members[0].address());
    block_on(async {
        let voter = GrpcTestClient::anonymous(&cluster.members[0].address());
        let token = voter.login("root", "rootpw").await.unwrap();
        let anonymous = GrpcTestClient::anonymous(&learner);
        anonymous
            .with_token("token", &token)
            .snapshot()
            .await
            .unwrap();
        assert!(anonymous.snapshot().await.is_err());
    });
}

/// Bitnami's start script starts a member, and stops it at the first of two log lines. That line decides whether the
/// script keeps the member's data.
#[test]
fn restarted_member_logs_either_an_established_connection_or_its_removal() {
    let lines = [
        "established TCP streaming connection with remote peer",
        "the member has been permanently removed from the cluster",
    ];
    let first_lines_after_start = |member: &mut GatehouseMember| {
        let before = member.log().len();
        member.start();
        eventually("one of the two lines", || {
            let found = lines.map(|line| member.log()[before..].contains(line));
            found.contains(&true).then_some(found)
        })
    };
    let mut cluster = GatehouseCluster::start(3, &[]);
    let etcdctl = EtcdctlRunner::anonymous(&cluster.members[0].address());
    let member = &mut cluster.members[2];
    let id = id_of(&etcdctl, member);
    member.kill();
    assert_eq!(first_lines_after_start(member), [true, false]);
    member.kill();
    run_until_success(&etcdctl, &format!("member remove {id}"));
    // The peers now connect to the same URL, but address another member.
    let add = format!("member add new --learner --peer-urls={}", member.peer_url());
    run_until_success(&etcdctl, &add);
    assert_eq!(first_lines_after_start(member), [false, true]);
}

#[test]
fn member_that_joins_etcd_explains_how_to_remove_its_entry() {
    if crate::etcd::EtcdVersion::installed().is_none() {
        return;
    }
    let mut cluster = GatehouseCluster::prepare(2, &[]);
    let [old, new] = &mut cluster.members[..] else {
        unreachable!()
    };
    old.program = crate::harness::etcd;
    old.set_initial_cluster("new", &cluster_entry(old));
    old.start();
    crate::etcd::wait_until_serving(old);
    let add = format!("member add {} --peer-urls={}", new.name(), new.peer_url());
    run_until_success(&EtcdctlRunner::anonymous(&old.address()), &add);
    let list = format!("{},{}", cluster_entry(old), cluster_entry(new));
    new.set_initial_cluster("existing", &list);
    new.start();
    assert!(!new.wait_for_exit().success());
    let log = new.log();
    assert!(
        log.contains("cannot form a cluster") && log.contains("member remove"),
        "{log}"
    );
}
