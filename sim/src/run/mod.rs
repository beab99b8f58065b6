//! Executes one run: simulates a plan with a seed on a dedicated thread, and returns the verdict.
//!
//! A run starts with a safety phase, in which clients make calls while faults are injected. All faults are then healed,
//! and a liveness phase checks that the cluster serves requests again. Finally the checker reads the recorded history.
//! A violation that the checker finds takes precedence over failures that the simulator detects itself (a panic, no
//! progress, insufficient coverage).

mod batch;
mod cluster;
mod context;
mod credentials;
mod delay_points;
mod delay_windows;
mod etcd_verdict;
mod exercised;
mod expectations;
mod failures;
mod faults;
mod health;
pub mod log_lines;
mod probes;
mod recorder;
mod watchdog;
mod workload;

pub use crate::sequences::SEQUENCES;
pub use batch::{RunSpec, run_all, run_each};
pub use credentials::password::PASSWORD_MARKER;
pub use etcd_verdict::omitted_parts;
pub use exercised::PROPERTY_SITUATIONS;
pub use recorder::{InjectedDelay, MemberState, RunDiagnostics};

use crate::etcd::Etcd;
use crate::sequences;
use crate::support::captured_log::{self, CapturedLog};
use cluster::{EtcdMembers, SimulatedCluster, latency_range};
use context::RunContext;
use credentials::key_files::ExpectedKeyLogLines;
use delay_windows::InjectedDelayTracker;
use failures::{
    PANIC, SetupAndLivenessResults, extra_check_failure, failure_verdict, simulator_failure,
    unmet_run_expectation, unmet_step_expectation,
};
use gatehouse::planted::{Bug, plant};
use gatehouse_clients::client::{self, SetupFailure};
use gatehouse_clients::labels::PlanStepProgressByLabel;
use gatehouse_clients::plan::{ExtraCheck, Plan};
use gatehouse_judge::RevokedAccessStats;
use gatehouse_judge::marks;
use gatehouse_judge::marks::CoverageCounts;
use gatehouse_judge::record::{Header, History, HistoryEventKind, RuleSet};
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_judge::{Judgement, assess, assess_briefly};
use gatehouse_madsim::syscall_shim;
use probes::{liveness, resources};
use recorder::HistoryRecorder;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};
use tracing::Dispatch;
use workload::{greedy, mirror};

pub use crate::deprecated::run::*;

/// Stack size of the simulation thread. The whole cluster runs on it, including deeply nested futures.
const SIMULATION_STACK: usize = 8 << 20;

/// Stack size of the checker thread. The checker's linearizability search recurses deeply.
const CHECKER_STACK: usize = 64 << 20;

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
    /// Virtual time at which to capture each member's state. The states are returned in [`RunDiagnostics::members`].
    pub inspect_at: Option<Duration>,
    /// CPU time after which a run that records no event is reported as an endless loop. The default is one minute.
    pub loop_limit: Option<Duration>,
    /// The etcd that the members run instead of Gatehouse. The plan must need nothing that `fuzz::unsupported_on_etcd`
    /// names.
    pub etcd: Option<Arc<Etcd>>,
}

/// Git commit from which this program was built. It is recorded in each history as [`Header::commit`].
///
/// To reproduce a run, you need the same commit as well as the same plan and seed. The commit is not an input to the
/// trace hash (the hash of a run's events).
pub const COMMIT: Option<&str> = option_env!("GATEHOUSE_COMMIT");

/// Result of a finished run, with its verdict and history.
#[derive(Clone, Debug)]
pub struct FinishedRun {
    /// Name of the plan.
    pub scenario: String,
    /// Seed from which all random choices of the run were derived.
    pub seed: u64,
    /// Slug of the planted bug, if one was enabled.
    pub bug: Option<&'static str>,
    /// Verdict of the run. It comes from the history checker, or from the simulator if the simulator noticed a failure
    /// itself.
    pub verdict: Verdict,
    /// Hash of all events of the run. Two runs with the same plan and seed must have the same hash.
    pub trace_hash: u64,
    /// Number of calls that the clients made.
    pub ops: u64,
    /// Virtual time of the last event.
    pub virtual_time: Duration,
    /// Real duration of the run, including the checker.
    pub wall_time: Duration,
    /// Readable trace of the run, with one line of text for each input to the trace hash (the hash of the run's
    /// events). It is empty unless the option `keep_trace` was set.
    pub trace: Vec<String>,
    /// Counters that show what the run exercised. There is one for each delay window (a point in the server where a
    /// delay can be added), and one for each coverage point (a rare situation listed in [`marks`]). Each counts how
    /// often the run reached that point.
    pub marks: CoverageCounts,
    /// Measures how long a caller could still make serializable reads on a lagging member after the caller's access had
    /// been revoked.
    pub staleness: RevokedAccessStats,
    /// Recorded history of the run, which is the checker's input.
    pub history: History,
    /// Diagnostic data that the history does not contain, such as the injected delays.
    pub notes: RunDiagnostics,
}

