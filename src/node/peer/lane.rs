//! The two connections (lanes) from one member to another, and the metadata that names a stream's lane.
//!
//! All messages use the main connection until it carries bulk data. From then on, heartbeats and ReadIndex messages use
//! a second connection, because within one TCP connection they cannot overtake data that has already been written.

use raft::eraftpb::{Message, MessageType};
use tonic::metadata::{MetadataMap, MetadataValue};

/// gRPC metadata key that says whether a stream is on the main or the heartbeat connection. A sender that sets this key
/// also accepts empty keepalive frames in the response stream.
const LANE_METADATA_KEY: &str = "gatehouse-lane";

/// Kind of connection to a peer (its lane): the main connection, or the separate one for heartbeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PeerConnectionKind {
    /// Carries appends, votes, snapshots and forwarded proposals.
    Main,
    /// Carries heartbeats and ReadIndex messages.
    Heartbeat,
}

impl PeerConnectionKind {
    /// Returns the connection (main or heartbeat) that carries `message` when both are up.
    pub(super) fn of_message(message: &Message) -> PeerConnectionKind {
        match message.get_msg_type() {
            MessageType::MsgHeartbeat
            | MessageType::MsgHeartbeatResponse
            | MessageType::MsgReadIndex
            | MessageType::MsgReadIndexResp => PeerConnectionKind::Heartbeat,
            _ => PeerConnectionKind::Main,
        }
    }

    /// Returns the kind of connection (main or heartbeat) that a stream's metadata names. Returns `None` if the sender
    /// runs an earlier release, which does not send this metadata.
    pub(super) fn of_stream(metadata: &MetadataMap) -> Option<PeerConnectionKind> {
        let is_heartbeat = metadata.get(LANE_METADATA_KEY)? == PeerConnectionKind::Heartbeat.name();
        Some(if is_heartbeat {
            PeerConnectionKind::Heartbeat
        } else {
            PeerConnectionKind::Main
        })
    }

    /// Adds the kind of connection (main or heartbeat) to the metadata of the request that opens a stream.
    pub(super) fn announce(self, metadata: &mut MetadataMap) {
        metadata.insert(LANE_METADATA_KEY, MetadataValue::from_static(self.name()));
    }

    fn name(self) -> &'static str {
        match self {
            PeerConnectionKind::Main => "main",
            PeerConnectionKind::Heartbeat => "heartbeat",
        }
    }
}
