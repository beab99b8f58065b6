//! Tells apart the writes that etcd has wrongly allowed during an alarm, because it applies those with other code.

use crate::facts::etcd::ReplayedLog;
use crate::report::causes;
use crate::report::findings::CheckFindings;
use crate::rules::keys::etcd_responses::is_denial;

pub(crate) fn mark_findings(log: &ReplayedLog<'_>, findings: &mut CheckFindings) {
    let denied = log.entries().filter(|(index, entry)| {
        entry.refusal.is_some_and(is_denial) && log.states[index - 1].has_alarm()
    });
    let calls = Vec::from_iter(denied.filter_map(|(_, entry)| entry.call));
    let causes = [
        causes::KEY_PERMISSION,
        causes::PREV_KV,
        causes::AUTH_PERMISSION,
        causes::LEASE_REVOKE,
    ];
    findings.add_detail(&causes, &calls, "during-alarm");
}
