//! The `why` command: finds the event at which the failure of a run became inevitable.
//!
//! Up to three candidates for the decisive event are tested again on new branches, and each test confirms a wrong one
//! with a probability of at most 0.2 %.

use super::reporter::describe_run;
use super::run::print_verdict;
use super::selection::{select_run, single_bug};
use super::{CommandError, ExitStatus};
use crate::cli::args::PlanSelectionArgs;
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::interrupt::InterruptFlag;
use crate::cli::options::OutputFormat;
use crate::cli::output::{json_line, print_wrapped};
use crate::cli::progress::{ProgressDisplay, print_stderr};
use crate::cli::report_directory::ReportDirectory;
use gatehouse_check::file_error::with_path;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_judge::words::seconds;
use gatehouse_sim::explore::{OrderSummary, explore_orders};
use gatehouse_sim::run::{FinishedRun, PlanProof, SEQUENCES, run};
use gatehouse_sim::shrink::can_shrink;
use gatehouse_sim::why::{BranchComparison, FailureExplanation, explain};
use gatehouse_sim::{plan, report};
use serde::Serialize;
use serde_json::json;
use std::io::{self, Write};
use std::path::Path;

/// Estimated number of simulation runs in one `why` command, used only for the progress display. The actual number is
/// rarely higher.
const RUNS_ESTIMATE: usize = 500;

/// Share of the branches that must fail after an event for the failure to be called inevitable.
const INEVITABLE_PERCENT: usize = 90;

#[derive(Serialize)]
struct WhyCommandJsonOutput<'w> {
    scenario: &'w str,
    seed: u64,
    verdict: VerdictKind,
    property: Option<&'w str>,
    bug: Option<&'static str>,
    #[serde(flatten)]
    explanation: Option<&'w FailureExplanation>,
    #[serde(skip_serializing_if = "Option::is_none")]
    orders: Option<&'w OrderSummary>,
    page: &'w Path,
}

/// Explains the failure of the selected run, and writes its HTML report.
///
/// # Errors
/// Returns an error if the arguments are invalid, the run does not fail, or the output cannot be written.
pub(crate) fn execute(
    plan_args: &PlanSelectionArgs,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    let selected = select_run(plan_args, args)?;
    let spec = selected.spec(args, single_bug(args, "why")?);
    let mut directory = ReportDirectory::new(args.report.clone())?;
    let interrupt = InterruptFlag::install()?;
    let run = run(&spec.plan, spec.seed, &spec.options);
    let name = selected.name(&run.name());
    check_can_explain(&run, &name)?;
    let plan_file = directory.store_with_plan(&run, &spec.plan)?;
    if args.format == OutputFormat::Text {
        let history = plan_file.with_extension("jsonl");
        describe_run(out, &run, &name, Some(&history), args, false)?;
        out.flush()?;
    }
    let jobs = u32::try_from(args.jobs).unwrap_or(1);
    let mut progress = ProgressDisplay::up_to(RUNS_ESTIMATE, jobs, args.log.is_some());
    let mut advance = || {
        progress.advance(String::new);
        interrupt.flow()
    };
    // An order leaves nothing to chance, so the other orders explain it.
    let explained = match spec.plan.variation.order {
        Some(_) => {
            let result = explore_orders(&spec, args.jobs, &mut PlanProof::default(), |_| advance());
            Ok((
                None,
                result.filter(|it| it.is_complete).map(|it| it.summary),
            ))
        }
        None => explain(&spec, &run, args.jobs, &mut advance).map(|it| (it, None)),
    };
    progress.clear();
    let (explanation, orders) = match explained {
        Ok((None, None)) => {
            let kept = format!("interrupted; the plan is kept as {}", plan_file.display());
            return print_verdict(ExitStatus::Undecided, false, &kept, args, out);
        }
        Ok(explained) => explained,
        Err(divergent) => {
            print_stderr(&format!("{name}: {divergent}"));
            return Ok(ExitStatus::Nondeterminism);
        }
    };
    let replay = format!(
        "{} replay {name}{}",
        args.program,
        args.replay_options(run.bug)
    );
    let page = plan_file.with_extension("why.html");
    let mut content = report::RunPage::new(&run.history, &run.verdict, &run.notes.failures);
    (content.name, content.again) = (name.clone(), vec![replay.clone()]);
    content.plan = Some(plan::text(&spec.plan));
    content.why = explanation.as_ref().map(|it| json!(it));
    content.orders = orders.as_ref().map(|it| json!(it));
    std::fs::write(&page, content.to_html()).map_err(with_path(&page))?;
    let output = WhyCommandJsonOutput {
        scenario: &run.scenario,
        seed: run.seed,
        verdict: run.verdict.kind,
        property: run.verdict.property.as_deref(),
        bug: run.bug,
        explanation: explanation.as_ref(),
        orders: orders.as_ref(),
        page: &page,
    };
    match args.format {
        OutputFormat::Json => json_line(out, &output)?,
        OutputFormat::Text => print_text(out, &output, &run, (&replay, &plan_file))?,
    }
    Ok(ExitStatus::Success)
}

