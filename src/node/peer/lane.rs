//! The two connections from one member to another, and the metadata that describes a stream on them.
//!
//! Everything goes over the main connection until that carries bulk data. From then on a second connection takes the messages on
//! which leadership depends, because within one TCP connection nothing can overtake data that has been written already.

use raft::eraftpb::{Message, MessageType};
use tonic::metadata::{MetadataMap, MetadataValue};

/// Metadata that names the lane of a stream. A sender that sets it also accepts empty frames in the response.
const LANE: &str = "gatehouse-lane";

/// One of the two connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lane {
    /// Appends, votes, snapshots and forwarded proposals.
    Main,
    /// Heartbeats and ReadIndex messages.
    Heartbeat,
}

impl Lane {
    /// The lane that `message` takes if both are connected.
    pub(super) fn of_message(message: &Message) -> Lane {
        match message.get_msg_type() {
            MessageType::MsgHeartbeat
            | MessageType::MsgHeartbeatResponse
            | MessageType::MsgReadIndex
            | MessageType::MsgReadIndexResp => Lane::Heartbeat,
            _ => Lane::Main,
        }
    }

    /// The lane that a sender has named; `None` for a sender of an earlier release.
    pub(super) fn of_stream(metadata: &MetadataMap) -> Option<Lane> {
        let is_heartbeat = metadata.get(LANE)? == Lane::Heartbeat.name();
        Some(if is_heartbeat {
            Lane::Heartbeat
        } else {
            Lane::Main
        })
    }

    /// Names the lane in the request that opens a stream.
    pub(super) fn announce(self, metadata: &mut MetadataMap) {
        metadata.insert(LANE, MetadataValue::from_static(self.name()));
    }

    fn name(self) -> &'static str {
        match self {
            Lane::Main => "main",
            Lane::Heartbeat => "heartbeat",
        }
    }
}
