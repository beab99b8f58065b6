//! The Maintenance service: what operators, and those who compare members, ask.

mod alarm;
mod downgrade;
mod leadership;

use super::Api;
use super::call::Call;
use super::error::ApiError;
use super::identity::Resolved;
use crate::node::{Backup, NodeError, View};
use crate::pb::etcdserverpb as pb;
use crate::planted::{Bug, planted};
use crate::platform::Background;
use crate::state::{Gate, Version};
use alarm::sounding;
use bytes::Bytes;
use std::sync::Arc;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep};

/// Bytes of a backup in one message: clients need not take larger ones.
const PIECE_BYTES: usize = 64 << 10;

/// How long a majority may take to say how far the cluster is, before a member without auth hands out what it has itself.
const ELECTIONS_FOR_A_MAJORITY: u32 = 3;

/// A backup that is being sent.
pub(in crate::api) struct Pieces {
    header: pb::ResponseHeader,
    /// `None` once it could not be read.
    backup: Option<Backup>,
    background: Arc<Background>,
    /// What the backup says of the member.
    version: Version,
    /// Bytes that are still to be read.
    left: u64,
    /// Read, and not sent yet.
    read: Bytes,
    _permit: OwnedSemaphorePermit,
}

impl Pieces {
    /// The next message; `None` at the end.
    pub(in crate::api) async fn next(&mut self) -> Result<Option<pb::SnapshotResponse>, ApiError> {
        if self.read.is_empty() {
            let mut backup = self.backup.take().ok_or(NodeError::Stopped)?;
            let began = Instant::now();
            let read = self.background.run(move || (backup.read(), backup)).await;
            // As much time for everybody else. A simulation reads in no time.
            let took = began.elapsed();
            if !took.is_zero() {
                sleep(took).await;
            }
            // The member has noticed it as well, and stops.
            let (read, backup) = read.map_err(|_| NodeError::Stopped)?;
            let Some(read) = read.map_err(|_| NodeError::Stopped)? else {
                return Ok(None);
            };
            (self.read, self.left) = (read, backup.left());
            self.backup = Some(backup);
        }
        let blob = self.read.split_to(PIECE_BYTES.min(self.read.len()));
        Ok(Some(pb::SnapshotResponse {
            header: Some(self.header),
            remaining_bytes: self.left + self.read.len() as u64,
            blob,
            version: self.version.etcd().to_owned(),
        }))
    }
}

impl Api {
    /// What this member understands.
    pub(in crate::api) fn version(&self) -> Version {
        self.node.version()
    }

    /// What every member understands, as far as this one knows.
    pub(in crate::api) fn cluster_version(&self) -> Version {
        self.node.view().state.version()
    }

    /// Takes no barrier: it must answer without a leader.
    pub(in crate::api) async fn status(
        &self,
        call: &Call,
        pb::StatusRequest {}: pb::StatusRequest,
    ) -> Result<pb::StatusResponse, ApiError> {
        let Resolved { caller, view } = self.resolve(call, self.node.view()).await?;
        self.served(call, &view);
        view.state.pass(const { Gate::of("Status") }, &caller)?;
        let status = self.node.status();
        let mut errors = Vec::new();
        if status.leader == 0 {
            errors.push(format!("etcdserver: {}", NodeError::NoLeader));
        }
        let alarms = sounding(&view, None).into_iter();
        errors.extend(alarms.map(|alarm| {
            let kind = alarm.alarm().as_str_name();
            match alarm.member_id {
                // As etcd's text form of the message has it.
                0 => format!("alarm:{kind} "),
                id => format!("memberID:{id} alarm:{kind} "),
            }
        }));
        let bytes = |bytes| i64::try_from(bytes).unwrap_or(i64::MAX);
        Ok(pb::StatusResponse {
            header: Some(self.view_header(&view)),
            // Clients ask for it to know what they may use.
            version: self.version().etcd().to_owned(),
            db_size: bytes(status.db_size),
            leader: status.leader,
            raft_index: status.last_index,
            raft_term: status.term,
            // The status is published just after the view.
            raft_applied_index: status.applied_index.max(view.applied_index()),
            errors,
            db_size_in_use: bytes(status.db_size_in_use),
            is_learner: self.is_learner(),
            storage_version: view.state.version().etcd().to_owned(),
            // No limit is written as etcd's flag has it.
            db_size_quota: i64::try_from(self.node.config().quota_bytes).unwrap_or(-1),
            downgrade_info: Some(pb::DowngradeInfo::default()),
        })
    }

    /// The state in which the caller of an administrators' call was let in.
    async fn administrators(&self, call: &Call, gate: Gate) -> Result<Arc<View>, ApiError> {
        let Resolved { caller, view } = self.question(call).await?;
        if !planted(Bug::MaintenanceUnguardedA) {
            view.state.pass(gate, &caller)?;
        }
        Ok(view)
    }

