//! Validates the operations of steps. Rejects:
//!
//! - transactions that nest too deeply, are too large, or contain anything but key-value calls;
//! - lease ID 0, for which the server would choose the ID;
//! - watches on empty ranges.

use super::value::{CheckResult, invalid};
use gatehouse_judge::KeyRange;
use gatehouse_judge::record::{Op, WatchRequest};

/// Maximum number of comparisons in a transaction. The same limit applies to the number of operations in each branch.
/// The value equals the server's default limit.
pub(crate) const TXN_OPS_MAX: usize = 128;
/// Maximum nesting depth of transactions, counting the outermost. It is far more than real clients use, and far less
/// than the nesting limit of a protobuf message.
const TXN_DEPTH_MAX: usize = 8;

/// Maximum duration of a watch, in milliseconds. No run lasts longer.
const WATCH_MS_MAX: u64 = 3_600_000;

/// Validates the arguments of `op`. Only transactions, watches and calls that need a lease ID are checked.
/// `depth` is the nesting depth of `op`, which is 1 for an operation that is not inside a transaction.
pub(super) fn check(field: &str, op: &Op, depth: usize) -> CheckResult {
    if let Op::LeaseGrant { lease: 0, .. }
    | Op::Lock { lease: 0, .. }
    | Op::Unlock { lease: 0, .. }
    | Op::Campaign { lease: 0, .. }
    | Op::Proclaim { lease: 0, .. }
    | Op::Resign { lease: 0, .. } = op
    {
        return invalid(format!("{field}, lease"), "must not be 0");
    }
    if let Op::Get {
        count_only,
        in_parts,
        options: Some(_),
        ..
    } = op
        && (*count_only || *in_parts)
    {
        return invalid(
            format!("{field}, options"),
            "cannot be used with count_only or in_parts",
        );
    }
    if let Some(watch) = op.as_watch() {
        return check_watch(field, watch);
    }
    let Op::Txn {
        compare,
        success,
        failure,
    } = op
    else {
        return Ok(());
    };
    if depth > TXN_DEPTH_MAX {
        let problem = format!("transactions must not nest more than {TXN_DEPTH_MAX} deep");
        return invalid(field, problem);
    }
    if compare.len() > TXN_OPS_MAX {
        let problem = format!("must have at most {TXN_OPS_MAX} comparisons");
        return invalid(format!("{field}, compare"), problem);
    }
    for (name, branch) in [("success", success), ("failure", failure)] {
        let branch_field = format!("{field}, {name}");
        if branch.len() > TXN_OPS_MAX {
            let problem = format!("a branch must have at most {TXN_OPS_MAX} operations");
            return invalid(branch_field, problem);
        }
        for op in branch {
            if let Op::Get { in_parts: true, .. } = op {
                return invalid(branch_field, "in_parts cannot be used inside a transaction");
            }
            if !op.is_data() {
                return invalid(
                    branch_field,
                    "a transaction can contain only put, get, delete and txn",
                );
            }
            check(field, op, depth + 1)?;
        }
    }
    Ok(())
}

fn check_watch(field: &str, watch: &WatchRequest) -> CheckResult {
    let (key, range_end, for_ms) = (&watch.key, &watch.range_end, watch.for_ms);
    if key.is_empty() || KeyRange::new(key, range_end).is_empty() {
        return invalid(
            format!("{field}, key"),
            "a watch needs a key or a non-empty range",
        );
    }
    if !(1..=WATCH_MS_MAX).contains(&for_ms) {
        let problem = format!("must be 1 to {WATCH_MS_MAX}, not {for_ms}");
        return invalid(format!("{field}, for_ms"), problem);
    }
    Ok(())
}
