//! A builder for focused plans, which are short generated plans with one workload and one fault scenario.

use super::ops::login_as;
use super::steps::{ANY_MEMBER, after, exactly, insert_before_auth_enable, login_step, new_client};
use crate::plan::{ClientSpec, Fault, FaultKind, FaultTime, MemberSelector, Plan};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Special user name that tells the builder to add a client that does not log in.
pub(super) const ANONYMOUS: &str = "anonymous";

/// Builder of a focused plan, which is a short generated test plan with one workload and one pattern of faults.
///
/// The faults are added before the workload, so that the workload can be aimed at them. For example, the builder
/// remembers which member the faults will cause to lag.
pub(super) struct SingleFeaturePlanBuilder {
    pub(super) plan: Plan,
    /// Time for which the clients should run, in milliseconds.
    pub(super) duration_ms: u64,
    /// The member that the faults cause to lag, if any.
    pub(super) lagging_member: Option<u64>,
    /// The member to poll while it restarts or joins the cluster. `None` if the plan should get no polling client.
    pub(super) starting_member: Option<u64>,
}

impl SingleFeaturePlanBuilder {
    pub(super) fn new(plan: Plan) -> SingleFeaturePlanBuilder {
        SingleFeaturePlanBuilder {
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

    /// Returns a selector that cycles through all members except the lagging one.
    pub(super) fn up_to_date_members(&self) -> MemberSelector {
        let all = 1..=self.plan.cluster.members;
        MemberSelector::Rotate(
            all.filter(|member| Some(*member) != self.lagging_member)
                .collect(),
        )
    }

    /// Picks the member that a client will call. If the plan has a lagging member, that member is picked more often
    /// than the others.
    pub(super) fn random_member(&self, rng: &mut Rng) -> MemberSelector {
        match (rng.between(1, 4), self.lagging_member) {
            (1, _) => ANY_MEMBER,
            (2 | 3, Some(laggard)) => MemberSelector::One(laggard),
            _ => MemberSelector::One(rng.between(1, self.plan.cluster.members)),
        }
    }

    /// Adds a client that logs in as `user` and spreads `ops` over the plan's duration. The client retries failed calls
    /// as etcd's clients do.
    pub(super) fn add_client(
        &mut self,
        user: &str,
        member: MemberSelector,
        ops: Vec<Op>,
    ) -> &mut ClientSpec {
        let high = 2 * self.duration_ms / (ops.len() as u64 + 1);
        let mut steps = vec![login_step(user)];
        steps.extend(ops.into_iter().map(|op| after(0, high, op)));
        steps.retain(|step| step.op != login_as(ANONYMOUS));
        let name = format!("{user}-{}", self.plan.clients.len() + 1);
        self.plan.clients.push(ClientSpec {
            retry: true,
            ..new_client(&name, member, steps)
        });
        self.plan
            .clients
            .last_mut()
            .expect("a client was just added")
    }

    /// Adds a fault that starts at `at_ms` and lasts `for_ms`. Returns the fault's timing, so that the caller can
    /// adjust it.
    pub(super) fn add_fault(&mut self, kind: FaultKind, at_ms: u64, for_ms: u64) -> &mut FaultTime {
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
