//! A flag value and its source.

use crate::args::table::FlagDefinition;
use crate::args::usage::usage_error;
use std::ffi::OsString;
use std::fmt;

/// A value that the user gave for a flag, with its source.
#[derive(Clone, Debug)]
pub(crate) struct FlagInput {
    /// The flag that the value belongs to.
    pub(crate) flag: &'static FlagDefinition,
    /// The name under which the flag was given, which may be an older alias.
    pub(crate) name: String,
    pub(crate) value: OsString,
    pub(crate) source: FlagSource,
}

/// Source of a flag value: the command line, an environment variable or the configuration file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FlagSource {
    /// The command line.
    CommandLine,
    /// The environment variable with this name.
    Variable(String),
    /// A position in the configuration file.
    File {
        /// Path of the file, as the user gave it.
        path: String,
        /// Line number, starting at 1.
        line: usize,
        /// Column number, starting at 1.
        column: usize,
    },
}

impl fmt::Display for FlagSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FlagSource::CommandLine => f.write_str("the command line"),
            FlagSource::Variable(name) => f.write_str(name),
            FlagSource::File { path, line, column } => {
                write!(f, "line {line}, column {column} of {path}")
            }
        }
    }
}

impl FlagInput {
    /// Returns the flag or variable name as the user wrote it.
    pub(super) fn label(&self) -> String {
        match &self.source {
            FlagSource::Variable(name) => name.clone(),
            FlagSource::CommandLine | FlagSource::File { .. } => format!("--{}", self.name),
        }
    }

    /// Appends the source of this value, such as an environment variable, to the first line of the error message
    /// `text`. Nothing is appended for a value from the command line.
    pub(super) fn with_source(&self, text: &str) -> String {
        if self.source == FlagSource::CommandLine {
            return text.to_owned();
        }
        let end = text.find('\n').unwrap_or(text.len());
        format!("{} ({}){}", &text[..end], self.source, &text[end..])
    }

    /// Builds a usage error for this flag value. The error says where the value came from.
    pub(super) fn to_error(&self, reason: &str) -> clap::Error {
        usage_error(self.with_source(reason))
    }
}
