//! Puts the calls of the model `auth` in the order of their times, and widens their intervals as a level allows.

use super::call::{AuthOperation, AuthResponse, Caller, Phase};
use super::model::{Auth, AuthCallEffects, Level};
use super::reading::{Reading, duration};
use gatehouse_judge::linearizability::{CallOutcome, History, RecordedCall};
use gatehouse_judge::text::Text;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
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
    pub(super) reading: Reading,
    /// In the strict reading, the events of each set of calls that begin and end at one time, in an unknown order.
    pub(super) ties: Vec<Range<usize>>,
    /// In the strict reading, the index of an expiry that may lie wholly at either of two times.
    pub(super) unplaced_expiry: Option<usize>,
}

impl Recording {
    /// Creates a recording of exact times.
    pub(crate) fn new(
        calls: Vec<TimedCall>,
        clock: Clock,
        unit: &'static str,
        initial_value: Text,
    ) -> Recording {
        Recording::read(calls, clock, Reading::EXACT, unit, initial_value)
    }

    pub(crate) fn read(
        mut calls: Vec<TimedCall>,
        clock: Clock,
        reading: Reading,
        unit: &'static str,
        initial_value: Text,
    ) -> Recording {
        let [_, tolerance] = match clock {
            Clock::Unordered(tolerance) => reading.shifts(tolerance),
            Clock::Missing | Clock::Ordered => [0; 2],
        };
        for call in &mut calls {
            call.end += tolerance;
        }
        let last = calls.iter().map(|call| call.end).max();
        let uses = first_uses(&calls);
        let expiries = calls.iter().filter_map(|call| expiry(call, &uses, reading));
        let expiries = expiries.filter(|it| Some(it.start.min(it.end)) <= last);
        calls.extend(Vec::from_iter(expiries));
        let (mut times, ties) = number_events(&mut calls, clock, reading);
        times.retain(|_| clock != Clock::Missing);
        calls.sort_by_key(|it| it.call.sent);
        let is_unplaced = |it: &TimedCall| it.end < it.start && it.call.answer().is_some();
        let unplaced_expiry = calls.iter().position(is_unplaced);
        let mut history = History::counted_in(unit);
        history.calls.extend(calls.into_iter().map(|it| it.call));
        start_events_at_their_writes(&mut history, &initial_value);
        Recording {
            history,
            initial_value,
            times,
            tolerance: duration(tolerance),
            reading,
            ties,
            unplaced_expiry,
        }
    }

    /// Returns the shortest true time from the response `from` to the later request `to`.
    pub(super) fn least_time(&self, from: usize, to: usize) -> Duration {
        (self.times[to] - self.times[from]).saturating_sub(self.reading.errors()[0])
    }

    pub(super) fn model(&self, level: Level) -> Auth {
        Auth::new(&self.history, self.initial_value.clone(), level)
    }

