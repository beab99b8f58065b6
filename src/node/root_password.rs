//! Sets the password of the user `root` at a member's start, for an operator who has lost it. The change is an ordinary
//! log entry that the member proposes in its own name, so every member applies it and the cluster keeps running.

use super::handle::{Node, NodeError};
use crate::state::{Caller, Command, Op, PasswordHash, ROOT};
use tokio::time::Instant;

/// Replaces the password hash of `root`, which also invalidates the tokens of `root`. Logs the result.
///
/// # Errors
/// Returns a [`NodeError`] if the change was not applied in time. Repeating it does no harm.
pub(crate) async fn reset_root_password(
    node: &Node,
    hash: &PasswordHash,
    deadline: Instant,
) -> Result<(), NodeError> {
    let root = node
        .barrier(deadline)
        .await?
        .state
        .login_record(&ROOT.into());
    if root.is_some_and(|root| root.no_password) {
        tracing::error!(
            "cannot reset the password of root: the user was created with --no-password; use a client certificate \
             whose common name is root"
        );
        return Ok(());
    }
    let command = Command {
        request_id: node.next_request_id(),
        caller: Caller::INTERNAL,
        op: Op::UserChangePassword(ROOT.into(), hash.clone()),
    };
    match node.propose(command, deadline).await?.result {
        Ok(_) => tracing::warn!("the password of root has been reset"),
        Err(reason) => tracing::error!("cannot reset the password of root: {reason}"),
    }
    Ok(())
}
