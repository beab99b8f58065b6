//! Collects the calls of one or more files into a history of the model `auth`.

use super::super::auth_arguments::Arguments;
use super::super::calls::build_history;
use super::super::event::{JepsenEvent, JepsenEventType, as_denial, field_name};
use super::super::parse_error::JepsenParseError;
use super::super::source::Source;
use super::decoder::AuthEventDecoder;
use super::resolution::readings;
use super::times::{TimeUnit, Times, are_ordered};
use crate::auth::{
    Auth, AuthCheck, AuthOperation, AuthResponse, Caller, Clock, Doubt, InputNotes, Level,
    TimedCall, UNNAMED_CLIENT,
};
use gatehouse_judge::linearizability::RecordedCall;
use gatehouse_judge::text::Text;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

/// Maximum number of errors or fields that a warning lists.
const LISTED_MAX: usize = 8;

/// Unknown fields that cannot bear on access. `auth_recorder.py` names its version in the first.
const HARMLESS_FIELDS: &str =
    "recorder id request-id trace-id span-id index comment latency latency-ms duration-ms";

/// The field in which `auth_recorder.py` says why it gave up.
const GAVE_UP: &str = "gave-up";

/// Values that a program may log for a read that returned none, such as Go's zero values.
const ZERO_VALUES: [&str; 6] = ["\"\"", "0", "\"0\"", "false", "[]", "{}"];

const UNCERTAIN_UNIT: &str = "the unit of the times is uncertain";
const SET_UNIT: &str = "set it with --time-unit";

#[derive(Default)]
pub(in super::super) struct AuthReader {
    /// Each call with the number of its file.
    calls: Vec<(usize, TimedCall)>,
    notes: InputNotes,
    /// The successful login of each token.
    logins: BTreeMap<Text, AuthOperation>,
    position_unit: &'static str,
    time_units: BTreeSet<&'static str>,
    /// The first and the last time of each file.
    spans: Vec<(i128, i128)>,
    longest_ttl: Option<Duration>,
    is_unordered: bool,
    is_unit_doubtful: bool,
    has_long_calls: bool,
}

impl AuthReader {
    /// Adds the calls of a file. `merged` is its name, if the history has several.
    pub(in super::super) fn add(
        &mut self,
        source: &Source<'_>,
        merged: Option<&Path>,
        unit: Option<TimeUnit>,
        needs_times: bool,
        ignored_fields: &[String],
    ) -> Result<(), JepsenParseError> {
        let decoder = AuthEventDecoder::new(&source.events);
        let history = build_history(source.text, &source.events, &decoder)?;
        let prefix = merged.map_or_else(String::new, |file| format!("{}: ", file.display()));
        self.note_errors(source, decoder, &prefix);
        self.note_unknown_fields(source, ignored_fields, &prefix);
        self.position_unit = history.unit;
        // A history does not number the events of this type.
        let events = Vec::from_iter(
            source
                .events
                .iter()
                .filter(|it| it.stage != JepsenEventType::Info),
        );
        let answered = history.calls.iter().filter(|it| it.answer().is_some());
        let answered = Vec::from_iter(answered.map(|it| (it.sent, it.interval().returned)));
        for call in &history.calls {
            if let AuthOperation::Login { ttl, .. } = call.call.operation {
                self.longest_ttl = self.longest_ttl.max(ttl);
            }
        }
        let needs_times = needs_times || self.longest_ttl.is_some();
        self.is_unordered |= merged.is_some() || source.has_rows();
        let times = match Times::of(&events, &answered, unit, source.has_rows()) {
            Ok(Times {
                nanoseconds,
                description,
                is_doubtful,
                has_long_calls,
            }) => {
                self.is_unordered |= !nanoseconds.is_sorted();
                self.is_unit_doubtful |= is_doubtful;
                self.has_long_calls |= has_long_calls;
                self.time_units.extend(events.first().map(|_| description));
                let all = nanoseconds.iter().copied();
                self.spans.extend(all.clone().min().zip(all.max()));
                nanoseconds
            }
            Err(error) if needs_times || self.is_unordered || !are_ordered(&events) => {
                return Err(error);
            }
            Err(_) => {
                if events.iter().any(|event| event.time.is_some()) {
                    let warning =
                        "some times are missing or unreadable, so the order of the lines was used";
                    self.notes.warnings.push(warning.to_owned());
                }
                vec![0; events.len()]
            }
        };
        for mut call in history.calls {
            let last = call
                .answer()
                .map_or(call.sent, |_| call.interval().returned);
            let (start, end) = (times[call.sent], times[last]);
            if end < start {
                let what = "the time of this response is before that of its request";
                return Err(JepsenParseError::new(events[last].at, what));
            }
            self.add_login(&call, events[last])?;
            let is_named = !events[last].process.is_empty();
            let client = if is_named {
                &call.client
            } else {
                UNNAMED_CLIENT
            };
            call.client = format!("{prefix}{client}").into();
            self.calls
                .push((self.spans.len(), TimedCall { call, start, end }));
        }
        Ok(())
    }

