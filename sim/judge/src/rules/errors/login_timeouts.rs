//! Checks that a member gives up on a login only if it has a reason (P17).
//!
//! A timeout leaves the outcome unknown, so no other check notices a member that times out instead of rejecting a wrong
//! password.

use crate::facts::gatehouse::describe;
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::property::Property;
use crate::record::{Op, Outcome};
use crate::report::findings::CheckFindings;

/// Lower bound on a member's request timeout, in microseconds. The real timeout is several times as long, which leaves
/// room for clock drift.
const REQUEST_TIMEOUT_US_MIN: u64 = 1_000_000;

/// Number of changes of the user's credentials during one login after which a member may give up (`docs/auth.md`).
const CHANGES_TO_GIVE_UP: usize = 8;

/// Reports each login that was never proposed and timed out before its deadline, unless the user's credentials changed
/// [`CHANGES_TO_GIVE_UP`] times during the call.
pub(crate) fn check(pass: &RaftLogReplayState<'_>, findings: &mut CheckFindings) {
    for call in pass.evidence.run.calls.values() {
        let (Op::Login { user, .. }, Some((end, Outcome::Unknown { message, .. }))) =
            (call.op, call.returned())
        else {
            continue;
        };
        let is_early = end.at_us.saturating_sub(call.sent_us) < REQUEST_TIMEOUT_US_MIN;
        if message != "etcdserver: request timed out" || call.proposed || !is_early {
            continue;
        }
        let window = pass.evidence.bounds.of_call(call.number);
        let is_replayed = pass.stop_index > pass.evidence.log.end;
        let changes = pass
            .epoch_changes(user, window.local_low, window.high)
            .count();
        if is_replayed && changes < CHANGES_TO_GIVE_UP {
            let sentence = format!(
                "{} timed out before its deadline, although {user}'s credentials changed only {changes} times meanwhile",
                describe::call(call)
            );
            findings.violation(end.event, Property::P17, &sentence, vec![call.number]);
        }
    }
}
