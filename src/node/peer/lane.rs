//! The two connections (lanes) from one member to another, and the metadata that names a stream's lane.
//!
//! All messages use the main connection until it carries bulk data. From then on, heartbeats and ReadIndex messages use
//! a second connection, because within one TCP connection they cannot overtake data that has already been written.

use raft::eraftpb::{Message, MessageType};
use tonic::metadata::{MetadataMap, MetadataValue};

/// Metadata key that names the lane of a stream. A sender that sets it also accepts empty frames in the response.
const LANE: &str = "gatehouse-lane";

/// One of the two connections to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PeerLane {
    /// Carries appends, votes, snapshots and forwarded proposals.
    Main,
    /// Carries heartbeats and ReadIndex messages.
    Heartbeat,
}

impl PeerLane {
    /// Returns the lane that `message` uses when both connections are up.
    pub(super) fn of_message(message: &Message) -> PeerLane {
        match message.get_msg_type() {
            MessageType::MsgHeartbeat
            | MessageType::MsgHeartbeatResponse
            | MessageType::MsgReadIndex
            | MessageType::MsgReadIndexResp => PeerLane::Heartbeat,
            _ => PeerLane::Main,
        }
    }

    /// Returns the lane named in a stream's metadata, or `None` for a sender of an earlier release.
    pub(super) fn of_stream(metadata: &MetadataMap) -> Option<PeerLane> {
        let is_heartbeat = metadata.get(LANE)? == PeerLane::Heartbeat.name();
        Some(if is_heartbeat {
            PeerLane::Heartbeat
        } else {
            PeerLane::Main
        })
    }

    /// Adds the lane to the metadata of the request that opens a stream.
    pub(super) fn announce(self, metadata: &mut MetadataMap) {
        metadata.insert(LANE, MetadataValue::from_static(self.name()));
    }

    fn name(self) -> &'static str {
        match self {
            PeerLane::Main => "main",
            PeerLane::Heartbeat => "heartbeat",
        }
    }
}
