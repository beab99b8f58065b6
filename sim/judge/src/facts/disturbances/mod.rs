//! Finds the disturbances of a run: faults, restarts, elections and changes of the members.

mod disturbance;
mod periods;
#[cfg(test)]
mod tests;
mod tracker;

pub(crate) use disturbance::{Disturbance, Disturbances, Reach};
pub(crate) use periods::Periods;

use crate::facts::timeline::{Timeline, events};
use crate::property::Property;
use crate::record::{FaultEvent, HistoryEventKind};
use crate::verdict::Verdict;
use tracker::ClusterStabilityTracker;

impl Disturbances {
    pub(crate) fn of(timeline: &Timeline<'_>) -> Disturbances {
        let mut tracker = ClusterStabilityTracker::new(timeline);
        for (at, what) in events(timeline.history) {
            tracker.observe(at.at_us, what, timeline.faults.get(&at.event).copied());
        }
        tracker.finish()
    }
}

/// Returns an `Undecided` finding if an unknown fault suspends the time limits. A history that records no leaders has no
/// time limits, so it may describe its faults freely.
pub(crate) fn check_faults_are_known(timeline: &Timeline<'_>) -> Option<Verdict> {
    let text = timeline.faults.values().find_map(|fault| match fault {
        FaultEvent::Unknown(text) => Some(text),
        _ => None,
    })?;
    let sentence = format!(
        "cannot check time limits after the unknown fault `{}`",
        text.escape_debug()
    );
    let has_leaders =
        events(timeline.history).any(|(_, what)| matches!(what, HistoryEventKind::Role { .. }));
    has_leaders.then(|| Verdict::undecided(Property::History, sentence))
}
