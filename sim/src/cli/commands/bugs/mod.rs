//! The `bugs` command: prints the kill table, which shows how each planted bug was detected. It searches for each bug
//! with the scenarios written for it, or with generated plans.

mod by_chance;
mod by_script;
mod row;

use super::run::scenarios;
use super::{Exit, Failure};
use crate::cli::args::Hunt;
use crate::cli::checked_args::{CheckedArgs, planted};
use crate::cli::options::Format;
use crate::cli::output::json_line;
use gatehouse::planted::Bug;
use row::text;
use std::io::Write;

/// Searches for the named planted bugs, or for all of them.
///
/// # Errors
/// Returns an error if the arguments are invalid or stdout cannot be written.
pub(crate) fn execute(
    hunt: &Hunt,
    args: &CheckedArgs,
    out: &mut impl Write,
) -> Result<Exit, Failure> {
    let mut bugs: Vec<Bug> = args.bugs.clone();
    for slug in &hunt.slugs {
        bugs.extend(planted(slug).map_err(Failure::Usage)?);
    }
    if bugs.is_empty() {
        bugs.extend(Bug::ALL);
    }
    let scenarios = scenarios(&[])?;
    let mut exit = Exit::Expected;
    let (hunted, mut seeds_to_find) = (bugs.len(), Vec::new());
    for bug in bugs {
        let line = if hunt.random {
            by_chance::hunt(bug, hunt, args)
        } else {
            by_script::hunt(bug, &scenarios, &hunt.seeds, args)
        };
        seeds_to_find.extend(line.seeds_to_find);
        if !line.found {
            exit = Exit::Violation;
        }
        match args.format {
            Format::Json => json_line(out, &line)?,
            Format::Text => writeln!(out, "{}", text(&line, args))?,
        }
        // Flush each row, because the next search takes a while.
        out.flush()?;
    }
    if args.format == Format::Text {
        let found = seeds_to_find.len();
        writeln!(
            out,
            "{found} of {hunted} planted bugs found by a property that must notice them"
        )?;
        if hunt.random && found > 0 {
            seeds_to_find.sort_unstable();
            let (median, most) = (seeds_to_find[found / 2], seeds_to_find[found - 1]);
            writeln!(
                out,
                "seeds until one is found: median {median}, most {most}"
            )?;
        }
    }
    Ok(exit)
}
