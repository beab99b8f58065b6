//! The task that sends raft messages to one peer over one stream, and reopens the stream when it breaks.

use super::connection_log::{PeerConnectionLogger, error_chain};
use super::lane::MainOrHeartbeatConnection;
use super::service::{SENDER_REMOVED_MESSAGE, cluster_mismatch_message};
use super::timeouts::PeerTimeouts;
use crate::message_hooks::{self, TrackedRaftMessageId};
use crate::metrics::PeerMetrics;
use crate::node::event::EventLoopInput;
use crate::node::histories::{PeerHistories, attach_history};
use crate::node::metadata::{CLUSTER_ID_KEY, MEMBER_ID_KEY, attach_id, id_of};
use crate::node::token::ages::EntryAges;
use crate::node::versions::handshake;
use crate::pb::gatehousepb::RaftFrame;
use crate::pb::gatehousepb::peer_client::PeerClient;
use crate::platform::{Channel, WatchChannelReceiver, timing_bytes};
use crate::state::{ClusterHistory, Version};
use crate::tuning;
use crate::wire::history_to_pb;
use bytes::Bytes;
use protobuf::Message as _;
use raft::eraftpb::Message;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::sync::mpsc::error::TryRecvError;
use tokio::sync::{Notify, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

/// Maximum number of frames (batches of raft messages) that may wait to be written to the connection. The limit is
/// small on purpose. On a slow connection, further messages then pile up in the send queue for the peer, and the member
/// notices when that queue overflows.
const FRAMES_WAITING_MAX: usize = 4;

/// Minimum delay before a broken stream to a peer is reopened. Random jitter makes the actual delay up to twice as
/// long.
const REOPEN_PAUSE: Duration = Duration::from_millis(100);

/// Special value that is stored in place of a peer's version while that peer is not connected.
pub(super) const NO_VERSION: u32 = u32::MAX;

/// State of the task that sends raft messages to one peer over one connection.
pub(super) struct PeerStreamSender {
    pub(super) cluster_id: u64,
    pub(super) member_id: u64,
    /// This member's own peer URL. It is sent to the peer, so that the peer can answer even if it does not know this
    /// member or its current URL yet.
    pub(super) own_url: WatchChannelReceiver<String>,
    pub(super) peer_id: u64,
    pub(super) peer_name: String,
    pub(super) lane: MainOrHeartbeatConnection,
    pub(super) timeouts: PeerTimeouts,
    pub(super) channel: Channel,
    pub(super) mailbox: mpsc::Receiver<(Message, TrackedRaftMessageId)>,
    /// Requests a frame without messages.
    pub(super) probe: Arc<Notify>,
    pub(super) events: mpsc::Sender<EventLoopInput>,
    pub(super) metrics: Arc<PeerMetrics>,
    pub(super) stream: message_hooks::TrackedRaftMessageStream,
    pub(super) version: Version,
    pub(super) peer_version: Arc<AtomicU32>,
    pub(super) cluster_version: Arc<AtomicU32>,
    pub(super) entry_ages: Arc<EntryAges>,
    pub(super) histories: Arc<PeerHistories>,
    /// The history of this member that the open stream has named last.
    pub(super) sent_history: ClusterHistory,
}

impl PeerStreamSender {
    pub(super) async fn run(mut self) {
        let mut connection_log = PeerConnectionLogger::default();
        // Heartbeats fall back to the main connection, so only the main connection decides whether the peer is
        // reachable.
        let is_main = self.lane == MainOrHeartbeatConnection::Main;
        loop {
            match self.open().await {
                Ok((frames, responses)) => {
                    self.stream = message_hooks::TrackedRaftMessageStream::open(
                        self.member_id,
                        self.peer_id,
                        self.lane as u8,
                    );
                    if is_main {
                        connection_log.connected(&self.peer_name);
                        self.metrics.stream_opened();
                    }
                    let ended = self.send_queued_messages(frames, responses).await;
                    self.peer_version.store(NO_VERSION, Ordering::Relaxed);
                    if is_main {
                        self.metrics.stream_closed();
                    }
                    match ended {
                        Some(Some(reason)) if reason.message() == SENDER_REMOVED_MESSAGE => {
                            // Fails only when the member has stopped.
                            let _ = self.events.send(EventLoopInput::Removed).await;
                            return;
                        }
                        Some(end) if is_main => connection_log.ended(&self.peer_name, end.as_ref()),
                        Some(_) => {}
                        None => return,
                    }
                }
                Err(reason) if is_main => connection_log.unreachable(&self.peer_name, reason),
                Err(_) => {}
            }
            // Raft stops streaming to a member it cannot reach, and probes it instead.
            let unreachable = EventLoopInput::Unreachable(self.peer_id);
            if is_main && self.events.send(unreachable).await.is_err() {
                return;
            }
            let random = timing_bytes(format_args!("reopen {:?} {is_main}", self.channel));
            let jitter = u64::from_le_bytes(random)
                % u64::try_from(REOPEN_PAUSE.as_millis()).unwrap_or(u64::MAX);
            tokio::time::sleep(REOPEN_PAUSE + Duration::from_millis(jitter)).await;
            // The queued messages are stale by now. Raft resends those that still matter.
            loop {
                match self.mailbox.try_recv() {
                    Ok(_) => self.metrics.lost.add(1),
                    Err(TryRecvError::Empty) => break,
                    Err(TryRecvError::Disconnected) => return,
                }
            }
        }
    }

    /// Opens a stream to the peer. On failure, returns a description of the cause.
    async fn open(&mut self) -> Result<(mpsc::Sender<RaftFrame>, Streaming<RaftFrame>), String> {
        let (frames, outgoing) = mpsc::channel(FRAMES_WAITING_MAX);
        let mut client = PeerClient::new(self.channel.clone());
        let mut request = Request::new(ReceiverStream::new(outgoing));
        handshake::attach_version(self.version, request.metadata_mut());
        attach_id(MEMBER_ID_KEY, self.member_id, request.metadata_mut());
        attach_id(CLUSTER_ID_KEY, self.cluster_id, request.metadata_mut());
        self.histories.attach_report(request.metadata_mut());
        self.lane.announce(request.metadata_mut());
        let dial = self.histories.begin_dial(self.peer_id);
        self.sent_history = dial.own;
        attach_history(dial.own, request.metadata_mut());
        let opened = tokio::time::timeout(self.timeouts.first_response, client.raft(request)).await;
        let response = opened.as_ref().ok();
        let response = response.map(|it| it.as_ref().map(Response::metadata));
        self.histories.end_dial(&dial, response)?;
        match opened {
            Ok(Ok(response)) => {
                let version = handshake::version_of(response.metadata());
                let cluster = Version::from_number(self.cluster_version.load(Ordering::Relaxed));
                handshake::admit(version, cluster).map_err(|rejection| error_chain(&rejection))?;
                self.peer_version.store(version.number(), Ordering::Relaxed);
                if id_of(CLUSTER_ID_KEY, response.metadata()) == Some(self.cluster_id) {
                    self.entry_ages.merge(response.metadata());
                }
                Ok((frames, response.into_inner()))
            }
            Ok(Err(status)) => {
                // A member of another cluster may have taken over the peer's address.
                let other_cluster = id_of(CLUSTER_ID_KEY, status.metadata());
                if let Some(id) = other_cluster.filter(|id| *id != self.cluster_id) {
                    return Err(cluster_mismatch_message(self.cluster_id, id));
                }
                if let Some(cluster) = handshake::cluster_version_in_error(self.version, &status) {
                    // Fails only when the member has stopped.
                    let _ = self.events.send(EventLoopInput::Outdated(cluster)).await;
                }
                Err(error_chain(&status))
            }
            Err(_) => Err("timed out opening the raft stream to the peer".to_owned()),
        }
    }

    /// Sends the queued raft messages to the peer, until the stream ends or the send queue is closed. The result says
    /// which of these happened:
    /// - `None`: the send queue was closed.
    /// - `Some(None)`: the stream ended without an error.
    /// - `Some(Some(status))`: the stream ended with the error `status`.
    async fn send_queued_messages(
        &mut self,
        frames: mpsc::Sender<RaftFrame>,
        mut responses: Streaming<RaftFrame>,
    ) -> Option<Option<Status>> {
        loop {
            let messages = tokio::select! {
                biased;
                end = end_of(&mut responses) => return Some(end),
                first = self.mailbox.recv() => self.batch(first?),
                () = self.probe.notified() => Vec::new(),
            };
            let own = self.histories.own();
            let has_changed = std::mem::replace(&mut self.sent_history, own) != own;
            let frame = RaftFrame {
                cluster_id: self.cluster_id,
                messages,
                sender: self.member_id,
                sender_url: self.own_url.get(),
                history: has_changed.then(|| history_to_pb(own)),
            };
            let messages = frame.messages.len();
            let bytes = frame.messages.iter().map(Bytes::len).sum::<usize>();
            let end = tokio::select! {
                biased;
                end = end_of(&mut responses) => Some(end),
                sent = frames.send(frame) => sent.is_err().then_some(None),
            };
            if end.is_some() {
                self.metrics.lost.add(messages as u64);
                return end;
            }
            self.metrics.sent.add(bytes as u64);
        }
    }

    /// Encodes the messages of one frame: `first`, and further messages from the send queue until the queue is empty or
    /// the frame is full.
    fn batch(&mut self, (first, message_id): (Message, TrackedRaftMessageId)) -> Vec<Bytes> {
        self.stream.record_sent(message_id);
        let mut messages = vec![encode(&first)];
        let mut bytes = messages[0].len();
        while messages.len() < tuning::frame_messages()
            && bytes < tuning::frame_bytes()
            && let Ok((next, message_id)) = self.mailbox.try_recv()
        {
            self.stream.record_sent(message_id);
            let message = encode(&next);
            bytes += message.len();
            messages.push(message);
        }
        assert!(
            !cfg!(simulated)
                || messages.iter().rev().skip(1).map(Bytes::len).sum::<usize>()
                    <= tuning::frame_bytes(),
            "only the last message may exceed the size of a frame"
        );
        messages
    }
}

/// Waits until the peer ends its response stream, and returns the error status with which the stream ended, if any. The
/// frames in `responses` are only keepalives and are ignored.
async fn end_of(responses: &mut Streaming<RaftFrame>) -> Option<Status> {
    loop {
        match responses.message().await {
            Ok(Some(_)) => {}
            end => return end.err(),
        }
    }
}

pub(super) fn encode(message: &Message) -> Bytes {
    message
        .write_to_bytes()
        .expect("a raft message is below protobuf's 2 GiB limit, and writing to a Vec cannot fail")
        .into()
}
