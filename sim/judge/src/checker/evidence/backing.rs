//! Whether an answer has anything behind it: an entry, or a view. What was done needs one of them, and no call needs many.

use super::describe;
use super::log::Log;
use super::run::{Call, Run};
use crate::checker::findings::Findings;
use crate::record::Op;

/// How often a member may decide one call in a view. Once is enough; only a login starts over, and gives up after as many
/// rounds. A refusal that is not final within them is sought for ever.
const DECISIONS_MAX: u64 = 8;

/// Checks every call that the client was told is done, and that none was decided without end.
pub(crate) fn check(run: &Run<'_>, log: &Log<'_>, findings: &mut Findings) {
    for call in run.calls.values() {
        if call.decisions > DECISIONS_MAX {
            let sentence = format!(
                "{} was decided {} times in a view of n{}, which goes on looking for another answer",
                describe::call(call),
                call.decisions,
                call.member
            );
            let shown = call.returned.map_or(call.invoked, |(end, _)| end);
            findings.violation(shown.event, "P17", &sentence, vec![call.number]);
        } else if call.is_ok() {
            check_call(call, log, findings);
        }
    }
}

fn check_call(call: &Call<'_>, log: &Log<'_>, findings: &mut Findings) {
    let Some((end, _)) = call.returned else {
        return;
    };
    let calls = vec![call.number];
    match log.decisive(call.number) {
        Some(entry) if entry.seen > end => {
            let sentence = format!(
                "{} was answered at {}, before any member had applied it",
                describe::call(call),
                describe::time(end)
            );
            findings.violation(end.event, "LIN", &sentence, calls);
        }
        Some(_) => {} // The replay compares what it says.
        None if call.is_read() && call.served.is_some() => {}
        // A health check shows no state.
        None if matches!(call.op, Op::Health { .. }) => {}
        // What a member did for it are calls of their own.
        None if call.op.place().is_some() => {}
        None if call.proposed => {
            let sentence = format!(
                "{} was acknowledged at {}, but no member ever applied it",
                describe::call(call),
                describe::time(end)
            );
            findings.violation(end.event, "P11", &sentence, calls);
        }
        None => {
            let sentence = format!(
                "nothing in the history says where {} was decided",
                describe::call(call)
            );
            findings.doubt(end.event, sentence, calls);
        }
    }
}
