//! The entry point of the checker. It decides the kind of a history, runs its [list of rules](crate::passes), and
//! completes the findings.

use crate::passes::gatehouse::GatehousePass;
use crate::passes::{calls, etcd};
use crate::record::History;
use crate::report::completion;
use crate::report::diagnosis::Diagnosis;
use crate::verdict::Verdict;

/// The amount of work that [`judge`] spends on a history of simulated Gatehouse.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effort {
    /// All checks.
    Full,
    /// No [search](crate::search) confirms the verdict. That search takes longer than all other checks together.
    Brief,
}

/// Checks a run. The same history always gets the same result.
///
/// The method depends on the kind of history:
///
/// - A history of etcd or of a real cluster names a rule set in its header. [`black_box`](crate::black_box) lists its checks.
/// - A history with only client events is checked by a [search](crate::search) for a linearization.
/// - A history that also has the members' own events is checked by comparing the clients' calls with those events. The
///   search is then used only to explain violations, and to double-check a sample of the histories that pass.
///
/// The verdict is `Ok`, `Violation` or `Undecided`, unless the history's last event records another failure, such as
/// `Stuck`. A history that contradicts itself or lacks necessary information is `Undecided`, never `Ok`.
pub fn judge(history: &History, effort: Effort) -> Diagnosis {
    let mut found = match (history.header.rules, history.header.timing) {
        (None, _) => GatehousePass::run(history, effort == Effort::Full),
        // Only a header with etcd's timing announces a committed log.
        (Some(rules), Some(timing)) => etcd::check(history, rules, timing),
        (Some(rules), None) => calls::check(history, rules),
    };
    for finding in found.findings.iter_mut().chain([&mut found.verdict]) {
        completion::complete(finding, history);
    }
    found
}

/// Returns only the verdict of [`judge`], after all checks.
pub fn verdict_of(history: &History) -> Verdict {
    judge(history, Effort::Full).verdict
}
