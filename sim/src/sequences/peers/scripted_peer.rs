//! A peer that listens on the client's machine, and passes what a member sends it to the sequence.

use crate::sequences::checked::Checked;
use crate::sequences::cluster::Shared;
use gatehouse::config::Version;
use gatehouse::pb::gatehousepb::peer_server::{Peer, PeerServer};
use gatehouse::pb::gatehousepb::{self as pb, SnapshotPart, SnapshotProgress};
use gatehouse::platform::{ServeOptions, bind, serve};
use protobuf::Message as _;
use raft::eraftpb::Message;
use std::net::SocketAddr;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{oneshot, watch};
use tonic::codegen::tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status, Streaming};

/// The numbers of a member's two connections to a peer.
pub(super) const MAIN: usize = 0;
pub(super) const HEARTBEAT: usize = 1;

/// The ways in which the peer refuses a stream of raft messages.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Refusal {
    Unavailable,
    /// Refuses only the heartbeat connection.
    NoHeartbeats,
    /// Answers as a member of an earlier version.
    Outdated,
    /// Accepts the stream, and ends it as a member of another cluster does.
    OtherCluster,
    /// Rejects the member's version, as a member of another cluster.
    NewerCluster,
}

#[derive(Default)]
pub(super) struct Connections {
    refusal: Option<Refusal>,
    /// Dropping a sender ends its stream.
    responses: [Vec<UnboundedSender<Result<pb::RaftFrame, Status>>>; 2],
    /// Number of open streams on each connection.
    pub(super) open: [u32; 2],
    /// Size of the raft messages and of the answered snapshot parts.
    pub(super) bytes: u64,
    /// The member's id and URL, as it last sent them.
    pub(super) sender: (String, String),
}

pub(super) struct ScriptedPeer {
    pub(super) connections: Shared<Connections>,
    /// Each message comes with the number of its connection.
    pub(super) messages: UnboundedReceiver<(usize, Message)>,
    pub(super) parts: UnboundedReceiver<(SnapshotPart, oneshot::Sender<SnapshotProgress>)>,
}

pub(super) fn url(port: u16) -> String {
    format!("http://10.0.1.1:{port}")
}

pub(super) fn insert(metadata: &mut MetadataMap, key: &'static str, value: impl ToString) {
    let value = value.to_string().parse();
    metadata.insert(key, value.expect("the text is valid metadata"));
}

pub(super) fn text(metadata: &MetadataMap, key: &str) -> String {
    let value = metadata.get(key).and_then(|value| value.to_str().ok());
    value.unwrap_or_default().to_owned()
}

impl ScriptedPeer {
    pub(super) async fn listen(port: u16) -> Checked<ScriptedPeer> {
        let listener = bind(SocketAddr::from(([10, 0, 1, 1], port))).await;
        let listener = listener.map_err(|error| error.to_string())?;
        let ((message_sender, messages), (part_sender, parts)) =
            (unbounded_channel(), unbounded_channel());
        let connections = Shared::<Connections>::default();
        let service = PeerServer::new(ScriptedService {
            connections: connections.clone(),
            messages: message_sender,
            parts: part_sender,
        });
        let router = tonic::service::Routes::new(service).into_axum_router();
        tokio::spawn(serve(
            listener,
            router,
            ServeOptions::default(),
            watch::channel(false).1,
        ));
        Ok(ScriptedPeer {
            connections,
            messages,
            parts,
        })
    }

    /// Sets the answer to new streams, and ends the open ones that it would refuse.
    pub(super) fn refuse(&self, refusal: Option<Refusal>) {
        let mut connections = self.connections.lock();
        connections.refusal = refusal;
        match refusal {
            Some(Refusal::NoHeartbeats) => connections.responses[HEARTBEAT].clear(),
            Some(_) => connections.responses = Default::default(),
            None => {}
        }
    }

