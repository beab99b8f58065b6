//! The gRPC service for peers. Members of a cluster trust each other but still validate their input: anything that
//! cannot be decoded, or is not addressed to this member, is rejected or dropped here.

use super::lane::MainOrHeartbeatConnection;
use super::log_at_start::LogAtStart;
use super::timeouts::PeerTimeouts;
use crate::config::{Config, REQUEST_BYTES_MAX};
#[cfg(simulated)]
use crate::hold::{self, HoldPoint};
use crate::message_hooks::{self, RaftMessageRpcId};
use crate::metrics::MemberMetrics;
use crate::node::ReadView;
use crate::node::conf_change::{LeaderCheck, ProposalAppendOutcome};
use crate::node::digests::StateHashHistory;
use crate::node::event::{EventLoopInput, ForwardedProposal};
use crate::node::histories::{FORCED_WITHOUT_SENDER, PeerHistories, history_of};
use crate::node::lease::SharedLeaseDeadlines;
use crate::node::metadata::{CLUSTER_ID_KEY, MEMBER_ID_KEY, attach_id, id_of};
use crate::node::shared::SharedNodeState;
use crate::node::token::ages::EntryAges;
use crate::node::versions::{check_readable, handshake, required_cluster_version};
use crate::pb::gatehousepb::peer_server::{Peer, PeerServer};
use crate::pb::gatehousepb::{
    DigestRequest, DigestResponse, ForwardRequest, ForwardResponse, MembersRequest,
    MembersResponse, RaftFrame, SnapshotPart, SnapshotProgress,
};
use crate::planted::{Bug, planted};
use crate::platform::{SingleTimerSleep, WatchChannelReceiver};
use crate::state::{ClusterHistory, MemberRecord, Version};
use crate::wire::{entry, history_from_pb, member_record_to_pb};
use bytes::Bytes;
use protobuf::Message as _;
use raft::eraftpb::Message;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status, Streaming};

/// Maximum size of an incoming batch of raft messages or part of a snapshot, in bytes. The largest row of a snapshot is
/// an event of the v2 API, whose new and previous value can each fill a log entry. The rest is for other entries, rows
/// and headers.
///
/// The limit does not depend on the request size limit that is configured on this member. Another member may have a
/// higher limit, and every member must accept every log entry.
const FRAME_BYTES_MAX: usize = 2 * REQUEST_BYTES_MAX + (4 << 20);

/// Error message returned to a member that has been removed from the cluster. The removed member recognises its removal
/// by this exact text.
pub(in crate::node) const SENDER_REMOVED_MESSAGE: &str =
    "the sender has been removed from the cluster";

/// Prefix of the error message returned to a member of a different cluster.
pub(in crate::node) const CLUSTER_ID_MISMATCH: &str = "cluster ID mismatch";

/// Returns the error message with which a member rejects a peer from another cluster. `want` is the id of the member's
/// own cluster, and `got` is the cluster id that the peer sent.
pub(in crate::node) fn cluster_mismatch_message(got: u64, want: u64) -> String {
    format!(
        "{CLUSTER_ID_MISMATCH}: got {got:x}, want {want:x}; both members may log this, so find the one that is in \
         the wrong cluster before you change either; an added member needs --initial-cluster-state existing"
    )
}

/// The gRPC service that handles requests from the other members of the cluster. All clones of it belong to the same
/// member.
#[derive(Clone)]
pub struct PeerService {
    member: Arc<PeerServiceInner>,
}

struct PeerServiceInner {
    cluster_id: u64,
    member_id: u64,
    view: WatchChannelReceiver<Arc<ReadView>>,
    digests: Arc<StateHashHistory>,
    leases: Arc<SharedLeaseDeadlines>,
    entry_ages: Arc<EntryAges>,
    histories: Arc<PeerHistories>,
    events: mpsc::Sender<EventLoopInput>,
    metrics: Arc<MemberMetrics>,
    version: Version,
    timeouts: PeerTimeouts,
    log_at_start: LogAtStart,
}

