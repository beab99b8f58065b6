//! Tests of listing, adding, promoting and removing members with `etcdctl member`.

use crate::client::{Client, block_on};
use crate::cluster::agree;
use crate::etcdctl::{Etcdctl, guard};
use crate::harness::{Cluster, Member, eventually};

/// Returns the rows of `member list` without the ids, sorted.
fn listed(etcdctl: &Etcdctl) -> Vec<String> {
    let answer = etcdctl.run("member list");
    let row = |line: &str| line.split_once(", ").map(|(_, row)| row.to_owned());
    let mut rows: Vec<String> = answer.stdout.lines().filter_map(row).collect();
    rows.sort();
    rows
}

/// Returns the expected `member list` row, without the id, for a started voting member.
fn started(member: &Member) -> String {
    let (name, peer, client) = (member.name(), member.peer_url(), member.address());
    format!("started, {name}, {peer}, http://{client}, false")
}

#[track_caller]
fn every_member_lists_all(size: usize) {
    let cluster = Cluster::start(size, &["--bcrypt-cost=4"]);
    let expected: Vec<String> = cluster.members.iter().map(started).collect();
    for member in &cluster.members {
        let etcdctl = Etcdctl::anonymous(&member.address());
        // A member answers from its local state, which may not yet show that the others have started.
        eventually("all members in the list", || {
            (listed(&etcdctl) == expected).then_some(())
        });
    }
    let (_, alice) = guard(&cluster.addresses());
    assert_eq!(listed(&alice), expected);
    let refused = Etcdctl::anonymous(&cluster.addresses()).run("member list");
    refused.refuses(1, "etcdserver: user name is empty");
}

#[test]
fn a_member_alone_lists_itself() {
    every_member_lists_all(1);
}

#[test]
fn three_members_list_each_other_for_whoever_has_a_name() {
    every_member_lists_all(3);
}

/// Prepares `size` members and starts only the first, as a single-member cluster. Also returns its `--initial-cluster`
/// value.
fn alone(size: usize) -> (Cluster, String) {
    let mut cluster = Cluster::prepare(size, &["--bcrypt-cost=4"]);
    let first = &mut cluster.members[0];
    let list = named(first);
    first.belongs_to("new", &list);
    first.start();
    first.serves(1);
    (cluster, list)
}

/// Returns the member's entry in `--initial-cluster`: `name=peer-url`.
fn named(member: &Member) -> String {
    format!("{}={}", member.name(), member.peer_url())
}

/// Adds a member with the given extra `member add` flags, starts it and waits until it is ready. Appends its entry to
/// `list`.
fn join(etcdctl: &Etcdctl, member: &mut Member, how: &str, list: &mut String) {
    let line = format!(
        "member add {} --peer-urls={} {how}",
        member.name(),
        member.peer_url()
    );
    succeeds(etcdctl, line.trim());
    list.push(',');
    list.push_str(&named(member));
    member.belongs_to("existing", list);
    member.start();
    member.serves(1);
}

/// Retries `line` until it succeeds, and returns its output. Like etcd, Gatehouse rejects a membership change while
/// members are joining or lagging.
fn succeeds(etcdctl: &Etcdctl, line: &str) -> String {
    eventually(line, || {
        let answer = etcdctl.run(line);
        (answer.code == 0).then_some(answer.stdout)
    })
}

/// Returns the id that `member list` shows for `member`.
fn id_of(etcdctl: &Etcdctl, member: &Member) -> String {
    let url = member.peer_url();
    let list = etcdctl.run("member list").stdout;
    let row = list.lines().find(|row| row.contains(&url));
    let row = row.unwrap_or_else(|| panic!("{url} is not in\n{list}"));
    row.split(',').next().unwrap().to_owned()
}

