//! What other members ask of this one. Members of a cluster trust each other, but not the bytes that come in: whatever
//! cannot be decoded, or is not meant for this member, ends here.

use super::lane::Lane;
use super::timeouts::PeerTimeouts;
use crate::config::{Config, REQUEST_BYTES_MAX};
use crate::mail::{self, Call};
use crate::metrics::MemberMetrics;
use crate::node::View;
use crate::node::conf_change::{Appended, conf_change};
use crate::node::digests::Digests;
use crate::node::event::{Event, Forwarded};
use crate::node::handle::Common;
use crate::node::versions::{check_readable, handshake, needed};
use crate::pb::gatehousepb::peer_server::{Peer, PeerServer};
use crate::pb::gatehousepb::{
    DigestRequest, DigestResponse, ForwardRequest, ForwardResponse, MembersRequest,
    MembersResponse, RaftFrame, SnapshotPart, SnapshotProgress,
};
use crate::platform::{Sleep, Watched};
use crate::state::Version;
use crate::wire::{entry, shown_member};
use bytes::Bytes;
use protobuf::Message as _;
use raft::eraftpb::Message;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status, Streaming};

/// Largest frame, bytes: the largest entry that any member may have let in, and beside it other messages, other entries of the
/// same message, and their heads. This member's own limit is one for its clients: what is in the log, all have to take.
const FRAME_BYTES_MAX: usize = REQUEST_BYTES_MAX + (4 << 20);

/// What a member hears that has been removed from the cluster.
pub(in crate::node) const REMOVED: &str = "the sender has been removed from the cluster";

/// How a refusal begins for who takes itself for a member of another cluster.
pub(in crate::node) const ANOTHER_CLUSTER: &str = "cluster ID mismatch";

/// What a member is told that takes itself for one of cluster `got`, by one of `want`.
pub(in crate::node) fn another_cluster(got: u64, want: u64) -> String {
    format!(
        "{ANOTHER_CLUSTER}: got {got:x}, want {want:x}; who joins a running cluster starts with \
         --initial-cluster-state existing, on an empty data directory"
    )
}

/// The service's side of the `Peer` protocol; clones share the member.
#[derive(Clone)]
pub struct PeerService {
    member: Arc<Member>,
}

struct Member {
    cluster_id: u64,
    member_id: u64,
    view: Watched<Arc<View>>,
    digests: Arc<Digests>,
    events: mpsc::Sender<Event>,
    metrics: Arc<MemberMetrics>,
    version: Version,
    timeouts: PeerTimeouts,
}

impl PeerService {
    pub(in crate::node) fn new(
        config: &Config,
        view: Watched<Arc<View>>,
        common: &Common,
        events: mpsc::Sender<Event>,
    ) -> PeerService {
        PeerService {
            member: Arc::new(Member {
                cluster_id: config.cluster_id,
                member_id: config.member_id,
                view,
                digests: Arc::clone(&common.digests),
                events,
                metrics: Arc::clone(&common.metrics),
                version: common.version,
                timeouts: PeerTimeouts::new(config),
            }),
        }
    }

    /// The gRPC service, with the limit on a frame's size.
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
        member.check_version(request.metadata())?;
        let lane = Lane::of_stream(request.metadata());
        let mut frames = request.into_inner();
        // Dropping the sender ends the answer stream.
        let (answer, answers) = mpsc::channel(1);
        tokio::spawn(async move {
            let ended = tokio::select! {
                biased;
                ended = member.receive(&mut frames, lane.unwrap_or(Lane::Main)) => ended,
                () = member.signal_progress(&answer), if lane.is_some() => Ok(()),
            };
            if let Err(reason) = ended {
                let _ = answer.send(Err(reason)).await;
            }
        });
        let mut response = Response::new(ReceiverStream::new(answers));
        handshake::introduce(self.member.version, response.metadata_mut());
        Ok(response)
    }

    async fn propose(
        &self,
        request: Request<ForwardRequest>,
    ) -> Result<Response<ForwardResponse>, Status> {
        let ForwardRequest {
            cluster_id,
            term,
            entries,
        } = request.into_inner();
        self.member.check_cluster(cluster_id)?;
        let mut forwarded = Vec::with_capacity(entries.len());
        let mut accepted = Vec::with_capacity(entries.len());
        for entry in entries {
            let (answer, outcome) = oneshot::channel();
            forwarded.push(self.member.proposal(term, entry, answer)?);
            accepted.push(outcome);
        }
        let event = Event::Forwarded(forwarded);
        let is_taken = self.member.events.try_send(event).is_ok();
        let mut entries = Vec::with_capacity(accepted.len());
        for outcome in accepted {
            let appended = if is_taken {
                let stopping = |_| Status::unavailable("the member is stopping");
                // A member that stops now may have appended it.
                outcome.await.map_err(stopping)?
            } else {
                Appended::No
            };
            entries.push(appended.into());
        }
        Ok(Response::new(ForwardResponse { entries }))
    }

    async fn snapshot(
        &self,
        request: Request<SnapshotPart>,
    ) -> Result<Response<SnapshotProgress>, Status> {
        let part = request.into_inner();
        self.member.check_cluster(part.cluster_id)?;
        self.member.check_sender(part.sender)?;
        if let Some(sender) = self.member.metrics.peers.known(part.sender) {
            sender
                .received
                .add(prost::Message::encoded_len(&part) as u64);
        }
        let call = Call::Snapshot(part.snapshot_id);
        let (answer, progress) = oneshot::channel();
        let event = Event::SnapshotPart { part, answer };
        // The sender comes again.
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
        let view = self.member.view.get();
        let members = view.state.members();
        Ok(Response::new(MembersResponse {
            cluster_id: self.member.cluster_id,
            members: members
                .map(|(id, member)| shown_member(id, member))
                .collect(),
        }))
    }

    async fn digest(
        &self,
        request: Request<DigestRequest>,
    ) -> Result<Response<DigestResponse>, Status> {
        let DigestRequest { cluster_id, index } = request.into_inner();
        self.member.check_cluster(cluster_id)?;
        let view = &self.member.view;
        // Whoever asks does not wait for long, and takes the call back.
        let reached = view.wait_for(|view| view.applied_index() >= index).await;
        reached.ok_or_else(|| Status::unavailable("the member is stopping"))?;
        let digest = self.member.digests.at(index);
        Ok(Response::new(DigestResponse {
            known: digest.is_some(),
            digest: digest.unwrap_or_default(),
        }))
    }
}

