//! Groups the failures of all plans by cause, ranks the groups, and formats them as a table.

mod baseline;
mod conditions;

mod triage;

pub use conditions::RunConditions;

pub use triage::Triage;

use crate::plural::counted;
use gatehouse_judge::record::History;
use gatehouse_judge::verdict::{Verdict, ViolationImpact};
use serde::Serialize;

use std::collections::BTreeMap;
use std::fmt;
use std::mem;
use std::path::PathBuf;

/// Target size of a shrunk test plan, in calls. If the shrunk plan for a failure is larger, the program tries again: it
/// also shrinks the next plan that fails for the same cause.
const SHRUNK_CALLS_GOAL: u64 = 8;

/// Maximum number of plans that are shrunk for one finding.
const SHRUNK_PLANS_MAX: u64 = 3;

/// Returns the triage of each of `failures` by its signature, or nothing if the server is not etcd.
pub fn triage_all<'f>(
    failures: &'f [Verdict],
    history: &History,
    etcd_version: Option<&str>,
) -> BTreeMap<&'f str, Triage> {
    failures
        .iter()
        .filter_map(|it| {
            Some((
                it.signature.as_str(),
                Triage::of_finding(it, history, etcd_version?),
            ))
        })
        .collect()
}

/// Size and failure rate of a shrunk plan.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct ShrunkPlanStats {
    /// Number of calls that the clients make after the set-up.
    pub calls: u64,
    /// Number of calls in the set-up.
    pub setup_calls: usize,
    /// Number of faults in the plan.
    pub faults: usize,
    /// Number of times that the shrunk plan was run to measure how often it fails.
    pub runs: u32,
    /// Number of runs, out of `runs`, in which the shrunk plan reproduced the original failure.
    pub failures: u32,
}

/// The files and commands with which a user can examine and repeat a finding.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Reproduction {
    /// Name and seed of the failed plan from which this example was made, such as `live 157`.
    pub from_plan: String,
    /// The cause with the call that shows it in this example, or `None` if the example names no call.
    #[serde(skip)]
    pub headline: Option<String>,
    /// The files that were written only for this example.
    #[serde(skip)]
    pub own_files: Vec<PathBuf>,
    /// The plan file: the shrunk plan if there is one, and otherwise the first plan that failed.
    pub plan: PathBuf,
    /// The history file of a run in which the plan in `plan` failed.
    pub history: PathBuf,
    /// Shell command that runs the plan again.
    pub repeat: String,
    /// Shell command that writes the HTML page of the history.
    pub page: String,
    /// Figures of the shrunk plan, if there is one.
    pub shrunk_plan: Option<ShrunkPlanStats>,
    /// The file with the `etcdctl` script of the shrunk plan.
    pub script: Option<PathBuf>,
    /// The reason why the shrunk plan has no `etcdctl` script.
    pub no_script_because: Option<String>,
}

impl Reproduction {
    /// Returns the number of calls in the shrunk plan, by which shrunk plans are ranked. Fewer calls are better.
    ///
    /// - Returns `None` if the plan has not been shrunk.
    /// - Returns `u64::MAX` if the shrunk plan never failed when it was run again, so that it ranks last.
    fn calls(&self) -> Option<u64> {
        self.shrunk_plan.map(|figures| match figures.failures {
            0 => u64::MAX,
            _ => figures.calls,
        })
    }
}

/// All failures that have one cause. This is one row of the final table.
#[derive(Clone, Debug, Serialize)]
pub struct FindingRow {
    signature: String,
    /// The highest severity among the failures with this signature.
    impact: Option<ViolationImpact>,
    headline: String,
    /// Number of plans that failed for this cause.
    count: u64,
    /// Name of the first plan that failed for this cause.
    scenario: String,
    /// Seed of the first plan that failed for this cause.
    seed: u64,
    /// Testing time that passed before this cause of failure was first seen, in milliseconds. Time spent on shrinking
    /// plans is not counted.
    found_after_ms: u128,
    /// Severity of the failure that `reproduction` shows, or `None` if there is no reproduction yet.
    #[serde(skip)]
    example_impact: Option<ViolationImpact>,
    #[serde(flatten)]
    reproduction: Reproduction,
    #[serde(skip_serializing_if = "Option::is_none")]
    triage: Option<Triage>,
    /// Whether a baseline lacks this finding, at least in one plan.
    #[serde(skip)]
    is_new: bool,
}

