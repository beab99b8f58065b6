//! Holds calls and log entries until other events have happened, as the plan's holds and the run's order demand.
//!
//! Only a message or a task waits, so the real server can have every execution that results. Every hold has a time limit,
//! below that at which its call would time out or a member would start an election. The history gets the stages that the
//! tracked steps reach, and an annotation for each wait.

mod conditions;
mod progress;

use super::recorder::{HistoryRecorder, Obstacle};
use conditions::{Condition, Milestone, Point, describe_milestone};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use gatehouse::hold::{HoldPoint, set_hold_fn};
use gatehouse::observer::ObservedEvent;
use gatehouse::platform::{WatchChannelSender, watched};
use gatehouse::window::ServerDelayPoint;
use gatehouse_judge::calls::planned_name;
use gatehouse_judge::record::{AnnotationKind, CallStage, HistoryEventKind, Op};
use gatehouse_plans::environment::ClientHolds;
use gatehouse_plans::plan::{HeldAt, LabelledStep, MemberSelector, Plan, PlanStep, TIMEOUT_MS};
use gatehouse_plans::rng::{Rng, RngPurpose};
use progress::{Progress, StepProgress};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Picks a member like [`ClientEnvironment::choose`](gatehouse_plans::environment::ClientEnvironment::choose).
type ChooseFn = Box<dyn Fn(&MemberSelector, &mut usize, &mut Rng) -> u64 + Send + Sync>;

pub(crate) struct Holds {
    plan: Arc<Plan>,
    seed: u64,
    recorder: HistoryRecorder,
    choose: ChooseFn,
    conditions: Vec<Condition>,
    progress: Mutex<Progress>,
    changed: WatchChannelSender<()>,
}

impl Holds {
    /// Starts to hold in the simulation on the current thread. Returns `None` if `plan` has neither holds nor an order.
    pub(crate) fn install(
        plan: &Arc<Plan>,
        seed: u64,
        recorder: &HistoryRecorder,
        choose: ChooseFn,
    ) -> Option<Arc<Holds>> {
        let conditions = conditions::of(plan);
        let mut progress = Progress::default();
        for it in &conditions {
            let awaited = it.until.iter().map(|(label, _)| label);
            let labels = awaited.chain([&it.step, &it.member_of]);
            (progress.steps).extend(labels.map(|label| (label.clone(), StepProgress::default())));
            if let Some(position) = it.planned {
                recorder.note_planned_hold(position, Some("was never reached".to_owned()));
            }
        }
        if conditions.is_empty() {
            return None;
        }
        if let Some(order) = &plan.variation.order {
            recorder.note_order(order);
        }
        let holds = Arc::new(Holds {
            plan: Arc::clone(plan),
            seed,
            recorder: recorder.clone(),
            choose,
            conditions,
            progress: Mutex::new(progress),
            changed: watched(()).0,
        });
        let (at_points, observer) = (Arc::downgrade(&holds), Arc::downgrade(&holds));
        set_hold_fn(Some(Box::new(move |raft_id, point| {
            at_points.upgrade()?.at_server(raft_id, point)
        })));
        recorder.add_listener(Arc::new(move |member, event| {
            if let Some(holds) = observer.upgrade() {
                holds.observe(member, event);
            }
        }));
        Some(holds)
    }

