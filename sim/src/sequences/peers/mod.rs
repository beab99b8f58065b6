//! The sequence of the peer protocol: the client takes the place of the leader, and sends a follower valid and invalid
//! raft messages and snapshots. An invalid one must change nothing, or stop the member if it shows that data is lost.
//! It then takes the place of a learner in another cluster.

pub(super) mod learner;
mod scripted_peer;
mod snapshots;

use super::checked::{Checked, dump, expect, expect_errors};
use super::client::{read_due, response};
use super::cluster::{SequenceCluster, SequenceMember};
use crate::support::captured_log::CapturedLog;
use crate::support::session::Session;
use gatehouse::config::Version;
use gatehouse::pb::gatehousepb::{self as pb, peer_client::PeerClient};
use gatehouse::platform::Channel;
use gatehouse_plans::rng::Rng;
use protobuf::Message as _;
use raft::eraftpb::{Entry, Message, MessageType};
use scripted_peer::{ScriptedPeer, insert, url};
use std::time::Duration;
use tokio::time::sleep;

/// The ids of the member whose place the client takes, of the member under test, and of the third one.
const LEADER: u64 = 1;
const FOLLOWER: u64 = 2;
const THIRD: u64 = 3;

/// Time in which the follower handles a message, or starts.
const SETTLING_TIME: Duration = Duration::from_millis(500);

/// The heartbeat interval of all members.
const TICK: Duration = Duration::from_secs(1);

/// The port of the scripted leader. The follower knows it only from the leader's frames, like that of a moved member.
const LEADER_PORT: u16 = 2380;

struct PeerSequence<'a> {
    cluster: &'a mut SequenceCluster,
    session: Session,
    peer: PeerClient<Channel>,
    /// The follower's term, and the index and term of its last log entry, which is committed.
    term: u64,
    last: (u64, u64),
    values: Vec<String>,
    leader: ScriptedPeer,
}

pub(super) async fn run(
    cluster: &mut SequenceCluster,
    rng: &mut Rng,
    log: &CapturedLog,
) -> Checked {
    start_members(cluster, log).await?;
    lead(cluster, rng).await?;
    cluster.members[1].crash();
    Ok(())
}

/// Starts three members. The first one to start must say for whom it waits, every five seconds.
async fn start_members(cluster: &mut SequenceCluster, log: &CapturedLog) -> Checked {
    cluster.step("start n2, and later n1 and n3");
    for _ in 0..3 {
        cluster.add(3, 1_000);
    }
    cluster.members[1].spawn();
    sleep(7 * TICK).await;
    let warning = "this member has no data, and waits for 2 of the peers n1, n3 to confirm that it has not run before";
    let reasons = log.values(warning, "reasons");
    let complete = reasons
        .iter()
        .filter(|text| text.contains("n1: ") && text.contains("n3: "));
    expect(
        "the number of warnings with a reason for each peer",
        complete.count(),
        2,
    )?;
    cluster.members[0].spawn();
    cluster.members[2].spawn();
    for member in &mut cluster.members {
        member.wait_until_ready().await?;
    }
    Ok(())
}

async fn lead(cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
    cluster.step("stop all members but n2");
    let leader = ScriptedPeer::listen(LEADER_PORT).await?;
    let follower = &cluster.members[1];
    let (session, peer) = (
        follower.connect(),
        PeerClient::new(follower.connect_as_peer()),
    );
    session.write("a", "1").await?;
    sleep(SETTLING_TIME).await;
    let status = session.member_status().await?;
    cluster.members[0].crash();
    cluster.members[2].crash();
    let mut it = PeerSequence {
        cluster,
        session,
        peer,
        term: status.raft_term,
        last: (status.raft_index, status.raft_term),
        values: vec!["1".to_owned()],
        leader,
    };
    it.append(1).await?;
    for _ in 0..24 {
        match rng.between(1, 12) {
            1 => it.append(rng.between(0, 1)).await?,
            2..=6 => it.send_invalid_message(rng).await?,
            7 => it.send_invalid_frame(rng).await?,
            8..=10 => it.announce_invalid_snapshot(rng).await?,
            _ => it.transfer_snapshot(rng).await?,
        }
        it.check_follower().await?;
    }
    it.cluster.wait_until_idle().await?;
    let error = match rng.chance(0.5) {
        true => it.contradict_log(rng).await?,
        false => it.send_contradictory_snapshot(rng).await?,
    };
    expect_errors(it.follower().wait_for_exit().await, &[error])?;
    it.cluster.step("start n2 again");
    it.restart(2).await?;
    it.check_follower().await
}