/// The failures of all plans so far, with one row per signature (identifier of a cause). `Display` prints the table.
#[derive(Default)]
pub struct FindingTable {
    rows: BTreeMap<String, FindingRow>,
    /// Names by which commands select the failed runs, by the form of [`Reproduction::from_plan`]. Runs on a real
    /// cluster have none.
    pub run_names: BTreeMap<String, String>,
    /// Version of the etcd under test, as [`Triage::of`] takes it. If this is `None`, findings are not triaged.
    pub etcd_version: Option<String>,
}

impl FindingTable {
    /// Counts a failure of the run with this `history`. Returns whether it is the first failure with its signature.
    pub fn count(&mut self, failure: &Verdict, history: &History, found_after_ms: u128) -> bool {
        let row = self.rows.entry(failure.signature.clone());
        let row = row.or_insert_with(|| FindingRow {
            signature: failure.signature.clone(),
            impact: failure.impact,
            headline: failure.cause_headline.clone(),
            count: 0,
            scenario: history.header.scenario.clone(),
            seed: history.header.seed,
            found_after_ms,
            example_impact: None,
            reproduction: Reproduction::default(),
            triage: None,
            is_new: false,
        });
        // The row shows the run that published bugs explain least, so that they do not hide another bug.
        let triage = self
            .etcd_version
            .as_ref()
            .map(|it| Triage::of_finding(failure, history, it));
        if triage.as_ref().map(|it| it.status) > row.triage.as_ref().map(|it| it.status) {
            (row.triage, row.example_impact) = (triage, None);
        }
        row.count += 1;
        row.impact = row.impact.min(failure.impact);
        row.count == 1
    }

    /// Returns whether a test plan that has just failed should be saved and shrunk.
    ///
    /// - The first plan that fails for a cause always qualifies, and so does one whose failure is more severe than the
    ///   stored example.
    /// - A later plan with an equally severe failure qualifies if the best shrunk plan so far has more than [`SHRUNK_CALLS_GOAL`] calls. At most
    ///   [`SHRUNK_PLANS_MAX`] plans qualify for one cause.
    pub fn needs_reproduction(&self, failure: &Verdict, history: &History) -> bool {
        self.rows.get(&failure.signature).is_some_and(|row| {
            let is_large = row.reproduction.calls() > Some(SHRUNK_CALLS_GOAL);
            let triage = self
                .etcd_version
                .as_ref()
                .map(|it| Triage::of_finding(failure, history, it));
            failure.impact == row.impact
                && triage.map(|it| it.status) == row.triage.as_ref().map(|it| it.status)
                && (row.example_impact != row.impact || is_large && row.count <= SHRUNK_PLANS_MAX)
        })
    }

    /// Stores the files and commands that reproduce `failure`. If a shrunk plan is already stored for this cause, only a
    /// smaller shrunk plan or a more severe failure replaces it. Returns the reproduction that is not kept.
    pub fn set_reproduction(
        &mut self,
        failure: &Verdict,
        reproduction: Reproduction,
    ) -> Reproduction {
        let Some(row) = self.rows.get_mut(&failure.signature) else {
            return reproduction;
        };
        let is_smaller = (row.reproduction.calls())
            .is_none_or(|stored| reproduction.calls().is_some_and(|calls| calls < stored));
        if !is_smaller && row.example_impact == failure.impact {
            return reproduction;
        }
        row.example_impact = failure.impact;
        row.headline.clone_from(
            reproduction
                .headline
                .as_ref()
                .unwrap_or(&failure.cause_headline),
        );
        mem::replace(&mut row.reproduction, reproduction)
    }

    /// Returns the rows with the new findings first, and then by severity and the order in which they were found.
    pub fn ranked(&self) -> Vec<&FindingRow> {
        let mut rows: Vec<&FindingRow> = self.rows.values().collect();
        rows.sort_by_key(|row| (!row.is_new, row.impact, row.found_after_ms));
        rows
    }
}

