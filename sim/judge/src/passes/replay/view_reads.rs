//! Checks calls that have no log entry because a member answered them from a read view (a snapshot of its state at one
//! applied index).
//!
//! Each call is checked when the replay reaches that index, so one replay is enough. Results that need the complete
//! replay are collected for later checks.

use crate::facts::gatehouse::pass::{RaftLogReplayState, TokenUse};
use crate::facts::gatehouse::{ClientCall, GatehouseFacts, describe};
use crate::model::Refusal;
use crate::passes::attribution::{self, ExpectedAndActualDecision, disclosure, responses};
use crate::property::Property;
use crate::record::Outcome;
use crate::report::coverage::Rule;
use crate::report::findings::{CheckFindings, PropertyViolation};
use crate::rules::access::staleness::ReadAfterRevocation;
use crate::rules::keys::range_streams::EndedRangeStream;
use crate::rules::replay_rule::ReplayRule;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// Checks the calls that have no log entry, because a member answered them directly from its own state. Most of these
/// calls are reads.
///
/// The check runs while the raft log is replayed. It also collects results that later checks need.
#[derive(Debug, Default)]
pub(crate) struct ReadResponseChecker {
    /// The calls that a member answered from its own state, without writing a log entry. Each element holds the log
    /// index of that state and the call number. The list is sorted by log index.
    served: Vec<(u64, u64)>,
    /// Call numbers of the linearizable calls that were answered from a stale state. The map's key is the lowest log
    /// index whose state the call was allowed to see.
    outdated: BTreeMap<u64, Vec<u64>>,
    /// Call numbers of the serializable reads that a lagging member served from a stale state. The map's key is the
    /// highest log index that had been acknowledged to any client when the read was sent. The read did not see the
    /// entry at that index.
    lagging: BTreeMap<u64, Vec<u64>>,
    /// Serializable reads whose response looks wrong, by call number. The response does not match the state at the log
    /// index that the member reported for the read.
    ///
    /// A later check tries the other log indices from which the member was allowed to serve the read. The map's value
    /// is the violation to report if none of them matches.
    pub(crate) mismatches: BTreeMap<u64, PropertyViolation>,
    /// Serializable reads that succeeded although the caller's access had already been revoked when the read was sent.
    /// The revocation either removed a permission or invalidated the caller's token.
    pub(crate) stale: Vec<ReadAfterRevocation>,
    /// The calls whose token was accepted, among the calls that this checker has examined so far. A call is
    /// listed only if it needed its token.
    pub(crate) uses: Vec<TokenUse>,
    /// RangeStream calls whose error no state has justified yet, with the violation to report if none does.
    unjustified_streams: BTreeMap<u64, (EndedRangeStream, PropertyViolation)>,
    /// RangeStream calls that a later state than the one that answered them has correctly ended.
    pub(crate) ended_streams: BTreeSet<u64>,
}

impl ReadResponseChecker {
    /// Creates the checker, and collects the calls that members answered without writing a log entry. The function also
    /// checks that no member served an older state than it had served before.
    pub(crate) fn of(
        evidence: &GatehouseFacts<'_>,
        findings: &mut CheckFindings,
    ) -> ReadResponseChecker {
        let mut checker = ReadResponseChecker::default();
        let bounds = &evidence.bounds;
        for call in evidence.run.calls.values() {
            if let Some(index) = evidence.view_index(call) {
                checker.served.push((index, call.number));
                let low = bounds.of_call(call.number).low;
                if call.is_serializable() && call.is_ok() && index < low {
                    checker.lagging.entry(low).or_default().push(call.number);
                }
            }
        }
        checker.served.sort_unstable();
        for call in bounds.outdated_reads.keys() {
            let low = bounds.of_call(*call).low;
            checker.outdated.entry(low).or_default().push(*call);
        }
        checker.check_monotonic_reads(evidence, findings);
        checker
    }

