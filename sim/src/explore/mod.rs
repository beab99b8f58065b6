//! Bounded exhaustive searches. [`explore_orders`] runs every order of two racing steps. [`explore`] runs a plan once for every
//! way to delay up to a given number of its delay points.
//!
//! A *delay point* is one opportunity for a delay in a run: a raft message is sent, or a member reaches a place in its
//! code where the simulator can hold it up. Delay points are numbered in the order in which they occur.
//!
//! A *schedule* is an ascending list of the delay points at which to delay, or to crash a member. Each such step changes
//! what happens after it, so the points that can extend a schedule are known only once that schedule has run. The search
//! therefore runs all schedules with one step, then all with two, and so on. The first failure has the fewest steps.
//!
//! A last round tries single preemptions of a call, or on etcd single stalls inside a member. They are too many to be
//! combined with each other.

mod orders;
mod separation;

pub use orders::{OrderSearchResult, OrderSummary, explore_orders};
pub use separation::Precedence;

use crate::run::{FinishedRun, ObservedOrder, PlanProof, RunOptions, RunSpec, run, run_each};
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_plans::plan::{Plan, RandomRange, ScheduledCrash, Stall};
use std::ops::ControlFlow;
use std::sync::Arc;

/// The delays to inject into one run, as an ascending list of delay point numbers. A delay point is one opportunity for
/// a delay, such as the sending of a raft message. A run numbers these points from 1 as they occur. A crash has its
/// member's number in the bits from `MEMBER_SHIFT` upwards.
pub type Schedule = Vec<u64>;

const MEMBER_SHIFT: u32 = 48;

/// In the place of a member, these mark a step whose number is that of a stall point.
const STALL: u64 = 0x100;
const STALL_AND_CRASH: u64 = 0x101;

/// In the place of a member, this marks a step whose number is that of a point of preemption.
const PREEMPTION: u64 = 0x102;

/// Number of passes of one site by one member that are tried.
const STALL_PASSES: u64 = 3;

/// The largest numbers of delays and of crashes in one schedule.
#[derive(Clone, Copy)]
struct Bound {
    delays: usize,
    /// Number of members that may crash, one in each schedule.
    members: u64,
}

/// Callbacks through which the caller of [`explore`] controls the search over combinations of delays. They restrict the
/// search to a shard, store results so that it can be resumed, and show progress.
pub trait DelaySearchCallbacks {
    /// Whether this shard of the search should try the combinations of delays whose first delay is at `point`. `point`
    /// is the number of one opportunity for a delay, such as the sending of a raft message.
    fn covers(&self, point: u64) -> bool;

    /// Looks up `schedule` (a combination of delays) in the results of an earlier search, so that it need not run
    /// again.
    ///
    /// If its run passed in that search, returns how many opportunities for a delay the run had. Otherwise returns
    /// `None`.
    fn recorded(&self, schedule: &Schedule) -> Option<u64>;

    /// Called at the start of each round of the search. The round consists of `runs` runs, and injects `delays` delays
    /// into each of them.
    fn begin(&mut self, delays: usize, runs: usize);

    /// Called after the run with the delays in `schedule` has passed. `delay_points` is the number of opportunities for
    /// a delay in that run. Returning `Break` ends the search.
    fn passed(&mut self, schedule: &Schedule, delay_points: u64) -> ControlFlow<()>;

    /// Called after a run that is `undecided`. Returning `Break` ends the search.
    fn undecided(&mut self) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }
}

/// Result of [`explore`], which runs a plan with every combination of delays up to a given number of delays.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct DelaySearchResult {
    /// Number of schedules (combinations of injected delays) whose run passed. The run without delays counts as one.
    pub passed: usize,
    /// Number of delay points in the run that has no delays injected. A delay point is one opportunity for a delay,
    /// such as the sending of a raft message.
    pub delay_points: u64,
    /// Number of points at which a member of etcd can stall. It is 0 if the search ended before it tried them.
    pub stall_points: usize,
    /// Number of points at which a call can be preempted, apart from the delay points. It is 0 if the search ended before it
    /// tried them. `passed` does not count their runs.
    pub preemption_points: u64,
    /// The order of the racing steps in each run whose history shows it, and whether that run passed.
    pub orders: Vec<(ObservedOrder, bool)>,
    /// Whether the search tried all its combinations of delays, and every run passed. This is false if a run failed or
    /// the search was stopped early.
    pub is_complete: bool,
    /// Plan that reproduces the first run that failed, or else the first that was `undecided`. It is the original plan plus the delays of that
    /// run. `None` if there was no such run.
    pub failing: Option<Plan>,
    /// What the executed runs have tested.
    pub proof: PlanProof,
}

/// Searches for delays that make the run `base` fail. Repeats the run with every combination of up to `delays_max`
/// injected delays, and stops at the first failure. Up to `jobs` runs execute in parallel.
pub fn explore(
    base: &RunSpec,
    delays_max: usize,
    jobs: usize,
    monitor: &mut impl DelaySearchCallbacks,
) -> DelaySearchResult {
    explore_with_crash(base, (delays_max, false), jobs, monitor)
}

