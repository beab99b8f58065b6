//! Usage errors. The program prints them together with its usage and exits with code 2.

use super::Args;
use clap::CommandFactory as _;
use clap::error::ErrorKind;
use std::fmt;

pub fn usage_error(text: impl fmt::Display) -> clap::Error {
    Args::command().error(ErrorKind::ValueValidation, text)
}

/// Builds a usage error for an unknown argument, with a suggestion if a similar flag exists.
pub(super) fn unexpected_argument(word: &str) -> clap::Error {
    let word = word.escape_debug().to_string();
    // Let clap parse the argument, so that it suggests similar flags.
    let parsed = Args::command().try_get_matches_from(["gatehouse", &word]);
    match parsed {
        Err(error) if error.kind() == ErrorKind::UnknownArgument => error,
        _ => {
            let text = format!("unexpected argument '{word}' found");
            Args::command().error(ErrorKind::UnknownArgument, text)
        }
    }
}
