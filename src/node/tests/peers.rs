//! Tests of how a member handles invalid input on its peer port.

use super::cluster::{ELECTION, NodeTestCluster, TIMEOUT, put, simulate, write};
use crate::node::NodeStatus;
use crate::node::versions::handshake::attach_version;
use crate::pb::gatehousepb::peer_client::PeerClient;
use crate::pb::gatehousepb::{
    DigestRequest, ForwardRequest, MembersRequest, RaftFrame, SnapshotPart,
};
use crate::platform::{Channel, ChannelOptions, random_u64};
use crate::state::Version;
use crate::wire::entry;
use bytes::Bytes;
use madsim::runtime::Handle;
use protobuf::{Message as _, ProtobufEnum as _};
use raft::eraftpb::{Entry, Message, MessageType};
use std::pin::Pin;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request};

const CLUSTER: u64 = 77;

/// Starts a cluster and runs `test` on a separate simulated machine. `test` receives a gRPC client for the protocol
/// between members. That client is connected to the leader.
fn with_peer_client<F, Fut>(seed: u64, test: F)
where
    F: FnOnce(NodeTestCluster, u64, PeerClient<Channel>) -> Fut + Send + 'static,
    Fut: Future<Output = ()> + Send + 'static,
{
    simulate(seed, 0.0, move || async move {
        let cluster = NodeTestCluster::start(3, seed);
        let leader = cluster.leader().await;
        write(&cluster.node(leader).await, "k", "v").await.unwrap();
        let machine = Handle::current()
            .create_node()
            .name("intruder")
            .ip("10.0.0.9".parse().unwrap())
            .build();
        let test = async move {
            let channel = Channel::new(format!("10.0.0.{leader}:2380"), ChannelOptions::default());
            test(cluster, leader, PeerClient::new(channel)).await;
        };
        let test: Pin<Box<dyn Future<Output = ()> + Send>> = Box::pin(test);
        machine.spawn(test).await.unwrap();
    });
}

/// Sends `frame` on a new stream. Returns the error code with which the member ends the stream, or `None` if the stream
/// stays open.
async fn stream_error_after(client: &mut PeerClient<Channel>, frame: RaftFrame) -> Option<Code> {
    let (frames, outgoing) = mpsc::channel(1);
    let mut request = Request::new(ReceiverStream::new(outgoing));
    attach_version(Version::CURRENT, request.metadata_mut());
    let mut responses = client.raft(request).await.unwrap().into_inner();
    frames.send(frame).await.unwrap();
    let answer = timeout(Duration::from_secs(2), responses.message())
        .await
        .ok()?;
    Some(answer.expect_err("an open stream sends no frames").code())
}

fn frame(message: &Message) -> RaftFrame {
    RaftFrame {
        cluster_id: CLUSTER,
        messages: vec![message.write_to_bytes().unwrap().into()],
        sender: message.from,
        ..RaftFrame::default()
    }
}

fn message(kind: MessageType, from: u64, to: u64) -> Message {
    // The term is far above the cluster's, so raft would act on the message.
    let mut message = Message {
        from,
        to,
        term: 1_000,
        ..Message::default()
    };
    message.set_msg_type(kind);
    message
}

#[test]
fn undecodable_raft_message_closes_the_peer_stream() {
    with_peer_client(21, |cluster, leader, mut client| async move {
        let messages = vec![Bytes::from_static(&[0xff; 9])];
        let garbage = RaftFrame {
            cluster_id: CLUSTER,
            messages,
            ..RaftFrame::default()
        };
        assert_eq!(
            stream_error_after(&mut client, garbage).await,
            Some(Code::InvalidArgument)
        );
        assert_eq!(cluster.failure(leader), None);
    });
}

#[test]
fn message_from_another_cluster_closes_the_peer_stream() {
    with_peer_client(22, |_cluster, _leader, mut client| async move {
        let foreign = RaftFrame {
            cluster_id: CLUSTER + 1,
            ..RaftFrame::default()
        };
        assert_eq!(
            stream_error_after(&mut client, foreign).await,
            Some(Code::FailedPrecondition)
        );
    });
}

#[test]
fn raft_messages_with_wrong_receiver_or_sender_are_dropped() {
    with_peer_client(23, |cluster, leader, mut client| async move {
        let term = cluster.node(leader).await.status().term;
        let peer = leader % 3 + 1;
        let wrong_receiver = frame(&message(MessageType::MsgHeartbeat, peer, peer));
        let wrong_sender = RaftFrame {
            sender: 9,
            ..frame(&message(MessageType::MsgHeartbeat, peer, leader))
        };
        for dropped in [wrong_receiver, wrong_sender] {
            assert_eq!(stream_error_after(&mut client, dropped).await, None);
        }
        let from_receiver_itself = frame(&message(MessageType::MsgHeartbeat, leader, leader));
        assert_eq!(
            stream_error_after(&mut client, from_receiver_itself).await,
            Some(Code::FailedPrecondition)
        );
        assert_eq!(cluster.node(leader).await.status().term, term);
    });
}

