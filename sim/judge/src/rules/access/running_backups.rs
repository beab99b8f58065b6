//! Checks backups that take a while (P16). `docs/auth.md` says that a running backup "ends when the member applies the
//! change". The expiry of a login's token does not end it.

use super::stream_access::StreamAccess;
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::facts::gatehouse::{ClientCall, GatehouseFacts, describe};
use crate::model::Refusal;
use crate::property::Property;
use crate::record::{Op, Outcome};
use crate::report::coverage::Rule;
use crate::report::findings::CheckFindings;
use crate::rules::replay_rule::ReplayRule;
use crate::rules::tokens::{key_rotation, provider_expiry};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// Follows the permission of each running backup while the raft log is replayed.
pub(crate) struct RunningBackupChecker(Vec<RunningBackup>);

/// A Snapshot call whose backup has started.
struct RunningBackup {
    call: u64,
    /// Log index of the state in the backup.
    start_index: u64,
    /// Log index at which the member ended the backup with an error.
    denial_index: Option<u64>,
    access: StreamAccess,
}

impl RunningBackupChecker {
    pub(crate) fn of(evidence: &GatehouseFacts<'_>) -> RunningBackupChecker {
        let mut decisions: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
        for &(call, index) in &evidence.timeline.served {
            if let Some(Op::Snapshot {}) = evidence.run.calls.get(&call).map(|call| call.op) {
                decisions.entry(call).or_default().push(index);
            }
        }
        // While auth is enabled, a member checks the caller twice before a backup starts: in a linearizable read, and
        // in the state that it sends. A third decision ends the backup.
        let backups = decisions.into_iter().filter_map(|(call, indices)| {
            let first = evidence.log.entry(*indices.first()?)?;
            first.applied.auth_enabled.then_some(RunningBackup {
                call,
                start_index: *indices.get(1).or(indices.first())?,
                denial_index: indices.get(2).copied(),
                access: StreamAccess::default(),
            })
        });
        RunningBackupChecker(backups.collect())
    }
}

impl ReplayRule for RunningBackupChecker {
    /// Notes which backups may continue in one state of the reference model. `indices` is the range of log indices
    /// that have this state.
    fn visit_state(
        &mut self,
        pass: &RaftLogReplayState<'_>,
        indices: RangeInclusive<u64>,
        _: &mut CheckFindings,
    ) {
        for backup in &mut self.0 {
            let call = pass.evidence.run.call(backup.call);
            let last_index = (backup.denial_index)
                .unwrap_or_else(|| pass.evidence.applied_indices.max_during(call));
            let is_final = backup.must_have_ended(pass.evidence, call);
            let lifetime = backup.start_index..=last_index;
            (backup.access).visit_state(pass, &indices, call, lifetime, is_final);
        }
    }

    /// Reports the backups that ended too early or too late. Call this method after the raft log has been replayed.
    fn finish(&mut self, pass: &RaftLogReplayState<'_>, findings: &mut CheckFindings) {
        for backup in self
            .0
            .iter()
            .filter(|backup| backup.access.caller.is_some())
        {
            let call = pass.evidence.run.call(backup.call);
            let is_replayed = pass.evidence.applied_indices.max_during(call) < pass.stop_index;
            if backup.access.denied_since.is_some() {
                findings
                    .coverage
                    .count(Rule::Backup, is_replayed && call.known_outcome().is_some());
            }
            if let Some((end, outcome)) = call.known_outcome().filter(|_| is_replayed)
                && let Some(problem) = backup.problem(pass.evidence, call, outcome, end.at_us)
            {
                let (subjects, reason) = backup.access.explain(pass, call);
                let sentence = format!("{} {problem}{reason}", describe::call(call));
                let subjects = subjects.with_related(call.token.filter(|_| call.is_refused()));
                findings.violation(end.event, Property::P16, &sentence, subjects);
            }
        }
    }
}

/// The next chunk must end a backup. The simulator records a longer delay of one chunk as a fault.
const CHUNK_DELAY_US_MAX: u64 = 1_000_000;

impl RunningBackup {
    /// Whether the member has applied a revocation without ending the backup. A later grant does not undo that. A member
    /// that installs a snapshot does not apply the entries in it.
    fn must_have_ended(&self, evidence: &GatehouseFacts<'_>, call: &ClientCall<'_>) -> bool {
        let applied = &evidence.applied_indices;
        let is_applied = |index| {
            let reached = applied.first_reaching(call.member, index, call.sent);
            reached.is_some_and(|at| applied.of_member(call.member, at.event + 1) == index)
        };
        evidence.history.header.checks_backups_per_entry
            && self.denial_index.is_none()
            && self.access.denied_since.is_some_and(is_applied)
    }

    /// Describes what is wrong with the `outcome` that `call` got at `end_us`, if anything.
    fn problem(
        &self,
        evidence: &GatehouseFacts<'_>,
        call: &ClientCall<'_>,
        outcome: &Outcome,
        end_us: u64,
    ) -> Option<String> {
        match (outcome, self.access.denied_since) {
            (Outcome::Refused { message, .. }, None) => {
                let (index, error) = self.denial_index.zip(Refusal::from_message(message))?;
                let lost_token = error == Refusal::InvalidToken
                    && (key_rotation::may_be_untrusted(evidence, call)
                        || provider_expiry::may_have_ended(evidence, call));
                (!lost_token).then(|| format!(
                    "was ended with \"{message}\" at index {index}, although its user still had the permission"
                ))
            }
            (Outcome::Ok(_), Some(index)) => {
                let applied = &evidence.applied_indices;
                let from_us = applied.first_reaching(call.member, index, call.sent)?.at_us;
                let commit = &evidence.deadlines.commit;
                let (wait_us, local) = match evidence.history.header.limits {
                    Some(_) => (CHUNK_DELAY_US_MAX, evidence.deadlines.delivery_to(call)),
                    None => (0, commit),
                };
                let is_late =
                    commit.due_after(from_us, wait_us) < end_us && local.is_calm(from_us, end_us);
                is_late.then(|| {
                    let ms = (end_us - from_us) / 1_000;
                    format!("completed {ms} ms after it had lost its access at index {index}")
                })
            }
            (Outcome::Ok(_), None) => (self.denial_index)
                .map(|index| format!("completed, although its member ended it at index {index}")),
            _ => None,
        }
    }
}
