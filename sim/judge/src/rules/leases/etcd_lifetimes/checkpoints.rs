//! Checks the checkpoints of a lease: the entries in which the leader records its remaining time at regular intervals.
//!
//! A new leader continues from the last checkpoint instead of the whole TTL, and adds an election timeout.

use super::{Lease, SECOND_US};
use crate::facts::clocks::drift_bounds;
use crate::record::calls::Call;
use crate::record::words;
use crate::report::causes::{self, DetailedCause};
use crate::report::findings::CheckFindings;

struct Checkpoint {
    index: usize,
    at_us: u64,
    seconds: i64,
}

impl Lease<'_, '_> {
    fn checkpoints(&self) -> Vec<Checkpoint> {
        let entries = self.log.entries();
        let entries = entries.filter(|(index, _)| self.indices.contains(index));
        let checkpoints = entries.filter_map(|(index, entry)| {
            let mut leases = entry.committed.checkpoints.iter();
            let &(_, seconds) = leases.rfind(|(id, _)| *id == self.id)?;
            Some(Checkpoint {
                index,
                at_us: entry.at_us,
                seconds: if seconds > 0 {
                    seconds
                } else {
                    *self.ttls.end()
                },
            })
        });
        checkpoints.collect()
    }

    fn may_be_renewed(&self, from_us: u64, to_us: u64) -> bool {
        let mut renewals = self.possible_renewals();
        renewals.any(|(start_us, end_us)| start_us <= to_us && from_us <= end_us)
    }

    /// Whether `checkpoint` limits the lease until `until_us`. It does not if a renewal or an election can have followed
    /// the moment at which the leader computed it.
    fn is_limited_by(&self, checkpoint: &Checkpoint, until_us: u64) -> bool {
        let stability = &self.log.stability;
        let computed_us = checkpoint.at_us.saturating_sub(stability.response_us);
        stability
            .network
            .is_stable_between(computed_us, checkpoint.at_us)
            && !self.may_be_renewed(computed_us, until_us)
    }

    /// Returns an objection if `call` reports more than a checkpoint has left. Every leader had applied the index `applied`.
    pub(super) fn check_against_checkpoints(
        &self,
        call: &Call<'_>,
        applied: usize,
        remaining: i64,
    ) -> Option<(DetailedCause, String)> {
        let mut all = self.checkpoints();
        all.retain(|it| it.at_us <= call.ended_us);
        let is_limit =
            |it: &Checkpoint| it.index <= applied && self.is_limited_by(it, call.ended_us);
        let since = &all[all.iter().rposition(is_limit)?..];
        let highest = since.iter().max_by_key(|it| it.seconds)?;
        let election_s = self.log.stability.election_us.div_ceil(SECOND_US);
        (remaining > highest.seconds.saturating_add_unsigned(election_s)).then(|| {
            let (seconds, at) = (highest.seconds, words::seconds(highest.at_us));
            let objection =
                format!("it reported {remaining} s left after a checkpoint of {seconds} s at {at}");
            (causes::LEASE_WRONG_TTL.with("checkpoint-lost"), objection)
        })
    }

    /// Checks that the leaders made checkpoints, and that the lease expired as these require.
    pub(super) fn check_checkpoints(&self, others: u64, findings: &mut CheckFindings) {
        let Some(grant) = self.grant.call.map(|call| &self.indexed.calls[&call]) else {
            return;
        };
        let (all, margin_us) = (self.checkpoints(), self.margin_us(others));
        for (detail, objection) in [
            ("checkpoint-lost", self.late_expiry(&all, margin_us)),
            (
                "checkpoint-missing",
                self.missing_checkpoint(&all, margin_us),
            ),
        ] {
            if let Some(objection) = objection {
                findings.add_call(causes::LEASE_OVERDUE.with(detail), grant, &objection, &[]);
            }
        }
    }

    fn late_expiry(&self, all: &[Checkpoint], margin_us: u64) -> Option<String> {
        let mut highest = 0;
        all.iter().rev().find_map(|checkpoint| {
            highest = checkpoint.seconds.max(highest);
            let length_us = self.true_us(highest).1.saturating_add(margin_us);
            let due_us = self
                .log
                .stability
                .network
                .first_stable_for(checkpoint.at_us, length_us)?;
            (due_us < self.end_us() && self.is_limited_by(checkpoint, due_us)).then(|| {
                let (due, at) = (words::seconds(due_us), words::seconds(checkpoint.at_us));
                let seconds = checkpoint.seconds;
                format!(
                    "the lease still existed at {due}, after a checkpoint of {seconds} s at {at}"
                )
            })
        })
    }

    /// The grant, each checkpoint and each election start an interval, at whose end the next checkpoint is due.
    fn missing_checkpoint(&self, all: &[Checkpoint], margin_us: u64) -> Option<String> {
        let (history, stability) = (self.indexed.history, &self.log.stability);
        let interval_us = history
            .header
            .timing?
            .lease_checkpoint_ms?
            .saturating_mul(1_000);
        // The remaining time, which is rounded up, may not have fallen below the TTL after a shorter interval.
        if interval_us < stability.election_us.saturating_add(SECOND_US) {
            return None;
        }
        let (shortest_us, longest_us) = drift_bounds(interval_us.into(), history.header.tokens);
        let length_us = longest_us.saturating_add(margin_us);
        let elections = self.indexed.timeline.elections.iter().map(|it| it.at.at_us);
        let starts =
            (elections.filter(|at_us| *at_us > self.grant.at_us)).chain([self.grant.at_us]);
        starts
            .chain(all.iter().map(|it| it.at_us))
            .find_map(|since_us| {
                let due_us = stability.network.first_stable_for(since_us, length_us)?;
                let (earlier, later) = all.split_at(all.partition_point(|it| it.at_us <= since_us));
                let left = earlier.last().map_or(*self.ttls.start(), |it| it.seconds);
                // A leader does not repeat a checkpoint that a fault has prevented.
                let first_us = since_us
                    .saturating_add(shortest_us)
                    .saturating_sub(stability.response_us);
                let is_missing = due_us < self.end_us()
                    && self.true_us(left).0 > due_us - since_us
                    && stability.network.is_stable_between(first_us, due_us)
                    && !self.may_be_renewed(since_us, due_us)
                    && later.first().is_none_or(|next| next.at_us > due_us);
                is_missing.then(|| {
                    let (since, due) = (words::seconds(since_us), words::seconds(due_us));
                    format!("the lease had no checkpoint from {since} to {due}")
                })
            })
    }
}
