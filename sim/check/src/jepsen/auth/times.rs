//! Parses the times of events, and detects their unit.

use super::super::event::{JepsenEvent, is_never};
use super::super::parse_error::JepsenParseError;
use super::dates;
use std::ops::Range;

const BILLION: i128 = 1_000_000_000;

/// Unix times from 2001 to 2096, in nanoseconds.
const DATES: Range<i128> = BILLION * BILLION..4 * BILLION * BILLION;

/// Longest history whose unit is inferred from its date, in nanoseconds.
const WEEK: i128 = 7 * 86_400 * BILLION;

/// Distance between two Unix times from which they are taken to have different units, in nanoseconds.
const DECADE: i128 = 520 * WEEK;

/// Shortest plausible duration of a typical call, in nanoseconds.
const CALL_MIN: i128 = 20_000;

/// Unit of the numeric times in a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TimeUnit {
    /// As from Python's `time.time()`.
    Seconds,
    /// As from JavaScript's `Date.now()`.
    Milliseconds,
    /// As from Go's `UnixMicro`.
    Microseconds,
    /// As in Jepsen's histories.
    Nanoseconds,
}

impl TimeUnit {
    fn name(self) -> &'static str {
        match self {
            Self::Seconds => "seconds",
            Self::Milliseconds => "milliseconds",
            Self::Microseconds => "microseconds",
            Self::Nanoseconds => "nanoseconds",
        }
    }

    /// Converts billionths of this unit to nanoseconds.
    fn nanoseconds(self, billionths: i128) -> i128 {
        billionths
            / match self {
                Self::Seconds => 1,
                Self::Milliseconds => 1_000,
                Self::Microseconds => 1_000_000,
                Self::Nanoseconds => BILLION,
            }
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Notation {
    Number,
    Zoned,
    Local,
}

pub(super) struct Times {
    pub(super) nanoseconds: Vec<i128>,
    pub(super) description: &'static str,
    /// Whether the unit is a default in which calls are implausibly short, or another unit fits too.
    pub(super) is_doubtful: bool,
    /// Whether seconds are only the default, and calls take so long in them that the times may be milliseconds.
    pub(super) has_long_calls: bool,
}

impl Times {
    /// Returns the times of `events`. `calls` holds the indices of the request and the response of each answered call.
    pub(super) fn of(
        events: &[&JepsenEvent<'_>],
        calls: &[(usize, usize)],
        unit: Option<TimeUnit>,
        has_rows: bool,
    ) -> Result<Times, JepsenParseError> {
        let (mut times, mut notation) = (Vec::new(), None);
        for event in events {
            let what = match event.time.as_deref().map(parse) {
                Some(_) if event.time.as_deref().is_some_and(is_never) => {
                    "this time stands for infinity; leave out the response of a call that never returned"
                }
                Some(Some((time, own))) if *notation.get_or_insert(own) == own => {
                    times.push(time);
                    continue;
                }
                Some(Some(_)) => "the times mix numbers, dates with a zone and dates without one",
                Some(None) => {
                    "a time must be a number, or a date with its full year and with no zone but UTC or an offset, such as 2026-05-01T12:00:00.250Z"
                }
                None => {
                    "a bound on staleness needs `:time` in every event, and so do a `:ttl`, merged files and events that are out of order"
                }
            };
            return Err(JepsenParseError::new(event.at, what));
        }
        let (mut description, mut is_doubtful, mut has_long_calls) = ("ISO 8601", false, false);
        if notation == Some(Notation::Number) {
            let mut durations =
                Vec::from_iter(calls.iter().map(|(start, end)| times[*end] - times[*start]));
            durations.sort_unstable();
            let typical = durations.get(durations.len() / 2).copied().unwrap_or(0);
            let has_fractions = events
                .iter()
                .flat_map(|it| &it.time)
                .any(|it| it.contains('.'));
            let dated = unit_of_dates(&times, typical);
            // Events have Jepsen's nanoseconds by default, and a monotonic clock in that unit can look like a date.
            let is_default =
                unit.is_none() && !has_rows && !has_fractions && typical >= CALL_MIN * BILLION;
            let unit = unit
                .or(is_default.then_some(TimeUnit::Nanoseconds))
                .or(dated);
            // A spreadsheet's dates are days with fractions.
            is_doubtful = unit.is_none() && (1..CALL_MIN).contains(&typical);
            has_long_calls = unit.is_none() && typical > BILLION && !DATES.contains(&times[0]);
            let unit = unit.or(has_fractions.then_some(TimeUnit::Seconds));
            if unit.is_none() && has_rows {
                let what = "cannot detect the unit of the times; set it with --time-unit";
                return Err(JepsenParseError::new(events[0].at, what));
            }
            is_doubtful |= unit.is_none() || is_default && dated == Some(TimeUnit::Microseconds);
            let unit = unit.unwrap_or(TimeUnit::Nanoseconds);
            // Smaller numbers are no dates, as in calls that set up a test at time 0.
            let mut dates = times.iter().zip(events).filter(|it| *it.0 >= DATES.start);
            if let Some((first, _)) = dates.next()
                && let Some((_, event)) =
                    dates.find(|it| unit.nanoseconds(it.0 - first).abs() > DECADE)
            {
                let what =
                    "the times seem to mix units; read each log from its own file with --merge";
                return Err(JepsenParseError::new(event.at, what));
            }
            times.iter_mut().for_each(|it| *it = unit.nanoseconds(*it));
            description = unit.name();
        }
        Ok(Times {
            nanoseconds: times,
            description,
            is_doubtful,
            has_long_calls,
        })
    }
}

/// Whether those of `events` that have a readable time are in order.
pub(super) fn are_ordered(events: &[&JepsenEvent<'_>]) -> bool {
    events.iter().filter_map(|it| time_of(it)).is_sorted()
}

/// Returns the time of `event` in an unknown unit, if it has a readable one.
pub(in crate::jepsen) fn time_of(event: &JepsenEvent<'_>) -> Option<i128> {
    Some(parse(event.time.as_deref()?)?.0)
}

/// Returns the unit in which `times` are Unix times, and a `typical` call takes at most a second.
fn unit_of_dates(times: &[i128], typical: i128) -> Option<TimeUnit> {
    use TimeUnit::{Microseconds, Milliseconds, Nanoseconds, Seconds};
    let (first, last) = (*times.iter().min()?, *times.iter().max()?);
    [Seconds, Milliseconds, Microseconds, Nanoseconds]
        .into_iter()
        .find(|unit| {
            DATES.contains(&unit.nanoseconds(first))
                && unit.nanoseconds(last - first) < WEEK
                && unit.nanoseconds(typical) <= BILLION
        })
}

/// Returns a number in billionths, or a date in nanoseconds since 1970.
fn parse(text: &str) -> Option<(i128, Notation)> {
    if let Some(number) = billionths(text.strip_suffix('N').unwrap_or(text)) {
        return Some((number, Notation::Number));
    }
    Some(match dates::parse(text)? {
        (time, true) => (time, Notation::Zoned),
        (time, false) => (time, Notation::Local),
    })
}

/// Parses a decimal number without rounding it to an `f64`, which cannot hold a Unix time in nanoseconds.
fn billionths(text: &str) -> Option<i128> {
    let number = text.parse::<f64>().ok().filter(|it| it.abs() < 1e20)?;
    if text.contains(['e', 'E']) {
        return billionths(&number.to_string());
    }
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    format!("{whole}{fraction:0<9.9}").parse().ok()
}
