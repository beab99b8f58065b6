//! Generates reads, writes, transactions and compactions. The key set is small so that requests overlap, and range ends
//! and revisions vary widely to hit edge cases.

use super::request::Request;
use crate::rng::Rng;
use bytes::Bytes;
use gatehouse::pb::etcdserverpb as pb;
use pb::request_op::Request as Op;

const KEYS: [&[u8]; 12] = [
    b"a", b"a", b"a\0", b"ab", b"b", b"b", b"b\xff", b"c", b"d", b"\0", b"\xff", b"",
];
/// Values for the `range_end` field of generated requests. The empty value selects a single key, and `\0` means that
/// the range has no upper bound. The other values sort before or after the keys that the test uses.
const ENDS: [&[u8]; 11] = [
    b"", b"", b"\0", b"a", b"a\0", b"b", b"b", b"c", b"d", b"d", b"\xff",
];
const VALUES: [&str; 5] = ["", "1", "2", "3", "longer"];

/// Current revision and compaction revision of the store.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ReadableRevisionRange {
    pub(super) revision: i64,
    pub(super) compacted: i64,
}

impl ReadableRevisionRange {
    /// Returns a random revision for a request. It usually lies between the compaction revision and the current
    /// revision, so that the server can read it.
    fn random_revision(self, rng: &mut Rng) -> i64 {
        let span = usize::try_from(self.revision - self.compacted).unwrap_or(0) + 1;
        let inside = self.compacted + i64::try_from(rng.below(span.max(1))).unwrap();
        match rng.below(12) {
            0 => self.revision + 1,
            1 => self.compacted - 1,
            2 => self.compacted,
            3 => self.revision,
            4 => rng.pick(&[-1, -7, 1, i64::MAX, i64::MIN]),
            _ => inside,
        }
    }
}

/// Generates a random KV request.
pub(super) fn random_request(rng: &mut Rng, revisions: ReadableRevisionRange) -> Request {
    match rng.below(100) {
        0..38 => range_request(rng, revisions).into(),
        38..40 => unusual_sort_request(rng, revisions).into(),
        40..58 => put(rng).into(),
        58..70 => delete(rng).into(),
        70..97 => transaction(rng, revisions, 2).into(),
        _ => pb::CompactionRequest {
            revision: revisions.random_revision(rng),
            physical: rng.chance(50),
        }
        .into(),
    }
}

/// Returns a random key and range end. The end is usually after the key.
pub(super) fn range(rng: &mut Rng) -> (Bytes, Bytes) {
    let key = rng.pick(&KEYS);
    // Retry once to make the empty key less frequent.
    let key = if key.is_empty() { rng.pick(&KEYS) } else { key };
    let mut range_end = rng.pick(&ENDS);
    if range_end <= key && range_end.len() + key.len() > 1 && rng.chance(75) {
        range_end = rng.pick(&ENDS);
    }
    (Bytes::from_static(key), Bytes::from_static(range_end))
}

/// Generates a random put request.
pub(super) fn put(rng: &mut Rng) -> pb::PutRequest {
    let (key, _) = range(rng);
    let ignore_value = rng.chance(8);
    let ignore_lease = rng.chance(8);
    let value = if ignore_value && rng.chance(80) {
        Bytes::new()
    } else if rng.chance(1) && rng.chance(15) {
        Bytes::from(vec![b'x'; 1_700_000]) // Above --max-request-bytes, but within the gRPC message size limit.
    } else {
        Bytes::from(rng.pick(&VALUES))
    };
    pb::PutRequest {
        key,
        value,
        lease: if rng.chance(4) { 7 } else { 0 },
        prev_kv: rng.chance(30),
        ignore_value,
        ignore_lease,
    }
}

fn delete(rng: &mut Rng) -> pb::DeleteRangeRequest {
    let (key, range_end) = range(rng);
    pb::DeleteRangeRequest {
        key,
        range_end,
        prev_kv: rng.chance(40),
    }
}

