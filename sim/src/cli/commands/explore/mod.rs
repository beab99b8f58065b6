//! The `explore` command: repeats a run with every order of its two racing steps, and then with every way to delay a few
//! of its raft messages and server steps.

mod orders;
mod output;

use super::run::print_verdict;
use super::search_record::{SearchRecord, hashed_name};
use super::selection::{PlanSource, SelectedPlanAndSeed, select_run, single_bug};
use super::{CommandError, ExitStatus};
use crate::cli::args::ExploreArgs;
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::etcd;
use crate::cli::interrupt::InterruptFlag;
use crate::cli::output::triage_of;
use crate::cli::progress::{ProgressDisplay, print_stderr};
use crate::cli::report_directory::{ReportDirectory, write_orders, write_plan};
use crate::cli::run_log;
use crate::cli::seed_args::SeedShard;
use gatehouse_judge::property::Property;
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_sim::explore::{
    DelaySearchCallbacks, DelaySearchResult, OrderSummary, Schedule, explore_after, explore_orders,
};
use gatehouse_sim::plan::{self, Plan};
use gatehouse_sim::run::{FinishedRun, PlanProof, RunSpec, Search, run};
use output::{ExploreCommandJsonOutput, print_result};
use std::io::{self, Write};
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64;

struct ExploreCommandMonitor<'m> {
    args: &'m ValidatedArgs,
    shard: Option<SeedShard>,
    record: &'m mut SearchRecord,
    interrupt: InterruptFlag,
    progress: ProgressDisplay,
    delays: usize,
    write_result: io::Result<()>,
}

impl DelaySearchCallbacks for ExploreCommandMonitor<'_> {
    fn covers(&self, point: u64) -> bool {
        self.shard.is_none_or(|shard| shard.contains(point))
    }

    fn recorded(&self, schedule: &Schedule) -> Option<u64> {
        self.record.passed.get(schedule).copied()
    }

    fn begin(&mut self, delays: usize, runs: usize) {
        self.progress.clear();
        let jobs = u32::try_from(self.args.jobs).unwrap_or(1);
        self.progress = ProgressDisplay::new(runs, None, jobs, self.args.log.is_some());
        self.delays = delays;
    }

    fn passed(&mut self, schedule: &Schedule, delay_points: u64) -> ControlFlow<()> {
        self.progress.advance(|| format!("; round {}", self.delays));
        self.write_result = self.record.add_passed(schedule, delay_points);
        match self.write_result.is_err() || self.interrupt.is_set() {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    }

    fn undecided(&mut self) -> ControlFlow<()> {
        self.progress.advance(|| format!("; round {}", self.delays));
        self.interrupt.flow()
    }
}

/// Runs the `explore` command. It repeats the selected run with every combination of up to `--delays` injected delays,
/// until one fails.
pub(crate) fn execute(
    command: &ExploreArgs,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    let mut selected = select_run(&command.what, args)?;
    // A search starts from the plan, also if it is given one of its own failures.
    let variation = &mut Arc::make_mut(&mut selected.plan).variation;
    (variation.order, variation.preemption) = (None, None);
    let spec = selected.spec(args, single_bug(args, "explore")?);
    check_usage(command, &spec)?;
    let mut directory = ReportDirectory::new(args.report.clone())?;
    let planted = spec.options.bug.map(|bug| bug.slug());
    let bug = planted.or(spec.plan.bug.as_deref());
    let mut record = begin_record(command, args, &spec, bug)?;
    let (mut result, orders) = search(command, args, &spec, &mut record)?;
    if result.is_complete {
        repeat_logged_failures(&spec, bug, args, &mut directory)?;
    }
    // The search used the checker's fast mode, so repeat the failing run to get the full explanation.
    let failing = result.failing.take().map(Arc::new);
    let failed = (failing.as_ref()).map(|plan| run(plan, spec.seed, &spec.options));
    let has_passed = |run: &FinishedRun| run.verdict.kind == VerdictKind::Ok;
    if failed.as_ref().is_some_and(has_passed) {
        print_stderr(
            "a schedule failed but passed when it was repeated, so the simulation is nondeterministic",
        );
        return Ok(ExitStatus::Nondeterminism);
    }
    let history = failed.as_ref().map(|run| directory.store_if_needed(run));
    let history = history.transpose()?.flatten();
    let is_schedule =
        |it: &Arc<Plan>| it.variation.order.is_none() && it.variation.preemption.is_none();
    let schedules = result.passed + usize::from(failing.as_ref().is_some_and(is_schedule));
    if let Some((history, failing)) = history.as_ref().zip(failing) {
        store_plan(history, &failing, orders.as_ref(), &mut selected)?;
    }
    let verdict = match &failed {
        Some(run) => run.verdict.clone(),
        None => verdict_of_passes(&mut result, orders.as_ref(), (command, args)),
    };
    if verdict.is_ok() && bug.is_none() {
        // The run without delays stands for a search that has passed.
        directory.store_if_needed(&run(&spec.plan, spec.seed, &spec.options))?;
    }
    record.finish((verdict.kind == VerdictKind::Undecided).then_some(&verdict.sentence))?;
    let proof = result.proof;
    let output = ExploreCommandJsonOutput {
        scenario: &spec.plan.name,
        seed: spec.seed,
        bug,
        delays: command.delays,
        crashes: command.crashes,
        delay_ms: spec.plan.race.delay_ms,
        delay_points: result.delay_points,
        stall_points: result.stall_points,
        preemption_points: result.preemption_points,
        orders,
        not_tried: not_tried(command, &spec),
        schedules,
        complete: result.is_complete,
        answers: (spec.plan.racing_steps()).map(|_| proof.answers),
        verdict: verdict.kind,
        property: verdict.property.as_deref(),
        sentence: &verdict.sentence,
        run: failed.as_ref().map(FinishedRun::name),
        history,
        triage: failed.as_ref().map(triage_of).unwrap_or_default(),
        notes: Vec::from_iter(proof.notes().chain(proof.partly_decided())),
        omitted: proof.omitted,
    };
    print_result(out, &output, failed.as_ref(), &selected, (command, args))?;
    let exit = match (bug, &failed) {
        (Some(_), Some(run)) if run.found_bug() => ExitStatus::Success,
        (Some(_), None) if verdict.is_ok() => ExitStatus::Violation,
        _ => ExitStatus::of(output.verdict),
    };
    let name = selected.name(&output.run.unwrap_or(spec.seed.to_string()));
    print_verdict(exit, bug.is_some(), &name, args, out)
}

