//! Sends a snapshot to one member, part by part, in a separate task so that the event loop is not blocked. Each
//! response names the next part that the receiver wants. Any failure ends the transfer, and raft then requests a new
//! one.

use crate::metrics::PeerMetrics;
use crate::node::histories::attach_history;
use crate::node::snapshot::offers::OutgoingSnapshot;
use crate::pb::gatehousepb as pb;
use crate::pb::gatehousepb::peer_client::PeerClient;
use crate::platform::{Channel, blocking};
use crate::state::ClusterHistory;
use crate::window::{self, ServerDelayPoint};
use bytes::Bytes;
use prost::Message as _;
use std::sync::Arc;

/// Maximum number of times in a row that the receiver of a snapshot may request a part other than the next one, for
/// example the same part again. If the receiver does so more often, the transfer fails.
const OUT_OF_ORDER_REQUESTS_MAX: u32 = 8;

#[derive(Debug, thiserror::Error)]
pub(in crate::node) enum SnapshotTransferError {
    #[error("{}", .0.message())]
    Call(#[from] tonic::Status),
    #[error("this member cannot read its own store: {0}")]
    Storage(#[from] std::io::Error),
    #[error("the receiving member rejected the raft snapshot")]
    Refused,
    #[error("the receiver requested snapshot part {0}, which does not exist")]
    NoSuchPart(u64),
    #[error(
        "the snapshot transfer makes no progress: the receiver keeps requesting the same parts"
    )]
    NoProgress,
}

pub(in crate::node) struct SnapshotTransfer {
    pub(in crate::node) cluster_id: u64,
    pub(in crate::node) member_id: u64,
    pub(in crate::node) history: ClusterHistory,
    pub(in crate::node) channel: Channel,
    /// Raft's `MsgSnapshot`, encoded.
    pub(in crate::node) message: Bytes,
    pub(in crate::node) offer: Arc<OutgoingSnapshot>,
    /// This member's metrics for the peer that receives the snapshot.
    pub(in crate::node) metrics: Arc<PeerMetrics>,
}

impl SnapshotTransfer {
    /// Sends parts until the receiver has the whole snapshot or no longer needs it.
    ///
    /// # Errors
    /// Returns a [`SnapshotTransferError`] if an RPC or a read fails, or if the receiver rejects the snapshot or makes no
    /// progress.
    pub(in crate::node) async fn run(self) -> Result<(), SnapshotTransferError> {
        let mut number = 0;
        let mut repeats = 0;
        loop {
            let part = self.part(number)?;
            let progress = self.call(part).await?;
            if progress.complete {
                return Ok(());
            }
            if progress.refused {
                return Err(SnapshotTransferError::Refused);
            }
            // After the announcement the receiver may resume at any part. From then on the parts are sequential.
            let expected = number == 0 || progress.next == number + 1;
            repeats = if expected { 0 } else { repeats + 1 };
            if repeats > OUT_OF_ORDER_REQUESTS_MAX {
                return Err(SnapshotTransferError::NoProgress);
            }
            number = progress.next;
            window::pass(ServerDelayPoint::SnapshotPartToNext, self.member_id).await;
        }
    }

    fn part(&self, number: u64) -> Result<pb::SnapshotPart, SnapshotTransferError> {
        let part = if number == 0 {
            pb::SnapshotPart {
                snapshot_id: self.offer.id,
                message: self.message.clone(),
                ..pb::SnapshotPart::default()
            }
        } else {
            let part = blocking(|| self.offer.part(number))?;
            part.ok_or(SnapshotTransferError::NoSuchPart(number))?
        };
        Ok(pb::SnapshotPart {
            cluster_id: self.cluster_id,
            sender: self.member_id,
            ..part
        })
    }

    async fn call(
        &self,
        part: pb::SnapshotPart,
    ) -> Result<pb::SnapshotProgress, SnapshotTransferError> {
        let bytes = part.encoded_len() as u64;
        // A part has no deadline, because the connection itself fails if no data moves.
        let mut client = PeerClient::new(self.channel.clone());
        let mut request = tonic::Request::new(part);
        attach_history(self.history, request.metadata_mut());
        let progress = client.snapshot(request).await?.into_inner();
        self.metrics.sent.add(bytes);
        Ok(progress)
    }
}
