//! Tests of the Maintenance service: leader transfer, downgrade, defragmentation and alarms.

use crate::client::{GrpcTestClient, block_on, grpc_error};
use crate::etcd::{EtcdCluster, EtcdVersion};
use crate::etcdctl::{EtcdctlRunner, set_up_auth};
use crate::harness::GatehouseCluster;
use crate::replication::cluster::find_leader;
use gatehouse::pb::etcdserverpb as pb;
use pb::downgrade_request::DowngradeAction;
use std::time::Duration;

/// Returns the id of the member that `client` is connected to.
async fn connected_member_id(client: &GrpcTestClient) -> u64 {
    let status = client.status(pb::StatusRequest {}).await.unwrap();
    status
        .header
        .expect("every response has a header")
        .member_id
}

#[test]
fn administrator_transfers_leadership_to_chosen_member() {
    let cluster = GatehouseCluster::start(3, &["--bcrypt-cost=4"]);
    let (root, alice) = set_up_auth(&cluster.addresses());
    block_on(async {
        let mut clients = Vec::new();
        for member in &cluster.members {
            let anonymous = GrpcTestClient::anonymous(&member.address());
            clients.push(anonymous.logged_in("root", "rootpw").await);
        }
        let from = find_leader(&clients).await;
        let to = (from + 1) % clients.len();
        let (leader_id, follower_id) = (
            connected_member_id(&clients[from]).await,
            connected_member_id(&clients[to]).await,
        );
        let line = format!("move-leader {follower_id:x}");
        alice
            .run(&line)
            .assert_error(1, "etcdserver: permission denied");

        let transfer = async |at: usize, target_id: u64| {
            let response = clients[at].move_leader(pb::MoveLeaderRequest { target_id });
            grpc_error(response.await).map(|(code, text)| format!("{code} {text}"))
        };
        assert_eq!(
            transfer(to, follower_id).await.as_deref(),
            Some("9 etcdserver: not leader")
        );
        assert_eq!(
            transfer(from, 1).await.as_deref(),
            Some("9 etcdserver: bad leader transferee")
        );
        assert_eq!(
            transfer(from, leader_id).await,
            None,
            "a transfer to the current leader must succeed"
        );

        root.run(&line).assert_stdout(&format!(
            "Leadership transferred from {leader_id:x} to {follower_id:x}\n"
        ));
        assert_eq!(find_leader(&clients).await, to);
        root.run("put foo bar").assert_stdout("OK\n");
        let follower = EtcdctlRunner::user(&cluster.members[from].address(), "root:rootpw");
        let refused = follower.run(&line);
        assert!(
            refused.stderr.contains("no leader endpoint given"),
            "{refused:?}"
        );
    });
}

#[test]
fn downgrade_is_rejected_for_every_target_version() {
    let cluster = GatehouseCluster::start(1, &[]);
    let client = GrpcTestClient::anonymous(&cluster.members[0].address());
    let (validate, enable, cancel) = (
        DowngradeAction::Validate as i32,
        DowngradeAction::Enable as i32,
        DowngradeAction::Cancel as i32,
    );
    block_on(async {
        for (action, version, code, text) in [
            (validate, "3.5", 3, "invalid downgrade target version"),
            (validate, "0.1", 3, "invalid downgrade target version"),
            (enable, "3.5.0", 3, "invalid downgrade target version"),
            (enable, "3", 3, "wrong downgrade target version format"),
            (cancel, "", 9, "no inflight downgrade job"),
            (7, "3.5", 2, "unknown method"),
        ] {
            let version = version.to_owned();
            let response = client.downgrade(pb::DowngradeRequest { action, version });
            let expected = Some((code, format!("etcdserver: {text}")));
            assert_eq!(grpc_error(response.await), expected, "{action}");
        }
    });
}

#[test]
fn single_defragment_call_reclaims_the_space_of_compacted_large_values() {
    // The live values fill the space of the compacted ones exactly, leave part of it free, or do not all fit.
    for bytes in [100_000, 70_000, 130_000] {
        let cluster = GatehouseCluster::start(1, &["--snapshot-count=4"]);
        let member = &cluster.members[0];
        block_on(async {
            let client = GrpcTestClient::anonymous(&member.address());
            for value in ["x".repeat(100_000), "y".repeat(bytes)] {
                for key in 0..100 {
                    client.set(&key.to_string(), &value).await.unwrap();
                }
            }
            let (revision, physical) = (201, true);
            let all = pb::CompactionRequest { revision, physical };
            client.compact(all).await.unwrap();
            client.defragment(pb::DefragmentRequest {}).await.unwrap();
            assert_eq!(client.get("99").await.unwrap(), Some("y".repeat(bytes)));
        });
        let size = member
            .data_dir
            .join("member.blobs")
            .metadata()
            .unwrap()
            .len();
        assert!(size < bytes as u64 * 120, "{size} for 100 × {bytes} bytes");
    }
}

