//! The `bugs` command: enables each planted bug in turn and runs plans to detect it, either the scenarios written for
//! that bug, the slice of the matrix or generated plans. It prints one row per bug that shows how the bug was detected (the "kill table").

mod matrix_search;
mod random_search;
mod row;
mod scenario_search;

use super::run::verdict_word;
use super::{CommandError, ExitStatus};
use crate::cli::args::BugsCommandArgs;
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::interrupt::InterruptFlag;
use crate::cli::options::OutputFormat;
use crate::cli::output::json_line;
use gatehouse::planted::Bug;
use gatehouse_sim::matrix;
use gatehouse_sim::plan::{absent_bugs, scenarios, select_bugs};
use row::format_row;
use std::cell::LazyCell;
use std::io::{self, Write};

/// Executes the `bugs` command: tries to detect each planted bug named on the command line, or all of them if none is
/// named.
pub(crate) fn execute(
    bugs_args: &BugsCommandArgs,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    let mut bugs: Vec<Bug> = args.bugs.clone();
    for slug in &bugs_args.slugs {
        bugs.extend(select_bugs(slug).map_err(CommandError::Usage)?);
    }
    let absent = match bugs.is_empty() {
        true => absent_bugs().count(),
        false => 0,
    };
    if bugs.is_empty() {
        bugs.extend(Bug::ALL);
    }
    if bugs_args.list {
        bugs.iter().try_for_each(|bug| describe(*bug, args, out))?;
        note_absent(absent);
        return Ok(ExitStatus::Success);
    }
    let mut scenarios = scenarios::with_built_in();
    scenarios.retain(|it| args.adapted(&it.plan).is_ok());
    let seed = bugs_args.seeds.given().map_or(1, |it| *it.start());
    let slice = LazyCell::new(|| matrix::slice(seed));
    let mut exit = ExitStatus::Success;
    let mut false_shows = 0;
    let (total, mut seeds_to_find) = (bugs.len(), Vec::new());
    let (interrupt, mut searched) = (InterruptFlag::install()?, 0);
    for bug in bugs.into_iter().take_while(|_| !interrupt.is_set()) {
        let has_scenario = scenarios.iter().any(|it| it.plan.is_expected_to_show(bug));
        let line = if bugs_args.random {
            random_search::search(bug, bugs_args, args, &interrupt)
        } else if bugs_args.matrix || !has_scenario {
            matrix_search::search(bug, (&slice, seed), args, &interrupt)
        } else {
            scenario_search::search(bug, &scenarios, &bugs_args.seeds, args, &interrupt)
        };
        if interrupt.is_set() && !line.found {
            break;
        }
        searched += 1;
        seeds_to_find.extend(line.seeds_to_find);
        if !line.found || !line.false_shows.is_empty() {
            exit = ExitStatus::Violation;
        }
        match args.format {
            OutputFormat::Json => json_line(out, &line)?,
            OutputFormat::Text => {
                writeln!(out, "{}", format_row(&line, args))?;
                for run in &line.false_shows {
                    writeln!(
                        out,
                        "    NOT FOUND by {run}, whose plan lists it in `shows`"
                    )?;
                }
            }
        }
        false_shows += line.false_shows.len();
        // Flush each row, because the next search takes a while.
        out.flush()?;
    }
    let found = seeds_to_find.len();
    if args.format == OutputFormat::Text && bugs_args.random {
        print_seeds_needed(seeds_to_find, out)?;
    }
    let mut totals = format!(
        "detected {found} of {searched} planted bugs (a bug counts only if it violated a property that is listed for it)"
    );
    if false_shows > 0 {
        totals += &format!("; false `shows`: {false_shows}");
    }
    if searched < total {
        exit = exit.worse(ExitStatus::Undecided);
        totals = format!("interrupted after {searched} of {total} searches; {totals}");
    }
    note_absent(absent);
    let word = verdict_word(exit, exit == ExitStatus::Violation);
    if args.format == OutputFormat::Text {
        writeln!(out, "{word}: {totals}")?;
    }
    Ok(exit)
}

fn note_absent(count: usize) {
    if count > 0 {
        let _ = writeln!(
            io::stderr(),
            "note: `cargo mutate sim bugs` has {count} more planted bugs"
        );
    }
}

fn print_seeds_needed(mut counts: Vec<usize>, out: &mut impl Write) -> io::Result<()> {
    counts.sort_unstable();
    match counts.get(counts.len() / 2).zip(counts.last()) {
        Some((median, max)) => writeln!(
            out,
            "seeds needed to detect a bug: median {median}, maximum {max}"
        ),
        None => Ok(()),
    }
}

fn describe(bug: Bug, args: &ValidatedArgs, out: &mut impl Write) -> io::Result<()> {
    let (slug, summary) = (bug.slug(), bug.summary());
    match args.format {
        OutputFormat::Text => writeln!(out, "{slug}: {summary}"),
        OutputFormat::Json => json_line(
            out,
            &serde_json::json!({ "bug": slug, "summary": summary, "expected": bug.properties() }),
        ),
    }
}
