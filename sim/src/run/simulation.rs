//! Provides the threads and the simulated runtimes on which a run and its sequences execute.

use super::cluster::EtcdMembers;
use super::delay_windows::InjectedDelayTracker;
use super::log_lines::{DEADLOCK_PANIC, TIME_LIMIT_PANIC};
use super::options::RunOptions;
use super::recorder::{HistoryRecorder, RecordedRun};
use super::watchdog::{self, DEFAULT_LOOP_LIMIT};
use super::workload::WorkloadEnvironment;
use super::{etcd_verdict, time_limit};
use crate::sequences;
use crate::support::captured_log::{self, CapturedLog};
use gatehouse::planted::{Bug, plant};
use gatehouse_judge::marks::CoverageCounts;
use gatehouse_judge::property::Property;
use gatehouse_judge::verdict::Verdict;
use gatehouse_madsim::syscall_shim;
use gatehouse_plans::plan::{ExtraCheck, Plan};
use std::any::Any;
use std::sync::Arc;
use std::thread;
use std::time::Duration;
use tracing::Level;

/// Stack size of the simulation thread. The whole cluster runs on it, including deeply nested futures.
const SIMULATION_STACK: usize = 8 << 20;

pub(super) struct Simulation<'r> {
    plan: &'r Arc<Plan>,
    seed: u64,
    options: &'r RunOptions,
    pub(super) bug: Option<Bug>,
    recorder: HistoryRecorder,
    log: CapturedLog,
    etcd: Option<Arc<EtcdMembers>>,
}

impl<'r> Simulation<'r> {
    pub(super) fn new(plan: &'r Arc<Plan>, seed: u64, options: &'r RunOptions) -> Self {
        syscall_shim::install();
        captured_log::prepare_process();
        let plan_bug = || Bug::named(plan.bug.as_deref()?).first().copied();
        let (recorder, etcd) = (new_recorder(plan, options), options.etcd.as_ref());
        Simulation {
            plan,
            seed,
            options,
            bug: options.bug.or_else(plan_bug),
            etcd: etcd.map(|etcd| EtcdMembers::new(etcd, plan, &recorder)),
            recorder,
            log: CapturedLog::default(),
        }
    }

