//! A builder for focused plans.

use crate::fuzz::cast::login_as;
use crate::fuzz::encounters::insert_before_auth_enable;
use crate::plan::{
    Client, Fault, FaultKind, FaultTime, MemberRole, MemberSelector, Plan, Span, Step,
};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// User name that stands for a client that does not log in.
pub(super) const ANONYMOUS: &str = "anonymous";

/// A focused plan under construction, with the facts about its faults that the workload needs.
pub(super) struct FocusedPlanBuilder {
    pub(super) plan: Plan,
    /// Time for which the clients should run, in milliseconds.
    pub(super) duration_ms: u64,
    /// The member that the faults cause to lag, if any.
    pub(super) lagging_member: Option<u64>,
    /// The member that restarts or joins, if a client should poll it during its start.
    pub(super) starting_member: Option<u64>,
}

impl FocusedPlanBuilder {
    pub(super) fn new(plan: Plan) -> FocusedPlanBuilder {
        FocusedPlanBuilder {
            plan,
            duration_ms: 0,
            lagging_member: None,
            starting_member: None,
        }
    }

    /// Adds a set-up step that runs before auth is enabled.
    pub(super) fn add_setup_step(&mut self, op: Op) {
        insert_before_auth_enable(&mut self.plan.setup, op);
    }

    /// Returns all members except the lagging one, to be used round-robin.
    pub(super) fn up_to_date_members(&self) -> MemberSelector {
        let all = 1..=self.plan.cluster.members;
        MemberSelector::Rotate(
            all.filter(|member| Some(*member) != self.lagging_member)
                .collect(),
        )
    }

    /// Chooses the member that a client calls, with a bias towards the lagging member.
    pub(super) fn random_member(&self, rng: &mut Rng) -> MemberSelector {
        match (rng.between(1, 4), self.lagging_member) {
            (1, _) => MemberSelector::Named(MemberRole::Any),
            (2 | 3, Some(laggard)) => MemberSelector::One(laggard),
            _ => MemberSelector::One(rng.between(1, self.plan.cluster.members)),
        }
    }

    /// Adds a client that logs in as `user` and spreads `ops` over the plan's duration. It retries as etcd's clients
    /// do.
    pub(super) fn add_client(
        &mut self,
        user: &str,
        member: MemberSelector,
        ops: Vec<Op>,
    ) -> &mut Client {
        let high = 2 * self.duration_ms / (ops.len() as u64 + 1);
        let mut steps = vec![Step::plain(login_as(user))];
        steps.extend(ops.into_iter().map(|op| after(0, high, op)));
        steps.retain(|step| step.op != login_as(ANONYMOUS));
        let name = format!("{user}-{}", self.plan.clients.len() + 1);
        self.plan.clients.push(Client {
            name,
            certificate: None,
            member,
            retry: true,
            copies: None,
            steps,
        });
        self.plan
            .clients
            .last_mut()
            .expect("a client was just added")
    }

    /// Adds a fault that starts at `at_ms` and lasts `for_ms`. Returns its timing for further changes.
    pub(super) fn add_fault(&mut self, kind: FaultKind, at_ms: u64, for_ms: u64) -> &mut FaultTime {
        let exactly = |ms| Span { low: ms, high: ms };
        let when = FaultTime {
            at_ms: exactly(at_ms),
            for_ms: Some(exactly(for_ms)),
            ..FaultTime::default()
        };
        self.plan.faults.push(Fault { kind, when });
        &mut self
            .plan
            .faults
            .last_mut()
            .expect("a fault was just added")
            .when
    }
}

/// Returns a step that runs after a pause of `low` to `high` milliseconds.
pub(super) fn after(low: u64, high: u64, op: Op) -> Step {
    let mut step = Step::plain(op);
    step.when.after_ms = Some(Span { low, high });
    step
}
