//! Checks what lease calls report, and when leases expire.
//!
//! etcd's log has the grant and the end of a lease, but no renewals: the leader keeps those in memory, and answers
//! LeaseTimeToLive from its own state. An expiry is a revocation that belongs to no call.

mod checkpoints;

use crate::facts::calls::call_facts::CallFacts;
use crate::facts::clocks::drift_bounds;
use crate::facts::etcd::{ClusterState, ReplayedEntry, ReplayedLog};
use crate::facts::gatehouse::leases::shortest_ttl;
use crate::facts::requirements::CallAuthorisationCategory;
use crate::model::call_outcomes::HistoryEventInterval;
use crate::record::calls::Call;
use crate::record::{Op, Reply, words};
use crate::report::causes::{self, DetailedCause};
use crate::report::coverage::Rule;
use crate::report::findings::CheckFindings;
use crate::text::Text;
use std::ops::RangeInclusive;

const SECOND_US: u64 = 1_000_000;

/// etcd expires at most a thousand leases in a second.
const EXPIRY_INTERVAL_US: u64 = 1_000;

/// etcd looks for expired leases twice a second, and revokes them in the background.
const EXPIRY_MARGIN_US_MIN: u64 = 2_000_000;

pub(crate) fn check(indexed: &CallFacts<'_>, log: &ReplayedLog<'_>, findings: &mut CheckFindings) {
    let leases: Vec<Lease<'_, '_>> = Lease::all(indexed, log).collect();
    for lease in &leases {
        lease.check_not_early(findings);
        lease.check_not_overdue(leases.len() as u64, findings);
        lease.check_checkpoints(leases.len() as u64, findings);
    }
    for call in indexed.calls.values() {
        let wrong = call.reply().and_then(|reply| match call.op {
            Op::Leases {} => check_list(log, call, reply),
            Op::LeaseGrant { lease, .. }
            | Op::LeaseKeepAlive { lease }
            | Op::LeaseTimeToLive { lease, .. } => {
                let of_id = leases.iter().filter(|it| it.id == *lease);
                check_report(log, call, reply, &of_id.collect::<Vec<_>>())
            }
            _ => None,
        });
        if let Some((cause, objection)) = wrong {
            let is_stable = log.stability.had_to_serve(call.sent_us, call);
            findings.add_call(
                cause.with_if(!is_stable, "after-fault"),
                call,
                &objection,
                &[],
            );
        }
    }
}

fn sorted(names: &[Text]) -> Vec<&Text> {
    let mut names: Vec<&Text> = names.iter().collect();
    names.sort();
    names
}

fn names_in(state: &ClusterState, op: &Op) -> Vec<Text> {
    state.result_of(op).unwrap_or_default().names
}

fn check_list(
    log: &ReplayedLog<'_>,
    call: &Call<'_>,
    reply: &Reply,
) -> Option<(DetailedCause, String)> {
    let states = log.states_during(log.local_interval(call, call.member));
    let lists: Vec<Vec<Text>> = states.iter().map(|it| names_in(it, call.op)).collect();
    if lists.iter().any(|ids| sorted(ids) == sorted(&reply.names)) {
        return None;
    }
    let (listed, live) = (reply.names.join(", "), lists.last()?.join(", "));
    let objection = format!("it listed [{listed}], and the live leases were [{live}]");
    Some((causes::LEASE_WRONG_LIST.into(), objection))
}

