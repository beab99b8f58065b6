//! The methods through which the checks at the end of a run read what has been recorded so far.

use super::HistoryRecorder;
use super::activity::FirstBusyPart;
use super::states::PublishedStates;
use gatehouse::message_hooks;
use gatehouse_judge::record::{Event, HistoryEventKind};
use gatehouse_judge::verdict::Verdict;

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

    pub(crate) fn has_started(&self, machine: u64) -> bool {
        let is_start = |event: &Event| matches!(event.what, HistoryEventKind::Started { member, .. } if member == machine);
        self.record().events.iter().any(is_start)
    }

    /// Whether `machine` has `peer` among its members, or `None` if it has published no state.
    pub(crate) fn knows(&self, machine: u64, peer: u64) -> Option<bool> {
        self.record().members.knows(machine, peer)
    }

    /// Returns the applied index that a machine last reported, or 0 if it has reported none.
    pub(crate) fn applied_index(&self, machine: u64) -> u64 {
        let record = self.record();
        let mut events = record.events.iter().rev();
        let index = events.find_map(|event| match &event.what {
            HistoryEventKind::Applied(applied) if applied.member == machine => Some(applied.index),
            HistoryEventKind::Installed(installed) if installed.member == machine => {
                Some(installed.index)
            }
            HistoryEventKind::Started { member, index } if *member == machine => Some(*index),
            _ => None,
        });
        index.unwrap_or(0)
    }

    /// Remembers a token that a client has received, so that the log can be searched for it.
    pub(crate) fn note_token(&self, token: &str) {
        self.record().tokens.push(token.to_owned());
    }

    pub(crate) fn tokens(&self) -> Vec<String> {
        self.record().tokens.clone()
    }

    /// Records the failure of a check that needs more than the history.
    pub(crate) fn report(&self, failure: impl Into<Option<Verdict>>) {
        self.record().report(failure);
    }

    /// Whether a failure has been reported.
    pub(crate) fn has_failed(&self) -> bool {
        !self.record().finding.is_ok()
    }

    /// Returns the number of calls and the number of raft messages so far.
    pub(crate) fn calls_and_messages(&self) -> (u64, u64) {
        let record = self.record();
        (record.calls, record.activity.messages_sent)
    }

    /// Ends the history and the trace. From now on, the members report which of their parts are busy.
    pub(crate) fn close(&self) {
        self.record().is_closed = true;
        message_hooks::watch(None);
    }

    /// Names a part of `member` that holds work, if any does.
    pub(crate) fn first_busy_part(&self, member: u64) -> FirstBusyPart {
        let activity = &self.record().activity;
        let event_loop = activity.event_loops.get(&member).copied();
        let api = || activity.apis.get(&member)?();
        event_loop.unwrap_or(Some("the event loop")).or_else(api)
    }
}
