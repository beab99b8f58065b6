//! The goals of a plan's faults, stalls, windows and holds.

use super::goal::Goal;
use super::run_proof::RunProof;
use crate::run::faults::kind_name;
use crate::run::recorder::Observations;
use crate::run::simulate::SimulatedRun;
use gatehouse_judge::calls::{self, is_plan_client};
use gatehouse_plans::plan::Plan;

/// A fault, stall or window that a run lacks.
pub(super) struct MissedPart {
    goal: Goal,
    pub(super) name: String,
    pub(super) reason: &'static str,
}

/// Lists the faults and stalls that `run` did not inject, the faults that had no effect, and the windows that it did not
/// reach.
pub(super) fn missed(plan: &Plan, run: &SimulatedRun) -> Vec<MissedPart> {
    let observed = &run.observations;
    let faults = (0..plan.faults.len()).filter_map(|at| {
        let reason = if observed.injected_faults.contains_key(&at) {
            (observed.ineffective_faults.contains(&at)).then_some("had no effect")?
        } else {
            "never happened"
        };
        Some((Goal::Fault(at), fault_name(plan, at), reason))
    });
    let stalls = plan.stalls.iter().enumerate().filter(|(_, stall)| {
        // A section that selects sites at random may select none. Sections can be equal once the lines are removed from
        // their sites, and only the first of them stalls.
        let mut injected = run.notes.stalls.iter();
        stall.share >= 1.0 && injected.all(|it| plan.stalls[it.section] != **stall)
    });
    let stalls = stalls.map(|(at, _)| {
        (
            Goal::Stall(at),
            format!("stall {}", at + 1),
            "never happened",
        )
    });
    let windows = plan.windows.iter().enumerate();
    let windows = windows.filter(|(at, _)| !observed.reached_windows.contains(at));
    let windows = windows.map(|(at, window)| {
        let name = format!("window {} ({})", at + 1, window.name);
        (Goal::Window(at), name, "was never reached")
    });
    let all = faults.chain(stalls).chain(windows);
    Vec::from_iter(all.map(|(goal, name, reason)| MissedPart { goal, name, reason }))
}

pub(super) fn prove(plan: &Plan, missed: &[MissedPart], run: &SimulatedRun, proof: &mut RunProof) {
    for part in missed {
        proof.miss(part.goal, || format!("{} {}", part.name, part.reason));
    }
    let own_calls = calls::in_order(&run.history).filter(|call| is_plan_client(call.client));
    let last_answer_us = own_calls.map(|call| call.ended_us).max();
    for (at, began_us) in &run.observations.injected_faults {
        if last_answer_us.is_some_and(|last| last <= *began_us) {
            let reason = || format!("{} began after the last step", fault_name(plan, *at));
            proof.miss(Goal::Fault(*at), reason);
        }
    }
    let goals = (0..plan.faults.len())
        .map(Goal::Fault)
        .chain((0..plan.stalls.len()).map(Goal::Stall))
        .chain((0..plan.windows.len()).map(Goal::Window));
    proof
        .tested
        .extend(goals.filter(|goal| !proof.untested.contains_key(goal)));
}

/// Describes the first hold of the plan that has not had its effect.
pub(super) fn ineffective_hold(plan: &Plan, observed: &Observations) -> Option<String> {
    let (position, problem) = observed.ineffective_holds.first_key_value()?;
    let hold = &plan.race.holds[*position];
    let step = &hold.step;
    let place = hold.at.name();
    Some(format!("the hold of \"{step}\" at {place} {problem}"))
}

fn fault_name(plan: &Plan, at: usize) -> String {
    format!("fault {} ({})", at + 1, kind_name(&plan.faults[at]))
}
