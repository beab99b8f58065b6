//! Finds the disturbances of a run: faults, restarts, elections and changes of the members.

mod disturbance;
mod periods;
#[cfg(test)]
mod tests;
mod tracker;

pub(crate) use disturbance::{Disturbance, Disturbances, Reach};
pub(crate) use periods::Periods;

use crate::finding::RunFinding;
use crate::property::Property;
use crate::record::{FaultEvent, History, HistoryEventKind};
use tracker::ClusterStabilityTracker;

impl Disturbances {
    pub(crate) fn of(history: &History) -> Disturbances {
        let mut tracker = ClusterStabilityTracker::new(history);
        for event in &history.events {
            tracker.observe(event.at_us, &event.what);
        }
        tracker.finish()
    }
}

/// Returns an `Undecided` finding if an unknown fault suspends the time limits. A history that records no leaders has no
/// time limits, so it may describe its faults freely.
pub(crate) fn check_faults_are_known(history: &History) -> Option<RunFinding> {
    let mut events = history.events.iter().map(|event| &event.what);
    let text = events
        .clone()
        .find_map(|what| match FaultEvent::of(what)? {
            FaultEvent::Unknown(text) => Some(text),
            _ => None,
        })?;
    let sentence = format!(
        "cannot check time limits after the unknown fault `{}`",
        text.escape_debug()
    );
    let has_leaders = events.any(|what| matches!(what, HistoryEventKind::Role { .. }));
    has_leaders.then(|| RunFinding::undecided(Property::History, sentence))
}
