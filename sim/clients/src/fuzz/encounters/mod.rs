//! Who meets whom by design: moments that chance alone seldom brings about. Each kind is in some seeds, adds clients of its
//! own behind the others, and draws on its own.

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

/// Adds a step to the set-up that only works as long as everybody may do everything.
pub(super) fn before_auth_is_on(setup: &mut Vec<Step>, op: Op) {
    let is_last = |step: &Step| step.op == Op::AuthEnable {};
    let at = setup.iter().position(is_last).unwrap_or(setup.len());
    setup.insert(at, Step::plain(op));
}
