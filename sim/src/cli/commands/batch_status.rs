//! Combines the verdicts of many runs into one exit status.

use super::ExitStatus;
use crate::cli::output::RunSummary;
use gatehouse_judge::verdict::VerdictKind;

/// Share of the generated plans that may prove nothing.
const EMPTY_PLANS_PERCENT_MAX: u64 = 1;

/// The combined verdict of runs without a planted bug.
#[derive(Default)]
pub(super) struct BatchStatus {
    worst: ExitStatus,
    generated: u64,
    /// Number of generated plans that passed every check, but had too few answered calls to prove anything.
    empty: u64,
}

impl BatchStatus {
    pub(super) fn add(&mut self, run: &RunSummary<'_>) {
        let is_generated = run.scenario.starts_with("fuzz-");
        self.generated += u64::from(is_generated);
        match (run.verdict, run.property) {
            (VerdictKind::Undecided, Some("coverage")) if is_generated => self.empty += 1,
            (kind, _) => self.worst = self.worst.worse(ExitStatus::of(kind)),
        }
    }

    pub(super) fn exit_status(&self) -> ExitStatus {
        match self.empty * 100 > self.generated * EMPTY_PLANS_PERCENT_MAX {
            true => self.worst.worse(ExitStatus::Undecided),
            false => self.worst,
        }
    }

    /// Returns a sentence about the generated plans that proved nothing, if there are any.
    pub(super) fn empty_plans(&self) -> Option<String> {
        (self.empty > 0).then(|| {
            format!(
                "{} of {} generated plans proved nothing; up to {EMPTY_PLANS_PERCENT_MAX} % may",
                self.empty, self.generated
            )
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
        assert_eq!(status("new-enemy", "coverage", 999), ExitStatus::Undecided);
    }
}
