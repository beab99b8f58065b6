//! The `scenarios` command: lists the scenarios, or exports them as files to edit and run.

use super::{CommandError, ExitStatus};
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::options::OutputFormat;
use crate::cli::output::json_line;
use gatehouse_check::file_error::with_path;
use gatehouse_judge::abbreviate::one_line;
use gatehouse_sim::plan::scenarios;
use serde::Serialize;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

#[derive(Serialize)]
struct ScenarioJsonLine<'s> {
    scenario: &'s str,
    why: &'s str,
    seeds: &'s [u64],
    shows: Vec<&'s str>,
}

/// Lists the scenarios, or writes them into the directory `export`.
pub(crate) fn execute(
    export: Option<&Path>,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    match export {
        Some(directory) => export_to(directory, args, out)?,
        None => list(args, out)?,
    }
    Ok(ExitStatus::Success)
}

fn list(args: &ValidatedArgs, out: &mut impl Write) -> Result<(), CommandError> {
    let scenarios = scenarios::all()?;
    let names = scenarios.iter().map(|scenario| scenario.plan.name.len());
    let width = names.max().unwrap_or_default();
    for scenario in &scenarios {
        let plan = &scenario.plan;
        match args.format {
            OutputFormat::Text => writeln!(out, "{:width$}  {}", plan.name, one_line(&plan.why))?,
            OutputFormat::Json => json_line(
                out,
                &ScenarioJsonLine {
                    scenario: &plan.name,
                    why: &plan.why,
                    seeds: &plan.seeds,
                    shows: plan.shows.iter().map(|shown| shown.bug.as_str()).collect(),
                },
            )?,
        }
    }
    Ok(())
}

/// Writes each scenario to `<name>.toml` in `directory`. An existing file is never overwritten, because the user may
/// have edited it.
fn export_to(
    directory: &Path,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<(), CommandError> {
    let texts = scenarios::texts()?;
    fs::create_dir_all(directory).map_err(with_path(directory))?;
    for (name, text) in texts {
        let file = directory.join(format!("{name}.toml"));
        match File::create_new(&file) {
            Ok(mut new) => new.write_all(text.as_bytes()).map_err(with_path(&file))?,
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                return Err(with_path(&file)(error).into());
            }
            Err(_) if fs::read(&file).is_ok_and(|existing| existing == text.as_bytes()) => {}
            Err(error) => {
                let problem = format!(
                    "{}; it differs from the scenario to export and was not overwritten",
                    with_path(&file)(error)
                );
                return Err(CommandError::Usage(problem));
            }
        }
        match args.format {
            OutputFormat::Text => writeln!(out, "{}", file.display())?,
            OutputFormat::Json => {
                json_line(out, &serde_json::json!({ "scenario": name, "file": file }))?
            }
        }
    }
    Ok(())
}
