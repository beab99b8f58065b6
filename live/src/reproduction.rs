//! Prepares what a user needs to repeat a finding: a shrunk plan, its history, an `etcdctl` script and the commands.

use crate::args::Args;
use crate::cluster::TestCluster;
use crate::error::LiveError;
use crate::etcdctl::{script, shell_quoted};
use crate::results::{AccumulatedPlanResults, write_file};
use crate::shrink::{FailedRun, ShrinkCandidateRunner, ShrunkPlan, make_loadable, shrink};
use gatehouse_judge::history_file::save_history;
use gatehouse_judge::record::History;
use gatehouse_judge::verdict::{Verdict, VerdictKind, ViolationImpact};
use gatehouse_plans::findings::{Reproduction, ShrunkPlanStats};
use gatehouse_plans::plan::{self, Plan};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Value of `--plans` in the suggested `gatehouse-live` command that reproduces a failure. The command runs the failing
/// plan up to this many times, and stops at the first violation.
const REPEAT_RUNS: u32 = 20;

/// Subdirectory of the report directory into which the suggested command writes its results.
const REPEAT_DIRECTORY: &str = "repeat";

/// A plan that has failed, with one of its failures.
pub(crate) struct FailedPlan<'f> {
    pub(crate) failure: &'f Verdict,
    pub(crate) plan: &'f Plan,
    /// The scenario file or name from the command line, or `None` if the plan was generated.
    pub(crate) scenario: Option<&'f Path>,
    pub(crate) history: &'f History,
}

/// Runs the shrinker's candidate plans on the cluster under test. A run counts as failed only if it has a failure with
/// the same signature (identifier of the cause) as the original failure, and that failure is at least as severe.
struct FindingReproducer<'t> {
    cluster: &'t mut TestCluster,
    signature: &'t str,
    impact: Option<ViolationImpact>,
}

impl ShrinkCandidateRunner for FindingReproducer<'_> {
    async fn run(&mut self, plan: &Plan, seed: u64) -> Result<Option<FailedRun>, LiveError> {
        let run = self.cluster.run_plan(&Arc::new(plan.clone()), seed).await?;
        let mut failures = run.findings.into_iter();
        let same = failures
            .find(|failure| failure.signature == self.signature && failure.impact <= self.impact);
        Ok(same.map(|failure| FailedRun {
            history: run.history,
            verdict: failure,
        }))
    }

    fn is_interrupted(&self) -> bool {
        self.cluster.runner.interrupt.is_set()
    }
}

/// Saves the plan of `failed`, and returns the file paths and commands with which a user can reproduce the failure. If
/// shrinking is enabled, also shrinks the plan, and saves the shrunk plan.
pub(crate) async fn prepare(
    failed: &FailedPlan<'_>,
    cluster: &mut TestCluster,
    args: &Args,
    results: &AccumulatedPlanResults,
) -> Result<Reproduction, LiveError> {
    let (header, signature) = (&failed.history.header, &failed.failure.signature);
    let slug = signature.replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    let stem = format!("{}-{}-{slug}", header.scenario, header.seed);
    let file = |extension: &str| args.report.join(format!("{stem}.{extension}"));
    let mut reproduction = Reproduction {
        plan: failed.scenario.map_or_else(|| file("toml"), Path::to_owned),
        history: results.history_file(header),
        headline: own_headline(failed.failure),
        ..Reproduction::default()
    };
    if failed.scenario.is_none() {
        let mut plan = failed.plan.clone();
        make_loadable(&mut plan, header.members);
        write_file(&reproduction.plan, &plan::text(&plan))?;
        reproduction.own_files.push(file("toml"));
    }
    if let Some(budget) = args.shrink_budget()
        && !cluster.runner.interrupt.is_set()
    {
        results.show_progress(&format!("shrinking {signature}"));
        let run = FailedRun {
            history: failed.history.clone(),
            verdict: failed.failure.clone(),
        };
        let mut tester = FindingReproducer {
            cluster,
            signature,
            impact: failed.failure.impact,
        };
        let shrunk = shrink(&mut tester, failed.plan, run, budget).await?;
        reproduction = save_shrunk_plan(shrunk, failed.failure, &file, results)?;
    }
    let (seed, runs) = (header.seed.to_string(), REPEAT_RUNS.to_string());
    let flags = ["--seed", &seed, "--plans", &runs, "--until-violation"];
    let words = args.cluster_flags().into_iter();
    let words = words.chain(flags.map(str::to_owned));
    let words: Vec<String> = words.map(|word| shell_quoted(&word)).collect();
    let plan = path_argument(&reproduction.plan);
    let report = path_argument(&args.report.join(REPEAT_DIRECTORY));
    reproduction.repeat = format!(
        "gatehouse-live {} --report {report} {plan}",
        words.join(" ")
    );
    reproduction.from_plan = format!("{} {}", header.scenario, header.seed);
    let history = path_argument(&reproduction.history);
    reproduction.page = format!("gatehouse-sim report {history}");
    Ok(reproduction)
}

/// Saves the shrunk plan of `failure`, with its history and script. `file` maps an extension to a path.
fn save_shrunk_plan(
    mut shrunk: ShrunkPlan,
    failure: &Verdict,
    file: &impl Fn(&str) -> PathBuf,
    results: &AccumulatedPlanResults,
) -> Result<Reproduction, LiveError> {
    let figures = ShrunkPlanStats {
        calls: shrunk.plan.calls(),
        setup_calls: shrunk.plan.setup.len(),
        faults: shrunk.plan.faults.len(),
        runs: shrunk.runs,
        failures: shrunk.failures,
    };
    let mut reproduction = Reproduction {
        plan: file("toml"),
        history: file("jsonl"),
        shrunk_plan: Some(figures),
        headline: own_headline(&shrunk.run.verdict),
        own_files: vec![file("toml"), file("jsonl")],
        ..Reproduction::default()
    };
    shrunk.plan.why = format!("Shrunk from a plan in which {}.", failure.cause_headline);
    make_loadable(&mut shrunk.plan, shrunk.run.history.header.members);
    write_file(&reproduction.plan, &plan::text(&shrunk.plan))?;
    save_history(&reproduction.history, &shrunk.run.history)?;
    let mut text = format!(
        "{} shrunk to {figures}: {}\n",
        failure.signature,
        reproduction.plan.display()
    );
    let not_sequential = "the finding did not appear without concurrency and faults, with a fresh login for each call";
    let run = shrunk.etcdctl_run.ok_or_else(|| not_sequential.to_owned());
    match run.and_then(|run| script(&run, failure)) {
        Ok(script) => {
            write_file(&file("sh"), &script)?;
            // Without the permission, the script still runs with `sh`.
            let _ = std::fs::set_permissions(file("sh"), PermissionsExt::from_mode(0o755));
            reproduction.script = Some(file("sh"));
            reproduction.own_files.push(file("sh"));
            text.extend(script.lines().map(|line| format!("    {line}\n")));
        }
        Err(reason) => reproduction.no_script_because = Some(reason),
    }
    results.add_details("", &text)?;
    Ok(reproduction)
}

/// Returns the headline of a violation, which also names the kind of call and the member.
fn own_headline(failure: &Verdict) -> Option<String> {
    (failure.kind == VerdictKind::Violation).then(|| failure.headline.clone())
}

/// Returns `path` as a quoted shell word that no program mistakes for a flag.
fn path_argument(path: &Path) -> String {
    let path = path.display().to_string();
    let prefix = if path.starts_with('-') { "./" } else { "" };
    shell_quoted(&format!("{prefix}{path}"))
}