/// Checks the response to a call about one lease ID. `leases` are all that have had this ID.
fn check_report(
    log: &ReplayedLog<'_>,
    call: &Call<'_>,
    reply: &Reply,
    leases: &[&Lease<'_, '_>],
) -> Option<(DetailedCause, String)> {
    let ttl = reply.ttl.unwrap_or_default();
    let wrong_ttl = |objection| Some((causes::LEASE_WRONG_TTL.into(), objection));
    if let Op::LeaseGrant { ttl: requested, .. } = call.op {
        let is_right = granted_ttls(log, *requested).contains(&ttl);
        return wrong_ttl(format!("it granted {ttl} s")).filter(|_| !is_right);
    }
    let is_renewal = matches!(call.op, Op::LeaseKeepAlive { .. });
    let leaders = log.members.leaders(call.interval());
    let oldest = leaders.map(|leader| log.local_interval(call, leader).from);
    let interval = HistoryEventInterval {
        from: oldest.fold(call.sent, usize::min),
        ..call.interval()
    };
    if ttl == if is_renewal { 0 } else { -1 } {
        // A client gives up its lease at this response, so no leader may send it from an outdated state.
        let indices = log.indices(if is_renewal {
            call.interval()
        } else {
            interval
        });
        let lease = leases.iter().find(|it| {
            it.indices.contains(indices.start()) && it.indices.contains(indices.end())
        })?;
        // LeaseTimeToLive also gives -1 for a lease whose expiry is not committed yet.
        let is_due = !is_renewal && lease.may_be_due(call);
        let objection = format!("it reported that the lease was gone, which {lease}");
        return (!is_due).then(|| (causes::LEASE_REPORTED_GONE.into(), objection));
    }
    let indices = log.indices(interval);
    let is_live = |lease: &&&Lease<'_, '_>| indices.clone().any(|it| lease.indices.contains(&it));
    let live: Vec<_> = leases.iter().filter(is_live).collect();
    if live.is_empty() {
        let objection = "the lease did not exist".to_owned();
        return Some((causes::LEASE_REPORTED_LIVE.into(), objection));
    }
    if !live.iter().any(|lease| lease.ttls.contains(&ttl)) {
        return wrong_ttl(format!(
            "it reported a TTL of {ttl} s for a lease that {}",
            live[0]
        ));
    }
    let lists = log.states[indices.clone()]
        .iter()
        .map(|it| names_in(it, call.op));
    let lists: Vec<Vec<Text>> = lists.filter(|_| !is_renewal).collect();
    if let Some(last) = lists.last()
        && !lists
            .iter()
            .any(|keys| sorted(keys) == sorted(&reply.names))
    {
        let is_missing =
            |key: &Text| lists.iter().all(|keys| keys.contains(key)) && !reply.names.contains(key);
        let cause = causes::LEASE_WRONG_KEYS;
        let cause = DetailedCause::from(cause).with_if(last.iter().any(is_missing), "missing-key");
        let (listed, attached) = (reply.names.join(", "), last.join(", "));
        let (listed, attached) = (listed.escape_debug(), attached.escape_debug());
        return Some((
            cause,
            format!("it listed the keys [{listed}] instead of [{attached}]"),
        ));
    }
    match live[..] {
        [lease] if !is_renewal => match lease.check_remaining(call, reply.remaining_ttl) {
            Some(objection) => wrong_ttl(objection),
            None => lease.check_against_checkpoints(call, *indices.start(), reply.remaining_ttl),
        },
        _ => None,
    }
}

/// Returns the TTLs that a request for `requested` seconds may get.
fn granted_ttls(log: &ReplayedLog<'_>, requested: i64) -> RangeInclusive<i64> {
    requested.max(1)..=requested.max(shortest_ttl(log.stability.election_us / 1_000))
}

/// One lease, from its grant to its end. Its ID can be granted again afterwards.
struct Lease<'l, 'h> {
    indexed: &'l CallFacts<'h>,
    log: &'l ReplayedLog<'h>,
    id: i64,
    grant: &'l ReplayedEntry<'h>,
    end: Option<&'l ReplayedEntry<'h>>,
    /// The indices of the states in which it exists.
    indices: RangeInclusive<usize>,
    /// Its TTL in seconds, which is not known exactly if the response to the grant was lost.
    ttls: RangeInclusive<i64>,
    /// The calls whose responses confirm that they renewed it.
    renewals: Vec<&'l Call<'h>>,
}

impl std::fmt::Display for Lease<'_, '_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (ttl, at) = (self.ttls.start(), words::seconds(self.grant.at_us));
        write!(f, "was granted for {ttl} s at {at}")
    }
}

