//! The methods through which the simulator adds to `RunDiagnostics`, the diagnostic data of a run (see `notes.rs`).

use super::notes::InjectedDelay;
use super::observations::Obstacle;
use super::{HistoryRecorder, LinkOrMemberOutage, RecordedRun, micros, now_us};
use crate::run::window::Window;
use gatehouse::window::ServerDelayPoint;
use gatehouse_judge::record::{Annotation, AnnotationKind};
use gatehouse_plans::environment::FinishedStep;
use gatehouse_plans::plan::{InjectedStall, RaceOrder, RunVariation, ScheduledCrash};
use std::time::Duration;

impl HistoryRecorder {
    /// Configures the recorder before a run. `variation` lists the events after which the run's random number
    /// generators are reseeded. `inspect_at` is the virtual time at which to capture each member's state.
    pub(crate) fn prepare_notes(&self, variation: &RunVariation, inspect_at: Option<Duration>) {
        let collector = &mut self.record().collector;
        collector.pending_branches = variation.branches.iter().copied().collect();
        collector.inspect_at = inspect_at;
    }

    /// Reseeds the run's random number generators if the plan asks for that before the first event (a branch at event
    /// 0). Must be called inside the simulation.
    pub(crate) fn branch_at_start(&self) {
        self.record().collector.branch_if_due(0);
    }

    /// Records in the run's diagnostic data whether a member is stopped (down or paused). `outage` identifies the
    /// member. Does nothing if `outage` is a network outage.
    pub(super) fn note_stopped(&self, outage: LinkOrMemberOutage, is_stopped: bool) {
        if let LinkOrMemberOutage::DownOrPaused(member) = outage {
            self.record()
                .collector
                .update_member(member, |member| member.is_stopped = is_stopped);
        }
    }

    /// Gives the next number to a delay point (an opportunity for a delay, such as a raft message). Returns whether the
    /// point is to be delayed, which is the case if `delayed` contains its number.
    pub(crate) fn count_delay_point(&self, delayed: &[u64]) -> bool {
        let notes = &mut self.record().collector.notes;
        notes.delay_points += 1;
        let is_delayed = delayed.contains(&notes.delay_points);
        if is_delayed {
            notes.variation.delays.push(notes.delay_points);
        }
        is_delayed
    }

    /// Gives the next number to a read of shared state, and returns whether that is `preempted`.
    pub(crate) fn count_preemption_point(&self, preempted: u64) -> bool {
        let notes = &mut self.record().collector.notes;
        notes.preemption_points += 1;
        let is_due = notes.preemption_points == preempted;
        if is_due {
            notes.variation.preemption = Some(preempted);
        }
        is_due
    }

    /// Notes that the run is held to `order` from now on.
    pub(crate) fn note_order(&self, order: &RaceOrder) {
        let RecordedRun {
            events, collector, ..
        } = &mut *self.record();
        collector.notes.variation.order = Some(order.clone());
        collector.notes.delays.push(InjectedDelay {
            after_events: events.len(),
            at_us: now_us(),
            is_scheduled: true,
            description: format!("the race is held to the order {order}"),
        });
    }

    pub(crate) fn note_obstacle(&self, obstacle: Obstacle) {
        let observed = &mut self.record().collector.observations;
        observed.obstacle.get_or_insert(obstacle);
    }

    /// Notes why the plan's hold at `position` has not had its effect, or with `None` that it has.
    pub(crate) fn note_planned_hold(&self, position: usize, problem: Option<String>) {
        let holds = &mut self.record().collector.observations.ineffective_holds;
        match problem {
            Some(problem) => holds.insert(position, problem),
            None => holds.remove(&position),
        };
    }

    /// Annotates a hold at `member` that begins now, and lasts until the result is dropped.
    pub(crate) fn begin_hold(
        &self,
        kind: AnnotationKind,
        member: u64,
        description: String,
    ) -> impl Drop + use<> {
        let annotation = Annotation::new(kind, now_us(), member, description);
        let annotations = &mut self.record().collector.annotations;
        annotations.push(annotation);
        OpenHold(self.clone(), annotations.len() - 1)
    }