    /// Answers when this member's store has been built anew: as in etcd, each member does it for itself, and serves nobody
    /// meanwhile.
    pub(in crate::api) async fn defragment(
        &self,
        call: &Call,
        pb::DefragmentRequest {}: pb::DefragmentRequest,
    ) -> Result<pb::DefragmentResponse, ApiError> {
        // The view that comes of it would keep the old file.
        drop(
            self.administrators(call, const { Gate::of("Defragment") })
                .await?,
        );
        self.node.defragment().await?;
        // Etcd leaves the header out.
        Ok(pb::DefragmentResponse { header: None })
    }

    /// The state from which a new cluster can be made, in pieces, all of one applied index.
    pub(in crate::api) async fn snapshot(
        &self,
        call: &Call,
        pb::SnapshotRequest {}: pb::SnapshotRequest,
    ) -> Result<Pieces, ApiError> {
        loop {
            if let Some(pieces) = self.try_snapshot(call).await? {
                return Ok(pieces);
            }
        }
    }

    /// Returns `None` if authentication was enabled after the caller was let in: that takes a new decision, with a quorum.
    async fn try_snapshot(&self, call: &Call) -> Result<Option<Pieces>, ApiError> {
        let view = self.state_to_save(call).await?;
        let Resolved { caller, view } = self.resolve(call, view).await?;
        self.served(call, &view);
        view.state.pass(const { Gate::of("Snapshot") }, &caller)?;
        let permit = Arc::clone(&self.backups).try_acquire_owned();
        let permit = permit.map_err(|_| NodeError::TooManyRequests)?;
        let (state, backup) = self.node.backup(call.deadline(), &self.background).await?;
        if state.auth_enabled() && !view.state.auth_enabled() {
            return Ok(None);
        }
        // It may be newer than what the caller was allowed on, and holds what only an administrator may have.
        self.served_at(call, state.meta().applied_index);
        state.pass(const { Gate::of("Snapshot") }, &caller)?;
        Ok(Some(Pieces {
            header: self.header(state.meta().kv_revision, view.term),
            left: backup.left(),
            backup: Some(backup),
            background: Arc::clone(&self.background),
            version: self.version(),
            read: Bytes::new(),
            _permit: permit,
        }))
    }

    /// The state in which it is decided who may have a backup. What a member has from a time without auth, anybody could read then:
    /// the survivors of a lost majority hand it out. With auth on, only a majority knows whether the caller is still who it was.
    async fn state_to_save(&self, call: &Call) -> Result<Arc<View>, ApiError> {
        let own = self.node.view();
        if own.state.auth_enabled() {
            return Ok(self.node.barrier(call.deadline()).await?);
        }
        if self.node.status().leader == 0 {
            return Ok(own);
        }
        let patience = self.node.config().election * ELECTIONS_FOR_A_MAJORITY;
        let soon = call.deadline().min(Instant::now() + patience);
        match self.node.barrier(soon).await {
            Err(NodeError::NoLeader | NodeError::Timeout) => {
                let own = self.node.view();
                match own.state.auth_enabled() {
                    true => Ok(self.node.barrier(call.deadline()).await?),
                    false => Ok(own),
                }
            }
            view => Ok(view?),
        }
    }

    /// One number for everything that members must agree on. It is not comparable with etcd's.
    pub(in crate::api) async fn hash(
        &self,
        call: &Call,
        pb::HashRequest {}: pb::HashRequest,
    ) -> Result<pb::HashResponse, ApiError> {
        let hashes = self.hash_kv(call, pb::HashKvRequest::default()).await?;
        let auth = hashes.auth_hash ^ (hashes.auth_hash >> 32);
        Ok(pb::HashResponse {
            header: hashes.header,
            hash: hashes.hash ^ u32::try_from(auth & u64::from(u32::MAX)).expect("32 bits"),
        })
    }

    /// Everything that members must agree on, hashed at one index.
    pub(in crate::api) async fn hash_kv(
        &self,
        call: &Call,
        message: pb::HashKvRequest,
    ) -> Result<pb::HashKvResponse, ApiError> {
        let view = self.node.barrier(call.deadline()).await?;
        let Resolved { caller, view } = self.resolve(call, view).await?;
        self.served(call, &view);
        view.state.pass(const { Gate::of("HashKV") }, &caller)?;
        #[cfg(simulated)]
        self.node.compare_derived();
        let hash = view.state.kv_hash(message.revision, &view.values)?;
        let meta = view.state.meta();
        let hash_revision = if message.revision <= 0 {
            meta.kv_revision
        } else {
            message.revision
        };
        Ok(pb::HashKvResponse {
            header: Some(self.view_header(&view)),
            hash,
            compact_revision: meta.compact_revision,
            hash_revision,
            auth_hash: view.state.auth_hash(),
            applied_index: meta.applied_index,
            digest: meta.digest,
        })
    }
}