#[test]
fn peer_messages_that_would_make_raft_panic_are_dropped() {
    with_peer_client(24, |cluster, leader, mut client| async move {
        let peer = leader % 3 + 1;
        let mut gap = message(MessageType::MsgAppend, peer, leader);
        gap.index = 1;
        gap.log_term = 1;
        gap.set_entries(
            vec![Entry {
                index: 9,
                term: 2,
                ..Entry::default()
            }]
            .into(),
        );
        for message in [
            gap,
            Message {
                term: 0,
                ..message(MessageType::MsgReadIndex, peer, leader)
            },
            message(MessageType::MsgPropose, peer, leader),
            message(MessageType::MsgSnapshot, peer, leader),
            message(MessageType::MsgHup, peer, leader),
        ] {
            assert_eq!(stream_error_after(&mut client, frame(&message)).await, None);
        }
        assert_eq!(cluster.failure(leader), None);
        write(&cluster.node(leader).await, "k", "w").await.unwrap();
    });
}

/// Returns a raft message whose indexes and terms are at or near the limits of the receiver's log.
fn random_message(from: u64, to: u64, status: &NodeStatus) -> Message {
    fn pick<T: Copy>(values: &[T]) -> T {
        values[usize::try_from(random_u64() % values.len() as u64).unwrap()]
    }
    let (last, current) = (status.last_index, status.term);
    let index = || pick(&[0, 1, last - 1, last, last + 1, last + 10, u64::MAX]);
    let term = || pick(&[0, 1, current, current, current + 1]);
    let kind = pick(&[MessageType::MsgAppend, pick(MessageType::values())]);
    let mut message = Message {
        term: pick(&[term(), term(), term(), u64::MAX]),
        index: index(),
        log_term: term(),
        commit: index(),
        commit_term: term(),
        reject: pick(&[false, true]),
        reject_hint: index(),
        request_snapshot: pick(&[0, 0, index()]),
        ..message(kind, from, to)
    };
    for offset in 1..=pick(&[0, 1, 2]) {
        let (index, term) = (message.index.wrapping_add(offset), term());
        message.entries.push(Entry {
            index,
            term,
            ..Entry::default()
        });
    }
    message
}

/// A member may stop with an error, because such messages can prove that its log is damaged.
#[test]
fn random_peer_messages_cause_no_panic() {
    for seed in 0..100 {
        with_peer_client(seed, move |cluster, leader, _| async move {
            cluster.observer.let_members_differ();
            let to = seed % 3 + 1;
            let from = if to == leader { to % 3 + 1 } else { leader };
            let node = cluster.node(to).await;
            cluster.converge().await;
            // Only the receiver stays, so that a forged response cannot mislead a leader about a real follower.
            cluster
                .ids()
                .filter(|id| *id != to)
                .for_each(|id| cluster.crash(id));
            let channel = Channel::new(format!("10.0.0.{to}:2380"), ChannelOptions::default());
            let (frames, outgoing) = mpsc::channel(1);
            let mut request = Request::new(ReceiverStream::new(outgoing));
            attach_version(Version::CURRENT, request.metadata_mut());
            let _responses = PeerClient::new(channel).raft(request).await.unwrap();
            for _ in 0..100 {
                let message = random_message(from, to, &node.status());
                if frames.send(frame(&message)).await.is_err() {
                    break;
                }
                sleep(Duration::from_millis(5)).await;
            }
            // The member campaigns from the term that it has learnt.
            sleep(3 * ELECTION).await;
        });
    }
}

