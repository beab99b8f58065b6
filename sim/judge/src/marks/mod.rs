//! Counts the coverage points in a finished history.
//!
//! A coverage point is a rare situation. An `ok` verdict says something about that situation only if the run reached
//! it. These counts complement those of the delay windows, which only the running server can count.
//!
//! A coverage point records that something happened. Whether it was correct is for the checker to decide, so nothing
//! here fails on any history. Events after the faults are healed do not count.

mod counter;
mod mark;

#[cfg(test)]
mod tests;

#[expect(deprecated, reason = "earlier releases had these paths")]
pub use crate::deprecated::of_history;
pub use mark::Mark;

use crate::record::{History, What};
use counter::CoverageCounter;
use std::collections::BTreeMap;

/// Hit counts of coverage points or delay windows, by name. Names with a count of zero are included, so that a report
/// can show them.
pub type Marks = BTreeMap<String, u64>;

/// Counts how often `history` reaches each coverage point. The result has an entry for every point.
pub fn count(history: &History) -> Marks {
    let mut counter = CoverageCounter::new(&history.header);
    let unhealed = history.events.iter();
    for event in unhealed.take_while(|event| event.what != What::Healed) {
        counter.observe(event);
    }
    Mark::ALL
        .into_iter()
        .map(|mark| (mark.name().to_owned(), counter.count(mark)))
        .collect()
}
