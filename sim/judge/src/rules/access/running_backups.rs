//! Checks backups that take a while (P16). `docs/auth.md` says: "A backup that is still running fails as
//! soon as its member applies the revocation, a new password for the user, or the user's deletion. It does not fail
//! when its token expires." This applies to callers who are not administrators.

use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::facts::gatehouse::{ClientCall, GatehouseFacts, describe};
use crate::finding::Subjects;
use crate::model::{Refusal, WatcherIdentity};
use crate::property::Property;
use crate::record::{Op, Outcome};
use crate::report::coverage::Rule;
use crate::report::findings::CheckFindings;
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
    /// The caller, once the replay has reached `start_index`. It stays `None` if the rules do not apply to the caller.
    caller: Option<WatcherIdentity>,
    /// Log index since which the backup may not continue.
    denied_since: Option<u64>,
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
                caller: None,
                denied_since: None,
            })
        });
        RunningBackupChecker(backups.collect())
    }

    /// Notes which backups may continue in one state of the reference model. `indices` is the range of log indices
    /// that have this state.
    pub(crate) fn visit_state(
        &mut self,
        pass: &RaftLogReplayState<'_>,
        indices: RangeInclusive<u64>,
    ) {
        let (run, accounts) = (pass.evidence.run, pass.model.accounts());
        for backup in &mut self.0 {
            let call = run.call(backup.call);
            if indices.contains(&backup.start_index)
                && accounts.is_enabled()
                && !accounts.is_admin(run.user_of(call))
            {
                backup.caller = Some(pass.model.watcher(call.caller()));
            }
            let last_index = backup.denial_index.unwrap_or_else(|| {
                let applied = &pass.evidence.applied_indices;
                applied.max_during(call)
            });
            if let Some(caller) = backup
                .caller
                .as_ref()
                .filter(|_| *indices.start() <= last_index)
            {
                let is_denied = pass.model.check_watch(caller, call.op).is_err()
                    || backup.must_have_ended(pass.evidence, call);
                backup.denied_since =
                    is_denied.then(|| backup.denied_since.unwrap_or(*indices.start()));
            }
        }
    }

    /// Reports the backups that ended too early or too late. Call this method after the raft log has been replayed.
    pub(crate) fn finish(&self, pass: &RaftLogReplayState<'_>, findings: &mut CheckFindings) {
        for backup in self.0.iter().filter(|backup| backup.caller.is_some()) {
            let call = pass.evidence.run.call(backup.call);
            let is_replayed = pass.evidence.applied_indices.max_during(call) < pass.stop_index;
            if backup.denied_since.is_some() {
                findings
                    .coverage
                    .count(Rule::Backup, is_replayed && call.known_outcome().is_some());
            }
            if let Some((end, outcome)) = call.known_outcome().filter(|_| is_replayed)
                && let Some(problem) = backup.problem(pass.evidence, call, outcome, end.at_us)
            {
                let sentence = format!("{} {problem}", describe::call(call));
                let subjects = Subjects::at(&[], backup.denied_since).with_calls([call.number]);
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
            && self.denied_since.is_some_and(is_applied)
    }

    /// Describes what is wrong with the `outcome` that `call` got at `end_us`, if anything.
    fn problem(
        &self,
        evidence: &GatehouseFacts<'_>,
        call: &ClientCall<'_>,
        outcome: &Outcome,
        end_us: u64,
    ) -> Option<String> {
        match (outcome, self.denied_since) {
            (Outcome::Refused { message, .. }, None) => {
                let (index, _) = self.denial_index.zip(Refusal::from_message(message))?;
                Some(format!(
                    "was ended with \"{message}\" at index {index}, although its user still had the permission"
                ))
            }
            (Outcome::Ok(_), Some(index)) => {
                let applied = &evidence.applied_indices;
                let from_us = applied.first_reaching(call.member, index, call.sent)?.at_us;
                let commit = &evidence.deadlines.commit;
                let (wait_us, local) = match evidence.history.header.limits {
                    Some(_) => (CHUNK_DELAY_US_MAX, evidence.deadlines.delivery(call.member)),
                    None => (0, commit),
                };
                let is_late =
                    commit.due_after(from_us, wait_us) < end_us && local.is_calm(from_us, end_us);
                is_late.then(|| {
                    let ms = (end_us - from_us) / 1_000;
                    format!(
                        "completed {ms} ms after its user had lost the permission at index {index}"
                    )
                })
            }
            _ => None,
        }
    }
}
