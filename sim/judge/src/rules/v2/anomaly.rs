//! Anomalies that occur when each member decides on its own copy of users and roles, as etcd does. They are used to
//! name the cause of a wrong response.

use super::auth::V2AuthState;
use super::call::{V2Call, V2Response};
use super::request::V2Request;
use super::state::V2State;
use std::collections::BTreeSet;

/// A known cause of wrong responses from the v2 API.
///
/// The order of the variants matters. To diagnose a violation, the checker first assumes all causes. It then drops each
/// cause that it does not need, in declaration order. Causes that require the most conditions are declared first, so
/// the diagnosis prefers the simpler causes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum V2Anomaly {
    LostChange,
    TornCheck,
    StaleAuthSetting,
    OldPassword,
    StaleValue,
    StaleRefusal,
    WatchAfterRevocation,
    StaleWritePermission,
    StaleReadPermission,
}

impl V2Anomaly {
    pub(super) const ALL: [V2Anomaly; 9] = [
        V2Anomaly::LostChange,
        V2Anomaly::TornCheck,
        V2Anomaly::StaleAuthSetting,
        V2Anomaly::OldPassword,
        V2Anomaly::StaleValue,
        V2Anomaly::StaleRefusal,
        V2Anomaly::WatchAfterRevocation,
        V2Anomaly::StaleWritePermission,
        V2Anomaly::StaleReadPermission,
    ];

    pub(super) fn description(self) -> &'static str {
        match self {
            V2Anomaly::LostChange => {
                "a change of a user or a role was overwritten by a concurrent one"
            }
            V2Anomaly::TornCheck => {
                "a check combined a user's roles and their permissions from different states"
            }
            V2Anomaly::StaleAuthSetting => "a member used an outdated auth setting or guest role",
            V2Anomaly::OldPassword => "a member used an outdated password",
            V2Anomaly::StaleValue => "a member returned a value that had been replaced",
            V2Anomaly::StaleRefusal => {
                "a member refused a change because it had not applied an earlier one"
            }
            V2Anomaly::WatchAfterRevocation => "a watch continued after its permission was revoked",
            V2Anomaly::StaleWritePermission => "a write was decided by outdated permissions",
            V2Anomaly::StaleReadPermission => "a read was decided by outdated permissions",
        }
    }
}

/// The anomalies (known kinds of wrong behaviour) that the v2 model accepts as if they were correct. If a violation
/// disappears when certain anomalies are accepted, those anomalies explain the violation.
#[derive(Default)]
pub(super) struct ToleratedAnomalies(pub(super) BTreeSet<V2Anomaly>);

impl ToleratedAnomalies {
    /// Checks whether one of the tolerated anomalies explains a wrong response. `answer` is the response that the
    /// client received, and `expected` is the correct response.
    ///
    /// Returns the state after the call if an anomaly explains the difference. Returns `None` otherwise.
    pub(super) fn tolerate(
        &self,
        state: &V2State,
        call: &V2Call,
        answer: Option<&V2Response>,
        expected: &V2Response,
    ) -> Option<V2State> {
        let is_denied = answer == Some(&V2Response::Denied);
        let should_be_denied = *expected == V2Response::Denied;
        if is_denied != should_be_denied {
            let cause = self.cause(state, call, !is_denied)?;
            if is_denied {
                return Some(state.clone());
            }
            let is_stale = cause != V2Anomaly::LostChange;
            return execute_permitted(state, call, answer, is_stale);
        }
        let stale = self.0.contains(&V2Anomaly::StaleValue);
        if stale && answer.is_some() && answer != Some(expected) && call.request.is_read() {
            return execute_permitted(state, call, answer, true);
        }
        let refuses = |auth: &V2AuthState| {
            let mut stale_state = V2State {
                auth: auth.clone().into(),
                ..V2State::default()
            };
            stale_state.execute(&call.request).is_err()
        };
        let refused =
            self.0.contains(&V2Anomaly::StaleRefusal) && answer == Some(&V2Response::Refused);
        if refused && !call.request.is_read() {
            let mut stale_views = state.auth_history.stale_states(call.context.as_ref()?);
            if stale_views.any(refuses) {
                return Some(state.clone());
            }
        }
        // A lost change can alter whether a later change is valid.
        let is_lost = self.0.contains(&V2Anomaly::LostChange)
            && state
                .auth_history
                .with_uncertain_grants(&state.auth, true)
                .is_some();
        match answer {
            Some(V2Response::Refused) if is_lost => Some(state.clone()),
            Some(V2Response::Done) if is_lost && *expected == V2Response::Refused => {
                Some(state.clone())
            }
            _ => None,
        }
    }

