//! Send state of a pending proposal. It determines which error the caller reports on timeout, and whether the event
//! loop may still send the proposal. Both sides update the same atomic value, so a proposal reported as "definitely not
//! proposed" is never sent afterwards.

use std::sync::atomic::{AtomicU8, Ordering};

/// The proposal has never left this member.
const WAITING: u8 = 0;
/// The proposal was sent to a leader and may be applied.
const SENT: u8 = 1;
/// The proposal was sent but will definitely not be applied, so it may be sent again.
const RETURNED: u8 = 2;
/// The caller has stopped waiting, so the proposal must not be sent.
const ABANDONED: u8 = 3;
/// The outcome is unknown, because this member installed a snapshot that may cover the entry.
const OVERTAKEN: u8 = 4;

#[derive(Debug, Default)]
pub(in crate::node) struct Stage(AtomicU8);

impl Stage {
    /// Marks the proposal as sent and returns true, or returns false if it must not be sent now.
    pub(in crate::node) fn send(&self) -> bool {
        let send = |stage| matches!(stage, WAITING | RETURNED).then_some(SENT);
        self.0
            .fetch_update(Ordering::SeqCst, Ordering::SeqCst, send)
            .is_ok()
    }

    /// Records that the sent proposal will definitely not be applied, so it may be sent again.
    pub(in crate::node) fn give_back(&self) {
        let give_back = |stage| (stage == SENT).then_some(RETURNED);
        // An abandoned proposal stays abandoned.
        let _ = self
            .0
            .fetch_update(Ordering::SeqCst, Ordering::SeqCst, give_back);
    }

    /// Records that this member will never learn whether the proposal was applied. The proposal is not sent again.
    pub(in crate::node) fn overtake(&self) {
        let overtake = |stage| (stage != ABANDONED).then_some(OVERTAKEN);
        let _ = self
            .0
            .fetch_update(Ordering::SeqCst, Ordering::SeqCst, overtake);
    }

    /// Whether a snapshot install has made the outcome unknown.
    pub(in crate::node) fn is_overtaken(&self) -> bool {
        self.0.load(Ordering::SeqCst) == OVERTAKEN
    }

    /// Records that the caller has stopped waiting. Returns true if the proposal never left this member, in which case
    /// it never will.
    pub(in crate::node) fn abandon(&self) -> bool {
        self.0.swap(ABANDONED, Ordering::SeqCst) == WAITING
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_abandoned_proposal_is_not_sent() {
        let stage = Stage::default();
        assert!(stage.abandon());
        assert!(!stage.send());
    }

    #[test]
    fn a_sent_proposal_is_not_sent_again_until_given_back() {
        let stage = Stage::default();
        assert!(stage.send());
        assert!(!stage.send());
        stage.give_back();
        assert!(stage.send());
    }

    #[test]
    fn an_overtaken_proposal_is_not_sent_again_and_never_called_unsent() {
        let stage = Stage::default();
        assert!(stage.send());
        stage.overtake();
        assert!(stage.is_overtaken());
        stage.give_back();
        assert!(!stage.send());
        assert!(!stage.abandon());
    }

    #[test]
    fn a_proposal_that_was_sent_once_is_never_called_unsent() {
        let stage = Stage::default();
        assert!(stage.send());
        stage.give_back();
        assert!(!stage.abandon());
    }
}
