//! Checks that no member accepts a simple token that nobody has used for two lifetimes (P17), whatever the faults.
//!
//! Time counts from the last use, or from its report if a fault delayed that. `docs/design.md`: members count a token's idle
//! time from when they learn of its login or last report, and lose the count if they restart together.

use crate::facts::clocks::drift_bounds;
use crate::facts::gatehouse::{AgreedLogEntry, ClientCall, GatehouseFacts};
use std::collections::BTreeSet;

/// The time from a member's start until it has applied a new entry, and so has been in contact with a peer.
struct Start {
    member: u64,
    at_us: u64,
    contact_us: u64,
}

pub(super) struct IdleLimit<'e> {
    evidence: &'e GatehouseFacts<'e>,
    starts: Vec<Start>,
    members: BTreeSet<u64>,
    half_lifetime_us: u64,
}

impl<'e> IdleLimit<'e> {
    pub(super) fn of(evidence: &'e GatehouseFacts<'e>) -> IdleLimit<'e> {
        let starts = Vec::from_iter(evidence.timeline.starts.iter().map(|&(at, member)| {
            let new = evidence
                .log
                .entries()
                .find(|entry| entry.first_applied.event > at.event);
            let contact = new.and_then(|new| {
                evidence
                    .applied_indices
                    .first_reaching(member, new.applied.index, at.event)
            });
            Start {
                member,
                at_us: at.at_us,
                contact_us: contact.map_or(u64::MAX, |it| it.at_us),
            }
        }));
        let rules = evidence.token_rules();
        IdleLimit {
            evidence,
            members: starts.iter().map(|it| it.member).collect(),
            starts,
            half_lifetime_us: drift_bounds(u128::from(rules.ttl_ms) * 500, rules).1,
        }
    }

    /// Whether `member` has started from `from_us` to `to_us`.
    pub(super) fn has_started(&self, member: u64, from_us: u64, to_us: u64) -> bool {
        (self.starts.iter()).any(|it| it.member == member && (from_us..=to_us).contains(&it.at_us))
    }

    /// Returns the time two lifetimes after `used_us`.
    pub(super) fn after_use(&self, used_us: u64) -> u64 {
        self.after(used_us, 4)
    }

    /// Returns the time from which the member of `call` can know that the token is idle. `report` is the token's login or last
    /// refresh, and `ended_us` is when the cluster ended the token.
    pub(super) fn known_us(
        &self,
        call: &ClientCall<'_>,
        report: &AgreedLogEntry<'_>,
        ended_us: Option<u64>,
    ) -> u64 {
        let deadlines = &self.evidence.deadlines;
        // Any member that has kept its count must expire the token.
        let expiries_us = self.members.iter().filter_map(|&member| {
            let applied_us = self.applied_us(member, report);
            let due_us = deadlines
                .response(member)
                .due_after(self.after(applied_us, 3), deadlines.token_grace_us);
            (!self.has_started(member, applied_us, due_us)).then_some(due_us)
        });
        let expired_us = expiries_us.chain(ended_us).min().unwrap_or(u64::MAX);
        let counted_us = self.after(self.counts_from_us(call, report), 3);
        self.after(expired_us, 1)
            .min(deadlines.delivery_to(call).due(counted_us))
    }

    /// Returns the latest time from which the member of `call` may count the age of `report`.
    fn counts_from_us(&self, call: &ClientCall<'_>, report: &AgreedLogEntry<'_>) -> u64 {
        let own_us = self.applied_us(call.member, report);
        if !self.has_started(call.member, own_us, call.ended_us) {
            return own_us;
        }
        // A restarted member takes the count from a peer, which may have lagged or restarted too.
        let slowest_us = self
            .members
            .iter()
            .map(|it| self.applied_us(*it, report))
            .max();
        let period = report.first_applied.at_us..=call.ended_us;
        let restarts = self.starts.iter().filter(|it| period.contains(&it.at_us));
        restarts.fold(slowest_us.unwrap_or(own_us), |from_us, start| {
            let overlapping = self
                .starts
                .iter()
                .filter(|it| it.at_us <= start.contact_us && start.at_us <= it.contact_us);
            match overlapping.count() == 1 && self.members.len() > 2 {
                true => from_us.saturating_add(start.contact_us.saturating_sub(start.at_us)),
                false => from_us.max(start.contact_us),
            }
        })
    }

    fn applied_us(&self, member: u64, entry: &AgreedLogEntry<'_>) -> u64 {
        let applied = (self.evidence.applied_indices).first_reaching(
            member,
            entry.applied.index,
            entry.first_applied.event,
        );
        applied.map_or(u64::MAX, |it| it.at_us)
    }

    fn after(&self, from_us: u64, half_lifetimes: u64) -> u64 {
        from_us.saturating_add(self.half_lifetime_us.saturating_mul(half_lifetimes))
    }
}
