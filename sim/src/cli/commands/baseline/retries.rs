//! Runs the plan of a finding with further seeds, and reports the progress.

use crate::cli::commands::ExitStatus;
use crate::cli::commands::reporter::RunReporter;
use gatehouse_judge::black_box::covers;
use gatehouse_judge::black_box::{CRASH, PLAN, STUCK};
use gatehouse_sim::run::{FinishedRun, RunSpec, run_each};
use std::io::Write;
use std::ops::{ControlFlow, Range};

const SEEDS_PER_PROGRESS_LINE: usize = 10;

/// The search for one finding in further runs.
pub(super) struct Retries<'r, 'a, W: Write> {
    pub(super) signature: &'r str,
    pub(super) jobs: usize,
    pub(super) report: &'r mut RunReporter<'a, W>,
    pub(super) is_interrupted: &'r dyn Fn() -> bool,
}

#[derive(Clone, Copy, Default)]
pub(super) struct RetryCounts {
    pub(super) runs: usize,
    /// The runs that had the finding, or were complete without it.
    pub(super) decided: usize,
    pub(super) failures: usize,
}

impl<W: Write> Retries<'_, '_, W> {
    pub(super) fn note(&mut self, text: &str) {
        self.report.warn(text, ExitStatus::Success);
    }

    /// Runs the plan of `spec` with the seeds at these `offsets` from its own, until `is_enough`.
    pub(super) fn until(
        &mut self,
        spec: &RunSpec,
        offsets: Range<usize>,
        is_enough: fn(RetryCounts) -> bool,
    ) -> RetryCounts {
        let work = |number: usize| RunSpec {
            seed: spec.seed.wrapping_add((offsets.start + number) as u64),
            ..spec.clone()
        };
        let (mut counts, most) = (RetryCounts::default(), offsets.len());
        run_each(most, work, self.jobs, |run| {
            let has_finding = identities(&run).iter().any(|name| name == self.signature);
            counts.runs += 1;
            counts.decided += usize::from(has_finding || is_complete(&run));
            counts.failures += usize::from(has_finding);
            let RetryCounts { runs, failures, .. } = counts;
            if let Some(etcd) = &run.history.header.etcd
                && runs.is_multiple_of(SEEDS_PER_PROGRESS_LINE)
            {
                let version = &etcd.version;
                self.note(&format!(
                    "    etcd {version}: {runs} of up to {most} seeds, {failures} with the finding"
                ));
            }
            continue_unless(is_enough(counts) || (self.is_interrupted)())
        });
        counts
    }

    pub(super) fn until_failure(&mut self, spec: &RunSpec, offsets: Range<usize>) -> RetryCounts {
        self.until(spec, offsets, |counts| counts.failures > 0)
    }
}

/// Returns the names under which the findings of `run` are compared. Each unmet expectation has its own.
pub(super) fn identities(run: &FinishedRun) -> Vec<String> {
    let mut names = Vec::new();
    for signature in run.notes.failures.iter().map(|failure| &failure.signature) {
        let unmet = &run.proof.unmet_expectations;
        match covers(PLAN, signature) && !unmet.is_empty() {
            true => names.extend(
                unmet
                    .iter()
                    .map(|it| format!("{signature} in {}: {it}", run.scenario)),
            ),
            false => names.push(signature.clone()),
        }
    }
    names
}

/// Whether `run` reached its end and was checked, so that the absence of a finding means something.
pub(super) fn is_complete(run: &FinishedRun) -> bool {
    let mut signatures = run.notes.failures.iter().map(|failure| &failure.signature);
    run.notes.other_failure.is_none() && !signatures.any(|it| it == STUCK || covers(CRASH, it))
}

pub(super) fn continue_unless(stops: bool) -> ControlFlow<()> {
    match stops {
        true => ControlFlow::Break(()),
        false => ControlFlow::Continue(()),
    }
}
