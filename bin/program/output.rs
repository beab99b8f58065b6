//! Output of subcommands.

use super::error::ProgramError;
use std::io::{self, Write as _};

/// Prints the result of a subcommand as one line on standard output.
pub(super) fn print_line(text: std::fmt::Arguments<'_>) -> Result<(), ProgramError> {
    writeln!(io::stdout(), "{text}").map_err(ProgramError::Output)
}
