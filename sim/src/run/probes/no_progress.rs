//! Classifies a cluster that did not serve requests although no fault was active.

use crate::run::context::RunContext;
use gatehouse_judge::property::Property;
use gatehouse_judge::verdict::Verdict;
use gatehouse_plans::plan::FaultKind;

pub(crate) fn finding(context: &RunContext, sentence: String) -> Verdict {
    let plan = &context.plan;
    // Only Gatehouse promises to serve every call of a slow cluster in time.
    let is_healthy = context.cluster.etcd().is_none() && plan.is_healthy();
    if let Some(problem) = plan.unsuitable_setting().or_else(|| lost_quorum(context)) {
        Verdict::undecided(Property::P17, format!("{sentence}; {problem}"))
    } else if is_healthy {
        Verdict::violation(Property::P22, sentence)
    } else {
        Verdict::stuck(sentence)
    }
}

/// `docs/recovery.md`: only a forced new cluster helps if "half or more of the members are lost for good".
fn lost_quorum(context: &RunContext) -> Option<String> {
    let mut kinds = context.plan.faults.iter().map(|fault| &fault.kind);
    let has_loss =
        kinds.any(|it| matches!(it, FaultKind::DiskLoss { .. } | FaultKind::DiskRot { .. }));
    let machines = 1..=context.cluster.size();
    let voters = machines.filter(|it| context.recorder.is_voter(*it)).count();
    let left = context.cluster.voters().len();
    (has_loss && 2 * left <= voters).then(|| {
        format!("the plan's removals and disk faults leave only {left} of {voters} voters with their data, which is no quorum")
    })
}
