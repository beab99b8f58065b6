//! Tests plans. [`test`] runs a plan, has the run judged, and requires that it has tested what the plan states.
//!
//! A run has five phases. The plan's workload *boots* its cluster, *works* while faults are injected, *heals* the faults,
//! and *collects* what only the members can tell. All of that goes into the history, which the checker then *judges*.

mod batch;
mod cluster;
mod context;
mod cpu_time;
mod credentials;
mod delay_points;
mod delay_windows;
mod etcd_verdict;
mod faults;
mod finished;
mod header;
mod holds;
mod judge;
pub mod log_lines;
mod observed_order;
mod open_calls;
mod options;
mod plan_proof;
mod preemption;
mod probes;
mod proof;
mod recorder;
mod simulate;
mod simulation;
mod single_run;
mod test_plan;
mod time_limit;
mod watchdog;
mod window;
mod workload;

pub use crate::sequences::{RECOVERY_SEEDS, SEQUENCES};
pub use batch::{RunSpec, run_all, run_each};
pub use credentials::password::PASSWORD_MARKER;
pub use etcd_verdict::omitted_parts;
pub use finished::FinishedRun;
pub use header::{COMMIT, plan_hash, settings};
pub use options::RunOptions;
pub use plan_proof::{AnswerCounts, PlanProof, Search};
pub use proof::{CellAnswer, Goal, RunProof};
pub use recorder::{InjectedDelay, MemberState, ObservedOrder, Obstacle, RunDiagnostics};
pub use single_run::run;
pub use test_plan::{test, test_each};
