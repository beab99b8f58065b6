//! The sequential specification against which histories are checked.

use std::hash::Hash;

/// Sequential specification of an object. It describes how the object behaves when calls run one at a time, each
/// atomically.
///
/// A system may consist of many independent objects, such as keys, locks or accounts. The model then describes only one
/// of them. Implement [`part`](Model::part) to tell the checker which object each call accesses. This makes the check
/// many times faster.
pub trait Model {
    /// A client's request.
    type Call: PartialEq;
    /// The response to a call.
    type Answer;
    /// State of the object between two calls. Equal states must behave identically.
    type State: Clone + PartialEq + Hash;

    /// Returns the initial state.
    fn begin(&self) -> Self::State;

    /// Executes `call` in `state` and returns the resulting state. Returns `None` if `answer` is not a possible
    /// response to the call in `state`.
    ///
    /// If `answer` is `None`, the call's outcome is unknown. The method must then assume that the call is executed, and
    /// return the resulting state. It may return `None` if the call cannot take effect in `state`.
    fn step(
        &self,
        state: &Self::State,
        call: &Self::Call,
        answer: Option<&Self::Answer>,
    ) -> Option<Self::State>;

    /// Returns whether the call is read-only, which means that it never changes the state.
    ///
    /// If `answer` is given, the call only has to be read-only when it returns this response. For example, a
    /// compare-and-set that failed is read-only. If `answer` is `None`, the call must be read-only for every possible
    /// response.
    ///
    /// The search uses this method only to run faster. If the method returns `true` for a call that can change the
    /// state, verdicts can be wrong.
    fn is_read(&self, _call: &Self::Call, _answer: Option<&Self::Answer>) -> bool {
        false
    }

    /// Returns whether the call is a blind write. A blind write is valid in every state, and its resulting state does
    /// not depend on the previous state.
    ///
    /// The search uses this method only to run faster. If the method returns `true` for a call that is not a blind
    /// write, verdicts can be wrong.
    fn is_write(&self, _call: &Self::Call) -> bool {
        false
    }

    /// Returns whether the call is valid in every state, like an append or a blind write.
    ///
    /// If that is true of all calls but the reads, the search treats the states that no read can see as one (see
    /// `can_reach`). If the method returns `true` for a call that some state rejects, verdicts can be wrong.
    fn is_always_valid(&self, call: &Self::Call) -> bool {
        self.is_write(call)
    }

    /// Returns for each of the calls to one object whether a response may depend on it.
    ///
    /// The search leaves out a call without a response if the result for it is `false`. Every valid order must stay
    /// valid without these calls, or verdicts can be wrong. An example is a write of a value that no read returned.
    fn may_be_observed(&self, calls: &[(&Self::Call, Option<&Self::Answer>)]) -> Vec<bool> {
        vec![true; calls.len()]
    }

    /// Returns whether a read can still return the given response, now or after further calls. Blind writes (see
    /// `is_write`) do not count as further calls, because they replace the whole state.
    ///
    /// If the method returns `false`, the search backtracks immediately. For example, an append never changes the start
    /// of a string. If the state is `ab`, no sequence of appends lets a read return `xy`.
    fn can_reach(&self, _state: &Self::State, _read: &Self::Call, _answer: &Self::Answer) -> bool {
        true
    }

    /// Returns the name of the independent object that the call accesses, for example its key. The checker treats the
    /// calls to each object separately, so calls to different objects must not affect each other. By default, all calls
    /// access the same object.
    fn part<'c>(&self, _call: &'c Self::Call) -> &'c str {
        ""
    }

    /// Describes a call and its response briefly, such as `read 3`.
    fn tell(&self, call: &Self::Call, answer: Option<&Self::Answer>) -> String;

    /// Describes a state briefly, such as `3`.
    fn tell_state(&self, state: &Self::State) -> String;
}
