//! The options of a check.

use super::auth::TimeUnit;
use super::data_model::DataModel;
use super::parse_error::JepsenParseError;
use crate::auth::Level;
use std::time::Duration;

/// Options that select how a Jepsen history is checked.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct CheckOptions {
    /// The model, or `None` to infer it from the calls.
    pub model: Option<DataModel>,
    /// Initial value of every register or resource, in EDN. The default is `nil`.
    pub initial_value: Option<String>,
    /// Time by which a decision of the model `auth` may be stale. `Duration::MAX` sets no bound, and `None` requires
    /// linearizable decisions.
    pub staleness: Option<Duration>,
    /// Time for which tokens and permissions of the model `auth` may be cached. Unlike `staleness`, which it excludes, it
    /// leaves the values of reads unchecked.
    pub max_staleness: Option<Duration>,
    /// Unit of numeric times, or `None` to detect it.
    pub time_unit: Option<TimeUnit>,
    /// Largest difference between the clocks that recorded the times.
    pub clock_tolerance: Option<Duration>,
    /// Unknown fields of the model `auth` that have no bearing on access. Any other makes the history undecided.
    pub ignored_fields: Vec<String>,
}

impl CheckOptions {
    pub(super) fn level(&self) -> Result<Level, JepsenParseError> {
        match (self.staleness, self.max_staleness) {
            (None, None) => Ok(Level::Linearizable),
            (Some(bound), None) => Ok(Level::Stale(bound)),
            (None, Some(bound)) => Ok(Level::Cached(bound)),
            (Some(_), Some(_)) => Err(JepsenParseError::new(
                0,
                "`staleness` cannot be used with `max_staleness`",
            )),
        }
    }

    pub(super) fn needs_times(&self) -> bool {
        let bound = self.staleness.or(self.max_staleness);
        bound.is_some_and(|bound| bound < Duration::MAX) || self.clock_tolerance.is_some()
    }

    /// Describes a requested feature that only the model `auth` has.
    pub(super) fn auth_feature(&self) -> Option<&'static str> {
        if self.staleness.or(self.max_staleness).is_some() {
            return Some("allows stale decisions");
        }
        if !self.ignored_fields.is_empty() {
            return Some("needs a list of ignored fields");
        }
        (self.time_unit.is_some() || self.clock_tolerance.is_some()).then_some("reads times")
    }
}
