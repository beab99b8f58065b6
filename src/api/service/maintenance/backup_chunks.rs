//! Reads a backup in the background and splits it into the responses of the Snapshot RPC.

use crate::api::service::error::ApiError;
use crate::api::service::owner::Owner;
#[cfg(simulated)]
use crate::hold::{self, HoldPoint};
use crate::node::{BackupStream, NodeError};
use crate::pb::etcdserverpb as pb;
use crate::platform::{BackgroundPool, Share};
use crate::state::Version;
use crate::tuning;
use crate::window::{self, ServerDelayPoint};
use bytes::Bytes;
use std::sync::Arc;
use tokio::time::{Instant, sleep};

/// A backup that is being streamed to a client in chunks.
pub(in crate::api) struct BackupChunkStream {
    pub(super) header: pb::ResponseHeader,
    /// The call's `x-request-id`.
    #[cfg(simulated)]
    pub(super) call: String,
    /// Reader that produces the bytes of the backup. It is `None` once a read has failed or the whole backup has been
    /// read.
    pub(super) backup: Option<BackupStream>,
    pub(super) background: Arc<BackgroundPool>,
    /// Gatehouse version of this member. Each response reports the etcd release that this version implements.
    pub(super) version: Version,
    /// Number of bytes not yet read from the backup.
    pub(super) unread_bytes: u64,
    /// Bytes that were read from the backup but not sent yet.
    pub(super) buffer: Bytes,
    pub(super) _share: Share<Owner>,
}

impl BackupChunkStream {
    /// Returns the next chunk of the backup, or `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<pb::SnapshotResponse>, ApiError> {
        if self.buffer.is_empty() {
            window::pass(ServerDelayPoint::BackupChunkToNext, self.header.member_id).await;
            #[cfg(simulated)]
            hold::pass(
                self.header.member_id,
                HoldPoint::Window {
                    call: &self.call,
                    name: ServerDelayPoint::BackupChunkToNext.name(),
                },
            )
            .await;
            let mut backup = self.backup.take().ok_or(NodeError::Stopped)?;
            let began = Instant::now();
            let read = self.background.run(move || (backup.read(), backup)).await;
            // Pause for as long as the read took, to leave time for other work. In a simulation, reads take no time.
            let took = began.elapsed();
            if !took.is_zero() {
                sleep(took).await;
            }
            // The node detects a failed read too, and stops.
            let (read, backup) = read.map_err(|_| NodeError::Stopped)?;
            let Some(read) = read.map_err(|_| NodeError::Stopped)? else {
                return Ok(None);
            };
            (self.buffer, self.unread_bytes) = (read, backup.left());
            self.backup = Some(backup);
        }
        let blob = self
            .buffer
            .split_to(tuning::backup_chunk_bytes().min(self.buffer.len()));
        Ok(Some(pb::SnapshotResponse {
            header: Some(self.header),
            remaining_bytes: self.unread_bytes + self.buffer.len() as u64,
            blob,
            version: self.version.etcd().to_owned(),
        }))
    }
}