    /// Checks that reads on one member never go back in time. A member must not serve an older state than it has served
    /// before, even after a restart, nor one that it has left long ago. A new member must not serve any read before it
    /// has caught up.
    fn check_monotonic_reads(
        &mut self,
        evidence: &GatehouseFacts<'_>,
        findings: &mut CheckFindings,
    ) {
        for call in evidence
            .run
            .calls
            .values()
            .filter(|call| call.is_serializable())
        {
            let (Some(served), Some((end, _))) = (call.served, call.known_outcome()) else {
                continue;
            };
            let (number, floor) = (&call.number, evidence.bounds.of_call(call.number).floor);
            let (member, index) = (served.member, served.index);
            let left = evidence
                .applied_indices
                .first_published_beyond(member, index);
            // A restart can take the member back.
            let delivery = match evidence.history.header.limits {
                Some(_) => evidence.deadlines.delivery(member),
                None => &evidence.deadlines.commit,
            };
            let left = left.filter(|left| {
                delivery.due(left.at_us) < call.sent_us && delivery.is_calm(left.at_us, end.at_us)
            });
            let reason = match left {
                _ if index < floor => format!(
                    "either n{member} had already served index {floor}, or the cluster had reached index {floor} \
                     before this member joined"
                ),
                Some(left) => format!("n{member} had a later state by {}", describe::time(left)),
                None => continue,
            };
            let sentence = format!(
                "{} was served from index {index}, which is too old: {reason}",
                describe::call(call)
            );
            let violation =
                PropertyViolation::new(end.event, Property::P4, sentence, vec![*number]);
            if index < floor && self.served.binary_search(&(index, *number)).is_ok() {
                self.mismatches.insert(*number, violation);
            } else {
                findings.record(violation);
            }
        }
    }

    /// Checks the response of a call that was answered from the state at log index `index`, without a log entry.
    fn check_response(
        &mut self,
        pass: &RaftLogReplayState<'_>,
        index: u64,
        call: &ClientCall<'_>,
        findings: &mut CheckFindings,
    ) {
        let expected = pass.model.read(call.caller(), call.op);
        let Some((end, outcome)) = call.known_outcome() else {
            return;
        };
        let reported = match outcome {
            Outcome::Ok(_) => Ok(()),
            Outcome::Refused { message, .. } => match Refusal::from_message(message) {
                Some(refusal) if refusal.is_about_leadership() => Ok(()),
                // The model lacks a learner's progress, so this shows only that the caller has access.
                Some(Refusal::LearnerLags)
                    if expected
                        .as_ref()
                        .err()
                        .is_none_or(|it| it.is_about_members()) =>
                {
                    return;
                }
                Some(refusal) => Err(refusal),
                None => return,
            },
            Outcome::Unknown { .. } => return,
        };
        findings.coverage.count(Rule::Read, true);
        let decision = ExpectedAndActualDecision {
            index,
            from_view: true,
            expected: expected.as_ref().map(|_| ()).map_err(|refusal| *refusal),
            reported,
        };
        let violation = if decision.expected == reported {
            if pass.needs_token(call) {
                let (call, is_allowed) = (call.number, reported.is_ok());
                self.uses.push(TokenUse {
                    call,
                    index,
                    is_allowed,
                });
            }
            responses::compare(pass, call, index, &expected)
        } else {
            Some(attribution::wrong_decision(pass, call, end, decision))
        };
        let Some(mut violation) = violation else {
            return;
        };
        if call.is_serializable() {
            violation = disclosure::annotate(pass, call, violation);
        }
        if let (Ok(expected), Err(error)) = (&expected, reported)
            && let Some(stream) = EndedRangeStream::of(pass, call, expected, error)
        {
            self.unjustified_streams
                .insert(call.number, (stream, violation));
        } else {
            self.report(call, violation, findings);
        }
    }