    /// Returns whether the delay point that was counted last is that of `crash`, and if so notes that it takes effect.
    pub(crate) fn note_crash_if_due(&self, crash: ScheduledCrash) -> bool {
        let RecordedRun {
            events, collector, ..
        } = &mut *self.record();
        let is_due = collector.notes.delay_points == crash.point;
        if is_due {
            collector.notes.variation.crash = Some(crash);
            collector.notes.delays.push(InjectedDelay {
                after_events: events.len(),
                at_us: now_us(),
                is_scheduled: true,
                description: format!("n{} loses power and restarts", crash.member),
            });
        }
        is_due
    }

    /// Adds a delay that begins now to the run's list of injected delays. `is_scheduled` is true if the plan requested
    /// exactly this delay, and false if it was chosen at random.
    pub(crate) fn note_delay(&self, subject: DelaySubject, delay: Duration, is_scheduled: bool) {
        let RecordedRun {
            events, collector, ..
        } = &mut *self.record();
        let ms = delay.as_millis();
        let (member, to, description) = match subject {
            DelaySubject::Message { from, to } => (
                from,
                Some(to),
                format!("a raft message from n{from} to n{to} is delayed by {ms} ms"),
            ),
            DelaySubject::Window(member, window) => (
                member,
                None,
                format!(
                    "n{member} is delayed by {ms} ms {} ({})",
                    describe_window(window),
                    window.name()
                ),
            ),
        };
        let kind = match subject {
            _ if is_scheduled => AnnotationKind::ScheduledDelay,
            DelaySubject::Window(_, window) if window.stalls_member() => {
                AnnotationKind::RandomMemberDelay
            }
            _ => AnnotationKind::RandomDelay,
        };
        let mut annotation = Annotation::new(kind, now_us(), member, description.clone());
        (annotation.to, annotation.until_us) = (to, now_us() + micros(delay));
        if let DelaySubject::Window(_, window) = subject {
            annotation.window = Some(window.name().to_owned());
        }
        collector.annotations.push(annotation);
        collector.notes.delays.push(InjectedDelay {
            after_events: events.len(),
            at_us: now_us(),
            is_scheduled,
            description,
        });
    }

    /// Annotates that the simulated processor or disk of `member` needs `time` from now on, for `purpose`.
    pub(crate) fn note_busy(&self, member: u64, time: Duration, purpose: &str) {
        let description = format!("n{member} needs {} ms {purpose}", time.as_millis());
        let kind = AnnotationKind::RandomMemberDelay;
        let mut annotation = Annotation::new(kind, now_us(), member, description);
        annotation.until_us += micros(time);
        self.record().collector.annotations.push(annotation);
    }

    /// Returns the time that the annotated delays cover.
    pub(crate) fn delayed_time(&self) -> Duration {
        let (mut total_us, mut end_us) = (0, 0);
        for annotation in &self.record().collector.annotations {
            total_us += annotation
                .until_us
                .saturating_sub(annotation.from_us.max(end_us));
            end_us = annotation.until_us.max(end_us);
        }
        Duration::from_micros(total_us)
    }

    /// Notes that the plan's fault at position `number` has happened.
    pub(crate) fn note_fault(&self, number: usize) {
        let observed = &mut self.record().collector.observations;
        observed
            .injected_faults
            .entry(number)
            .or_insert_with(now_us);
    }

    pub(crate) fn note_window(&self, position: usize) {
        self.record()
            .collector
            .observations
            .reached_windows
            .insert(position);
    }

    pub(crate) fn forget_reached_windows(&self) {
        self.record().collector.observations.reached_windows.clear();
    }

