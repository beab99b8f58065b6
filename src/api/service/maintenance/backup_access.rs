//! Ends a running backup when its caller loses the role `gatehouse:backup`.
//!
//! A background task reads such a backup and monitors the caller's permission. A check before each chunk would not be
//! enough. A member sends only a few backups at a time, and a client that stopped reading would keep its slot even
//! after it had lost the role.

use super::backup_chunks::BackupChunkStream;
use crate::api::service::error::ApiError;
use crate::node::{Node, NodeError};
use crate::observer::ObservedEvent;
use crate::pb::etcdserverpb as pb;
use crate::planted::{Bug, planted};
use crate::state::{ApplyError, Caller, RpcAuthorisationRequirement, State};
use tokio::sync::mpsc;

/// Result of reading from a backup stream: the next chunk, `None` at the end of the backup, or an error.
type NextChunk = Result<Option<pb::SnapshotResponse>, ApiError>;

/// The responses of one Snapshot RPC.
pub(in crate::api) enum SnapshotRpcResponseStream {
    /// A backup that is sent to the end without further permission checks, as in etcd. This variant is used if the
    /// caller is an administrator, or if auth was disabled when the backup began.
    Unchecked(Box<BackupChunkStream>),
    /// A backup that stops if the caller loses the permission to take backups. A background task checks the permission
    /// and sends the chunks through this channel.
    ///
    /// This variant is used for non-administrators. Gatehouse lets them take backups if they have the role
    /// `gatehouse:backup`.
    Revocable(mpsc::Receiver<NextChunk>),
}

impl SnapshotRpcResponseStream {
    /// Returns a stream of the backup `chunks` that ends with an error if `caller` loses the permission to take
    /// backups. A background task forwards the chunks. `call_id` is the request id of the Snapshot call.
    pub(super) fn revocable(
        chunks: BackupChunkStream,
        node: Node,
        caller: Caller,
        call_id: String,
    ) -> SnapshotRpcResponseStream {
        let (sender, receiver) = mpsc::channel(1);
        tokio::spawn(async move {
            let error = tokio::select! {
                biased;
                error = wait_for_denial(&node, &caller, &call_id) => error,
                () = forward(chunks, &sender) => return,
            };
            // `chunks` has been dropped, which frees the backup and its slot even if the client never reads the error.
            drop(node);
            let _ = sender.send(Err(error)).await;
        });
        SnapshotRpcResponseStream::Revocable(receiver)
    }

    /// Returns the next chunk of the backup, or `None` at the end.
    pub(in crate::api) async fn next(&mut self) -> NextChunk {
        match self {
            SnapshotRpcResponseStream::Unchecked(chunks) => chunks.next().await,
            SnapshotRpcResponseStream::Revocable(chunks) => {
                chunks.recv().await.ok_or(NodeError::Stopped)?
            }
        }
    }
}

/// Forwards the `chunks` of a backup to `sender`, followed by the end of the stream or its error. Returns early if the
/// client has disconnected.
async fn forward(mut chunks: BackupChunkStream, sender: &mpsc::Sender<NextChunk>) {
    loop {
        let chunk = chunks.next().await;
        let is_last = !matches!(chunk, Ok(Some(_)));
        if sender.send(chunk).await.is_err() || is_last {
            return;
        }
    }
}

/// Waits until `caller` loses the permission to take backups, or until the member stops. Returns the error with which
/// the running backup must end.
async fn wait_for_denial(node: &Node, caller: &Caller, call_id: &str) -> ApiError {
    let denied = node.wait_for_view(|view| check_running_backup(&view.state, caller).is_err());
    let Some(view) = denied.await else {
        return NodeError::Stopped.into();
    };
    node.observer().observe(ObservedEvent::Served {
        call: call_id,
        index: view.applied_index(),
    });
    let error = check_running_backup(&view.state, caller).err();
    error.unwrap_or(ApplyError::PermissionDenied).into()
}

/// Checks that `caller` may continue to receive a backup that has already started.
///
/// The check still passes if the caller's token has merely expired. It fails if the user has lost the permission, has a
/// new password or was deleted. The error is the one that a new Snapshot call would get.
fn check_running_backup(state: &State, caller: &Caller) -> Result<(), ApplyError> {
    let check = |caller: &Caller| {
        state.check_requirement(
            const { RpcAuthorisationRequirement::of("Snapshot") },
            caller,
        )
    };
    if planted(Bug::RunningBackupA) {
        return Ok(());
    }
    if planted(Bug::RunningBackupB) {
        return check(caller);
    }
    check(caller).or_else(|error| {
        let renewed = state.revalidate_caller(caller);
        renewed.and_then(|caller| check(&caller)).map_err(|_| error)
    })
}
