//! The parts of the planted bugs in `apply.rs` that need more than a condition.

use super::proposal::ProposalTracker;
use crate::state::{Caller, Command, Op};
use crate::wire::entry;
use raft::eraftpb::Entry;

/// Implements a deliberately planted bug. If `command` is a lease expiry that another member proposed, the function
/// changes the command so that it runs as the anonymous user.
pub(super) fn planted_anonymise_foreign_lease_expiry(
    command: Option<&mut Command>,
    proposals: &ProposalTracker,
) {
    if let Some(command) = command
        && matches!(command.op, Op::LeaseExpire(..))
        && !proposals.is_waiting(command.request_id)
    {
        command.caller = Caller::ANONYMOUS;
    }
}

/// Whether the log entry changes the auth state, such as users or roles. This function is used only by a deliberately
/// planted bug, in which the member does not store its applied index after an auth change.
pub(super) fn planted_is_auth_change(entry: &Entry) -> bool {
    entry::decode(&entry.data).is_ok_and(|command| {
        !matches!(
            command.op,
            Op::Put(_)
                | Op::DeleteRange(_)
                | Op::Txn(_)
                | Op::Authenticate(_)
                | Op::TokenRefresh(_)
                | Op::TokenExpire(_)
                | Op::LeaseGrant(_)
                | Op::LeaseRevoke(_)
                | Op::LeaseRenew(_)
                | Op::LeaseExpire(..)
                | Op::LeaseCheckpoint(_)
                | Op::Member(_)
                | Op::V2(_)
                | Op::ClusterVersion(_)
                | Op::SkipRevisions(_)
        )
    })
}
