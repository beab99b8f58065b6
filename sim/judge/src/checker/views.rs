//! Checks calls that were served from a member's view, without a log entry.
//!
//! Each call is checked when the replay reaches the view's index, so one replay is enough. Results that need the
//! complete replay are collected for later checks.

use super::blame::{self, Verdicted, answers, disclosure};
use super::evidence::{Call, Evidence, describe};
use super::findings::{Accusation, Findings};
use super::pass::{Pass, Use};
use crate::model::Refusal;
use crate::record::Outcome;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// A serializable read that was allowed although its permission or token had been revoked before it was sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stale {
    pub(super) call: u64,
    /// Log index of the revocation.
    pub(super) since: u64,
}

/// Checks the calls that were served from a view during the replay, and collects results for later checks.
#[derive(Debug, Default)]
pub(super) struct Views {
    /// `(index, call)` for each call that was served from a view, sorted by index.
    views: Vec<(u64, u64)>,
    /// Linearizable calls that were served from an outdated view, by the lowest index that they should have seen.
    late: BTreeMap<u64, Vec<u64>>,
    /// Serializable reads from a view below the index that had been acknowledged before they were sent, by that
    /// acknowledged index.
    old: BTreeMap<u64, Vec<u64>>,
    /// Serializable reads that do not match the index which their member reported. Each has the violation to report if
    /// no other index explains it.
    pub(super) suspects: BTreeMap<u64, Accusation>,
    /// Serializable reads that were allowed although their permission or token had been revoked before they were sent.
    pub(super) stale: Vec<Stale>,
    /// Calls that were accepted because of their token.
    pub(super) uses: Vec<Use>,
}

impl Views {
    /// Collects the calls that were served from a view, and checks that no member went back to an older view.
    pub(super) fn of(evidence: &Evidence<'_>, findings: &mut Findings) -> Views {
        let mut views = Views::default();
        let bounds = &evidence.bounds;
        for call in evidence.run.calls.values() {
            if let Some(index) = evidence.view(call) {
                views.views.push((index, call.number));
                let low = bounds.window(call.number).low;
                if call.is_serializable() && call.is_ok() && index < low {
                    views.old.entry(low).or_default().push(call.number);
                }
            }
        }
        views.views.sort_unstable();
        for call in bounds.late_reads.keys() {
            let low = bounds.window(*call).low;
            views.late.entry(low).or_default().push(*call);
        }
        views.suspect_backward(evidence, findings);
        views
    }

    /// Checks that no member serves an older state than it has served before, even after a restart, and that a new
    /// member serves nothing before it has caught up.
    fn suspect_backward(&mut self, evidence: &Evidence<'_>, findings: &mut Findings) {
        for call in evidence
            .run
            .calls
            .values()
            .filter(|call| call.is_serializable())
        {
            let (Some(served), Some((end, _))) = (call.served, call.answer()) else {
                continue;
            };
            let (number, floor) = (&call.number, evidence.bounds.window(call.number).floor);
            if served.index >= floor {
                continue;
            }
            let sentence = format!(
                "{} was answered from index {}, although n{} had answered from index {floor} before, or joined a cluster \
                 that had reached it",
                describe::call(call),
                served.index,
                served.member
            );
            let accusation = Accusation {
                event: end.event,
                property: "P4",
                sentence,
                calls: vec![*number],
            };
            if self.views.binary_search(&(served.index, *number)).is_ok() {
                self.suspects.insert(*number, accusation);
            } else {
                findings.accuse(accusation);
            }
        }
    }

    /// Checks the calls that were served from, or should have seen, the state at `indices`.
    pub(super) fn look(
        &mut self,
        pass: &Pass<'_>,
        indices: RangeInclusive<u64>,
        findings: &mut Findings,
    ) {
        let run = pass.evidence.run;
        let first = self
            .views
            .partition_point(|(index, _)| index < indices.start());
        let last = self
            .views
            .partition_point(|(index, _)| index <= indices.end());
        for at in first..last {
            let (index, call) = self.views[at];
            self.judge(pass, index, run.call(call), findings);
        }
        for call in self
            .late
            .range(indices.clone())
            .flat_map(|(_, calls)| calls)
        {
            let call = run.call(*call);
            let here = pass.model.decide(call.caller(), call.op);
            if let Some(accusation) = blame::late(pass, call, Some(here)) {
                findings.accuse(accusation);
            }
        }
        for call in self.old.range(indices).flat_map(|(_, calls)| calls) {
            self.stale.extend(stale(pass, run.call(*call)));
        }
    }

    /// Reports the outdated reads that the replay did not reach.
    pub(super) fn give_up(&self, pass: &Pass<'_>, findings: &mut Findings) {
        for call in self.late.range(pass.next..).flat_map(|(_, calls)| calls) {
            let call = pass.evidence.run.call(*call);
            if let Some(accusation) = blame::late(pass, call, None) {
                findings.accuse(accusation);
            }
        }
    }

    /// Checks the response of a call that was served from the view at `index`.
    fn judge(&mut self, pass: &Pass<'_>, index: u64, call: &Call<'_>, findings: &mut Findings) {
        let expected = pass.model.read(call.caller(), call.op);
        let Some((end, outcome)) = call.answer() else {
            return;
        };
        let reported = match outcome {
            Outcome::Ok(_) => Ok(()),
            Outcome::Refused { message, .. } => match Refusal::from_message(message) {
                Some(refusal) if refusal.is_about_leadership() => Ok(()),
                Some(refusal) => Err(refusal),
                None => return,
            },
            Outcome::Unknown { .. } => return,
        };
        let decision = Verdicted {
            index,
            from_view: true,
            expected: expected.as_ref().map(|_| ()).map_err(|refusal| *refusal),
            reported,
        };
        let accusation = if decision.expected == reported {
            if reported.is_ok() && pass.needs_token(call) {
                let call = call.number;
                self.uses.push(Use { call, index });
            }
            answers::compare(pass, call, index, &expected)
        } else {
            Some(blame::decision(pass, call, end, decision))
        };
        let Some(accusation) = accusation else { return };
        if call.is_serializable() {
            let accusation = disclosure::add(pass, call, accusation);
            self.suspects.entry(call.number).or_insert(accusation);
        } else {
            findings.accuse(accusation);
        }
    }
}

/// Returns the revocation that an allowed serializable read missed, if the current model state would deny the read.
fn stale(pass: &Pass<'_>, call: &Call<'_>) -> Option<Stale> {
    let low = pass.evidence.bounds.window(call.number).low;
    let since = match pass.model.decide(call.caller(), call.op) {
        Err(Refusal::InvalidToken) => {
            let token = call.token.and_then(|login| pass.model.token(login))?;
            token.end?.index
        }
        Err(Refusal::PermissionDenied | Refusal::UserEmpty) => pass.turn(call, low)?.index,
        _ => return None,
    };
    let call = call.number;
    (pass.evidence.run.call(call).served?.index < since).then_some(Stale { call, since })
}
