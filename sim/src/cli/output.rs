//! Prints results as JSON lines or as a table. Results go to stdout, and diagnostics go to stderr.

use super::checkout_path::path_in_checkout;
use crate::cli::expected_coverage::is_expected;
use crate::cli::member_states::{self, MemberSummary};
pub(crate) use gatehouse_check::output::{json_line, print_wrapped};
use gatehouse_judge::abbreviate::one_line;
use gatehouse_judge::black_box::ToleratedServerBehaviour;
use gatehouse_judge::coverage::RuleCoverage;
use gatehouse_judge::marks::CoverageCounts;
use gatehouse_judge::record::SimulatedEtcd;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_plans::findings::{Triage, triage_all};
use gatehouse_sim::run::{COMMIT, FinishedRun};
use serde::Serialize;
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

/// The result of one simulation run, in the form in which it is printed as a line of JSON.
#[derive(Serialize)]
struct RunJsonLine<'r> {
    scenario: &'r str,
    seed: u64,
    verdict: VerdictKind,
    property: Option<&'r str>,
    /// The kind of reason for which an auth decision was wrong.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<&'static str>,
    trace_hash: String,
    ops: u64,
    virtual_ms: u128,
    wall_ms: u128,
    bug: Option<&'r str>,
    marks: &'r CoverageCounts,

    rules: &'r RuleCoverage,
    staleness_ms: u64,
    staleness_entries: u64,
    sentence: &'r str,
    calls: &'r [u64],
    explanation: &'r [String],
    history: Option<String>,
    commit: Option<&'static str>,
    #[serde(skip_serializing_if = "str::is_empty")]
    variation: &'r str,
    /// State of each member at the virtual time given by `replay --until`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    members: Vec<MemberSummary>,
    #[serde(skip_serializing_if = "Option::is_none")]
    etcd: Option<&'r SimulatedEtcd>,
    /// Signatures of all failures of a run on etcd.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    findings: Vec<&'r str>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    triage: BTreeMap<&'r str, Triage>,
    /// The parts of the plan that the run lacks.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    omitted: &'r [String],
    /// The goals of the plan that this run has missed. Another run may test them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    untested: Vec<&'r String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    tolerated: &'r BTreeMap<ToleratedServerBehaviour, u64>,
    /// The caller's answer in a cell of the matrix.
    #[serde(skip_serializing_if = "Option::is_none")]
    answer: Option<gatehouse_sim::run::CellAnswer>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cpu_ms: Option<u128>,
    #[serde(skip_serializing_if = "Option::is_none")]
    plan_hash: Option<&'r str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    plan_file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    plan_path: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    missed_bug: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_stored_copy: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    general: bool,
}

/// Formats the hash of a run's event trace as 16 hex digits.
pub(crate) fn format_hash(hash: u64) -> String {
    format!("{hash:016x}")
}

/// Prints the result of one simulation run as a line of JSON. `history` is the path of the run's history file, if it
/// was stored.
pub(crate) fn json_run(
    out: &mut impl Write,
    run: &FinishedRun,
    history: Option<&Path>,
    has_baseline: bool,
) -> io::Result<()> {
    let mut line = run_line(run, history);
    if has_baseline {
        line.triage.values_mut().for_each(Triage::defer_to_baseline);
    }
    json_line(out, &line)
}

/// Returns the line of [`json_run`] for a file of results, which also has the CPU time, and the plan's hash and file.
pub(crate) fn stored_line(run: &FinishedRun, history: Option<&Path>) -> io::Result<Vec<u8>> {
    let (mut bytes, mut line) = (Vec::new(), run_line(run, history));
    line.cpu_ms = Some(run.notes.cpu_time.as_millis());
    line.plan_hash = run.history.header.plan_hash.as_deref();
    line.plan_file = (run.notes.plan_file.as_ref()).map(|it| it.display().to_string());
    line.plan_path =
        (run.notes.plan_file.as_ref()).map(|it| path_in_checkout(it).display().to_string());
    line.is_stored_copy = run.notes.is_stored_copy;
    line.missed_bug = run.bug.is_some() && !run.found_bug();
    json_line(&mut bytes, &line).map(|()| bytes)
}

