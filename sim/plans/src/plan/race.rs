//! The two steps of a plan's `[race]`, and the orders of their events that are possible.

use super::{ClientSpec, Plan, PlanStep, RaceEvent, RaceOrder};
use gatehouse_judge::operations::{self, AccessEffect, access_effect};
use gatehouse_judge::record::{CallStage, Op};
use std::collections::BTreeSet;

/// A step of a client that has a label.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct LabelledStep<'p> {
    /// The step's label.
    pub label: &'p str,
    /// The step's client.
    pub client: &'p ClientSpec,
    /// Index of the step among that client's.
    pub position: usize,
    /// The step itself.
    pub step: &'p PlanStep,
}

/// The progress of another step that a step waits for, directly or through further steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Dependency {
    /// Nothing.
    None,
    /// The other step has been sent.
    Start,
    /// The other step has returned.
    Return,
}

/// Two racing steps: a *call*, and a *change* whose effect the call may or may not see.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Race<'p> {
    /// The step whose check is ordered against the change.
    pub call: LabelledStep<'p>,
    /// The other step.
    pub change: LabelledStep<'p>,
    /// The call's dependency on the change.
    pub call_needs: Dependency,
    /// The change's dependency on the call.
    pub change_needs: Dependency,
}

impl RaceOrder {
    /// Whether an order that [a race allows](Race::allows) can occur if its call and its change go to `members`.
    pub fn is_possible_at(&self, members: [Option<u64>; 2], leader: Option<u64>) -> bool {
        // The leader publishes one batch before it commits the next. The entries of one batch become visible together.
        let overtakes = self.precedes(RaceEvent::CALL_COMMITTED, RaceEvent::CHANGE_COMMITTED)
            && self.precedes(RaceEvent::CHANGE_COMMITTED, RaceEvent::CALL_APPLIED)
            || self.precedes(RaceEvent::CHANGE_COMMITTED, RaceEvent::CALL_COMMITTED)
                && self.precedes(RaceEvent::CALL_COMMITTED, RaceEvent::CHANGE_APPLIED);
        // A member answers the change only after it has applied it.
        let is_early = members[0] == members[1]
            && self.precedes(RaceEvent::CHANGE_ANSWERED, RaceEvent::CHANGE_APPLIED);
        !(leader.is_some() && members[0] == leader && overtakes || is_early)
    }
}

fn is_read(op: &Op) -> bool {
    match op {
        Op::V2 { ask, .. } => ask.is_read(),

        _ => operations::is_read(op),
    }
}

impl Plan {
    /// Returns the step of a client that has this label.
    pub fn labelled(&self, label: &str) -> Option<LabelledStep<'_>> {
        self.clients.iter().find_map(|client| {
            let mut steps = client.steps.iter().enumerate();
            steps.find_map(|(position, step)| {
                let label = step.when.label.as_deref().filter(|own| *own == label)?;
                Some(LabelledStep {
                    label,
                    client,
                    position,
                    step,
                })
            })
        })
    }

    /// Returns the steps `from` and `until` of `[race]`, if they are two.
    ///
    /// The change is the step that changes users or roles, or else logs in, or else writes. Between equals, it is the one
    /// that the other waits for to return, or else `until`.
    pub fn racing_steps(&self) -> Option<Race<'_>> {
        let from = self.labelled(self.race.from.as_deref()?)?;
        let until = self.labelled(self.race.until.as_deref()?)?;
        let rank = |it: LabelledStep<'_>, other| {
            let op = &it.step.op;
            let is_awaited = self.dependency(other, it) == Dependency::Return;
            let is_login = matches!(op, Op::Login { .. });
            let is_change = access_effect(op) != AccessEffect::None;
            (is_change, is_login, !is_read(op), is_awaited)
        };
        let (call, change) = match rank(from, until) > rank(until, from) {
            true => (until, from),
            false => (from, until),
        };
        (from.label != until.label).then(|| Race {
            call,
            change,
            call_needs: self.dependency(call, change),
            change_needs: self.dependency(change, call),
        })
    }

    /// Whether the client of `step` can finish its earlier steps before `other` is sent.
    pub fn can_prepare(&self, step: LabelledStep<'_>, other: LabelledStep<'_>) -> bool {
        let previous = step.position.checked_sub(1);
        let previous = previous.map(|position| LabelledStep { position, ..step });
        step.client.name != other.client.name
            && previous.is_none_or(|it| self.dependency(it, other) == Dependency::None)
    }

    fn dependency(&self, of: LabelledStep<'_>, on: LabelledStep<'_>) -> Dependency {
        let (mut found, mut seen, mut pending) = (Dependency::None, BTreeSet::new(), vec![of]);
        while let Some(it) = pending.pop() {
            if it.client.name == on.client.name && it.position > on.position {
                let mut later = it.client.steps[on.position + 1..=it.position].iter();
                if !later.all(|step| step.when.concurrent) {
                    return Dependency::Return;
                }
            }
            let steps = it.client.steps[..=it.position].iter();
            for (field, label) in steps.flat_map(PlanStep::waits) {
                match (label == on.label, field) {
                    (true, "wait_for_start") => found = Dependency::Start,
                    (true, _) => return Dependency::Return,
                    _ if seen.insert(label) => pending.extend(self.labelled(label)),
                    _ => {}
                }
            }
        }
        found
    }
}

