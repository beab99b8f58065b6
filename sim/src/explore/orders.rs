//! Runs a plan once for every order of the events of its two racing steps.
//!
//! A run counts for the order that its history shows, which may differ from the requested one. A call that its member rejects at
//! the check has no log entry, so several orders can turn out to be one. Orders that a correct member prevents, for example
//! with a barrier, are run too, because a bug may allow them.

use super::separation::{Precedence, separate};
use crate::run::{FinishedRun, ObservedOrder, PlanProof, RunOptions, RunSpec, run, run_each};
use gatehouse_judge::property::Property;
use gatehouse_judge::record::CallStage;
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_plans::plan::{Plan, Race, RaceEvent as Event, RaceOrder};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

/// The orders of a race, by what became of them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OrderSummary {
    /// Label of the step whose events are in lower case.
    pub call: String,
    /// Label of the step whose events are in upper case.
    pub change: String,
    /// The member of the call.
    pub member: Option<u64>,
    /// The meaning of each letter.
    pub events: BTreeMap<char, String>,
    /// Number of runs. Several can have the same order.
    pub runs: usize,
    /// Number of orders that can occur, as far as the search knows.
    pub possible: usize,
    /// Number of them that some run has had.
    pub reached: usize,
    /// The orders in which every run passed.
    pub passed: BTreeSet<RaceOrder>,
    /// The orders in which a run did not pass.
    pub failed: BTreeSet<RaceOrder>,
    /// Those orders by their verdict and property, such as `violation P2`.
    #[serde(default)]
    pub failed_by_property: BTreeMap<String, BTreeSet<RaceOrder>>,
    /// The failed orders that violate one of the checker's properties, and not only an `expect` of the plan.
    #[serde(skip)]
    violating: BTreeSet<RaceOrder>,
    /// The orders that no run has had, each with the reason.
    pub unreached: BTreeMap<RaceOrder, String>,
    /// The orders that cannot occur because the call waits for the change, each with the reason.
    pub prevented: BTreeMap<RaceOrder, String>,
    /// The precedences that all failed orders have, and no other order has together. Empty if that takes too many. If some
    /// orders violate a property, only they count as failed here.
    pub separation: Vec<Precedence>,
    /// A sentence that says when the race fails, if it does.
    pub conclusion: Option<String>,
}

/// Result of [`explore_orders`].
#[derive(Debug)]
#[non_exhaustive]
pub struct OrderSearchResult {
    /// The orders.
    pub summary: OrderSummary,
    /// Whether all orders were run.
    pub is_complete: bool,
    /// Of the runs with the worst verdict, the plan of the one whose steps overlap least. `None` if all passed.
    pub failing: Option<Plan>,
    /// Whether that verdict is worse than `undecided`.
    pub has_failure: bool,
}

/// Runs every order of the race of `base`, up to `jobs` in parallel, and adds the runs to `proof`. Returns `None` if the
/// plan has no two racing steps. `advance` gets the total number of runs after each one, and can end the search.
pub fn explore_orders(
    base: &RunSpec,
    jobs: usize,
    proof: &mut PlanProof,
    mut advance: impl FnMut(usize) -> ControlFlow<()>,
) -> Option<OrderSearchResult> {
    let race = base.plan.racing_steps()?;
    let mut orders = race.orders();
    // The first order is possible at any members, and shows which ones the steps use.
    let first = spec(base, &orders[0]);
    let mut first = Some(run(&first.plan, first.seed, &first.options));
    let placement = first.as_ref()?.notes.order.clone()?;
    let mut summary = OrderSummary::new(&race, &placement);
    let (mut worst, mut is_complete) = (None, true);
    for round in 0..2 {
        orders.retain(|order| order.is_possible_at(placement.members, placement.leader));
        let (mut pending, done) = (orders.iter(), summary.runs);
        let mut add = |run: FinishedRun| {
            let wanted = pending.next().expect("there is one run for each order");
            proof.add(&run);
            let observed = run.notes.order.as_ref().expect("the run has an order");
            summary.add(wanted, observed, run.verdict.kind == VerdictKind::Ok);
            summary.add_failure(&observed.order, &run.verdict);
            let overlap = Reverse(observed.order.overlap());
            let rank = (
                severity(run.verdict.kind),
                violates_property(&run.verdict),
                observed.order == *wanted,
                overlap,
            );
            if rank.0 > 0 && worst.as_ref().is_none_or(|(worst, _)| rank > *worst) {
                worst = Some((rank, wanted.clone()));
            }
            advance(done + orders.len())
        };
        let rest = &orders[usize::from(round == 0)..];
        if first.take().is_none_or(|run| add(run).is_continue()) {
            run_each(rest.len(), |it| spec(base, &rest[it]), jobs, add);
        }
        is_complete = pending.len() == 0;
        let interrupted = pending.map(|it| (it.clone(), "the search was interrupted".to_owned()));
        summary.unreached.extend(interrupted);
        if !is_complete {
            break;
        }
        orders = summary.further_orders(&race);
    }
    summary.finish();
    Some(OrderSearchResult {
        summary,
        is_complete,
        has_failure: worst
            .as_ref()
            .is_some_and(|(rank, _)| rank.0 > severity(VerdictKind::Undecided)),
        failing: worst.map(|(_, order)| Plan::clone(&spec(base, &order).plan)),
    })
}

fn severity(kind: VerdictKind) -> u8 {
    match kind {
        VerdictKind::Ok => 0,
        VerdictKind::Undecided => 1,
        VerdictKind::Violation => 3,
        _ => 2,
    }
}

fn violates_property(verdict: &Verdict) -> bool {
    verdict.kind == VerdictKind::Violation && verdict.property() != Some(Property::Scenario)
}

