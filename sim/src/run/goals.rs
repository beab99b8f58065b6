//! Completes the list of the goals that a run has missed. [`Evidence`](super::Evidence) turns it into a verdict.

use super::denial_evidence::DenialEvidence;
use super::finished::FinishedRun;
use super::{etcd_verdict, faults};
use crate::run_name::is_generated;
use gatehouse_plans::plan::Plan;

/// Adds the plan's faults, stalls and windows to the goals that `run` has missed, or clears them if the plan states none.
pub(super) fn complete(plan: &Plan, run: &mut FinishedRun) {
    let notes = &mut run.notes;
    let is_adapted =
        run.history.header.etcd.is_some() && !etcd_verdict::omitted_parts(plan).is_empty();
    if is_generated(&plan.name) || notes.cell_answer.is_some() || is_adapted {
        notes.denials = DenialEvidence::default();
        return notes.missed_goals.clear();
    }
    notes.has_goals = true;
    for faults::MissedPart {
        name,
        reason,
        advice,
    } in faults::missed_parts(plan, notes)
    {
        let sentence = format!("{name} {reason}; {advice}, or remove it");
        notes.missed_goals.insert(name, sentence);
    }
}
