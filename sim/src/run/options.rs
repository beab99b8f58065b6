//! The settings of a run.

use crate::etcd::Etcd;
use gatehouse::observer::Observer;
use gatehouse::planted::Bug;
use gatehouse_judge::black_box::PLAN;
use gatehouse_judge::black_box::covers;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tracing::Dispatch;

/// Settings of a simulation run, apart from its plan and seed.
///
/// Only the fields `bug` and `etcd` may change what happens in the run. The other fields must not affect the run's
/// events or its trace hash (the hash of those events).
#[derive(Clone, Default)]
pub struct RunOptions {
    /// Planted bug to enable. With `None`, the plan's own bug is used, if it has one.
    pub bug: Option<Bug>,
    /// Whether to ignore the expectations that are specific to the scenario. If this is true, only the general
    /// properties are checked, which apply to every run.
    pub general: bool,
    /// Whether to check the run's history in the checker's fast mode. That mode relies on the events that the members
    /// report, and skips the linearizability search. The raft messages of the run are not recorded either.
    ///
    /// Use it when you execute many runs and need no explanation of a failure.
    pub brief: bool,
    /// Whether to keep a readable trace of the run, with one line of text for every input to the trace hash (the hash
    /// of the run's events). Comparing two such traces shows where two runs diverge.
    pub keep_trace: bool,
    /// Subscriber that receives the run's log, or `None` for no log.
    pub log: Option<Dispatch>,
    /// Observer that gets the events of all members, through [`Observer::observe`] only.
    pub observer: Option<Arc<dyn Observer>>,
    /// Virtual time at which to capture each member's state. The states are returned in `RunDiagnostics::members`.
    pub inspect_at: Option<Duration>,
    /// CPU time after which a run that records no event is reported as an endless loop. The default is one minute,
    /// which always applies to sequences.
    pub loop_limit: Option<Duration>,
    /// The etcd that the members run instead of Gatehouse. The plan must need nothing that `fuzz::unsupported_on_etcd`
    /// names.
    pub etcd: Option<Arc<Etcd>>,
    /// The file of the plan, which tells its results from those of other plans with the same name.
    pub plan_file: Option<Arc<Path>>,
    /// Whether the plan was read from a stored copy, which differs from the plan that is now in `plan_file`.
    pub is_stored_copy: bool,
}

impl RunOptions {
    /// Whether the expected outcomes of a plan's steps count. An ignored one must not hide the plan's other expectations.
    pub(super) fn checks_steps(&self) -> bool {
        let mut ignored = self.etcd.iter().flat_map(|etcd| &etcd.settings.ignored);
        !self.general && !ignored.any(|name| covers(PLAN, name))
    }
}