impl Member {
    /// A proposal of another member, if it is one that can be applied.
    fn proposal(
        &self,
        term: u64,
        entry: Bytes,
        answer: oneshot::Sender<Appended>,
    ) -> Result<Forwarded, Status> {
        // An entry that cannot be decoded would stop every member once it is committed.
        let command = entry::decode(&entry);
        let command = command.and_then(|command| {
            check_readable(self.version, &command)?;
            Ok(command)
        });
        let command = command.map_err(|cause| Status::invalid_argument(cause.to_string()))?;
        Call::Proposal(command.request_id).arrived(self.member_id);
        Ok(Forwarded {
            term,
            is_conf_change: conf_change(&command.op).is_some(),
            needs: needed(&self.view.get().state, &command, &entry),
            entry,
            answer,
        })
    }

    fn check_cluster(&self, cluster_id: u64) -> Result<(), Status> {
        if cluster_id == self.cluster_id {
            return Ok(());
        }
        let refusal = another_cluster(cluster_id, self.cluster_id);
        Err(Status::failed_precondition(refusal))
    }

    /// Refuses whoever would not understand what the log may hold by now.
    fn check_version(&self, metadata: &MetadataMap) -> Result<(), Status> {
        let cluster = self.view.get().state.version();
        handshake::admit(handshake::version_of(metadata), cluster)
    }

    /// A sender may belong to the cluster before this member knows; one that has been removed never does again.
    fn check_sender(&self, id: u64) -> Result<(), Status> {
        if id == self.member_id {
            return Err(Status::failed_precondition("the sender is no other member"));
        }
        if self.view.get().state.is_removed(id) {
            return Err(Status::failed_precondition(REMOVED));
        }
        Ok(())
    }

    /// Lets the event loop know where a sender is reached that is not known here.
    fn meet(&self, id: u64, url: &str) {
        if !url.is_empty() && self.view.get().state.member(id).is_none() {
            let url = url.to_owned();
            // It comes again with the next frame.
            let _ = self.events.try_send(Event::Met { id, url });
        }
    }

    /// Sends empty frames until the sender of a stream has gone. Its pings wait behind its own data, so during a long transfer it
    /// would receive nothing else.
    async fn signal_progress(&self, answer: &mpsc::Sender<Result<RaftFrame, Status>>) {
        while !answer.is_closed() {
            Sleep::new(self.timeouts.progress_interval()).await;
            // If the last frame is still queued, that one serves the purpose.
            let _ = answer.try_send(Ok(RaftFrame::default()));
        }
        // Frames that have arrived may still be unread.
        std::future::pending().await
    }

    /// Takes frames until the sender ends the stream.
    async fn receive(&self, frames: &mut Streaming<RaftFrame>, lane: Lane) -> Result<(), Status> {
        let (mut sender, mut stream) = (None, None);
        while let Some(frame) = frames.message().await? {
            self.check_cluster(frame.cluster_id)?;
            self.check_sender(frame.sender)?;
            self.meet(frame.sender, &frame.sender_url);
            // A stream is one member's.
            sender = sender.or_else(|| self.metrics.peers.known(frame.sender));
            if let Some(sender) = &sender {
                let bytes = frame.messages.iter().map(Bytes::len).sum::<usize>();
                sender.received.add(bytes as u64);
            }
            let mut messages = Vec::with_capacity(frame.messages.len());
            for bytes in &frame.messages {
                messages.extend(self.accept(bytes, frame.sender)?);
            }
            let taken = self.events.try_send(Event::Messages(messages));
            stream
                .get_or_insert_with(|| {
                    mail::Stream::newest(frame.sender, self.member_id, lane as u8)
                })
                .take(frame.messages.len(), taken.is_ok());
            if let Err(mpsc::error::TrySendError::Closed(_)) = taken {
                return Err(Status::unavailable("the member is stopping"));
            }
            // A full queue loses the frame, as a network might: raft sends again.
        }
        Ok(())
    }

    /// The message, unless it is not for this member.
    fn accept(&self, bytes: &Bytes, sender: u64) -> Result<Option<Message>, Status> {
        let message = Message::parse_from_carllerche_bytes(bytes)
            .map_err(|_| Status::invalid_argument("a raft message cannot be decoded"))?;
        let is_meant = message.to == self.member_id && message.from == sender;
        Ok(is_meant.then_some(message))
    }
}
