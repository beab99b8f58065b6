//! Checks of a proposal against the entries that precede it in the leader's log. If the proposal is committed, so are these
//! entries. The checks therefore hold at its position in the log, although apply does not repeat them.

use super::EventLoop;
use crate::node::conf_change::{PendingRemovals, command_in};
use crate::planted::{Bug, planted};
use crate::state::{Command, MemberOp, Op};
use raft::GetEntriesContext;

/// Maximum size of the entries that one check reads.
const READ_BYTES_MAX: u64 = 8 << 20;

impl EventLoop {
    /// Whether the log removes `member`, so that none of its proposals may follow.
    pub(super) fn is_leaving(&mut self, member: u64) -> bool {
        let (raft, state) = (&self.raft.raft, &self.applier.state);
        if state.is_removed(member) || !raft.has_pending_conf() {
            return state.is_removed(member) && !planted(Bug::RemovedMemberProposes);
        }
        let read_at @ (term, last) = (raft.term, raft.pending_conf_index);
        if self.deferred.removals.read_at != read_at {
            // A new leader does not know which of its entries are membership changes.
            let is_own = raft.raft_log.match_term(last, term);
            let after = if is_own {
                last - 1
            } else {
                raft.raft_log.applied
            };
            let removed = |Command { caller, op, .. }: &Command| {
                let Op::Member(change) = op else { return None };
                let MemberOp::Remove(id) = change.change() else {
                    return None;
                };
                // A user without the permission must not hold up the writes of a member.
                (!is_own || state.permit(caller, op).is_ok()).then_some(*id)
            };
            let members = self
                .commands(after, last)
                .map(|it| it.iter().filter_map(removed).collect());
            self.deferred.removals = PendingRemovals { read_at, members };
        }
        self.deferred
            .removals
            .members
            .as_ref()
            .is_none_or(|it| it.contains(&member))
    }

    /// Whether a write that was permitted and exceeded the quota at `index` is still a reason for an alarm.
    pub(super) fn is_quota_check_current(&self, index: u64) -> bool {
        let outdates = |command: &Command| {
            matches!(
                command.op,
                Op::Compact(_)
                    | Op::AuthEnable
                    | Op::AuthDisable
                    | Op::UserDelete(_)
                    | Op::UserChangePassword(..)
                    | Op::UserRevokeRole(..)
                    | Op::RoleDelete(_)
                    | Op::RoleGrantPermission(..)
                    | Op::RoleRevokePermission(..)
            )
        };
        let later = self.commands(index, self.raft.raft.raft_log.last_index());
        later.is_some_and(|later| !later.iter().any(outdates))
    }

    /// Returns the commands in the entries from `after + 1` to `last`, or `None` if these are too large or not in the log.
    fn commands(&self, after: u64, last: u64) -> Option<Vec<Command>> {
        let (count, log) = (last.checked_sub(after)?, &self.raft.raft.raft_log);
        let entries = log.slice(
            after + 1,
            last + 1,
            READ_BYTES_MAX,
            GetEntriesContext::empty(false),
        );
        let entries = entries.ok().filter(|it| it.len() as u64 == count)?;
        let commands = entries
            .iter()
            .filter_map(|entry| command_in(entry).transpose());
        commands.collect::<Result<_, _>>().ok()
    }
}
