//! Message faults: for a while, individual messages between members are lost, delayed or duplicated.

use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::plan::{FaultKind, MessageFaultRates, RandomRange};
use crate::rng::Rng;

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
