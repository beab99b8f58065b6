//! The rules for the events of a watch, given the keyspace that the log produces. They hold for any server.

use super::options;
use crate::model::Keyspace;
use crate::record::{ReceivedWatchEvent, WatchRequest, words};
use std::fmt;

/// The first event of a watch that differs from those that it should receive.
pub(crate) enum WrongEvent<'h> {
    GoesBack {
        before: &'h ReceivedWatchEvent,
        after: &'h ReceivedWatchEvent,
    },
    Differs {
        received: &'h ReceivedWatchEvent,
        expected: Option<ReceivedWatchEvent>,
    },
}

impl fmt::Display for WrongEvent<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WrongEvent::GoesBack { before, after } => {
                let (before, after) = (words::change(before), words::change(after));
                write!(f, "received {after} after {before}")
            }
            WrongEvent::Differs { received, expected } => {
                let expected = expected.as_ref();
                let expected = expected.map_or_else(|| "nothing".to_owned(), words::change);
                write!(
                    f,
                    "received {}, expected {expected}",
                    words::change(received)
                )
            }
        }
    }
}

/// Returns the first revision that a watch should receive. `created` is the revision in the response that created it.
pub(crate) fn first_revision(watch: &WatchRequest, created: i64) -> i64 {
    match watch.start_revision {
        0 => created.saturating_add(1),
        start => start,
    }
}

/// Returns the changes from revision `from` on that lie in the range of `watch` and pass its filters.
pub(crate) fn expected(
    keys: &Keyspace,
    watch: &WatchRequest,
    from: i64,
) -> Vec<ReceivedWatchEvent> {
    let mut changes = keys.changes(&watch.key, &watch.range_end, from);
    changes.retain(|change| options::is_wanted(watch.options, change));
    changes
}

/// Returns the first difference if the `received` events are not a prefix of the `expected` ones.
pub(crate) fn first_wrong<'h>(
    mut received: Vec<&'h ReceivedWatchEvent>,
    expected: &[ReceivedWatchEvent],
) -> Option<WrongEvent<'h>> {
    let mut pairs = received.windows(2);
    if let Some(&[before, after]) = pairs.find(|two| two[1].revision < two[0].revision) {
        return Some(WrongEvent::GoesBack { before, after });
    }
    // The model does not define the order of events within one revision.
    received.sort_unstable();
    let mut expected = expected.iter();
    received.into_iter().find_map(|received| {
        let expected = expected.next();
        (expected != Some(received)).then(|| WrongEvent::Differs {
            received,
            expected: expected.cloned(),
        })
    })
}

/// Returns the lowest revision that a watch may still have to deliver, if it began at revision `first`.
pub(crate) fn next_revision(first: i64, received: &[ReceivedWatchEvent]) -> i64 {
    let last = received.last().map_or(0, |change| change.revision);
    first.max(last.saturating_add(1))
}