/// Like [`explore`]. With `may_crash`, each schedule is also tried with a power cut and restart of each member at each
/// delay point.
pub fn explore_with_crash(
    base: &RunSpec,
    (delays_max, may_crash): (usize, bool),
    jobs: usize,
    monitor: &mut impl DelaySearchCallbacks,
) -> DelaySearchResult {
    explore_after(
        PlanProof::default(),
        base,
        (delays_max, may_crash),
        jobs,
        monitor,
    )
}

/// Like [`explore_with_crash`], after other runs of the plan that have left `proof`.
pub fn explore_after(
    proof: PlanProof,
    base: &RunSpec,
    (delays_max, may_crash): (usize, bool),
    jobs: usize,
    monitor: &mut impl DelaySearchCallbacks,
) -> DelaySearchResult {
    let bound = Bound {
        delays: delays_max,
        members: if may_crash {
            base.plan.cluster.members + base.plan.cluster.spares
        } else {
            0
        },
    };
    let mut result = DelaySearchResult {
        proof,
        ..DelaySearchResult::default()
    };
    let mut schedules = vec![Schedule::new()];
    for delays in 0..=delays_max + usize::from(may_crash) {
        let spec = |schedule: &Schedule| spec(base, schedule);
        let (mut passed, flow) = run_round((delays, schedules), &spec, jobs, monitor, &mut result);
        if let [(_, points)] = passed[..]
            && delays == 0
        {
            result.delay_points = points;
        }
        if flow.is_break() {
            return result;
        }
        // A resumed search must continue in the same order as an uninterrupted one.
        passed.sort_unstable();
        let extended = passed
            .iter()
            .flat_map(|(schedule, points)| extensions(schedule, *points, bound));
        schedules = extended
            .filter(|schedule| monitor.covers(decode(schedule[0]).0))
            .collect();
    }
    let last_round = delays_max + usize::from(may_crash) + 1;
    let flow = match base.options.etcd {
        Some(_) => try_stalls(base, (last_round, bound), jobs, monitor, &mut result),
        None if delays_max == 0 || base.plan.lists_preemption() => ControlFlow::Continue(()),
        None => try_preemptions(base, last_round, jobs, monitor, &mut result),
    };
    result.is_complete = flow.is_continue() && result.failing.is_none();
    result
}

fn try_stalls(
    base: &RunSpec,
    (round, bound): (usize, Bound),
    jobs: usize,
    monitor: &mut impl DelaySearchCallbacks,
    result: &mut DelaySearchResult,
) -> ControlFlow<()> {
    let points = stall_points(base);
    result.stall_points = points.len();
    let kinds = [
        (bound.delays > 0).then_some(STALL),
        (bound.members > 0).then_some(STALL_AND_CRASH),
    ];
    let numbers = (0..points.len() as u64).filter(|number| monitor.covers(number + 1));
    let kinds = kinds.into_iter().flatten();
    let schedules = kinds.flat_map(|kind| {
        numbers
            .clone()
            .map(move |number| vec![kind << MEMBER_SHIFT | number])
    });
    let spec = |schedule: &Schedule| {
        let (number, kind) = decode(schedule[0]);
        let mut stall = points[usize::try_from(number).expect("it is an index")].clone();
        stall.crash = kind == STALL_AND_CRASH;
        spec_with_stall(base, stall)
    };
    run_round((round, schedules.collect()), &spec, jobs, monitor, result).1
}

fn try_preemptions(
    base: &RunSpec,
    round: usize,
    jobs: usize,
    monitor: &mut impl DelaySearchCallbacks,
    result: &mut DelaySearchResult,
) -> ControlFlow<()> {
    let schedule = |point: u64| vec![PREEMPTION << MEMBER_SHIFT | point];
    // There is no point 0, so this run only counts them.
    let listing = spec(base, &schedule(0));
    let listing = run(&listing.plan, listing.seed, &listing.options);
    result.preemption_points = listing.notes.preemption_points;
    let points = (1..=result.preemption_points).filter(|point| monitor.covers(*point));
    let (round, schedules) = ((round, points.map(schedule).collect()), result.passed);
    let (_, flow) = run_round(round, &|it| spec(base, it), jobs, monitor, result);
    result.passed = schedules;
    flow
}

