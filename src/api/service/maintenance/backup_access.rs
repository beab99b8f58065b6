//! Ends a running backup when its caller loses the role `gatehouse:backup`.
//!
//! A task reads such a backup and watches the caller's permission. A check before each chunk would not be enough: a
//! client that stops reading would keep one of the member's few backup slots after the revocation.

use super::backup_chunks::BackupChunkStream;
use crate::api::service::error::ApiError;
use crate::node::{Node, NodeError};
use crate::observer::ObservedEvent;
use crate::pb::etcdserverpb as pb;
use crate::state::{ApplyError, AuthRequirement, Caller, State};
use tokio::sync::mpsc;

/// The next chunk of a backup, `None` at its end, or the error that ends it.
type NextChunk = Result<Option<pb::SnapshotResponse>, ApiError>;

/// The responses of one Snapshot RPC.
pub(in crate::api) enum SnapshotResponses {
    /// The backup of an administrator, or one that began while auth was disabled. As in etcd, it runs to its end.
    Unchecked(Box<BackupChunkStream>),
    /// The backup of a holder of `gatehouse:backup`, which a task reads for as long as the caller is authorised.
    Revocable(mpsc::Receiver<NextChunk>),
}

impl SnapshotResponses {
    /// Starts the task that passes `chunks` on while `caller` is authorised. `call_id` is the call's request id.
    pub(super) fn revocable(
        chunks: BackupChunkStream,
        node: Node,
        caller: Caller,
        call_id: String,
    ) -> SnapshotResponses {
        let (sender, receiver) = mpsc::channel(1);
        tokio::spawn(async move {
            let error = tokio::select! {
                biased;
                error = wait_for_denial(&node, &caller, &call_id) => error,
                () = forward(chunks, &sender) => return,
            };
            // The backup and its slot are free now, however long the client takes to read the error.
            drop(node);
            let _ = sender.send(Err(error)).await;
        });
        SnapshotResponses::Revocable(receiver)
    }

    /// Returns the next chunk of the backup, or `None` at the end.
    pub(in crate::api) async fn next(&mut self) -> NextChunk {
        match self {
            SnapshotResponses::Unchecked(chunks) => chunks.next().await,
            SnapshotResponses::Revocable(chunks) => {
                chunks.recv().await.ok_or(NodeError::Stopped)?
            }
        }
    }
}

/// Sends all of `chunks`, including their end or error. Returns early if the client has gone.
async fn forward(mut chunks: BackupChunkStream, sender: &mpsc::Sender<NextChunk>) {
    loop {
        let chunk = chunks.next().await;
        let is_last = !matches!(chunk, Ok(Some(_)));
        if sender.send(chunk).await.is_err() || is_last {
            return;
        }
    }
}

/// Waits until `caller` may no longer receive a backup or the member stops, and returns the error for the client.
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

/// Checks that `caller` may continue to receive a backup. Like a watch, a backup outlives the expiry of its token, but
/// not a new password or the deletion of its user. The error is the one that a new Snapshot call would get.
fn check_running_backup(state: &State, caller: &Caller) -> Result<(), ApplyError> {
    let check = |caller: &Caller| {
        state.check_requirement(const { AuthRequirement::of("Snapshot") }, caller)
    };
    check(caller).or_else(|error| {
        let renewed = state.revalidate_caller(caller);
        renewed.and_then(|caller| check(&caller)).map_err(|_| error)
    })
}
