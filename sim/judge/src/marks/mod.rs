//! Coverage marks that a finished history holds: rare moments which a run must have had before its "ok" says anything about
//! them. They stand next to the passages of windows, which only the running server can count.
//!
//! A mark says that something happened, never whether it was right: that is the judge's business. So nothing here fails,
//! whatever a history holds. What comes after the healing does not count.

mod mark;
mod watch;

#[cfg(test)]
mod tests;

#[expect(deprecated, reason = "earlier releases had these paths")]
pub use crate::deprecated::of_history;
pub use mark::Mark;

use crate::record::{History, What};
use std::collections::BTreeMap;
use watch::Watch;

/// How often each mark was hit, or each window was passed; all of them stand in it, so that a report shows those that were
/// not.
pub type Marks = BTreeMap<String, u64>;

/// How often `history` holds each mark; every mark stands in the answer.
pub fn count(history: &History) -> Marks {
    let mut watch = Watch::new(&history.header);
    let unhealed = history.events.iter();
    for event in unhealed.take_while(|event| event.what != What::Healed) {
        watch.see(event);
    }
    Mark::ALL
        .into_iter()
        .map(|mark| (mark.name().to_owned(), watch.count(mark)))
        .collect()
}
