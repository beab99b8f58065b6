//! Checks that a call has no log entry if it was sent to a member whose removal had been committed (P38).

use crate::facts::gatehouse::{GatehouseFacts, describe};
use crate::property::Property;
use crate::record::{FORCE_NEW_CLUSTER_KIND, Op};
use crate::report::coverage::Rule;
use crate::report::findings::CheckFindings;

pub(crate) fn check(evidence: &GatehouseFacts<'_>, findings: &mut CheckFindings) {
    let (log, run) = (&evidence.log, evidence.run);
    for entry in log.entries().filter(|entry| entry.is_ok()) {
        let Some((removal, Op::MemberRemove { old })) = entry.call.map(|it| (it, run.call(it).op))
        else {
            continue;
        };
        // A removed member can be the one that forms a new cluster.
        if log
            .entries()
            .any(|it| it.applied.kind == FORCE_NEW_CLUSTER_KIND && it.applied.member == *old)
        {
            continue;
        }
        let later = run
            .calls
            .values()
            .filter(|call| call.member == *old && call.sent > entry.first_applied.event);
        for call in later.filter(|call| call.proposed) {
            findings.coverage.count(Rule::RemovedMember, true);
            if let Some(own) = log.deciding_entry(call.number) {
                let sentence = format!(
                    "{} was applied at index {}, but n{old} had been removed at index {}",
                    describe::call(call),
                    own.applied.index,
                    entry.applied.index
                );
                findings.violation(
                    own.first_applied.event,
                    Property::P38,
                    &sentence,
                    vec![call.number, removal],
                );
            }
        }
    }
}