impl PeerService {
    pub(in crate::node) fn new(
        config: &Config,
        view: WatchChannelReceiver<Arc<ReadView>>,
        common: &SharedNodeState,
        events: mpsc::Sender<EventLoopInput>,
        log_at_start: LogAtStart,
    ) -> PeerService {
        PeerService {
            member: Arc::new(PeerServiceInner {
                cluster_id: config.cluster_id,
                member_id: config.member_id,
                view,
                digests: Arc::clone(&common.digests),
                leases: Arc::clone(&common.lease_clock),
                entry_ages: Arc::clone(&common.entry_ages),
                histories: Arc::clone(&common.histories),
                events,
                metrics: Arc::clone(&common.metrics),
                version: common.version,
                timeouts: PeerTimeouts::new(config),
                log_at_start,
            }),
        }
    }

    /// Returns the gRPC server for this service, with the frame size limit applied.
    pub fn into_server(self) -> PeerServer<PeerService> {
        PeerServer::new(self).max_decoding_message_size(FRAME_BYTES_MAX)
    }
}

#[tonic::async_trait]
impl Peer for PeerService {
    type RaftStream = ReceiverStream<Result<RaftFrame, Status>>;

    async fn raft(
        &self,
        request: Request<Streaming<RaftFrame>>,
    ) -> Result<Response<Self::RaftStream>, Status> {
        let member = Arc::clone(&self.member);
        let sender = id_of(MEMBER_ID_KEY, request.metadata());
        let history = history_of(request.metadata());
        (member.check_stream(sender, request.metadata())).map_err(|mut rejection| {
            member.introduce(rejection.metadata_mut());
            rejection
        })?;
        let lane = MainOrHeartbeatConnection::of_stream(request.metadata());
        let mut frames = request.into_inner();
        // Dropping the sender ends the response stream.
        let (response_sender, responses) = mpsc::channel(1);
        tokio::spawn(async move {
            let result = tokio::select! {
                biased;
                result = member.receive(&mut frames, history, lane.unwrap_or(MainOrHeartbeatConnection::Main)) => result,
                result = member.send_keepalive_frames(&response_sender, sender), if lane.is_some() => result,
            };
            if let Err(reason) = result {
                let _ = response_sender.send(Err(reason)).await;
            }
        });
        let mut response = Response::new(ReceiverStream::new(responses));
        handshake::attach_version(self.member.version, response.metadata_mut());
        attach_id(
            CLUSTER_ID_KEY,
            self.member.cluster_id,
            response.metadata_mut(),
        );
        self.member.entry_ages.attach(response.metadata_mut());
        self.member.introduce(response.metadata_mut());
        Ok(response)
    }

    async fn propose(
        &self,
        request: Request<ForwardRequest>,
    ) -> Result<Response<ForwardResponse>, Status> {
        self.member.histories.check_request(request.metadata())?;
        let sender = id_of(MEMBER_ID_KEY, request.metadata());
        if let Some(id) = sender.filter(|_| !planted(Bug::RemovedMemberProposes)) {
            self.member.check_sender(id)?;
        }
        let ForwardRequest {
            cluster_id,
            term,
            entries,
        } = request.into_inner();
        self.member.check_cluster(cluster_id)?;
        self.member.check_has_peers()?;
        let mut forwarded = Vec::with_capacity(entries.len());
        let mut accepted = Vec::with_capacity(entries.len());
        for entry in entries {
            let (answer, outcome) = oneshot::channel();
            forwarded.push(self.member.validate_proposal(sender, term, entry, answer)?);
            accepted.push(outcome);
        }
        let event = EventLoopInput::Forwarded(forwarded);
        let is_queued = self.member.events.try_send(event).is_ok();
        let mut entries = Vec::with_capacity(accepted.len());
        for outcome in accepted {
            let appended = if is_queued {
                let stopping = |_| Status::unavailable("the member is stopping");
                // Do not report a definite rejection: a stopping member may already have appended the entry.
                outcome.await.map_err(stopping)?
            } else {
                ProposalAppendOutcome::Dropped
            };
            entries.push(appended.into());
        }
        Ok(Response::new(ForwardResponse { entries }))
    }

