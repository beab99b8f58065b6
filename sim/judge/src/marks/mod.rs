//! Counts how often a finished history reached each coverage point.
//!
//! A coverage point is a rare situation that tests should exercise. An `ok` verdict says something about that situation
//! only if the run reached it. The counts of delay windows (points in the server's code where the simulator can add a
//! delay) are collected separately, because only the running server can count them.
//!
//! A coverage point records only that something happened. The checker decides whether it was correct, so this module
//! never fails on any history. Events after the faults are healed are not counted.

mod counter;
mod mark;

#[cfg(test)]
mod tests;

pub use mark::CoveragePoint;

use crate::facts::timeline::Timeline;
use crate::record::{History, HistoryEventKind};
use counter::CoverageCounter;
use std::collections::BTreeMap;

/// Counts how often a simulation run reached each rare situation, keyed by name. A name denotes one of two things:
/// - a coverage point, which is a rare situation that tests should exercise;
/// - a delay window, which is a place in the server's code where the simulator can inject a delay.
///
/// Names with a count of zero are included, so that a report can show them.
pub type CoverageCounts = BTreeMap<String, u64>;

/// Counts how often `history` reaches each coverage point, that is, each rare situation that tests should exercise. The
/// result has an entry for every coverage point, even if its count is zero.
pub fn count(history: &History) -> CoverageCounts {
    let mut counter = CoverageCounter::new(&history.header);
    let faults = Timeline::of(history).faults;
    let unhealed = (history.events.iter()).take_while(|it| it.what != HistoryEventKind::Healed);
    for (position, event) in unhealed.enumerate() {
        counter.observe(event);
        if let Some(fault) = faults.get(&position) {
            counter.fault(*fault);
        }
    }
    CoveragePoint::ALL
        .into_iter()
        .map(|mark| (mark.name().to_owned(), counter.count(mark)))
        .collect()
}
