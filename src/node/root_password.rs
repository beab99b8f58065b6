//! Resets the password of the user `root` when a member starts, for an operator who has lost that password. The member
//! proposes an ordinary password change as an internal log entry. Every member therefore applies the change, and the
//! rest of the cluster does not have to be stopped.

use super::handle::{Node, NodeError};
use crate::state::{Caller, Command, Op, PasswordHash, ROOT, UserAdd};
use tokio::time::Instant;

/// The administrator that gets the password if `root` was created without one. No log entry can give such a user a
/// password, and replacing `root` would mean disabling auth meanwhile.
const RECOVERY_USER: &str = "gatehouse-recovery";

/// Proposes a log entry that sets the password hash of the user `root` to `hash`, and logs the result. The password
/// change also invalidates the tokens of `root`. If `root` cannot have a password, creates [`RECOVERY_USER`] instead.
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
    let propose = async |op| {
        let command = Command {
            request_id: node.next_request_id(),
            caller: Caller::INTERNAL,
            op,
        };
        Ok::<_, NodeError>(node.propose(command, deadline).await?.result)
    };
    if root.is_some_and(|root| root.no_password) {
        // The password and the tokens of an earlier reset must end.
        if propose(Op::UserDelete(RECOVERY_USER.into())).await?.is_ok() {
            tracing::warn!("replacing the existing user {RECOVERY_USER}");
        }
        let add = UserAdd {
            name: RECOVERY_USER.into(),
            password: hash.clone(),
            no_password: false,
        };
        let mut result = propose(Op::UserAdd(add)).await?;
        if result.is_ok() {
            result = propose(Op::UserGrantRole(RECOVERY_USER.into(), ROOT.into())).await?;
        }
        match result {
            Ok(_) => tracing::warn!(
                "root was created with --no-password, so the new user {RECOVERY_USER} has the password and the role \
                 root; delete that user when you no longer need it"
            ),
            Err(reason) => tracing::error!("cannot create the user {RECOVERY_USER}: {reason}"),
        }
        return Ok(());
    }
    match propose(Op::UserChangePassword(ROOT.into(), hash.clone())).await? {
        Ok(_) => tracing::warn!("the password of root has been reset"),
        Err(reason) => tracing::error!("cannot reset the password of root: {reason}"),
    }
    Ok(())
}
