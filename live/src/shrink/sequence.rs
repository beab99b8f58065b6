//! Turns the history of a failed run into sequential plans, in which one client repeats some of the calls in the order
//! in which they were sent. Most auth bugs need no concurrency, and such a plan shows them in a few runs.

use crate::namespace::ROOT;
use gatehouse_judge::calls::{self, Call};
use gatehouse_judge::record::{History, Op, Outcome};
use gatehouse_plans::plan::{
    ClientSpec, ExpectedOutcome, Fault, FaultKind, FaultTime, LinkDirection, MEMBERS_MAX,
    MemberSelector, Plan, PlanStep, RandomRange,
};
use std::collections::BTreeSet;

/// Name under which a history records the calls of a plan's set-up.
const SETUP_CLIENT: &str = "setup";

/// Delay with which the shrinker makes a member lag behind its peers, in milliseconds. It is below the election
/// timeout.
const LAG_MS: RandomRange = RandomRange { low: 40, high: 40 };

/// Timeout of a Lock or Campaign call in a plan that has only one client, in milliseconds. It is short, because there
/// is no other client that could release a held lock.
const QUEUE_TIMEOUT_MS: u64 = 150;

/// Returns whether the call is a write and was not rejected.
fn may_have_changed_state(call: &Call<'_>) -> bool {
    let is_read = call.op.is_maintenance()
        || call.op.is_get()
        || call.op.is_watch()
        || matches!(
            call.op,
            Op::Login { .. }
                | Op::Observe { .. }
                | Op::Leader { .. }
                | Op::Leases {}
                | Op::LeaseTimeToLive { .. }
                | Op::AuthStatus {}
                | Op::UserGet { .. }
                | Op::UserList {}
                | Op::RoleGet { .. }
                | Op::RoleList {}
        );
    !is_read && !matches!(call.outcome, Some(Outcome::Refused { .. }))
}

/// Returns the calls of `history` in the order in which they were sent.
pub(crate) fn recorded_calls(history: &History) -> Vec<Call<'_>> {
    calls::read(history).into_values().collect()
}

