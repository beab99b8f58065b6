//! The optional checks of a run.

use serde::{Deserialize, Serialize};

/// A check that needs more than the history, and that the simulator makes only if the plan lists it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ExtraCheck {
    /// Backups of a running and of a stopped member restore the cluster's state (P26).
    Backups,
    /// The metrics of every member agree with the history (P27).
    Metrics,
    /// The members' log names each caller and contains no secret (P27).
    Log,
    /// Random malformed requests get the right errors (P28).
    InvalidRequests,
}