/// Generates a range request with unusual sort options. There are two kinds. One has an invalid sort order. The other
/// has a sort target and a limit, but no sort order.
///
/// An invalid sort target is never generated, because it crashes etcd before 3.6.0 (issue 13554).
fn unusual_sort_request(rng: &mut Rng, revisions: ReadableRevisionRange) -> pb::RangeRequest {
    let read = range_request(rng, revisions);
    if rng.chance(30) {
        return pb::RangeRequest {
            sort_order: 9,
            ..read
        };
    }
    pb::RangeRequest {
        sort_order: 0,
        sort_target: rng.pick(&[1, 2, 3, 4]),
        limit: rng.pick(&[1, 2, 3]),
        ..read
    }
}

fn range_request(rng: &mut Rng, revisions: ReadableRevisionRange) -> pb::RangeRequest {
    let (key, range_end) = range(rng);
    let limit = rng.pick(&[0, 0, 0, 1, 2, 3, 100, -1]);
    let sort_target = rng.pick(&[0, 0, 1, 2, 3, 4]);
    let sort_order = match rng.pick(&[0, 0, 1, 2, 2]) {
        // Only `unusual_sort_request` generates a sort target and a limit without a sort order.
        0 if sort_target != 0 && limit > 0 => 1,
        order => order,
    };
    let bound = |rng: &mut Rng| {
        if rng.chance(8) {
            revisions.random_revision(rng)
        } else {
            0
        }
    };
    pb::RangeRequest {
        key,
        range_end,
        limit,
        revision: if rng.chance(25) {
            revisions.random_revision(rng)
        } else {
            0
        },
        sort_order,
        sort_target,
        serializable: rng.chance(30),
        keys_only: rng.chance(15),
        count_only: rng.chance(15),
        min_mod_revision: bound(rng),
        max_mod_revision: bound(rng),
        min_create_revision: bound(rng),
        max_create_revision: bound(rng),
    }
}

fn compare(rng: &mut Rng, revisions: ReadableRevisionRange) -> pb::Compare {
    use pb::compare::TargetUnion;
    let (key, range_end) = range(rng);
    let range_end = if rng.chance(70) {
        Bytes::new()
    } else {
        range_end
    };
    let target = rng.pick(&[0, 1, 2, 3, 3, 4]);
    let union = match if rng.chance(4) { 9 } else { target } {
        0 => Some(TargetUnion::Version(rng.pick(&[0, 1, 2]))),
        1 => Some(TargetUnion::CreateRevision(revisions.random_revision(rng))),
        2 => Some(TargetUnion::ModRevision(revisions.random_revision(rng))),
        3 => Some(TargetUnion::Value(rng.pick(&VALUES).into())),
        4 => Some(TargetUnion::Lease(rng.pick(&[0, 7]))),
        // A compare without a target value.
        _ => None,
    };
    pb::Compare {
        result: rng.pick(&[0, 0, 1, 2, 3]),
        target,
        key,
        range_end,
        target_union: union,
    }
}

fn transaction(rng: &mut Rng, revisions: ReadableRevisionRange, depth: usize) -> pb::TxnRequest {
    // About a third of the transactions are read-only, which takes a different path through the server.
    let reads_only = rng.chance(30);
    let branch = |rng: &mut Rng| {
        let length = rng.pick(&[0, 1, 1, 2, 3]);
        (0..length)
            .map(|_| op(rng, revisions, depth, reads_only))
            .collect()
    };
    let compares = rng.pick(&[0, 0, 1, 1, 2]);
    pb::TxnRequest {
        compare: (0..compares).map(|_| compare(rng, revisions)).collect(),
        success: branch(rng),
        failure: branch(rng),
    }
}

fn op(
    rng: &mut Rng,
    revisions: ReadableRevisionRange,
    depth: usize,
    reads_only: bool,
) -> pb::RequestOp {
    let request = match rng.below(40) {
        _ if reads_only => Some(Op::RequestRange(range_request(rng, revisions))),
        0 => None,
        1..11 => Some(Op::RequestRange(range_request(rng, revisions))),
        11..24 => Some(Op::RequestPut(put(rng))),
        24..31 => Some(Op::RequestDeleteRange(delete(rng))),
        _ if depth == 0 => Some(Op::RequestPut(put(rng))),
        _ => Some(Op::RequestTxn(transaction(rng, revisions, depth - 1))),
    };
    pb::RequestOp { request }
}
