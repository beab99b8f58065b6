//! Send state of a pending proposal. It determines which error the caller reports on timeout, and whether the event
//! loop may still send the proposal. The caller and the event loop update the same atomic value, so a proposal reported
//! as "definitely not proposed" is never sent afterwards.

use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

/// Send state of a proposal that has not been sent to a leader yet.
const WAITING: u8 = 0;
/// Send state of a proposal that was sent to a leader and may be applied.
const SENT: u8 = 1;
/// Send state of a proposal that was sent but will definitely not be applied, so that it may be sent again.
const RETRYABLE: u8 = 2;
/// Send state of a proposal whose caller has stopped waiting. Such a proposal must not be sent.
const ABANDONED: u8 = 3;
/// Send state of a proposal whose outcome is unknown, because this member installed a snapshot that may include its log
/// entry.
const OUTCOME_UNKNOWN: u8 = 4;

#[derive(Debug, Default)]
pub(in crate::node) struct ProposalSendState {
    stage: AtomicU8,
    /// Whether the RPC that forwarded the proposal to the leader has failed since the proposal was last sent.
    has_forward_failed: AtomicBool,
}

impl ProposalSendState {
    /// Marks the proposal as sent and returns true, or returns false if it must not be sent now.
    pub(in crate::node) fn try_mark_sent(&self) -> bool {
        let send = |stage| matches!(stage, WAITING | RETRYABLE).then_some(SENT);
        self.has_forward_failed.store(false, Ordering::SeqCst);
        self.stage
            .try_update(Ordering::SeqCst, Ordering::SeqCst, send)
            .is_ok()
    }

    pub(in crate::node) fn is_sent(&self) -> bool {
        self.stage.load(Ordering::SeqCst) == SENT
    }

    /// Records that the sent proposal will definitely not be applied, so it may be sent again.
    pub(in crate::node) fn mark_retryable(&self) {
        let update = |stage| (stage == SENT).then_some(RETRYABLE);
        // An abandoned proposal stays abandoned.
        let _ = self
            .stage
            .try_update(Ordering::SeqCst, Ordering::SeqCst, update);
    }

    /// Records that the leader may not have received the proposal. Unlike a retryable proposal, it may be applied.
    pub(in crate::node) fn mark_forward_failed(&self) {
        self.has_forward_failed.store(true, Ordering::SeqCst);
    }

    pub(in crate::node) fn has_forward_failed(&self) -> bool {
        self.has_forward_failed.load(Ordering::SeqCst)
    }

    /// Records that this member may never learn whether the proposal was applied. The proposal is not sent again.
    pub(in crate::node) fn mark_outcome_unknown(&self) {
        let update = |stage| (stage != ABANDONED).then_some(OUTCOME_UNKNOWN);
        let _ = self
            .stage
            .try_update(Ordering::SeqCst, Ordering::SeqCst, update);
    }

    /// Whether the proposal's outcome is unknown because this member installed a snapshot that may include its log
    /// entry.
    pub(in crate::node) fn is_outcome_unknown(&self) -> bool {
        self.stage.load(Ordering::SeqCst) == OUTCOME_UNKNOWN
    }

    /// Records that the caller has stopped waiting, so that the proposal is not sent from now on. Returns true if the
    /// proposal has never been sent.
    pub(in crate::node) fn abandon(&self) -> bool {
        self.stage.swap(ABANDONED, Ordering::SeqCst) == WAITING
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn abandoned_proposal_is_not_sent() {
        let stage = ProposalSendState::default();
        assert!(stage.abandon());
        assert!(!stage.try_mark_sent());
    }

    #[test]
    fn sent_proposal_is_resent_only_after_it_is_marked_retryable() {
        let stage = ProposalSendState::default();
        assert!(stage.try_mark_sent());
        assert!(!stage.try_mark_sent());
        stage.mark_retryable();
        assert!(stage.try_mark_sent());
    }

    #[test]
    fn proposal_with_unknown_outcome_is_never_resent() {
        let stage = ProposalSendState::default();
        assert!(stage.try_mark_sent());
        stage.mark_outcome_unknown();
        assert!(stage.is_outcome_unknown());
        stage.mark_retryable();
        assert!(!stage.try_mark_sent());
        assert!(!stage.abandon());
    }

    #[test]
    fn sent_proposal_is_never_reported_as_unsent() {
        let stage = ProposalSendState::default();
        assert!(stage.try_mark_sent());
        stage.mark_retryable();
        assert!(!stage.abandon());
    }
}