fn print_text(
    out: &mut impl Write,
    output: &WhyCommandJsonOutput<'_>,
    run: &FinishedRun,
    (replay, plan_file): (&str, &Path),
) -> io::Result<()> {
    if let Some(explanation) = output.explanation {
        print_explanation(out, run, explanation, replay)?;
        print_confirmation(out, run, explanation)?;
    }
    if let Some(conclusion) = output.orders.and_then(|it| it.conclusion.as_ref()) {
        print_wrapped(out, format_args!("the race {conclusion}"))?;
        writeln!(out, "confirm a fix with `explore`, which runs every order")?;
    }
    writeln!(
        out,
        "plan: {}\npage: {}",
        plan_file.display(),
        output.page.display()
    )
}

fn check_can_explain(run: &FinishedRun, name: &str) -> Result<(), CommandError> {
    let verdict = &run.verdict;
    if !can_shrink(run) {
        let problem = format!("{name} does not fail, so there is nothing to explain: {verdict}");
        return Err(CommandError::Usage(problem));
    }
    Ok(())
}

fn print_sequence(out: &mut impl Write, run: &FinishedRun) -> io::Result<()> {
    writeln!(
        out,
        "the seed alone decides the steps of a sequence, not the plan's calls and faults"
    )?;
    for line in &run.verdict.explanation {
        writeln!(out, "    {line}")?;
    }
    if let Some(step) = run.failed_step() {
        writeln!(
            out,
            "step {} begins at {}; `shrink` looks for a seed that needs fewer",
            step.number, step.source
        )?;
    }
    Ok(())
}

fn print_explanation(
    out: &mut impl Write,
    run: &FinishedRun,
    explanation: &FailureExplanation,
    replay: &str,
) -> io::Result<()> {
    if run.verdict.property.as_deref() == Some(SEQUENCES) {
        print_sequence(out, run)?;
    }
    if let Some(delay) = &explanation.decisive_delay {
        let BranchComparison {
            branches,
            failed_without,
            failed_with,
            ..
        } = delay.comparison;
        writeln!(
            out,
            "scheduled cause at {}: {}\n    branches that fail: {failed_without} of {branches} without it, \
             {failed_with} of {branches} with it",
            seconds(delay.at_us),
            delay.sentence
        )?;
    }
    if let Some(decisive) = &explanation.decisive {
        let BranchComparison {
            branches,
            failed_without,
            failed_with,
            ..
        } = decisive.comparison;
        let effect = match failed_with * 100 >= branches * INEVITABLE_PERCENT {
            true => "inevitable",
            false => "more likely",
        };
        let (event, time) = (decisive.event, seconds(decisive.at_us));
        writeln!(
            out,
            "{effect} at {time}, event {event}: {}",
            decisive.sentence
        )?;
        for line in &decisive.preceded_by {
            writeln!(out, "    just before: {line}")?;
        }
        for call in &decisive.in_flight {
            writeln!(out, "    in flight: {call}")?;
        }
        writeln!(
            out,
            "    branches that fail: {failed_without} of {branches} before this event, {failed_with} of {branches} after it"
        )?;
        if run.history.header.etcd.is_none() {
            writeln!(
                out,
                "    members at that time: {replay} --until {}us",
                decisive.at_us
            )?;
        }
    } else if !explanation.is_inevitable_from_start {
        writeln!(
            out,
            "no single event decides: fresh branches confirm none of the candidates"
        )?;
    } else if let Some(first) = explanation
        .samples
        .first()
        .filter(|_| explanation.decisive_delay.is_none())
    {
        writeln!(
            out,
            "inevitable from the start: {} of {} branches fail, so the failure does not depend on timing",
            first.failed, first.branches
        )?;
    }
    Ok(())
}

/// Says how to confirm a fix.
fn print_confirmation(
    out: &mut impl Write,
    run: &FinishedRun,
    explanation: &FailureExplanation,
) -> io::Result<()> {
    let FailureExplanation {
        other_seeds,
        other_failures,
        seeds_to_confirm,
        ..
    } = explanation;
    let variation = &run.notes.variation;
    if variation.has_schedule() {
        let crash = variation.crash.map_or("", |_| " --crashes 1");
        return writeln!(
            out,
            "without its schedule, the plan fails on {other_failures} of {other_seeds} other seeds; confirm a fix \
             with `explore --delays {}{crash}`, because a change of the code renumbers the delay points",
            variation.delays.len() + usize::from(variation.preemption.is_some())
        );
    }
    writeln!(
        out,
        "the plan fails on {other_failures} of {other_seeds} other seeds, so it takes {seeds_to_confirm} clean \
         seeds to confirm a fix with 99 % confidence"
    )
}
