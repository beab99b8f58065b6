//! The `signatures` command: lists the signatures of findings and their details, with their meanings.

use super::{CommandError, ExitStatus};
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::options::OutputFormat;
use crate::cli::output::json_line;
use gatehouse_judge::black_box::explain_signatures;
use std::io::Write;

/// Width of the column of names, in characters. The longest signature fits.
const NAME_WIDTH: usize = 33;

/// Lists all signatures, or those that `name` selects.
pub(crate) fn execute(
    name: Option<&str>,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    let entries = explain_signatures(name);
    if let Some(name) = name
        && entries.is_empty()
    {
        return Err(CommandError::Usage(format!(
            "no finding has the signature \"{name}\"; `signatures` without an argument lists them"
        )));
    }
    for entry in &entries {
        match args.format {
            OutputFormat::Json => json_line(out, entry)?,
            OutputFormat::Text => {
                writeln!(out, "{:NAME_WIDTH$}  {}", entry.signature, entry.meaning)?;
                for detail in &entry.details {
                    let name = format!("  /{}", detail.name);
                    writeln!(out, "{name:NAME_WIDTH$}  {}", detail.meaning)?;
                }
            }
        }
    }
    Ok(ExitStatus::Success)
}
