//! The result of checking a history.

use super::coverage::RuleCoverage;
use super::tolerances::ToleratedServerBehaviour;
use crate::verdict::Verdict;
use std::collections::BTreeMap;

/// All results of checking a run.
#[derive(Clone, Debug, Default)]
pub struct Diagnosis {
    /// The finding that decides the run, or `ok`. It is the first of `findings`, if there are any.
    pub verdict: Verdict,
    /// On etcd or a real cluster, one finding for each cause, with the most severe first.
    pub findings: Vec<Verdict>,
    /// A failure that stopped such a run or its check, so that `findings` may be incomplete.
    pub other_failure: Option<Verdict>,
    /// The number of calls that showed each behaviour which only the history's rule set tolerates. It is never 0.
    pub tolerated: BTreeMap<ToleratedServerBehaviour, u64>,
    /// Measurements of how long a revoked permission or token remained usable.
    pub staleness: RevokedAccessStats,
    /// The cases that each rule has judged and excused.
    pub coverage: RuleCoverage,
}

/// Measures for how long clients could still read after their access had been revoked. This can happen when a lagging
/// member serves a serializable read.
///
/// A revocation is any change that removes a permission or invalidates a token. Examples are a password change, the
/// deletion of a user and the expiry of a token.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RevokedAccessStats {
    /// Longest time for which revoked access stayed usable, in milliseconds. The time starts when the revocation is
    /// acknowledged. It ends when a client sends a read that still succeeds with the revoked access.
    pub max_ms: u64,
    /// Longest period for which revoked access stayed usable, measured in log entries.
    ///
    /// The period starts at the log index of the revocation. It ends at the highest index that any member had applied
    /// when a client sent a read that still succeeded with the revoked access.
    pub max_entries: u64,
    /// Number of serializable reads that succeeded although the caller's access had already been revoked.
    pub calls: u64,
}
