//! Puts the calls of the model `auth` in the order of their times, and widens their intervals as a level allows.

use super::call::{AuthCall, AuthOperation, AuthResponse, Caller, Phase};
use super::model::{Auth, Level};
use crate::generic::linearizability::{CallOutcome, History, RecordedCall};
use crate::text::Text;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Name of the client of a call whose process was not recorded.
pub(crate) const UNNAMED_CLIENT: &str = "a client";

/// A call with its times in nanoseconds. Without a response, `end` equals `start`.
pub(crate) struct TimedCall {
    pub(crate) call: RecordedCall<Auth>,
    pub(crate) start: i128,
    pub(crate) end: i128,
}

/// The source of the order of events.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Clock {
    /// The events have no times, and were recorded in order.
    Missing,
    /// The events were recorded in order, which also decides between equal times.
    Ordered,
    /// Only the times order the events. Two clocks differ by at most this tolerance.
    Unordered(Duration),
}

pub(crate) struct Recording {
    pub(crate) history: History<Auth>,
    pub(super) initial_value: Text,
    /// The time of each event since the first, or nothing without a clock. Responses are later by `tolerance`.
    pub(crate) times: Vec<Duration>,
    pub(super) tolerance: Duration,
}

impl Recording {
    pub(crate) fn new(
        mut calls: Vec<TimedCall>,
        clock: Clock,
        unit: &'static str,
        initial_value: Text,
    ) -> Recording {
        let tolerance = match clock {
            Clock::Unordered(tolerance) => tolerance,
            Clock::Missing | Clock::Ordered => Duration::ZERO,
        };
        for call in &mut calls {
            call.end += tolerance.as_nanos().cast_signed();
        }
        let last = calls.iter().map(|call| call.end).max();
        let expiries = calls.iter().filter_map(expiry);
        calls.extend(Vec::from_iter(expiries.filter(|it| Some(it.start) <= last)));
        let mut times = number_events(&mut calls, clock);
        times.retain(|_| clock != Clock::Missing);
        let mut history = History::counted_in(unit);
        history.calls.extend(calls.into_iter().map(|it| it.call));
        history.calls.sort_by_key(|call| call.sent);
        start_events_at_their_writes(&mut history, &initial_value);
        Recording {
            history,
            initial_value,
            times,
            tolerance,
        }
    }

    pub(super) fn model(&self, level: Level) -> Auth {
        Auth::new(&self.history, self.initial_value.clone(), level)
    }

    /// Returns the history in which each decision may happen as long before its request as `level` allows. Calls keep
    /// their indices, and further phases follow them.
    pub(super) fn at_level(&self, level: Level) -> History<Auth> {
        let mut history = History::counted_in(self.history.unit);
        history.calls.clone_from(&self.history.calls);
        let Some(bound) = level.bound() else {
            return history;
        };
        for (id, call) in self.history.calls.iter().enumerate() {
            let operation = &call.call.operation;
            if call.is_withdrawn() || !(operation.is_access() || operation.is_login()) {
                continue;
            }
            let times = &self.times;
            let earliest =
                times.partition_point(|time| times[call.sent].saturating_sub(*time) > bound);
            let phase = |phase, sent| {
                let mut part = call.clone();
                (part.call.phase, part.sent) = (phase, sent);
                part
            };
            let has_effect = operation.is_login() || operation.written().is_some();
            let has_token = matches!(operation, AuthOperation::Access(Caller::Token(_), ..));
            history.calls[id] = match level {
                Level::Stale(_) if has_effect && call.may_succeed() => {
                    history.calls.push(phase(Phase::Decision(id), earliest));
                    phase(Phase::Effect(id), call.sent)
                }
                Level::Cached(_) if has_token && call.may_succeed() => {
                    history
                        .calls
                        .push(phase(Phase::Authorisation(id), earliest));
                    phase(Phase::Authentication, earliest)
                }
                _ => phase(Phase::Whole, earliest),
            };
        }
        history
    }
}

/// Returns the expiry of the token of `login`. It overlaps the events that have the same time.
fn expiry(login: &TimedCall) -> Option<TimedCall> {
    let AuthOperation::Login { ttl: Some(ttl), .. } = login.call.call.operation else {
        return None;
    };
    let (mut call, ttl) = (login.call.clone(), ttl.as_nanos().cast_signed());
    let operation = AuthOperation::Expire(call.issued_token()?.0.clone());
    call.call = AuthCall {
        operation,
        ..call.call
    };
    (call.client, call.sent) = ("the clock".into(), 0);
    if let CallOutcome::Answered { answer, event, .. } = &mut call.end {
        (*answer, *event) = (AuthResponse::Allowed(None), usize::MAX);
    }
    let (start, end) = (login.start + ttl, login.end + ttl);
    Some(TimedCall { call, start, end })
}

/// Numbers the requests and responses by time, and returns their times.
fn number_events(calls: &mut [TimedCall], clock: Clock) -> Vec<Duration> {
    calls.sort_by_key(|call| (call.start, call.end));
    let mut events = Vec::new();
    // Several threads or logs may share the name of a process.
    let (mut busy_until, mut shared) = (BTreeMap::new(), BTreeSet::new());
    for (id, timed) in calls.iter().enumerate() {
        if busy_until.insert(&timed.call.client, timed.end) > Some(timed.start) {
            shared.insert(&timed.call.client);
        }
        events.push((timed.start, id, false, timed.call.sent));
        if let CallOutcome::Answered { event, .. } = timed.call.end {
            events.push((timed.end, id, true, event));
        }
    }
    events.sort_unstable();
    for tied in events.chunk_by_mut(|one, other| one.0 == other.0) {
        let client = &calls[tied[0].1].call;
        let is_sequential = !client.client.ends_with(UNNAMED_CLIENT)
            && !shared.contains(&client.client)
            && !matches!(client.call.operation, AuthOperation::Expire(_))
            && tied
                .iter()
                .all(|it| calls[it.1].call.client == client.client);
        match clock {
            Clock::Missing | Clock::Ordered => tied.sort_by_key(|(.., recorded)| *recorded),
            Clock::Unordered(_) if is_sequential => {}
            Clock::Unordered(_) => tied.sort_by_key(|(_, _, is_response, _)| *is_response),
        }
    }
    for (number, (_, id, is_response, _)) in events.iter().enumerate() {
        let call = &mut calls[*id].call;
        match &mut call.end {
            CallOutcome::Answered { event, .. } if *is_response => *event = number,
            _ => call.sent = number,
        }
    }
    let since_first = |time: i128| u64::try_from(time - events[0].0).unwrap_or(u64::MAX);
    Vec::from_iter(
        events
            .iter()
            .map(|it| Duration::from_nanos(since_first(it.0))),
    )
}

/// A stream may check an event long before the client receives it, but not before its value is written.
fn start_events_at_their_writes(history: &mut History<Auth>, initial_value: &Text) {
    let owned = |(resource, value): (&Text, &Text)| (resource.clone(), value.clone());
    let mut first_writes = BTreeMap::new();
    for call in history.calls.iter().filter(|call| call.may_succeed()) {
        if let Some(write) = call.call.operation.written() {
            first_writes.entry(owned(write)).or_insert(call.sent);
        }
    }
    for call in &mut history.calls {
        if call.call.operation.is_event() {
            let value = call.revealed().filter(|(_, value)| *value != initial_value);
            let written = value.and_then(|value| first_writes.get(&owned(value)));
            call.sent = written.map_or(0, |sent| call.interval().returned.min(*sent));
        }
    }
}
