//! Sequential specification of the v2 API.

use super::anomaly::ToleratedAnomalies;
use super::call::{V2Call, V2DetailedResponse, V2Response};
use super::refusal::V2Refusal;
use super::request::V2Request;
use super::state::V2State;
use crate::linearizability::Model;
use crate::text::Text;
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
    type Answer = V2DetailedResponse;
    type State = V2State;

    fn begin(&self) -> V2State {
        V2State::default()
    }

    fn step(
        &self,
        state: &V2State,
        call: &V2Call,
        answer: Option<&V2DetailedResponse>,
    ) -> Option<V2State> {
        let (expected, refusal, mut after) = decide(state, call);
        if !self.tolerated.0.is_empty() {
            let response = answer.map(|answer| &answer.response);
            if let Some(tolerated_state) = self.tolerated.tolerate(state, call, response, &expected)
            {
                return Some(tolerated_state);
            }
            after.record_auth_change(state, call);
        }
        let Some(V2DetailedResponse { response, details }) = answer else {
            return Some(after);
        };
        let is_correct = match (response, &call.request) {
            (V2Response::Value(value), V2Request::Watch(_)) => {
                expected == V2Response::Done && state.watch_may_report(call, value)
            }
            _ if *response != expected => false,
            _ => match refusal {
                Some(refusal) => details
                    .iter()
                    .all(|message| refusal.is_reported_by(message)),
                None => details.is_empty() || *details == after.contents(call),
            },
        };
        is_correct.then_some(after)
    }

    fn is_read(&self, call: &V2Call, answer: Option<&V2DetailedResponse>) -> bool {
        let response = answer.map(|answer| &answer.response);
        call.request.is_read() || matches!(response, Some(V2Response::Denied | V2Response::Refused))
    }

    fn tell(&self, call: &V2Call, answer: Option<&V2DetailedResponse>) -> String {
        let caller = match (call.user.as_str(), &call.certificate) {
            ("", None) => "a guest".to_owned(),
            ("", Some(name)) => format!("the certificate of {name}"),
            (user, _) => format!("{user} with password {}", call.password),
        };
        let details = match answer.map(|answer| &answer.details[..]) {
            None | Some([]) => String::new(),
            Some(details) => format!(" with `{}`", details.join(", ").escape_debug()),
        };
        let answer = match answer.map(|answer| &answer.response) {
            None => "outcome unknown".to_owned(),
            Some(V2Response::Done | V2Response::UnreturnedValue) => "done".to_owned(),
            Some(V2Response::Value(value)) => {
                format!("answered with the value `{}`", value.escape_debug())
            }
            Some(V2Response::Denied) => "denied".to_owned(),
            Some(V2Response::Refused) => "refused".to_owned(),
        };
        format!("{} by {caller}, {answer}{details}", call.description)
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

/// Returns the correct response to a call, the reason if the call is refused, and the state after the call.
fn decide(state: &V2State, call: &V2Call) -> (V2Response, Option<V2Refusal>, V2State) {
    if !state.permits(call) {
        return (V2Response::Denied, None, state.clone());
    }
    let mut after = state.clone();
    match after.execute(&call.request) {
        Ok(answer) => (answer, None, after),
        Err(refusal) => (V2Response::Refused, Some(refusal), state.clone()),
    }
}