    /// Simulates `phases`, and returns how often each delay window was reached.
    pub(super) fn run<F: Future<Output = ()> + 'static>(
        &self,
        phases: fn(WorkloadEnvironment) -> F,
    ) -> CoverageCounts {
        let (tracker_sender, tracker) = std::sync::mpsc::channel();
        let (seed, recorder, etcd) = (self.seed, self.recorder.clone(), self.etcd.clone());
        let level = match self.plan.checks.contains(&ExtraCheck::Log) {
            true => Level::DEBUG,
            false => Level::INFO,
        };
        let (log, output) = (
            self.log.clone(),
            self.log.subscriber(level, self.options.log.clone()),
        );
        let loop_limit = self.options.loop_limit.unwrap_or(DEFAULT_LOOP_LIMIT);
        self.on_new_thread(loop_limit, move |plan| {
            let delays = InjectedDelayTracker::install(&plan, seed, recorder.clone());
            // The send cannot fail, because the receiver outlives the thread.
            let _ = tracker_sender.send(delays.clone());
            recorder.observe_messages();
            let config = madsim::Config::default();
            // The runtime is created with the subscriber installed, because it opens the parent spans of later spans.
            let _guard = tracing::dispatcher::set_default(&output);
            let mut runtime = madsim::runtime::Runtime::with_seed_and_config(seed, config);
            runtime.set_time_limit(Duration::from_millis(plan.limit_ms));
            runtime.block_on(phases(WorkloadEnvironment {
                plan,
                seed,
                recorder,
                delays,
                log,
                etcd,
            }));
        });
        let marks = tracker.try_recv().map(|tracker| tracker.hit_counts());
        marks.unwrap_or_default()
    }

    /// Runs the sequences that the plan lists, until the run has failed.
    pub(super) fn run_sequences(&self) {
        let listed = self.plan.checks.iter().filter(|check| check.is_sequence());
        for &check in listed.take_while(|_| self.etcd.is_none() && !self.recorder.has_failed()) {
            let (seed, recorder, log) =
                (self.seed, self.recorder.clone(), self.options.log.clone());
            // A sequence records no events, and can take seconds.
            self.on_new_thread(DEFAULT_LOOP_LIMIT, move |plan| {
                let (checked, last_random) = sequences::simulate(check, &plan, seed, log);
                recorder.add_to_trace(&[last_random]);
                recorder.report(checked.err());
            });
        }
    }

    /// Ends the processes of etcd, and returns all that was recorded.
    pub(super) fn finish(self) -> RecordedRun {
        let process_failure = self.etcd.and_then(|members| members.finish());
        let mut record = self.recorder.take();
        // These failures end a run, and no call explains them.
        if let Some(Property::P17 | Property::P22 | Property::P32) = record.finding.property() {
            record.finding.explanation.extend(self.log.tail());
        }
        // The probes say nothing about a cluster whose processes could not run.
        if let Some(failure) = process_failure {
            record.finding = etcd_verdict::of_member(failure);
        }
        record
    }

    /// Runs `simulation` on a fresh thread, with the planted bug and the tuning values, and reports its panic. On a reused
    /// thread, the thread-local RNGs and hash tables left by an earlier run would affect this run.
    fn on_new_thread(
        &self,
        loop_limit: Duration,
        simulation: impl FnOnce(Arc<Plan>) + Send + 'static,
    ) {
        let thread = thread::Builder::new()
            .name(format!("seed-{}", self.seed))
            .stack_size(SIMULATION_STACK);
        let (plan, bug) = (Arc::clone(self.plan), self.bug);
        let ended = watchdog::run_watched(thread, &self.recorder, loop_limit, move || {
            plant(bug);
            for (name, value) in &plan.tuning {
                gatehouse::tuning::set(name, *value);
            }
            simulation(plan);
        });
        if let Err(payload) = ended {
            self.recorder
                .report(of_panic(self.plan, &self.recorder, payload.as_ref()));
        }
    }
}

fn new_recorder(plan: &Plan, options: &RunOptions) -> HistoryRecorder {
    let recorder = HistoryRecorder::default();
    if let Some(observer) = options.observer.clone() {
        recorder.add_listener(Arc::new(move |_, event| observer.observe(event)));
    }
    if options.keep_trace {
        recorder.keep_trace();
    }
    if !options.brief && options.etcd.is_none() {
        recorder.keep_messages();
    }
    recorder.set_heartbeat(Duration::from_millis(plan.cluster.heartbeat_ms));
    recorder.prepare_notes(&plan.variation, options.inspect_at);
    if plan.has_checks_of_its_cluster() {
        recorder.keep_states();
    }
    recorder
}

/// Returns the verdict for a run that panicked:
///
/// - "stuck" if madsim aborted the run because of a deadlock, or if a task loops without yielding;
/// - "stuck" or "undecided" at the time limit;
/// - "violation" if the server or the simulator's own code panicked.
fn of_panic(plan: &Plan, recorder: &HistoryRecorder, payload: &(dyn Any + Send)) -> Verdict {
    let text = payload.downcast_ref::<String>().map(String::as_str);
    let text = text
        .or_else(|| payload.downcast_ref::<&str>().copied())
        .unwrap_or("a panic without a message");
    if text.starts_with(TIME_LIMIT_PANIC) {
        time_limit::finding(plan, recorder.delayed_time())
    } else if text.starts_with(watchdog::LOOP_MESSAGE) {
        Verdict::stuck(text.to_owned())
    } else if text.starts_with(DEADLOCK_PANIC) {
        Verdict::stuck("deadlock: all tasks are blocked and no timer is pending".to_owned())
    } else {
        Verdict::violation(Property::Panic, format!("panic: {text}"))
    }
}