    async fn snapshot(
        &self,
        request: Request<SnapshotPart>,
    ) -> Result<Response<SnapshotProgress>, Status> {
        self.member.histories.check_request(request.metadata())?;
        let part = request.into_inner();
        self.member.check_cluster(part.cluster_id)?;
        self.member.check_sender(part.sender)?;
        if let Some(sender) = self.member.metrics.peers.get(part.sender) {
            sender
                .received
                .add(prost::Message::encoded_len(&part) as u64);
        }
        let call = RaftMessageRpcId::Snapshot(part.snapshot_id);
        let (answer, progress) = oneshot::channel();
        let event = EventLoopInput::SnapshotPart { part, answer };
        // If the queue is full, the sender retries.
        let sent = self.member.events.try_send(event);
        sent.map_err(|_| Status::unavailable("the member is busy or stopping"))?;
        let progress = progress
            .await
            .map_err(|_| Status::unavailable("the member is stopping"))?;
        if progress.complete {
            call.arrived(self.member.member_id);
        }
        Ok(Response::new(progress))
    }

    async fn members(
        &self,
        request: Request<MembersRequest>,
    ) -> Result<Response<MembersResponse>, Status> {
        self.member.check_version(request.metadata())?;
        let MembersRequest {} = request.into_inner();
        // After a crash, the applied state lags behind the log. The stale member list could wrongly tell a peer that
        // has lost its data that it has never run. Therefore wait until the entries that were committed before the
        // restart have been applied. This needs no quorum, and the caller's deadline limits the wait.
        let PeerServiceInner {
            view, log_at_start, ..
        } = &*self.member;
        let view = view
            .wait_for(|view| view.applied_index() >= log_at_start.committed)
            .await;
        let view = view.ok_or_else(|| Status::unavailable("the member is stopping"))?;
        let members = view.state.members().map(|(id, member)| {
            let mut member = member_record_to_pb(id, member);
            if member.client_ur_ls.is_empty()
                && let Some(urls) = log_at_start.published.get(&id)
            {
                member.client_ur_ls.clone_from(urls);
            }
            member
        });
        let mut response = Response::new(MembersResponse {
            cluster_id: self.member.cluster_id,
            members: members.collect(),
        });
        self.member.introduce(response.metadata_mut());
        Ok(response)
    }

    async fn digest(
        &self,
        request: Request<DigestRequest>,
    ) -> Result<Response<DigestResponse>, Status> {
        self.member.histories.check_request(request.metadata())?;
        let DigestRequest {
            cluster_id,
            index,
            wants_leases,
        } = *request.get_ref();
        self.member.check_cluster(cluster_id)?;
        self.member.check_has_peers()?;
        let view = &self.member.view;
        // This wait needs no timeout: the caller has a deadline and cancels the RPC.
        let reached = view.wait_for(|view| view.applied_index() >= index).await;
        reached.ok_or_else(|| Status::unavailable("the member is stopping"))?;
        let digest = self.member.digests.at(index);
        let mut response = DigestResponse {
            known: digest.is_some(),
            digest: digest.unwrap_or_default(),
            ..DigestResponse::default()
        };
        if wants_leases {
            self.member.leases.report(&mut response);
        }
        Ok(Response::new(response))
    }
}

impl PeerServiceInner {
    /// Adds this member's id, history and report to a response.
    fn introduce(&self, metadata: &mut MetadataMap) {
        attach_id(MEMBER_ID_KEY, self.member_id, metadata);
        self.histories.attach(metadata);
        self.histories.attach_report(metadata);
    }

    /// Rejects the raft stream that `sender` opens, if that member has another history or is too old.
    fn check_stream(&self, sender: Option<u64>, metadata: &MetadataMap) -> Result<(), Status> {
        let cluster_id = id_of(CLUSTER_ID_KEY, metadata);
        if let Some(sender) = sender.filter(|_| cluster_id == Some(self.cluster_id)) {
            self.histories.note_caller(sender, metadata);
        }
        self.histories.check_stream(sender, metadata)?;
        // A forced cluster has a new id, and counts its former members as removed.
        if cluster_id.is_some_and(|id| id != self.cluster_id)
            && sender.is_some_and(|id| self.view.get().state.is_removed(id))
        {
            return Err(Status::failed_precondition(FORCED_WITHOUT_SENDER));
        }
        self.check_version(metadata)
    }