#[test]
fn a_cluster_grows_by_learners_and_voters_and_shrinks_again() {
    let (mut cluster, mut list) = alone(3);
    let first = Etcdctl::anonymous(&cluster.members[0].address());
    first.run("put before 1").says("OK\n");

    join(&first, &mut cluster.members[1], "--learner", &mut list);
    let learner = Etcdctl::anonymous(&cluster.members[1].address());
    learner
        .run("get before")
        .refuses(1, "etcdserver: rpc not supported for learner");
    learner
        .run("get before --consistency=s")
        .says("before\n1\n");
    let id = id_of(&first, &cluster.members[1]);
    succeeds(&first, &format!("member promote {id}"));
    eventually("a read at the promoted member", || {
        (learner.run("get before").code == 0).then_some(())
    });

    join(&first, &mut cluster.members[2], "", &mut list);
    let expected: Vec<String> = cluster.members.iter().map(started).collect();
    let last = Etcdctl::anonymous(&cluster.members[2].address());
    eventually("all members in the list", || {
        (listed(&last) == expected).then_some(())
    });
    first.run("put after 2").says("OK\n");
    last.run("get after").says("after\n2\n");

    // The first member has been the leader so far. It exits when it is removed, and the others continue.
    let id = id_of(&last, &cluster.members[0]);
    succeeds(&last, &format!("member remove {id}"));
    assert!(cluster.members[0].ends().success());
    let log = cluster.members[0].log();
    assert!(log.contains("has been removed from the cluster"), "{log}");
    succeeds(&last, "put alone 3");
    let id = id_of(&last, &cluster.members[1]);
    succeeds(&last, &format!("member remove {id}"));
    assert!(cluster.members[1].ends().success());
    succeeds(&last, "put alone 4");
    let id = id_of(&last, &cluster.members[2]);
    let kept = "etcdserver: re-configuration failed due to not enough started members";
    last.run(&format!("member remove {id}")).refuses(1, kept);

    // A restart with different flags does not move a member to another cluster, and a removed member stays removed.
    cluster.members[2].kill();
    let today = named(&cluster.members[2]);
    cluster.members[2].belongs_to("new", &today);
    cluster.members[2].start();
    cluster.members[2].serves(2);
    last.run("get alone").says("alone\n4\n");
    cluster.members[0].start();
    assert!(cluster.members[0].ends().success());
}

#[test]
fn a_dead_member_is_replaced_and_learns_that_it_is_gone() {
    let mut cluster = Cluster::prepare(4, &["--bcrypt-cost=4"]);
    let named: Vec<String> = cluster.members.iter().map(named).collect();
    let mut list = named[..3].join(",");
    for member in &mut cluster.members[..3] {
        member.belongs_to("new", &list);
        member.start();
    }
    for member in &mut cluster.members[..3] {
        member.serves(1);
    }
    let address = cluster.members[0].address();
    let (root, alice) = guard(&address);
    let unreached = |member: &Member| member.log().matches("cannot be reached").count();
    let before: Vec<usize> = cluster.members[..2].iter().map(unreached).collect();
    cluster.members[2].kill();
    let dead = id_of(&root, &cluster.members[2]);
    let url = cluster.members[3].peer_url();

    // A caller without permission gets an auth error, which reveals nothing about the cluster's health or members.
    let add = format!("member add m3 --peer-urls={url}");
    for line in [add.as_str(), &format!("member remove {dead}")] {
        alice.run(line).refuses(1, "etcdserver: permission denied");
        Etcdctl::anonymous(&address)
            .run(line)
            .refuses(1, "etcdserver: user name is empty");
    }
    eventually("a cluster that knows that one is away", || {
        let now: Vec<usize> = cluster.members[..2].iter().map(unreached).collect();
        (now[0] > before[0] && now[1] > before[1]).then_some(())
    });
    root.run(&add).refuses(1, "etcdserver: unhealthy cluster");
    root.run("member remove 1")
        .refuses(1, "etcdserver: member not found");
    succeeds(&root, &format!("member remove {dead}"));
    join(&root, &mut cluster.members[3], "", &mut list);
    succeeds(&root, "put foo 1");
    let newest = Etcdctl::user(&cluster.members[3].address(), "root:rootpw");
    newest.run("get foo").says("foo\n1\n");

    // The dead member missed its removal, and learns of it when it restarts.
    cluster.members[2].start();
    assert!(cluster.members[2].ends().success());
}

#[test]
fn a_member_joins_only_what_knows_it() {
    let (mut cluster, list) = alone(2);
    let stranger = named(&cluster.members[1]);
    cluster.members[1].belongs_to("existing", &format!("{list},{stranger}"));
    cluster.members[1].start();
    assert_eq!(cluster.members[1].ends().code(), Some(1));
    let log = cluster.members[1].log();
    assert!(
        log.contains("the cluster has no member with the peer URL"),
        "{log}"
    );
}

