//! Passes the values of supported flags to clap, and extends clap's errors with the source of the value, such as an
//! environment variable.

use super::merged::MergedFlagValues;
use super::value::{FlagValueSource, UserSuppliedFlagValue};
use crate::Args;
use crate::table::FlagValueType;
use clap::builder::Resettable;
use clap::error::{ContextKind, ContextValue};
use clap::{CommandFactory as _, FromArgMatches as _};
use std::ffi::OsString;

/// Parses the values of the supported flags with clap.
///
/// # Errors
/// Returns a usage error if a value is invalid.
pub(super) fn parse(merged: &MergedFlagValues) -> Result<Args, clap::Error> {
    let mut words = vec![OsString::from("gatehouse")];
    for given in merged.supported_values() {
        words.push(to_argument(given)?);
    }
    // Environment variables are already merged into the values, so clap must not read them again.
    let command = Args::command().mut_args(|arg| arg.env(Resettable::Reset));
    let matches = command.try_get_matches_from(words);
    let args = matches.and_then(|matches| Args::from_arg_matches(&matches));
    args.map_err(|error| with_source(error, merged))
}

fn to_argument(given: &UserSuppliedFlagValue) -> Result<OsString, clap::Error> {
    let mut word = OsString::from(format!("--{}=", given.flag.name));
    let normal = || given.flag.value.normalise(&given.value.to_string_lossy());
    let value = match given.flag.value {
        // Pass an invalid value on unchanged, so that clap reports it.
        FlagValueType::Bool | FlagValueType::Count => {
            normal().map_or_else(|_| given.value.clone(), OsString::from)
        }
        // Reject invalid URLs here, because clap's error would print the value, which may contain a password.
        FlagValueType::Urls => match normal() {
            Ok(urls) => urls.into(),
            Err(reason) => {
                return Err(
                    given.to_error(&format!("invalid value for '--{}': {reason}", given.name))
                );
            }
        },
        FlagValueType::Duration
        | FlagValueType::List
        | FlagValueType::Text
        | FlagValueType::Any => given.value.clone(),
    };
    word.push(value);
    Ok(word)
}

fn with_source(mut error: clap::Error, merged: &MergedFlagValues) -> clap::Error {
    if let Some(ContextValue::String(value)) = error.get(ContextKind::InvalidValue) {
        let shown = value.escape_debug().to_string();
        error.insert(ContextKind::InvalidValue, ContextValue::String(shown));
    }
    let Some(ContextValue::String(argument)) = error.get(ContextKind::InvalidArg) else {
        return error;
    };
    // clap formats the argument like `--name <NAME>` or `--auto-tls[=<BOOL>]`.
    let name = argument
        .trim_start_matches('-')
        .split([' ', '=', '['])
        .next();
    match name.and_then(|name| merged.get(name)) {
        None => error,
        Some(given) if given.source == FlagValueSource::CommandLine => error,
        Some(given) => {
            let text = error.to_string();
            let text = text.trim_start_matches("error: ");
            given.to_error(
                text.split("\n\nFor more information")
                    .next()
                    .unwrap_or(text),
            )
        }
    }
}
