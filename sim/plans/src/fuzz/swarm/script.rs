//! Places generated steps in the clients of a plan, and estimates when they run.
//!
//! One main client makes its calls in the order in which they were generated, which keeps the model close to the truth.
//! Every other step and every fault waits for an earlier step, so a plan cannot deadlock.

use crate::fuzz::steps::{ANY_MEMBER, exactly, new_client};
use crate::plan::{ClientSpec, Plan, PlanStep, RandomRange};
use gatehouse_judge::record::{Op, WatchRequest};

/// A plan may have 64 clients, and other generators add a few.
const CLIENTS_MAX: usize = 40;

pub(super) struct Script {
    pub(super) plan: Plan,
    /// Estimated time at which the main client sends its next step, counted from the start of the clients.
    pub(super) now_ms: u64,
    /// Estimated duration of a call.
    pub(super) call_ms: u64,
    /// Pause before the main client's next step.
    pause_ms: u64,
    /// Labels of the steps that the main client has yet to wait for.
    awaited: Vec<String>,
    labels: u64,
    /// For each client, the estimated time at which its last step ends.
    busy_until_ms: Vec<u64>,
    /// The clients whose last step listens until the end of the plan, with the time at which that step begins.
    listeners: Vec<(usize, u64)>,
}

/// The moment at which the main client sends its next step: `delay_ms` after the step `label` has returned.
#[derive(Clone)]
pub(super) struct Anchor {
    pub(super) label: String,
    pub(super) delay_ms: u64,
}

impl Anchor {
    /// Makes `step` begin `offset_ms` after this moment.
    pub(super) fn start(&self, step: &mut PlanStep, offset_ms: RandomRange) {
        step.when.wait_for = Some(self.label.clone());
        step.when.after_ms = Some(RandomRange {
            low: self.delay_ms + offset_ms.low,
            high: self.delay_ms + offset_ms.high,
        })
        .filter(|pause| pause.high > 0);
    }
}

impl Script {
    pub(super) fn new(mut plan: Plan) -> Script {
        plan.clients.push(ClientSpec {
            retry: true,
            ..new_client("main", ANY_MEMBER, Vec::new())
        });
        let latency = plan.network.latency_ms;
        Script {
            plan,
            now_ms: 0,
            call_ms: 2 * (latency.low + latency.high) + 4,
            pause_ms: 0,
            awaited: Vec::new(),
            labels: 0,
            busy_until_ms: vec![u64::MAX],
            listeners: Vec::new(),
        }
    }

    /// Gives `step` a label unless it has one, and returns the label.
    pub(super) fn label(&mut self, step: &mut PlanStep) -> String {
        let label = step.when.label.get_or_insert_with(|| {
            self.labels += 1;
            format!("s{}", self.labels)
        });
        label.clone()
    }

    /// Appends `step` to the main client.
    pub(super) fn push(&mut self, mut step: PlanStep) {
        self.now_ms += self.duration_ms(&step);
        let (own, pause_ms) = (step.when.after_ms, std::mem::take(&mut self.pause_ms));
        if pause_ms > 0 {
            step.when.after_ms = Some(own.map_or(exactly(pause_ms), |own| RandomRange {
                low: own.low + pause_ms,
                high: own.high + pause_ms,
            }));
        }
        if step.when.wait_for.is_none() {
            step.when.wait_for = self.awaited.pop();
        }
        self.plan.clients[0].steps.push(step);
    }

    pub(super) fn pause(&mut self, ms: u64) {
        self.pause_ms += ms;
        self.now_ms += ms;
    }

    /// Drops the pause before the main client's next step, because that step waits for one that has had it.
    pub(super) fn skip_pause(&mut self) {
        self.pause_ms = 0;
    }

    pub(super) fn pause_until(&mut self, ms: u64) {
        self.pause(ms.saturating_sub(self.now_ms));
    }

    /// Makes one of the main client's next steps wait until the step `label` has returned.
    pub(super) fn wait_for(&mut self, label: String) {
        self.awaited.push(label);
    }

    /// Whether the pause before the main client's next step is longer than a call.
    pub(super) fn has_long_pause(&self) -> bool {
        self.pause_ms > self.call_ms
    }

    /// Whether the main client's next step neither pauses nor waits.
    pub(super) fn is_settled(&self) -> bool {
        self.pause_ms == 0 && self.awaited.is_empty()
    }

    /// Returns `None` if the main client needs a further step first, because it has to wait or has none to label.
    pub(super) fn anchor(&mut self) -> Option<Anchor> {
        let is_usable = |step: &mut PlanStep| step.times() == 1 && self.awaited.is_empty();
        let mut last = self.plan.clients[0].steps.pop_if(is_usable)?;
        let (label, delay_ms) = (self.label(&mut last), self.pause_ms);
        self.plan.clients[0].steps.push(last);
        Some(Anchor { label, delay_ms })
    }

    /// Returns an idle client other than the main one, and counts it as busy until [`Script::push_to`].
    pub(super) fn idle_client(&mut self) -> Option<usize> {
        let count = self.busy_until_ms.len();
        let idle = self.busy_until_ms.iter().position(|ms| *ms <= self.now_ms);
        let client = idle.or((count < CLIENTS_MAX).then_some(count))?;
        if client == count {
            let new = new_client(&format!("client-{count}"), ANY_MEMBER, Vec::new());
            self.plan.clients.push(new);
            self.busy_until_ms.push(0);
        }
        self.busy_until_ms[client] = u64::MAX;
        Some(client)
    }

    pub(super) fn push_to(&mut self, client: usize, step: PlanStep) {
        self.busy_until_ms[client] = self.now_ms + self.duration_ms(&step) + self.call_ms;
        self.plan.clients[client].steps.push(step);
    }

    /// Makes the last step of `client`, a watch or an observer, listen until the end of the plan.
    pub(super) fn keep_listening(&mut self, client: usize) {
        self.busy_until_ms[client] = u64::MAX;
        self.listeners.push((client, self.now_ms));
    }

    fn duration_ms(&self, step: &PlanStep) -> u64 {
        let pause = step.when.after_ms.unwrap_or_default();
        let listening_ms = listening_ms(&mut step.op.clone()).map_or(0, |ms| *ms);
        (pause.low.midpoint(pause.high) + self.call_ms + listening_ms) * step.times()
    }

    /// Returns the plan. Its listeners outlast the main client by `linger_ms`.
    pub(super) fn finish(mut self, linger_ms: u64) -> Plan {
        for (client, start_ms) in self.listeners {
            let last = self.plan.clients[client].steps.last_mut();
            if let Some(ms) = last.and_then(|step| listening_ms(&mut step.op)) {
                *ms = (self.now_ms - start_ms + linger_ms).max(*ms);
            }
        }
        self.plan.clients.retain(|client| !client.steps.is_empty());
        self.plan
    }
}

/// Returns the duration of a watch or an observer.
pub(super) fn listening_ms(op: &mut Op) -> Option<&mut u64> {
    match op {
        Op::Watch(WatchRequest { for_ms, .. }) | Op::Observe { for_ms, .. } => Some(for_ms),
        _ => None,
    }
}