    /// Validates a proposal that a peer has forwarded. Rejects an entry that this member cannot decode.
    fn validate_proposal(
        &self,
        sender: Option<u64>,
        term: u64,
        entry: Bytes,
        answer: oneshot::Sender<ProposalAppendOutcome>,
    ) -> Result<ForwardedProposal, Status> {
        // An entry that cannot be decoded would stop every member once it is committed.
        let command = entry::decode(&entry);
        let command = command.and_then(|command| {
            check_readable(self.version, &command)?;
            Ok(command)
        });
        let command = command.map_err(|cause| Status::invalid_argument(cause.to_string()))?;
        RaftMessageRpcId::Proposal(command.request_id).arrived(self.member_id);
        Ok(ForwardedProposal {
            sender,
            term,
            leader_check: LeaderCheck::of(&command),
            required_version: required_cluster_version(&self.view.get().state, &command, &entry),
            entry,
            answer,
        })
    }

    fn check_cluster(&self, cluster_id: u64) -> Result<(), Status> {
        if cluster_id == self.cluster_id {
            return Ok(());
        }
        let message = cluster_mismatch_message(cluster_id, self.cluster_id);
        Err(Status::failed_precondition(message))
    }

    /// Rejects a peer whose version is older than the cluster version.
    fn check_version(&self, metadata: &MetadataMap) -> Result<(), Status> {
        let state = &self.view.get().state;
        let Err(mut rejection) = handshake::admit(handshake::version_of(metadata), state.version())
        else {
            return Ok(());
        };
        // An upgrade would not help a removed member.
        if id_of(MEMBER_ID_KEY, metadata).is_some_and(|id| state.is_removed(id)) {
            return Err(Status::failed_precondition(SENDER_REMOVED_MESSAGE));
        }
        attach_id(CLUSTER_ID_KEY, self.cluster_id, rejection.metadata_mut());
        Err(rejection)
    }

    /// Returns an error if `id`, the member id of a message's sender, is this member's own id or the id of a removed
    /// member. An unknown id is allowed, because this member may not yet have applied the log entry that added the
    /// sender.
    fn check_sender(&self, id: u64) -> Result<(), Status> {
        if id == self.member_id {
            return Err(Status::failed_precondition(
                "the sending member has the same member id as this member",
            ));
        }
        if self.view.get().state.is_removed(id) {
            return Err(Status::failed_precondition(SENDER_REMOVED_MESSAGE));
        }
        self.check_has_peers()
    }

    /// Rejects every sender while this member is the only one. Such a member commits the addition of a peer by itself, so it
    /// cannot lag behind that. Until then, a joining member needs only the list of members.
    fn check_has_peers(&self) -> Result<(), Status> {
        let state = &self.view.get().state;
        if state.members().map(|(id, _)| id).eq([self.member_id]) {
            return Err(Status::failed_precondition(
                "this cluster has no other member; run `etcdctl member add` first",
            ));
        }
        Ok(())
    }

    /// Tells the event loop the `url` of the sender `id`, if this member's list of cluster members lacks that sender or
    /// that URL. The event loop needs the URL to answer the sender's messages.
    fn report_unknown_url(&self, id: u64, url: &str) {
        let view = self.view.get();
        let is_known = |member: &MemberRecord| member.peer_urls.iter().any(|known| known == url);
        if !url.is_empty() && !view.state.member(id).is_some_and(is_known) {
            let url = url.to_owned();
            // If the queue is full, the next frame repeats the URL.
            let _ = self
                .events
                .try_send(EventLoopInput::PeerDiscovered { id, url });
        }
    }

