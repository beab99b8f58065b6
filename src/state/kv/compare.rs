//! Evaluates the comparisons of a transaction, following etcd's `server/etcdserver/txn/txn.go`.

use super::super::command::{Compare, Operand, Relation, Txn};
use super::super::values::{ValueError, Values};
use super::index::{KvIndex, ReadAt};
use super::version::KeyMeta;
use std::cmp::Ordering;
use std::ops::ControlFlow;

/// Whether every comparison of `txn` holds for the current keys.
pub(super) fn all_hold(kv: &KvIndex, txn: &Txn, values: &dyn Values) -> Result<bool, ValueError> {
    for compare in &txn.compares {
        if !holds(kv, compare, values)? {
            return Ok(false);
        }
    }
    Ok(true)
}

fn holds(kv: &KvIndex, compare: &Compare, values: &dyn Values) -> Result<bool, ValueError> {
    let mut metas = Vec::new();
    kv.visit(&compare.range, ReadAt::Newest, |_, meta| {
        metas.push(meta);
        ControlFlow::Continue(())
    });
    if metas.is_empty() {
        return Ok(holds_for_absent(compare));
    }
    for meta in metas {
        if !satisfies(compare.relation, ordering(&compare.operand, meta, values)?) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Evaluates a comparison on a missing key, whose numeric fields all count as zero. A missing value is not the same as
/// an empty one, so every value comparison fails.
fn holds_for_absent(compare: &Compare) -> bool {
    match compare.operand {
        Operand::Version(operand)
        | Operand::Create(operand)
        | Operand::Mod(operand)
        | Operand::Lease(operand) => satisfies(compare.relation, 0.cmp(&operand)),
        Operand::Value(_) => false,
    }
}

fn ordering(operand: &Operand, meta: KeyMeta, values: &dyn Values) -> Result<Ordering, ValueError> {
    Ok(match operand {
        Operand::Version(operand) => meta.version.cmp(operand),
        Operand::Create(operand) => meta.create_revision.cmp(operand),
        Operand::Mod(operand) => meta.at.main.cmp(operand),
        Operand::Lease(operand) => meta.lease.cmp(operand),
        Operand::Value(operand) => values.value(meta.at)?.cmp(operand),
    })
}

fn satisfies(relation: Relation, ordering: Ordering) -> bool {
    match relation {
        Relation::Equal => ordering.is_eq(),
        Relation::NotEqual => ordering.is_ne(),
        Relation::Greater => ordering.is_gt(),
        Relation::Less => ordering.is_lt(),
    }
}
