//! Parses the command line like Go's `flag` package. A flag has one or two dashes, and its value follows `=` or is the
//! next argument. Boolean flags need no value.

use super::value::{Given, Source};
use crate::args::Args;
use crate::args::table::{self, Value};
use crate::args::usage::{unexpected, wrong};
use clap::CommandFactory as _;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};

/// Returns the flag values on the command line, in order.
///
/// # Errors
/// Returns a clap error for an invalid command line, and also for `--help` and `--version`.
pub(super) fn given(words: impl IntoIterator<Item = OsString>) -> Result<Vec<Given>, clap::Error> {
    let mut words = words.into_iter().peekable();
    let mut given: Vec<Given> = Vec::new();
    while let Some(word) = words.next() {
        let Some((name, value)) = flag(&word) else {
            return match words.peek() {
                None if word == "--" => Ok(given),
                Some(_) if word == "--" => Err(wrong("no words may stand behind '--'")),
                _ => Err(misplaced(&word, given.last())),
            };
        };
        let Some(flag) = table::find(&name) else {
            return Err(unknown(&name));
        };
        let value = match value {
            Some(value) => value,
            None if flag.value.may_be_left_out() => "true".into(),
            None => match words.next_if(|next| !is_known_flag(next)) {
                Some(next) => next,
                None => {
                    return Err(wrong(format!(
                        "a value is required for '--{name}' but none was supplied"
                    )));
                }
            },
        };
        if flag.name == "version"
            && flag.value.normal(&value.to_string_lossy()).as_deref() != Ok("false")
        {
            return Err(asked("--version"));
        }
        let source = Source::CommandLine;
        given.push(Given {
            flag,
            name,
            value,
            source,
        });
    }
    Ok(given)
}

/// Splits an argument into flag name and optional value. Returns `None` if the argument is not a flag.
fn flag(word: &OsStr) -> Option<(String, Option<OsString>)> {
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

/// Whether the argument is a known flag, and so cannot be the value of the preceding flag.
fn is_known_flag(word: &OsStr) -> bool {
    flag(word).is_some_and(|(name, _)| table::find(&name).is_some())
}

/// Returns the clap "error" that prints the help or the version.
fn asked(for_what: &str) -> clap::Error {
    let asked = Args::command().try_get_matches_from(["gatehouse", for_what]);
    asked.expect_err("it prints and ends")
}

/// Returns the error for a flag that is not in the table. That includes the help flags, which etcd gets from Go's
/// `flag` package.
fn unknown(name: &str) -> clap::Error {
    match name {
        "h" => asked("-h"),
        "help" => asked("--help"),
        "V" => asked("-V"),
        _ => unexpected(&format!("--{name}")),
    }
}

fn misplaced(word: &OsStr, before: Option<&Given>) -> clap::Error {
    let word = word.to_string_lossy();
    match before {
        Some(Given { flag, name, .. })
            if flag.value == Value::Switch && Value::Switch.normal(&word).is_ok() =>
        {
            wrong(format!(
                "the value of '--{name}' must stand behind '=', as in --{name}={word}"
            ))
        }
        _ => unexpected(&word),
    }
}
