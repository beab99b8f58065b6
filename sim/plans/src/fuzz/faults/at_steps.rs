//! Adds faults that a step triggers: kills during or right after it, and stalls inside the members of etcd.

use crate::fuzz::choices::WeightedChoices;
use crate::fuzz::steps::exactly;
use crate::plan::{Fault, FaultKind, FaultTime, MemberSelector, Plan, RandomRange, Stall};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Longest stall, in milliseconds. It outlasts etcd's request timeout.
const STALL_MS_MAX: u64 = 8_191;

/// Limit on the mean time for which a section stalls a site, in milliseconds. A member passes hundreds of sites, so the
/// longer the stalls, the fewer sites can have one.
const MS_PER_SITE_MAX: u64 = 16;

const OVERTAKING_STEPS_MAX: usize = 16;

/// Kills the member that a random step calls, before its periodic work has caught up with that step.
pub(in crate::fuzz) fn add_kill(plan: &mut Plan, rng: &mut Rng) {
    let Some((client, step, label)) = label_step(plan, rng) else {
        return;
    };
    let mut when = FaultTime {
        for_ms: Some(exactly(rng.between(5, 50))),
        ..FaultTime::default()
    };
    let (trigger, latest_ms) = match rng.chance(0.25) {
        true => (&mut when.wait_for_start, 15),
        false => (&mut when.wait_for, rng.one_of(&[0, 30, 300, 300, 300])),
    };
    *trigger = Some(label);
    let at_ms = rng.between(latest_ms / 4, latest_ms);
    when.at_ms = exactly(at_ms);
    let client = &mut plan.clients[client];
    let member = match client.steps[step]
        .when
        .member
        .as_ref()
        .unwrap_or(&client.member)
    {
        MemberSelector::One(member) => *member,
        _ => rng.between(1, plan.cluster.members),
    };
    // A later write often repairs what a crash would have exposed.
    if let Some(next) = client.steps.get_mut(step + 1).filter(|it| it.times() == 1) {
        let pause_ms = if rng.chance(0.8) { at_ms + 100 } else { 0 };
        let planned_ms = next.when.after_ms.map_or(0, |it| it.low);
        next.when.after_ms = Some(exactly(pause_ms.max(planned_ms)));
    }
    let kind = FaultKind::Kill {
        member: MemberSelector::One(member),
    };
    plan.faults.push(Fault { kind, when });
}

/// Adds a stall at a share of all sites that the run visits. Passes are counted for each site, so rare code stalls as often
/// as frequent code.
pub(in crate::fuzz) fn add_stall(plan: &mut Plan, member: Option<u64>, rng: &mut Rng) {
    let high = rng.logarithmic(8, STALL_MS_MAX.min(plan.limit_ms / 4));
    let mut stall = Stall::new(RandomRange {
        low: high / 2,
        high,
    });
    let per_10_000: u16;
    // Many sites once, a few sites often, or a crash.
    (per_10_000, stall.times, stall.crash) =
        rng.one_of(&[(1_000, 1, false), (400, 8, false), (150, 1, true)]);
    stall.times = stall.times.min(STALL_MS_MAX / high);
    let affordable = u16::try_from(10_000 * MS_PER_SITE_MAX / (stall.ms.low * stall.times));
    stall.share = f64::from(per_10_000.min(affordable.unwrap_or(u16::MAX))) / 10_000.0;
    stall.member = member;
    if rng.chance(0.6) {
        stall.from = label_step(plan, rng).map(|(.., label)| label);
    }
    plan.stalls.push(stall);
}

/// Adds stalls that begin only in the pauses of one client, so that its next steps overtake the stalled calls of the others.
pub(in crate::fuzz) fn add_overtaken_stalls(plan: &mut Plan, rng: &mut Rng) {
    let Some((client, ..)) = label_step(plan, rng) else {
        return;
    };
    for step in 1..plan.clients[client].steps.len().min(OVERTAKING_STEPS_MAX) {
        let steps = &plan.clients[client].steps[step - 1..=step];
        if steps[1].when.after_ms.is_some() && steps.iter().all(|step| step.times() == 1) {
            let mut stall = Stall::new(RandomRange {
                low: 120,
                high: 200,
            });
            (stall.share, stall.times) = (0.05, 2);
            stall.from = Some(label_of(plan, client, step - 1));
            stall.until = Some(label_of(plan, client, step));
            plan.stalls.push(stall);
        }
    }
}

/// Chooses a step that triggers no fault yet, preferably one that changes much. Returns the positions of its client and
/// of the step, and its label.
fn label_step(plan: &mut Plan, rng: &mut Rng) -> Option<(usize, usize, String)> {
    let mut candidates = Vec::new();
    let times = plan.faults.iter().map(|fault| &fault.when);
    let triggers = Vec::from_iter(
        times
            .flat_map(|it| [&it.wait_for, &it.wait_for_start])
            .filter(|label| label.is_some()),
    );
    for (client, spec) in plan.clients.iter().enumerate() {
        let steps = spec.steps.iter().enumerate();
        let steps = steps.filter(|(_, step)| !triggers.contains(&&step.when.label));
        let single = steps.filter(|(_, step)| spec.copies.is_none() && step.times() == 1);
        candidates.extend(single.map(|(at, step)| (weight(&step.op), (client, at))));
    }
    if candidates.is_empty() {
        return None;
    }
    let (client, step) = WeightedChoices::all_of(&candidates).choose(rng);
    Some((client, step, label_of(plan, client, step)))
}

fn label_of(plan: &mut Plan, client: usize, step: usize) -> String {
    let label = &mut plan.clients[client].steps[step].when.label;
    label
        .get_or_insert_with(|| format!("step-{}-{}", client + 1, step + 1))
        .clone()
}

fn weight(op: &Op) -> u64 {
    match op {
        Op::Compact { .. } | Op::Defragment {} | Op::AuthEnable {} | Op::AuthDisable {} => 30,
        Op::Login { .. } => 1,
        op if op.is_get() || op.is_watch() => 1,
        op if op.is_data() => 2,
        _ => 4,
    }
}
