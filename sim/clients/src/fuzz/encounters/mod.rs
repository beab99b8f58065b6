//! Add-on workloads that set up specific races and edge cases, which random calls rarely produce. Each is used for some
//! seeds, appends its own clients to the plan, and has its own RNG.

pub(super) mod corners;
pub(super) mod crowd;
pub(super) mod edges;
pub(super) mod in_flight;
pub(super) mod last_moment;
pub(super) mod locks;
pub(super) mod options;
pub(super) mod outdated;
pub(super) mod races;
pub(super) mod upkeep;

use crate::plan::Step;
use gatehouse_judge::record::Op;

/// Inserts a set-up step before auth is enabled, while the anonymous set-up client still has all permissions.
pub(super) fn insert_before_auth_enable(setup: &mut Vec<Step>, op: Op) {
    let is_last = |step: &Step| step.op == Op::AuthEnable {};
    let at = setup.iter().position(is_last).unwrap_or(setup.len());
    setup.insert(at, Step::plain(op));
}
