//! Records the events of a generated history, and the order in which the fake cluster executed its calls.

use crate::model::Refusal;
use crate::record::files::history_file::FORMAT;
use crate::record::{
    Event, FORMAT_VERSION, Header, History, HistoryEventKind, Outcome, Reply, SimpleTokenSettings,
};

/// Number of members in the fake cluster.
pub(super) const MEMBERS: u64 = 3;

/// Collects the events of a generated history. It also holds the current virtual time, with which each event is
/// stamped.
#[derive(Default)]
pub(super) struct SyntheticHistoryRecorder {
    /// Current virtual time, in microseconds.
    pub(super) now_us: u64,
    /// Call numbers in the order in which the fake cluster executed the calls. The list contains every answered call,
    /// and every call that took effect although its response was lost.
    pub(super) order: Vec<u64>,
    events: Vec<Event>,
    is_client_only: bool,
}

impl SyntheticHistoryRecorder {
    /// Creates a recorder. If `is_client_only` is true, the recorder keeps only the clients' events and discards the
    /// members' events.
    pub(super) fn new(is_client_only: bool) -> SyntheticHistoryRecorder {
        SyntheticHistoryRecorder {
            is_client_only,
            ..SyntheticHistoryRecorder::default()
        }
    }

    pub(super) fn push(&mut self, what: HistoryEventKind) {
        if !self.is_client_only
            || matches!(
                what,
                HistoryEventKind::Invoke { .. } | HistoryEventKind::Return { .. }
            )
        {
            let at_us = self.now_us;
            self.events.push(Event { at_us, what });
        }
    }

    /// Records the return event of a call. If `response` is `None`, the event says that the call's outcome is unknown.
    pub(super) fn push_return(&mut self, call: u64, response: Option<Result<Reply, Refusal>>) {
        let outcome = match response {
            Some(Ok(reply)) => Outcome::Ok(Box::new(reply)),
            Some(Err(refusal)) => Outcome::Refused {
                code: "FailedPrecondition".into(),
                message: format!("etcdserver: {}", refusal.text()).into(),
            },
            None => Outcome::Unknown {
                code: "DeadlineExceeded".into(),
                message: "the call's deadline passed".into(),
            },
        };
        self.push(HistoryEventKind::Return { call, outcome });
    }

    /// Returns the finished history. Also returns a list of call numbers, in the order in which the fake cluster
    /// executed the calls.
    pub(super) fn finish(self, seed: u64, tokens: SimpleTokenSettings) -> (History, Vec<u64>) {
        let header = Header {
            format: FORMAT.into(),
            version: FORMAT_VERSION,
            scenario: "synthetic".into(),
            seed,
            members: MEMBERS,
            tokens,
            ..Header::default()
        };
        let events = self.events;
        (History { header, events }, self.order)
    }
}