impl fmt::Display for FindingTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rows = self.ranked();
        let triage = self.etcd_version.as_ref().map_or("", |_| "triage");
        let heading = [
            "impact",
            "finding",
            "plans",
            "first plan",
            "shrunk plan",
            triage,
        ];
        let mut lines = vec![heading.map(str::to_owned)];
        lines.extend(rows.iter().map(|row| row.cells(&self.run_names)));
        let width = |column: usize| {
            let cells = lines.iter().map(|cells| cells[column].chars().count());
            cells.max().unwrap_or_default()
        };
        for cells in &lines {
            let padded = cells.iter().enumerate();
            let padded = padded.map(|(column, cell)| format!("{cell:0$}", width(column)));
            writeln!(f, "{}", padded.collect::<Vec<_>>().join("  ").trim_end())?;
        }
        for row in rows {
            let reproduction = &row.reproduction;
            writeln!(f, "\n{}: {}", row.signature, row.headline)?;
            if let Some(triage) = &row.triage {
                writeln!(f, "    triage:  {}", triage.advice)?;
            }
            writeln!(f, "    repeat:  {}", reproduction.repeat)?;
            writeln!(f, "    page:    {}", reproduction.page)?;
            if let Some(script) = &reproduction.script {
                writeln!(f, "    etcdctl: {}", script.display())?;
            }
            if let Some(reason) = &reproduction.no_script_because {
                writeln!(f, "    etcdctl: no script, because {reason}")?;
            }
        }
        Ok(())
    }
}

impl FindingRow {
    fn cells(&self, run_names: &BTreeMap<String, String>) -> [String; 6] {
        let name = |plan: &String| run_names.get(plan).unwrap_or(plan).clone();
        let shrunk_plan = self.reproduction.shrunk_plan;
        let first_plan = format!("{} {}", self.scenario, self.seed);
        let origin = match &self.reproduction.from_plan {
            plan if plan.is_empty() || *plan == first_plan => String::new(),
            plan => format!(" (from {})", name(plan)),
        };
        [
            self.impact.map(|it| it.to_string()).unwrap_or_default(),
            self.signature.clone(),
            self.count.to_string(),
            name(&first_plan),
            shrunk_plan.map_or("-".to_owned(), |figures| figures.to_string()) + &origin,
            (self.triage.as_ref()).map_or_else(String::new, |triage| triage.label.clone()),
        ]
    }
}

