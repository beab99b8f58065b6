//! Infers the resolution of times from their values, and prepares the two readings of rounded times.

use crate::auth::{Clock, Reading, Recording, TimedCall};
use gatehouse_judge::text::Text;
use std::collections::BTreeMap;

/// The coarsest resolution, in nanoseconds. Spreadsheets drop the seconds of a date.
const MINUTE: i128 = 60_000_000_000;

/// Factor up to which one log may seem coarser than another by chance.
const CHANCE_FACTOR: i128 = 10;

/// Returns the lenient reading of `calls`, and the strict one unless the times are exact. Each call comes with the number
/// of its file. A file may join several logs, so its changes and its accesses have their own resolution at each node.
pub(super) fn readings(
    calls: Vec<(usize, TimedCall)>,
    clock: Clock,
    unit: &'static str,
    initial_value: Text,
) -> (Recording, Option<Recording>) {
    let log_of = |file: usize, it: &TimedCall| {
        let call = &it.call.call;
        (file, call.operation.is_access(), call.node.clone())
    };
    let mut resolutions = BTreeMap::new();
    for (file, call) in &calls {
        // Time 0 stands for the set-up of a test, or for a missing clock.
        for time in [call.start, call.end].into_iter().filter(|it| *it != 0) {
            let resolution = resolutions.entry(log_of(*file, call)).or_insert(MINUTE);
            while time % *resolution != 0 {
                *resolution /= if *resolution == MINUTE { 60 } else { 10 };
            }
        }
    }
    let finest = resolutions.values().copied().min().unwrap_or(1);
    resolutions.retain(|_, resolution| *resolution > CHANCE_FACTOR * finest);
    let coarsest = resolutions.values().copied().max().unwrap_or(finest);
    let strict = (coarsest > 1).then(|| {
        let truncated = calls.iter().map(|(_, timed)| TimedCall {
            call: timed.call.clone(),
            start: timed.start - timed.start.rem_euclid(coarsest),
            end: timed.end - timed.end.rem_euclid(coarsest),
        });
        let reading = Reading::Strict(coarsest);
        Recording::read(
            truncated.collect(),
            clock,
            reading,
            unit,
            initial_value.clone(),
        )
    });
    let widened = calls.into_iter().map(|(file, mut call)| {
        call.end += resolutions
            .get(&log_of(file, &call))
            .map_or(0, |it| it - finest);
        call
    });
    let reading = Reading::Lenient { finest, coarsest };
    let lenient = Recording::read(widened.collect(), clock, reading, unit, initial_value);
    (lenient, strict)
}