    pub(in super::super) fn finish(
        mut self,
        level: Level,
        tolerance: Option<Duration>,
        initial_value: Text,
    ) -> Result<AuthCheck, JepsenParseError> {
        self.remove_reused_labels()?;
        let clock = match tolerance.or(self.is_unordered.then_some(Duration::ZERO)) {
            _ if self.time_units.is_empty() => Clock::Missing,
            Some(tolerance) => Clock::Unordered(tolerance),
            None => Clock::Ordered,
        };
        let times = self.calls.iter().flat_map(|(_, it)| [it.start, it.end]);
        let is_ordered_by_time = matches!(clock, Clock::Unordered(_));
        if is_ordered_by_time && self.calls.len() > 1 && times.clone().min() == times.max() {
            let what = "all times are equal, so the calls have no order; record more digits";
            return Err(JepsenParseError::new(0, what));
        }
        let (recording, strict) = readings(
            std::mem::take(&mut self.calls),
            clock,
            self.position_unit,
            initial_value,
        );
        let bound = level.bound().filter(|bound| *bound < Duration::MAX);
        let length = recording
            .times
            .last()
            .map(|it| it.saturating_sub(tolerance.unwrap_or_default()));
        let is_too_long = |time| length.is_some_and(|length| time >= length);
        let is_short = bound.is_some_and(is_too_long);
        let unit_error = |subject| {
            let what =
                format!("{subject} is longer than the history, and {UNCERTAIN_UNIT}; {SET_UNIT}");
            Err(JepsenParseError::new(0, what))
        };
        if self.is_unit_doubtful && self.longest_ttl.max(tolerance).is_some_and(is_too_long) {
            return unit_error("a `ttl` or the clock tolerance");
        }
        let (starts, ends): (Vec<_>, Vec<_>) = self.spans.iter().copied().unzip();
        // If seconds are really milliseconds, delays only seem longer, but tokens seem to expire too early.
        let needs_unit = self.longest_ttl.is_some()
            || self.is_unit_doubtful && bound.max(tolerance) > Some(Duration::ZERO);
        if self.is_unit_doubtful || self.has_long_calls {
            match needs_unit {
                true => self.doubt(UNCERTAIN_UNIT, SET_UNIT),
                false => self
                    .notes
                    .warnings
                    .push(format!("{UNCERTAIN_UNIT}; {SET_UNIT}")),
            }
        }
        if is_short {
            let warning = "the bound is longer than the history, so no delay can exceed it";
            self.notes.warnings.push(warning.to_owned());
        }
        if tolerance.is_none() && starts.iter().max() > ends.iter().min() {
            let advice = "check that they use the same clock and time zone, and confirm that with --clock-tolerance";
            self.doubt("one file ends before another begins", advice);
        }
        self.notes.times =
            (clock != Clock::Missing).then(|| Vec::from_iter(self.time_units).join(" and "));
        let check = AuthCheck::new(recording, strict, level, self.notes);
        // A violation of a bound that covers the whole history is one in every unit.
        if is_short && self.is_unit_doubtful && check.report().violations.is_empty() {
            return unit_error("the bound");
        }
        Ok(check)
    }

    fn add_login(
        &mut self,
        call: &RecordedCall<Auth>,
        response: &JepsenEvent<'_>,
    ) -> Result<(), JepsenParseError> {
        if let login @ AuthOperation::Login { ttl, .. } = &call.call.operation
            && let Some(token) = call.answer().and_then(AuthResponse::result)
            && let Some(earlier) = self.logins.insert(token.clone(), login.clone())
            && (earlier != *login || ttl.is_some())
        {
            let what = "a login with another user, password or expiry returned this token too; give each token its own label";
            return Err(JepsenParseError::new(response.at, what));
        }
        Ok(())
    }

    /// A recorder may reuse the label of a login that timed out. The label then names the token of the other login.
    fn remove_reused_labels(&mut self) -> Result<(), JepsenParseError> {
        let mut removed = BTreeMap::new();
        let calls = self.calls.iter_mut().rev().map(|(_, timed)| timed);
        let unknown = calls.filter(|it| it.call.answer().is_none() && !it.call.is_withdrawn());
        for TimedCall { call, start, .. } in unknown {
            let login = call.call.operation.clone();
            if let AuthOperation::Login { token, .. } = &mut call.call.operation
                && let Some(label) = token.clone()
                && *self.logins.entry(label).or_insert_with(|| login.clone()) != login
            {
                removed.extend(token.take().map(|label| (label, (*start, call.sent))));
            }
        }
        let mut calls = Vec::from_iter(self.calls.iter().map(|(_, timed)| timed));
        calls.sort_by_key(|it| it.start);
        for TimedCall { call, start, .. } in calls {
            let is_allowed = matches!(call.answer(), Some(AuthResponse::Allowed(_)));
            if let AuthOperation::Login { token, .. } = &call.call.operation {
                let issued = call.answer().map_or(token.as_ref(), AuthResponse::result);
                if let Some(label) = issued.filter(|_| !call.is_withdrawn()) {
                    removed.remove(label);
                }
            } else if let AuthOperation::Access(Caller::Token(label), ..) = &call.call.operation
                && is_allowed
                && removed
                    .get(label)
                    .is_some_and(|it| *it < (*start, call.sent))
            {
                let what = "the token of a login that timed out was used, and a different login has its label too; give each token its own label";
                return Err(JepsenParseError::new(0, what));
            }
        }
        Ok(())
    }

