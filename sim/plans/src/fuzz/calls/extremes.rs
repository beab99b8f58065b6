//! Gives a call a revision, limit, TTL or lease ID at the edge of its valid range, or beyond it.

use crate::rng::Rng;
use gatehouse_judge::record::{Op, WatchRequest};

/// Replaces one of the numbers in `op`, if it has any.
pub(in crate::fuzz) fn set_extreme_argument(op: &mut Op, rng: &mut Rng) {
    let far = rng.logarithmic(1, 1 << 62).cast_signed();
    let mut numbers = numbers(op);
    if let Some(at) = rng.pick(&Vec::from_iter(0..numbers.len())) {
        *numbers[*at] = rng.one_of(&[-1, -1, -2, -far, far, i64::MIN, i64::MAX]);
    }
}

fn numbers(op: &mut Op) -> Vec<&mut i64> {
    match op {
        Op::Get {
            limit,
            revision,
            options: None,
            ..
        } => vec![limit, revision],
        Op::Get {
            limit,
            revision,
            options: Some(options),
            ..
        } => vec![
            limit,
            revision,
            &mut options.min_mod_revision,
            &mut options.max_mod_revision,
            &mut options.min_create_revision,
            &mut options.max_create_revision,
        ],
        Op::Watch(WatchRequest { start_revision, .. }) => {
            vec![start_revision]
        }
        Op::Compact { revision } | Op::HashKvAt { revision } => vec![revision],
        Op::LeaseGrant { lease, ttl } => vec![lease, ttl],
        Op::Put { lease, .. }
        | Op::LeaseRevoke { lease }
        | Op::LeaseKeepAlive { lease }
        | Op::LeaseTimeToLive { lease, .. } => vec![lease],
        Op::Txn {
            success, failure, ..
        } => Vec::from_iter(success.iter_mut().chain(failure).flat_map(numbers)),
        _ => Vec::new(),
    }
}
