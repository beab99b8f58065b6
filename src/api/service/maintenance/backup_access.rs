//! Ends a running backup when its caller loses its access, stops reading, or reads so slowly that the store grows.
//!
//! A background task reads the backup and watches for these conditions. A check before each chunk would not be enough,
//! because a client that has stopped reading asks for no further chunk.

use super::backup_chunks::BackupChunkStream;
use crate::api::service::call::CallContext;
use crate::api::service::error::ApiError;
use crate::api::service::stream_access::StreamAccess;
use crate::audit::CallAuditRecorder;
use crate::node::{Node, NodeError};
use crate::observer::ObservedEvent;
use crate::pb::etcdserverpb as pb;
use crate::preemption;
use crate::state::{ApplyError, Caller, RpcAuthorisationRequirement, State};
use std::pin::pin;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

/// Time for which a client may leave the next chunk unread.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Unused space by which a small store may grow during a backup. A larger store may grow by its own size.
const GROWTH_BYTES_MIN: u64 = 128 << 20;
const GROWTH_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The growth ends an administrator's backup only once its client has not read for this long. Other users' writes must
/// not be able to end it.
const ADMIN_IDLE_MIN: Duration = Duration::from_secs(10);

/// Result of reading from a backup stream: the next chunk, `None` at the end of the backup, or an error.
type NextChunk = Result<Option<pb::SnapshotResponse>, ApiError>;

pub(in crate::api) struct SnapshotRpcResponseStream(mpsc::Receiver<NextChunk>);

impl SnapshotRpcResponseStream {
    /// Starts sending the backup `chunks`. The stream ends with an error when `access` does. `call` is the Snapshot call.
    pub(super) fn spawn(
        chunks: BackupChunkStream,
        node: Node,
        access: StreamAccess,
        is_admin: bool,
        call: &CallContext,
    ) -> SnapshotRpcResponseStream {
        let (call_id, audit) = (call.id().to_owned(), call.audit().clone());
        let has_token = call.token().is_some();
        let (sender, receiver) = mpsc::channel(1);
        preemption::spawn(async move {
            let idle_min = match is_admin {
                true => ADMIN_IDLE_MIN,
                false => Duration::ZERO,
            };
            let error = tokio::select! {
                biased;
                error = wait_for_denial(&node, &access, has_token, &call_id, &audit) => error,
                forwarded = forward(chunks, &sender, &node, &access, idle_min) => match forwarded {
                    Ok(()) => return,
                    Err(reason) => {
                        tracing::warn!("ending a backup, because {reason}");
                        NodeError::Timeout.into()
                    }
                },
            };
            // `chunks` has been dropped, which frees the backup and its slot even if the client never reads the error.
            drop((node, access));
            let _ = sender.send(Err(error)).await;
        });
        SnapshotRpcResponseStream(receiver)
    }

    /// Returns the next chunk of the backup, or `None` at the end.
    pub(in crate::api) async fn next(&mut self) -> NextChunk {
        self.0.recv().await.ok_or(NodeError::Stopped)?
    }
}

/// Forwards the `chunks` of a backup to `sender`, followed by the end of the stream or its error, or until the client
/// disconnects. The store's growth counts only while the client has not read for `idle_min`.
///
/// # Errors
/// Returns the reason if the backup must be abandoned.
async fn forward(
    mut chunks: BackupChunkStream,
    sender: &mpsc::Sender<NextChunk>,
    node: &Node,
    access: &StreamAccess,
    idle_min: Duration,
) -> Result<(), &'static str> {
    let size_at_start = node.status().db_size;
    loop {
        let mut chunk = chunks.next().await;
        if matches!(chunk, Ok(Some(_)))
            && let Err(error) = access.wait_until_recent(node).await
        {
            chunk = Err(error.into());
        }
        let (is_last, waiting_since) = (!matches!(chunk, Ok(Some(_))), Instant::now());
        let mut sent = pin!(sender.send(chunk));
        let result = loop {
            let (idle, status) = (waiting_since.elapsed(), node.status());
            let growth = status
                .db_size
                .saturating_sub(size_at_start.max(status.db_size_in_use));
            if idle >= idle_min && growth > size_at_start.max(GROWTH_BYTES_MIN) {
                return Err("the store has grown too much meanwhile");
            }
            if idle >= IDLE_TIMEOUT {
                return Err("its client has stopped reading");
            }
            if let Ok(result) = timeout(GROWTH_POLL_INTERVAL, &mut sent).await {
                break result;
            }
        };
        if result.is_err() || is_last {
            return Ok(());
        }
    }
}

/// Waits until `access` ends or the member stops, and returns the error with which the running backup must end.
async fn wait_for_denial(
    node: &Node,
    access: &StreamAccess,
    has_token: bool,
    call_id: &str,
    audit: &CallAuditRecorder,
) -> ApiError {
    let Some(state) = access.ended(node).await else {
        return NodeError::Stopped.into();
    };
    let error = match access.error(&state) {
        // The token was ignored, because auth was off.
        ApiError::Refused(ApplyError::UserEmpty) if has_token => ApplyError::InvalidAuthToken,
        ApiError::Refused(error) => error,
        other => return other,
    };
    node.observer().observe(ObservedEvent::Served {
        call: call_id,
        index: state.meta().applied_index,
    });
    audit.deny_stream(&error, &state);
    error.into()
}

/// Checks that `caller` may continue to receive a backup that has already started.
///
/// The check still passes if the caller's token has merely expired. It fails if the user has lost the permission, has a
/// new password or was deleted. The error is the one that a new Snapshot call would get.
pub(super) fn check_running_backup(state: &State, caller: &Caller) -> Result<(), ApplyError> {
    let check = |caller: &Caller| {
        state.check_requirement(
            const { RpcAuthorisationRequirement::of("Snapshot") },
            caller,
        )
    };
    check(caller).or_else(|error| {
        let renewed = state.revalidate_caller(caller);
        renewed.and_then(|caller| check(&caller)).map_err(|_| error)
    })
}