    /// Reports that `client` sends `call` to `member`.
    pub(crate) fn invoked(&self, client: &str, member: u64, call: u64) {
        self.progress().open_calls.insert(call, member);
        let label = self.progress().steps.iter_mut().find_map(|(label, step)| {
            step.sender
                .take_if(|sender| sender == planned_name(client))?;
            step.call = Some(call);
            Some(label.clone())
        });
        if let Some(label) = label {
            self.reach(&label, Milestone::Stage(CallStage::Sent));
        }
    }

    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn step(&self, label: &str) -> LabelledStep<'_> {
        let step = self.plan.labelled(label);
        step.expect("the plan's check has found the label")
    }

    /// Returns the member of the step `label`. It is chosen on first use, which can be long before the step is sent.
    fn member(&self, label: &str) -> u64 {
        let chosen = self.progress().step(label).member;
        chosen.unwrap_or_else(|| {
            let it = self.step(label);
            let selector = |step: &'_ PlanStep| {
                let own = step.when.member.clone();
                own.unwrap_or_else(|| it.client.member.clone())
            };
            let earlier = it.client.steps[..it.position].iter();
            let turns = earlier.filter(|step| matches!(selector(step), MemberSelector::Rotate(_)));
            let mut turn = usize::try_from(turns.map(PlanStep::times).sum::<u64>()).unwrap_or(0);
            let mut rng = Rng::new(self.seed, RngPurpose::Windows).named(label);
            let member = (self.choose)(&selector(it.step), &mut turn, &mut rng);
            *self.progress().step(label).member.insert(member)
        })
    }

    fn reach(&self, label: &str, milestone: Milestone) {
        let is_new = self.progress().step(label).reached.insert(milestone);
        if let (true, Milestone::Stage(stage)) = (is_new, milestone) {
            self.record(label, stage, self.member(label));
        }
        self.changed.set(());
    }

    fn record(&self, label: &str, stage: CallStage, member: u64) {
        let published = self.progress().published.get(&member).copied();
        if let Some(call) = self.progress().step(label).call {
            let step = label.into();
            self.recorder.event(HistoryEventKind::Stage {
                call,
                step,
                stage,
                member,
                index: published
                    .filter(|_| stage == CallStage::Streaming)
                    .and_then(std::num::NonZeroU64::new),
            });
        }
    }

    /// Returns the label of the step whose call has the `x-request-id` `id`.
    fn label_of(&self, id: &str) -> Option<String> {
        let call = self.recorder.call_number(id)?;
        self.progress().label_of(call)
    }

    fn observe(&self, member: u64, event: ObservedEvent<'_>) {
        let (mut labels, mut stage) = (Vec::new(), CallStage::Committed);
        match event {
            ObservedEvent::Proposed { call, request_id }
            | ObservedEvent::Step {
                call, request_id, ..
            } => {
                if let Some(label) = self.label_of(call) {
                    self.progress().step(&label).request_ids.push(request_id);
                }
            }
            ObservedEvent::Applied {
                command, applied, ..
            } => {
                let mut progress = self.progress();
                progress.committed = progress.committed.max(applied.index);
                for (label, step) in &mut progress.steps {
                    let is_own =
                        command.is_some_and(|it| step.request_ids.contains(&it.request_id));
                    if is_own && step.reached.insert(Milestone::Stage(stage)) {
                        step.index = Some(applied.index);
                        labels.push(label.clone());
                    }
                }
            }
            ObservedEvent::Published { index } => {
                let mut progress = self.progress();
                let published = progress.published.entry(member).or_default();
                let new = *published + 1..=index;
                *published = index.max(*published);
                let steps = progress.steps.iter();
                let steps =
                    steps.filter(|(_, step)| step.index.is_some_and(|it| new.contains(&it)));
                let mut steps = Vec::from_iter(steps);
                steps.sort_by_key(|(_, step)| step.index);
                labels.extend(steps.into_iter().map(|(label, _)| label.clone()));
                stage = CallStage::Applied;
            }
            _ => {}
        }
        for label in labels {
            self.record(&label, stage, member);
            self.changed.set(());
        }
    }

    fn at_server(
        self: Arc<Self>,
        raft_id: u64,
        point: HoldPoint<'_>,
    ) -> Option<BoxFuture<'static, ()>> {
        let member = self.recorder.machine(raft_id);
        Some(match point {
            HoldPoint::Check(call) => {
                let label = self.label_of(call)?;
                Box::pin(async move {
                    self.reach(&label, Milestone::AtCheck);
                    self.pass(&label, Point::Check).await;
                    self.reach(&label, Milestone::Stage(CallStage::Checked));
                    // A login now has the state against which it compares the password.
                    if matches!(self.step(&label).step.op, Op::Login { .. }) {
                        self.pass(&label, Point::At(HeldAt::AfterCheck)).await;
                    }
                })
            }
            HoldPoint::AfterCheck(call) => {
                let label = self.label_of(call)?;
                Box::pin(async move { self.pass(&label, Point::At(HeldAt::AfterCheck)).await })
            }
            HoldPoint::Window { call, name } => {
                let at = HeldAt::all().find(|at| at.name() == name)?;
                let label = self.label_of(call)?;
                match at {
                    HeldAt::Window(ServerDelayPoint::BackupChunkToNext) => {
                        self.pass_chunk(label, at).boxed()
                    }
                    _ => Box::pin(async move { self.pass(&label, Point::At(at)).await }),
                }
            }
            HoldPoint::RangeChunk(call) => {
                let label = self.label_of(call)?;
                self.pass_chunk(label, HeldAt::RangeChunk).boxed()
            }
            HoldPoint::CommitIndex(index) => self.hold_entries(member, index, false).boxed(),
            HoldPoint::Publication(index) => self.hold_entries(member, index, true).boxed(),
            HoldPoint::Barrier(index) => {
                self.progress().note_barrier(member, index, &self.plan);
                return None;
            }
            _ => return None,
        })
    }

    /// Waits for the conditions on the entries up to `index` at `member`.
    async fn hold_entries(self: Arc<Self>, member: u64, index: u64, is_event_loop: bool) {
        let stall = Point::At(HeldAt::Window(ServerDelayPoint::CommitToPublish));
        for (position, it) in self.conditions.iter().enumerate() {
            let entry = self.progress().step(&it.step).index;
            if (it.point == Point::At(HeldAt::Publication) || it.point == stall && is_event_loop)
                && entry.is_some_and(|entry| entry <= index)
                && self.member(&it.member_of) == member
            {
                self.wait(position).await;
            }
        }
    }

    /// Passes the point before a chunk, and records the time of the chunk.
    async fn pass_chunk(self: Arc<Self>, label: String, at: HeldAt) {
        let mut planned = self.conditions.iter().filter(|it| it.planned.is_some());
        if planned.any(|it| it.step == label && it.point == Point::At(at)) {
            self.reach(&label, Milestone::Stage(CallStage::Streaming));
        }
        self.pass(&label, Point::At(at)).await;
        self.record(&label, CallStage::Streaming, self.member(&label));
    }

    async fn pass(&self, label: &str, point: Point) {
        for (position, it) in self.conditions.iter().enumerate() {
            if it.step == label && it.point == point {
                self.wait(position).await;
            }
        }
    }

    /// Returns the first milestone that `condition` still waits for.
    fn missing<'c>(&self, condition: &'c Condition) -> Option<&'c (String, Milestone)> {
        let (progress, mut until) = (self.progress(), condition.until.iter());
        until.find(|(label, it)| !progress.is_past(label, *it, &condition.member_of))
    }

    async fn wait(&self, position: usize) {
        let (condition, began) = (&self.conditions[position], Instant::now());
        let member = self.member(&condition.member_of);
        let known = self.progress().deadlines.get(&position).copied();
        if let Some(planned) = condition.planned.filter(|_| known.is_none()) {
            self.recorder.note_planned_hold(planned, None);
        }
        if self.missing(condition).is_none() || known.is_some_and(|deadline| began >= deadline) {
            return;
        }
        let deadline = known.unwrap_or_else(|| self.deadline(condition, member));
        self.progress().deadlines.insert(position, deadline);
        // The guard ends the annotation even if the call is cancelled or its member is killed.
        let _annotation = (condition.point != Point::Send).then(|| {
            let held_at = match condition.point {
                Point::At(at) if at.holds_entry() => member,
                _ => self.member(&condition.step),
            };
            let kind = match condition.point {
                Point::At(HeldAt::Arrival | HeldAt::Response) => AnnotationKind::MessageHold,
                _ => AnnotationKind::Hold,
            };
            (self.recorder).begin_hold(kind, held_at, condition.describe(held_at, member))
        });
        let changes = self.changed.watched();
        let released = changes.wait_for(|()| self.missing(condition).is_none());
        if (timeout(deadline.saturating_duration_since(began), released).await).is_err() {
            self.ran_out(condition, member);
        }
        if matches!(condition.point, Point::At(at) if at.holds_entry()) && deadline > began {
            (self.progress().stalls.entry(member)).and_modify(|(_, end)| *end = Instant::now());
        }
    }

    /// Returns the time limit of a wait that begins now. An entry would be held at `member`.
    fn deadline(&self, condition: &Condition, member: u64) -> Instant {
        let (plan, now) = (&self.plan, Instant::now());
        let timeout_ms = |label| {
            let own = self.step(label).step.when.timeout_ms;
            own.unwrap_or(TIMEOUT_MS).min(plan.request_timeout_ms())
        };
        let (start, ms) = match condition.point {
            Point::Send => (None, plan.limit_ms / 4),
            Point::At(at) if at.holds_entry() => {
                let shortest = timeout_ms(&condition.step).min(timeout_ms(&condition.member_of));
                let gap = Duration::from_millis(2 * plan.cluster.heartbeat_ms);
                let start = self.progress().stall_start(member, gap);
                (Some(start), plan.cluster.election_ms.min(shortest) / 2)
            }
            // The call's timeout does not run here.
            Point::At(HeldAt::Arrival | HeldAt::Response) => {
                (None, timeout_ms(&condition.step).max(TIMEOUT_MS))
            }
            _ => {
                let released = self.progress().step(&condition.step).released;
                (released, timeout_ms(&condition.step) * 3 / 4)
            }
        };
        start.unwrap_or(now) + Duration::from_millis(ms)
    }

    fn ran_out(&self, condition: &Condition, member: u64) {
        let Some(missing) = self.missing(condition) else {
            return;
        };
        let reason = format!("ran out before {}", describe_milestone(missing, member));
        if let Some(position) = condition.planned {
            return self.recorder.note_planned_hold(position, Some(reason));
        }
        let (step, progress) = (&condition.step, self.progress());
        let call = &progress.steps[&condition.member_of];
        let is_awaited = progress.steps[step].index <= progress.awaited.get(&member).copied();
        let is_prevented = condition.point == Point::At(HeldAt::Publication)
            && missing.0 == condition.member_of
            && call.released.is_some()
            && !call.has_response
            && is_awaited;
        let reason = match is_prevented {
            true => format!(
                "n{member} makes \"{}\" wait until it has applied \"{step}\"",
                missing.0
            ),
            false => format!("a hold of \"{step}\" {reason}"),
        };
        self.recorder.note_obstacle(Obstacle {
            reason,
            is_prevented,
        });
    }

    async fn pass_call(&self, call: u64, at: HeldAt) {
        if at == HeldAt::Response {
            self.progress().open_calls.remove(&call);
        }
        let Some(label) = self.progress().label_of(call) else {
            return;
        };
        if at == HeldAt::Response {
            self.progress().step(&label).has_response = true;
            self.changed.set(());
        }
        self.pass(&label, Point::At(at)).await;
        match at {
            HeldAt::Response => self.reach(&label, Milestone::Stage(CallStage::Answered)),
            _ => self.progress().step(&label).released = Some(Instant::now()),
        }
    }
}