fn run_line<'r>(run: &'r FinishedRun, history: Option<&Path>) -> RunJsonLine<'r> {
    RunJsonLine {
        scenario: &run.scenario,
        seed: run.seed,
        verdict: run.verdict.kind,
        property: run.verdict.property.as_deref(),
        reason: run
            .verdict
            .subjects
            .reason
            .as_ref()
            .map(|it| it.kind.name()),
        trace_hash: format_hash(run.trace_hash),
        ops: run.ops,
        virtual_ms: run.virtual_time.as_millis(),
        wall_ms: run.wall_time.as_millis(),
        bug: run.bug,
        marks: &run.marks,

        rules: &run.notes.rules,
        staleness_ms: run.staleness.max_ms,
        staleness_entries: run.staleness.max_entries,
        sentence: &run.verdict.sentence,
        calls: &run.verdict.calls,
        explanation: &run.verdict.explanation,
        history: history.map(|path| path.display().to_string()),
        commit: COMMIT,
        variation: &run.history.header.variation,
        members: member_states::summaries(run),
        etcd: run.history.header.etcd.as_ref(),
        omitted: &run.history.header.omitted,
        findings: run
            .notes
            .failures
            .iter()
            .map(|failure| failure.signature.as_str())
            .collect(),
        triage: triage_of(run),
        untested: run.proof.untested.values().collect(),
        tolerated: &run.notes.tolerated,
        answer: run.proof.cell_answer(),
        cpu_ms: None,
        plan_hash: None,
        plan_file: None,
        plan_path: None,
        missed_bug: false,
        is_stored_copy: false,
        general: run.history.header.general,
    }
}

/// Returns the triage of each finding of a run on etcd.
pub(crate) fn triage_of(run: &FinishedRun) -> BTreeMap<&str, Triage> {
    let etcd = run.history.header.etcd.as_ref();
    triage_all(
        &run.notes.failures,
        &run.history,
        etcd.map(|etcd| etcd.versions()).as_deref(),
    )
}

/// Summary of one run, with the fields that the results table needs.
pub(crate) struct RunSummary<'r> {
    pub(crate) scenario: &'r str,
    pub(crate) bug: Option<&'r str>,
    pub(crate) verdict: VerdictKind,
    pub(crate) property: Option<&'r str>,
    pub(crate) ops: u64,
    pub(crate) virtual_time: Duration,
    pub(crate) wall_time: Duration,
    pub(crate) marks: &'r CoverageCounts,
}

impl<'r> RunSummary<'r> {
    pub(crate) fn of(run: &'r FinishedRun) -> RunSummary<'r> {
        RunSummary {
            scenario: &run.scenario,
            bug: run.bug,
            verdict: run.verdict.kind,
            property: run.verdict.property.as_deref(),
            ops: run.ops,
            virtual_time: run.virtual_time,
            wall_time: run.wall_time,
            marks: &run.marks,
        }
    }

    /// Returns the counts of the coverage points that the run has reached, or that runs of its kind must reach.
    pub(crate) fn relevant_marks(&self) -> impl Iterator<Item = (&'r String, &'r u64)> + use<'r> {
        let scenario = self.scenario;
        self.marks
            .iter()
            .filter(move |(point, count)| **count > 0 || is_expected(scenario, point))
    }
}

/// One row of the results table: totals over all runs with the same scenario and the same planted bug.
#[derive(Clone, Default)]
struct ResultsRow {
    name: String,
    seeds: u64,
    verdicts: BTreeMap<&'static str, u64>,
    ops: u64,
    virtual_time: Duration,
    wall: Duration,
}

/// Table of the results of a batch of simulation runs. It has one row for each combination of a scenario and a planted
/// bug.
#[derive(Default)]
pub(crate) struct ResultsTable {
    /// Whether the table's time columns show CPU time instead of elapsed time.
    shows_cpu_time: bool,
    rows: Vec<ResultsRow>,
    /// The lines to print below some rows, by the name of the row. These rows come last.
    pub(crate) captions: BTreeMap<String, String>,
    /// The folders of some scenarios, by the name of the row. Those that pass share one row for each folder.
    pub(crate) folders: BTreeMap<String, &'static str>,
    marks: CoverageCounts,
    /// Number of runs whose verdict was not "ok".
    pub(crate) failed: u64,
}

impl ResultsTable {
    /// Creates a table whose time columns show CPU time instead of elapsed time. The caller passes it as the runs'
    /// `wall_time`.
    pub(crate) fn with_cpu_time() -> ResultsTable {
        ResultsTable {
            shows_cpu_time: true,
            ..ResultsTable::default()
        }
    }

    /// Adds a run to the table. `jobs` is the number of runs that were executed in parallel. The run's wall time is
    /// divided by `jobs`, so that the total approximates the elapsed time.
    pub(crate) fn add(&mut self, run: &RunSummary<'_>, jobs: u32) {
        let bug = run.bug.map(|bug| format!(" +{bug}")).unwrap_or_default();
        let name = format!("{}{bug}", run.scenario);
        let known = self.rows.iter().rposition(|row| row.name == name);
        let position = known.unwrap_or_else(|| {
            self.rows.push(ResultsRow {
                name,
                ..ResultsRow::default()
            });
            self.rows.len() - 1
        });
        self.rows[position].add(&ResultsRow {
            name: String::new(),
            seeds: 1,
            verdicts: BTreeMap::from([(run.verdict.word(), 1)]),
            ops: run.ops,
            virtual_time: run.virtual_time,
            wall: run.wall_time / jobs,
        });
        self.failed += u64::from(run.verdict != VerdictKind::Ok);
        for (name, count) in run.relevant_marks() {
            let total = self.marks.entry(name.clone()).or_default();
            *total = total.saturating_add(*count);
        }
    }

