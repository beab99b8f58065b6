//! The steps in which the client is the learner of a sole voter, and checks what that leader sends.

use super::scripted_peer::{HEARTBEAT, MAIN, Refusal, ScriptedPeer, insert, text, url};
use super::snapshots::{COMPLETE, REFUSED, needs};
use super::{SETTLING_TIME, TICK, encode};
use crate::sequences::checked::{Checked, dump, expect, expect_errors};
use crate::sequences::client::response;
use crate::sequences::cluster::SequenceCluster;
use crate::support::captured_log::CapturedLog;
use crate::support::session::Session;
use gatehouse::config::Version;
use gatehouse::pb::gatehousepb::{
    self as pb, SnapshotPart, SnapshotProgress, peer_client::PeerClient,
};
use gatehouse::platform::Channel;
use gatehouse_plans::rng::Rng;
use protobuf::Message as _;
use raft::eraftpb::{Message, MessageType};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};
use tonic::codegen::tokio_stream::wrappers::UnboundedReceiverStream;

const VOTER: u64 = 4;
const LEARNER_PORT: u16 = 2381;

/// `docs/design.md`: a member opens the heartbeat connection once it "has sent that peer either a snapshot or 1 KiB
/// of entries within one tick".
const BULK_BYTES: usize = 1 << 10;

/// Maximum number of consecutive requests for the same part of a snapshot.
const REPEATS_MAX: usize = 8;

struct Learner<'a> {
    cluster: &'a mut SequenceCluster,
    log: &'a CapturedLog,
    session: Session,
    peer: ScriptedPeer,
    frames: mpsc::UnboundedSender<pb::RaftFrame>,
    id: u64,
    last_index: u64,
    has_received_bulk: bool,
    /// The id of the last snapshot, and the means to answer its last part.
    snapshot_id: Option<u64>,
    answer: Option<oneshot::Sender<SnapshotProgress>>,
}

pub(in crate::sequences) async fn run(
    cluster: &mut SequenceCluster,
    rng: &mut Rng,
    log: &CapturedLog,
) -> Checked {
    let session = start_voter(cluster, rng).await?;
    cluster.step("add a learner");
    let peer = ScriptedPeer::listen(LEARNER_PORT).await?;
    let id = session.add_learner_at(url(LEARNER_PORT)).await?;
    let last_index = session.member_status().await?.raft_index;
    let mut voter = PeerClient::new(cluster.members[3].connect_as_peer());
    let (frames, outgoing) = mpsc::unbounded_channel();
    let mut request = tonic::Request::new(UnboundedReceiverStream::new(outgoing));
    insert(
        request.metadata_mut(),
        "gatehouse-version",
        Version::CURRENT,
    );
    let _responses = response(voter.raft(request)).await?;
    let mut it = Learner {
        cluster,
        log,
        session,
        peer,
        frames,
        id,
        last_index,
        has_received_bulk: false,
        snapshot_id: None,
        answer: None,
    };
    it.catch_up().await?;
    for _ in 0..4 {
        it.write(1, BULK_BYTES / 4).await?;
        it.follow(1, true).await;
    }
    it.catch_up().await?;
    if rng.chance(0.5) {
        it.refuse_streams(rng).await?;
    }
    it.receive_snapshot(rng).await?;
    it.refuse_streams(rng).await?;
    it.check_totals().await?;
    it.leave(rng).await?;
    check_outdated_peers(&mut voter, it.id).await
}

