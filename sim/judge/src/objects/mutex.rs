//! Linearizability model of mutexes that any process may release, as in Knossos.

use crate::linearizability::Model;
use crate::text::Text;

/// Model of independent mutexes. The state is whether the mutex is held. A call that was refused has no effect and is
/// not part of the history.
pub(crate) struct Mutex;

/// A successful or unanswered call to a mutex.
#[derive(PartialEq)]
pub(crate) struct MutexCall {
    /// Key of the mutex, or the empty string if there is only one.
    pub(crate) key: Text,
    /// Whether the call acquires the mutex. Otherwise it releases it.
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
