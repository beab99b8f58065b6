//! Checks election observers. An observer receives the current leader and then every later leader and value, once and
//! in order (P19). It receives nothing that was written after it lost the permission to read the election's keys, and
//! its stream then ends in time (P13).

use crate::facts::gatehouse::describe::ViolationKind;
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::facts::gatehouse::{ClientCall, GatehouseFacts};
use crate::model::Refusal;
use crate::model::WatcherIdentity;
use crate::property::Property;
use crate::record::{Op, Outcome, ReturnedKeyValue, words};
use crate::report::coverage::Rule;
use crate::report::findings::CheckFindings;
use crate::rules::replay_rule::ReplayRule;
use crate::rules::stream_violation::StreamViolation;
use crate::rules::watches::old_compactions;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// Checks the responses to the Observe RPC of etcd's Election service. The check runs while the raft log is replayed.
pub(crate) struct ElectionObserveRpcChecker {
    /// Call numbers of the Observe calls to etcd's Election service. The map's key is the log index at which the member
    /// accepted the call.
    by_start_index: BTreeMap<u64, Vec<u64>>,
    open: Vec<OpenElectionObserveCall>,
}

struct OpenElectionObserveCall {
    call: u64,
    watcher: WatcherIdentity,
    /// Revision at which the call read the candidates. Its watch starts at the next one.
    read_revision: i64,
    /// The responses that this Observe call should receive, in order. Each response is the key-value pair of the
    /// election's leader. There is one element for each change of the leader or its value since the call began.
    leaders: Vec<ReturnedKeyValue>,
    /// The log index at which each of them began to lead.
    indices: Vec<u64>,
    /// Number of elements at the start of `leaders` that the Observe call is allowed to receive. The remaining elements
    /// were written after the caller lost read permission.
    permitted_len: usize,
    /// The log index at which the caller lost that permission, and the model's error. A later grant does not revive the stream.
    revoked_at: Option<(u64, Refusal)>,
}

impl ElectionObserveRpcChecker {
    pub(crate) fn of(evidence: &GatehouseFacts<'_>) -> ElectionObserveRpcChecker {
        let mut opening: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
        for call in evidence.run.calls.values().filter(|call| call.is_ok()) {
            if let (Op::Observe { .. }, Some(served)) = (call.op, call.served) {
                opening.entry(served.index).or_default().push(call.number);
            }
        }
        ElectionObserveRpcChecker {
            by_start_index: opening,
            open: Vec::new(),
        }
    }
}

impl ReplayRule for ElectionObserveRpcChecker {
    /// Records which election leader each open Observe call should receive in one state of the reference model.
    /// `indices` is the range of log indices that have this state, and `pass.model` must hold this state.
    fn visit_state(
        &mut self,
        pass: &RaftLogReplayState<'_>,
        indices: RangeInclusive<u64>,
        _: &mut CheckFindings,
    ) {
        let index = *indices.start();
        for number in self
            .by_start_index
            .range(indices)
            .flat_map(|(_, calls)| calls)
        {
            self.open.push(OpenElectionObserveCall {
                call: *number,
                watcher: pass.model.watcher(pass.evidence.run.call(*number).caller()),
                read_revision: pass.model.kv_revision(),
                leaders: Vec::new(),
                indices: Vec::new(),
                permitted_len: 0,
                revoked_at: None,
            });
        }
        for observer in &mut self.open {
            let call = pass.evidence.run.call(observer.call);
            let Op::Observe { name, .. } = call.op else {
                continue;
            };
            if index > pass.evidence.bounds.of_call(call.number).high {
                continue;
            }
            let leader = pass.model.keys().holder(name);
            if leader != observer.leaders.last() {
                observer.leaders.extend(leader.cloned());
                observer.indices.extend(leader.map(|_| index));
            }
            // Until its watch is open, the call is like a read followed by a watch from that revision.
            observer
                .revoked_at
                .take_if(|_| index <= call.last_served_index);
            if let Err(refusal) = pass.model.check_watch(&observer.watcher, call.op) {
                observer.revoked_at.get_or_insert((index, refusal));
            }
            if observer.revoked_at.is_none() {
                observer.permitted_len = observer.leaders.len();
            }
        }
    }

