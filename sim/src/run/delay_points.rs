//! Numbers the delay points of a run, and injects the delays and the crash of `plan.variation` at them.
//!
//! A *delay point* is one opportunity for a delay: a raft message is sent, or a member reaches a delay window (a named
//! place in the server's code). Only the part of the run that the plan's `[race]` section selects has delay points.

use super::recorder::{DelaySubject, HistoryRecorder};
use gatehouse::message_hooks::{MessageDeliveryDecision, decide};
use gatehouse_plans::labels::PlanStepProgressByLabel;
use gatehouse_plans::plan::Plan;
use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

pub(super) struct DelayInjectionContext {
    pub(super) plan: Arc<Plan>,
    pub(super) labels: PlanStepProgressByLabel,
    pub(super) recorder: HistoryRecorder,
    /// Begins the crash of a member.
    pub(super) crash: Box<dyn Fn(u64)>,
}

thread_local! {
    static POINTS: RefCell<Option<DelayInjectionContext>> = const { RefCell::new(None) };
}

/// Starts numbering the delay points of the simulation on the current thread.
pub(super) fn start(context: DelayInjectionContext) {
    POINTS.set(Some(context));
}

/// Stops numbering and delaying the delay points (opportunities for a delay, such as raft messages) of the simulation
/// on the current thread.
pub(super) fn stop() {
    POINTS.set(None);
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
    POINTS.with_borrow(|context| {
        context
            .as_ref()
            .map_or(Duration::ZERO, |context| pass_in(context, subject))
    })
}

/// Like [`pass`], for a read of shared state in a plan that does not list that window. These reads have numbers of their own,
/// so that they do not shift those of the delay points.
pub(super) fn pass_preemption_point(subject: DelaySubject) -> Duration {
    POINTS.with_borrow(|context| {
        let is_due = |it: &&DelayInjectionContext| {
            let preempted = it.plan.variation.preemption.filter(|_| it.is_in_race());
            preempted.is_some_and(|point| it.recorder.count_preemption_point(point))
        };
        (context.as_ref().filter(is_due)).map_or(Duration::ZERO, |it| it.delay(subject))
    })
}

impl DelayInjectionContext {
    fn is_in_race(&self) -> bool {
        let race = &self.plan.race;
        let (from, until) = (race.from.as_deref(), race.until.as_deref());
        self.labels.is_between(from, until) || from.is_some() && self.labels.is_between(from, from)
    }

    fn delay(&self, subject: DelaySubject) -> Duration {
        let delay = Duration::from_millis(self.plan.race.delay_ms);
        self.recorder.note_delay(subject, delay, true);
        delay
    }
}

fn pass_in(
    context: &DelayInjectionContext,
    subject: impl FnOnce(&HistoryRecorder) -> DelaySubject,
) -> Duration {
    let DelayInjectionContext { plan, recorder, .. } = context;
    if !context.is_in_race() {
        return Duration::ZERO;
    }
    let is_delayed = recorder.count_delay_point(&plan.variation.delays);
    let crash = plan
        .variation
        .crash
        .filter(|crash| crash.member <= plan.cluster.members + plan.cluster.spares);
    if let Some(crash) = crash.filter(|crash| recorder.note_crash_if_due(*crash)) {
        (context.crash)(crash.member);
    }
    if !is_delayed {
        return Duration::ZERO;
    }
    context.delay(subject(recorder))
}

/// Makes each raft message a delay point, unless `fault` decides its fate.
pub(super) fn intercept_messages(
    fault: impl Fn(u64, u64) -> Option<MessageDeliveryDecision> + 'static,
) {
    decide(Some(Box::new(move |from, to| {
        if let Some(fate) = fault(from, to) {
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
