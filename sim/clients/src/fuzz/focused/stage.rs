//! A focused plan in the making.

use crate::chance::Rng;
use crate::fuzz::cast::login_as;
use crate::fuzz::encounters::before_auth_is_on;
use crate::plan::{Client, Fault, FaultKind, FaultTime, MemberName, Members, Plan, Span, Step};
use gatehouse_judge::record::Op;

/// In place of a user, for a client that does not log in.
pub(super) const ANONYMOUS: &str = "anonymous";

/// The plan, and what its topic has to know of its trouble.
pub(super) struct Stage {
    pub(super) plan: Plan,
    /// For how long clients should work, milliseconds.
    pub(super) lasts_ms: u64,
    /// The member that falls behind.
    pub(super) laggard: Option<u64>,
    /// The member that restarts or joins, if a client is to poll it meanwhile.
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

    /// Adds a step to the set-up.
    pub(super) fn prepare(&mut self, op: Op) {
        before_auth_is_on(&mut self.plan.setup, op);
    }

    /// Members that keep up with the log.
    pub(super) fn ahead(&self) -> Members {
        let all = 1..=self.plan.cluster.members;
        Members::Rotate(all.filter(|member| Some(*member) != self.laggard).collect())
    }

    /// Where a client calls: often the member that falls behind.
    pub(super) fn somewhere(&self, rng: &mut Rng) -> Members {
        match (rng.between(1, 4), self.laggard) {
            (1, _) => Members::Named(MemberName::Any),
            (2 | 3, Some(laggard)) => Members::One(laggard),
            _ => Members::One(rng.between(1, self.plan.cluster.members)),
        }
    }

    /// Adds a client that logs in as `user` and spreads its calls over the plan's time. It repeats calls as etcd's clients do.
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

    /// Adds a fault.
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

/// A step after a pause of `low` to `high` milliseconds.
pub(super) fn after(low: u64, high: u64, op: Op) -> Step {
    let mut step = Step::plain(op);
    step.when.after_ms = Some(Span { low, high });
    step
}