impl FinishedRun {
    /// Returns the name by which `replay --seed` selects this run. The name is the seed, followed by any changes to
    /// that seed's normal run. For example, `1+7` is seed 1 with one injected delay.
    pub fn name(&self) -> String {
        self.history.header.run_name()
    }

    /// Makes the failure with this signature the run's verdict, if the run has such a failure.
    pub fn focus_on(&mut self, signature: &str) {
        let failures = &mut self.notes.failures;
        if let Some(at) = failures
            .iter()
            .position(|failure| failure.signature == signature)
        {
            failures[..=at].rotate_right(1);
            self.verdict = failures[0].verdict.clone();
        }
    }

    /// Whether this run detected its planted bug. This is true if a planted bug was enabled and the run violated a
    /// property. A run that only panicked or stopped making progress does not count.
    pub fn found_bug(&self) -> bool {
        self.bug.is_some()
            && self.verdict.kind == VerdictKind::Violation
            && self.verdict.property.as_deref() != Some(PANIC)
    }
}

/// Simulates `plan` with `seed`, checks the history, and returns the result.
pub fn run(plan: &Arc<Plan>, seed: u64, options: &RunOptions) -> FinishedRun {
    syscall_shim::install();
    captured_log::prepare_process();
    let start = Instant::now();
    let plan_bug = || {
        plan.bug
            .as_deref()
            .and_then(|slug| Bug::named(slug).first().copied())
    };
    let bug = options.bug.or_else(plan_bug);
    let recorder = new_recorder(plan, options);
    let log = CapturedLog::default();
    let members = options
        .etcd
        .as_ref()
        .map(|etcd| EtcdMembers::new(etcd, plan, &recorder));
    let server = (bug, members.clone());
    let (phase_results, mut marks) = simulate(plan, seed, server, options, &recorder, &log);
    let member_failure = members
        .and_then(|members| members.finish())
        .map(etcd_verdict::of_member);
    let has_passed = phase_results.as_ref().is_ok_and(|it| it.setup.is_ok());
    let sequence_failure = (has_passed && options.etcd.is_none())
        .then(|| run_sequences(plan, (seed, bug), options, &recorder));
    let mut record = recorder.take();
    let trace = record.trace.take_lines();
    let mut notes = std::mem::take(&mut record.collector.notes);
    let header = header(plan, seed, &notes, (bug, options.etcd.as_deref()));
    let (trace_hash, ops, virtual_time) = (record.trace.digest(), record.calls, record.elapsed);
    let run_failure = member_failure
        .or_else(|| simulator_failure(plan, options.etcd.is_some(), &phase_results, &record))
        .or_else(|| extra_check_failure(plan, phase_results.ok()?, &record, &log))
        .or(sequence_failure.flatten());
    let step_failure = unmet_step_expectation(options.general, &record);
    let mut history = record.into_history(header);
    history.events.push(history.ending(run_failure.as_ref()));
    let unmet = |history: &History, marks: &CoverageCounts| {
        step_failure.or_else(|| unmet_run_expectation(plan, options.general, history, marks))
    };
    let Judgement { verdict, staleness } = if let Some(etcd) = &options.etcd {
        // The coverage points and delay windows are places in Gatehouse.
        marks.clear();
        if run_failure.is_none() {
            end_with(&mut history, |history| unmet(history, &marks));
        }
        let check = || etcd_verdict::of_history(&history, &etcd.settings.ignored);
        (notes.failures, notes.other_failure) =
            run_checker(check).unwrap_or_else(|failed| (Vec::new(), Some(failed)));
        let worst = notes.failures.first().map(|failure| &failure.verdict);
        let verdict = worst.or(notes.other_failure.as_ref());
        judgement(verdict.cloned().unwrap_or_else(Verdict::ok))
    } else {
        marks.extend(marks::count(&history));
        notes.exercised = exercised::exercised(plan, &history, &marks);
        let mut checked = check_history(&history, options.brief);
        if checked.verdict.kind != VerdictKind::Violation {
            let failure = |history: &History| run_failure.or_else(|| unmet(history, &marks));
            checked.verdict = end_with(&mut history, failure).unwrap_or(checked.verdict);
        }
        checked
    };
    FinishedRun {
        scenario: plan.name.clone(),
        seed,
        bug: bug.map(Bug::slug),
        verdict,
        trace_hash,
        trace,
        ops,
        virtual_time,
        wall_time: start.elapsed(),
        marks,
        staleness,
        history,
        notes,
    }
}

