//! Linearizability model of mutexes that any process may release, as in Knossos.

use crate::linearizability::Model;
use crate::text::Text;

/// Linearizability model of a set of independent mutexes. The state of a mutex is `true` while it is held. The model
/// has no response for a failed acquire or release, because such a call has no effect and the checker ignores it.
pub(crate) struct Mutex;

/// A call that acquires or releases a mutex.
#[derive(PartialEq)]
pub(crate) struct MutexCall {
    /// Key that identifies the mutex. It is the empty string if the history has only one mutex.
    pub(crate) key: Text,
    /// `true` if the call acquires the mutex, and `false` if it releases the mutex.
    pub(crate) acquires: bool,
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