fn spec(base: &RunSpec, order: &RaceOrder) -> RunSpec {
    let mut plan = Plan::clone(&base.plan);
    plan.variation.order = Some(order.clone());
    RunSpec {
        plan: Arc::new(plan),
        seed: base.seed,
        options: RunOptions {
            brief: true,
            ..base.options.clone()
        },
    }
}

impl OrderSummary {
    fn new(race: &Race<'_>, placement: &ObservedOrder) -> OrderSummary {
        let member = placement.members[0];
        let events = race.events().into_iter().map(|event| {
            let (label, stage) = (race.step_of(event).label, event.stage);
            let at = member.filter(|_| stage == CallStage::Applied);
            let at = at.map(|it| format!(" at n{it}")).unwrap_or_default();
            (event.letter(), format!("\"{label}\" is {stage}{at}"))
        });
        OrderSummary {
            call: race.call.label.to_owned(),
            change: race.change.label.to_owned(),
            member,
            events: events.collect(),
            ..OrderSummary::default()
        }
    }

    /// Counts the orders that `runs` on etcd have happened to have. Its history does not show the checks.
    pub fn of_etcd(plan: &Plan, runs: &[(ObservedOrder, bool)]) -> Option<OrderSummary> {
        let (race, (placement, _)) = (plan.racing_steps()?, runs.first()?);
        let mut summary = OrderSummary::new(&race, placement);
        let mut seen = BTreeSet::from([
            Event::CALL_SENT,
            Event::CALL_ANSWERED,
            Event::CHANGE_ANSWERED,
        ]);
        for (observed, has_passed) in runs.iter().filter(|(it, _)| it.obstacle.is_none()) {
            seen.extend(observed.order.events());
            summary.add(&observed.order, observed, *has_passed);
        }
        // Some releases write no entry for a login.
        summary
            .events
            .retain(|letter, _| seen.iter().any(|it| it.letter() == *letter));
        let possible = race.orders().into_iter();
        let possible = possible.filter(|it| it.is_possible_at(placement.members, None));
        for order in possible.map(|it| it.only(|event| seen.contains(&event))) {
            (summary.unreached).insert(order, "no delay or stall has led to it".to_owned());
        }
        summary.finish();
        // The search on etcd ends at its first failure, so it cannot tell what separates the orders.
        (summary.separation, summary.conclusion) = (Vec::new(), None);
        Some(summary)
    }

    /// Returns the orders that are still to be run if the member answers the call without a log entry. Such a response need
    /// not wait for an earlier entry. Whether the member does so depends on whether its check sees the change.
    fn further_orders(&self, race: &Race<'_>) -> Vec<RaceOrder> {
        let reached = || self.passed.iter().chain(&self.failed);
        let without_entry = reached().filter(|it| {
            !it.contains(Event::CALL_COMMITTED)
                && it.contains(Event::CALL_CHECKED)
                && it.contains(Event::CALL_ANSWERED)
                && it.contains(Event::CHANGE_APPLIED)
        });
        let sees_change = |it: &RaceOrder| it.precedes(Event::CHANGE_APPLIED, Event::CALL_CHECKED);
        let cases = BTreeSet::from_iter(without_entry.map(sees_change));
        let mut orders =
            race.orders_of(|it| ![Event::CALL_COMMITTED, Event::CALL_APPLIED].contains(&it));
        let is_known = |order: &RaceOrder| {
            let tried = self.prevented.keys().chain(self.unreached.keys());
            reached().chain(tried).any(|it| it == order)
        };
        orders.retain(|it| cases.contains(&sees_change(it)) && !is_known(it));
        orders
    }

    fn add(&mut self, wanted: &RaceOrder, observed: &ObservedOrder, has_passed: bool) {
        self.runs += 1;
        match &observed.obstacle {
            Some(it) if it.is_prevented => {
                drop(self.prevented.insert(wanted.clone(), it.reason.clone()))
            }
            Some(it) => drop(self.unreached.insert(wanted.clone(), it.reason.clone())),
            None => drop(self.passed.insert(observed.order.clone())),
        }
        if !has_passed {
            self.failed.insert(observed.order.clone());
        }
    }

    fn add_failure(&mut self, order: &RaceOrder, verdict: &Verdict) {
        if let Some(property) = verdict.property.as_ref().filter(|_| !verdict.is_ok()) {
            let name = format!("{} {property}", verdict.kind.word());
            self.failed_by_property
                .entry(name)
                .or_default()
                .insert(order.clone());
            self.violating
                .extend(violates_property(verdict).then(|| order.clone()));
        }
    }

    fn finish(&mut self) {
        let (passed, failed) = (&mut self.passed, &self.failed);
        passed.retain(|order| !failed.contains(order));
        (self.unreached).retain(|order, _| !passed.contains(order) && !failed.contains(order));
        self.reached = passed.len() + failed.len();
        self.possible = self.reached + self.unreached.len();
        if failed.is_empty() {
            return;
        }
        let explained = if self.violating.is_empty() {
            failed
        } else {
            &self.violating
        };
        let others = &*passed | &(failed - explained);
        self.separation = separate(explained, &others);
        let fails = if explained == failed {
            "fails"
        } else {
            "violates a property"
        };
        let meaning = |letter: &char| self.events.get(letter).map_or("", String::as_str);
        let clauses = (self.separation.iter())
            .map(|[first, second]| format!("{} before {}", meaning(first), meaning(second)));
        self.conclusion = Some(match Vec::from_iter(clauses) {
            _ if others.is_empty() => "fails in every order that was reached".to_owned(),
            clauses if clauses.is_empty() => {
                format!("{fails} in orders that no short condition describes")
            }
            clauses => format!("{fails} whenever {}", clauses.join(", and ")),
        });
    }
}
