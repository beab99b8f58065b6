//! Sequential specification of the v2 API.

use super::anomaly::Forgiven;
use super::call::{Answer, Call};
use super::state::State;
use crate::linearizability::Model;
use crate::record::V2Ask;
use crate::text::Text;
use crate::words::asked;
use std::collections::BTreeSet;

/// Linearizability model of the v2 API.
#[derive(Default)]
pub(super) struct Rules {
    /// Anomalies to accept. Empty except while the cause of a violation is diagnosed.
    pub(super) forgiven: Forgiven,
}

impl Model for Rules {
    type Call = Call;
    type Answer = Answer;
    type State = State;

    fn begin(&self) -> State {
        State::default()
    }

    fn step(&self, state: &State, call: &Call, answer: Option<&Answer>) -> Option<State> {
        let (right, mut after) = decided(state, call);
        if !self.forgiven.0.is_empty() {
            if let Some(excused) = self.forgiven.excused(state, call, answer, &right) {
                return Some(excused);
            }
            after.remember(state, call);
        }
        let is_right = match (answer, &call.ask) {
            (None, _) => true,
            // A watch may return the key's current value or any earlier one.
            (Some(Answer::Value(value)), V2Ask::Watch { key }) => {
                let had = state.keys.get(key);
                right == Answer::Done && had.is_some_and(|values| values.contains(value))
            }
            (Some(answer), _) => *answer == right,
        };
        is_right.then_some(after)
    }

    fn is_read(&self, call: &Call, answer: Option<&Answer>) -> bool {
        call.ask.is_read() || matches!(answer, Some(Answer::Denied | Answer::Refused))
    }

    fn tell(&self, call: &Call, answer: Option<&Answer>) -> String {
        let who = match call.user.as_str() {
            "" => "a guest".to_owned(),
            user => format!("{user} with password {}", call.password),
        };
        let answer = match answer {
            None => "outcome unknown".to_owned(),
            Some(Answer::Done) => "done".to_owned(),
            Some(Answer::Value(value)) => {
                format!("answered with the value `{}`", value.escape_debug())
            }
            Some(Answer::Denied) => "denied".to_owned(),
            Some(Answer::Refused) => "refused".to_owned(),
        };
        format!("{} by {who}, {answer}", asked(&call.ask))
    }

    fn tell_state(&self, state: &State) -> String {
        let auth = &state.auth;
        let flag = if auth.enabled { "on" } else { "off" };
        let mut parts = vec![format!("auth {flag}")];
        for (name, user) in &auth.users {
            let roles: Vec<&str> = user.roles.iter().map(Text::as_str).collect();
            parts.push(format!(
                "{name}: password {}, roles [{}]",
                user.password,
                roles.join(" ")
            ));
        }
        for (name, role) in &auth.roles {
            let list = |set: &BTreeSet<Text>| -> String {
                set.iter().map(Text::as_str).collect::<Vec<_>>().join(" ")
            };
            let (read, write) = (list(&role.read), list(&role.write));
            parts.push(format!("role {name}: reads [{read}], writes [{write}]"));
        }
        parts.join("; ")
    }
}

/// Returns the correct response to a call, and the state after it.
fn decided(state: &State, call: &Call) -> (Answer, State) {
    if !state.auth.permits(call) {
        return (Answer::Denied, state.clone());
    }
    let mut after = state.clone();
    match after.carry_out(&call.ask) {
        Some(answer) => (answer, after),
        None => (Answer::Refused, state.clone()),
    }
}