impl fmt::Display for ShrunkPlanStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&counted(self.calls, "call"))?;
        if self.faults > 0 {
            write!(f, " and {}", counted(self.faults as u64, "fault"))?;
        }
        let runs = counted(self.runs.into(), "run");
        match (self.failures, self.runs) {
            (_, 0) => f.write_str(", not run again"),
            (0, _) => write!(f, ", not reproduced in {runs}"),
            (failures, _) => write!(f, ", fails {failures} of {runs}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gatehouse_judge::record::{Event, FaultEvent, Header, SimulatedEtcd};

    pub(super) fn failure(signature: &str, impact: ViolationImpact) -> Verdict {
        Verdict {
            signature: signature.to_owned(),
            impact: Some(impact),
            ..Verdict::ok()
        }
    }

    pub(super) fn history(plan: &str, seed: u64) -> History {
        let (mut header, events) = (Header::new(plan, 3), Vec::new());
        header.seed = seed;
        History { header, events }
    }

    #[test]
    fn finding_keeps_the_smallest_of_a_limited_number_of_shrunk_plans() {
        let failure = failure("a", ViolationImpact::NoProgress);
        let kept_of = |sizes: &[u64]| {
            let mut table = FindingTable::default();
            for &calls in sizes {
                table.count(&failure, &history("live", 1), 0);
                let shrunk_plan = Some(ShrunkPlanStats {
                    calls,
                    failures: 1,
                    ..ShrunkPlanStats::default()
                });
                let reproduction = Reproduction {
                    shrunk_plan,
                    ..Reproduction::default()
                };
                if table.needs_reproduction(&failure, &history("live", 1)) {
                    table.set_reproduction(&failure, reproduction);
                }
            }
            table.ranked()[0].reproduction.calls()
        };
        assert_eq!(kept_of(&[20, 8, 2]), Some(8));
        assert_eq!(kept_of(&[20, 30, 40, 2]), Some(20));
    }

    #[test]
    fn more_severe_failure_replaces_the_example_of_a_finding() {
        let mut table = FindingTable::default();
        let mut superseded = Vec::new();
        let (write, read) = (
            ViolationImpact::UnauthorisedWrite,
            ViolationImpact::DataDisclosed,
        );
        for (seed, impact, calls) in [(1, write, 2), (2, read, 20), (3, write, 1)] {
            let failure = failure("a", impact);
            table.count(&failure, &history("live", seed), 0);
            let reproduction = Reproduction {
                from_plan: format!("live {seed}"),
                shrunk_plan: Some(ShrunkPlanStats {
                    calls,
                    runs: 10,
                    ..ShrunkPlanStats::default()
                }),
                ..Reproduction::default()
            };
            if table.needs_reproduction(&failure, &history("live", 1)) {
                superseded.push(table.set_reproduction(&failure, reproduction).from_plan);
            }
        }
        assert_eq!(superseded, ["", "live 1"]);
        let shrunk = "20 calls, not reproduced in 10 runs (from live 2)";
        assert_eq!(
            table.ranked()[0].cells(&BTreeMap::new()),
            ["data disclosed", "a", "3", "live 1", shrunk, ""]
        );
    }

    #[test]
    fn failures_are_grouped_by_signature_and_ranked_by_their_worst_impact() {
        let failures = [
            ("member/crash", ViolationImpact::NoProgress),
            ("token/rejected", ViolationImpact::WrongRefusal),
            ("txn/nested", ViolationImpact::UnauthorisedWrite),
            ("txn/nested", ViolationImpact::DataDisclosed),
            ("txn/nested", ViolationImpact::UnauthorisedWrite),
        ];
        let mut table = FindingTable::default();
        let mut is_first = Vec::new();
        for (seed, (signature, severity)) in (1..).zip(failures) {
            let failure = failure(signature, severity);
            is_first.push(table.count(&failure, &history("live", seed), seed.into()));
        }
        assert_eq!(is_first, [true, true, true, false, false]);
        table.run_names.insert("live 2".into(), "auth:2".into());
        let expected = [
            "impact          finding         plans  first plan  shrunk plan",
            "data disclosed  txn/nested      3      live 3      -",
            "wrong refusal   token/rejected  1      auth:2      -",
            "no progress     member/crash    1      live 1      -",
        ];
        let text = table.to_string();
        assert_eq!(text.lines().take(4).collect::<Vec<_>>(), expected);
        let json = serde_json::to_value(table.ranked()).unwrap();
        assert_eq!(json[0]["impact"], "data-disclosed");
        assert_eq!(json[2]["impact"], "no-progress");
        assert!(json[0].get("triage").is_none() && !text.contains("triage"));
    }

    #[test]
    fn run_that_no_published_bug_explains_becomes_the_example() {
        let mut table = FindingTable {
            etcd_version: Some("3.5.2".to_owned()),
            ..FindingTable::default()
        };
        let restart = Some(FaultEvent::Restart { member: 1 });
        for (met, is_example, label) in [
            (restart, true, "#13766"),
            (None, true, "not known"),
            (restart, false, "not known"),
        ] {
            let failure = failure("order/none/lost-write", ViolationImpact::NoProgress);
            let mut history = history("plan", 1);
            history.header.etcd = Some(SimulatedEtcd::new("", "", Vec::new()));
            history.events.extend(met.map(|it| Event {
                at_us: 0,
                what: it.into(),
            }));
            table.count(&failure, &history, 0);
            assert_eq!(table.needs_reproduction(&failure, &history), is_example);
            table.set_reproduction(&failure, Reproduction::default());
            assert!(table.ranked()[0].cells(&BTreeMap::new())[5].starts_with(label));
        }
    }

    #[test]
    fn findings_on_etcd_are_triaged_in_the_table_and_in_json() {
        let failure = failure("txn/nested", ViolationImpact::DataDisclosed);
        let mut table = FindingTable {
            etcd_version: Some("3.6.8".to_owned()),
            ..FindingTable::default()
        };
        table.count(&failure, &history("live", 1), 0);
        let text = table.to_string();
        assert!(
            text.contains("  CVE-2026-33343, fixed in 3.6.9\n"),
            "{text}"
        );
        assert!(text.contains("triage:  matches CVE-2026-33343"), "{text}");
        let json = serde_json::to_value(table.ranked()).unwrap();
        assert_eq!(json[0]["triage"]["status"], "known");
        assert_eq!(json[0]["triage"]["advisory"]["fixed_in"][2], "3.6.9");
    }
}