    fn doubt(&mut self, cause: impl Into<String>, advice: impl Into<String>) {
        self.notes.doubts.push(Doubt::new(cause, advice));
    }

    fn note_errors(&mut self, source: &Source<'_>, decoder: AuthEventDecoder<'_>, prefix: &str) {
        if decoder.ignored_denials.get() > 0 {
            let advice = "record a denial with the error `denied`, or with `allowed: false`; to have the rejection of an expired token ignored, use the error `outdated-token`";
            self.doubt(
                format!("{prefix}calls were ignored whose errors look like denials"),
                advice,
            );
        }
        let mut errors = Vec::from_iter(decoder.ignored.into_inner());
        errors.sort_by_key(|(_, (count, _))| Reverse(*count));
        let errors = Vec::from_iter(errors.iter().take(LISTED_MAX).map(|(code, (count, at))| {
            format!("{count} {code} (first on line {})", source.line_of(*at))
        }));
        if !errors.is_empty() {
            self.notes
                .warnings
                .push(format!("{prefix}ignored errors: {}", errors.join(", ")));
        }
        let summary = |what: &str, is_selected: &dyn Fn(&JepsenEvent<'_>) -> bool| {
            let mut events = source.events.iter().filter(|it| is_selected(it));
            let line = source.line_of(events.next()?.at);
            Some(format!(
                "{prefix}{what}: {} (first on line {line})",
                1 + events.count()
            ))
        };
        self.notes
            .warnings
            .extend(summary("errors read as unknown outcomes", &|it| {
                source.has_rows() && it.has_error && it.stage == JepsenEventType::Info
            }));
        let writes = source.events.iter().filter(|it| it.f == "write");
        let written = BTreeSet::from_iter(writes.filter_map(|it| Arguments::of(it).ok()?.value()));
        let contradictions = summary(
            "calls that did not succeed despite `allowed: true`, a successful status or a returned value",
            &|it| contradicts_its_failure(it, source.has_rows(), &written),
        );
        if let Some(cause) = contradictions {
            self.doubt(cause, "if such a call was allowed, give it an end and no error; otherwise remove that field");
        }
    }

    fn note_unknown_fields(&mut self, source: &Source<'_>, ignored: &[String], prefix: &str) {
        let mut fields = source.ignored_fields.clone();
        if fields.remove(GAVE_UP) {
            let advice = "the field `gave-up` in the history has the reason";
            self.doubt("the recorder gave up before the end of its test", advice);
        }
        for name in HARMLESS_FIELDS
            .split(' ')
            .chain(ignored.iter().map(String::as_str))
        {
            fields.remove(&field_name(name));
        }
        let names = Vec::from_iter(fields.into_iter().take(LISTED_MAX));
        if !names.is_empty() {
            let advice = format!(
                "express them with known fields, such as `deny`, `ttl` and `node`; if they have no bearing on access, add --ignore-fields {}",
                names.join(",")
            );
            self.doubt(
                format!("{prefix}unknown fields: {}", names.join(", ")),
                advice,
            );
        }
    }
}

/// Whether `event` ends a call that was not allowed, but has a sign that it was. `written` holds the values of all writes.
fn contradicts_its_failure(
    event: &JepsenEvent<'_>,
    is_row: bool,
    written: &BTreeSet<Text>,
) -> bool {
    let mut arguments = Arguments::of(event).ok();
    let flag = arguments.as_mut().and_then(|it| it.flag("allowed").ok()?);
    let is_allowed = event.is_allowed.or(flag);
    let has_failed = match event.stage {
        JepsenEventType::Invoke => false,
        JepsenEventType::Ok => is_allowed == Some(false),
        JepsenEventType::Fail | JepsenEventType::Info => true,
    };
    // Many APIs send a denial in the body of a successful response.
    let is_denied = is_allowed == Some(false) || event.error_code.and_then(as_denial).is_some();
    let is_delivery = event.f == "event" && is_row;
    let value = arguments.and_then(|mut it| it.value());
    let has_value = value.is_some_and(|it| {
        it.as_str() != "nil" && (written.contains(&it) || !ZERO_VALUES.contains(&it.as_str()))
    });
    has_failed
        && (is_allowed == Some(true)
            || event.reports_success && !is_denied
            || has_value && (event.f == "read" || is_delivery))
}