fn search(
    command: &ExploreArgs,
    args: &ValidatedArgs,
    spec: &RunSpec,
    record: &mut SearchRecord,
) -> io::Result<(DelaySearchResult, Option<OrderSummary>)> {
    let mut monitor = ExploreCommandMonitor {
        args,
        shard: command.shard,
        record,
        interrupt: InterruptFlag::install()?,
        progress: ProgressDisplay::new(0, None, 1, true),
        delays: 0,
        write_result: Ok(()),
    };
    if command.resume && monitor.record.passed.is_empty() {
        let directory = args.report.display();
        print_stderr(&format!(
            "nothing to resume in {directory}; starting from the beginning"
        ));
    }
    let bound = (command.delays.into(), command.crashes > 0);
    let mut proof = PlanProof::default();
    let mut has_begun = false;
    let advance = |runs| {
        if !std::mem::replace(&mut has_begun, true) {
            monitor.begin(0, runs);
        }
        monitor.progress.advance(|| "; orders".to_owned());
        monitor.interrupt.flow()
    };
    let orders = match why_no_orders(command, spec) {
        None => explore_orders(spec, args.jobs, &mut proof, advance),
        Some(_) => None,
    };
    let mut result = match &orders {
        Some(orders) if orders.has_failure || !orders.is_complete => {
            let mut result = DelaySearchResult::default();
            (result.failing, result.proof) = (orders.failing.clone(), proof);
            result
        }
        _ => explore_after(proof, spec, bound, args.jobs, &mut monitor),
    };
    monitor.progress.clear();
    if let Some(undecided) = orders.as_ref().and_then(|it| it.failing.clone()) {
        result.failing.get_or_insert(undecided);
        result.is_complete = false;
    }
    let orders = orders.map(|it| it.summary);
    let orders = orders.or_else(|| OrderSummary::of_etcd(&spec.plan, &result.orders));
    // The record of an earlier search lacks the outcomes of the steps.
    if command.resume {
        result.proof.add(&run(&spec.plan, spec.seed, &spec.options));
    }
    monitor.write_result.map(|()| (result, orders))
}

/// Says which orders the search does not try, if there is a reason.
fn why_no_orders(command: &ExploreArgs, spec: &RunSpec) -> Option<&'static str> {
    match spec.plan.racing_steps() {
        None => {
            Some("the orders of two calls, which need two steps as `from` and `until` in [race]")
        }
        _ if spec.options.etcd.is_some() => {
            Some("the other orders, because etcd's calls cannot be held")
        }
        _ if command.shard.is_some_and(|it| !it.contains(1)) => {
            Some("the orders, which the first shard runs")
        }
        _ => None,
    }
}

