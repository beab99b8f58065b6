//! Checks that the mirror keeps giving its signal to switch while clients work and no fault is active (P36). P30 says
//! what the destination must have at each such signal.

use super::evidence::MirrorEvidence;
use gatehouse_clients::plan::MirrorSpec;
use gatehouse_judge::finding::RunFinding;
use gatehouse_judge::property::Property;
use std::ops::Range;
use std::time::Duration;

/// Time that the mirror gets to recover from a fault. It covers a call's timeout and the longest backoff.
const RECOVERY_TIME: Duration = Duration::from_secs(25);

/// Longest time without a report of `0 revisions behind`.
const GAP_MAX: Duration = Duration::from_secs(10);

/// `docs/moving.md`: the mirror "stops showing a measurement that is three seconds old".
const MEASUREMENT_AGE_MAX: Duration = Duration::from_secs(3);

/// Whether the clients of `spec` work long enough after its faults for the check to apply.
pub(crate) fn has_calm_period(spec: &MirrorSpec) -> bool {
    let calm = calm_period(spec);
    calm.start + GAP_MAX < calm.end
}

/// Checks the run of `spec`, whose clients and faults began at `start`.
pub(super) fn check(
    evidence: &MirrorEvidence,
    spec: &MirrorSpec,
    start: Duration,
) -> Result<(), RunFinding> {
    let calm = calm_period(spec);
    let (mut last, end) = (start + calm.start, start + calm.end);
    let zeros = evidence.zeros.iter();
    let shown = zeros.filter(|zero| zero.reported < zero.measured + MEASUREMENT_AGE_MAX);
    let reports = shown.map(|zero| zero.reported.min(end));
    for time in reports.chain([end]) {
        if time > last + GAP_MAX && evidence.exit.is_none() {
            let sentence = format!(
                "no fault was active, but the mirror did not report `0 revisions behind` from {:.3} s to {:.3} s",
                last.as_secs_f64(),
                time.as_secs_f64()
            );
            return Err(RunFinding::violation(Property::P36, sentence));
        }
        last = last.max(time);
    }
    Ok(())
}

fn calm_period(spec: &MirrorSpec) -> Range<Duration> {
    let last_end = spec
        .faults
        .iter()
        .map(|fault| fault.at_ms + fault.for_ms)
        .max();
    let start = last_end.map_or(Duration::ZERO, |ms| {
        Duration::from_millis(ms) + RECOVERY_TIME
    });
    start..Duration::from_millis(spec.duration_ms)
}
