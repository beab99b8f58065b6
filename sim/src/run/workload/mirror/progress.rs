//! The period in which the mirror must keep giving its signal to switch (P36).

use super::context::{MirrorContext, now};
use gatehouse::mirror::MirrorPhase;
use gatehouse_judge::workloads::GAP_MAX;
use gatehouse_plans::plan::MirrorSpec;
use std::ops::Range;
use std::time::Duration;

/// Time that the mirror gets to recover from a fault. It covers a call's timeout and the longest backoff.
pub(super) const RECOVERY_TIME: Duration = Duration::from_secs(25);

/// Notes a report of the mirror in `phase`, which follows one at `previous`. Enabling authentication ends the mirror's
/// watch, and the mirror compares all keys again if the source has compacted its position by then.
pub(super) fn note_interruption(context: &MirrorContext, phase: MirrorPhase, previous: Duration) {
    let is_caused_by_auth = (context.auth_enabled.get()).is_some_and(|at| now() < *at + GAP_MAX);
    match (phase, &mut context.evidence().interruption) {
        (MirrorPhase::Connecting, period @ None) if is_caused_by_auth => {
            *period = Some(now()..now() + RECOVERY_TIME);
        }
        (MirrorPhase::Following { .. }, Some(period)) => period.end = period.end.min(previous),
        _ => {}
    }
}

pub(super) fn calm_period(spec: &MirrorSpec) -> Range<Duration> {
    let last_end = spec
        .faults
        .iter()
        .map(|fault| fault.at_ms + fault.for_ms)
        .max();
    let start = last_end.map_or(Duration::ZERO, |ms| {
        Duration::from_millis(ms) + RECOVERY_TIME
    });
    // Without clients, the run can end at once.
    let end_ms = if spec.clients.is_empty() {
        0
    } else {
        spec.duration_ms
    };
    start..Duration::from_millis(end_ms)
}