    /// Returns the history in which each decision may happen as long before its request as `level` allows. Calls keep
    /// their indices, and further phases follow them.
    pub(super) fn at_level(&self, level: Level) -> History<Auth> {
        let mut history = History::counted_in(self.history.unit);
        history.calls.clone_from(&self.history.calls);
        let Some(bound) = level.bound().map(|it| self.reading.bound(it)) else {
            return history;
        };
        for (id, call) in self.history.calls.iter().enumerate() {
            let operation = &call.call.operation;
            if call.is_withdrawn() || !operation.may_be_stale() {
                continue;
            }
            let age = |time: &Duration| self.times[call.sent].saturating_sub(*time).as_nanos();
            let is_too_old = |time: &Duration| age(time).cast_signed() > bound;
            let earliest = self.times.partition_point(is_too_old).min(call.sent);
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

/// Returns the end of the first allowed call with each token. A label may be reused after a timeout, so only the calls
/// that end after its last login began count.
fn first_uses(calls: &[TimedCall]) -> BTreeMap<&Text, i128> {
    let (mut last_logins, mut uses) = (BTreeMap::new(), BTreeMap::new());
    for login in calls {
        if let Some((token, _)) = login.call.issued_token() {
            let last = last_logins.entry(token).or_insert(login.start);
            *last = login.start.max(*last);
        }
    }
    for TimedCall { call, end, .. } in calls {
        if let AuthOperation::Access(Caller::Token(token), ..) = &call.call.operation
            && call.answer().is_some_and(AuthResponse::is_allowed)
            && last_logins.get(token).is_some_and(|start| start <= end)
        {
            let first = uses.entry(token).or_insert(*end);
            *first = *end.min(first);
        }
    }
    uses
}

/// Returns the expiry of the token of `login`. It overlaps the events that have the same time. If the login timed out, the
/// first use of its token proves that it had been issued.
fn expiry(login: &TimedCall, uses: &BTreeMap<&Text, i128>, reading: Reading) -> Option<TimedCall> {
    let AuthOperation::Login { ttl: Some(ttl), .. } = login.call.call.operation else {
        return None;
    };
    let (token, _) = login.call.issued_token()?;
    let (issued_by, position) = match login.call.end {
        CallOutcome::Answered { position, .. } => (Some(login.end), position),
        _ => (uses.get(token).copied(), login.call.sent_position),
    };
    let (mut call, ttl) = (login.call.clone(), reading.shifts(ttl));
    call.call.operation = AuthOperation::Expire(token.clone());
    (call.client, call.sent) = ("the clock".into(), 0);
    if issued_by.is_some() {
        call.end = CallOutcome::Answered {
            answer: AuthResponse::Allowed(None),
            event: usize::MAX,
            position,
        };
    }
    let (start, end) = (
        login.start + ttl[0],
        issued_by.unwrap_or(login.end) + ttl[1],
    );
    Some(TimedCall { call, start, end })
}

/// A request or response: its time, the index of its call, whether it is the response, and its recorded position.
type Event = (i128, usize, bool, usize);

/// Numbers the requests and responses by time. Returns their times, and the ties of the strict reading.
fn number_events(
    calls: &mut [TimedCall],
    clock: Clock,
    reading: Reading,
) -> (Vec<Duration>, Vec<Range<usize>>) {
    calls.sort_by_key(|call| (call.start, call.end));
    let mut events = Vec::new();
    // Several threads or logs may share the name of a process, and its lines may be in any order.
    let (mut previous, mut shared, mut shuffled) =
        (BTreeMap::new(), BTreeSet::new(), BTreeSet::new());
    for (id, timed) in calls.iter().enumerate() {
        let client = &timed.call.client;
        if let Some(before) = previous.insert(client, timed) {
            shared.extend((before.end > timed.start).then_some(client));
            shuffled.extend((before.call.sent > timed.call.sent).then_some(client));
        }
        events.push((timed.start, id, false, timed.call.sent));
        if let CallOutcome::Answered { event, .. } = timed.call.end {
            events.push((timed.end, id, true, event));
        }
    }
    events.sort_unstable();
    let is_expiry =
        |it: &Event| matches!(calls[it.1].call.call.operation, AuthOperation::Expire(_));
    let is_instant =
        |it: &Event| calls[it.1].start == calls[it.1].end && calls[it.1].call.answer().is_some();
    let is_sequential = |tied: &[Event]| {
        let client = &calls[tied[0].1].call.client;
        let needs_line_order = tied.iter().filter(|it| it.2 && is_instant(it)).count() > 1;
        let is_unordered = shared.contains(client) || needs_line_order && shuffled.contains(client);
        let is_own = |it: &Event| calls[it.1].call.client == *client && !is_expiry(it);
        !client.ends_with(UNNAMED_CLIENT) && !is_unordered && tied.iter().all(is_own)
    };
    let (mut ties, mut offset) = (Vec::new(), 0);
    for tied in events.chunk_by_mut(|one, other| one.0 == other.0) {
        let is_ordered = !matches!(clock, Clock::Unordered(_));
        match reading {
            Reading::Strict(_) if !is_ordered || tied.iter().any(is_expiry) => {
                // Responses come first, then the calls that begin and end at this time, and then requests.
                tied.sort_by_key(|it| {
                    if is_instant(it) {
                        1
                    } else {
                        2 * u8::from(!it.2)
                    }
                });
                let start = tied.partition_point(|it| it.2 && !is_instant(it));
                let end = start + tied[start..].partition_point(is_instant);
                if end - start > 2 && !is_sequential(&tied[start..end]) {
                    tied[start..end].sort_by_key(|(_, _, is_response, _)| *is_response);
                    ties.push(offset + start..offset + end);
                }
            }
            _ if is_ordered => tied.sort_by_key(|(.., recorded)| *recorded),
            _ if is_sequential(tied) => {}
            _ => tied.sort_by_key(|(_, _, is_response, _)| *is_response),
        }
        offset += tied.len();
    }
    for (number, (_, id, is_response, _)) in events.iter().enumerate() {
        let call = &mut calls[*id].call;
        match &mut call.end {
            CallOutcome::Answered { event, .. } if *is_response => *event = number,
            _ => call.sent = number,
        }
    }
    let times = events.iter().map(|it| duration(it.0 - events[0].0));
    (times.collect(), ties)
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
