//! Checks that a member raises NOSPACE only for a write that is permitted at the alarm's position in the log (P2), and
//! that it does not repeat the alarm for each write (P33).

use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::facts::gatehouse::reason::remark_on_refusal;
use crate::facts::gatehouse::{AgreedLogEntry, ClientCall};
use crate::model::{Refusal, adds_data};
use crate::property::Property;
use crate::record::Outcome;
use crate::report::coverage::Rule;
use crate::report::findings::CheckFindings;
use crate::subjects::Subjects;

/// No member gives up a call earlier, even if its clock runs fast.
const REQUEST_TIMEOUT_MIN_US: u64 = 4_000_000;

/// Checks the alarm `entry` of `member`. The model has the state before it.
pub(super) fn check(
    pass: &RaftLogReplayState<'_>,
    entry: &AgreedLogEntry<'_>,
    member: u64,
    findings: &mut CheckFindings,
) {
    let (index, event) = (entry.applied.index, entry.first_applied.event);
    let may_be_cause = |call: &&ClientCall<'_>| {
        let is_rejected = match call.known_outcome() {
            Some((_, Outcome::Refused { message, .. })) => {
                Refusal::from_message(message) == Some(Refusal::NoSpace)
            }
            outcome => outcome.is_none(),
        };
        // The leader may reject a proposal for the quota before it appends it.
        let is_in_log = call.proposed && pass.evidence.log.deciding_entry(call.number).is_some();
        call.member == member
            && call.sent < event
            && !is_in_log
            && is_rejected
            && (adds_data(call.op) || call.op.place().is_some())
    };
    let causes = Vec::from_iter(pass.evidence.run.calls.values().filter(may_be_cause));
    // The token of a call in progress may expire.
    let denial = |call: &ClientCall<'_>| {
        let refusal = pass.model.decide(call.caller().waiting(), call.op).err();
        refusal.filter(|it| {
            matches!(
                it,
                Refusal::UserEmpty | Refusal::InvalidToken | Refusal::PermissionDenied
            )
        })
    };
    findings.coverage.count(Rule::QuotaAlarm, true);
    if causes.iter().all(|call| denial(call).is_some()) {
        let mut subjects =
            Subjects::at(&[member], Some(index)).with_calls(causes.last().map(|call| call.number));
        let reason = match causes.last().and_then(|call| Some((*call, denial(call)?))) {
            Some((call, refusal)) => {
                let reason = remark_on_refusal(pass, call, (index, refusal), &mut subjects);
                format!("{call} was no longer permitted there{reason}")
            }
            None => "it had rejected no write".to_owned(),
        };
        let sentence = format!("n{member} raised the alarm NOSPACE at index {index}, but {reason}");
        findings.violation(event, Property::P2, &sentence, subjects);
    } else if pass.model.has_alarm(member) && is_repeated(pass, entry, &causes) {
        let sentence = format!(
            "n{member} raised the alarm NOSPACE again at index {index}, instead of waiting for its earlier proposal"
        );
        findings.violation(
            event,
            Property::P33,
            &sentence,
            Subjects::at(&[member], Some(index)),
        );
    }
}

/// Whether a member proposed the alarm `entry` beside an earlier one. It may do so only if the call that proposed the
/// earlier one ended without learning its outcome.
fn is_repeated(
    pass: &RaftLogReplayState<'_>,
    entry: &AgreedLogEntry<'_>,
    causes: &[&ClientCall<'_>],
) -> bool {
    // The entry has the index at which the member checked the write in place of an auth revision.
    let since_check = entry.applied.header_auth_revision.saturating_add(1)..entry.applied.index;
    let mut between = since_check.filter_map(|index| pass.evidence.log.entry(index));
    let earlier = between.find(|it| it.applied.kind == entry.applied.kind);
    let deadlines = &pass.evidence.deadlines;
    let has_waited = |call: &&ClientCall<'_>| {
        call.known_outcome().is_some()
            && !deadlines.has_fault(call, call.ended_us)
            && call.ended_us <= call.sent_us.saturating_add(REQUEST_TIMEOUT_MIN_US)
    };
    earlier.is_some() && causes.iter().all(has_waited)
}