    /// Records `violation`, or keeps it for the second check of serializable reads.
    fn report(
        &mut self,
        call: &ClientCall<'_>,
        violation: PropertyViolation,
        findings: &mut CheckFindings,
    ) {
        if call.is_serializable() {
            self.mismatches.entry(call.number).or_insert(violation);
        } else {
            findings.record(violation);
        }
    }
}

impl ReplayRule for ReadResponseChecker {
    /// Checks reads against one state of the reference model. `indices` is the range of log indices that have this
    /// state.
    ///
    /// Two groups of reads are checked:
    /// - reads that were answered from this state;
    /// - reads that should have seen this state, but were answered from an older one.
    fn visit_state(
        &mut self,
        pass: &RaftLogReplayState<'_>,
        indices: RangeInclusive<u64>,
        findings: &mut CheckFindings,
    ) {
        let run = pass.evidence.run;
        let justified = self
            .unjustified_streams
            .extract_if(.., |call, (stream, _)| {
                *indices.start() <= stream.last_index && stream.is_justified(pass, run.call(*call))
            });
        self.ended_streams.extend(justified.map(|(call, _)| call));
        let first = self
            .served
            .partition_point(|(index, _)| index < indices.start());
        let last = self
            .served
            .partition_point(|(index, _)| index <= indices.end());
        for at in first..last {
            let (index, call) = self.served[at];
            self.check_response(pass, index, run.call(call), findings);
        }
        for call in self
            .outdated
            .range(indices.clone())
            .flat_map(|(_, calls)| calls)
        {
            let call = run.call(*call);
            let here = pass.model.decide(call.caller(), call.op);
            if let Some(violation) = attribution::outdated_read(pass, call, Some(here)) {
                findings.record(violation);
            }
        }
        for call in self.lagging.range(indices).flat_map(|(_, calls)| calls) {
            self.stale.extend(missed_revocation(pass, run.call(*call)));
        }
    }

    /// Reports a violation for each stale linearizable read that has not been reported yet. A read is still unreported
    /// if the replay of the raft log stopped before the log index that the read should have seen. Also reports
    /// the RangeStream calls that ended without a reason.
    fn finish(&mut self, pass: &RaftLogReplayState<'_>, findings: &mut CheckFindings) {
        for (number, (stream, violation)) in std::mem::take(&mut self.unjustified_streams) {
            let call = pass.evidence.run.call(number);
            if stream.last_index < pass.stop_index {
                self.report(call, violation, findings);
            } else {
                let sentence = format!(
                    "the error of {} cannot be checked: the log replay stopped before index {}",
                    describe::call(call),
                    pass.stop_index
                );
                findings.undecided(violation.event, sentence, vec![number]);
            }
        }
        for call in self
            .outdated
            .range(pass.stop_index..)
            .flat_map(|(_, calls)| calls)
        {
            let call = pass.evidence.run.call(*call);
            if let Some(violation) = attribution::outdated_read(pass, call, None) {
                findings.record(violation);
            }
        }
    }
}

/// Finds out whether a serializable read succeeded only because its member was lagging. This is the case if the member
/// had not yet applied a change that revoked the caller's access.
///
/// Returns the read together with the log index of that revocation. Returns `None` if the reference model's current
/// state allows the read too.
fn missed_revocation(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
) -> Option<ReadAfterRevocation> {
    let low = pass.evidence.bounds.of_call(call.number).low;
    let since = match pass.model.decide(call.caller(), call.op) {
        Err(Refusal::InvalidToken) => {
            let token = call.token.and_then(|login| pass.model.token(login))?;
            token.invalidation?.index
        }
        Err(Refusal::PermissionDenied | Refusal::UserEmpty) => {
            pass.last_permission_change(call, low)?.index
        }
        _ => return None,
    };
    let call = call.number;
    (pass.evidence.run.call(call).served?.index < since).then_some(ReadAfterRevocation {
        call,
        revoked_at: since,
    })
}
