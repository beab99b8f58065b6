//! The systems that run generated plans, and what each of them can do.

use super::etcd_support;
use super::live::{self, SharedOrDisposableCluster};
use crate::plan::{Fault, FaultKind, FaultTime, Plan, PlanStep, RandomRange};
use gatehouse_judge::record::Op;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Target {
    /// Gatehouse in the simulator.
    Gatehouse,
    /// etcd in the simulator.
    Etcd,
    /// Members on real sockets. `gatehouse-live` generates their faults, because its flags decide which are possible.
    Cluster(SharedOrDisposableCluster),
}

/// An ability of a target that a whole workload or episode needs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Feature {
    /// The plan sets the members' flags and injects faults, and waiting takes no real time.
    Simulation,
    /// Stalls at the sites inside a member.
    Stalls,
    /// Settings and calls that only Gatehouse has, such as maintenance roles, the v2 API and slow disks.
    Extensions,
}

impl Target {
    pub(super) fn has(self, feature: Feature) -> bool {
        match self {
            Target::Gatehouse => feature != Feature::Stalls,
            Target::Etcd => feature != Feature::Extensions,
            Target::Cluster(_) => false,
        }
    }

    /// Whether the target can run a fault of this kind that ends after some time.
    pub(super) fn runs_fault(self, kind: FaultKind) -> bool {
        let when = FaultTime {
            for_ms: Some(RandomRange::default()),
            ..FaultTime::default()
        };
        match self {
            Target::Gatehouse => true,
            Target::Etcd => etcd_support::unsupported_fault(&Fault { kind, when }).is_none(),
            Target::Cluster(_) => false,
        }
    }

    /// Removes the options of `step` that the target lacks. Returns whether the step can then run as part of `plan`.
    pub(super) fn adapt_step(self, plan: &Plan, step: &mut PlanStep) -> bool {
        match self {
            Target::Gatehouse => {
                step.when.unread_ms = None;
                true
            }
            Target::Etcd => {
                step.when.json = false;
                // No check of etcd reads a health response.
                etcd_support::unsupported_step(step).is_none()
                    && !matches!(step.op, Op::Health { .. })
            }
            Target::Cluster(usage) => live::adapt_step(step, &live::supported_steps(plan, usage)),
        }
    }

    /// Removes from `plan` all that the target cannot run.
    pub(super) fn adapt(self, plan: &mut Plan) {
        match self {
            Target::Gatehouse => {
                (plan.stalls, plan.etcd) = Default::default();
                plan.steps_mut().for_each(|step| step.when.unread_ms = None);
            }
            Target::Etcd => {
                plan.steps_mut().for_each(|step| step.when.json = false);
                etcd_support::remove_unsupported(plan);
                plan.replace_steps(|step| matches!(step.op, Op::Health { .. }));
                if let Some(jwt) = &mut plan.cluster.signed_tokens {
                    // etcd 3.5 lacks this method.
                    jwt.method = jwt.method.replace("EdDSA", "ES256");
                }
            }
            Target::Cluster(usage) => {
                (plan.faults, plan.network) = Default::default();
                live::adapt_to_cluster(plan, usage);
            }
        }
    }

    /// Returns the share of the plans of a general profile that have users. Most of etcd's code is not about them.
    pub(super) fn users_share(self) -> f64 {
        match self {
            Target::Etcd => 0.45,
            _ => 0.95,
        }
    }

    /// Returns the weight of changes of the members among the episodes, for each spare machine. On Gatehouse, sequences
    /// change the members too.
    pub(super) fn membership_weight(self) -> u64 {
        match self {
            Target::Etcd => 4,
            _ => 1,
        }
    }

    /// Returns the highest number of different calls in a race. Without stalls, most of them miss their moment.
    pub(super) fn racers_max(self) -> u64 {
        match self {
            Target::Gatehouse => 8,
            _ => 5,
        }
    }

    /// Returns the weight of revocations among the races of a plan with users. The other races have about 20 together.
    pub(super) fn revocation_weight(self) -> u64 {
        match self {
            Target::Etcd => 6,
            _ => 32,
        }
    }
}
