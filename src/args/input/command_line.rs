//! Parses the command line like Go's `flag` package. A flag has one or two dashes, and its value follows `=` or is the
//! next argument. Boolean flags need no value.

use super::value::{FlagValueSource, UserSuppliedFlagValue};
use crate::Args;
use crate::table::{self, FlagValueType};
use crate::usage::{unexpected_argument, usage_error};
use clap::CommandFactory as _;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};

/// Parses the command line, and returns the value of each flag in the order in which the flags were given.
///
/// # Errors
/// Returns a clap error for an invalid command line, and also for `--help` and `--version`.
pub(super) fn parse_flags(
    words: impl IntoIterator<Item = OsString>,
) -> Result<Vec<UserSuppliedFlagValue>, clap::Error> {
    let mut words = words.into_iter().peekable();
    let mut given: Vec<UserSuppliedFlagValue> = Vec::new();
    while let Some(word) = words.next() {
        let Some((name, value)) = split_flag(&word) else {
            return match words.peek() {
                None if word == "--" => Ok(given),
                Some(_) if word == "--" => Err(usage_error("no arguments are allowed after '--'")),
                _ => Err(positional_argument_error(&word, given.last())),
            };
        };
        let Some(flag) = table::find(&name) else {
            return Err(unknown_flag_error(&name));
        };
        let value = match value {
            Some(value) => value,
            None if flag.value.value_is_optional() => "true".into(),
            None => match words.next_if(|next| !is_known_flag(next)) {
                Some(next) => next,
                None => {
                    return Err(usage_error(format!(
                        "a value is required for '--{name}' but none was supplied"
                    )));
                }
            },
        };
        if flag.name == "version"
            && flag.value.normalise(&value.to_string_lossy()).as_deref() != Ok("false")
        {
            return Err(help_or_version("--version"));
        }
        let source = FlagValueSource::CommandLine;
        given.push(UserSuppliedFlagValue {
            flag,
            name,
            value,
            source,
        });
    }
    Ok(given)
}

/// Splits a command-line argument such as `--name=value` into the flag's name and its value, if it has one. Returns
/// `None` if the argument is not a flag.
fn split_flag(word: &OsStr) -> Option<(String, Option<OsString>)> {
    let bytes = word.as_bytes();
    let bytes = bytes.strip_prefix(b"--").or(bytes.strip_prefix(b"-"))?;
    let end = bytes.iter().position(|byte| *byte == b'=');
    let (name, value) = match end {
        Some(end) => (
            &bytes[..end],
            Some(OsString::from_vec(bytes[end + 1..].to_vec())),
        ),
        None => (bytes, None),
    };
    let name = String::from_utf8_lossy(name).into_owned();
    (!name.is_empty() && !name.starts_with('-')).then_some((name, value))
}

/// Whether the command-line argument `word` is the name of a known flag. Such an argument is never treated as the value
/// of the flag before it.
fn is_known_flag(word: &OsStr) -> bool {
    split_flag(word).is_some_and(|(name, _)| table::find(&name).is_some())
}

/// Returns the `clap::Error` that prints the help text or the version. clap represents both as errors, although nothing
/// has failed. `argument` is the flag that the user gave, such as `--help`.
fn help_or_version(argument: &str) -> clap::Error {
    let parsed = Args::command().try_get_matches_from(["gatehouse", argument]);
    parsed.expect_err("clap reports help and version requests as errors")
}

/// Returns the clap error for a flag `name` that is not in the table of known flags.
///
/// Usually this is an "unexpected argument" error. For `-h`, `--help` and `-V`, it is the special clap error that
/// prints the help text or the version. The table omits `--help` because etcd does not define it, but gets it from Go's
/// `flag` package.
fn unknown_flag_error(name: &str) -> clap::Error {
    match name {
        "h" => help_or_version("-h"),
        "help" => help_or_version("--help"),
        "V" => help_or_version("-V"),
        _ => unexpected_argument(&format!("--{name}")),
    }
}

fn positional_argument_error(word: &OsStr, before: Option<&UserSuppliedFlagValue>) -> clap::Error {
    let word = word.to_string_lossy();
    match before {
        Some(UserSuppliedFlagValue { flag, name, .. })
            if flag.value == FlagValueType::Bool
                && FlagValueType::Bool.normalise(&word).is_ok() =>
        {
            usage_error(format!(
                "the value of '--{name}' must follow '=', as in --{name}={word}"
            ))
        }
        _ => unexpected_argument(&word),
    }
}
