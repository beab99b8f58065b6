//! Reads a plan from a file. Errors name the file, line, column and field.

use super::{Plan, PlanError, keys};
use gatehouse_judge::history_file::{HistoryError, load_history};
use gatehouse_judge::input_file;
use std::io::Read as _;
use std::path::{Path, PathBuf};

/// Maximum size of a plan file, in bytes. [`Plan::check`] limits the steps to less.
pub(super) const FILE_BYTES_MAX: u64 = 4 << 20;

/// An error from reading a plan file.
#[derive(Debug, thiserror::Error)]
pub enum PlanReadError {
    /// The file cannot be read.
    #[error("{path}: {cause}")]
    Io {
        /// Path of the file.
        path: PathBuf,
        /// The I/O error.
        cause: std::io::Error,
    },
    /// The file exceeds the size limit for plans.
    #[error("{path}: plan file is too large: {bytes} bytes, the limit is {FILE_BYTES_MAX}")]
    TooLarge {
        /// Path of the file.
        path: PathBuf,
        /// Size of the file, in bytes.
        bytes: u64,
    },
    /// The file cannot be parsed as a plan. The cause names the line, column and field.
    #[error("{path}: {cause}")]
    Toml {
        /// Path of the file.
        path: PathBuf,
        /// The parse error.
        cause: Box<toml::de::Error>,
    },
    /// The file is named like a history, but cannot be read as one.
    #[error(transparent)]
    History(#[from] HistoryError),
    /// The history does not contain its plan.
    #[error("{0}: this history does not contain its plan")]
    NoPlan(PathBuf),
    /// The file parses, but the plan fails validation.
    #[error("{path}: {cause}")]
    Plan {
        /// Path of the file.
        path: PathBuf,
        /// The first invalid field.
        cause: PlanError,
    },
}

/// Reads and validates the plan in the file at `path`, which can also be a history that the simulator has stored.
///
/// # Errors
/// Returns an error if the file cannot be read, is too large, does not parse, or holds an invalid plan.
pub fn read(path: &Path) -> Result<Plan, PlanReadError> {
    parse(path, &read_text(path)?)
}

/// Reads the text of the plan in the file at `path`.
///
/// # Errors
/// Returns [`PlanReadError::Io`] if reading fails, or [`PlanReadError::TooLarge`] if the file exceeds the size limit.
pub(super) fn read_text(path: &Path) -> Result<String, PlanReadError> {
    if path.extension() == Some("jsonl".as_ref()) {
        let plan = load_history(path)?.header.plan;
        return plan.ok_or_else(|| PlanReadError::NoPlan(path.to_owned()));
    }
    let io = |cause| PlanReadError::Io {
        path: path.to_owned(),
        cause,
    };
    let file = input_file::open(path).map_err(io)?;
    let bytes = file.metadata().map_err(io)?.len();
    if bytes > FILE_BYTES_MAX {
        return Err(PlanReadError::TooLarge {
            path: path.to_owned(),
            bytes,
        });
    }
    // The metadata gives no useful size for a pipe such as `/dev/stdin`, so the limit is also enforced while reading.
    let mut text = String::new();
    let read = file.take(FILE_BYTES_MAX + 1).read_to_string(&mut text);
    let bytes = read.map_err(io)? as u64;
    if bytes > FILE_BYTES_MAX {
        return Err(PlanReadError::TooLarge {
            path: path.to_owned(),
            bytes,
        });
    }
    Ok(text)
}

/// Parses and validates `text` as a plan. `path` is used only in errors.
///
/// # Errors
/// Returns [`PlanReadError::Toml`] if `text` does not parse, or [`PlanReadError::Plan`] if the plan is invalid.
pub(super) fn parse(path: &Path, text: &str) -> Result<Plan, PlanReadError> {
    let plan: Plan = toml::from_str(text).map_err(|cause| PlanReadError::Toml {
        path: path.to_owned(),
        cause: Box::new(cause),
    })?;
    let invalid = |cause| PlanReadError::Plan {
        path: path.to_owned(),
        cause,
    };
    plan.check().map_err(invalid)?;
    // Histories use this character to mark bytes that are no text.
    if text.contains(char::MAX) || text.to_ascii_lowercase().contains("\\u0010ffff") {
        return Err(invalid(PlanError {
            field: "U+10FFFF".to_owned(),
            problem:
                "a plan cannot contain this character; in a key or value, write its bytes as a list"
                    .to_owned(),
        }));
    }
    if let Some(escape) = keys::misleading_escape(text, || super::text(&plan)) {
        let digits = &escape[2..];
        return Err(invalid(PlanError {
            field: escape.to_owned(),
            problem: format!(
                "this is a character, which has two bytes in UTF-8; write [0x{digits}] for the byte, or \\u00{digits} for the character"
            ),
        }));
    }
    Ok(plan)
}
