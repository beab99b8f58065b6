//! A builder for focused plans.

use crate::chance::Rng;
use crate::fuzz::cast::login_as;
use crate::fuzz::encounters::before_auth_is_on;
use crate::plan::{Client, Fault, FaultKind, FaultTime, MemberName, Members, Plan, Span, Step};
use gatehouse_judge::record::Op;

/// User name that stands for a client that does not log in.
pub(super) const ANONYMOUS: &str = "anonymous";

/// A focused plan under construction, with the facts about its faults that the workload needs.
pub(super) struct Stage {
    pub(super) plan: Plan,
    /// Time for which the clients should run, in milliseconds.
    pub(super) lasts_ms: u64,
    /// The member that the faults cause to lag, if any.
    pub(super) laggard: Option<u64>,
    /// The member that restarts or joins, if a client should poll it during its start.
    pub(super) starting: Option<u64>,
}

impl Stage {
    pub(super) fn new(plan: Plan) -> Stage {
        Stage {
            plan,
            lasts_ms: 0,
            laggard: None,
            starting: None,
        }
    }

    /// Adds a set-up step that runs before auth is enabled.
    pub(super) fn prepare(&mut self, op: Op) {
        before_auth_is_on(&mut self.plan.setup, op);
    }

    /// Returns all members except the lagging one, to be used round-robin.
    pub(super) fn ahead(&self) -> Members {
        let all = 1..=self.plan.cluster.members;
        Members::Rotate(all.filter(|member| Some(*member) != self.laggard).collect())
    }

    /// Chooses the member that a client calls, with a bias towards the lagging member.
    pub(super) fn somewhere(&self, rng: &mut Rng) -> Members {
        match (rng.between(1, 4), self.laggard) {
            (1, _) => Members::Named(MemberName::Any),
            (2 | 3, Some(laggard)) => Members::One(laggard),
            _ => Members::One(rng.between(1, self.plan.cluster.members)),
        }
    }

    /// Adds a client that logs in as `user` and spreads `ops` over the plan's duration. It retries as etcd's clients
    /// do.
    pub(super) fn client(&mut self, user: &str, member: Members, ops: Vec<Op>) -> &mut Client {
        let high = 2 * self.lasts_ms / (ops.len() as u64 + 1);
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
        self.plan.clients.last_mut().expect("it was just added")
    }

    /// Adds a fault that starts at `at_ms` and lasts `for_ms`. Returns its timing for further changes.
    pub(super) fn fault(&mut self, kind: FaultKind, at_ms: u64, for_ms: u64) -> &mut FaultTime {
        let exactly = |ms| Span { low: ms, high: ms };
        let when = FaultTime {
            at_ms: exactly(at_ms),
            for_ms: Some(exactly(for_ms)),
            ..FaultTime::default()
        };
        self.plan.faults.push(Fault { kind, when });
        &mut self.plan.faults.last_mut().expect("it was just added").when
    }
}

/// Returns a step that runs after a pause of `low` to `high` milliseconds.
pub(super) fn after(low: u64, high: u64, op: Op) -> Step {
    let mut step = Step::plain(op);
    step.when.after_ms = Some(Span { low, high });
    step
}
