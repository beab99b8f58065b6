//! The error type for invalid flag values.

use std::fmt;

/// Error for a flag whose value is invalid or conflicts with another flag. It names the flag, the value and the reason.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid value '{value}' for '--{flag}': {reason}")]
pub struct ArgsError {
    flag: &'static str,
    value: String,
    reason: String,
}

impl ArgsError {
    pub(super) fn new(
        flag: &'static str,
        value: impl fmt::Display,
        reason: impl Into<String>,
    ) -> ArgsError {
        ArgsError {
            flag,
            value: value.to_string(),
            reason: reason.into(),
        }
    }
    /// Returns the name of the invalid flag, without dashes.
    pub fn flag(&self) -> &'static str {
        self.flag
    }
}