#[test]
fn only_read_index_requests_are_accepted_without_a_term() {
    with_peer_client(29, |cluster, leader, _| async move {
        let (follower, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
        let channel = Channel::new(format!("10.0.0.{follower}:2380"), ChannelOptions::default());
        let mut client = PeerClient::new(channel);
        for (kind, term) in [
            (MessageType::MsgAppend, 0),
            (MessageType::MsgHeartbeat, 0),
            (MessageType::MsgRequestVote, 0),
            (MessageType::MsgRequestPreVote, 0),
            (MessageType::MsgReadIndex, 1),
        ] {
            // The entry conflicts with a committed one, and the commit index is beyond the log.
            let entry = Entry {
                index: 1,
                term: 9,
                ..Entry::default()
            };
            let message = Message {
                term,
                commit: 1_000,
                entries: vec![entry].into(),
                ..message(kind, other, follower)
            };
            assert_eq!(stream_error_after(&mut client, frame(&message)).await, None);
        }
        write(&cluster.node(follower).await, "k", "w")
            .await
            .unwrap();
    });
}

#[test]
fn member_stops_when_a_heartbeat_reveals_the_loss_of_acknowledged_log_entries() {
    with_peer_client(25, |cluster, leader, mut client| async move {
        let mut heartbeat = message(MessageType::MsgHeartbeat, leader % 3 + 1, leader);
        heartbeat.commit = 1_000_000;
        stream_error_after(&mut client, frame(&heartbeat)).await;
        let failure = cluster.failure(leader).unwrap();
        assert!(failure.contains("the disk has lost"), "{failure}");
    });
}

#[test]
fn member_stops_if_append_conflicts_with_a_committed_entry() {
    with_peer_client(26, |cluster, leader, mut client| async move {
        let mut append = message(MessageType::MsgAppend, leader % 3 + 1, leader);
        append.set_entries(
            vec![Entry {
                index: 1,
                term: 500,
                ..Entry::default()
            }]
            .into(),
        );
        stream_error_after(&mut client, frame(&append)).await;
        let failure = cluster.failure(leader).unwrap();
        assert!(failure.contains("entry 1 is committed"), "{failure}");
    });
}

#[test]
fn leader_accepts_forwarded_proposals_only_for_the_current_term() {
    with_peer_client(27, |cluster, leader, mut client| async move {
        let node = cluster.node(leader).await;
        let command = put(&node, "forwarded", "1");
        let request_id = command.request_id;
        let entry = entry::encode(&command);
        let term = node.status().term;
        let request = |term| ForwardRequest {
            cluster_id: CLUSTER,
            term,
            entries: vec![entry.clone()],
        };
        let mut accepted = async |term| {
            let response = client.propose(request(term)).await.unwrap().into_inner();
            let [entry] = &response.entries[..] else {
                panic!("expected one result for one entry: {response:?}");
            };
            entry.accepted
        };
        for other in [term - 1, term + 1] {
            assert!(!accepted(other).await);
        }
        assert_eq!(cluster.observer.applied_at(request_id), None);
        let next = node.view().applied_index() + 1;
        assert!(accepted(term).await);
        // Accepted means appended, not yet applied.
        node.wait_applied(next, Instant::now() + TIMEOUT)
            .await
            .unwrap();
        assert!(cluster.observer.applied_at(request_id).is_some());
    });
}

#[test]
fn invalid_forwarded_proposals_are_rejected() {
    with_peer_client(28, |cluster, leader, mut client| async move {
        let term = cluster.node(leader).await.status().term;
        for entry in [&b""[..], &b"\x01"[..], &b"\x02later"[..]] {
            let entry = Bytes::from_static(entry);
            let result = client
                .propose(ForwardRequest {
                    cluster_id: CLUSTER,
                    term,
                    entries: vec![entry],
                })
                .await;
            assert_eq!(result.unwrap_err().code(), Code::InvalidArgument);
        }
        let foreign = ForwardRequest {
            cluster_id: CLUSTER + 1,
            term,
            entries: Vec::new(),
        };
        let result = client.propose(foreign).await;
        assert_eq!(result.unwrap_err().code(), Code::FailedPrecondition);
        timeout(TIMEOUT, cluster.converge()).await.unwrap();
    });
}

#[test]
fn sole_member_serves_only_the_list_of_members_on_its_peer_port() {
    simulate(31, 0.0, || async {
        let cluster = NodeTestCluster::start(1, 31);
        let node = cluster.node(cluster.leader().await).await;
        write(&node, "k", "v").await.unwrap();
        let proposal = ForwardRequest {
            cluster_id: CLUSTER,
            term: node.status().term,
            entries: vec![entry::encode(&put(&node, "k", "forged"))],
        };
        let calls = async move {
            let channel = Channel::new("10.0.0.1:2380".to_owned(), ChannelOptions::default());
            let mut client = PeerClient::new(channel);
            let mut request = Request::new(MembersRequest {});
            attach_version(Version::CURRENT, request.metadata_mut());
            client.members(request).await.unwrap();
            let (cluster_id, sender) = (CLUSTER, 2);
            let part = SnapshotPart {
                cluster_id,
                sender,
                ..SnapshotPart::default()
            };
            let digest = DigestRequest {
                wants_leases: false,
                cluster_id,
                index: 1,
            };
            let heartbeat = frame(&message(MessageType::MsgHeartbeat, sender, 1));
            [
                client.propose(proposal).await.err().map(|it| it.code()),
                client.snapshot(part).await.err().map(|it| it.code()),
                client.digest(digest).await.err().map(|it| it.code()),
                stream_error_after(&mut client, heartbeat).await,
            ]
        };
        let codes = cluster.run_on(1, calls).await;
        assert_eq!(codes, [Some(Code::FailedPrecondition); 4]);
    });
}