impl<'l, 'h> Lease<'l, 'h> {
    fn all(indexed: &'l CallFacts<'h>, log: &'l ReplayedLog<'h>) -> impl Iterator<Item = Self> {
        let executed = || log.entries().filter(|(_, entry)| entry.is_executed);
        executed().filter_map(move |(index, grant)| {
            let &Op::LeaseGrant { lease: id, ttl } = grant.op? else {
                return None;
            };
            let is_grant = |entry: &ReplayedEntry<'_>| matches!(entry.op, Some(Op::LeaseGrant { lease, .. }) if *lease == id);
            let mut later = executed().filter(|(later, _)| *later > index);
            let end = later.find(|(_, entry)| entry.op == Some(&Op::LeaseRevoke { lease: id }));
            let next_grant = later.find(|(_, entry)| is_grant(entry));
            let next_grant = next_grant.map_or(usize::MAX, |(_, entry)| entry.event);
            let granted = grant.call.and_then(|call| indexed.calls[&call].reply()?.ttl);
            let renewals = indexed.calls.values().filter(|call| {
                *call.op == Op::LeaseKeepAlive { lease: id }
                    && call.reply().is_some_and(|reply| reply.ttl > Some(0))
                    && grant.event < call.sent
                    && call.ended < next_grant
            });
            Some(Lease {
                indexed,
                log,
                id,
                grant,
                end: end.map(|(_, entry)| entry),
                indices: index..=end.map_or(usize::MAX, |(index, _)| index - 1),
                ttls: granted.map_or_else(|| granted_ttls(log, ttl), |ttl| ttl..=ttl),
                renewals: renewals.collect(),
            })
        })
    }

    /// Returns the shortest and the longest time that the lease lives without a renewal, in microseconds.
    fn lifetime_us(&self) -> (u64, u64) {
        (
            self.true_us(*self.ttls.start()).0,
            self.true_us(*self.ttls.end()).1,
        )
    }

    /// Returns the shortest and the longest time in which a member's clock advances by `seconds`, in microseconds.
    fn true_us(&self, seconds: i64) -> (u64, u64) {
        let own_us = u128::from(seconds.unsigned_abs()) * u128::from(SECOND_US);
        drift_bounds(own_us, self.indexed.history.header.tokens)
    }

    /// Returns the time by which the expiry may be late, if it has to wait for `others`.
    fn margin_us(&self, others: u64) -> u64 {
        let stability = &self.log.stability;
        stability.election_us.saturating_add(
            EXPIRY_MARGIN_US_MIN.max(stability.response_us) + others * EXPIRY_INTERVAL_US,
        )
    }

    fn end_us(&self) -> u64 {
        self.end
            .map_or(self.indexed.timeline.end().at_us, |end| end.at_us)
    }

    /// Returns the last renewal that had been confirmed at `event`, and a time that is not after it, or after the grant.
    fn last_renewal(&self, event: usize) -> (Option<&'l Call<'h>>, u64) {
        let mut renewals = self.renewals.iter().copied();
        let last = renewals.rfind(|renewal| renewal.ended <= event);
        (last, last.map_or(self.grant.at_us, |call| call.sent_us))
    }

    /// Returns the periods in which calls may have renewed the lease, by their start. Lock and election calls renew it
    /// too.
    fn possible_renewals(&self) -> impl Iterator<Item = (u64, u64)> {
        let renewing = self.indexed.calls.values().filter(|call| match call.op {
            Op::LeaseKeepAlive { lease } => *lease == self.id && !call.is_refused(),
            Op::Lock { lease, .. }
            | Op::Campaign { lease, .. }
            | Op::Proclaim { lease, .. }
            | Op::Resign { lease, .. } => *lease == self.id,
            _ => false,
        });
        renewing.map(|call| {
            let stability = &self.log.stability;
            let mut handled_us = stability.handled_by(call);
            // The renewal of a lock call runs beside it, and can reach the leader after the response.
            if CallAuthorisationCategory::of(call.op) == CallAuthorisationCategory::LockOrElection {
                handled_us = stability.delivered_by(handled_us).unwrap_or(u64::MAX);
            }
            (call.sent_us, handled_us)
        })
    }

    /// Whether the TTL can have passed during `call`. A leader that was cut off does not know the latest renewals.
    fn may_be_due(&self, call: &Call<'_>) -> bool {
        let network = &self.log.stability.network;
        let since_us = match self.last_renewal(call.sent) {
            (_, renewed_us) if network.is_stable_between(renewed_us, call.ended_us) => renewed_us,
            _ => self.grant.at_us,
        };
        call.ended_us.saturating_sub(since_us) >= self.lifetime_us().0
    }