    /// Returns the statistics that are appended to the progress line. They are the number of seeds run per minute, the
    /// number of coverage points reached, and the number of failed runs. A coverage point is a rare situation whose
    /// occurrences the simulator counts.
    pub(crate) fn summary(&self) -> String {
        let seeds = self.rows.iter().map(|row| row.seeds).sum();
        let wall = self.rows.iter().map(|row| row.wall).sum();
        let seen = self.marks.values().filter(|count| **count > 0).count();
        let coverage = match self.marks.len() {
            0 => String::new(),
            all => format!(" {seen} of {all} coverage points reached,"),
        };
        format!(
            "; {:.0} seeds/min,{coverage} {} runs failed",
            per_minute(seeds, wall),
            self.failed
        )
    }

    /// Returns the names of the coverage points and delay windows that no run reached. A coverage point is a rare
    /// situation whose occurrences the simulator counts. A delay window is a place in the server's code where the
    /// simulator can add a delay.
    pub(crate) fn missed(&self) -> Vec<&str> {
        let missed = self.marks.iter().filter(|(_, count)| **count == 0);
        missed.map(|(name, _)| name.as_str()).collect()
    }

    /// Returns the rows to print: those of the folders, those of other scenarios, and then those with a caption.
    fn printed_rows(&self) -> Vec<ResultsRow> {
        let mut folders: BTreeMap<&str, ResultsRow> = BTreeMap::new();
        let mut others = Vec::new();
        for row in &self.rows {
            let has_passed = row.verdicts.keys().eq([&VerdictKind::Ok.word()]);
            match self.folders.get(&row.name).filter(|_| has_passed) {
                Some(folder) => folders.entry(folder).or_default().add(row),
                None => others.push(row.clone()),
            }
        }
        others.sort_by_key(|row| self.captions.contains_key(&row.name));
        let folders = folders.into_iter().map(|(folder, row)| ResultsRow {
            name: format!("{folder}/"),
            ..row
        });
        folders.chain(others).collect()
    }

    /// Prints the table. If `show_missed` is true, also lists the coverage points (rare situations that the simulator
    /// counts) and the delay injection points that no run reached.
    pub(crate) fn print(&self, out: &mut impl Write, show_missed: bool) -> io::Result<()> {
        let rows = self.printed_rows();
        let width = rows
            .iter()
            .map(|row| row.name.len())
            .chain([8])
            .max()
            .unwrap_or(8);
        let (time_heading, rate_heading) = match self.shows_cpu_time {
            false => ("wall", "seeds/min"),
            true => ("cpu", "seeds/cpu-min"),
        };
        let rate_width = rate_heading.len();
        let verdicts: Vec<String> = rows.iter().map(ResultsRow::verdicts).collect();
        let verdicts_width = verdicts
            .iter()
            .map(String::len)
            .chain([8])
            .max()
            .unwrap_or(8);
        writeln!(
            out,
            "{:width$}  {:>6}  {:verdicts_width$}  {:>8}  {:>10}  {:>8}  {}",
            "scenario", "seeds", "verdicts", "calls", "virtual", time_heading, rate_heading
        )?;
        for (row, verdicts) in rows.iter().zip(&verdicts) {
            writeln!(
                out,
                "{:width$}  {:>6}  {verdicts:verdicts_width$}  {:>8}  {:>8.1} s  {:>6.2} s  {:>rate_width$.0}",
                row.name,
                row.seeds,
                row.ops,
                row.virtual_time.as_secs_f64(),
                row.wall.as_secs_f64(),
                per_minute(row.seeds, row.wall),
            )?;
            if let Some(caption) = self.captions.get(&row.name) {
                print_wrapped(out, format_args!("    {}", one_line(caption)))?;
            }
        }
        if !show_missed {
            return Ok(());
        }
        let missed = self.missed();
        if !missed.is_empty() {
            writeln!(
                out,
                "coverage points that no run reached: {}",
                missed.join(", ")
            )?;
        }
        Ok(())
    }
}

impl ResultsRow {
    fn add(&mut self, other: &ResultsRow) {
        self.seeds += other.seeds;
        for (word, count) in &other.verdicts {
            *self.verdicts.entry(word).or_default() += count;
        }
        self.ops = self.ops.saturating_add(other.ops);
        self.virtual_time = self.virtual_time.saturating_add(other.virtual_time);
        self.wall = self.wall.saturating_add(other.wall);
    }

    fn verdicts(&self) -> String {
        self.verdicts
            .iter()
            .map(|(word, count)| format!("{word} {count}"))
            .collect::<Vec<_>>()
            .join(", ")
    }
}

fn per_minute(count: u64, wall: Duration) -> f64 {
    #[expect(clippy::cast_precision_loss, reason = "the rate is only displayed")]
    let count = count as f64;
    if wall.is_zero() {
        0.0
    } else {
        count * 60.0 / wall.as_secs_f64()
    }
}
