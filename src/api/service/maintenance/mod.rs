//! The Maintenance service: status, alarms, defragmentation, backups, hashes, leadership transfer and downgrades.

mod alarm;
mod backup_access;
mod backup_chunks;
mod downgrade;
mod leadership;

use super::Api;
use super::call::CallContext;
use super::error::ApiError;
use super::identity::ResolvedCaller;
use super::limits;
use super::stream_access::StreamAccess;
use crate::config::STALENESS_OFF;
use crate::node::{NodeError, ReadView};
use crate::pb::etcdserverpb as pb;
use crate::platform::blocking;
use crate::state::{ApplyError, RpcAuthorisationRequirement, State, Version};
use alarm::active_alarms;
use backup_access::{SnapshotRpcResponseStream, check_running_backup};
use backup_chunks::BackupChunkStream;
use bytes::Bytes;
use std::sync::Arc;
use tokio::time::Instant;

/// Maximum time for which a backup request waits for a leader, in election timeouts.
const BACKUP_QUORUM_WAIT_ELECTION_TIMEOUTS: u32 = 3;

impl Api {
    /// Returns the newest Gatehouse version that this member supports.
    pub(in crate::api) fn version(&self) -> Version {
        self.node.version()
    }

    /// Returns the cluster version as this member knows it. The cluster version is the newest Gatehouse version that
    /// all members support.
    pub(in crate::api) fn cluster_version(&self) -> Version {
        self.node.view().state.version()
    }

    /// Handles the Status RPC, which returns this member's status. The method makes no ReadIndex request, because the
    /// RPC must also work while the cluster has no leader.
    pub(in crate::api) async fn status(
        &self,
        call: &CallContext,
        pb::StatusRequest {}: pb::StatusRequest,
    ) -> Result<pb::StatusResponse, ApiError> {
        let ResolvedCaller { caller, view } = self.resolve(call, self.node.view()).await?;
        self.report_served(call, &view);
        view.state
            .check_requirement(const { RpcAuthorisationRequirement::of("Status") }, &caller)?;
        let status = self.node.status();
        let mut errors = Vec::new();
        if status.leader == 0 {
            errors.push(format!("etcdserver: {}", NodeError::NoLeader));
        }
        let alarms = active_alarms(&view, None).into_iter();
        errors.extend(alarms.map(|alarm| {
            let kind = alarm.alarm().as_str_name();
            match alarm.member_id {
                // Matches etcd's text format of the message, which omits a member id of 0.
                0 => format!("alarm:{kind} "),
                id => format!("memberID:{id} alarm:{kind} "),
            }
        }));
        // The status is published just after the view, so it can lag behind the view.
        let applied_index = status.applied_index.max(view.applied_index());
        let bytes = |bytes| i64::try_from(bytes).unwrap_or(i64::MAX);
        Ok(pb::StatusResponse {
            header: Some(self.view_header(&view)),
            // Clients use the version to decide which features are available.
            version: self.version().etcd().to_owned(),
            db_size: bytes(status.db_size),
            leader: status.leader,
            raft_index: status.last_index.max(applied_index),
            raft_term: status.term.max(view.term),
            raft_applied_index: applied_index,
            errors,
            db_size_in_use: bytes(status.db_size_in_use),
            is_learner: self.is_learner_in(&view),
            storage_version: view.state.version().etcd().to_owned(),
            // An unlimited quota is reported as -1, as in etcd's flag.
            db_size_quota: i64::try_from(self.node.config().quota_bytes).unwrap_or(-1),
            downgrade_info: Some(pb::DowngradeInfo::default()),
        })
    }

    /// Checks that the caller of a maintenance RPC meets `gate`, the access rule of that RPC. The method first waits
    /// for a ReadIndex, so the check is linearizable. Returns the state against which the caller was checked.
    pub(super) async fn authorise_admin(
        &self,
        call: &CallContext,
        gate: RpcAuthorisationRequirement,
    ) -> Result<Arc<ReadView>, ApiError> {
        let ResolvedCaller { caller, view } = self.resolve_linearizable(call).await?;
        view.state.check_requirement(gate, &caller)?;
        Ok(view)
    }

    /// Logs a warning if `call` was denied because an ordinary role has taken the name of a maintenance role.
    ///
    /// Maintenance roles are a Gatehouse extension: a role such as `gatehouse:backup` lets non-administrators make
    /// certain maintenance calls. An ordinary role with the same name allows no such call, so its users are denied
    /// unexpectedly.
    ///
    /// The explanation goes into the log and not into the client's error, because clients expect etcd's exact error
    /// text.
    pub(super) fn warn_about_inactive_role(&self, call: &CallContext, error: &ApiError) {
        if matches!(error, ApiError::Refused(ApplyError::PermissionDenied))
            && let Some(role) = RpcAuthorisationRequirement::maintenance_role_for(call.rpc())
            && let Some(user) = call.user_name()
        {
            let state = &self.node.view().state;
            if state.is_inactive(role) && state.holds_role_named(user, role) {
                self.warn_about_denial(call.rpc(), user.as_str(), &role.inactive_warning());
            }
        }
    }

    /// Defragments this member's store, and responds when the defragmentation is complete. As in etcd, the other
    /// members are not defragmented.
    pub(in crate::api) async fn defragment(
        &self,
        call: &CallContext,
        pb::DefragmentRequest {}: pb::DefragmentRequest,
    ) -> Result<pb::DefragmentResponse, ApiError> {
        // Drop the returned view, because it would keep the old store file open.
        drop(
            self.authorise_admin(
                call,
                const { RpcAuthorisationRequirement::of("Defragment") },
            )
            .await?,
        );
        self.node.defragment().await?;
        // etcd omits the header in this response.
        Ok(pb::DefragmentResponse { header: None })
    }