    /// Returns an objection if the lease cannot have had `remaining` whole seconds left during `call`.
    fn check_remaining(&self, call: &Call<'_>, remaining: i64) -> Option<String> {
        let stability = &self.log.stability;
        let (_, renewed_us) = self.last_renewal(call.sent);
        let is_stable = stability
            .network
            .is_stable_between(renewed_us, call.ended_us);
        // A new leader starts every TTL again, and adds an election timeout.
        let (earliest_us, elected_us) = if is_stable {
            (
                renewed_us,
                stability.network.periods.last_until(call.sent_us),
            )
        } else {
            // The leader may have missed every renewal, or have been elected just now.
            let grant = self.grant.call.map(|call| &self.indexed.calls[&call]);
            (
                grant.map_or(self.grant.at_us, |call| call.sent_us),
                call.ended_us,
            )
        };
        let renewals = self
            .possible_renewals()
            .filter(|(from, _)| *from <= call.ended_us);
        let latest_us = renewals.map(|(_, to)| to).chain([self.grant.at_us]).max()?;
        let latest_us = latest_us.max(elected_us.saturating_add(stability.election_us));
        // The times are those of the simulation, and the leader's clock may drift.
        let own_s = |elapsed_us: u64| {
            let (least, most) = drift_bounds(elapsed_us.into(), self.indexed.history.header.tokens);
            let seconds = |us: u64| i64::try_from(us).unwrap_or(i64::MAX);
            (seconds(least / SECOND_US), seconds(most / SECOND_US + 1))
        };
        let least = self
            .ttls
            .start()
            .saturating_sub(own_s(call.ended_us.saturating_sub(earliest_us)).1);
        let most = self
            .ttls
            .end()
            .saturating_sub(own_s(call.sent_us.saturating_sub(latest_us)).0);
        let most = most
            .saturating_add(i64::from(latest_us > call.sent_us) * own_s(stability.election_us).1);
        (!(least..=most.max(0)).contains(&remaining)).then(|| {
            format!("it reported {remaining} s left instead of {least} to {most}, for a lease that {self}")
        })
    }

    fn check_not_early(&self, findings: &mut CheckFindings) {
        let Some(expiry) = self.end.filter(|end| end.call.is_none()) else {
            return;
        };
        let (renewal, since_us) = self.last_renewal(usize::MAX);
        let start = renewal.or(self.grant.call.map(|call| &self.indexed.calls[&call]));
        if let Some(start) = start
            && expiry.at_us < since_us.saturating_add(self.lifetime_us().0)
        {
            let (expired, ttl) = (words::seconds(expiry.at_us), self.ttls.start());
            let objection = format!("the lease expired at {expired}, within its TTL of {ttl} s");
            let service = &self.log.stability.service;
            let is_stable = service.is_stable_between(self.grant.at_us, expiry.at_us);
            let cause = DetailedCause::from(causes::LEASE_EXPIRED_EARLY);
            findings.add_call(
                cause.with_if(!is_stable, "after-fault"),
                start,
                &objection,
                &[],
            );
        }
    }

    /// Checks that the lease expired in time. It may have had to wait for `others`.
    fn check_not_overdue(&self, others: u64, findings: &mut CheckFindings) {
        let stability = &self.log.stability;
        let end_us = self.end_us();
        let length_us = self.lifetime_us().1.saturating_add(self.margin_us(others));
        let mut since_us = self.grant.at_us;
        for (from_us, to_us) in self.possible_renewals().chain([(end_us, end_us)]) {
            let due_us = stability.network.first_stable_for(since_us, length_us);
            if from_us == end_us && self.end.is_some_and(|end| end.call.is_none()) {
                findings.coverage.count(Rule::LeaseExpiry, due_us.is_some());
            }
            if let Some(due_us) = due_us.filter(|due_us| *due_us < from_us.min(end_us))
                && let Some(grant) = self.grant.call
            {
                let (due, since) = (words::seconds(due_us), words::seconds(since_us));
                let objection =
                    format!("the lease still existed at {due}, without a renewal since {since}");
                let grant = &self.indexed.calls[&grant];
                return findings.add_call(causes::LEASE_OVERDUE, grant, &objection, &[]);
            }
            since_us = since_us.max(to_us);
        }
    }
}
