//! Reads from a history in which order the events of the two racing steps have happened.

use super::recorder::{Observations, ObservedOrder, Obstacle};
use gatehouse_judge::calls::{self, Call};
use gatehouse_judge::record::{CallStage, History, HistoryEventKind};
use gatehouse_plans::plan::{ExpectedOutcome, Plan, Race, RaceEvent, RaceOrder};
use std::mem::discriminant;

/// Returns `None` if the plan has no two racing steps, or if the history does not show their stages.
pub(super) fn read(
    plan: &Plan,
    history: &History,
    observed: &Observations,
) -> Option<ObservedOrder> {
    let (race, wanted) = (plan.racing_steps()?, plan.variation.order.as_ref());
    let all = calls::read(history);
    let (calls, mut events) = match (wanted, &history.header.etcd) {
        (Some(_), None) => {
            let first = |label: &str| {
                history.events.iter().find_map(|event| match &event.what {
                    HistoryEventKind::Stage { call, step, .. } if **step == *label => all.get(call),
                    _ => None,
                })
            };
            let calls = [first(race.call.label), first(race.change.label)];
            (calls, stages(history, &race, calls[0]))
        }
        (None, Some(_)) => {
            let calls = [race.call, race.change].map(|it| {
                let mut steps = observed.steps.iter().map(|(step, _)| step);
                let step = steps.find(|step| {
                    plan.clients[step.client].name == it.client.name && step.step == it.position
                });
                all.get(&step?.call?)
            });
            (calls, stages_on_etcd(history, calls))
        }
        _ => return None,
    };
    let known = race.events();
    events.retain(|(_, event)| known.contains(event));
    let order = RaceOrder::from_iter(events.iter().map(|(_, event)| *event));
    let before = &history.events[..events.first().map_or(0, |(position, _)| *position)];
    let leader = before.iter().rev().find_map(|event| match event.what {
        HistoryEventKind::Role { member, leader, .. } => leader.then_some(member),
        _ => None,
    });
    let is_other = wanted.is_some_and(|it| it.only(|it| order.events().contains(&it)) != order);
    let reason = gap(&race, &order, calls)
        .or_else(|| is_other.then(|| format!("the run had the order {order}")));
    let obstacle = reason.map(|reason| {
        let is_prevented = false;
        observed.obstacle.clone().unwrap_or(Obstacle {
            reason,
            is_prevented,
        })
    });
    Some(ObservedOrder {
        order,
        members: calls.map(|call| Some(call?.member)),
        leader,
        obstacle,
    })
}

/// Says why `order` lacks events, unless a member has decided the call without them.
fn gap(race: &Race<'_>, order: &RaceOrder, calls: [Option<&Call<'_>>; 2]) -> Option<String> {
    let sides = [
        (race.call, RaceEvent::of_call as fn(_) -> _),
        (race.change, RaceEvent::of_change),
    ];
    sides
        .into_iter()
        .zip(calls)
        .find_map(|((step, event), call)| {
            let has = |stage| order.events().contains(&event(stage));
            let problem = match call.map(|call| call.outcome) {
                None => "was not sent",
                Some(outcome)
                    if !outcome.is_some_and(|it| ExpectedOutcome::Ok.is_decided_by(it)) =>
                {
                    "got no decision"
                }
                _ if has(CallStage::Committed) && !has(CallStage::Applied) => {
                    "was not applied at the member of the call"
                }
                _ => return None,
            };
            Some(format!("\"{}\" {problem}", step.label))
        })
}

/// Returns the recorded stages of both steps, each with its position in the history.
fn stages(history: &History, race: &Race<'_>, call: Option<&Call<'_>>) -> Vec<(usize, RaceEvent)> {
    let events = history.events.iter().enumerate();
    Vec::from_iter(events.filter_map(|(position, event)| match &event.what {
        HistoryEventKind::Stage {
            stage: CallStage::Applied,
            member,
            ..
        } if call.is_none_or(|call| call.member != *member) => None,
        HistoryEventKind::Stage { step, stage, .. } if **step == *race.call.label => {
            Some((position, RaceEvent::of_call(*stage)))
        }
        HistoryEventKind::Stage { step, stage, .. } if **step == *race.change.label => {
            Some((position, RaceEvent::of_change(*stage)))
        }
        _ => None,
    }))
}

/// Like [`stages`], from etcd's log. An entry does not name its call, so it is the first one of that kind that the call's
/// member has proposed while the call was open.
fn stages_on_etcd(history: &History, calls: [Option<&Call<'_>>; 2]) -> Vec<(usize, RaceEvent)> {
    let (mut events, mut is_open, mut indexes) = (Vec::new(), [false; 2], [None; 2]);
    let [Some(call), Some(change)] = calls else {
        return events;
    };
    for (position, event) in history.events.iter().enumerate() {
        let mut sides = [(0, call), (1, change)];
        // One report of a member can cover both entries.
        sides.sort_by_key(|(side, _)| indexes[*side]);
        for (side, own) in sides {
            let stage = match &event.what {
                HistoryEventKind::Invoke { call, .. } if *call == own.number => CallStage::Sent,
                HistoryEventKind::Return { call, .. } if *call == own.number => CallStage::Answered,
                HistoryEventKind::Committed { entry }
                    if is_open[side]
                        && entry.member == Some(own.member)
                        && entry.op.as_ref().map(discriminant) == Some(discriminant(own.op))
                        && !indexes.contains(&Some(entry.index)) =>
                {
                    indexes[side] = Some(entry.index);
                    CallStage::Committed
                }
                HistoryEventKind::Reached { member, index, .. }
                    if *member == call.member
                        && indexes[side].take_if(|own| *own <= *index).is_some() =>
                {
                    CallStage::Applied
                }
                _ => continue,
            };
            is_open[side] = stage == CallStage::Sent;
            let of = [RaceEvent::of_call, RaceEvent::of_change][side];
            events.push((position, of(stage)));
        }
    }
    events
}
