//! Translates a plan's holds, and the order that a run must have, into conditions for passing points.
//!
//! For an order, each event is held until all earlier events have happened or can no longer happen:
//!
//! | event | is held |
//! |---|---|
//! | `s` | in the client |
//! | `k`, `K` | at the check. The request is also held until `A`, if `A` comes first, so that the member takes a new view |
//! | `c`, `C` | in the window before the proposal |
//! | `a`, `A` | at the publication at the call's member |
//! | `r`, `R` | at the response. A read already waits in its window, where a bug could mix two views |

use gatehouse_judge::record::{CallStage, Op};
use gatehouse_plans::plan::{Dependency, HeldAt, Plan, Race, RaceEvent, RaceOrder};

/// A place at which a step can wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Point {
    /// In the client, before the call begins.
    Send,
    /// Before the member looks up the credential.
    Check,
    At(HeldAt),
}

/// Progress of a step that a condition can wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Milestone {
    /// The client has finished its earlier steps.
    Next,
    /// Only a condition keeps the step from being sent.
    Due,
    /// Only a condition keeps the call from being checked.
    AtCheck,
    Stage(CallStage),
}

#[derive(Clone, Debug)]
pub(super) struct Condition {
    /// Label of the step that waits.
    pub(super) step: String,
    pub(super) point: Point,
    /// Label of the step at whose member an entry is held, and counts as applied.
    pub(super) member_of: String,
    /// The awaited steps and their milestones.
    pub(super) until: Vec<(String, Milestone)>,
    /// Position of the hold in the plan, or `None` for a condition of an order.
    pub(super) planned: Option<usize>,
}

impl Condition {
    /// Describes a wait at `member`. Entries count as applied at `applying`.
    pub(super) fn describe(&self, member: u64, applying: u64) -> String {
        let step = &self.step;
        let subject = match self.point {
            Point::Send => format!("\"{step}\" is not sent"),
            Point::Check => format!("\"{step}\" is held at n{member} before its check"),
            Point::At(HeldAt::Arrival) => format!("\"{step}\" is held on its way to n{member}"),
            Point::At(HeldAt::Response) => format!("n{member}'s response to \"{step}\" is held"),
            Point::At(at) if at.holds_entry() => {
                format!("n{member} is kept from seeing \"{step}\"")
            }
            Point::At(at) => format!("\"{step}\" is held at n{member} in {}", at.name()),
        };
        let awaited = self.until.last().map(|it| describe_milestone(it, applying));
        format!("{subject} until {}", awaited.unwrap_or_default())
    }
}

pub(super) fn describe_milestone(
    (label, milestone): &(String, Milestone),
    applying: u64,
) -> String {
    match milestone {
        Milestone::Next | Milestone::Due => format!("\"{label}\" is ready to be sent"),
        Milestone::AtCheck => format!("\"{label}\" is ready to be checked"),
        Milestone::Stage(CallStage::Applied) => format!("\"{label}\" is applied at n{applying}"),
        Milestone::Stage(stage) => format!("\"{label}\" is {stage}"),
    }
}

pub(super) fn of(plan: &Plan) -> Vec<Condition> {
    let ordered = plan.racing_steps().zip(plan.variation.order.as_ref());
    let mut all = ordered.map_or_else(Vec::new, |(race, order)| of_order(plan, &race, order));
    let is_ordered = |label: &str| {
        ordered.is_some_and(|(race, _)| [race.call.label, race.change.label].contains(&label))
    };
    let holds = plan.race.holds.iter().enumerate();
    let holds = holds.filter(|(_, hold)| !is_ordered(&hold.step));
    all.extend(holds.map(|(position, hold)| Condition {
        step: hold.step.clone(),
        point: Point::At(hold.at),
        member_of: hold.member_of.as_ref().unwrap_or(&hold.step).clone(),
        until: vec![(hold.until.clone(), Milestone::Stage(hold.is))],
        planned: Some(position),
    }));
    all
}

fn of_order(plan: &Plan, race: &Race<'_>, order: &RaceOrder) -> Vec<Condition> {
    let (call, change, events) = (race.call.label, race.change.label, order.events());
    let awaited = |count: usize| {
        let earlier = events[..count].iter();
        Vec::from_iter(earlier.map(|it| (race.step_of(*it).label, Milestone::Stage(it.stage))))
    };
    let mut all = Vec::new();
    let mut add = |step: &str, point, until: &[(&str, Milestone)]| {
        all.push(Condition {
            step: step.to_owned(),
            point,
            member_of: call.to_owned(),
            until: Vec::from_iter(until.iter().map(|(label, it)| ((*label).to_owned(), *it))),
            planned: None,
        });
    };
    // The holds of a call that has begun are short, so a step begins only when the other has come as far as it can.
    for (own, other, needs) in [
        (race.call, race.change, race.change_needs),
        (race.change, race.call, race.call_needs),
    ] {
        let milestone = match needs {
            Dependency::None => Milestone::Due,
            _ if plan.can_prepare(other, own) => Milestone::Next,
            _ => continue,
        };
        add(own.label, Point::Send, &[(other.label, milestone)]);
    }
    for (position, event) in events.iter().enumerate() {
        let (step, mut until) = (race.step_of(*event).label, awaited(position));
        let mut windows = false;
        match event.stage {
            CallStage::Sent => add(step, Point::Send, &until),
            CallStage::Checked => add(step, Point::Check, &until),
            CallStage::Committed => windows = true,
            CallStage::Applied => add(step, Point::At(HeldAt::Publication), &until),
            _ => {
                add(step, Point::At(HeldAt::Response), &until);
                let commit = match event.is_change {
                    true => RaceEvent::of_change(CallStage::Committed),
                    false => RaceEvent::of_call(CallStage::Committed),
                };
                windows = !events.contains(&commit);
            }
        }
        // A barrier cannot end while an entry is held, so it must end before that entry is committed.
        match *event {
            RaceEvent::CHANGE_APPLIED
                if order.precedes(RaceEvent::CHANGE_APPLIED, RaceEvent::CALL_CHECKED) =>
            {
                add(call, Point::At(HeldAt::Arrival), &awaited(position + 1))
            }
            RaceEvent::CHANGE_COMMITTED
                if order.precedes(RaceEvent::CALL_SENT, RaceEvent::CHANGE_COMMITTED)
                    && order.precedes(RaceEvent::CALL_CHECKED, RaceEvent::CHANGE_APPLIED) =>
            {
                until.push((call, Milestone::AtCheck))
            }
            RaceEvent::CALL_COMMITTED
                if order.precedes(RaceEvent::CHANGE_COMMITTED, RaceEvent::CALL_APPLIED)
                    && order.precedes(RaceEvent::CALL_COMMITTED, RaceEvent::CHANGE_COMMITTED) =>
            {
                until.push((change, Milestone::Stage(CallStage::Checked)));
            }
            _ => {}
        }
        // A RangeStream that waited before its first chunk would be denied there. Delays reach those windows.
        let is_window = |at: &HeldAt| match race.step_of(*event).step.op {
            Op::Get { in_parts: true, .. } => *at == HeldAt::RangeChunk,
            _ => matches!(at, HeldAt::Window(_)) && !at.holds_entry(),
        };
        for window in HeldAt::all().filter(|at| windows && is_window(at)) {
            add(step, Point::At(window), &until);
        }
    }
    all
}
