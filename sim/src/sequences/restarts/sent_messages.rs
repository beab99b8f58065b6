//! Records the snapshots and log entries that the members send.

use crate::sequences::cluster::Shared;
use gatehouse::message_hooks::{MessageDeliveryDecision, MessageObserver, RaftMessageSummary};

#[derive(Clone, Default)]
pub(super) struct SentMessages {
    snapshot_receivers: Shared<Vec<u64>>,
    last_entry: Shared<u64>,
}

impl SentMessages {
    /// Returns the receiver of each snapshot since the previous call.
    pub(super) fn take_snapshot_receivers(&self) -> Vec<u64> {
        std::mem::take(&mut self.snapshot_receivers.lock())
    }

    /// Returns the highest index of an entry that was sent since the previous call, or 0.
    pub(super) fn take_last_entry(&self) -> u64 {
        std::mem::take(&mut self.last_entry.lock())
    }
}

impl MessageObserver for SentMessages {
    fn sent(&mut self, message: RaftMessageSummary, _fate: MessageDeliveryDecision) -> u64 {
        if message.kind == "snap" {
            self.snapshot_receivers.lock().push(message.to);
        } else if message.kind == "app" && message.entries > 0 {
            let mut last = self.last_entry.lock();
            *last = (message.index + message.entries).max(*last);
        }
        0
    }

    fn arrived(&mut self, _number: u64) {}
}