    /// Discards the raft messages that have arrived so far.
    pub(super) fn lose_messages(&mut self) {
        while self.messages.try_recv().is_ok() {}
    }
}

#[derive(Clone)]
struct ScriptedService {
    connections: Shared<Connections>,
    messages: UnboundedSender<(usize, Message)>,
    parts: UnboundedSender<(SnapshotPart, oneshot::Sender<SnapshotProgress>)>,
}

impl ScriptedService {
    async fn receive(self, lane: usize, id: String, mut frames: Streaming<pb::RaftFrame>) {
        self.connections.lock().open[lane] += 1;
        while let Ok(Some(frame)) = frames.message().await {
            let mut connections = self.connections.lock();
            connections.sender = (id.clone(), frame.sender_url);
            for bytes in frame.messages {
                connections.bytes += bytes.len() as u64;
                let message = Message::parse_from_bytes(&bytes).unwrap_or_default();
                // The sequence may have ended.
                let _ = self.messages.send((lane, message));
            }
        }
        self.connections.lock().open[lane] -= 1;
    }
}

#[tonic::async_trait]
impl Peer for ScriptedService {
    type RaftStream = UnboundedReceiverStream<Result<pb::RaftFrame, Status>>;

    async fn raft(
        &self,
        request: Request<Streaming<pb::RaftFrame>>,
    ) -> Result<Response<Self::RaftStream>, Status> {
        let lane = usize::from(text(request.metadata(), "gatehouse-lane") == "heartbeat");
        let id = text(request.metadata(), "gatehouse-member-id");
        tokio::spawn(self.clone().receive(lane, id, request.into_inner()));
        let ((sender, responses), mut version) = (unbounded_channel(), Version::CURRENT);
        let mut connections = self.connections.lock();
        match (connections.refusal, lane) {
            (None, _) | (Some(Refusal::NoHeartbeats), MAIN) => {
                connections.responses[lane].push(sender)
            }
            (Some(Refusal::Unavailable | Refusal::NoHeartbeats), _) => {
                return Err(Status::unavailable("closed for repairs"));
            }
            (Some(Refusal::Outdated), _) => version = Version::V0_4,
            (Some(Refusal::OtherCluster), _) => {
                drop(sender.send(Err(Status::failed_precondition("cluster ID mismatch"))));
            }
            (Some(Refusal::NewerCluster), _) => {
                let mut status = Status::failed_precondition("the member is too old");
                insert(status.metadata_mut(), "gatehouse-cluster-version", version);
                insert(status.metadata_mut(), "gatehouse-cluster-id", 2);
                return Err(status);
            }
        }
        let mut response = Response::new(UnboundedReceiverStream::new(responses));
        insert(response.metadata_mut(), "gatehouse-version", version);
        Ok(response)
    }

    async fn snapshot(
        &self,
        request: Request<SnapshotPart>,
    ) -> Result<Response<SnapshotProgress>, Status> {
        let (part, (answer, progress)) = (request.into_inner(), oneshot::channel());
        let bytes = prost::Message::encoded_len(&part) as u64;
        // If the sequence has ended, the call fails.
        let _ = self.parts.send((part, answer));
        let progress = progress.await.map_err(|_| not_scripted())?;
        self.connections.lock().bytes += bytes;
        Ok(Response::new(progress))
    }

    async fn propose(
        &self,
        _: Request<pb::ForwardRequest>,
    ) -> Result<Response<pb::ForwardResponse>, Status> {
        Err(not_scripted())
    }

    async fn members(
        &self,
        _: Request<pb::MembersRequest>,
    ) -> Result<Response<pb::MembersResponse>, Status> {
        Err(not_scripted())
    }

    async fn digest(
        &self,
        _: Request<pb::DigestRequest>,
    ) -> Result<Response<pb::DigestResponse>, Status> {
        Err(not_scripted())
    }
}

fn not_scripted() -> Status {
    Status::unavailable("the scripted peer does not answer this call")
}
