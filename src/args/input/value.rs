//! A flag value and its source.

use crate::table::FlagDefinition;
use crate::usage::usage_error;
use std::ffi::OsString;
use std::fmt;

/// A value that the user gave for a flag, together with the place that the value came from, such as the command line.
#[derive(Clone, Debug)]
pub struct UserSuppliedFlagValue {
    pub flag: &'static FlagDefinition,
    /// The flag name that the user wrote. It may be an older alias of the flag's current name.
    pub name: String,
    pub value: OsString,
    pub source: FlagValueSource,
}

/// Source of a flag value: the command line, an environment variable or the configuration file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FlagValueSource {
    CommandLine,
    /// The value came from the environment variable with this name.
    Variable(String),
    /// The value came from the configuration file. The fields give its position in that file.
    File {
        /// Path of the configuration file, exactly as the user gave it.
        path: String,
        /// Line of the value in the configuration file. The first line is 1.
        line: usize,
        /// Column of the value in the configuration file. The first column is 1.
        column: usize,
    },
}

impl fmt::Display for FlagValueSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FlagValueSource::CommandLine => f.write_str("the command line"),
            FlagValueSource::Variable(name) => f.write_str(name),
            FlagValueSource::File { path, line, column } => {
                write!(f, "line {line}, column {column} of {path}")
            }
        }
    }
}

impl UserSuppliedFlagValue {
    /// Returns the name under which the user gave this value. That is either a flag such as `--name` or an environment
    /// variable such as `ETCD_NAME`.
    pub(super) fn label(&self) -> String {
        match &self.source {
            FlagValueSource::Variable(name) => name.clone(),
            FlagValueSource::CommandLine | FlagValueSource::File { .. } => {
                format!("--{}", self.name)
            }
        }
    }

    /// Returns the error message `text`, extended with the place that this flag value came from, such as the name of an
    /// environment variable. The place is added at the end of the message's first line. If the value came from the
    /// command line, `text` is returned unchanged.
    pub(super) fn with_source(&self, text: &str) -> String {
        if self.source == FlagValueSource::CommandLine {
            return text.to_owned();
        }
        let end = text.find('\n').unwrap_or(text.len());
        format!("{} ({}){}", &text[..end], self.source, &text[end..])
    }

    /// Builds a usage error which says that this flag value is invalid for the given `reason`. The error also names the
    /// place that the value came from, such as an environment variable.
    pub(super) fn to_error(&self, reason: &str) -> clap::Error {
        usage_error(self.with_source(reason))
    }
}
