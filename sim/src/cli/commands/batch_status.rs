//! Combines the verdicts of many runs into one exit status.

use super::ExitStatus;
use crate::cli::output::RunSummary;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_plans::plural::counted;
use gatehouse_sim::run_name::is_generated;
use std::collections::BTreeMap;

/// Share of a profile's generated plans that may prove nothing.
const EMPTY_PLANS_PERCENT_MAX: u64 = 1;

/// The combined verdict of runs without a planted bug.
#[derive(Default)]
pub(super) struct BatchStatus {
    worst: ExitStatus,
    /// For each profile, the number of its plans, and of those that passed every check but had too few answered calls to
    /// prove anything.
    generated: BTreeMap<String, (u64, u64)>,
}

impl BatchStatus {
    pub(super) fn add(&mut self, run: &RunSummary<'_>) {
        let mut status = ExitStatus::of(run.verdict);
        if is_generated(run.scenario) {
            let (plans, empty) = self.generated.entry(run.scenario.to_owned()).or_default();
            *plans += 1;
            if (run.verdict, run.property) == (VerdictKind::Undecided, Some("coverage")) {
                (*empty, status) = (*empty + 1, ExitStatus::Success);
            }
        }
        self.worst = self.worst.worse(status);
    }

    pub(super) fn exit_status(&self) -> ExitStatus {
        match self
            .generated
            .values()
            .any(|(plans, empty)| empty * 100 > plans * EMPTY_PLANS_PERCENT_MAX)
        {
            true => self.worst.worse(ExitStatus::Undecided),
            false => self.worst,
        }
    }

    /// Returns a sentence about the generated plans that proved nothing, if there are any.
    pub(super) fn empty_plans(&self) -> Option<String> {
        let empty: u64 = self.generated.values().map(|(_, empty)| empty).sum();
        let plans = counted(empty, "generated plan");
        (empty > 0).then(|| {
            format!("{plans} proved nothing; up to {EMPTY_PLANS_PERCENT_MAX} % of a profile may")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gatehouse_judge::marks::CoverageCounts;
    use std::time::Duration;

    /// Returns the status of one undecided run and `passed` others.
    fn status(scenario: &str, property: &str, passed: usize) -> ExitStatus {
        let mut status = BatchStatus::default();
        status
            .generated
            .insert("fuzz-other".to_owned(), (10_000, 0));
        for verdict in [VerdictKind::Undecided]
            .into_iter()
            .chain(vec![VerdictKind::Ok; passed])
        {
            status.add(&RunSummary {
                scenario,
                bug: None,
                verdict,
                property: Some(property),
                ops: 0,
                virtual_time: Duration::ZERO,
                wall_time: Duration::ZERO,
                marks: &CoverageCounts::new(),
            });
        }
        status.exit_status()
    }

    #[test]
    fn only_a_few_generated_plans_may_prove_nothing() {
        assert_eq!(status("fuzz-auth", "coverage", 99), ExitStatus::Success);
        assert_eq!(status("fuzz-auth", "coverage", 98), ExitStatus::Undecided);
        assert_eq!(status("fuzz-auth", "LIN", 999), ExitStatus::Undecided);
        assert_eq!(status("fuzz-mine", "coverage", 999), ExitStatus::Undecided);
        assert_eq!(status("new-enemy", "coverage", 999), ExitStatus::Undecided);
    }
}
