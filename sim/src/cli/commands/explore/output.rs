//! The result of the `explore` command, as text and as JSON.

use super::orders;
use crate::cli::args::ExploreArgs;
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::commands::reporter::describe_run;
use crate::cli::commands::selection::SelectedPlanAndSeed;
use crate::cli::options::OutputFormat;
use crate::cli::output::{json_line, print_wrapped};
use crate::cli::seed_args::SeedShard;
use gatehouse_judge::abbreviate::one_line;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_judge::words::seconds;
use gatehouse_plans::findings::Triage;
use gatehouse_plans::plural::counted;
use gatehouse_sim::explore::OrderSummary;
use gatehouse_sim::report::race;
use gatehouse_sim::run::{AnswerCounts, FinishedRun};
use serde::Serialize;
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::PathBuf;

#[derive(Serialize)]
pub(super) struct ExploreCommandJsonOutput<'e> {
    pub(super) scenario: &'e str,
    pub(super) seed: u64,
    pub(super) bug: Option<&'e str>,
    pub(super) delays: u8,
    pub(super) crashes: u8,
    pub(super) delay_ms: u64,
    pub(super) delay_points: u64,
    pub(super) stall_points: usize,
    pub(super) preemption_points: u64,
    /// `None` if the orders were not searched.
    pub(super) orders: Option<OrderSummary>,
    /// The kinds of runs that the search has not tried.
    pub(super) not_tried: Vec<&'static str>,
    /// Number of runs with delays, crashes or stalls, and of the run without any.
    pub(super) schedules: usize,
    pub(super) complete: bool,
    /// The answers to the call of the race, in the runs of this command.
    pub(super) answers: Option<AnswerCounts>,
    pub(super) verdict: VerdictKind,
    pub(super) property: Option<&'e str>,
    pub(super) sentence: &'e str,
    /// Value to pass to `replay --seed` to repeat the failing run. `None` if no run failed.
    pub(super) run: Option<String>,
    pub(super) history: Option<PathBuf>,
    /// The triage of each finding of the failing run, on etcd.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) triage: BTreeMap<&'e str, Triage>,
    /// The parts of the plan that every run lacks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) omitted: Vec<String>,
    /// The steps that tested nothing, and tolerated behaviour.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) notes: Vec<String>,
}

pub(super) fn print_result(
    out: &mut impl Write,
    output: &ExploreCommandJsonOutput<'_>,
    failed: Option<&FinishedRun>,
    selected: &SelectedPlanAndSeed,
    (command, args): (&ExploreArgs, &ValidatedArgs),
) -> io::Result<()> {
    match (args.format, failed) {
        (OutputFormat::Json, _) => return json_line(out, output),
        (OutputFormat::Text, Some(run)) => print_failure(out, output, run, selected, args)?,
        (OutputFormat::Text, None) => {
            write!(out, "{}: ", selected.name(&output.seed.to_string()))?;
            print_bound(out, output, command.shard, args.etcd.is_some())?
        }
    }
    if let Some(AnswerCounts {
        allowed, denied, ..
    }) = output.answers.filter(|_| failed.is_none())
    {
        let allowed = counted(allowed, "run");
        writeln!(
            out,
            "    the call was allowed in {allowed}, and denied in {denied}"
        )?;
    }
    for note in output
        .notes
        .iter()
        .filter(|_| output.verdict != VerdictKind::Violation)
    {
        writeln!(out, "{}: {note}", output.scenario)?;
    }
    let mut omitted = output.omitted.iter();
    omitted.try_for_each(|part| writeln!(out, "{}: left out of all runs: {part}", output.scenario))
}

fn print_failure(
    out: &mut impl Write,
    output: &ExploreCommandJsonOutput<'_>,
    run: &FinishedRun,
    selected: &SelectedPlanAndSeed,
    args: &ValidatedArgs,
) -> io::Result<()> {
    describe_run(
        out,
        run,
        &selected.name(&run.name()),
        output.history.as_deref(),
        args,
        true,
    )?;
    let (variation, is_on_etcd) = (&run.notes.variation, args.etcd.is_some());
    if let Some(orders) = &output.orders {
        let (count, failed) = (orders::count(orders, is_on_etcd), orders.failed.len());
        match variation.order {
            Some(_) => {
                writeln!(out, "{count}, and {failed} did not pass")?;
                return orders::print_details(out, orders);
            }
            None if is_on_etcd => writeln!(out, "{count}")?,
            None if failed > 0 => writeln!(out, "{count}, and {failed} undecided")?,
            None => writeln!(out, "{count}, and all passed")?,
        }
    }
    if output.stall_points > 0 {
        return writeln!(out, "schedule {} fails, with 1 stall", output.schedules);
    }
    let delays = counted(variation.delays.len() as u64, "delay");
    let crash = variation.crash.map_or("", |_| " and a crash");
    match variation.preemption {
        Some(point) => writeln!(
            out,
            "the preemption at point {point} of {} fails",
            output.preemption_points
        )?,
        None => writeln!(
            out,
            "schedule {} fails, with {delays}{crash}",
            output.schedules
        )?,
    }
    let shown = race(&run.history, &run.verdict).concat();
    let scheduled = run.notes.delays.iter().filter(|delay| delay.is_scheduled);
    for delay in scheduled.filter(|delay| !shown.contains(&delay.description)) {
        writeln!(
            out,
            "    at {}, {}",
            seconds(delay.at_us),
            delay.description
        )?;
    }
    Ok(())
}

fn print_bound(
    out: &mut impl Write,
    output: &ExploreCommandJsonOutput<'_>,
    shard: Option<SeedShard>,
    is_on_etcd: bool,
) -> io::Result<()> {
    let ExploreCommandJsonOutput {
        schedules,
        delay_ms,
        delay_points,
        ..
    } = output;
    if output.verdict == VerdictKind::Undecided {
        return print_wrapped(
            out,
            format_args!("undecided: {}", one_line(output.sentence)),
        );
    }
    let shard = shard
        .map(|shard| format!(" of shard {shard}"))
        .unwrap_or_default();
    let delays = counted(output.delays.into(), "delay");
    let schedules = match schedules {
        1 => "the only schedule".to_owned(),
        _ => format!("all {schedules} schedules"),
    };
    let crash = if output.crashes > 0 {
        " and 1 crash"
    } else {
        ""
    };
    let last_round = match (output.stall_points, output.preemption_points) {
        (0, 0) => String::new(),
        (0, points) => format!(", or with 1 preemption ({points} points)"),
        (points, _) => format!(", or with 1 stall ({points} stall points)"),
    };
    let orders = match &output.orders {
        Some(orders) => orders::count(orders, is_on_etcd),
        None if output.crashes > 0 => "tried only delays and crashes".to_owned(),
        None => "tried only delays".to_owned(),
    };
    let but = if output.notes.is_empty() && output.omitted.is_empty() {
        ""
    } else {
        ", but:"
    };
    let bound = match (output.delays, output.crashes) {
        (0, 0) => String::new(),
        _ => format!(
            " in {schedules}{shard} with up to {delays} of {delay_ms} ms{crash} ({delay_points} delay points){last_round}"
        ),
    };
    writeln!(out, "{orders}; no violation{bound}{but}")?;
    if let Some(orders) = output.orders.as_ref().filter(|_| !is_on_etcd) {
        orders::print_details(out, orders)?;
    }
    print_wrapped(
        out,
        format_args!("    not tried: {}", output.not_tried.join("; ")),
    )?;
    match output.bug {
        Some(bug) => writeln!(out, "no schedule found the planted bug: {bug}"),
        None => Ok(()),
    }
}
