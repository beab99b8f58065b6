//! The rules for a history of simulated etcd. Its committed log replaces the search for an order of the calls.

use crate::facts::calls::call_facts::CallFacts;
use crate::facts::etcd::ReplayedLog;
use crate::facts::timeline::Timeline;
use crate::property::Property;
use crate::record::{ClusterTiming, History, RuleSet};
use crate::report::diagnosis::Diagnosis;
use crate::report::findings::CheckFindings;
use crate::rules::members::etcd_recovery::ForcedCluster;
use crate::rules::{access, errors, keys, leases, locks, members, watches};

pub(crate) fn check(history: &History, rules: RuleSet, timing: ClusterTiming) -> Diagnosis {
    super::report_causes(history, rules, |timeline, findings| {
        let Some(forced) = ForcedCluster::find(timeline) else {
            return check_cluster(
                timeline,
                &ReplayedLog::of(timeline, timing),
                rules,
                findings,
            );
        };
        let (former, new) = (forced.former_history(), forced.new_history());
        let (former, new) = (&Timeline::of(&former), &Timeline::of(&new));
        let log = &ReplayedLog::of(former, timing);
        check_cluster(former, log, rules, findings);
        forced.check_kept(former, log, findings);
        // The second history repeats most calls of the first.
        findings.clear_counts();
        check_cluster(new, &ReplayedLog::of(new, timing), rules, findings);
    })
}

fn check_cluster(
    timeline: &Timeline<'_>,
    log: &ReplayedLog<'_>,
    rules: RuleSet,
    findings: &mut CheckFindings,
) {
    // The simulator gives up the log if it cannot read it. The calls after that would all look wrong.
    if timeline.history.recorded_finding().property() == Some(Property::History) {
        return;
    }
    let indexed = &CallFacts::of(timeline, Some(log), rules);
    access::calls_decisions::check(indexed, findings);
    watches::calls_events::check_permissions(indexed, findings);
    leases::calls_keys::check_disclosure(indexed, findings);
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
    access::etcd_alarms::mark_findings(log, findings);
}
