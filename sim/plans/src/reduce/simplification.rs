//! Simplifications that the minimiser tries on a plan, one at a time: fewer members, shorter times and default
//! settings.

use super::fields;
use crate::plan::{
    ClientSpec, ClusterSpec, Fault, GreedyClient, GreedySpec, InjectedStall, MemberSelector,
    NetworkSpec, Plan, PlanStep, RandomRange, SimpleTokenConfig, Stall,
};
use gatehouse_judge::record::Op;
use std::collections::BTreeSet;

/// Function that returns candidate plans, each of which differs from the given plan by one simplification.
pub type PlanSimplifier = fn(&Plan) -> Vec<Plan>;

/// All functions that simplify a plan, in the order in which the minimiser tries them.
pub const SIMPLIFIERS: [PlanSimplifier; 8] = [
    simplify_stalls,
    simplify_settings,
    fields::without_each_setting,
    halve_all_times,
    simplify_clients,
    simplify_steps,
    simplify_faults,
    fields::without_each_option,
];

/// The functions that simplify a failing plan for a real cluster. They simplify only clients, steps and faults. The
/// cluster's settings are left alone, because a real cluster does not take them from the plan.
pub const REAL_CLUSTER_SIMPLIFIERS: [PlanSimplifier; 3] =
    [simplify_clients, simplify_steps, simplify_faults];

/// Returns one copy of `plan` per element of `changes`, with only that change applied.
fn with_each_change(plan: &Plan, changes: &[&dyn Fn(&mut Plan)]) -> Vec<Plan> {
    let change = |change: &&dyn Fn(&mut Plan)| {
        let mut plan = plan.clone();
        change(&mut plan);
        plan
    };
    changes.iter().map(change).collect()
}

/// Returns `plan` with one section for each site and member that has stalled in its run, so that each can be removed
/// alone. The same seed gives the same stalls.
pub fn with_named_stalls(plan: &Plan, injected: &[InjectedStall]) -> Plan {
    let sites = injected.iter().map(|it| (it.section, it.member, &it.site));
    let stalls = BTreeSet::from_iter(sites)
        .into_iter()
        .map(|(section, member, site)| Stall {
            member: Some(member),
            site: site.clone(),
            share: 1.0,
            ..plan.stalls[section].clone()
        });
    Plan {
        stalls: stalls.collect(),
        ..plan.clone()
    }
}

fn simplify_stalls(plan: &Plan) -> Vec<Plan> {
    let changes: [fn(&mut Stall); 6] = [
        |stall| stall.crash = false,
        |stall| stall.times = 1,
        |stall| stall.times /= 2,
        |stall| (stall.skip, stall.times) = (stall.skip + stall.times / 2, stall.times.div_ceil(2)),
        |stall| stall.skip = 0,
        Stall::remove_lines,
    ];
    let of_section = |at: usize| {
        changes.map(|change| {
            let mut plan = plan.clone();
            change(&mut plan.stalls[at]);
            plan
        })
    };
    (0..plan.stalls.len()).flat_map(of_section).collect()
}

/// Returns copies of `plan` in which several settings have their defaults, or that have fewer members.
fn simplify_settings(plan: &Plan) -> Vec<Plan> {
    if plan.mirror.is_some() {
        return simplify_mirror(plan);
    }
    if let Some(greedy) = &plan.greedy {
        return simplify_greedy(plan, greedy);
    }
    let defaults = ClusterSpec::default();
    with_each_change(
        plan,
        &[
            &|plan| {
                plan.cluster = ClusterSpec {
                    members: plan.cluster.members,
                    spares: plan.cluster.spares,
                    ..ClusterSpec::default()
                };
                plan.network = NetworkSpec::default();
                plan.tokens = SimpleTokenConfig::default();
            },
            &|plan| plan.cluster.members = 1,
            &|plan| plan.cluster.members = plan.cluster.members.min(3),
            &|plan| {
                plan.cluster.heartbeat_ms = defaults.heartbeat_ms;
                plan.cluster.election_ms = defaults.election_ms;
            },
        ],
    )
}

/// Returns copies of `plan` in which one of the `greedy` clients is missing or smaller, or that have one member.
fn simplify_greedy(plan: &Plan, greedy: &GreedySpec) -> Vec<Plan> {
    let mut plans = Vec::new();
    let mut add = |members, change: &dyn Fn(&mut Vec<GreedyClient>)| {
        let (mut smaller, mut greedy) = (plan.clone(), greedy.clone());
        change(&mut greedy.clients);
        (smaller.cluster.members, smaller.greedy) = (members, Some(greedy));
        plans.extend((smaller != *plan).then_some(smaller));
    };
    let members = plan.cluster.members;
    add(1, &|clients| {
        clients.iter_mut().for_each(|client| client.member = 1)
    });
    for at in 0..greedy.clients.len() {
        add(members, &|clients| {
            clients.remove(at);
        });
        add(members, &|clients| {
            clients[at].connections = clients[at].connections.div_ceil(2)
        });
        add(members, &|clients| {
            clients[at].count = clients[at].count.div_ceil(2)
        });
    }
    plans
}

/// Returns copies of a mirror's `plan` that have one member per cluster, or lack one client or fault.
fn simplify_mirror(plan: &Plan) -> Vec<Plan> {
    let mut plans = with_each_change(plan, &[&|plan| plan.cluster.members = 1]);
    let Some(mirror) = &plan.mirror else {
        return plans;
    };
    for at in 0..mirror.clients.len() + mirror.faults.len() {
        let mut mirror = mirror.clone();
        if let Some(fault) = at.checked_sub(mirror.clients.len()) {
            mirror.faults.remove(fault);
        } else {
            mirror.clients.remove(at);
        }
        plans.push(Plan {
            mirror: Some(mirror),
            ..plan.clone()
        });
    }
    plans
}

