//! Records the events of the fake cluster.

use crate::random::Rng;
use crate::record::{Event, What};

/// Number of members in the fake cluster.
pub(super) const MEMBERS: u64 = 3;

/// Maximum time between two events, in microseconds. It keeps a million calls within the lifetime of a token.
const PAUSE_US: u64 = 40;

/// Collects the events of a synthetic history and keeps its virtual time.
#[derive(Default)]
pub(super) struct Recorder {
    pub(super) events: Vec<Event>,
    /// Current virtual time, in microseconds.
    now_us: u64,
    /// Number of calls sent so far.
    pub(super) calls: u64,
}

impl Recorder {
    pub(super) fn push(&mut self, what: What) {
        let at_us = self.now_us;
        self.events.push(Event { at_us, what });
    }

    pub(super) fn advance_time(&mut self, rng: &mut Rng) {
        self.now_us += rng.between(0, PAUSE_US);
    }
}
