//! Passes ReadIndex requests to raft: this member's own, and those that followers send to it as their leader.

use super::EventLoop;
use raft::ReadOnlyOption;
use raft::eraftpb::Message;

impl EventLoop {
    /// Sends a ReadIndex request if reads are waiting and no request is outstanding.
    pub(super) fn begin_read_index(&mut self) {
        if let Some(context) = self.barriers.begin() {
            self.raft.read_index(context);
        }
    }

    /// Handles a follower's `request` at the leader.
    ///
    /// A round of heartbeats would show that a quorum had no later term when the reads began. The request shows that for
    /// its sender, which sent it after they began, and to the leader of this term or of an earlier one. So no heartbeats
    /// are needed if the sender and the leader are a quorum.
    pub(super) fn serve_read_index(&mut self, mut request: Message) -> raft::Result<()> {
        let raft = &mut self.raft.raft;
        for entry in request.mut_entries().iter_mut() {
            let context = self.barriers.context_for_follower_request(&entry.data);
            assert!(
                !cfg!(simulated) || !raft.read_only.pending_read_index.contains_key(&context),
                "every ReadIndex request must have a context of its own"
            );
            entry.data = context.into();
        }
        let confirmed_by = [raft.id, request.from].into_iter().collect();
        if raft.prs().has_quorum(&confirmed_by) {
            // With this option, raft answers at once. No lease or clock is involved.
            raft.read_only.option = ReadOnlyOption::LeaseBased;
        }
        let stepped = self.raft.step(request);
        self.raft.raft.read_only.option = ReadOnlyOption::Safe;
        stepped
    }
}
