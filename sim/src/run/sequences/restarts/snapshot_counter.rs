//! Counts the snapshots that the members begin to send.

use crate::run::sequences::cluster::Shared;
use gatehouse::message_hooks::{MessageDeliveryDecision, MessageObserver, RaftMessageSummary};

#[derive(Clone, Default)]
pub(super) struct SnapshotCounter(pub(super) Shared<u64>);

impl MessageObserver for SnapshotCounter {
    fn sent(&mut self, message: RaftMessageSummary, _fate: MessageDeliveryDecision) -> u64 {
        *self.0.lock() += u64::from(message.kind == "snap");
        0
    }

    fn arrived(&mut self, _number: u64) {}
}
