//! Evaluates the comparisons of a transaction, following etcd's `server/etcdserver/txn/txn.go`.

use super::super::command::{Compare, CompareOperand, CompareOperator, Txn};
use super::super::values::{ByteUse, KEY_BYTES, KvValueReadError, KvValueSource, load};
use super::index::{KvIndex, ReadRevision};
use super::version::LiveKeyMetadata;
use std::cmp::Ordering;
use std::ops::ControlFlow;

/// Whether every comparison of `txn` holds for the current keys.
pub(super) fn all_hold(
    kv: &KvIndex,
    txn: &Txn,
    values: &dyn KvValueSource,
) -> Result<bool, KvValueReadError> {
    for compare in &txn.compares {
        if !holds(kv, compare, values)? {
            return Ok(false);
        }
    }
    Ok(true)
}

fn holds(
    kv: &KvIndex,
    compare: &Compare,
    values: &dyn KvValueSource,
) -> Result<bool, KvValueReadError> {
    let holds_for = |key: &[u8], meta| {
        values.count(KEY_BYTES + key.len(), ByteUse::Examined)?;
        let ordering = ordering(&compare.operand, meta, values)?;
        Ok(satisfies(compare.relation, ordering))
    };
    let mut result = Ok(holds_for_absent(compare));
    kv.visit(&compare.range, ReadRevision::Newest, |key, meta| {
        result = holds_for(key, meta);
        match result {
            Ok(true) => ControlFlow::Continue(()),
            Ok(false) | Err(_) => ControlFlow::Break(()),
        }
    });
    result
}

/// Evaluates a comparison for a key that does not exist. All numeric fields of such a key count as zero. A comparison
/// of the value always fails, because a missing value is not the same as an empty value.
fn holds_for_absent(compare: &Compare) -> bool {
    match compare.operand {
        CompareOperand::Version(operand)
        | CompareOperand::Create(operand)
        | CompareOperand::Mod(operand)
        | CompareOperand::Lease(operand) => satisfies(compare.relation, 0.cmp(&operand)),
        CompareOperand::Value(_) => false,
    }
}

fn ordering(
    operand: &CompareOperand,
    meta: LiveKeyMetadata,
    values: &dyn KvValueSource,
) -> Result<Ordering, KvValueReadError> {
    Ok(match operand {
        CompareOperand::Version(operand) => meta.version.cmp(operand),
        CompareOperand::Create(operand) => meta.create_revision.cmp(operand),
        CompareOperand::Mod(operand) => meta.at.main.cmp(operand),
        CompareOperand::Lease(operand) => meta.lease.cmp(operand),
        CompareOperand::Value(operand) => load(values, meta.at, ByteUse::Examined)?.cmp(operand),
    })
}

fn satisfies(relation: CompareOperator, ordering: Ordering) -> bool {
    match relation {
        CompareOperator::Equal => ordering.is_eq(),
        CompareOperator::NotEqual => ordering.is_ne(),
        CompareOperator::Greater => ordering.is_gt(),
        CompareOperator::Less => ordering.is_lt(),
    }
}
