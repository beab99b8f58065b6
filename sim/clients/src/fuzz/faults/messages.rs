//! Message faults: for a while, individual messages between members are lost, delayed or duplicated.

use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::steps::exactly;
use crate::plan::{ClusterSpec, Fault, FaultKind, FaultTime, MessageFaultRates, RandomRange};
use crate::rng::Rng;

/// Probability that a broad plan (a generated test plan with many workloads) gets a fault that drops, delays or
/// duplicates messages between members.
const SEED_SHARE: f64 = 0.2;

/// Choices for the fraction of messages that are lost, duplicated or delayed.
const FAULT_RATES: [f64; 4] = [0.0, 0.02, 0.1, 0.3];

/// Latest start time of a fault that drops, delays or duplicates messages, in milliseconds after the clients have
/// started.
const AT_MS_MAX: u64 = 4_000;
/// Longest duration of a fault that drops, delays or duplicates messages, in milliseconds. The value is so high that
/// some of these faults last as long as the clients run.
const FOR_MS_MAX: u64 = 6_000;

/// In a random share of the plans, adds a fault that drops, delays or duplicates messages. The new fault goes at the
/// end of `faults`, so that the random choices for the other faults stay the same.
pub(in crate::fuzz) fn add_broad(faults: &mut Vec<Fault>, cluster: &ClusterSpec, rng: &mut Rng) {
    if cluster.members == 1 || !rng.chance(SEED_SHARE) {
        return;
    }
    let mut share = || rng.one_of(&FAULT_RATES);
    let (lost, twice, late) = (share(), share(), share());
    let fates = MessageFaultRates {
        lost,
        twice,
        late,
        ms: RandomRange {
            low: 0,
            high: rng.one_of(&[20, 100, 800]),
        },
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

/// Adds a fault that delays and reorders messages for the whole duration of a focused plan (a short generated test plan
/// with one workload). In some plans, the fault also drops or duplicates messages.
pub(super) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let fates = MessageFaultRates {
        lost: rng.one_of(&[0.0, 0.1]),
        twice: rng.one_of(&[0.0, 0.3]),
        late: rng.one_of(&[0.15, 0.4]),
        ms: RandomRange {
            low: 0,
            high: rng.one_of(&[150, 500]),
        },
    };
    builder.add_fault(FaultKind::Messages { fates }, 50, 2 * builder.duration_ms);
}
