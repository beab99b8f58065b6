//! The result of a comparison with a baseline, as text and as JSON.

use crate::cli::checked_args::ValidatedArgs;
use crate::cli::commands::ExitStatus;
use crate::cli::options::OutputFormat;
use crate::cli::output::json_line;
use gatehouse_judge::record::SimulatedEtcd;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_plans::plural::counted;
use gatehouse_sim::run_name;
use serde::{Serialize, Serializer};
use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, Write};

/// The result of a comparison. It is printed as the last line of JSON, or below the table of findings.
#[derive(Serialize)]
pub(crate) struct ComparisonOutcome {
    pub(super) baseline: SimulatedEtcd,
    pub(super) new: Vec<NewFinding>,
    /// The findings that the baseline has too.
    pub(super) shared: Vec<String>,
    /// The findings that only the baseline had in these plans, each with its number of runs.
    pub(super) disappeared: BTreeMap<String, u64>,
    /// The findings that may be new or old, because the comparison ended early or had too little evidence.
    pub(super) untried: Vec<String>,
    /// The parts of each plan that every run of the tested build left out.
    pub(super) unreached: BTreeMap<String, Vec<String>>,
    /// Number of runs of the tested build in which a check could not decide.
    pub(super) undecided: u64,
    #[serde(rename = "verdict", serialize_with = "serialize_verdict")]
    pub(crate) exit: ExitStatus,
}

fn serialize_verdict<S: Serializer>(exit: &ExitStatus, serializer: S) -> Result<S::Ok, S::Error> {
    let verdict = match exit {
        ExitStatus::Success => VerdictKind::Ok,
        ExitStatus::Violation => VerdictKind::Violation,
        ExitStatus::Stuck => VerdictKind::Stuck,
        ExitStatus::Nondeterminism => VerdictKind::Nondeterminism,
        ExitStatus::Undecided | ExitStatus::Untestable | ExitStatus::Usage => {
            VerdictKind::Undecided
        }
    };
    verdict.serialize(serializer)
}

#[derive(Clone, PartialEq, Serialize)]
pub(super) struct NewFinding {
    pub(super) signature: String,
    pub(super) headline: String,
    /// Name and seed of the plan that shows the difference.
    pub(super) scenario: String,
    pub(super) seed: u64,
    /// The seeds with which its plan ran on the tested build, and how many of them failed.
    pub(super) seeds: usize,
    pub(super) failures: usize,
    /// The seeds with which that plan ran on the baseline, without the finding.
    pub(super) baseline_seeds: usize,
}

impl NewFinding {
    fn run_name(&self) -> String {
        run_name::of_scenario(&self.scenario, &self.seed.to_string())
    }
}

impl fmt::Display for NewFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} (in {} of {} seeds of its plan, and in 0 of {} on the baseline)",
            self.signature, self.failures, self.seeds, self.baseline_seeds
        )
    }
}

impl ComparisonOutcome {
    /// Prints the result, and returns the command's exit status.
    pub(crate) fn print(
        &self,
        args: &ValidatedArgs,
        out: &mut impl Write,
    ) -> io::Result<ExitStatus> {
        if args.format == OutputFormat::Json {
            return json_line(out, self).map(|()| self.exit);
        }
        let found = match self.new.len() {
            0 => "no new finding".to_owned(),
            count => counted(count as u64, "new finding"),
        };
        writeln!(
            out,
            "\n{found} against the baseline, etcd {}",
            self.baseline
        )?;
        for new in &self.new {
            writeln!(out, "    new:          {new}")?;
            writeln!(out, "                  from {}", new.run_name())?;
        }
        for signature in &self.shared {
            writeln!(out, "    in both:      {signature}")?;
        }
        for (signature, count) in &self.disappeared {
            let runs = counted(*count, "run");
            writeln!(
                out,
                "    disappeared:  {signature} (in {runs} of the baseline)"
            )?;
        }
        for signature in &self.untried {
            writeln!(out, "    undecided:    {signature} may be new or old")?;
        }
        for (plan, parts) in &self.unreached {
            writeln!(
                out,
                "    undecided:    every run of {plan} left out {}",
                parts.join("; ")
            )?;
        }
        if self.undecided > 0 {
            writeln!(out, "    undecided:    {}", counted(self.undecided, "run"))?;
        }
        Ok(self.exit)
    }
}