    /// Handles the Snapshot RPC, which streams a backup of the member's state at one applied index. A new cluster can
    /// be restored from the backup.
    pub(in crate::api) async fn snapshot(
        &self,
        call: &CallContext,
        pb::SnapshotRequest {}: pb::SnapshotRequest,
    ) -> Result<SnapshotRpcResponseStream, ApiError> {
        loop {
            if let Some(chunks) = self.try_snapshot(call).await? {
                return Ok(chunks);
            }
        }
    }

    /// Makes one attempt to start a backup. Returns `None` if the attempt must be repeated.
    ///
    /// A repeat is needed if auth was enabled between the permission check and the backup. The check may then have used a
    /// state that is too stale.
    async fn try_snapshot(
        &self,
        call: &CallContext,
    ) -> Result<Option<SnapshotRpcResponseStream>, ApiError> {
        let is_current = self.catch_up_for_backup(call).await?;
        let ResolvedCaller { caller, view } = self.resolve(call, self.node.view()).await?;
        if view.state.auth_enabled() && !is_current {
            return Ok(None);
        }
        self.report_served(call, &view);
        view.state.check_requirement(
            const { RpcAuthorisationRequirement::of("Snapshot") },
            &caller,
        )?;
        let limit = match view.state.check_admin(&caller) {
            Ok(()) => &self.limits.admin_backups,
            Err(_) => &self.limits.other_backups,
        };
        let share = limits::acquire(limit, call.owner(), 1)?;
        let own = caller.clone();
        let permit = move |state: &State| check_running_backup(state, &own);
        let mut access = StreamAccess::follow(self, call, permit);
        let (state, backup) = self.node.backup(call.deadline(), &self.background).await?;
        if state.auth_enabled() && !view.state.auth_enabled() {
            return Ok(None);
        }
        // Check again, because the backup may be newer than the view of the first check and holds data that the
        // caller may no longer see.
        self.report_served_at(call, state.meta().applied_index);
        call.audit().decided_in(&state);
        state.check_requirement(
            const { RpcAuthorisationRequirement::of("Snapshot") },
            &caller,
        )?;
        let chunks = BackupChunkStream {
            header: self.header(state.meta().kv_revision, view.term),
            #[cfg(simulated)]
            call: call.id().to_owned(),
            unread_bytes: backup.left(),
            backup: Some(backup),
            background: Arc::clone(&self.background),
            version: self.version(),
            buffer: Bytes::new(),
            _share: share,
        };
        access.index = state.meta().applied_index;
        let is_admin = state.check_admin(&caller).is_ok();
        // The stream's task may record a denial at once, which must follow this record.
        self.audit_end(call.audit(), None);
        Ok(Some(SnapshotRpcResponseStream::spawn(
            chunks,
            self.node.clone(),
            access,
            is_admin,
            call,
        )))
    }

    /// Waits at a barrier, so that the backup has every acknowledged write. Returns whether the barrier was passed. The lack
    /// of a quorum is an error, unless auth is disabled and `--max-staleness` is `off`.
    async fn catch_up_for_backup(&self, call: &CallContext) -> Result<bool, ApiError> {
        let may_be_stale =
            || self.max_staleness == Some(STALENESS_OFF) && !self.node.view().state.auth_enabled();
        if may_be_stale() && !self.has_leader() {
            return Ok(false);
        }
        let timeout = self.node.config().election * BACKUP_QUORUM_WAIT_ELECTION_TIMEOUTS;
        loop {
            let deadline = call.deadline().min(Instant::now() + timeout);
            match self.node.barrier(deadline).await {
                Ok(_) => return Ok(true),
                Err(NodeError::NoLeader | NodeError::Timeout) if may_be_stale() => {
                    return Ok(false);
                }
                Err(NodeError::NoLeader) => return Err(ApiError::BackupWithoutQuorum),
                Err(NodeError::Timeout | NodeError::WaitTimeout) if deadline < call.deadline() => {}
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Handles the Hash RPC. Returns a single hash that covers both the key-value data and the auth state. Clients use
    /// it to check that Gatehouse members have the same data. The hash cannot be compared with one that etcd has
    /// computed.
    pub(in crate::api) async fn hash(
        &self,
        call: &CallContext,
        pb::HashRequest {}: pb::HashRequest,
    ) -> Result<pb::HashResponse, ApiError> {
        let whole_history = pb::HashKvRequest { revision: -1 };
        let hashes = self.hash_kv(call, whole_history).await?;
        let auth = hashes.auth_hash ^ (hashes.auth_hash >> 32);
        Ok(pb::HashResponse {
            header: hashes.header,
            hash: hashes.hash
                ^ u32::try_from(auth & u64::from(u32::MAX))
                    .expect("the value fits in u32, because it was just masked to 32 bits"),
        })
    }

    /// Handles the HashKV RPC. Returns one hash of the key-value data and one hash of the auth state, both computed at
    /// the same applied index. Clients use the hashes to check that members have the same data.
    pub(in crate::api) async fn hash_kv(
        &self,
        call: &CallContext,
        message: pb::HashKvRequest,
    ) -> Result<pb::HashKvResponse, ApiError> {
        let view = self.node.barrier(call.deadline()).await?;
        let ResolvedCaller { caller, view } = self.resolve_after_read_index(call, view).await?;
        self.report_served(call, &view);
        view.state
            .check_requirement(const { RpcAuthorisationRequirement::of("HashKV") }, &caller)?;
        #[cfg(simulated)]
        self.node.compare_derived();
        let hash = blocking(|| view.state.kv_hash(message.revision, &view.values))?;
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
            // The digests before and after an entry would let a caller test guesses of the entry's key and value.
            digest: view.state.check_admin(&caller).map_or(0, |()| meta.digest),
        })
    }
}
