//! Infers the resolution of times from their values, and prepares the two readings of rounded times.

use crate::auth::{Clock, Reading, Recording, TimedCall};
use gatehouse_judge::text::Text;
use std::collections::BTreeMap;

/// The coarsest resolution, in nanoseconds. Spreadsheets drop the seconds of a date.
const MINUTE: i128 = 60_000_000_000;

/// Factor up to which one log may seem coarser than another by chance.
const CHANCE_FACTOR: i128 = 10;

/// Finest resolution that the starts or the ends of a log are taken to have alone, in nanoseconds.
const MILLISECOND: i128 = 1_000_000;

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
    // The resolutions of the starts and of the ends.
    let mut steps: BTreeMap<_, [Option<i128>; 2]> = BTreeMap::new();
    for (file, timed) in &calls {
        let times = [Some(timed.start), timed.call.answer().map(|_| timed.end)];
        for (step, time) in steps
            .entry(log_of(*file, timed))
            .or_default()
            .iter_mut()
            .zip(times)
        {
            // Time 0 stands for the set-up of a test, or for a missing clock.
            if let Some(time) = time.filter(|it| *it != 0) {
                let step = step.get_or_insert(MINUTE);
                while time % *step != 0 {
                    *step /= if *step == MINUTE { 60 } else { 10 };
                }
            }
        }
    }
    let finest = steps
        .values()
        .flatten()
        .flatten()
        .copied()
        .min()
        .unwrap_or(1);
    let mut resolutions = BTreeMap::from_iter(steps.into_iter().filter_map(|(log, steps)| {
        let (fine, coarse) = (
            steps.into_iter().flatten().min()?,
            steps.into_iter().flatten().max()?,
        );
        // A web server logs a rounded time and an exact duration. Their sum has more digits, but the same error.
        // Times such as 1.0 to 1.1 count as exact unless another log is finer, because people write examples that way.
        let has_durations = coarse >= MILLISECOND && coarse > CHANCE_FACTOR * finest;
        Some((log, if has_durations { coarse } else { fine }))
    }));
    resolutions.retain(|_, resolution| *resolution > CHANCE_FACTOR * finest);
    let coarsest = resolutions.values().copied().max().unwrap_or(finest);
    let strict = (coarsest > 1).then(|| {
        let truncated = calls.iter().map(|(file, timed)| {
            // A start that was computed from a rounded end can be in the next step.
            let error = resolutions
                .get(&log_of(*file, timed))
                .map_or(0, |it| it - finest);
            let latest = timed
                .call
                .answer()
                .map_or(timed.start, |_| timed.end.min(timed.start + error));
            let [start, end] = [latest, timed.end].map(|it| it - it.rem_euclid(coarsest));
            TimedCall {
                call: timed.call.clone(),
                start,
                end,
            }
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
