//! Tests the shrinker against a stand-in for a cluster, which fails when a plan has certain calls.

use super::*;
use crate::error::LiveError;
use gatehouse_judge::record::{Event, Header, History, HistoryEventKind, Op};
use gatehouse_judge::verdict::Verdict;
use gatehouse_plans::fuzz::live_plan;
use gatehouse_plans::plan::{Plan, PlanStep};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

const BUDGET: Duration = Duration::from_secs(600);

/// A fake cluster with a bug, for testing the shrinker. A test plan triggers the bug if both conditions hold:
///
/// - The plan adds the role `bug` and later deletes it.
/// - `is_exposed` returns true for the plan.
///
/// If `period` is N, every Nth run that triggers the bug fails.
struct FakeCluster {
    is_exposed: fn(&Plan) -> bool,
    period: u32,
    exposed_runs: u32,
}

fn bug_calls() -> [Op; 2] {
    let role = || "bug".into();
    [
        Op::RoleAdd { role: role() },
        Op::RoleDelete { role: role() },
    ]
}

impl ShrinkCandidateRunner for FakeCluster {
    async fn run(&mut self, plan: &Plan, _seed: u64) -> Result<Option<FailedRun>, LiveError> {
        let steps = plan.clients.iter().flat_map(|client| &client.steps);
        let ops: Vec<&Op> = steps.map(|step| &step.op).collect();
        let [added, deleted] = bug_calls().map(|op| ops.iter().position(|each| **each == op));
        let is_exposed = added.is_some() && added < deleted && (self.is_exposed)(plan);
        self.exposed_runs += u32::from(is_exposed);
        let invoke = |(call, op): (u64, &Op)| Event {
            at_us: call,
            what: HistoryEventKind::Invoke {
                call,
                client: "alice".into(),
                member: 2,
                token: None,
                op: Box::new(op.clone()),
            },
        };
        let blamed = deleted.map(|position| position as u64 + 1);
        let run = FailedRun {
            history: History {
                header: Header::new("fake", 3),
                events: (1..).zip(ops).map(invoke).collect(),
            },
            verdict: Verdict::violation("P1", String::new()).about(Vec::from_iter(blamed)),
        };
        Ok((is_exposed && self.exposed_runs % self.period == 1 % self.period).then_some(run))
    }

    fn is_interrupted(&self) -> bool {
        false
    }
}

async fn shrunk(is_exposed: fn(&Plan) -> bool, period: u32, budget: Duration) -> ShrunkPlan {
    let mut plan = live_plan(1);
    let [add, delete] = bug_calls().map(PlanStep::plain);
    plan.clients[0].steps.push(add);
    plan.clients[1].steps.push(delete);
    let mut cluster = FakeCluster {
        is_exposed,
        period,
        exposed_runs: 0,
    };
    let run = cluster.run(&plan, 1).await.unwrap().unwrap();
    shrink(&mut cluster, &plan, run, budget).await.unwrap()
}

#[tokio::test]
async fn plan_shrinks_to_one_client_if_the_failure_needs_no_concurrency() {
    let small = shrunk(|_| true, 1, BUDGET).await;
    let [client] = &small.plan.clients[..] else {
        panic!("expected one client");
    };
    assert_eq!(client.steps, bug_calls().map(PlanStep::plain));
    assert_eq!((small.failures, small.runs), (10, 10));
    assert!(small.etcdctl_run.is_some());
    assert!(small.plan.setup.len() <= 1, "only root is needed");
    small.plan.check().unwrap();
}

#[tokio::test]
async fn shrinker_keeps_two_clients_if_the_failure_needs_concurrency() {
    let small = shrunk(|plan| plan.clients.len() > 1, 1, BUDGET).await;
    assert_eq!((small.plan.clients.len(), small.plan.calls()), (2, 2));
    assert!(small.etcdctl_run.is_none());
}

#[tokio::test]
async fn shrinker_adds_a_network_delay_if_the_failure_needs_a_lagging_member() {
    let needs_lag = |plan: &Plan| plan.clients.len() > 1 || !plan.faults.is_empty();
    let small = shrunk(needs_lag, 1, BUDGET).await;
    assert_eq!((small.plan.faults.len(), small.plan.calls()), (1, 2));
}

#[tokio::test]
async fn shrinker_keeps_a_fault_needed_for_a_reliable_failure() {
    static RUNS_WITHOUT_FAULT: AtomicU32 = AtomicU32::new(0);
    // Without a fault, three runs in a row fail, and then three pass. Plans on one member never fail.
    let is_exposed = |plan: &Plan| {
        let is_on_one_member = sequence::is_on_one_member(plan);
        let is_unlucky = || RUNS_WITHOUT_FAULT.fetch_add(1, Ordering::Relaxed) % 6 < 3;
        !is_on_one_member && (plan.clients.len() > 1 || !plan.faults.is_empty() || is_unlucky())
    };
    let small = shrunk(is_exposed, 1, BUDGET).await;
    assert_eq!((small.plan.faults.len(), small.failures), (1, 10));
}

#[tokio::test]
async fn intermittent_failure_is_shrunk_and_its_rate_is_measured() {
    let small = shrunk(|_| true, 5, BUDGET).await;
    assert_eq!((small.plan.calls(), small.failures, small.runs), (2, 2, 10));
}

#[tokio::test]
async fn shrinker_with_no_time_budget_leaves_the_plan_unchanged() {
    let small = shrunk(|_| true, 1, Duration::ZERO).await;
    assert_eq!(small.plan.calls(), live_plan(1).calls() + 2);
}
