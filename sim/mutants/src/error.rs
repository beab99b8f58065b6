//! The error type of the program.

use std::io;
use std::path::{Path, PathBuf};

/// Reason why a command could not do its work. Each one ends the program with exit code 2.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MutantsError {
    #[error("{}: {problem}", path.display())]
    File { path: PathBuf, problem: String },
    #[error("cannot run {program}: {problem}")]
    Program { program: String, problem: String },
    #[error("{0}")]
    Usage(String),
    #[error("cannot print results: {0}")]
    Output(#[from] io::Error),
}

impl MutantsError {
    pub(crate) fn file(path: &Path, problem: impl ToString) -> Self {
        let (path, problem) = (path.to_owned(), problem.to_string());
        MutantsError::File { path, problem }
    }

    pub(crate) fn program(program: &str, problem: impl ToString) -> Self {
        let (program, problem) = (program.to_owned(), problem.to_string());
        MutantsError::Program { program, problem }
    }
}
