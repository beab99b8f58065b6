//! The text with which every command, and a failing test of a scenario, describes a run: its name, the cause and the race
//! of its failure, and the command that repeats it.

use crate::report::{calls_in_race, race};
use crate::run::FinishedRun;
use gatehouse_check::output::{print_explanation, print_wrapped};
use gatehouse_clients::findings::PlanFailure;
use gatehouse_judge::finding::RunFinding;
use gatehouse_judge::record::History;
use gatehouse_judge::summary::VerdictSummary;
use gatehouse_judge::verdict::VerdictKind;
use std::collections::BTreeSet;
use std::io::{self, Write};
use std::path::Path;

/// The parts of the description of a run.
#[non_exhaustive]
pub struct RunDescription<'r> {
    name: String,
    history: &'r History,
    /// Only a run on etcd has more than one.
    findings: Vec<RunFinding>,
    /// The signature and severity of each finding on etcd.
    failures: &'r [PlanFailure],
    /// The plan's settings that differ from the defaults.
    pub settings: Vec<String>,
    /// A line with figures of the run.
    pub totals: Option<String>,
    /// The command that repeats the run.
    pub again: Option<String>,
    /// The file in which the history is stored.
    pub file: Option<&'r Path>,
    /// Whether the proof is printed even if the race shows its calls.
    pub with_proof: bool,
    /// Whether each finding on etcd is compared with the known bugs.
    pub with_triage: bool,
}

impl<'r> RunDescription<'r> {
    /// Describes a stored run.
    pub fn of_history(name: &str, history: &'r History, finding: RunFinding) -> Self {
        RunDescription {
            name: name.to_owned(),
            history,
            findings: vec![finding],
            failures: &[],
            settings: Vec::new(),
            totals: None,
            again: None,
            file: None,
            with_proof: false,
            with_triage: false,
        }
    }

    /// Describes `run`. `program` is the command that starts the simulator, and `options` are those that `replay` needs,
    /// each after a space.
    pub fn of_run(name: &str, run: &'r FinishedRun, program: &str, options: &str) -> Self {
        let mut it = RunDescription::of_history(name, &run.history, run.finding());
        it.findings
            .extend(run.findings_on_etcd().into_iter().skip(1));
        it.failures = &run.notes.failures;
        it.settings.clone_from(&run.notes.settings);
        it.set_replay(program, options);
        it
    }

    /// Sets `again` to the `replay` command.
    pub fn set_replay(&mut self, program: &str, options: &str) {
        self.again = Some(format!("{program} replay {}{options} --verbose", self.name));
    }

    /// Prints the description. Commands and paths are not wrapped, so that they can be copied.
    ///
    /// # Errors
    /// Returns the errors of `out`.
    pub fn print(&self, out: &mut impl Write) -> io::Result<()> {
        for (at, finding) in self.findings.iter().enumerate() {
            self.print_finding(out, finding)?;
            if let Some(failure) = self.failures.get(at) {
                writeln!(
                    out,
                    "    finding: {} ({})",
                    failure.signature, failure.severity
                )?;
                if let Some(etcd) = self
                    .history
                    .header
                    .etcd
                    .as_ref()
                    .filter(|_| self.with_triage)
                {
                    let advice = failure.triage(&etcd.versions()).advice;
                    writeln!(out, "    triage:  {advice}")?;
                }
            }
        }
        if !self.settings.is_empty() {
            print_wrapped(
                out,
                format_args!("    settings: {}", self.settings.join(" ")),
            )?;
        }
        let again = self.again.as_ref().map(|it| format!("again: {it}"));
        let file = self.file.map(|it| format!("history: {}", it.display()));
        let mut lines = [&self.totals, &again, &file].into_iter().flatten();
        lines.try_for_each(|line| writeln!(out, "    {line}"))
    }

    fn print_finding(&self, out: &mut impl Write, finding: &RunFinding) -> io::Result<()> {
        let (verdict, history) = (&finding.verdict, self.history);
        let (mut summary, race) = (
            VerdictSummary::new(verdict, history),
            race(history, finding),
        );
        let details = summary.details.len();
        if !self.with_proof && verdict.kind == VerdictKind::Violation {
            let shown = BTreeSet::from_iter(
                calls_in_race(history, finding).map(|call| format!("call {call}")),
            );
            summary.details.retain(|(label, _)| !shown.contains(label));
        }
        print_wrapped(out, format_args!("{}: {summary}", self.name))?;
        if !race.is_empty() {
            writeln!(out, "    the race:")?;
        }
        for line in race {
            print_wrapped(out, format_args!("    {line}"))?;
        }
        match summary.details.len() == details {
            true => print_explanation(out, verdict),
            false => Ok(()),
        }
    }
}
