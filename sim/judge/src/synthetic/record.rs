//! What is written down of the make-believe cluster.

use crate::random::Random;
use crate::record::{Event, What};

/// Members of the make-believe cluster.
pub(super) const MEMBERS: u64 = 3;

/// Most microseconds between two events: a million calls take less virtual time than a token lives.
const PAUSE_US: u64 = 40;

/// The history in the making.
#[derive(Default)]
pub(super) struct Record {
    pub(super) events: Vec<Event>,
    /// Virtual time, microseconds.
    now_us: u64,
    /// Calls so far.
    pub(super) calls: u64,
}

impl Record {
    pub(super) fn push(&mut self, what: What) {
        let at_us = self.now_us;
        self.events.push(Event { at_us, what });
    }

    pub(super) fn pause(&mut self, rng: &mut Random) {
        self.now_us += rng.between(0, PAUSE_US);
    }
}