/// Returns sequential candidate plans for the shrinker, the smallest and simplest first. In each candidate, one client
/// repeats some calls of `history`, which is a failed run of `plan`.
///
/// `blamed` holds the numbers of the calls that show the failure. Three sets of calls are tried:
///
/// - the `blamed` calls alone;
/// - the `blamed` calls and all earlier writes;
/// - the `blamed` calls and all earlier calls.
///
/// Each set is first sent to a single member. It is then sent to the original members, with and without a lagging
/// member.
pub(super) fn sequential_variants(plan: &Plan, history: &History, blamed: &[u64]) -> Vec<Plan> {
    let calls = recorded_calls(history);
    let last = blamed.iter().copied().max().unwrap_or(u64::MAX);
    let is_blamed = |call: &Call<'_>| blamed.contains(&call.number);
    let selections: [&dyn Fn(&Call<'_>) -> bool; 3] = [
        &is_blamed,
        &|call| is_blamed(call) || may_have_changed_state(call),
        &|_| true,
    ];
    let last_member = calls.iter().find(|call| call.number == last);
    let lag = last_member.and_then(|call| lag_fault(call.member, history.header.members));
    let mut variants = Vec::new();
    for is_selected in selections {
        let selected = calls.iter().filter(|call| call.number <= last);
        let selected = selected.filter(|call| call.client != SETUP_CLIENT && is_selected(call));
        let needed = selected.flat_map(|call| call.token.into_iter().chain([call.number]));
        let needed: BTreeSet<u64> = needed.collect();
        let steps = calls.iter().filter(|call| needed.contains(&call.number));
        let steps: Vec<PlanStep> = steps.map(step_of).collect();
        if steps.is_empty() {
            continue;
        }
        let spread = with_single_client(plan, steps);
        let on_one = on_one_member(&spread);
        variants.push(on_one.clone());
        variants.extend(after_root_login(on_one));
        variants.extend(lag.clone().map(|lag| Plan {
            faults: vec![lag],
            ..spread.clone()
        }));
        variants.push(spread);
    }
    variants.dedup();
    variants
}

/// Returns a plan that sends the calls of `history` as an `etcdctl` script would. It has no concurrency and no faults,
/// and every call that needs a token is preceded by its own login at the same member.
pub(super) fn as_etcdctl_would_run(plan: &Plan, history: &History) -> Plan {
    let calls = recorded_calls(history);
    let mut steps = Vec::new();
    for call in calls.iter().filter(|call| call.client != SETUP_CLIENT) {
        let login = calls.iter().find(|login| Some(login.number) == call.token);
        steps.extend(login.map(|login| {
            let mut step = step_of(login);
            step.when.member = Some(MemberSelector::One(call.member));
            step
        }));
        steps.push(step_of(call));
    }
    with_single_client(plan, steps)
}

/// Adjusts `plan` so that it is valid as a plan file. `members` is the size of the cluster on which it ran. The loader
/// of plan files has two rules that the plan might break:
///
/// - A member number must not exceed the plan's number of machines. This function adds spare machines.
/// - A login as a user whom no step creates must expect an error. This function adds that expectation.
pub(crate) fn make_loadable(plan: &mut Plan, members: u64) {
    // Raising `cluster.members` instead would aim the plan's membership calls at a real member.
    let missing = members
        .min(MEMBERS_MAX)
        .saturating_sub(plan.cluster.members);
    plan.cluster.spares = plan.cluster.spares.max(missing);
    let steps = plan.clients.iter().flat_map(|client| &client.steps);
    let created = steps.chain(&plan.setup).filter_map(|step| match &step.op {
        Op::UserAdd { user, .. } => Some(user.clone()),
        _ => None,
    });
    let created: BTreeSet<_> = created.collect();
    for step in plan.clients.iter_mut().flat_map(|client| &mut client.steps) {
        if matches!(&step.op, Op::Login { user, .. } if !created.contains(user)) {
            step.when.expect = Some(ExpectedOutcome::Refused);
        }
    }
}

/// Converts a recorded call to a plan step that sends the same request to the same member.
///
/// A step refers to an auth token by a session name. This function uses the name `login-N`, where N is the call number
/// of the login that issued the token.
fn step_of(call: &Call<'_>) -> PlanStep {
    let mut step = PlanStep::plain(call.op.clone());
    if let Op::Proclaim { elected, .. } | Op::Resign { elected, .. } = &mut step.op {
        // The client fills in the revision that it gets in the new run.
        *elected = 0;
    }
    if matches!(call.op, Op::Lock { .. } | Op::Campaign { .. }) {
        step.when.timeout_ms = Some(QUEUE_TIMEOUT_MS);
    }
    let is_login = matches!(call.op, Op::Login { .. });
    let login = is_login.then_some(call.number).or(call.token);
    step.when.session = login.map(|login| format!("login-{login}"));
    step.when.member = Some(MemberSelector::One(call.member));
    step
}

/// Returns a plan without faults that has the set-up of `plan`, and one client with `steps`.
fn with_single_client(plan: &Plan, steps: Vec<PlanStep>) -> Plan {
    let mut plan = plan.clone();
    plan.faults.clear();
    plan.clients = vec![ClientSpec {
        name: "client".to_owned(),
        user: None,
        certificate: None,
        member: MemberSelector::One(1),
        retry: false,
        copies: None,
        steps,
    }];
    plan
}

/// Returns a copy of the single-client plan `plan` that sends all calls, including the set-up, to member 1.
fn on_one_member(plan: &Plan) -> Plan {
    let mut plan = plan.clone();
    for step in &mut plan.setup {
        step.when.member = Some(MemberSelector::One(1));
    }
    for step in plan.clients.iter_mut().flat_map(|client| &mut client.steps) {
        step.when.member = None;
    }
    plan
}

/// Returns whether `plan` has no faults, and one client that sends all its calls to member 1.
pub(super) fn is_on_one_member(plan: &Plan) -> bool {
    let [client] = &plan.clients[..] else {
        return false;
    };
    let is_on_first = client.member == MemberSelector::One(1) && client.copies.is_none();
    is_on_first && plan.faults.is_empty() && *plan == on_one_member(plan)
}

/// Inserts a login as root before the first call of the single-client plan `plan`. Returns `None` if the first call is
/// a login already, or if the plan's set-up steps do not create root.
///
/// The login proves to the checker that the member has applied the set-up steps. Without that proof, the member might
/// have answered a call from its earlier state. The checker could then not report a wrongly allowed call.
fn after_root_login(mut plan: Plan) -> Option<Plan> {
    let login = plan.setup.iter().find_map(|step| match step.op.clone() {
        Op::UserAdd { user, password } if user == ROOT => Some(Op::Login { user, password }),
        _ => None,
    });
    let mut login = PlanStep::plain(login?);
    login.when.session = Some(ROOT.to_owned());
    let steps = &mut plan.clients.first_mut()?.steps;
    if matches!(steps.first()?.op, Op::Login { .. }) {
        return None;
    }
    steps.insert(0, login);
    Some(plan)
}

/// Returns a fault that delays all traffic to `member` for the whole plan, or `None` if the member has no peers.
fn lag_fault(member: u64, members: u64) -> Option<Fault> {
    let kind = FaultKind::SlowLink {
        a: MemberSelector::group((1..=members).filter(|peer| *peer != member)),
        b: MemberSelector::group([member]),
        ms: LAG_MS,
        direction: LinkDirection::OneWay,
    };
    let when = FaultTime::default();
    (members > 1).then_some(Fault { kind, when })
}