#[test]
fn a_member_that_comes_after_a_compaction_is_like_the_others() {
    let (mut cluster, mut list) = alone(3);
    let (root, alice) = guard(&cluster.members[0].address());
    for value in 1..=5 {
        root.run(&format!("put foo {value}")).says("OK\n");
    }
    root.run("compaction 5").says("compacted revision 5\n");
    join(&root, &mut cluster.members[1], "", &mut list);
    join(&root, &mut cluster.members[2], "--learner", &mut list);
    // The first member is the leader, so the second one forwards the request.
    let follower = root.at(&cluster.members[1].address());
    let promote = format!("member promote {}", id_of(&root, &cluster.members[2]));
    alice
        .at(&cluster.members[1].address())
        .run(&promote)
        .refuses(1, "etcdserver: permission denied");
    succeeds(&follower, &promote);
    let all = root.at(&cluster.addresses());
    eventually("members with one hash", || {
        let answer = all.run("endpoint hashkv");
        let hash = |row: &str| Some(row.split_once(", ")?.1.to_owned());
        let hashes: Vec<String> = answer.stdout.lines().filter_map(hash).collect();
        (hashes.len() == 3 && hashes.iter().all(|hash| *hash == hashes[0])).then_some(())
    });
    let last = alice.at(&cluster.members[2].address());
    last.run("get foo").says("foo\n5\n");
    last.run("get foo --rev=4")
        .refuses(1, "etcdserver: mvcc: required revision has been compacted");
}

/// The member's votes and acknowledged entries are lost with its data. Under its old identity, it could help elect a
/// leader that lacks acknowledged writes.
#[test]
fn a_member_whose_data_is_gone_does_not_pass_for_the_one_it_was() {
    let mut cluster = Cluster::start(3, &["--bcrypt-cost=4"]);
    let first = Etcdctl::anonymous(&cluster.members[0].address());
    let expected: Vec<String> = cluster.members.iter().map(started).collect();
    eventually("all members in the list", || {
        (listed(&first) == expected).then_some(())
    });
    cluster.members[1].kill();
    first.run("put acknowledged 1").says("OK\n");
    let last = &mut cluster.members[2];
    last.kill();
    std::fs::remove_dir_all(&last.data_dir).unwrap();
    cluster.members[1].start();
    cluster.members[1].serves(2);
    let last = &mut cluster.members[2];
    last.start();
    assert_eq!(last.ends().code(), Some(1));
    let log = last.log();
    assert!(
        log.contains("has run before, and its data is not here"),
        "{log}"
    );
    first.run("get acknowledged").says("acknowledged\n1\n");
}

#[test]
fn a_member_that_founds_a_cluster_where_it_should_join_one_is_told_so_once() {
    let (mut cluster, mut list) = alone(2);
    let first = Etcdctl::anonymous(&cluster.members[0].address());
    let stranger = &mut cluster.members[1];
    let (name, url) = (stranger.name(), stranger.peer_url());
    succeeds(
        &first,
        &format!("member add {name} --peer-urls={url} --learner"),
    );
    list.push(',');
    list.push_str(&named(stranger));
    stranger.belongs_to("new", &list);
    stranger.start();
    let reason = "cluster ID mismatch";
    eventually("the reason in its log", || {
        stranger.log().contains(reason).then_some(())
    });
    std::thread::sleep(std::time::Duration::from_secs(1));
    let log = stranger.log();
    assert_eq!(log.matches(reason).count(), 1, "{log}");
    assert!(log.contains("--initial-cluster-state existing"), "{log}");
}

#[test]
fn what_one_member_lets_in_reaches_all() {
    let mut cluster = Cluster::prepare(3, &["--bcrypt-cost=4"]);
    let large = "x".repeat(7 << 20);
    let generous = format!("--max-request-bytes={}", 8 << 20);
    cluster.members[0].flags.push(generous);
    for member in &mut cluster.members[..2] {
        member.start();
    }
    for member in &mut cluster.members[..2] {
        member.serves(1);
    }
    // The write must succeed with either member as the leader. The last member receives the entry when it starts.
    let clients: Vec<Client> = cluster
        .members
        .iter()
        .map(|member| Client::anonymous(&member.address()))
        .collect();
    block_on(async {
        clients[0].set("foo", &large).await.unwrap();
        clients[1].set("bar", "1").await.unwrap();
        assert!(clients[1].set("foo", &large).await.is_err());
    });
    cluster.members[2].start();
    cluster.members[2].serves(1);
    block_on(agree(&clients));
}