/// Replaces the ending of `history` by the result of `failure`, and returns that result. The history keeps a failed
/// expectation too, so that `check` and `report` repeat the verdict.
fn end_with(
    history: &mut History,
    failure: impl FnOnce(&History) -> Option<Verdict>,
) -> Option<Verdict> {
    let failure = failure(history);
    history.events.pop();
    history.events.push(history.ending(failure.as_ref()));
    failure
}

fn new_recorder(plan: &Plan, options: &RunOptions) -> HistoryRecorder {
    let recorder = HistoryRecorder::default();
    if options.keep_trace {
        recorder.keep_trace();
    }
    if !options.brief && options.etcd.is_none() {
        recorder.keep_messages();
    }
    recorder.prepare_notes(&plan.variation, options.inspect_at);
    if plan.has_checks_of_its_cluster() {
        recorder.keep_states();
    }
    recorder
}

fn check_history(history: &History, is_brief: bool) -> Judgement {
    let check = if is_brief { assess_briefly } else { assess };
    run_checker(|| check(history)).unwrap_or_else(judgement)
}

fn header(
    plan: &Plan,
    seed: u64,
    notes: &RunDiagnostics,
    (bug, etcd): (Option<Bug>, Option<&Etcd>),
) -> Header {
    let mut header = Header::new(&plan.name, plan.cluster.machines());
    header.seed = seed;
    header.variation = notes.variation.to_string();
    header.bug = bug.map(|bug| bug.slug().to_owned());
    header.commit = COMMIT.map(ToOwned::to_owned);
    header.tokens = plan.token_rules();
    header.signed = plan.signed_rules();
    header.leader_restarts_leases = true;
    header.versions.clone_from(&plan.cluster.versions);
    header.retention = plan.cluster.retention;
    header.etcd = etcd.map(Etcd::description);
    header.rules = etcd.map(|_| RuleSet::Etcd);
    header.timing = etcd.map(|etcd| etcd_verdict::timing(plan, etcd));
    header.omitted = etcd.map_or_else(Vec::new, |_| etcd_verdict::omitted_parts(plan));
    (header.omitted).extend(faults::never_happened(plan, notes));
    header
}

/// Runs `simulation` on a fresh thread. On a reused thread, the thread-local RNGs and hash tables left by an earlier
/// run would affect this run.
fn run_on_new_thread<T: Send + 'static>(
    seed: u64,
    options: &RunOptions,
    recorder: &HistoryRecorder,
    simulation: impl FnOnce() -> T + Send + 'static,
) -> thread::Result<T> {
    let thread = thread::Builder::new()
        .name(format!("seed-{seed}"))
        .stack_size(SIMULATION_STACK);
    let limit = options.loop_limit.unwrap_or(watchdog::DEFAULT_LOOP_LIMIT);
    watchdog::run_watched(thread, recorder, limit, simulation)
}

