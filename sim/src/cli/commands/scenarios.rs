//! The `scenarios` command: lists the scenarios, or exports them as files to edit and run.

use super::{Exit, Failure};
use crate::cli::checked_args::CheckedArgs;
use crate::cli::file_error::at;
use crate::cli::options::Format;
use crate::cli::output::json_line;
use gatehouse_sim::plan::scenarios;
use serde::Serialize;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

/// JSON output line for one scenario.
#[derive(Serialize)]
struct ScenarioLine<'s> {
    scenario: &'s str,
    why: &'s str,
    seeds: &'s [u64],
    shows: Vec<&'s str>,
}

/// Lists the scenarios, or writes them into the directory `export`.
///
/// # Errors
/// Returns an error if a scenario cannot be read or the output cannot be written.
pub(crate) fn execute(
    export: Option<&Path>,
    args: &CheckedArgs,
    out: &mut impl Write,
) -> Result<Exit, Failure> {
    match export {
        Some(directory) => write(directory, args, out)?,
        None => list(args, out)?,
    }
    Ok(Exit::Expected)
}

fn list(args: &CheckedArgs, out: &mut impl Write) -> Result<(), Failure> {
    let scenarios = scenarios::all()?;
    let names = scenarios.iter().map(|scenario| scenario.plan.name.len());
    let width = names.max().unwrap_or_default();
    for scenario in &scenarios {
        let plan = &scenario.plan;
        match args.format {
            Format::Text => writeln!(out, "{:width$}  {}", plan.name, plan.why)?,
            Format::Json => json_line(
                out,
                &ScenarioLine {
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

/// Writes each scenario to a file of the same name. An existing file is never overwritten, because the user may have
/// edited it.
fn write(directory: &Path, args: &CheckedArgs, out: &mut impl Write) -> Result<(), Failure> {
    let texts = scenarios::texts()?;
    fs::create_dir_all(directory).map_err(at(directory))?;
    for (name, text) in texts {
        let file = directory.join(format!("{name}.toml"));
        match File::create_new(&file) {
            Ok(mut new) => new.write_all(text.as_bytes()).map_err(at(&file))?,
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                return Err(at(&file)(error).into());
            }
            Err(_) if fs::read(&file).is_ok_and(|there| there == text.as_bytes()) => {}
            Err(error) => {
                let problem = format!("{}, and says something else", at(&file)(error));
                return Err(Failure::Usage(problem));
            }
        }
        match args.format {
            Format::Text => writeln!(out, "{}", file.display())?,
            Format::Json => json_line(out, &serde_json::json!({ "scenario": name, "file": file }))?,
        }
    }
    Ok(())
}
