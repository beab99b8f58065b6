//! The kills and pauses of the mirror that are in force. They overlap by the same rules as those of a member.

use madsim::runtime::Handle;
use madsim::task::NodeId;

#[derive(Default)]
pub(super) struct ProcessFaults {
    kills: u64,
    pauses: u64,
    restarts: u64,
}

impl ProcessFaults {
    pub(super) fn kill(&mut self, node: NodeId) {
        self.kills += 1;
        Handle::current().kill(node);
    }

    pub(super) fn end_kill(&mut self, node: NodeId) {
        self.kills -= 1;
        if self.kills == 0 {
            (self.pauses, self.restarts) = (0, self.restarts + 1);
            Handle::current().restart(node);
        }
    }

    /// Returns a number that identifies the paused process.
    pub(super) fn pause(&mut self, node: NodeId) -> u64 {
        self.pauses += 1;
        Handle::current().pause(node);
        self.restarts
    }

    pub(super) fn end_pause(&mut self, node: NodeId, process: u64) {
        self.pauses -= u64::from(process == self.restarts);
        if self.pauses == 0 {
            Handle::current().resume(node);
        }
    }
}