/// Returns one candidate plan for the minimiser: a copy of `plan` in which the delay of every step and the start time
/// of every fault are halved.
fn halve_all_times(plan: &Plan) -> Vec<Plan> {
    let halve_all = |plan: &mut Plan| {
        for client in &mut plan.clients {
            for step in &mut client.steps {
                step.when.after_ms = step.when.after_ms.map(half);
            }
        }
        for fault in &mut plan.faults {
            fault.when.at_ms = half(fault.when.at_ms);
        }
    };
    with_each_change(plan, &[&halve_all])
}

fn half(span: RandomRange) -> RandomRange {
    RandomRange {
        low: span.low / 2,
        high: span.high / 2,
    }
}

fn simplify_clients(plan: &Plan) -> Vec<Plan> {
    let mut plans = Vec::new();
    for at in 0..plan.clients.len() {
        let with_change = |change: &dyn Fn(&mut ClientSpec)| {
            let mut plan = plan.clone();
            change(&mut plan.clients[at]);
            plan
        };
        plans.push(with_change(&|client| client.retry = false));
        plans.push(with_change(&|client| {
            client.copies = client.copies.map(|copies| copies / 2);
        }));
    }
    plans
}

fn simplify_steps(plan: &Plan) -> Vec<Plan> {
    let mut plans = Vec::new();
    for (client, at) in (0..plan.clients.len())
        .flat_map(|c| (0..plan.clients[c].steps.len()).map(move |at| (c, at)))
    {
        let with_change = |change: &dyn Fn(&mut PlanStep)| {
            let mut plan = plan.clone();
            change(&mut plan.clients[client].steps[at]);
            plan
        };
        plans.extend([
            with_change(&|step| step.when.repeat = None),
            with_change(&|step| step.when.repeat = step.when.repeat.map(|times| times / 2)),
            with_change(&|step| step.when.after_ms = None),
            with_change(&|step| step.when.after_ms = step.when.after_ms.map(half)),
            with_change(&|step| step.when.timeout_ms = None),
            with_change(&|step| {
                drop(
                    step.when
                        .member
                        .take_if(|it| !matches!(it, MemberSelector::Named(_))),
                )
            }),
            with_change(&|step| step.when.unread_ms = None),
            with_change(&|step| step.when.label = None),
        ]);
        for op in simpler_ops(&plan.clients[client].steps[at].op) {
            plans.push(with_change(&|step| step.op = op.clone()));
        }
    }
    plans
}

/// Returns simpler operations that the minimiser can try in place of `op`. For a put or a get, this is the same
/// operation without its options. For a transaction, these are parts of the transaction.
fn simpler_ops(op: &Op) -> Vec<Op> {
    match op {
        Op::Put { key, value, .. } => vec![Op::put(key.clone(), value.clone())],
        Op::Get {
            key,
            range_end,
            serializable,
            ..
        } => vec![Op::Get {
            key: key.clone(),
            range_end: range_end.clone(),
            serializable: *serializable,
            limit: 0,
            revision: 0,
            count_only: false,
            in_parts: false,
            options: None,
        }],
        Op::Txn {
            compare,
            success,
            failure,
        } => {
            let txn = |compare: &[_], success: &[Op], failure: &[Op]| Op::Txn {
                compare: compare.to_vec(),
                success: success.to_vec(),
                failure: failure.to_vec(),
            };
            let mut variants = success.clone();
            variants.extend(failure.iter().cloned());
            variants.extend([
                txn(&[], success, failure),
                txn(compare, &[], failure),
                txn(compare, success, &[]),
            ]);
            for at in 0..success.len() {
                variants.push(txn(
                    compare,
                    &[&success[..at], &success[at + 1..]].concat(),
                    failure,
                ));
            }
            for at in 0..failure.len() {
                variants.push(txn(
                    compare,
                    success,
                    &[&failure[..at], &failure[at + 1..]].concat(),
                ));
            }
            variants
        }
        _ => Vec::new(),
    }
}

fn simplify_faults(plan: &Plan) -> Vec<Plan> {
    let mut plans = Vec::new();
    for at in 0..plan.faults.len() {
        let with_change = |change: &dyn Fn(&mut Fault)| {
            let mut plan = plan.clone();
            change(&mut plan.faults[at]);
            plan
        };
        plans.push(with_change(&|fault| {
            fault.when.at_ms = RandomRange::default()
        }));
        plans.push(with_change(&|fault| {
            fault.when.at_ms = half(fault.when.at_ms)
        }));
        plans.push(with_change(&|fault| {
            fault.when.for_ms = fault.when.for_ms.map(half)
        }));
    }
    plans
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_stall_becomes_one_section_for_each_site_and_member() {
        let plan = |stalls: &str| -> Plan {
            toml::from_str(&format!("version = 1\nname = 'a'\nstall = [{stalls}]")).unwrap()
        };
        let injected = [(2, "b.G:2", 0), (1, "a.F:1", 0), (2, "b.G:2", 1)];
        let injected =
            injected.map(|(member, site, pass)| InjectedStall::new(1, member, site, pass));
        assert_eq!(
            with_named_stalls(
                &plan("{ ms = 1 }, { ms = 5, share = 0.1, times = 2 }"),
                &injected
            ),
            plan(
                "{ ms = 5, member = 1, site = 'a.F:1', times = 2 }, { ms = 5, member = 2, site = 'b.G:2', times = 2 }"
            )
        );
    }
}
