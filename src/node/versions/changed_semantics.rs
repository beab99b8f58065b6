//! Identifies requests that every member can decode, but that builds before 0.1.0 apply differently. A member that
//! sends no version might be such a build, so these requests are rejected until every member sends a version.

use crate::state::{Caller, CallerIdentity, DeleteRange, MemberOp, Op, Range, State, Txn, TxnOp};

/// Returns whether members of all versions would produce the same result if they applied `op` to `state` on behalf of
/// `caller`.
pub(super) fn applies_identically(state: &State, caller: &Caller, op: &Op) -> bool {
    if let Op::Member(MemberOp::Alarm(change)) = op {
        // Earlier builds accepted alarms only for existing members.
        return caller.identity == CallerIdentity::Internal || state.member(change.id).is_some();
    }
    // Earlier builds allowed an empty range only for administrators.
    !has_empty_range(op) || state.is_unrestricted(caller)
}

fn has_empty_range(op: &Op) -> bool {
    if let Op::DeleteRange(delete) = op {
        return delete.range.is_empty();
    }
    matches!(op, Op::Txn(txn) if txn_has_empty_range(txn))
}

fn txn_has_empty_range(txn: &Txn) -> bool {
    let mut compares = txn.compares.iter();
    let mut ops = txn.success.iter().chain(&txn.failure);
    compares.any(|compare| compare.range.is_empty())
        || ops.any(|op| match op {
            TxnOp::Range(Range { range, .. }) | TxnOp::DeleteRange(DeleteRange { range, .. }) => {
                range.is_empty()
            }
            TxnOp::Txn(inner) => txn_has_empty_range(inner),
            TxnOp::Put(_) => false,
        })
}