#[test]
fn member_killed_during_defragmentation_loses_no_data() {
    let mut cluster = GatehouseCluster::start(1, &["--bcrypt-cost=4"]);
    let (root, _) = set_up_auth(&cluster.addresses());
    let store = cluster.members[0].data_dir.join("member.redb");
    let size = || std::fs::metadata(&store).unwrap().len();
    block_on(async {
        let client = GrpcTestClient::anonymous(&cluster.members[0].address());
        let root = client.logged_in("root", "rootpw").await;
        let value = "x".repeat(1_000_000);
        for _ in 0..60 {
            root.set("gone", &value).await.unwrap();
        }
        for number in 0..30 {
            root.set(&format!("kept/{number}"), &value).await.unwrap();
        }
    });
    root.run("del gone").assert_stdout("1\n");
    root.run("compaction 92")
        .assert_stdout("compacted revision 92\n");
    let before = size();
    // Kill the member later in each round, until the defragmentation finishes before the kill.
    let mut starts = 1;
    for pause in (0..).map(|step| Duration::from_millis(step * step * 5)) {
        let mut defragment = root.run_in_background("defrag");
        std::thread::sleep(pause);
        let done = defragment.has_output();
        cluster.members[0].kill();
        // Otherwise `etcdctl` would retry on the restarted member and leave little work for the next round.
        drop(defragment);
        cluster.members[0].start();
        starts += 1;
        cluster.members[0].wait_until_ready(starts);
        let kept = root.run("get kept/ --prefix --keys-only").stdout;
        assert_eq!(kept.matches("kept/").count(), 30, "after {pause:?}");
        root.run(&format!("put last {starts}"))
            .assert_stdout("OK\n");
        let temporary_file = cluster.members[0].data_dir.join("member.redb.new");
        assert!(
            !temporary_file.exists(),
            "the temporary file of the defragmentation must be removed on restart"
        );
        if done {
            break;
        }
    }
    assert!(starts > 3, "too few kills interrupted a defragmentation");
    let after = size();
    assert!(after < before / 2, "{before} bytes before, {after} after");
    root.run("get last")
        .assert_stdout(&format!("last\n{starts}\n"));
}

/// Calls the Alarm, Defragment and MoveLeader RPCs on a single-member cluster. Returns two results:
///
/// 1. For each Alarm call, the member ids in its response. The calls activate, list and deactivate alarms.
/// 2. Whether the Defragment response has a header, and whether the MoveLeader response has one.
///
/// The MoveLeader call targets the only member, which is already the leader.
async fn alarms_and_headers(address: &str) -> (Vec<Vec<u64>>, [bool; 2]) {
    use pb::alarm_request::AlarmAction::{Activate, Deactivate, Get};
    let client = GrpcTestClient::anonymous(address);
    let mut listed = Vec::new();
    for (action, member_id) in [
        (Activate, 0),
        (Activate, 77),
        (Activate, 77),
        // Get lists all alarms, regardless of the member id in the request.
        (Get, 0),
        (Get, 77),
        (Deactivate, 78),
        (Deactivate, 0),
        (Get, 0),
        (Deactivate, 77),
        (Deactivate, 77),
        (Get, 0),
    ] {
        let request = pb::AlarmRequest {
            action: action.into(),
            member_id,
            alarm: pb::AlarmType::Nospace.into(),
        };
        let response = client.alarm(request).await.unwrap();
        listed.push(
            response
                .alarms
                .iter()
                .map(|alarm| alarm.member_id)
                .collect(),
        );
        if action == Activate {
            let full = "8 etcdserver: mvcc: database space exceeded";
            let refused = grpc_error(client.set("foo", "bar").await);
            let refused = refused.map(|(code, text)| format!("{code} {text}"));
            assert_eq!(refused.as_deref(), Some(full));
        }
    }
    client.set("foo", "bar").await.unwrap();
    let target_id = connected_member_id(&client).await;
    let moved = client.move_leader(pb::MoveLeaderRequest { target_id });
    let moved = moved.await.unwrap().header;
    let defragmented = client.defragment(pb::DefragmentRequest {}).await;
    let defragmented = defragmented.unwrap().header;
    (listed, [defragmented.is_some(), moved.is_some()])
}

#[test]
fn maintenance_rpc_responses_match_etcd() {
    let cluster = GatehouseCluster::start(1, &[]);
    let ours = block_on(alarms_and_headers(&cluster.members[0].address()));
    let listed = [
        &[0][..],
        &[77],
        &[77],
        &[0, 77],
        &[0, 77],
        &[],
        &[0],
        &[77],
        &[77],
        &[],
        &[],
    ];
    assert_eq!(ours, (listed.map(<[u64]>::to_vec).to_vec(), [false; 2]));
    if EtcdVersion::installed().is_some() {
        let etcd = EtcdCluster::start();
        let (mut theirs, headers) = block_on(alarms_and_headers(&etcd.address()));
        // etcd lists alarms in arbitrary order.
        theirs
            .iter_mut()
            .for_each(|members| members.sort_unstable());
        assert_eq!((theirs, headers), ours);
    }
}