/// Starts a sole member with a short log. It may be an upgraded one, which must raise the cluster's version.
async fn start_voter(cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked<Session> {
    cluster.step("start n4 as a cluster of its own");
    let voter = cluster.add(3, 1_000);
    let config = &mut voter.config;
    config.members.retain(|member| member.id == VOTER);
    (config.joins, config.cluster_id, config.member_id) = (false, 1, VOTER);
    (config.snapshot_count, config.snapshot_part_bytes) = (4, 64);
    if rng.chance(0.3) {
        voter.extras.age.version = Version::V0_4;
        voter.start().await?;
        voter.stop().await?;
        voter.extras.age.version = Version::CURRENT;
    }
    let session = voter.start().await?;
    sleep(3 * TICK).await;
    let (_, body) = session.http("GET", "/version").await?;
    let versions: serde_json::Value =
        serde_json::from_str(&body).map_err(|error| error.to_string())?;
    expect(
        "the cluster's version",
        &versions["gatehousecluster"],
        &versions["gatehouseserver"],
    )?;
    Ok(session)
}

/// `docs/design.md`: the rejection of an older peer names the cluster and its version. "If the older peer has been
/// removed, the member tells it about the removal instead of the version."
async fn check_outdated_peers(voter: &mut PeerClient<Channel>, removed: u64) -> Checked {
    for id in [removed, removed ^ 1] {
        let mut request =
            tonic::Request::new(futures_util::stream::iter([pb::RaftFrame::default()]));
        insert(
            request.metadata_mut(),
            "gatehouse-member-id",
            format!("{id:x}"),
        );
        let status = voter
            .raft(request)
            .await
            .err()
            .ok_or("an outdated peer is admitted")?;
        let named = ["gatehouse-cluster-id", "gatehouse-cluster-version"]
            .map(|key| text(status.metadata(), key));
        match id == removed {
            true => expect(
                "the error",
                status.message(),
                "the sender has been removed from the cluster",
            )?,
            false => expect(
                "the cluster in the error",
                named,
                ["1".to_owned(), Version::CURRENT.to_string()],
            )?,
        }
    }
    let members = response(voter.members(pb::MembersRequest {})).await;
    expect_errors(members, &["upgrade the member"]).map(drop)
}

impl Learner<'_> {
    async fn write(&self, count: usize, bytes: usize) -> Checked {
        for _ in 0..count {
            self.session.write("a", &"v".repeat(bytes)).await?;
        }
        Ok(())
    }

    /// Answers heartbeats for some `ticks`, and perhaps appends. Returns all messages, with their connections.
    async fn follow(&mut self, ticks: u32, answers_appends: bool) -> Vec<(usize, Message)> {
        let (end, mut received) = (Instant::now() + ticks * TICK, Vec::new());
        let remaining = || end.saturating_duration_since(Instant::now());
        while let Ok(Some((lane, message))) = timeout(remaining(), self.peer.messages.recv()).await
        {
            if answers_appends || message.msg_type == MessageType::MsgHeartbeat {
                self.respond_to(&message);
            }
            received.push((lane, message));
        }
        received
    }

    fn respond_to(&mut self, message: &Message) {
        let mut answer = Message {
            msg_type: MessageType::MsgAppendResponse,
            from: self.id,
            to: VOTER,
            term: message.term,
            ..Default::default()
        };
        match message.msg_type {
            MessageType::MsgHeartbeat => answer.msg_type = MessageType::MsgHeartbeatResponse,
            _ if message.index > self.last_index => {
                (answer.reject, answer.index, answer.reject_hint) =
                    (true, message.index, self.last_index);
            }
            _ => {
                answer.index = message.index + message.entries.len() as u64;
                self.last_index = self.last_index.max(answer.index);
            }
        }
        // If the stream has ended, the learner fails to catch up.
        let _ = self.frames.send(pb::RaftFrame {
            cluster_id: 1,
            messages: vec![encode(&answer)],
            sender: self.id,
            sender_url: url(LEARNER_PORT),
            history: None,
        });
    }

    async fn lose_messages(&mut self) {
        sleep(SETTLING_TIME).await;
        self.peer.lose_messages();
    }

    /// Checks that the learner gets the whole log without a snapshot, and over which connections.
    async fn catch_up(&mut self) -> Checked {
        let received = self.follow(4, true).await;
        let leaders_index = self.session.member_status().await?.raft_index;
        expect("the learner's last index", self.last_index, leaders_index)?;
        let is_threshold_lower = gatehouse::tuning::get("bulk_bytes_per_tick") < BULK_BYTES;
        let expected = match self.has_received_bulk {
            true => ([1, 1], Some(HEARTBEAT)),
            false if is_threshold_lower => return Ok(()),
            false => ([1, 0], Some(MAIN)),
        };
        let heartbeat = received
            .iter()
            .rfind(|(_, message)| message.msg_type == MessageType::MsgHeartbeat);
        let actual = (
            self.peer.connections.lock().open,
            heartbeat.map(|(lane, _)| *lane),
        );
        expect(
            "the open streams, and the one for heartbeats",
            actual,
            expected,
        )
    }

    /// Returns whether the leader is connected to the learner, and its counts of dropped messages and of sent bytes.
    async fn metrics(&self) -> Checked<[u64; 3]> {
        let id = self.id;
        let active = format!(r#"etcd_network_active_peers{{Local="{VOTER:x}",Remote="{id:x}"}}"#);
        let dropped = format!(r#"etcd_network_peer_sent_failures_total{{To="{id:x}"}}"#);
        let sent = format!(r#"etcd_network_peer_sent_bytes_total{{To="{id:x}"}}"#);
        self.session
            .metrics([active.as_str(), dropped.as_str(), sent.as_str()])
            .await
    }

    fn count_warnings(&self, reason: &str) -> usize {
        let warnings = [
            "peer cannot be reached, trying again",
            "peer rejects this member's messages, trying again",
        ];
        let reasons = warnings
            .iter()
            .flat_map(|warning| self.log.values(warning, "reason"));
        reasons.filter(|logged| logged.contains(reason)).count()
    }

    /// Refuses the leader's streams for a while. The leader must log the reason once, however often it tries again.
    async fn refuse_streams(&mut self, rng: &mut Rng) -> Checked {
        let (refusal, reason) = rng.one_of(&[
            (Refusal::Unavailable, "closed for repairs"),
            (Refusal::NoHeartbeats, "closed for repairs"),
            (Refusal::Outdated, "upgrade the member"),
            (Refusal::OtherCluster, "cluster ID mismatch"),
            (Refusal::NewerCluster, "cluster ID mismatch"),
        ]);
        self.cluster
            .step(format_args!("refuse streams: {}", dump(refusal)));
        let is_reachable = refusal == Refusal::NoHeartbeats;
        let warnings = self.count_warnings(reason) + usize::from(!is_reachable);
        let [_, dropped_before, _] = self.metrics().await?;
        self.peer.refuse(Some(refusal));
        self.lose_messages().await;
        let has_heard = !self.follow(2, true).await.is_empty();
        expect(
            "the number of warnings",
            self.count_warnings(reason),
            warnings,
        )?;
        // The streams that a member of another cluster ends are open for a moment.
        if refusal != Refusal::OtherCluster {
            let [active, dropped, _] = self.metrics().await?;
            let actual = [
                has_heard,
                active == 1,
                is_reachable || dropped > dropped_before,
            ];
            let what =
                "whether messages arrive, the peer is active, and dropped messages are counted";
            expect(what, actual, [is_reachable, is_reachable, true])?;
        }
        self.peer.refuse(None);
        self.lose_messages().await;
        if !is_reachable {
            // `docs/design.md`: "When raft repeats a large append that has no response yet, the member sends it without
            // its entries." Raft repeats appends after a broken connection.
            self.write(1, BULK_BYTES).await?;
            self.has_received_bulk = true;
            let received = self.follow(3, false).await;
            let full = received
                .iter()
                .filter(|(_, message)| !message.entries.is_empty());
            expect("the number of appends with entries", full.count(), 1)?;
        }
        self.catch_up().await
    }

    /// Answers the last part of a snapshot, if there is one. Returns the part that follows.
    async fn next_part(&mut self, progress: SnapshotProgress) -> Option<SnapshotPart> {
        if let Some(answer) = self.answer.take() {
            // The leader may have aborted the transfer.
            let _ = answer.send(progress);
        }
        let (part, answer) = timeout(SETTLING_TIME, self.peer.parts.recv())
            .await
            .ok()??;
        self.answer = Some(answer);
        Some(part)
    }

    async fn request_part(&mut self, number: u64) -> Checked<SnapshotPart> {
        let part = self
            .next_part(needs(number))
            .await
            .ok_or("the leader sends no part")?;
        expect("the part's number", part.number, number)?;
        Ok(part)
    }

    async fn end_transfer(&mut self, progress: SnapshotProgress) -> Checked {
        let number = self.next_part(progress).await.map(|part| part.number);
        expect("the part after the end of the transfer", number, None)
    }

    /// Lets the leader announce a snapshot, and returns its index.
    async fn await_snapshot(&mut self, is_resumed: bool) -> Checked<u64> {
        self.lose_messages().await;
        self.follow(2, true).await;
        // A response that is still in transit could make the leader begin the next transfer.
        sleep(SETTLING_TIME).await;
        let part = self.request_part(0).await?;
        let is_same = self.snapshot_id.replace(part.snapshot_id) == Some(part.snapshot_id);
        expect(
            "whether the snapshot is the previous one",
            is_same,
            is_resumed,
        )?;
        self.has_received_bulk = true;
        let message =
            Message::parse_from_bytes(&part.message).map_err(|error| error.to_string())?;
        Ok(message.get_snapshot().get_metadata().index)
    }

    async fn fall_behind(&mut self) -> Checked<u64> {
        self.cluster
            .step("miss entries until the leader has truncated them");
        self.write(7, 1).await?;
        self.await_snapshot(false).await
    }

    /// Makes the transfer fail with `progress`. The leader must log that, and offer the same snapshot again.
    async fn interrupt_transfer(&mut self, progress: SnapshotProgress) -> Checked {
        let log = self.log;
        let failures = || log.values("snapshot transfer failed", "reason").len();
        let expected = failures() + 1;
        self.end_transfer(progress).await?;
        expect("the number of failed transfers", failures(), expected)?;
        self.await_snapshot(true).await.map(drop)
    }

    /// Receives a snapshot while the log grows. The leader must retain the later entries until the learner has them.
    async fn receive_snapshot(&mut self, rng: &mut Rng) -> Checked {
        let index = self.fall_behind().await?;
        self.cluster.step("receive the snapshot");
        if rng.chance(0.25) {
            sleep(105 * TICK).await;
        }
        self.write(5, 1).await?;
        let mut part = self.request_part(1).await?;
        while !part.last {
            match rng.between(1, 16) {
                1 => self.interrupt_transfer(REFUSED).await?,
                2 => {
                    for _ in 0..REPEATS_MAX {
                        let repeated = self.request_part(part.number).await?;
                        expect("a repeated part", &repeated, &part)?;
                    }
                    if rng.chance(0.5) {
                        self.interrupt_transfer(needs(part.number)).await?;
                    }
                }
                _ => {}
            }
            part = self.request_part(part.number + 1).await?;
        }
        self.end_transfer(COMPLETE).await?;
        self.cluster.step("install the snapshot slowly");
        sleep(2 * TICK).await;
        self.write(5, 1).await?;
        self.lose_messages().await;
        self.last_index = index;
        self.catch_up().await
    }

    async fn check_totals(&mut self) -> Checked {
        self.cluster.step("check the leader's metrics and log");
        let received = self.peer.connections.lock().bytes;
        let [active, _, sent] = self.metrics().await?;
        // Messages may have been lost with a stream.
        expect(
            "the counted part of the received bytes",
            sent.min(received),
            received,
        )?;
        expect("the number of active peers", active, 1)?;
        let sender = self.peer.connections.lock().sender.clone();
        let address = self.cluster.members[3].config.listen_peer[0];
        expect(
            "the leader's id and URL",
            sender,
            (format!("{VOTER:x}"), format!("http://{address}")),
        )?;
        let id = format!("{:x}", self.id);
        let streams = self.log.values(
            "established TCP streaming connection with remote peer",
            "peer_id",
        );
        expect(
            "the number of logged streams",
            streams.iter().filter(|peer| **peer == id).count(),
            1,
        )
    }

    /// Falls silent during or after a transfer, and is removed. The leader must keep nothing for the learner.
    async fn leave(&mut self, rng: &mut Rng) -> Checked {
        self.fall_behind().await?;
        if let Some(progress) = rng.one_of(&[Some(REFUSED), Some(COMPLETE), None]) {
            self.end_transfer(progress).await?;
            self.cluster.wait_until_idle().await?;
        }
        self.cluster.step("remove the learner");
        self.session.remove_member(self.id).await?;
        sleep(SETTLING_TIME).await;
        self.end_transfer(needs(1)).await?;
        let open = self.peer.connections.lock().open;
        expect("the open streams", open, [0, 0])
    }
}
