//! The steps of a race that say which member leads, and which are down.

use super::step::{Importance, RaceStep};
use gatehouse_judge::record::{FaultEvent, History, HistoryEventKind};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of these steps.
const STEPS_MAX: usize = 3;

/// Returns a step for the state at the first of the steps of `race`, and one for each later state in which a step happens.
pub(super) fn steps(history: &History, race: &[RaceStep]) -> Vec<RaceStep> {
    let times = BTreeSet::from_iter(race.iter().map(|step| (step.at_us, step.event)));
    let mut events = history.events.iter().enumerate().peekable();
    let mut roles = Roles::default();
    let mut steps = Vec::new();
    for (at_us, event) in times {
        while let Some((_, it)) =
            events.next_if(|(number, it)| (it.at_us, *number) < (at_us, event))
        {
            roles.observe(&it.what);
        }
        steps.extend(roles.describe().map(|text| RaceStep {
            at_us,
            event: event.saturating_sub(1),
            kind: "roles",
            from: None,
            to: None,
            label: text.clone(),
            text,
            is_blamed: false,
            call: None,
            importance: Importance::Disturbance,
            is_clock_fault: false,
        }));
    }
    steps.dedup_by(|one, other| one.text == other.text);
    steps.split_off(steps.len().saturating_sub(STEPS_MAX))
}

#[derive(Default)]
struct Roles {
    /// Whether the history has recorded any role.
    is_known: bool,
    /// The term of each member that considers itself the leader.
    leaders: BTreeMap<u64, u64>,
    down: BTreeSet<u64>,
}

impl Roles {
    fn observe(&mut self, event: &HistoryEventKind) {
        match *event {
            HistoryEventKind::Role {
                member,
                term,
                leader,
            } => {
                self.is_known = true;
                self.leaders.remove(&member);
                self.leaders.extend(leader.then_some((member, term)));
            }
            HistoryEventKind::Started { member, .. } => {
                self.leaders.remove(&member);
                self.down.remove(&member);
            }
            _ => match FaultEvent::of(event) {
                Some(FaultEvent::Restart { member }) => drop(self.down.remove(&member)),
                Some(fault)
                    if let Some(member) = fault.killed_member().or(fault.exited_member()) =>
                {
                    self.leaders.remove(&member);
                    self.down.insert(member);
                }
                _ => {}
            },
        }
    }

    fn describe(&self) -> Option<String> {
        let leader = self.leaders.iter().max_by_key(|(_, term)| **term);
        let leader = leader.map_or("no member leads".to_owned(), |(it, _)| {
            format!("n{it} leads")
        });
        let down = self.down.iter().map(|it| format!("; n{it} is down"));
        self.is_known.then(|| leader + &String::from_iter(down))
    }
}
