//! Resets the password of the user `root` when a member starts, for an operator who has lost that password. The member
//! proposes an ordinary password change as an internal log entry. Every member therefore applies the change, and the
//! rest of the cluster does not have to be stopped.

use super::handle::{Node, NodeError};
use crate::state::{Caller, Command, Op, PasswordHash, ROOT};
use tokio::time::Instant;

/// Proposes a log entry that sets the password hash of the user `root` to `hash`, and logs the result. The password
/// change also invalidates the tokens of `root`.
///
/// # Errors
/// Returns a [`NodeError`] if the change was not applied by `deadline`. It is safe to call the function again.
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
