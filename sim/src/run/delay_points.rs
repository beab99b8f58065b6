//! Numbers the delay points of a run, and injects the delays and the crash of `plan.variation` at them.
//!
//! A *delay point* is one opportunity for a delay: a raft message is sent, or a member reaches a delay window (a named
//! place in the server's code). Only the part of the run that the plan's `[race]` section selects has delay points.

use super::context::RunContext;
use super::recorder::{DelaySubject, HistoryRecorder};
use gatehouse::message_hooks::{MessageDeliveryDecision, MessageDeliveryFn, decide};
use gatehouse_madsim::MachineRunState;
use std::cell::RefCell;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Time between a scheduled power cut and the restart. It is short, so that the rest of the race meets a starting member.
const CRASH_DOWNTIME: Duration = Duration::from_millis(10);

thread_local! {
    static RUN: RefCell<Weak<RunContext>> = const { RefCell::new(Weak::new()) };
}

/// Starts numbering the delay points of the simulation on the current thread.
pub(super) fn start(context: &Arc<RunContext>) {
    RUN.set(Arc::downgrade(context));
    set_message_faults(None);
}

/// Stops numbering and delaying the delay points (opportunities for a delay, such as raft messages) of the simulation
/// on the current thread.
pub(super) fn stop() {
    RUN.set(Weak::new());
}

/// Counts one opportunity for a delay, such as the sending of a raft message, and returns the delay to inject there.
/// `subject` describes what would be delayed.
///
/// The opportunities are numbered in order. The result is zero unless the test plan lists this one's number in
/// `variation.delays`.
///
/// The plan's `[race]` section can restrict delays to a part of the run. Outside that part, nothing is counted and the
/// result is zero.
pub(super) fn pass(subject: impl FnOnce(&HistoryRecorder) -> DelaySubject) -> Duration {
    let Some(context) = RUN.with_borrow(Weak::upgrade) else {
        return Duration::ZERO;
    };
    let RunContext {
        plan,
        labels,
        recorder,
        ..
    } = &*context;
    let race = &plan.race;
    let is_in_race = race.from.as_ref().is_none_or(|label| labels.is_sent(label))
        && !race
            .until
            .as_ref()
            .is_some_and(|label| labels.has_returned(label));
    if !is_in_race {
        return Duration::ZERO;
    }
    let is_delayed = recorder.count_delay_point(&plan.variation.delays);
    let crash = plan
        .variation
        .crash
        .filter(|crash| crash.member <= context.cluster.size());
    if let Some(crash) = crash.filter(|crash| recorder.note_crash_if_due(*crash)) {
        // The task begins only now, because an earlier one would change the run before the crash.
        let task = crash_and_restart(Arc::clone(&context), crash.member);
        context.cluster.clients().spawn(task);
    }
    if !is_delayed {
        return Duration::ZERO;
    }
    let delay = Duration::from_millis(race.delay_ms);
    recorder.note_delay(subject(recorder), delay, true);
    delay
}

async fn crash_and_restart(context: Arc<RunContext>, member: u64) {
    let is_down = || {
        context
            .cluster
            .run_state(member)
            .is_none_or(|state| state == MachineRunState::Down)
    };
    // A member that one of the plan's faults has stopped stays down.
    if is_down() {
        return;
    }
    context.cluster.kill(member);
    tokio::time::sleep(CRASH_DOWNTIME).await;
    if is_down() {
        context.cluster.restart(member);
    }
}

/// Sets the function that injects faults into raft messages. `faults` is called for each message, and decides whether
/// to drop, duplicate or delay it. `None` turns these faults off.
///
/// Each message that gets no fault is numbered, for the `explore` command. If the test plan lists that number in
/// `variation.delays`, the message is delayed.
pub(super) fn set_message_faults(mut faults: Option<MessageDeliveryFn>) {
    decide(Some(Box::new(move |from, to| {
        let fate = faults
            .as_mut()
            .map_or(MessageDeliveryDecision::Sent, |fate| fate(from, to));
        if fate != MessageDeliveryDecision::Sent {
            return fate;
        }
        let subject = |recorder: &HistoryRecorder| {
            let (from, to) = (recorder.machine(from), recorder.machine(to));
            DelaySubject::Message { from, to }
        };
        match pass(subject) {
            Duration::ZERO => MessageDeliveryDecision::Sent,
            delay => MessageDeliveryDecision::Late(delay),
        }
    })));
}
