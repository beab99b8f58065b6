//! Replays the log entries that the cluster proposes by itself, without a client call: token refreshes and expiries,
//! lease expiries, alarms and automatic compactions.

use super::quota_alarms;
use super::step::{ModelDivergence, ReplayResult};
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::facts::gatehouse::{AgreedLogEntry, INTERNAL_KINDS};
use crate::model::Refusal;
use crate::property::Property;
use crate::record::{FORCE_NEW_CLUSTER_KIND, Op, QUOTA_ALARM_KIND};
use crate::report::findings::CheckFindings;
use crate::rules::tokens::lifetimes;
use crate::subjects::Subjects;

/// Replays an internal log entry, which is an entry that no client proposed, such as a token expiry. The function
/// applies the entry to the reference model, and checks the result that the members recorded for it.
pub(super) fn apply(
    pass: &mut RaftLogReplayState<'_>,
    findings: &mut CheckFindings,
    entry: &AgreedLogEntry<'_>,
) -> ReplayResult {
    let applied = entry.applied;
    let (kind, index) = (applied.kind.as_str(), applied.index);
    if let Some(Ok(of)) = kind.strip_prefix(QUOTA_ALARM_KIND).map(str::parse)
        && entry.is_ok()
    {
        quota_alarms::check(pass, entry, of, findings);
        pass.model.perform(index, &Op::AlarmRaise { of });
    }
    if !INTERNAL_KINDS.contains(&kind) {
        return Ok(()); // An entry of raft itself.
    }
    if kind == "auto-compact"
        && Refusal::from_message(&applied.decision) == Some(Refusal::Compacted)
    {
        return compact(pass, findings, entry, Err(Refusal::Compacted));
    }
    if applied.decision != "ok" {
        let sentence = format!(
            "the `{kind}` entry at index {index} had the result `{}`, which the model does not know",
            applied.decision.escape_debug()
        );
        findings.undecided(entry.first_applied.event, sentence, Vec::new());
        return Err(ModelDivergence);
    }
    match (kind, &applied.lease) {
        ("token-refresh", _) => pass.model.refresh(index, &applied.tokens),
        ("token-expire", _) => {
            for login in pass.model.expire(index, &applied.tokens) {
                if let Some(violation) = lifetimes::expired_early(pass, entry, login) {
                    findings.record(violation);
                }
            }
        }
        ("lease-expire", Some(lease)) => pass.model.expire_lease(lease),
        ("lease-expire", None) => {
            let sentence = format!("the `{kind}` entry at index {index} names no lease");
            findings.undecided(entry.first_applied.event, sentence, Vec::new());
            return Err(ModelDivergence);
        }
        ("auto-compact", _) => return compact(pass, findings, entry, Ok(())),
        (FORCE_NEW_CLUSTER_KIND, _) => {
            let revisions = (applied.auth_revision, applied.kv_revision);
            pass.model
                .force_new_cluster(index, applied.member, revisions);
        }
        // Lease checkpoints affect only the time of an expiry, and the other kinds do not affect the model.
        _ => {}
    }
    Ok(())
}

/// Applies an automatic compaction to the reference model. `reported` is the result that the members recorded for the
/// compaction, and it must equal the model's result. The `retention` module later checks whether the compaction
/// happened at the right time.
fn compact(
    pass: &mut RaftLogReplayState<'_>,
    findings: &mut CheckFindings,
    entry: &AgreedLogEntry<'_>,
    reported: Result<(), Refusal>,
) -> ReplayResult {
    let (index, revision) = (entry.applied.index, entry.applied.compacted);
    let op = Op::Compact { revision };
    let expected = pass.model.check(&op);
    if expected != reported {
        let words = |decision: Result<(), Refusal>| match decision {
            Ok(()) => "accepted".to_owned(),
            Err(refusal) => format!("refused with `{}`", refusal.text()),
        };
        let sentence = format!(
            "the automatic compaction to revision {revision} at index {index} was {}, but should have been {}",
            words(reported),
            words(expected)
        );
        findings.violation(
            entry.first_applied.event,
            Property::P1,
            &sentence,
            Subjects::at(&[], Some(index)),
        );
        return Err(ModelDivergence);
    }
    if expected.is_ok() {
        pass.model.perform(index, &op);
    }
    Ok(())
}
