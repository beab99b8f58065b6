//! Checks the TTLs and the remaining times in responses (P17).

use crate::facts::clocks::{ROUNDING_US, drift_bounds};
use crate::facts::gatehouse::leases::LeasePeriod;
use crate::facts::gatehouse::{ClientCall, GatehouseFacts};
use crate::property::Property;
use crate::record::{Op, Reply};
use crate::report::coverage::{Rule, RuleCoverage};
use crate::report::findings::CheckFindings;

pub(super) fn check(
    evidence: &GatehouseFacts<'_>,
    periods: &[LeasePeriod<'_>],
    findings: &mut CheckFindings,
) {
    // Without its limits, a history has neither the shortest TTL nor the remaining times.
    if evidence.history.header.limits.is_none() {
        return;
    }
    for call in evidence.run.calls.values() {
        let (
            Op::LeaseGrant { lease, .. }
            | Op::LeaseKeepAlive { lease }
            | Op::LeaseTimeToLive { lease, .. },
            Some(reply),
        ) = (call.op, call.reply())
        else {
            continue;
        };
        let entry = evidence.log.deciding_entry(call.number);
        let index = entry
            .map(|it| it.applied.index)
            .or(evidence.view_index(call));
        let of_id = &periods[periods.partition_point(|it| it.id < *lease)
            ..periods.partition_point(|it| it.id <= *lease)];
        let Some(at) = of_id
            .iter()
            .position(|it| index.is_some_and(|index| it.contains(index)))
        else {
            continue;
        };
        let ttl = of_id[at].ttl;
        findings.coverage.count(Rule::LeaseTtl, true);
        let problem = match (reply.ttl.unwrap_or_default(), call.op) {
            (reported, _) if reported != ttl => {
                Some(format!("a TTL of {reported} s instead of {ttl} s"))
            }
            (_, Op::LeaseTimeToLive { .. }) => wrong_remaining(
                evidence,
                (call, reply),
                &of_id[at..],
                &mut findings.coverage,
            ),
            _ => None,
        };
        if let Some(problem) = problem {
            let sentence = format!("{} reported {problem}", **call);
            let calls = [call.number, of_id[at].grant.number];
            findings.violation(call.ended, Property::P17, &sentence, calls.to_vec());
        }
    }
}

/// Checks the remaining time. `periods` are those of the lease's ID, from the one that served `call`.
fn wrong_remaining(
    evidence: &GatehouseFacts<'_>,
    (call, reply): (&ClientCall<'_>, &Reply),
    periods: &[LeasePeriod<'_>],
    coverage: &mut RuleCoverage,
) -> Option<String> {
    let last_index = evidence.applied_indices.max_during(call);
    let (first, last) = (
        periods.first()?,
        periods
            .iter()
            .rfind(|it| it.start.applied.index <= last_index)?,
    );
    let response = evidence.deadlines.response_to(call);
    let on_clock = |us: u64| drift_bounds(us.into(), evidence.token_rules());
    let left = |elapsed_us: u64| {
        first
            .ttl
            .saturating_sub_unsigned(elapsed_us.div_ceil(1_000_000))
            .max(0)
    };
    let longest_us = call
        .ended_us
        .saturating_sub(first.start.first_applied.at_us);
    let least = left(on_clock(longest_us).1.saturating_add(ROUNDING_US));
    // `docs/differences.md`: "After a member was partitioned or paused, LeaseTimeToLive can report more time than a lease
    // has left." It then counts from the end of the disturbance at the latest.
    let renewed_us = last.start.first_applied.at_us;
    let known_us = response.due(renewed_us.max(response.unstable.last_until(call.ended_us)));
    let shortest_us = on_clock(call.sent_us.saturating_sub(known_us)).0;
    // A large deletion can postpone the expiry by an election timeout.
    let postponed = i64::try_from(evidence.history.header.limits?.election_ms / 1_000).ok()?;
    let has_deletion = evidence.deadlines.deletions.overlaps(0, call.ended_us);
    let most = left(shortest_us).max(postponed * i64::from(has_deletion));
    coverage.count(
        Rule::LeaseRemaining,
        response.is_calm(renewed_us, call.ended_us),
    );
    (!(least..=most).contains(&reply.remaining_ttl)).then(|| {
        format!(
            "{} s left instead of {least} to {most}",
            reply.remaining_ttl
        )
    })
}