    /// Compares the election leaders that each Observe call received with the leaders that it should have received.
    /// Call this method after the raft log has been replayed.
    fn finish(&mut self, pass: &RaftLogReplayState<'_>, findings: &mut CheckFindings) {
        for observer in &self.open {
            let call = pass.evidence.run.call(observer.call);
            let Some((_, Outcome::Ok(reply))) = call.known_outcome() else {
                continue;
            };
            if pass.stop_index <= pass.evidence.bounds.of_call(call.number).high {
                continue; // The replay stopped early and has reported why.
            }
            let is_complete = !observer.may_miss_resignation(pass, call);
            findings.coverage.count(Rule::Observer, is_complete);
            let missed = || observer.find_missed(pass.evidence, call, reply.kvs.len());
            let wrong = match is_complete {
                true => observer.find_violation(&reply.kvs).or_else(missed),
                false => observer.find_violation_despite_resignation(pass, &reply.kvs),
            };
            if let Some(violation) = wrong.or_else(|| observer.find_late_end(pass.evidence, call)) {
                violation.report(pass, call, findings);
            }
        }
    }
}

impl OpenElectionObserveCall {
    /// Whether an old compaction removed the deletion of a candidate between the call's read and the start of its watch.
    fn may_miss_resignation(&self, pass: &RaftLogReplayState<'_>, call: &ClientCall<'_>) -> bool {
        let Op::Observe { name, .. } = call.op else {
            return false;
        };
        let first = self.read_revision.saturating_add(1);
        let changes = || {
            pass.model
                .keys()
                .changes(&format!("{name}/"), &format!("{name}0"), first)
        };
        old_compactions::is_applied_by(pass.evidence, first, call.last_served_index)
            && changes()
                .iter()
                .any(|it| it.revision == first && it.value.is_none())
    }

    /// Checks a call that may take a resigned candidate for a leader. It may still receive nothing that was written after
    /// it lost its permission.
    fn find_violation_despite_resignation(
        &self,
        pass: &RaftLogReplayState<'_>,
        received: &[ReturnedKeyValue],
    ) -> Option<StreamViolation> {
        let last = pass
            .evidence
            .log
            .entry(self.revoked_at?.0)?
            .applied
            .kv_revision;
        self.unpermitted(received.iter().find(|it| it.mod_revision > last)?)
    }

    fn find_missed(
        &self,
        evidence: &GatehouseFacts<'_>,
        call: &ClientCall<'_>,
        received: usize,
    ) -> Option<StreamViolation> {
        let next = words::pair(self.leaders[..self.permitted_len].get(received)?);
        let due_us = evidence.delivery_due(call, evidence.known_us(call, self.indices[received]));
        let sentence = format!("never received {next}");
        (due_us < call.ended_us)
            .then(|| StreamViolation::new(Property::P19, ViolationKind::MissedEvent, sentence))
    }

    fn find_late_end(
        &self,
        evidence: &GatehouseFacts<'_>,
        call: &ClientCall<'_>,
    ) -> Option<StreamViolation> {
        let loss @ (index, _) = self.revoked_at.filter(|_| call.has_left_watch())?;
        let known_us = evidence.known_us(call, index);
        (evidence.delivery_due(call, known_us) <= call.ended_us).then(|| {
            let sentence = format!(
                "stayed open (n{} had applied index {index} by {})",
                call.member,
                words::seconds(known_us)
            );
            StreamViolation::after_loss(ViolationKind::StayedOpen, sentence, loss)
        })
    }

    fn find_violation(&self, received: &[ReturnedKeyValue]) -> Option<StreamViolation> {
        let wrong = received
            .iter()
            .enumerate()
            .find(|(at, received)| self.leaders.get(*at) != Some(received));
        if let Some((at, received)) = wrong {
            let expected = self
                .leaders
                .get(at)
                .map_or_else(|| "no further leader".to_owned(), words::pair);
            let sentence = format!("received {}, expected {expected}", words::pair(received));
            let violation =
                StreamViolation::new(Property::P19, ViolationKind::WrongEvent, sentence);
            return Some(violation.with_event(received.mod_revision, words::pair(received)));
        }
        self.unpermitted(received.get(self.permitted_len)?)
    }

    fn unpermitted(&self, leader: &ReturnedKeyValue) -> Option<StreamViolation> {
        let sentence = format!("received {}", words::pair(leader));
        let violation =
            StreamViolation::after_loss(ViolationKind::LeakedEvent, sentence, self.revoked_at?);
        Some(violation.with_event(leader.mod_revision, words::pair(leader)))
    }
}
