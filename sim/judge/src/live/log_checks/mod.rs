//! The checks that need the [committed log](super::log). They replace the search for an order, and the checks of watches,
//! leases and locks that rely on the responses alone.

mod diagnosis;
mod errors;
mod leases;
mod queues;
mod reads;
mod responses;
mod timeouts;
mod watch_streams;
mod watches;

use super::findings::FindingCollector;
use super::indexed_history::IndexedHistory;
use super::log::ReplayedLog;

pub(super) fn check(
    indexed: &IndexedHistory<'_>,
    log: &ReplayedLog<'_>,
    findings: &mut FindingCollector,
) {
    responses::check(indexed, log, findings);
    if let Some(call) = responses::first_wrong(indexed, log) {
        diagnosis::report(indexed, log, call, findings);
    }
    reads::check(indexed, log, findings);
    errors::check(indexed, log, findings);
    watches::check(indexed, log, findings);
    leases::check(indexed, log, findings);
    queues::check(indexed, log, findings);
    timeouts::check(indexed, log, findings);
}