impl<'p> Race<'p> {
    /// Returns the step to which `event` belongs.
    pub fn step_of(&self, event: RaceEvent) -> LabelledStep<'p> {
        match event.is_change {
            true => self.change,
            false => self.call,
        }
    }

    /// Returns the events of both steps. Only the position in the log matters for a change that has one.
    pub fn events(&self) -> Vec<RaceEvent> {
        use CallStage::{Answered, Applied, Checked, Committed, Sent};
        let call: &[CallStage] = match is_read(&self.call.step.op) {
            true => &[Sent, Checked, Answered],
            false => &[Sent, Checked, Committed, Applied, Answered],
        };
        let change: &[CallStage] = match is_read(&self.change.step.op) {
            true => &[Checked, Answered],
            false => &[Committed, Applied, Answered],
        };
        let change = change.iter().copied().map(RaceEvent::of_change);
        let call = call.iter().copied().map(RaceEvent::of_call);
        call.chain(change).collect()
    }

    /// Returns the orders that are possible at some members. In the first, one step ends before the other begins.
    pub fn orders(&self) -> Vec<RaceOrder> {
        self.orders_of(|_| true)
    }

    /// Like [`Race::orders`], if only the events that are `kept` happen.
    pub fn orders_of(&self, kept: impl Fn(RaceEvent) -> bool) -> Vec<RaceOrder> {
        let mut events = self.events();
        events.retain(|it| kept(*it));
        let mut prefixes = vec![Vec::new()];
        for _ in &events {
            let extensions = |prefix: &Vec<RaceEvent>| {
                let rest = Vec::from_iter(events.iter().filter(|it| !prefix.contains(it)));
                let is_next = |it: RaceEvent| !rest.iter().any(|other| self.causes(**other, it));
                let next = rest.iter().filter(|it| is_next(***it));
                Vec::from_iter(next.map(|it| [&prefix[..], &[**it]].concat()))
            };
            prefixes = prefixes.iter().flat_map(extensions).collect();
        }
        let orders = prefixes.into_iter().map(RaceOrder::from_iter);
        // A member applies entries in the order of the log.
        orders
            .filter(|it| {
                it.precedes(RaceEvent::CALL_COMMITTED, RaceEvent::CHANGE_COMMITTED)
                    == it.precedes(RaceEvent::CALL_APPLIED, RaceEvent::CHANGE_APPLIED)
            })
            .collect()
    }

    /// Whether `order` is possible at some members. A call can be answered without a check or a log entry.
    pub fn allows(&self, order: &RaceOrder) -> bool {
        let happens = |event: RaceEvent| match event.stage {
            CallStage::Checked => order.contains(event),
            CallStage::Committed | CallStage::Applied => [CallStage::Committed, CallStage::Applied]
                .into_iter()
                .any(|stage| order.contains(RaceEvent { stage, ..event })),
            _ => true,
        };
        self.orders_of(happens).contains(order)
    }

    fn causes(&self, first: RaceEvent, second: RaceEvent) -> bool {
        use CallStage::{Answered, Applied, Sent};
        match (first.is_change, second.is_change) {
            (false, false) => first.stage < second.stage,
            // The change is answered by its own member, which need not be that of the call.
            (true, true) => first.stage < second.stage && first.stage != Applied,
            (true, false) => self.call_needs == Dependency::Return && first.stage == Answered,
            (false, true) => match self.change_needs {
                Dependency::None => false,
                Dependency::Start => first.stage == Sent,
                Dependency::Return => true,
            },
        }
    }
}
