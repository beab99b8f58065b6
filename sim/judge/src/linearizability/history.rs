//! The history of an object: the clients' calls and their responses, in real-time order.

use super::model::Model;
use crate::text::Text;

/// A history of calls and their responses. It has no timestamps: the order in which [`invoke`](History::invoke) and
/// [`answer`](History::answer) are called defines real time.
pub struct History<M: Model> {
    pub(super) calls: Vec<RecordedCall<M>>,
    /// Word that messages use for the position of an event, such as `event` or `line`.
    pub(super) unit: &'static str,
    /// Number of events recorded so far.
    events: usize,
    /// Position that messages will show for the next event, such as its line number.
    position: u64,
}

/// Handle of a call that awaits its response. If no response is recorded, the outcome is unknown: the call may have
/// taken effect at any time after it was sent, or never.
#[derive(Debug)]
#[must_use = "a call without a recorded response has an unknown outcome"]
pub struct Pending(usize);

/// A call and its outcome, as stored in a history.
pub(super) struct RecordedCall<M: Model> {
    pub(super) client: Text,
    pub(super) call: M::Call,
    /// Index of the call's invocation event, counted from 0. Messages show `sent_position` instead.
    pub(super) sent: usize,
    pub(super) sent_position: u64,
    pub(super) end: CallOutcome<M::Answer>,
}

/// Outcome of a recorded call.
pub(super) enum CallOutcome<A> {
    /// The call has no response, so it may or may not have taken effect.
    Unknown,
    /// The call returned `answer`. `event` is the index of the response event, and `position` is the event or line
    /// number that messages show for it.
    Answered {
        answer: A,
        event: usize,
        position: u64,
    },
    /// The call had no effect and reveals nothing about the state.
    Withdrawn,
}

impl<M: Model> Default for History<M> {
    fn default() -> Self {
        History::new()
    }
}

impl<M: Model> History<M> {
    /// Creates an empty history. Verdicts identify a call by the number of its invocation event, starting at 1.
    pub fn new() -> Self {
        History::counted_in("event")
    }

    /// Creates an empty history whose verdicts refer to events by the given word, such as `line` in "lines 3 to 6". Set
    /// the numbers with [`at`](History::at).
    pub fn counted_in(unit: &'static str) -> Self {
        History {
            calls: Vec::new(),
            unit,
            events: 0,
            position: 1,
        }
    }

    /// Sets the number by which verdicts refer to the next event, such as its line number. Later events continue
    /// counting from there.
    pub fn at(&mut self, place: u64) {
        self.position = place;
    }

    /// Records that a client has sent a call.
    pub fn invoke(&mut self, client: impl Into<Text>, call: M::Call) -> Pending {
        let (sent, sent_place) = self.next_event();
        self.calls.push(RecordedCall {
            client: client.into(),
            call,
            sent,
            sent_position: sent_place,
            end: CallOutcome::Unknown,
        });
        Pending(self.calls.len() - 1)
    }

    /// Records the response to a call.
    ///
    /// # Panics
    /// Panics if `call` comes from another history and is out of range for this one.
    pub fn answer(&mut self, call: Pending, answer: M::Answer) {
        let (event, place) = self.next_event();
        self.calls[call.0].end = CallOutcome::Answered {
            answer,
            event,
            position: place,
        };
    }

    /// Records that a call definitely had no effect, for a reason unrelated to the object's state, such as an
    /// unreachable server.
    ///
    /// # Panics
    /// Panics if `call` comes from another history and is out of range for this one.
    pub fn withdraw(&mut self, call: Pending) {
        self.next_event();
        self.calls[call.0].end = CallOutcome::Withdrawn;
    }

    /// Returns the number of calls.
    pub fn len(&self) -> usize {
        self.calls.len()
    }

    /// Returns whether the history has no calls.
    pub fn is_empty(&self) -> bool {
        self.calls.is_empty()
    }

    fn next_event(&mut self) -> (usize, u64) {
        let event = (self.events, self.position);
        self.events += 1;
        self.position = self.position.saturating_add(1);
        event
    }
}
