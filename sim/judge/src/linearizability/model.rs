//! The sequential specification against which histories are checked.

use std::hash::Hash;

/// Sequential specification of an object: its behaviour when calls run one at a time, each atomically.
///
/// A model describes one independent part of the system. Implement [`part`](Model::part) to separate calls to different
/// keys, locks or accounts, which makes the check many times faster.
pub trait Model {
    /// A client's request.
    type Call: PartialEq;
    /// The response to a call.
    type Answer;
    /// State of the object between two calls. Equal states must behave identically.
    type State: Clone + PartialEq + Hash;

    /// Returns the initial state.
    fn begin(&self) -> Self::State;

    /// Returns the state after `call`, or `None` if the call cannot return `answer` in `state`.
    ///
    /// If `answer` is `None`, the call's outcome is unknown. The method must then return the state that results if the
    /// call takes effect here.
    fn step(
        &self,
        state: &Self::State,
        call: &Self::Call,
        answer: Option<&Self::Answer>,
    ) -> Option<Self::State>;

    /// Returns whether the call never changes the state, as a read does not. If `answer` is given, this needs to hold
    /// only for a call with that response. If it is `None`, it must hold for any response.
    ///
    /// The search uses this only to run faster. Returning `true` for a call that can change a state makes verdicts
    /// wrong.
    fn is_read(&self, _call: &Self::Call, _answer: Option<&Self::Answer>) -> bool {
        false
    }

    /// Returns whether the call is a blind write: it is valid in every state, and always leads to the same state.
    ///
    /// The search uses this only to run faster. Returning `true` for any other call makes verdicts wrong.
    fn is_write(&self, _call: &Self::Call) -> bool {
        false
    }

    /// Returns whether the given read could still return the given response, in this state or a later one, if no blind
    /// write (see `is_write`) happens first.
    ///
    /// If it could not, the search backtracks immediately. For example, appends never change the start of a text, so
    /// they cannot lead from `ab` to a read of `xy`.
    fn can_reach(&self, _state: &Self::State, _read: &Self::Call, _answer: &Self::Answer) -> bool {
        true
    }

    /// Returns the part of the system that the call accesses, such as a key. Calls to different parts must be
    /// completely independent. By default, all calls belong to one part.
    fn part<'c>(&self, _call: &'c Self::Call) -> &'c str {
        ""
    }

    /// Describes a call and its response briefly, such as `read 3`.
    fn tell(&self, call: &Self::Call, answer: Option<&Self::Answer>) -> String;

    /// Describes a state briefly, such as `3`.
    fn tell_state(&self, state: &Self::State) -> String;
}
