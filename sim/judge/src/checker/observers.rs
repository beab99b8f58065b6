//! Checks election observers. An observer receives the current leader and then every later leader and value, once and
//! in order (P19). It receives nothing that was written after it lost the permission to read the election's keys (P13).

use super::evidence::{Call, Evidence, describe};
use super::findings::Findings;
use super::pass::Pass;
use crate::model::Watcher;
use crate::record::{Op, Outcome, Pair};
use crate::words;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// Checks the responses of Observe calls during the replay.
pub(super) struct Observers {
    /// Observe calls by the index at which they were admitted.
    opening: BTreeMap<u64, Vec<u64>>,
    open: Vec<Observer>,
}

struct Observer {
    call: u64,
    watcher: Watcher,
    /// Expected leaders since the start of the call, one for each change.
    leaders: Vec<Pair>,
    /// Length of `leaders` at the last index at which the observer had the permission.
    permitted: usize,
}

impl Observers {
    pub(super) fn of(evidence: &Evidence<'_>) -> Observers {
        let mut opening: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
        for call in evidence.run.calls.values().filter(|call| call.is_ok()) {
            if let (Op::Observe { .. }, Some(served)) = (call.op, call.served) {
                opening.entry(served.index).or_default().push(call.number);
            }
        }
        Observers {
            opening,
            open: Vec::new(),
        }
    }

    /// Records each observer's expected leader at `indices`. The model holds the state at the last of these indices.
    pub(super) fn look(&mut self, pass: &Pass<'_>, indices: RangeInclusive<u64>) {
        let index = *indices.start();
        for number in self.opening.range(indices).flat_map(|(_, calls)| calls) {
            self.open.push(Observer {
                call: *number,
                watcher: pass.model.watcher(pass.evidence.run.call(*number).caller()),
                leaders: Vec::new(),
                permitted: 0,
            });
        }
        for observer in &mut self.open {
            let call = pass.evidence.run.call(observer.call);
            let Op::Observe { name, .. } = call.op else {
                continue;
            };
            if index > pass.evidence.bounds.window(call.number).high {
                continue;
            }
            let leader = pass.model.keys().holder(name);
            if leader != observer.leaders.last() {
                observer.leaders.extend(leader.cloned());
            }
            if pass.model.keep(&observer.watcher, call.op).is_ok() {
                observer.permitted = observer.leaders.len();
            }
        }
    }

    /// Compares the leaders that each observer received with the expected ones. Call this after the replay.
    pub(super) fn settle(&self, pass: &Pass<'_>, findings: &mut Findings) {
        for observer in &self.open {
            let call = pass.evidence.run.call(observer.call);
            let Some((end, Outcome::Ok(reply))) = call.answer() else {
                continue;
            };
            if pass.next <= pass.evidence.bounds.window(call.number).high {
                continue; // The replay stopped early and has reported why.
            }
            if let Some((property, sentence)) = observer.mistake(call, &reply.kvs) {
                findings.violation(end.event, property, &sentence, vec![call.number]);
            }
        }
    }
}

impl Observer {
    fn mistake(&self, call: &Call<'_>, told: &[Pair]) -> Option<(&'static str, String)> {
        let call = describe::call(call);
        let wrong = told
            .iter()
            .enumerate()
            .find(|(at, told)| self.leaders.get(*at) != Some(told));
        if let Some((at, told)) = wrong {
            let right = self
                .leaders
                .get(at)
                .map_or_else(|| "no other leader".to_owned(), words::pair);
            return Some((
                "P19",
                format!(
                    "{call} was told of {} where {right} came next",
                    words::pair(told)
                ),
            ));
        }
        let late = words::pair(told.get(self.permitted)?);
        Some((
            "P13",
            format!("{call} was told of {late} after its user had lost the permission"),
        ))
    }
}