/// Runs the sequences that `plan` lists, and returns the first failure.
fn run_sequences(
    plan: &Arc<Plan>,
    (seed, bug): (u64, Option<Bug>),
    options: &RunOptions,
    recorder: &HistoryRecorder,
) -> Option<Verdict> {
    let mut listed = plan.checks.iter().filter(|check| check.is_sequence());
    listed.find_map(|&check| {
        let (own_plan, log) = (Arc::clone(plan), options.log.clone());
        let simulation = move || {
            apply_server_settings(&own_plan, bug);
            sequences::simulate(check, &own_plan, seed, log)
        };
        match run_on_new_thread(seed, options, recorder, simulation) {
            Ok((checked, last_random)) => {
                recorder.add_to_trace(&[last_random]);
                Some(Verdict::violation(SEQUENCES, checked.err()?, Vec::new()))
            }
            Err(payload) => Some(failures::panic_verdict(plan, payload.as_ref())),
        }
    })
}

/// Sets the planted bug and the tuning values for the members on this thread.
fn apply_server_settings(plan: &Plan, bug: Option<Bug>) {
    plant(bug);
    for (name, value) in &plan.tuning {
        gatehouse::tuning::set(name, *value);
    }
}

fn simulate(
    plan: &Arc<Plan>,
    seed: u64,
    (bug, etcd): (Option<Bug>, Option<Arc<EtcdMembers>>),
    options: &RunOptions,
    recorder: &HistoryRecorder,
    captured: &CapturedLog,
) -> (thread::Result<SetupAndLivenessResults>, CoverageCounts) {
    let (tracker_sender, marks) = std::sync::mpsc::channel();
    let watched = recorder;
    let (plan, recorder, mut log) = (Arc::clone(plan), recorder.clone(), options.log.clone());
    if plan.checks.contains(&ExtraCheck::Log) {
        log = Some(captured.subscriber(log));
    }
    let simulation = move || {
        apply_server_settings(&plan, bug);
        let tracker = InjectedDelayTracker::install(&plan, seed, recorder.clone());
        // The send cannot fail, because the receiver outlives the thread.
        let _ = tracker_sender.send(tracker.clone());
        recorder.observe_messages();
        let mut config = madsim::Config::default();
        config.net.send_latency = latency_range(plan.network.latency_ms);
        config.net.packet_loss_rate = plan.network.loss;
        let simulate = || {
            let mut runtime = madsim::runtime::Runtime::with_seed_and_config(seed, config);
            runtime.set_time_limit(Duration::from_millis(plan.limit_ms));
            runtime.block_on(run_phases(plan, seed, recorder, tracker, etcd))
        };
        // The runtime is created with the subscriber installed, because it opens the parent spans of later spans.
        match log {
            Some(log) => tracing::dispatcher::with_default(&log, simulate),
            None => simulate(),
        }
    };
    let phase_results = run_on_new_thread(seed, options, watched, simulation);
    let marks = marks
        .try_recv()
        .map(|tracker| tracker.hit_counts())
        .unwrap_or_default();
    (phase_results, marks)
}

async fn run_phases(
    plan: Arc<Plan>,
    seed: u64,
    recorder: HistoryRecorder,
    tracker: InjectedDelayTracker,
    etcd: Option<Arc<EtcdMembers>>,
) -> SetupAndLivenessResults {
    recorder.branch_at_start();
    let own_checks = match (&plan.mirror, &plan.greedy) {
        (Some(spec), _) => Some(mirror::run(&plan, spec, seed, recorder.clone()).await),
        (_, Some(spec)) => Some(greedy::run(&plan, spec, recorder.clone()).await),
        (None, None) => None,
    };
    if let Some(extra_checks) = own_checks {
        return SetupAndLivenessResults {
            setup: Ok(()),
            liveness: Ok(()),
            jwt_key_violation: None,
            extra_checks,
            key_log_lines: ExpectedKeyLogLines::default(),
        };
    }
    let context = Arc::new(RunContext {
        cluster: SimulatedCluster::boot(&plan, seed, &recorder, etcd),
        labels: PlanStepProgressByLabel::new(&plan),
        plan,
        seed,
        recorder,
    });
    let clients = context.cluster.clients().clone();
    let setup = clients
        .spawn(client::set_up(context.client_environment()))
        .await;
    let setup = setup.unwrap_or_else(|error| Err(SetupFailure::Stuck(error.to_string())));
    if setup.is_ok() {
        run_safety_phase(&context).await;
    }
    let budget = resources::check_budget(&context);
    context.cluster.heal();
    tracker.heal().await;
    context.recorder.event(HistoryEventKind::Healed);
    let liveness = if setup.is_ok() {
        liveness::check(&context).await
    } else {
        Ok(())
    };
    let (mut extra_checks, mut checks_idle) = (Ok(()), false);
    if setup.is_ok() && liveness.is_ok() {
        if context.cluster.etcd().is_none() {
            let stopped = liveness::check_removed_members(&context).await;
            extra_checks = stopped.map_err(failures::progress_violation);
        }
        let voters = context.cluster.voters();
        context.cluster.record_audit_logs(&context.plan).await;
        if context.plan.has_checks_of_its_cluster() {
            let context = Arc::clone(&context);
            let checks = clients.spawn(async move { probes::run(&context).await });
            // The task is never aborted, and its panic would end the whole simulation.
            extra_checks = extra_checks.and(checks.await.unwrap_or(Ok(())));
        }
        // The check of backups may stop a member, and proposals stay pending without a quorum.
        checks_idle = context.cluster.etcd().is_none() && context.cluster.voters() == voters;
    }
    context
        .recorder
        .add_to_trace(&context.cluster.io_counters());
    context.recorder.add_to_trace(&[madsim::rand::random()]);
    extra_checks = extra_checks.and(budget);
    if checks_idle && extra_checks.is_ok() {
        extra_checks = resources::check_idle(&context).await;
    }
    context.cluster.shut_down().await;
    SetupAndLivenessResults {
        setup,
        liveness,
        jwt_key_violation: context.cluster.jwt_keys().violation(),
        extra_checks,
        key_log_lines: context.cluster.jwt_keys().expected_log_lines(),
    }
}

