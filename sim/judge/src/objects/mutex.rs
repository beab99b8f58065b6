//! Linearizability model of mutexes that any process may release, as in Knossos.

use crate::linearizability::{History, Model, check_with_counterexample};
use crate::text::Text;
use crate::verdict::Verdict;

/// Linearizability model of a set of independent mutexes. The state of a mutex is `true` while it is held. The model
/// has no response for a failed acquire or release, because such a call has no effect and the checker ignores it.
pub struct Mutex;

/// A call that acquires or releases a mutex.
#[derive(PartialEq)]
pub struct MutexCall {
    /// Key that identifies the mutex. It is the empty string if the history has only one mutex.
    pub key: Text,
    /// `true` if the call acquires the mutex, and `false` if it releases the mutex.
    pub acquires: bool,
}

impl Mutex {
    pub fn check(&self, history: &History<Mutex>) -> Verdict {
        check_with_counterexample(self, history, |ids, blocked| {
            unbalanced_calls(history, ids, blocked)
        })
    }
}

/// Finds the shortest period up to the response to `blocked` that contains two more calls of its kind than there are
/// opposite calls that overlap the period, and returns all these calls. They cannot alternate.
///
/// The generic minimiser would list every earlier release, because it lets an unlisted call take effect at any later time.
fn unbalanced_calls(history: &History<Mutex>, ids: &[usize], blocked: usize) -> Option<Vec<usize>> {
    let blocked = &history.calls[blocked];
    // Each call with the latest start of the period at which it counts.
    let mut counted = Vec::new();
    for &id in ids {
        let call = &history.calls[id];
        if call.call.acquires != blocked.call.acquires {
            counted.push((call.interval().returned, -1, id));
        } else if call.interval().returned <= blocked.interval().returned {
            counted.push((call.sent, 1, id));
        }
    }
    counted.sort_unstable();
    let mut excess = 0;
    let start = counted.iter().rposition(|(_, change, _)| {
        excess += change;
        excess == 2
    })?;
    let mut ids = Vec::from_iter(counted[start..].iter().map(|(.., id)| *id));
    ids.sort_unstable();
    Some(ids)
}

impl Model for Mutex {
    type Call = MutexCall;
    type Answer = ();
    type State = bool;

    fn begin(&self) -> bool {
        false
    }

    fn step(&self, is_held: &bool, call: &MutexCall, _: Option<&()>) -> Option<bool> {
        (*is_held != call.acquires).then_some(call.acquires)
    }

    fn part<'c>(&self, call: &'c MutexCall) -> &'c str {
        &call.key
    }

    fn tell(&self, call: &MutexCall, answer: Option<&()>) -> String {
        let operation = if call.acquires { "acquire" } else { "release" };
        format!("{operation}{}", answer.map_or(", never answered", |()| ""))
    }

    fn tell_state(&self, is_held: &bool) -> String {
        if *is_held { "held" } else { "free" }.to_owned()
    }
}
