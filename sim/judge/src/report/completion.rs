//! Completes a finding with what all rules would derive from the history in the same way.

use super::explaining_calls;
use crate::property::Property;
use crate::record::calls::{self, Call};
use crate::record::{AnnotationKind, History, Outcome, words};
use crate::verdict::Verdict;
use std::collections::BTreeMap;

/// Adds the causes and the signature, and shortens the observation.
pub(crate) fn complete(finding: &mut Verdict, history: &History) {
    if !finding.is_failure() {
        return;
    }
    let calls = calls::read(history);
    explaining_calls::add(finding, history, &calls);
    if finding.property() == Some(Property::P9) {
        let mut differences = history
            .annotations()
            .filter(|it| it.kind == AnnotationKind::Disagreement);
        if let Some(difference) =
            differences.find(|it| finding.subjects.members.contains(&it.member))
        {
            finding.add_remark(&format!("at the end, {}", difference.description));
        }
    }
    if finding.signature.is_empty() {
        finding.signature = signature(finding, &calls);
    }
    for call in calls.values() {
        if shorten_mentions(call, &mut finding.observation) {
            finding.subjects.mentioned_calls.push(call.number);
        }
    }
}

/// Returns a signature for a finding without a known cause. The property is not enough, because another run may
/// violate it through a different bug.
fn signature(finding: &Verdict, calls: &BTreeMap<u64, Call<'_>>) -> String {
    let subjects = &finding.subjects;
    if let Some(call) = finding.calls.first().and_then(|it| calls.get(it)) {
        let error = match (call.outcome, finding.property()) {
            // A finding about the log or the state of a member holds whatever the call returned.
            (_, Some(Property::P8 | Property::P9 | Property::P10)) => "",
            (Some(Outcome::Refused { message, .. }), _) => message,
            _ => "",
        };
        let event = subjects.delivery.as_ref().map_or("", |_| "/event");
        let reason = subjects
            .reason
            .as_ref()
            .map(|it| format!("/{}", it.kind.name()));
        format!(
            "call/{}/{error}{event}{}",
            words::op_name(call.op),
            reason.unwrap_or_default()
        )
    } else if let Some(step) = &subjects.step {
        format!("step/{}", step.source)
    } else if !subjects.members.is_empty() {
        let keys = subjects.keys.first().map_or("", |_| "/keys");
        let entries = subjects.indexes.first().map_or("", |_| "/entries");
        format!(
            "state{keys}{entries}{}",
            subjects.revision.map_or("", |_| "/revision")
        )
    } else {
        // Failures of the run as a whole, such as panics, differ only in their message.
        let start = finding.observation.split([':', ';']).next();
        format!(
            "run/{}",
            start.unwrap_or_default().replace(char::is_numeric, "")
        )
    }
}

/// Replaces `call 17 (alice put k on n3 at 1.478 s…)` by `call 17`. Returns whether `observation` mentions the call.
///
/// A key or a name may itself contain parentheses, so the whole request is matched before the closing one is sought.
fn shorten_mentions(call: &Call<'_>, observation: &mut String) -> bool {
    let name = format!("call {}", call.number);
    let opening = format!("{name} ({}", call.request());
    let length = observation.len();
    while let Some(start) = observation.find(&opening)
        && let Some(close) = observation[start + opening.len()..].find(')')
    {
        observation.replace_range(start + name.len()..=start + opening.len() + close, "");
    }
    observation.len() < length
}
