//! Sequential specification of the v2 API.

use super::anomaly::ToleratedAnomalies;
use super::call::{V2Call, V2Response};
use super::state::V2State;
use crate::linearizability::Model;
use crate::record::V2Ask;
use crate::text::Text;
use crate::words::describe_v2_request;
use std::collections::BTreeSet;

/// Linearizability model of the v2 API.
#[derive(Default)]
pub(super) struct V2Model {
    /// The anomalies (known kinds of wrong behaviour) that the model accepts as if they were correct. The set is empty,
    /// except while the checker looks for the cause of a violation.
    pub(super) tolerated: ToleratedAnomalies,
}

impl Model for V2Model {
    type Call = V2Call;
    type Answer = V2Response;
    type State = V2State;

    fn begin(&self) -> V2State {
        V2State::default()
    }

    fn step(&self, state: &V2State, call: &V2Call, answer: Option<&V2Response>) -> Option<V2State> {
        let (expected, mut after) = decide(state, call);
        if !self.tolerated.0.is_empty() {
            if let Some(tolerated_state) = self.tolerated.tolerate(state, call, answer, &expected) {
                return Some(tolerated_state);
            }
            after.record_auth_change(state, call);
        }
        let is_correct = match (answer, &call.request) {
            (None, _) => true,
            // A watch may return the key's current value or any earlier one.
            (Some(V2Response::Value(value)), V2Ask::Watch { key }) => {
                let values_of_key = state.keys.get(key);
                expected == V2Response::Done
                    && values_of_key.is_some_and(|values| values.contains(value))
            }
            (Some(answer), _) => *answer == expected,
        };
        is_correct.then_some(after)
    }

    fn is_read(&self, call: &V2Call, answer: Option<&V2Response>) -> bool {
        call.request.is_read() || matches!(answer, Some(V2Response::Denied | V2Response::Refused))
    }

    fn tell(&self, call: &V2Call, answer: Option<&V2Response>) -> String {
        let caller = match call.user.as_str() {
            "" => "a guest".to_owned(),
            user => format!("{user} with password {}", call.password),
        };
        let answer = match answer {
            None => "outcome unknown".to_owned(),
            Some(V2Response::Done) => "done".to_owned(),
            Some(V2Response::Value(value)) => {
                format!("answered with the value `{}`", value.escape_debug())
            }
            Some(V2Response::Denied) => "denied".to_owned(),
            Some(V2Response::Refused) => "refused".to_owned(),
        };
        format!(
            "{} by {caller}, {answer}",
            describe_v2_request(&call.request)
        )
    }

    fn tell_state(&self, state: &V2State) -> String {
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
fn decide(state: &V2State, call: &V2Call) -> (V2Response, V2State) {
    if !state.auth.permits(call) {
        return (V2Response::Denied, state.clone());
    }
    let mut after = state.clone();
    match after.execute(&call.request) {
        Some(answer) => (answer, after),
        None => (V2Response::Refused, state.clone()),
    }
}
