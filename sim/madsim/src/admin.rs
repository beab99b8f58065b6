//! Changes users, roles and tokens on behalf of a test.
//!
//! The administrator proposes log entries directly at the leader. A client could not expire tokens, and could not retry
//! safely: a paused member might read an abandoned revocation from its socket after a later grant.

use crate::progress::{SharedProgress, describe_access_change};
use crate::settings::BCRYPT_COST;
use gatehouse::node::NodeError;
use gatehouse::state::{Caller, Command, Op, PasswordHash};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Time after which a proposal is abandoned and repeated.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(2);

/// Longest wait until every member has applied a change. Only a member with a fault takes this long.
const REPLICATION_TIMEOUT: Duration = Duration::from_millis(200);

/// Upper bound on the bytes that a token takes in a log entry.
const TOKEN_BYTES: usize = 80;

#[derive(Clone)]
pub(crate) struct Admin {
    pub(crate) progress: SharedProgress,
    pub(crate) max_request_bytes: usize,
}

impl Admin {
    /// Applies `op`, and waits for a quorum if there is none.
    ///
    /// # Panics
    /// Panics if the cluster rejects `op`.
    pub(crate) async fn apply(&self, op: Op) {
        if let Err(error) = self.commit(&op).await {
            let change = describe_access_change(&op);
            panic!(
                "cannot {}: {error}",
                change.as_deref().unwrap_or("set up the cluster")
            );
        }
        let (index, end) = (
            self.progress.lock().applied_index,
            Instant::now() + REPLICATION_TIMEOUT,
        );
        let has_lagging_member = || {
            self.progress
                .lock()
                .published
                .values()
                .any(|at| *at < index)
        };
        while has_lagging_member() && Instant::now() < end {
            sleep(POLL_INTERVAL).await;
        }
    }

    pub(crate) fn has_tokens(&self) -> bool {
        !self.progress.lock().tokens.is_empty()
    }

    /// Expires the simple tokens that exist now.
    pub(crate) async fn expire_tokens(&self) {
        let newest = self.progress.lock().applied_index;
        // An entry spares a token that was refreshed in the meantime, so several may be needed.
        loop {
            let tokens = self.progress.lock().tokens.clone().into_iter();
            let due = tokens.filter(|(id, _)| id.index <= newest);
            let due = Vec::from_iter(due.take(self.max_request_bytes / TOKEN_BYTES));
            if due.is_empty() {
                return;
            }
            self.apply(Op::TokenExpire(due)).await;
        }
    }

    /// Waits until the cluster commits entries.
    pub(crate) async fn wait_for_quorum(&self) {
        self.apply(Op::TokenRefresh(Vec::new())).await;
    }

    /// Returns the result of the first attempt that is applied. A later one may fail because of it.
    async fn commit(&self, op: &Op) -> Result<(), String> {
        let mut attempts = Vec::new();
        loop {
            let leader = self.progress.lock().leader_node();
            if let Some(leader) = leader {
                let (request_id, caller, op) =
                    (leader.next_request_id(), Caller::INTERNAL, op.clone());
                attempts.push(request_id);
                self.progress.lock().requests.insert(request_id, None);
                let command = Command {
                    request_id,
                    caller,
                    op,
                };
                let outcome = leader
                    .propose(command, Instant::now() + PROPOSAL_TIMEOUT)
                    .await;
                if let Err(error @ NodeError::TooLarge) = outcome {
                    return Err(error.to_string());
                }
            }
            sleep(POLL_INTERVAL).await;
            let requests = &mut self.progress.lock().requests;
            if let Some(result) = attempts.iter().find_map(|id| requests[id].clone()) {
                requests.retain(|id, _| !attempts.contains(id));
                return result.map_err(|error| error.to_string());
            }
        }
    }
}

/// Hashes a new password.
///
/// # Panics
/// Panics if the password is too long for bcrypt.
pub(crate) fn hash(password: &str) -> PasswordHash {
    let limit = PasswordHash::PASSWORD_BYTES_MAX;
    assert!(
        password.len() <= limit,
        "a password has at most {limit} bytes"
    );
    let hash = bcrypt::hash(password, BCRYPT_COST).expect("the cost is valid");
    PasswordHash(hash.into())
}