    pub(crate) fn has_reached_window(&self) -> bool {
        !self
            .record()
            .collector
            .observations
            .reached_windows
            .is_empty()
    }

    pub(crate) fn note_ineffective_fault(&self, number: usize) {
        let observed = &mut self.record().collector.observations;
        observed.ineffective_faults.insert(number);
    }

    pub(crate) fn note_omitted(&self, part: String) {
        self.record().collector.notes.omitted.insert(part);
    }

    pub(crate) fn note_step(&self, step: FinishedStep) {
        let record = &mut *self.record();
        record
            .collector
            .observations
            .steps
            .push((step, record.calls));
    }

    /// Returns the number of the call that a member knows by the request ID `id`.
    pub(crate) fn call_number(&self, id: &str) -> Option<u64> {
        self.record().collector.observations.call_ids.number(id)
    }

    pub(crate) fn note_kept_stream(&self, first: u64, position: u64, call: u64) {
        self.record()
            .collector
            .observations
            .call_ids
            .add_kept(first, position, call);
    }

    /// Returns the member that has been chosen for `fault`. If there is none yet, `candidate` becomes that member.
    pub(crate) fn fault_target_or(&self, fault: usize, candidate: u64) -> u64 {
        let targets = &mut self.record().collector.fault_targets;
        *targets.entry(fault).or_insert(candidate)
    }

    /// Makes the history last until now, even if nothing more happens.
    pub(crate) fn extend_to_now(&self) {
        self.record().elapsed = madsim::time::TimeHandle::current().elapsed();
    }

    pub(crate) fn for_each_event(&self, visit: impl FnMut(&gatehouse_judge::record::Event)) {
        self.record().events.iter().for_each(visit);
    }

    pub(crate) fn note_stall(&self, stall: InjectedStall) {
        self.record().collector.notes.stalls.push(stall);
    }

    /// Adds an annotation about `member` to the history. It does not count for the trace hash.
    pub(crate) fn annotate(&self, kind: AnnotationKind, member: u64, description: String) {
        self.add_annotation(Annotation::new(kind, now_us(), member, description));
    }

    pub(super) fn add_annotation(&self, annotation: Annotation) {
        let mut record = self.record();
        if !record.is_closed {
            record.collector.annotations.push(annotation);
        }
    }
}

/// The recorder, and the position of the annotation that ends when this is dropped.
struct OpenHold(HistoryRecorder, usize);

impl Drop for OpenHold {
    fn drop(&mut self) {
        // There is no time when the tasks of a finished simulation are dropped.
        let now = madsim::time::TimeHandle::try_current().map(|it| micros(it.elapsed()));
        let record = &mut *self.0.record();
        if let Some(annotation) = record.collector.annotations.get_mut(self.1) {
            annotation.until_us = now
                .unwrap_or(micros(record.elapsed))
                .max(annotation.from_us);
        }
    }
}

/// The target of an injected delay. Members are given by their numbers in the history.
#[derive(Clone, Copy)]
pub(crate) enum DelaySubject {
    Message { from: u64, to: u64 },
    Window(u64, Window),
}

fn describe_window(window: Window) -> &'static str {
    let Window::Server(point) = window else {
        return "in a call, between two reads of shared state";
    };
    match point {
        ServerDelayPoint::PasswordCheckedToProposed => {
            "between checking a password and proposing the login"
        }
        ServerDelayPoint::TokenResolvedToProposed => {
            "between looking up a token and proposing the write"
        }
        ServerDelayPoint::ReadIndexToCheck => {
            "between a ReadIndex and the permission check of a read"
        }
        ServerDelayPoint::CheckToRead => "between checking a permission and reading the keys",
        ServerDelayPoint::CommitToPublish => {
            "between applying entries and making them visible to calls"
        }
        ServerDelayPoint::SnapshotPartToNext => "between two parts of a snapshot",
        ServerDelayPoint::BackupChunkToNext => "between two chunks of a backup",
    }
}
