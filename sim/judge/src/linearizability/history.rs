//! The history of an object: the clients' calls and their responses, in real-time order.

use super::model::Model;
use crate::text::Text;

/// A history of calls and their responses. The history has no timestamps. Instead, the order in which the program calls
/// [`invoke`](History::invoke) and [`answer`](History::answer) defines the real-time order of the events.
pub struct History<M: Model> {
    #[doc(hidden)]
    pub calls: Vec<RecordedCall<M>>,
    /// Word that messages use for the position of an event, such as `event` or `line`.
    #[doc(hidden)]
    pub unit: &'static str,
    /// Number of events recorded so far.
    events: usize,
    /// Position that a verdict will show for the next event that is recorded, for example the event's line number in a
    /// file.
    position: u64,
}

/// Handle of a call that has been sent and has no response yet. If the handle is never used to record a result, the
/// call's outcome is unknown. The call may then have taken effect at any time after it was sent, or not at all.
#[derive(Debug)]
#[must_use = "a call without a recorded response has an unknown outcome"]
pub struct PendingCallHandle(usize);

/// A call and its outcome, as stored in a history.
#[derive(Clone)]
#[doc(hidden)]
pub struct RecordedCall<M: Model> {
    pub client: Text,
    pub call: M::Call,
    /// Index of the call's invocation among the history's events, counted from 0. This index is internal. Verdicts show
    /// the field `sent_position` instead.
    pub sent: usize,
    pub sent_position: u64,
    pub end: CallOutcome<M::Answer>,
}

#[doc(hidden)]
impl<M: Model> RecordedCall<M> {
    pub fn answer(&self) -> Option<&M::Answer> {
        match &self.end {
            CallOutcome::Answered { answer, .. } => Some(answer),
            CallOutcome::Unknown | CallOutcome::Withdrawn => None,
        }
    }

    pub fn is_withdrawn(&self) -> bool {
        matches!(self.end, CallOutcome::Withdrawn)
    }

    pub fn interval(&self) -> Interval {
        let returned = match self.end {
            CallOutcome::Answered { event, .. } => event,
            CallOutcome::Unknown | CallOutcome::Withdrawn => NEVER,
        };
        Interval {
            sent: self.sent,
            returned,
        }
    }
}

/// Event index of a response that never came.
pub const NEVER: usize = u32::MAX as usize;

/// The indices of the events between which a call takes effect.
#[derive(Clone, Copy)]
#[doc(hidden)]
pub struct Interval {
    pub sent: usize,
    pub returned: usize,
}

#[doc(hidden)]
impl Interval {
    pub fn precedes(self, other: Interval) -> bool {
        self.returned < other.sent
    }

    pub fn is_open(self) -> bool {
        self.returned == NEVER
    }
}

#[derive(Clone)]
#[doc(hidden)]
pub enum CallOutcome<A> {
    /// The call has no response, so it may or may not have taken effect.
    Unknown,
    /// The call returned the response `answer`. `event` is the index of the response among the history's events.
    /// `position` is the number that verdicts show for the response, such as its line number.
    Answered {
        answer: A,
        event: usize,
        position: u64,
    },
    /// The call definitely had no effect, for example because the server was unreachable. It therefore gives no
    /// information about the object's state.
    Withdrawn,
}

impl<M: Model> Default for History<M> {
    fn default() -> Self {
        History::new()
    }
}

impl<M: Model> History<M> {
    /// Creates an empty history. Its events are numbered from 1, and a verdict refers to a call by the number of the
    /// call's invocation event.
    pub fn new() -> Self {
        History::counted_in("event")
    }

    /// Creates an empty history, and sets the word that verdicts use for the position of an event. For example, if
    /// `unit` is `line`, a verdict says "lines 3 to 6". Use [`at`](History::at) to set the position of each event.
    pub fn counted_in(unit: &'static str) -> Self {
        History {
            calls: Vec::new(),
            unit,
            events: 0,
            position: 1,
        }
    }

    /// Sets the position that verdicts show for the next event, for example the event's line number in a file. Each
    /// later event gets the next higher number, until this method is called again.
    pub fn at(&mut self, place: u64) {
        self.position = place;
    }

    /// Records that a client has sent a call.
    pub fn invoke(&mut self, client: impl Into<Text>, call: M::Call) -> PendingCallHandle {
        let (sent, sent_place) = self.next_event();
        self.calls.push(RecordedCall {
            client: client.into(),
            call,
            sent,
            sent_position: sent_place,
            end: CallOutcome::Unknown,
        });
        PendingCallHandle(self.calls.len() - 1)
    }

    /// Records the response to a call.
    ///
    /// # Panics
    /// Panics if `call` comes from another history and is out of range for this one.
    pub fn answer(&mut self, call: PendingCallHandle, answer: M::Answer) {
        let (event, place) = self.next_event();
        self.calls[call.0].end = CallOutcome::Answered {
            answer,
            event,
            position: place,
        };
    }

    /// Records that a call definitely had no effect, for example because the server was unreachable. The checker then
    /// ignores the call.
    ///
    /// # Panics
    /// Panics if `call` comes from another history and is out of range for this one.
    pub fn withdraw(&mut self, call: PendingCallHandle) {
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