/// Runs `schedules` until one fails. Returns the others, each with the number of delay points in its run.
fn run_round(
    (round, schedules): (usize, Vec<Schedule>),
    spec: &(dyn Fn(&Schedule) -> RunSpec + Sync),
    jobs: usize,
    monitor: &mut impl DelaySearchCallbacks,
    result: &mut DelaySearchResult,
) -> (Vec<(Schedule, u64)>, ControlFlow<()>) {
    let (mut passed, mut to_run) = (Vec::new(), Vec::new());
    for schedule in schedules {
        match monitor.recorded(&schedule) {
            Some(points) => passed.push((schedule, points)),
            None => to_run.push(schedule),
        }
    }
    monitor.begin(round, to_run.len());
    let (mut pending, mut flow) = (to_run.iter(), ControlFlow::Continue(()));
    let work = |number: usize| spec(&to_run[number]);
    run_each(to_run.len(), work, jobs, |run: FinishedRun| {
        let schedule = pending
            .next()
            .expect("`run_each` yields one result per run, in order");
        result.proof.add(&run);
        let has_passed = run.verdict.kind == VerdictKind::Ok;
        (result.orders).extend(run.notes.order.clone().map(|order| (order, has_passed)));
        flow = if has_passed {
            passed.push((schedule.clone(), run.notes.delay_points));
            monitor.passed(schedule, run.notes.delay_points)
        } else if run.verdict.kind == VerdictKind::Undecided {
            // Another schedule may still fail.
            passed.push((schedule.clone(), run.notes.delay_points));
            (result.failing).get_or_insert_with(|| Plan::clone(&spec(schedule).plan));
            monitor.undecided()
        } else {
            result.failing = Some(Plan::clone(&spec(schedule).plan));
            ControlFlow::Break(())
        };
        flow
    });
    result.passed += passed.len();
    (passed, flow)
}

/// Returns one stall for each of the first passes of each site that a member of etcd reaches during the race.
fn stall_points(base: &RunSpec) -> Vec<Stall> {
    let race = &base.plan.race;
    let mut all = Stall::new(RandomRange::default());
    (all.from, all.until, all.times) = (race.from.clone(), race.until.clone(), STALL_PASSES);
    let listing = spec_with_stall(base, all.clone());
    let mut passes = run(&listing.plan, listing.seed, &listing.options)
        .notes
        .stalls;
    passes.retain(|pass| pass.section == base.plan.stalls.len());
    passes.sort_by_key(|pass| pass.pass);
    (all.ms.low, all.ms.high, all.times) = (race.delay_ms, race.delay_ms, 1);
    let stalls = passes.into_iter().map(|pass| {
        let mut stall = all.clone();
        (stall.member, stall.site, stall.skip) = (Some(pass.member), pass.site, pass.pass);
        stall
    });
    stalls.collect()
}

fn spec_with_stall(base: &RunSpec, stall: Stall) -> RunSpec {
    let mut spec = spec(base, &Schedule::new());
    Arc::make_mut(&mut spec.plan).stalls.push(stall);
    spec
}

/// Returns the delay point of a schedule's step, and the member that crashes there, or 0 for a delay.
fn decode(step: u64) -> (u64, u64) {
    (step & ((1 << MEMBER_SHIFT) - 1), step >> MEMBER_SHIFT)
}

/// Returns every way to extend `schedule` by one later step within `bound`. `points` is the number of delay points in the
/// run that used `schedule`.
fn extensions(schedule: &Schedule, points: u64, bound: Bound) -> impl Iterator<Item = Schedule> {
    let last = schedule.last().map_or((0, u64::MAX), |last| decode(*last));
    let delays = schedule.iter().filter(|step| decode(**step).1 == 0).count();
    let members = u64::from(delays == bound.delays)..=if delays == schedule.len() {
        bound.members
    } else {
        0
    };
    let steps =
        (last.0..=points).flat_map(move |point| members.clone().map(move |member| (point, member)));
    // A crash may share its point with the delay before it.
    let steps = steps.filter(move |step| *step > last);
    steps.map(|(point, member)| [&schedule[..], &[member << MEMBER_SHIFT | point]].concat())
}

fn spec(base: &RunSpec, schedule: &Schedule) -> RunSpec {
    let mut plan = Plan::clone(&base.plan);
    for (point, member) in schedule.iter().copied().map(decode) {
        match member {
            0 => plan.variation.delays.push(point),
            PREEMPTION => plan.variation.preemption = Some(point),
            _ => plan.variation.crash = Some(ScheduledCrash::new(point, member)),
        }
    }
    RunSpec {
        plan: Arc::new(plan),
        seed: base.seed,
        options: RunOptions {
            brief: true,
            ..base.options.clone()
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_combination_is_extended_only_with_later_delays() {
        let bound = Bound {
            delays: 2,
            members: 0,
        };
        let all = |schedule: Schedule, points| Vec::from_iter(extensions(&schedule, points, bound));
        assert_eq!(all(vec![], 2), [[1], [2]]);
        assert_eq!(all(vec![2], 4), [[2, 3], [2, 4]]);
        assert_eq!(all(vec![4], 4), Vec::<Schedule>::new());
    }

    #[test]
    fn schedule_has_at_most_one_crash_before_or_after_its_delays() {
        let bound = Bound {
            delays: 1,
            members: 2,
        };
        let next = |schedule: Schedule| {
            Vec::from_iter(
                extensions(&schedule, 2, bound).map(|steps| decode(*steps.last().unwrap())),
            )
        };
        assert_eq!(
            next(vec![]),
            [(1, 0), (1, 1), (1, 2), (2, 0), (2, 1), (2, 2)]
        );
        assert_eq!(next(vec![1]), [(1, 1), (1, 2), (2, 1), (2, 2)]);
        assert_eq!(next(vec![2 << MEMBER_SHIFT | 1]), [(2, 0)]);
    }
}