impl ClientHolds for Holds {
    fn begin_step(&self, label: &str) {
        if self.progress().steps.contains_key(label) {
            self.reach(label, Milestone::Next);
        }
    }

    fn skips_pause(&self, label: &str) -> bool {
        let (plan, progress) = (&self.plan, self.progress());
        let race = plan.variation.order.as_ref().and(plan.racing_steps());
        race.is_some_and(|race| {
            let pairs = [(race.call, race.change), (race.change, race.call)];
            let has_begun = |it: &LabelledStep<'_>| progress.steps[it.label].call.is_some();
            (pairs.iter()).any(|(own, other)| own.label == label && has_begun(other))
        })
    }

    fn before_sending<'h>(&'h self, label: &'h str) -> BoxFuture<'h, Option<u64>> {
        Box::pin(async move {
            if !self.progress().steps.contains_key(label) {
                return None;
            }
            self.reach(label, Milestone::Due);
            self.pass(label, Point::Send).await;
            self.progress().step(label).sender = Some(self.step(label).client.name.clone());
            Some(self.member(label))
        })
    }

    fn skipped(&self, label: &str) {
        if let Some(step) = self.progress().steps.get_mut(label) {
            step.is_skipped = true;
        }
        self.changed.set(());
    }

    fn before_arrival(&self, call: u64) -> BoxFuture<'_, ()> {
        self.pass_call(call, HeldAt::Arrival).boxed()
    }

    fn before_response(&self, call: u64) -> BoxFuture<'_, ()> {
        self.pass_call(call, HeldAt::Response).boxed()
    }
}