impl PeerSequence<'_> {
    fn follower(&mut self) -> &mut SequenceMember {
        &mut self.cluster.members[1]
    }

    /// Starts the stopped follower, lets it apply its log, and answers the ReadIndex request that it needs to be ready.
    async fn restart(&mut self, added_terms: u64) -> Checked {
        self.follower().spawn();
        sleep(SETTLING_TIME).await;
        self.leader.lose_messages();
        self.append(added_terms).await?;
        // The follower repeats the request every few ticks, and reaches the leader once a frame has named its address.
        for _ in 0..8 {
            while let Ok((_, request)) = self.leader.messages.try_recv() {
                if request.msg_type == MessageType::MsgReadIndex {
                    let answer = Message {
                        msg_type: MessageType::MsgReadIndexResp,
                        index: self.last.0,
                        entries: request.entries,
                        ..self.heartbeat()
                    };
                    self.send(&answer).await?;
                    return self.follower().wait_until_ready().await;
                }
            }
            self.send(&self.heartbeat()).await?;
            sleep(TICK).await;
        }
        Err("n2 sends no ReadIndex request".into())
    }

    fn heartbeat(&self) -> Message {
        Message {
            msg_type: MessageType::MsgHeartbeat,
            from: LEADER,
            to: FOLLOWER,
            term: self.term,
            ..Default::default()
        }
    }

    async fn check_follower(&self) -> Checked {
        let status = self.session.member_status().await?;
        let position = (
            status.raft_term,
            status.raft_index,
            status.raft_applied_index,
        );
        expect(
            "the term, last index and applied index",
            position,
            (self.term, self.last.0, self.last.0),
        )?;
        expect(
            "the data",
            &self.session.read_all(true).await?,
            &self.values,
        )
    }

    /// Returns a valid message of `term` that appends and commits two empty entries.
    fn append_message(&self, term: u64) -> Message {
        let (index, log_term) = self.last;
        let entries = [index + 1, index + 2].map(|index| Entry {
            index,
            term,
            ..Default::default()
        });
        Message {
            msg_type: MessageType::MsgAppend,
            from: LEADER,
            to: FOLLOWER,
            term,
            index,
            log_term,
            commit: index + 2,
            entries: entries.to_vec().into(),
            ..Default::default()
        }
    }

    /// Sends `frame` on a new stream, as a member of `version`. Returns the error with which the stream ends.
    async fn send_frame(&mut self, frame: pb::RaftFrame, version: Version) -> Checked {
        let mut request = tonic::Request::new(futures_util::stream::iter([frame]));
        insert(request.metadata_mut(), "gatehouse-version", version);
        let mut responses = response(self.peer.raft(request)).await?;
        sleep(SETTLING_TIME).await;
        read_due(&mut responses).await.1.unwrap_or(Ok(()))
    }

    async fn send(&mut self, message: &Message) -> Checked {
        self.send_frame(frame(message), Version::CURRENT).await
    }

    async fn append(&mut self, added_terms: u64) -> Checked {
        self.term += added_terms;
        self.cluster
            .step(format_args!("append two entries of term {}", self.term));
        self.send(&self.append_message(self.term)).await?;
        self.last = (self.last.0 + 2, self.term);
        Ok(())
    }

    /// Sends a message of a later term with one defect.
    async fn send_invalid_message(&mut self, rng: &mut Rng) -> Checked {
        use MessageType::*;
        let mut message = self.append_message(self.term + 1);
        match rng.between(1, 11) {
            1 => message.to = THIRD,
            2 => message.from = THIRD,
            3 => (message.msg_type, message.term, message.commit) = (MsgRequestPreVote, 0, 0),
            4 => message.term = rng.one_of(&[u64::MAX / 2 + 1, u64::MAX]),
            5 => message.entries[rng.one_of(&[0, 1])].index += 1,
            6 => message.entries[1].term = rng.one_of(&[self.term, self.term + 2]),
            7 => message.entries[0].term = self.last.1 - 1,
            8 => {
                (message.index, message.log_term) = (self.last.0 + rng.between(1, 3), 0);
                message.clear_entries();
            }
            9 => {
                message.msg_type = MsgReadIndex;
                message.entries.truncate(1);
            }
            10 => {
                message.msg_type = rng.one_of(&[MsgReadIndexResp, MsgTimeoutNow]);
                message.clear_entries();
            }
            _ => {
                message.msg_type =
                    rng.one_of(&[MsgPropose, MsgSnapshot, MsgTransferLeader, MsgHup, MsgBeat])
            }
        }
        self.cluster.step(dump(&message));
        self.send(&message).await
    }

    async fn send_invalid_frame(&mut self, rng: &mut Rng) -> Checked {
        let (mut frame, mut version) =
            (frame(&self.append_message(self.term + 1)), Version::CURRENT);
        let error = match rng.between(1, 4) {
            1 => {
                frame.cluster_id += 1;
                "cluster ID mismatch"
            }
            2 => {
                frame.sender = FOLLOWER;
                "the same member id"
            }
            3 => {
                frame.messages.push([0xff].as_slice().into());
                "cannot be decoded"
            }
            _ => {
                version = Version::V0_4;
                "upgrade the member"
            }
        };
        self.cluster
            .step(format_args!("send a frame that must fail with \"{error}\""));
        let (cluster_id, sender) = (frame.cluster_id, frame.sender);
        expect_errors(self.send_frame(frame, version).await, &[error])?;
        let errors = Vec::from_iter((cluster_id != 1 || sender != LEADER).then_some(error));
        let part = pb::SnapshotPart {
            cluster_id,
            sender,
            ..Default::default()
        };
        expect_errors(response(self.peer.snapshot(part)).await, &errors)?;
        let errors = Vec::from_iter((cluster_id != 1).then_some(error));
        let digest = pb::DigestRequest {
            wants_leases: false,
            cluster_id,
            index: self.last.0,
        };
        expect_errors(response(self.peer.digest(digest)).await, &errors)?;
        let forward = pb::ForwardRequest {
            cluster_id,
            ..Default::default()
        };
        expect_errors(response(self.peer.propose(forward)).await, &errors).map(drop)
    }

    /// Sends a message that shows that the follower's log is wrong. Returns the error with which it must stop.
    async fn contradict_log(&mut self, rng: &mut Rng) -> Checked<&'static str> {
        self.append(0).await?;
        let mut message = self.append_message(self.term + 1);
        let error = if rng.chance(0.5) {
            (message.msg_type, message.commit) = (MessageType::MsgHeartbeat, self.last.0 + 1);
            "has lost synced data"
        } else {
            message.index -= 1;
            message
                .entries
                .iter_mut()
                .for_each(|entry| entry.index -= 1);
            "raft logs conflict"
        };
        self.cluster.step(dump(&message));
        // The stream may end with the member.
        let _ = self.send(&message).await;
        Ok(error)
    }
}

fn encode(message: &Message) -> bytes::Bytes {
    message
        .write_to_bytes()
        .expect("a raft message can be encoded")
        .into()
}

fn frame(message: &Message) -> pb::RaftFrame {
    pb::RaftFrame {
        cluster_id: 1,
        messages: vec![encode(message)],
        sender: LEADER,
        sender_url: url(LEADER_PORT),
        history: None,
    }
}
