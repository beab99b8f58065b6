//! Simplifications that the minimiser tries on a plan, one at a time: fewer members, shorter times and default
//! settings.

use gatehouse_clients::plan::{Client, Cluster, Fault, Network, Plan, Span, Step, Tokens};
use gatehouse_judge::record::Op;

/// Function that returns candidate plans, each of which differs from the given plan by one simplification.
type Kind = fn(&Plan) -> Vec<Plan>;

/// All simplifiers, in the order in which they are tried.
pub(super) const KINDS: [Kind; 5] = [frame, all_times, clients, steps, faults];

/// Returns one copy of `plan` per element of `changes`, with only that change applied.
fn changed(plan: &Plan, changes: &[&dyn Fn(&mut Plan)]) -> Vec<Plan> {
    let change = |change: &&dyn Fn(&mut Plan)| {
        let mut plan = plan.clone();
        change(&mut plan);
        plan
    };
    changes.iter().map(change).collect()
}

fn frame(plan: &Plan) -> Vec<Plan> {
    let plain = Cluster::default();
    changed(
        plan,
        &[
            &|plan| {
                plan.cluster = Cluster {
                    members: plan.cluster.members,
                    spares: plan.cluster.spares,
                    ..Cluster::default()
                };
                plan.network = Network::default();
                plan.tokens = Tokens::default();
            },
            &|plan| plan.cluster.members = 1,
            &|plan| plan.cluster.members = plan.cluster.members.min(3),
            &|plan| plan.cluster.spares = 0,
            &|plan| plan.cluster.drift_ppm = Vec::new(),
            &|plan| plan.cluster.snapshot_count = plain.snapshot_count,
            &|plan| plan.cluster.snapshot_part_bytes = plain.snapshot_part_bytes,
            &|plan| plan.cluster.compare_ms = 0,
            &|plan| plan.cluster.compare_at_start = false,
            &|plan| plan.cluster.retention = None,
            &|plan| {
                plan.cluster.heartbeat_ms = plain.heartbeat_ms;
                plan.cluster.election_ms = plain.election_ms;
            },
            &|plan| plan.tokens = Tokens::default(),
            &|plan| plan.cluster.sync_ms = None,
            &|plan| plan.cluster.row_us = None,
            &|plan| plan.network.bandwidth_kbit = None,
            &|plan| plan.network.loss = 0.0,
            &|plan| plan.network = Network::default(),
        ],
    )
}

/// Returns a copy of `plan` with all step delays and fault start times halved.
fn all_times(plan: &Plan) -> Vec<Plan> {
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
    changed(plan, &[&halve_all])
}

fn half(span: Span) -> Span {
    Span {
        low: span.low / 2,
        high: span.high / 2,
    }
}

fn clients(plan: &Plan) -> Vec<Plan> {
    let mut plans = Vec::new();
    for at in 0..plan.clients.len() {
        let on = |change: &dyn Fn(&mut Client)| {
            let mut plan = plan.clone();
            change(&mut plan.clients[at]);
            plan
        };
        plans.push(on(&|client| client.retry = false));
        plans.push(on(&|client| {
            client.copies = client.copies.map(|copies| copies / 2);
        }));
    }
    plans
}

fn steps(plan: &Plan) -> Vec<Plan> {
    let mut plans = Vec::new();
    for (client, at) in (0..plan.clients.len())
        .flat_map(|c| (0..plan.clients[c].steps.len()).map(move |at| (c, at)))
    {
        let on = |change: &dyn Fn(&mut Step)| {
            let mut plan = plan.clone();
            change(&mut plan.clients[client].steps[at]);
            plan
        };
        plans.extend([
            on(&|step| step.when.repeat = None),
            on(&|step| step.when.repeat = step.when.repeat.map(|times| times / 2)),
            on(&|step| step.when.after_ms = None),
            on(&|step| step.when.after_ms = step.when.after_ms.map(half)),
            on(&|step| step.when.timeout_ms = None),
            on(&|step| step.when.member = None),
            on(&|step| step.when.label = None),
        ]);
        for op in plainer_ops(&plan.clients[client].steps[at].op) {
            plans.push(on(&|step| step.op = op.clone()));
        }
    }
    plans
}

/// Returns simpler variants of `op`: a put or get without its options, or parts of a transaction.
fn plainer_ops(op: &Op) -> Vec<Op> {
    match op {
        Op::Put { key, value, .. } => vec![Op::Put {
            key: key.clone(),
            value: value.clone(),
            prev_kv: false,
            lease: 0,
        }],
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
            let mut plainer = success.clone();
            plainer.extend(failure.iter().cloned());
            plainer.extend([
                txn(&[], success, failure),
                txn(compare, &[], failure),
                txn(compare, success, &[]),
            ]);
            for at in 0..success.len() {
                plainer.push(txn(
                    compare,
                    &[&success[..at], &success[at + 1..]].concat(),
                    failure,
                ));
            }
            for at in 0..failure.len() {
                plainer.push(txn(
                    compare,
                    success,
                    &[&failure[..at], &failure[at + 1..]].concat(),
                ));
            }
            plainer
        }
        _ => Vec::new(),
    }
}

fn faults(plan: &Plan) -> Vec<Plan> {
    let mut plans = Vec::new();
    for at in 0..plan.faults.len() {
        let on = |change: &dyn Fn(&mut Fault)| {
            let mut plan = plan.clone();
            change(&mut plan.faults[at]);
            plan
        };
        plans.push(on(&|fault| fault.when.at_ms = Span::default()));
        plans.push(on(&|fault| fault.when.at_ms = half(fault.when.at_ms)));
        plans.push(on(&|fault| fault.when.for_ms = fault.when.for_ms.map(half)));
    }
    plans
}