    /// Sends empty frames to the peer as keepalives, until the peer disconnects. The frames show the peer that the
    /// connection is alive while the peer is sending a large amount of data. The peer's own HTTP/2 pings cannot show
    /// that, because they are queued behind the data.
    ///
    /// Fails once `peer` has been removed, which closes its stream even if that is idle.
    async fn send_keepalive_frames(
        &self,
        answer: &mpsc::Sender<Result<RaftFrame, Status>>,
        peer: Option<u64>,
    ) -> Result<(), Status> {
        while !answer.is_closed() {
            SingleTimerSleep::new(self.timeouts.keepalive_frame_interval()).await;
            if let Some(id) = peer {
                self.check_sender(id)?;
            }
            // If the previous frame is still queued, no new one is needed.
            let _ = answer.try_send(Ok(RaftFrame::default()));
        }
        // Never return, because received frames may still be unread.
        std::future::pending().await
    }

    /// Passes the raft messages that arrive on the stream `frames` to the event loop, until the peer ends the stream.
    /// Each frame is a batch of raft messages. `history` is the one with which the peer opened the stream.
    async fn receive(
        &self,
        frames: &mut Streaming<RaftFrame>,
        mut history: ClusterHistory,
        lane: MainOrHeartbeatConnection,
    ) -> Result<(), Status> {
        let (mut stream, mut is_established) = (None, false);
        while let Some(frame) = frames.message().await? {
            history = frame.history.map_or(history, history_from_pb);
            self.histories.check_frame(frame.sender, history)?;
            self.check_cluster(frame.cluster_id)?;
            self.check_sender(frame.sender)?;
            self.report_unknown_url(frame.sender, &frame.sender_url);
            if let Some(sender) = self.metrics.peers.get(frame.sender) {
                let bytes = frame.messages.iter().map(Bytes::len).sum::<usize>();
                sender.received.add(bytes as u64);
            }
            let mut messages = Vec::with_capacity(frame.messages.len());
            for bytes in &frame.messages {
                messages.extend(self.decode_message(bytes, frame.sender)?);
            }
            if !is_established && !messages.is_empty() {
                is_established = true;
                self.log_established(frame.sender);
            }
            #[cfg(simulated)]
            hold::pass(
                self.member_id,
                HoldPoint::CommitIndex(commit_index(&messages)),
            )
            .await;
            let queued = self.events.try_send(EventLoopInput::Messages(messages));
            stream
                .get_or_insert_with(|| {
                    message_hooks::TrackedRaftMessageStream::newest(
                        frame.sender,
                        self.member_id,
                        lane as u8,
                    )
                })
                .record_received(frame.messages.len(), queued.is_ok());
            if let Err(mpsc::error::TrySendError::Closed(_)) = queued {
                return Err(Status::unavailable("the member is stopping"));
            }
            // A full queue drops the frame, as a network might. Raft retransmits.
        }
        Ok(())
    }

    /// Logs the first message of a stream that the peer `id` has addressed to this member.
    ///
    /// Bitnami's start script waits for these words of etcd's, and concludes that the member has not been removed. An
    /// open connection would not show that, because a removed member can open one too.
    fn log_established(&self, id: u64) {
        let peer_id = format_args!("{id:x}");
        tracing::info!(%peer_id, "established TCP streaming connection with remote peer");
    }

    /// Decodes a raft message. Returns `None` if it is not from `sender` or not addressed to this member.
    fn decode_message(&self, bytes: &Bytes, sender: u64) -> Result<Option<Message>, Status> {
        let message = Message::parse_from_carllerche_bytes(bytes)
            .map_err(|_| Status::invalid_argument("a raft message cannot be decoded"))?;
        let is_addressed_correctly = message.to == self.member_id && message.from == sender;
        Ok(is_addressed_correctly.then_some(message))
    }
}

/// Returns the highest index that the receiver of `messages` can learn to be committed.
#[cfg(simulated)]
fn commit_index(messages: &[Message]) -> u64 {
    use raft::eraftpb::MessageType::{MsgAppend, MsgHeartbeat, MsgReadIndexResp};
    let indexes = messages.iter().map(|message| match message.get_msg_type() {
        MsgAppend | MsgHeartbeat => message.commit,
        MsgReadIndexResp => message.index,
        _ => 0,
    });
    indexes.max().unwrap_or(0)
}
