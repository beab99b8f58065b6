//! The checks that need the [committed log](crate::facts::etcd). They replace the search for an order, and
//! the checks of watches, leases and locks that rely on the responses alone.

use crate::facts::calls::call_facts::CallFacts;
use crate::facts::etcd::ReplayedLog;
use crate::report::findings::CheckFindings;
use crate::rules::{access, errors, keys, leases, locks, members, watches};

pub(crate) fn check(indexed: &CallFacts<'_>, log: &ReplayedLog<'_>, findings: &mut CheckFindings) {
    keys::etcd_responses::check(indexed, log, findings);
    if let Some(call) = keys::etcd_responses::first_wrong(indexed, log) {
        keys::etcd_diagnosis::report(indexed, log, call, findings);
    }
    access::etcd_reads::check(indexed, log, findings);
    errors::etcd_errors::check(indexed, log, findings);
    watches::etcd_delivery::check(indexed, log, findings);
    leases::etcd_lifetimes::check(indexed, log, findings);
    locks::etcd_queues::check(indexed, log, findings);
    members::etcd_cluster::check(indexed, log, findings);
    members::etcd_hashes::check(indexed, log, findings);
    errors::etcd_timeouts::check(indexed, log, findings);
}
