//! Generates the plans that fill etcd's database up to its quota, call the full store, and free the space as an operator would.
//!
//! There is one member, one client and no fault, because the cluster stays unwritable if a step of the recovery fails.

use super::calls::requests::{RequestGenerator, lease_call};
use super::ops::{plain_delete, plain_put};
use super::steps::{ANY_MEMBER, after, new_client, repeated};
use crate::plan::{EtcdLimit, Plan, RelativeRevision};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

const VALUE_KIB: u16 = 8;

/// Pause in which etcd commits its database and finishes a compaction, in milliseconds.
const COMMIT_MS: u64 = 300;

/// Fills an empty plan.
pub(super) fn plan(mut plan: Plan, rng: &mut Rng) -> Plan {
    let quota_kib = rng.logarithmic(128, 511);
    plan.etcd.insert(EtcdLimit::QuotaKib, quota_kib);
    (plan.cluster.members, plan.liveness) = (1, None);
    let mut requests = RequestGenerator::new(0.2, rng);
    let mut calls =
        |count| Vec::from_iter((0..count).map(|_| after(0, 20, call(&mut requests, rng))));
    let fill = plain_put("large", &"x".repeat(usize::from(VALUE_KIB) << 10));
    let settled = |op| after(COMMIT_MS, COMMIT_MS, op);
    let mut compaction = settled(Op::Compact { revision: 0 });
    compaction.when.at_revision = Some(RelativeRevision::Latest(0));
    let steps = [
        calls(10),
        vec![
            repeated(fill, quota_kib / u64::from(VALUE_KIB), 10),
            settled(Op::Status {}),
        ],
        calls(40),
        vec![
            settled(plain_delete("large")),
            compaction,
            settled(Op::Defragment {}),
            settled(Op::AlarmDisarm { of: 1 }),
        ],
        calls(10),
    ];
    plan.clients
        .push(new_client("operator", ANY_MEMBER, steps.concat()));
    plan
}

fn call(requests: &mut RequestGenerator, rng: &mut Rng) -> Op {
    match rng.between(1, 10) {
        1 => requests.put(rng),
        2 => requests.get(true, rng),
        3 => RequestGenerator::delete(rng),
        4 => lease_call(rng),
        5 => Op::Status {},
        6 => Op::Alarms {},
        7 => Op::AlarmDisarm { of: 1 },
        _ => requests.txn(1, rng),
    }
}