fn not_tried(command: &ExploreArgs, spec: &RunSpec) -> Vec<&'static str> {
    let parts = [
        why_no_orders(command, spec).or(Some(
            "the change's own check against the call, and both entries in one batch",
        )),
        (command.delays == 0).then_some("delays and preemption (--delays 1)"),
        (command.crashes == 0).then_some("crashes (--crashes 1)"),
        Some("elections and lost messages beyond the plan's faults"),
        Some("other seeds"),
    ];
    parts.into_iter().flatten().collect()
}

/// Repeats the schedules with which earlier searches failed, so that `report` has their latest results.
fn repeat_logged_failures(
    spec: &RunSpec,
    bug: Option<&str>,
    args: &ValidatedArgs,
    directory: &mut ReportDirectory,
) -> Result<(), CommandError> {
    for old in run_log::read(&args.report)?.runs {
        if (&old.scenario, old.seed, old.bug.as_deref()) == (&spec.plan.name, spec.seed, bug)
            && old.verdict != VerdictKind::Ok
            && let Ok(variation) = old.variation.parse()
        {
            let plan = Plan {
                variation,
                ..Plan::clone(&spec.plan)
            };
            directory.store_if_needed(&run(&plan.into(), spec.seed, &spec.options))?;
        }
    }
    Ok(())
}

/// Shards must have the same bounds, but may run from different paths. A whole search replaces an earlier one of the same
/// file, with any bounds.
fn begin_record(
    command: &ExploreArgs,
    args: &ValidatedArgs,
    spec: &RunSpec,
    bug: Option<&str>,
) -> io::Result<SearchRecord> {
    let general = if spec.options.general { "-general" } else { "" };
    let name = format!("explore-{}-{}{general}", spec.plan.name, spec.seed);
    let name = match (command.shard, &spec.options.plan_file) {
        (Some(_), _) => format!("{name}-d{}-c{}", command.delays, command.crashes),
        (None, file) => hashed_name(&name, file.as_deref()),
    };
    let plan_hash = xxh3_64(plan::text(&spec.plan).as_bytes());
    let server = etcd::arguments(args.simulated_etcd().as_ref());
    let resumable = (format!("{plan_hash:016x}{server}"), command.resume);
    SearchRecord::begin(&name, command.shard, args, bug, Some(resumable))
}

/// Stores the orders of a failing run. The name of a run has its delays but not its stall, so a run with a stall is replayed
/// from a copy of its plan.
fn store_plan(
    history: &Path,
    failing: &Plan,
    orders: Option<&OrderSummary>,
    selected: &mut SelectedPlanAndSeed,
) -> Result<(), CommandError> {
    if let Some(orders) = orders.filter(|_| failing.variation.order.is_some()) {
        write_orders(history, orders)?;
    }
    if failing.stalls != selected.plan.stalls {
        selected.source = PlanSource::File(write_plan(history, failing)?);
    }
    Ok(())
}

fn check_usage(command: &ExploreArgs, spec: &RunSpec) -> Result<(), CommandError> {
    if let Some(untried) =
        why_no_orders(command, spec).filter(|_| (command.delays, command.crashes) == (0, 0))
    {
        return Err(CommandError::Usage(format!(
            "--delays 0 needs --crashes 1 here, since the search leaves out {untried}"
        )));
    }
    if spec.plan.variation.has_schedule() {
        let problem = "`explore` chooses the delays itself; give it a seed and a plan without delay points in `variation`";
        return Err(CommandError::Usage(problem.to_owned()));
    }
    Ok(())
}

/// Returns the verdict of a search in which every run has passed.
fn verdict_of_passes(
    result: &mut DelaySearchResult,
    orders: Option<&OrderSummary>,
    (command, args): (&ExploreArgs, &ValidatedArgs),
) -> Verdict {
    if !result.is_complete {
        let sentence = format!(
            "interrupted after {} schedules; --resume continues the search",
            result.passed
        );
        return Verdict::undecided(Property::Coverage, sentence);
    }
    // The orders on etcd are only counted.
    let proof = &mut result.proof;
    let orders = orders.filter(|_| args.etcd.is_none());
    proof.add_mismatch(args.plan_mismatch.clone());
    let has_points = (result.delay_points, result.stall_points) != (0, 0);
    // A single order is no race.
    let has_orders = orders.is_some_and(|it| it.reached > 1);
    if !has_points && (!has_orders || (command.delays, command.crashes) != (0, 0)) {
        let sentence = "the race has no message or delay window; check the labels in [race]. A plan with [mirror] or \
                        [greedy] cannot be explored";
        proof.add_mismatch(Some(sentence.to_owned()));
    }
    proof.add_mismatch(orders.and_then(orders::unreached));
    if orders.is_some() || command.shard.is_none() && !command.resume {
        proof.verdict(Search::AllOrders)
    } else {
        proof.verdict(Search::SomeOrders)
    }
}
