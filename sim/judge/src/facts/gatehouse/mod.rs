//! Indexes a history in which members of Gatehouse have recorded their log entries.
//!
//! [`run`] has the table of calls, [`log`] merges the members' records into one raft log, [`bounds`] checks each
//! call's log position against real-time order, and [`applied_indices`] tracks each member's applied index. This module
//! reports contradictions between them.

mod applied_indices;
mod bounds;
mod credential_end;
pub(crate) mod deadlines;
pub(crate) mod describe;
mod jwt_keys;
pub(crate) mod leases;
mod lock_steps;
mod log;
pub(crate) mod pass;
pub(crate) mod reason;
mod run;

use crate::record::operations::is_read;
pub(crate) use applied_indices::AppliedIndices;
pub(crate) use bounds::{CallLogIndexBounds, LogIndexBoundsByCall, log_position};
use deadlines::Deadlines;
use jwt_keys::JwtKeyTimeline;
pub(crate) use log::{AgreedLog, AgreedLogEntry, INTERNAL_KINDS};
pub(crate) use run::{ClientCall, ClientCallTable};

pub(crate) use crate::facts::timeline::HistoryEventNumberAndTime;
use crate::facts::timeline::Timeline;
use crate::record::{History, Op, SimpleTokenSettings};
use crate::report::findings::CheckFindings;
use crate::subjects::Delivery;
use std::collections::BTreeMap;

/// The lookup structures that all rules for Gatehouse's log share.
#[derive(Debug)]
pub(crate) struct GatehouseFacts<'h> {
    pub(crate) history: &'h History,
    pub(crate) timeline: &'h Timeline<'h>,
    pub(crate) run: &'h ClientCallTable<'h>,
    pub(crate) log: AgreedLog<'h>,
    pub(crate) bounds: LogIndexBoundsByCall,
    pub(crate) applied_indices: AppliedIndices,
    pub(crate) deadlines: &'h Deadlines,
    /// The election of each term's leader, by term.
    pub(crate) elections: BTreeMap<u64, (u64, HistoryEventNumberAndTime)>,
    pub(crate) jwt_keys: JwtKeyTimeline,
}

impl<'h> GatehouseFacts<'h> {
    /// Builds the lookup structures for a history. Any inconsistency that is found in the history on the way is
    /// reported to `findings`.
    pub(crate) fn gather(
        timeline: &'h Timeline<'h>,
        deadlines: &'h Deadlines,
        run: &'h ClientCallTable<'h>,
        findings: &mut CheckFindings,
    ) -> GatehouseFacts<'h> {
        let history = timeline.history;
        let log = AgreedLog::merge(history, run, findings);
        let bounds = LogIndexBoundsByCall::sweep(history, run, &log, findings);
        let elections = (timeline.elections.iter()).map(|it| (it.term, (it.member, it.at)));
        GatehouseFacts {
            history,
            timeline,
            run,
            log,
            bounds,
            applied_indices: AppliedIndices::of(history),
            deadlines,
            elections: elections.collect(),
            jwt_keys: JwtKeyTimeline::of(history),
        }
    }

    /// Returns the time by which the client of the running `call` must have heard of something that its member knew at
    /// `known_us`. That is `u64::MAX` if a fault may have broken the connection.
    pub(crate) fn delivery_due(&self, call: &ClientCall<'_>, known_us: u64) -> u64 {
        let delivery = self.deadlines.delivery_to(call);
        let due_us = delivery.due(known_us.max(self.quorum_wait_end_us(call)));
        // A stream that its client has left had a connection, unless its member lost power unnoticed.
        let has_survived = || {
            let mut starts = self.timeline.starts.iter();
            call.has_left_watch()
                && !starts.any(|(at, member)| {
                    *member == call.member && (call.sent..call.ended).contains(&at.event)
                })
        };
        match delivery.is_calm(call.sent_us, due_us) || has_survived() {
            true => due_us,
            false => u64::MAX,
        }
    }

    /// Returns the time by which the stream `call` must have stopped waiting for a quorum, or 0 if it has no cause to wait.
    /// With a bound on staleness, "the call waits" before it creates a watch or sends "events from before the watch"
    /// (`docs/auth.md`), and delivers nothing meanwhile.
    fn quorum_wait_end_us(&self, call: &ClientCall<'_>) -> u64 {
        let limits = self.history.header.limits;
        let is_pending = call.op.as_watch().is_some_and(|watch| {
            let creates_twin =
                watch.options.twin_behind && call.evaluations <= 2 + u64::from(watch.options.twin);
            let created = call.reply().map_or(0, |it| it.revision);
            creates_twin || (1..=created).contains(&watch.start_revision)
        });
        match is_pending
            && limits.is_some_and(|it| it.max_staleness_ms.or(it.key_staleness_ms).is_some())
        {
            true => self.deadlines.response_to(call).due(call.last_served_us),
            false => 0,
        }
    }

    /// Returns when the member of the stream `call` had both opened it and applied `index`, or `u64::MAX`.
    pub(crate) fn known_us(&self, call: &ClientCall<'_>, index: u64) -> u64 {
        let applied = &self.applied_indices;
        match applied.first_reaching(call.member, index, call.sent) {
            _ if applied.of_member(call.member, call.sent) >= index => call.last_served_us,
            reached => reached.map_or(u64::MAX, |it| it.at_us.max(call.last_served_us)),
        }
    }

    /// Returns the `event` of `revision` as the stream `call` has delivered it.
    pub(crate) fn delivery(&self, call: &ClientCall<'_>, revision: i64, event: String) -> Delivery {
        let mut entries = self.log.entries().map(|entry| entry.applied);
        let index = entries
            .find(|it| it.kv_revision >= revision)
            .map_or(u64::MAX, |it| it.index);
        let at_us = self.known_us(call, index).min(call.ended_us);
        Delivery { at_us, event }
    }

    /// Returns the token TTL and the limits on the number of tokens.
    pub(crate) fn token_rules(&self) -> SimpleTokenSettings {
        self.history.header.tokens
    }

    /// Returns the log index of the state from which a member answered `call`, for a call that has no log entry. The
    /// checker can then compare the response with this state.
    ///
    /// Returns `None` if the call has a log entry. Also returns `None` if the state does not determine the expected
    /// response, as for a login.
    pub(crate) fn view_index(&self, call: &ClientCall<'_>) -> Option<u64> {
        if self.log.deciding_entry(call.number).is_some() || matches!(call.op, Op::Login { .. }) {
            return None;
        }
        let decided_there = call.reveals_state() && (is_read(call.op) || !call.is_ok());
        decided_there.then_some(call.served?.index)
    }

    /// Returns the latest revision that a stream has delivered, or at which a Lock or Campaign call has succeeded, and
    /// the entry that wrote it.
    pub(crate) fn last_write_received(
        &self,
        call: &ClientCall<'_>,
    ) -> Option<(i64, &AgreedLogEntry<'_>)> {
        let reply = call.reply()?;
        let revision = match call.op {
            Op::Lock { .. } | Op::Campaign { .. } => reply.revision,
            Op::Observe { .. } => reply.kvs.iter().map(|kv| kv.mod_revision).max()?,
            _ => reply.watched.as_ref()?.changes.last()?.revision,
        };
        let mut entries = self.log.entries();
        let write = entries.find(|entry| entry.applied.kv_revision >= revision)?;
        Some((revision, write))
    }
}
