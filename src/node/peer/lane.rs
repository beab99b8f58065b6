//! The two connections (lanes) from one member to another, and the metadata that names a stream's lane.
//!
//! All messages use the main connection until it carries bulk data. From then on, heartbeats and ReadIndex messages use
//! a second connection, because within one TCP connection they cannot overtake data that has already been written.
//!
//! The metadata `gatehouse-lane` (`main` or `heartbeat`) names a stream's connection, and asks the receiver for empty
//! frames at regular intervals. Either end closes a connection only when it has received no byte for too long, because
//! a ping may wait behind data.

use raft::eraftpb::{Message, MessageType};
use tonic::metadata::{MetadataMap, MetadataValue};

/// gRPC metadata key that says which of the two connections to a peer a stream uses: the main connection or the
/// heartbeat connection.
///
/// The presence of the key has a second meaning: the sender accepts empty keepalive frames in the response stream.
const LANE_METADATA_KEY: &str = "gatehouse-lane";

/// Identifies one of the two connections to a peer: the main connection, or the separate connection for heartbeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MainOrHeartbeatConnection {
    /// The main connection to a peer. It carries log appends, votes, snapshots and forwarded proposals.
    Main,
    /// The separate heartbeat connection to a peer. It carries heartbeats and ReadIndex messages.
    Heartbeat,
}

impl MainOrHeartbeatConnection {
    /// Returns which of the two connections to a peer carries `message` when both are open: the main connection or the
    /// heartbeat connection.
    pub(super) fn of_message(message: &Message) -> MainOrHeartbeatConnection {
        match message.get_msg_type() {
            MessageType::MsgHeartbeat
            | MessageType::MsgHeartbeatResponse
            | MessageType::MsgReadIndex
            | MessageType::MsgReadIndexResp => MainOrHeartbeatConnection::Heartbeat,
            _ => MainOrHeartbeatConnection::Main,
        }
    }

    /// Reads from the gRPC `metadata` of a stream whether the stream uses the main connection or the heartbeat
    /// connection. Returns `None` if the sender runs an earlier release, which does not send this information.
    pub(super) fn of_stream(metadata: &MetadataMap) -> Option<MainOrHeartbeatConnection> {
        let is_heartbeat =
            metadata.get(LANE_METADATA_KEY)? == MainOrHeartbeatConnection::Heartbeat.name();
        Some(if is_heartbeat {
            MainOrHeartbeatConnection::Heartbeat
        } else {
            MainOrHeartbeatConnection::Main
        })
    }

    /// Records in `metadata` whether this is the main connection or the heartbeat connection. `metadata` belongs to the
    /// gRPC request that opens the stream to a peer.
    pub(super) fn announce(self, metadata: &mut MetadataMap) {
        metadata.insert(LANE_METADATA_KEY, MetadataValue::from_static(self.name()));
    }

    fn name(self) -> &'static str {
        match self {
            MainOrHeartbeatConnection::Main => "main",
            MainOrHeartbeatConnection::Heartbeat => "heartbeat",
        }
    }
}