/// Runs the first phase of a run, in which clients make calls while faults are injected. Returns when every client has
/// finished, and on etcd when the faults are over too.
async fn run_safety_phase(context: &Arc<RunContext>) {
    delay_points::start(delay_points::DelayInjectionContext {
        plan: Arc::clone(&context.plan),
        labels: context.labels.clone(),
        recorder: context.recorder.clone(),
        crash: faults::scheduled_crash::trigger(context),
    });
    let start = tokio::time::Instant::now();
    let (pending, mut all_over) = tokio::sync::mpsc::channel(1);
    let mut faults = faults::start(context, &pending);
    drop(pending);
    faults::stalls::start(context);
    faults.extend(faults::key_rotation::start(context));
    let machine = context.cluster.clients();
    let planned = context.plan.clients.iter().enumerate();
    let named = planned.flat_map(|(planned, client)| {
        let names = client.names().into_iter();
        names.map(move |name| (planned, name))
    });
    let clients: Vec<_> = (1..)
        .zip(named)
        .map(|(number, (planned, name))| {
            machine.spawn(client::run(
                context.client_environment(),
                planned,
                name,
                number,
            ))
        })
        .collect();
    for client in clients {
        // The result can be ignored: clients are never aborted, and a client's panic ends the whole simulation.
        let _ = client.await;
    }
    // Plans for Gatehouse spread their faults beyond the clients' end, and have always been cut off there.
    if context.cluster.etcd().is_some() {
        // The other half of the limit is left for the liveness check.
        let left = Duration::from_millis(context.plan.limit_ms / 2).saturating_sub(start.elapsed());
        let _ = tokio::time::timeout(left, all_over.recv()).await;
    }
    for fault in faults {
        fault.abort();
    }
    delay_points::stop();
    faults::stalls::finish(context).await;
}

fn judgement(verdict: Verdict) -> Judgement {
    let staleness = RevokedAccessStats::default();
    Judgement { verdict, staleness }
}

/// Runs `check` on a thread whose stack is large enough for the linearizability search. If it panics, the result is the
/// verdict "undecided".
fn run_checker<T: Send>(check: impl FnOnce() -> T + Send) -> Result<T, Verdict> {
    let failed = |sentence: String| failure_verdict(VerdictKind::Undecided, "judge", sentence);
    thread::scope(|scope| {
        let thread = thread::Builder::new()
            .name("judge".to_owned())
            .stack_size(CHECKER_STACK);
        let handle = thread.spawn_scoped(scope, check);
        let handle =
            handle.map_err(|error| failed(format!("cannot start the checker thread: {error}")))?;
        handle
            .join()
            .map_err(|_| failed("the checker panicked; see stderr".to_owned()))
    })
}
