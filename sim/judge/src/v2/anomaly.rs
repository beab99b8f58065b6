//! Anomalies that occur when each member decides on its own copy of users and roles, as etcd does. They are used to
//! name the cause of a wrong response.

use super::auth::Auth;
use super::call::{Answer, Call};
use super::state::State;
use crate::record::V2Ask;
use std::collections::BTreeSet;

/// A known cause of wrong v2 responses. The diagnosis tries to rule them out in this order, starting with those that
/// need the most to happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Anomaly {
    LostChange,
    TornCheck,
    UnknownSwitch,
    OldPassword,
    StaleValue,
    StaleRefusal,
    WatchGoesOn,
    LateWrite,
    StaleGrant,
}

impl Anomaly {
    pub(super) const ALL: [Anomaly; 9] = [
        Anomaly::LostChange,
        Anomaly::TornCheck,
        Anomaly::UnknownSwitch,
        Anomaly::OldPassword,
        Anomaly::StaleValue,
        Anomaly::StaleRefusal,
        Anomaly::WatchGoesOn,
        Anomaly::LateWrite,
        Anomaly::StaleGrant,
    ];

    /// Returns the description of the anomaly for a verdict.
    pub(super) fn says(self) -> &'static str {
        match self {
            Anomaly::LostChange => {
                "a change of a user or a role was overwritten by a concurrent one"
            }
            Anomaly::TornCheck => {
                "a check combined a user's roles and their permissions from different moments"
            }
            Anomaly::UnknownSwitch => {
                "a member had not heard that authentication is on, or what guests may do"
            }
            Anomaly::OldPassword => "a member had not heard that the password was changed",
            Anomaly::StaleValue => "a member returned a value that had been replaced",
            Anomaly::StaleRefusal => {
                "a change was refused by a member that had not heard of an earlier one"
            }
            Anomaly::WatchGoesOn => "a watch went on after its permission was revoked",
            Anomaly::LateWrite => "a write was decided by outdated permissions",
            Anomaly::StaleGrant => "a read was decided by outdated permissions",
        }
    }
}

/// Anomalies that the model accepts although they are violations.
#[derive(Default)]
pub(super) struct Forgiven(pub(super) BTreeSet<Anomaly>);

impl Forgiven {
    /// Returns the state after a call whose response differs from the correct one, `right`, if a tolerated anomaly
    /// explains it.
    pub(super) fn excused(
        &self,
        state: &State,
        call: &Call,
        answer: Option<&Answer>,
        right: &Answer,
    ) -> Option<State> {
        let is_denied = answer == Some(&Answer::Denied);
        let was_due = *right == Answer::Denied;
        if is_denied != was_due {
            let cause = self.cause(state, call, !is_denied)?;
            if is_denied {
                return Some(state.clone());
            }
            let is_behind = cause != Anomaly::LostChange;
            return carried_out(state, call, answer, is_behind);
        }
        let stale = self.0.contains(&Anomaly::StaleValue);
        if stale && answer.is_some() && answer != Some(right) && call.ask.is_read() {
            return carried_out(state, call, answer, true);
        }
        let refuses = |auth: &Auth| {
            let mut then = State {
                auth: auth.clone(),
                ..State::default()
            };
            then.carry_out(&call.ask).is_none()
        };
        let refused = self.0.contains(&Anomaly::StaleRefusal) && answer == Some(&Answer::Refused);
        if refused && !call.ask.is_read() {
            let mut believed = state.past.believed(call.seen.as_ref()?);
            if believed.any(refuses) {
                return Some(state.clone());
            }
        }
        // A lost change can alter whether a later change is valid.
        let is_lost = self.0.contains(&Anomaly::LostChange)
            && state.past.doubted(&state.auth, true).is_some();
        match answer {
            Some(Answer::Refused) if is_lost => Some(state.clone()),
            Some(Answer::Done) if is_lost && *right == Answer::Refused => Some(state.clone()),
            _ => None,
        }
    }

    /// Returns a tolerated anomaly that would make a member permit the call (if `permits` is true) or deny it.
    fn cause(&self, state: &State, call: &Call, permits: bool) -> Option<Anomaly> {
        let seen = call.seen.as_ref()?;
        let believed: Vec<&Auth> = state.past.believed(seen).collect();
        let of = |auth: &&Auth| {
            (auth.permits(call) == permits).then(|| between(auth, &state.auth, call))
        };
        let causes = believed.iter().filter_map(of);
        let mut known = causes.filter(|cause| self.0.contains(cause));
        if let Some(cause) = known.next() {
            return Some(cause);
        }
        let is_torn = || {
            let newer = |at: usize| believed[at..].iter().copied().chain([&state.auth]);
            let mut steps = believed.iter().enumerate();
            steps.any(|(at, auth)| {
                let standing = auth.standing(call);
                newer(at).any(|newer| newer.allows(&standing, &call.ask) == permits)
            })
        };
        if self.0.contains(&Anomaly::TornCheck) && is_torn() {
            return Some(Anomaly::TornCheck);
        }
        let doubted = state.past.doubted(&state.auth, permits);
        let is_lost = doubted.is_some_and(|auth| auth.permits(call) == permits);
        (self.0.contains(&Anomaly::LostChange) && is_lost).then_some(Anomaly::LostChange)
    }
}

/// Returns the anomaly that occurs if the call is decided on the state `before` instead of `now`.
fn between(before: &Auth, now: &Auth, call: &Call) -> Anomaly {
    let password = |auth: &Auth| auth.users.get(&call.user).map(|user| user.password.clone());
    let passwords = password(before).zip(password(now));
    if before.enabled != now.enabled || call.user.is_empty() {
        Anomaly::UnknownSwitch
    } else if passwords.is_some_and(|(before, now)| before != now) {
        Anomaly::OldPassword
    } else {
        match call.ask {
            V2Ask::Get { .. } => Anomaly::StaleGrant,
            V2Ask::Watch { .. } => Anomaly::WatchGoesOn,
            _ => Anomaly::LateWrite,
        }
    }
}

/// Returns the state after a call that was permitted, correctly or not, or `None` if its response is impossible. A
/// stale member (`is_behind`) may also return older values.
fn carried_out(
    state: &State,
    call: &Call,
    answer: Option<&Answer>,
    is_behind: bool,
) -> Option<State> {
    let mut after = state.clone();
    let done = after.carry_out(&call.ask);
    let is_told = match (answer, &call.ask) {
        (None, _) => done.is_some(),
        (Some(Answer::Value(value)), V2Ask::Watch { key } | V2Ask::Get { key, .. }) => {
            let had = state.keys.get(key);
            let is_old = is_behind || call.ask.is_watch();
            done.as_ref() == answer || (is_old && had.is_some_and(|had| had.contains(value)))
        }
        (Some(Answer::Refused), _) => done.is_none(),
        _ => done.as_ref() == answer,
    };
    is_told.then(|| {
        if done.is_none() {
            return state.clone();
        }
        after.remember(state, call);
        after
    })
}
