//! Quotes the arguments of the commands that the program prints.

use std::ffi::OsStr;

/// Returns `argument` as one word of a shell. It is quoted only if it needs to be.
pub fn quoted(argument: impl AsRef<OsStr>) -> String {
    let argument = argument.as_ref().to_string_lossy();
    let is_plain = |c: char| c.is_alphanumeric() || "-=./_:+%@".contains(c);
    match shlex::try_quote(&argument) {
        Ok(quoted) if !argument.chars().all(is_plain) => quoted.into_owned(),
        _ => argument.into_owned(),
    }
}
