//! Provides what the history of a run on etcd needs for its verdict: the deadlines, the omitted parts and a member's failure.

use super::cluster::MemberFailure;
use crate::etcd::Etcd;
use gatehouse_judge::property::Property;
use gatehouse_judge::record::ClusterTiming;
use gatehouse_judge::verdict::Verdict;
use gatehouse_plans::fuzz::adapt_scenario_to_etcd;
use gatehouse_plans::plan::{EtcdLimit, Plan, scenarios};

/// Time that etcd may wait for its own timers before it responds, in milliseconds. The slowest looks for expired leases
/// twice a second.
const TIMERS_MS: u64 = 1_000;

/// Number of round trips that a call may take: the connection, the way to the leader, and the steps of a lock.
const ROUND_TRIPS: u64 = 10;

/// etcd's default for [`EtcdLimit::WatchBuffer`].
const WATCH_BUFFER: u64 = 128;

pub(super) fn timing(plan: &Plan, etcd: &Etcd) -> ClusterTiming {
    // Each lost segment costs a round trip.
    let losses = plan.consecutive_losses();
    let mut timing = ClusterTiming::new(
        etcd.election_ms().unwrap_or(plan.cluster.election_ms),
        TIMERS_MS + ROUND_TRIPS * (1 + losses) * plan.round_trip_ms(),
    );
    let (limits, buffer) = (plan.time_limits(), plan.etcd.get(&EtcdLimit::WatchBuffer));
    timing.timeouts_ms = Some((limits.timeout_ms, limits.usual_timeout_ms));
    timing.watch_buffer = Some(buffer.copied().unwrap_or(WATCH_BUFFER));
    timing.lease_checkpoint_ms = plan.etcd.get(&EtcdLimit::LeaseCheckpointMs).copied();
    timing
}

/// Names the parts that `plan` lacks, if it is a built-in scenario that has been adapted to etcd.
pub fn omitted_parts(plan: &Plan) -> Vec<String> {
    let Some(scenario) = scenarios::built_in(&plan.name) else {
        return Vec::new();
    };
    let mut adapted = Plan {
        variation: plan.variation.clone(),
        seeds: plan.seeds.clone(),
        ..Plan::clone(&scenario)
    };
    let omitted = adapt_scenario_to_etcd(&mut adapted);
    if adapted == *plan {
        omitted
    } else {
        Vec::new()
    }
}

/// Returns the verdict for a failure of an etcd process.
pub(super) fn of_member(failure: MemberFailure) -> Verdict {
    match failure {
        MemberFailure::Crash(member, exit) => {
            let sentence = format!("n{member} {}", exit.event);
            let mut finding = Verdict::stuck(sentence);
            finding.explanation = exit.log;
            finding.about_member(member)
        }
        MemberFailure::Settings(exit) => {
            let sentence = format!(
                "etcd does not start with these settings: {}",
                exit.log.last().unwrap_or(&exit.event)
            );
            Verdict::undecided(Property::Settings, sentence)
        }
        MemberFailure::Host(error) => {
            let sentence = format!("this machine cannot run etcd: {error}");
            Verdict::undecided(Property::Host, sentence)
        }
        MemberFailure::Log(member, error) => {
            let sentence = format!("cannot read the write-ahead log of n{member}: {error}");
            Verdict::undecided(Property::History, sentence)
        }
    }
}