    /// Looks for a known anomaly, such as an outdated password, that explains why a member wrongly permitted or denied
    /// `call`. Only the anomalies in this set are tried. `permits` is true if the member permitted the call.
    fn cause(&self, state: &V2State, call: &V2Call, permits: bool) -> Option<V2Anomaly> {
        let context = call.context.as_ref()?;
        let stale_views: Vec<&V2AuthState> = state.auth_history.stale_states(context).collect();
        let cause_in = |auth: &&V2AuthState| {
            (auth.permits(call) == permits).then(|| classify_staleness(auth, &state.auth, call))
        };
        let causes = stale_views.iter().filter_map(cause_in);
        let mut known = causes.filter(|cause| self.0.contains(cause));
        if let Some(cause) = known.next() {
            return Some(cause);
        }
        let is_torn = || {
            let newer = |at: usize| stale_views[at..].iter().copied().chain([&*state.auth]);
            let mut steps = stale_views.iter().enumerate();
            steps.any(|(at, auth)| {
                let access = auth.access_of(call);
                newer(at).any(|newer| newer.allows(&access, &call.request) == permits)
            })
        };
        if self.0.contains(&V2Anomaly::TornCheck) && is_torn() {
            return Some(V2Anomaly::TornCheck);
        }
        let uncertain = state
            .auth_history
            .with_uncertain_grants(&state.auth, permits);
        let is_lost = uncertain.is_some_and(|auth| auth.permits(call) == permits);
        (self.0.contains(&V2Anomaly::LostChange) && is_lost).then_some(V2Anomaly::LostChange)
    }
}

/// Returns the kind of anomaly that occurs if a member authorises `call` with outdated users and roles. `before` is the
/// outdated auth state that the member uses, and `now` is the current auth state.
fn classify_staleness(before: &V2AuthState, now: &V2AuthState, call: &V2Call) -> V2Anomaly {
    let password =
        |auth: &V2AuthState| auth.users.get(&call.user).map(|user| user.password.clone());
    let passwords = password(before).zip(password(now));
    if before.enabled != now.enabled || call.user.is_empty() {
        V2Anomaly::StaleAuthSetting
    } else if passwords.is_some_and(|(before, now)| before != now) {
        V2Anomaly::OldPassword
    } else {
        match call.request {
            V2Request::Get(_) => V2Anomaly::StaleReadPermission,
            V2Request::Watch(_) => V2Anomaly::WatchAfterRevocation,
            _ => V2Anomaly::StaleWritePermission,
        }
    }
}

/// Executes a call without checking its permissions, because the member is known to have permitted the call, rightly or
/// wrongly.
///
/// Returns the state after the call, or `None` if the call cannot have produced the response `answer`. If `is_stale` is
/// true, a read is also allowed to return an earlier value of its key.
fn execute_permitted(
    state: &V2State,
    call: &V2Call,
    answer: Option<&V2Response>,
    is_stale: bool,
) -> Option<V2State> {
    let mut after = state.clone();
    let done = after.execute(&call.request).ok();
    let is_possible = match (answer, &call.request) {
        (None, _) => done.is_some(),
        (Some(V2Response::Value(value)), V2Request::Watch(scope) | V2Request::Get(scope)) => {
            let is_old = is_stale || matches!(call.request, V2Request::Watch(_));
            done.as_ref() == answer
                || (is_old && state.keys.keys_written_with(scope, value).next().is_some())
        }
        (Some(V2Response::Refused), _) => done.is_none(),
        _ => done.as_ref() == answer,
    };
    is_possible.then(|| {
        if done.is_none() {
            return state.clone();
        }
        after.record_auth_change(state, call);
        after
    })
}
