//! Checks that the audit records of v2 calls name their callers (property P24).

use crate::record::{History, HistoryEventKind, Op, V2ExtendedCall};
use crate::verdict::Verdict;
use serde::Deserialize;
use std::collections::BTreeSet;

/// One line of an audit log, reduced to the fields that say who made a v2 call.
#[derive(Default, Deserialize)]
#[serde(default)]
struct V2AuditRecord {
    protocol: String,
    call: String,
    decision: String,
    credential: String,
    user: String,
}

/// Returns a violation if a member's audit log has an allowed or denied v2 call without a credential, or with a
/// credential that no client has presented. `docs/audit.md` lets the credential be absent only if the call ended before
/// it was examined.
pub(super) fn check_callers(history: &History) -> Option<Verdict> {
    let mut presented = BTreeSet::from([("none", "")]);
    for event in &history.events {
        match &event.what {
            HistoryEventKind::Certified { user, .. } => {
                presented.insert(("certificate", user.as_str()));
            }
            HistoryEventKind::Invoke { op, .. } => {
                if let Op::V2 { user, .. } | Op::V2Extended(V2ExtendedCall { user, .. }) = &**op {
                    presented.insert(("password", user.as_str()));
                }
            }
            HistoryEventKind::AuditLog { member, lines } => {
                let is_wrong = |record: &V2AuditRecord| {
                    record.protocol == "v2"
                        && matches!(record.decision.as_str(), "allowed" | "denied")
                        && !presented.contains(&(record.credential.as_str(), record.user.as_str()))
                };
                let mut records = lines
                    .iter()
                    .filter_map(|line| serde_json::from_str(line).ok());
                if let Some(record) = records.find(is_wrong) {
                    let V2AuditRecord {
                        call,
                        decision,
                        credential,
                        user,
                        ..
                    } = record;
                    let sentence = format!(
                        "the audit log of n{member} has {call} as {decision} with the credential `{}` \
                         and the user `{}`, which no client presented",
                        credential.escape_debug(),
                        user.escape_debug()
                    );
                    return Some(Verdict::violation("P24", sentence, Vec::new()));
                }
            }
            _ => {}
        }
    }
    None
}
