//! Orders events by their times, to find out whether the order of their lines can be trusted.

use super::auth::time_of;
use super::event::{JepsenEvent, JepsenEventType, abbreviate};
use super::parse_error::JepsenParseError;
use std::collections::BTreeMap;

/// Jepsen reads its clock a moment before it appends an event. So a time may be behind an earlier line's by the duration of
/// the shortest call, divided by this number.
const JITTER_DIVISOR: i128 = 10;

/// If the lines of `events` are not in the order of their times, sorts them by time, and returns the error that says so.
/// Events of different processes with equal times are concurrent.
///
/// # Errors
/// Fails if the times of one process run backwards.
pub(super) fn sort_by_time(
    events: &mut Vec<JepsenEvent<'_>>,
) -> Result<Option<JepsenParseError>, JepsenParseError> {
    // The place in the order of each process's last event, and that event.
    let mut last: BTreeMap<&str, ((i128, bool), &JepsenEvent<'_>)> = BTreeMap::new();
    let mut keys = Vec::new();
    let mut shortest = None;
    let mut latest = None;
    let mut inversions = Vec::new();
    for event in events.iter() {
        let own = last.get(event.process.as_ref()).copied();
        // An event without a time stays behind the line before it.
        let time = time_of(event).or(keys.last().map(|(time, _)| *time));
        let is_response = event.stage != JepsenEventType::Invoke;
        let key = (time.unwrap_or(i128::MIN), is_response);
        let key = own.map_or(key, |(before, _)| key.max(before));
        last.insert(&event.process, (key, event));
        keys.push(key);
        let Some(time) = time_of(event) else { continue };
        if let Some((before, earlier)) = own.and_then(|(_, it)| Some((time_of(it)?, it))) {
            if time < before {
                inversions.push((true, before - time, earlier, event));
            } else if is_response && time > before {
                shortest = Some(shortest.unwrap_or(i128::MAX).min(time - before));
            }
        }
        match latest {
            Some((before, earlier)) if time < before => {
                inversions.push((false, before - time, earlier, event))
            }
            _ => latest = Some((time, event)),
        }
    }
    let jitter = shortest.unwrap_or(0) / JITTER_DIVISOR;
    inversions.retain(|(_, lag, ..)| *lag > jitter);
    let worst = inversions
        .into_iter()
        .max_by_key(|(is_own, lag, ..)| (*is_own, *lag));
    let Some((is_own, _, earlier, event)) = worst else {
        return Ok(None);
    };
    let [before, time] =
        [earlier, event].map(|it| abbreviate(it.time.as_deref().unwrap_or_default()));
    let what = format!(
        "this event has the `:time` {time}, but an earlier line has {before}; sort the events by their times"
    );
    let error = JepsenParseError::new(event.at, what);
    if is_own {
        return Err(error);
    }
    let mut keyed = Vec::from_iter(keys.into_iter().zip(events.drain(..)));
    keyed.sort_by_key(|(key, _)| *key);
    events.extend(keyed.into_iter().map(|(_, event)| JepsenEvent {
        index: None,
        ..event
    }));
    Ok(Some(error))
}
