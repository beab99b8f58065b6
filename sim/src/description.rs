//! The text with which every command, and a failing test of a scenario, describes a run: its name, the cause and the race
//! of its failure, and the command that repeats it.

use crate::report::{calls_in_race, race};
use crate::run::FinishedRun;
use gatehouse_check::output::{print_explanation, print_wrapped};
use gatehouse_judge::record::History;
use gatehouse_judge::summary::VerdictSummary;
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_plans::findings::Triage;
use std::collections::BTreeSet;
use std::io::{self, Write};
use std::path::Path;

/// The parts of the description of a run.
#[non_exhaustive]
pub struct RunDescription<'r> {
    name: String,
    history: &'r History,
    /// Only a run on etcd has more than one.
    findings: &'r [Verdict],
    /// Whether the signature and the impact of each finding are printed.
    with_signatures: bool,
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
    pub fn of_history(name: &str, history: &'r History, finding: &'r Verdict) -> Self {
        RunDescription {
            name: name.to_owned(),
            history,
            findings: std::slice::from_ref(finding),
            with_signatures: false,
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
        let mut it = RunDescription::of_history(name, &run.history, &run.verdict);
        if !run.notes.failures.is_empty() {
            (it.findings, it.with_signatures) = (&run.notes.failures, true);
        }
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
        for finding in self.findings {
            self.print_finding(out, finding)?;
            if let Some(impact) = finding.impact.filter(|_| self.with_signatures) {
                writeln!(out, "    finding: {} ({impact})", finding.signature)?;
                if let Some(etcd) = self
                    .history
                    .header
                    .etcd
                    .as_ref()
                    .filter(|_| self.with_triage)
                {
                    let advice = Triage::of_finding(finding, self.history, &etcd.versions()).advice;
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

    fn print_finding(&self, out: &mut impl Write, finding: &Verdict) -> io::Result<()> {
        let (verdict, history) = (finding, self.history);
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
