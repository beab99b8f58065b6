//! Counts the snapshots that the members begin to send.

use crate::run::sequences::cluster::Shared;
use gatehouse::message_hooks::{MessageDeliveryDecision, MessageObserver, RaftMessageSummary};

#[derive(Clone, Default)]
pub(super) struct SnapshotCounter(Shared<Vec<u64>>);

impl SnapshotCounter {
    /// Returns the receiver of each snapshot since the previous call.
    pub(super) fn take_receivers(&self) -> Vec<u64> {
        std::mem::take(&mut self.0.lock())
    }
}

impl MessageObserver for SnapshotCounter {
    fn sent(&mut self, message: RaftMessageSummary, _fate: MessageDeliveryDecision) -> u64 {
        if message.kind == "snap" {
            self.0.lock().push(message.to);
        }
        0
    }

    fn arrived(&mut self, _number: u64) {}
}
