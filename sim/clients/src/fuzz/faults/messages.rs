//! Adds message faults to some generated plans: for a while, individual messages between members are lost, delayed or
//! duplicated.

use crate::plan::{Cluster, Fault, FaultKind, FaultTime, MessageFaultRates, Span};
use crate::rng::Rng;

/// Fraction of the seeds that have message faults.
const SEED_SHARE: f64 = 0.2;

/// Choices for the fraction of messages that are lost, duplicated or delayed.
const FAULT_RATES: [f64; 4] = [0.0, 0.02, 0.1, 0.3];

/// Latest start of the fault, in milliseconds.
const AT_MS_MAX: u64 = 4_000;
/// Longest duration of the fault, in milliseconds. Some of these faults last as long as the clients run.
const FOR_MS_MAX: u64 = 6_000;

/// For some seeds, adds a message fault. It is appended, so that the other faults are not affected.
pub(in crate::fuzz) fn add(faults: &mut Vec<Fault>, cluster: &Cluster, rng: &mut Rng) {
    if cluster.members == 1 || !rng.chance(SEED_SHARE) {
        return;
    }
    let mut share = || *rng.pick(&FAULT_RATES).expect("not empty");
    let (lost, twice, late) = (share(), share(), share());
    let fates = MessageFaultRates {
        lost,
        twice,
        late,
        ms: Span {
            low: 0,
            high: *rng.pick(&[20, 100, 800]).expect("not empty"),
        },
    };
    let exactly = |number| Span {
        low: number,
        high: number,
    };
    faults.push(Fault {
        kind: FaultKind::Messages { fates },
        when: FaultTime {
            at_ms: exactly(rng.between(0, AT_MS_MAX)),
            for_ms: Some(exactly(rng.between(200, FOR_MS_MAX))),
            ..FaultTime::default()
        },
    });
}
