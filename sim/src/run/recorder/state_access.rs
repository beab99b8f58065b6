//! The methods through which the extra checks of a run read what has been recorded so far.

use super::HistoryRecorder;
use super::states::PublishedStates;
use gatehouse_judge::record::Event;

impl HistoryRecorder {
    /// Starts keeping the published states and the values of keys.
    pub(crate) fn keep_states(&self) {
        self.record().states.is_kept = true;
    }

    /// Calls `read` with the states that the members have published so far.
    pub(crate) fn with_states<T>(&self, read: impl FnOnce(&PublishedStates) -> T) -> T {
        read(&self.record().states)
    }

    /// Calls `read` with the events that have been recorded so far.
    pub(crate) fn with_events<T>(&self, read: impl FnOnce(&[Event]) -> T) -> T {
        read(&self.record().events)
    }

    /// Remembers a token that a client has received, so that the log can be searched for it.
    pub(crate) fn note_token(&self, token: &str) {
        self.record().tokens.push(token.to_owned());
    }
}
