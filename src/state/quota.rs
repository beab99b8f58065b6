//! The space that counts towards the quota, and how much of it an operation needs.

use super::command::{Op, Put, Txn, TxnOp};
use super::{KvValueSource, State, Version, v2};

/// Size that a lease counts.
const LEASE_BYTES: usize = 128;

/// Upper bound on what the store adds to the key and value of a version.
const VERSION_OVERHEAD_BYTES: usize = 64;

/// The space that an operation needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Growth {
    /// Size of the new keys, values and leases. The quota must have room for them.
    pub(crate) bytes: usize,
    /// Upper bound on what the operation adds besides.
    pub(crate) overhead: usize,
    /// Number of puts that store the previous value again. Only [`State::copied_bytes`] knows its size.
    pub(crate) copied_values: usize,
    pub(crate) is_v2: bool,
}

/// Returns the size of the value that a put stores again.
type CopySize<'a> = &'a dyn Fn(&Put) -> usize;

impl Growth {
    fn combine(self, other: Growth, combine: fn(usize, usize) -> usize) -> Growth {
        Growth {
            bytes: combine(self.bytes, other.bytes),
            overhead: combine(self.overhead, other.overhead),
            copied_values: combine(self.copied_values, other.copied_values),
            is_v2: false,
        }
    }

    fn of_put(put: &Put, copy_bytes: CopySize<'_>) -> Growth {
        Growth {
            bytes: put.key.len()
                + if put.ignore_value {
                    copy_bytes(put)
                } else {
                    put.value.len()
                },
            overhead: VERSION_OVERHEAD_BYTES,
            copied_values: put.ignore_value.into(),
            is_v2: false,
        }
    }

    /// Returns the larger need of the two branches, or `None` if neither has a put.
    fn of_txn(txn: &Txn, copy_bytes: CopySize<'_>) -> Option<Growth> {
        let of_op = |op: &TxnOp| match op {
            TxnOp::Put(put) => Some(Growth::of_put(put, copy_bytes)),
            TxnOp::Txn(nested) => Growth::of_txn(nested, copy_bytes),
            TxnOp::Range(_) | TxnOp::DeleteRange(_) => None,
        };
        let of_branch = |ops: &Vec<TxnOp>| {
            ops.iter()
                .filter_map(of_op)
                .reduce(|a, b| a.combine(b, usize::saturating_add))
        };
        let branches = [&txn.success, &txn.failure]
            .into_iter()
            .filter_map(of_branch);
        branches.reduce(|a, b| a.combine(b, usize::max))
    }

    fn of_v2(write: &v2::KeyWrite) -> Option<Growth> {
        let path = write.path.as_bytes();
        // The write may create each of its directories, and a POST adds a name.
        let directories = (0..path.len()).filter(|end| path[*end] == b'/');
        let nodes = directories.chain([path.len()]);
        let is_renewal = write.refresh && write.action() != v2::V2EventAction::Create;
        (write.method != v2::V2WriteMethod::Delete && !is_renewal).then_some(Growth {
            bytes: nodes.map(|len| len + v2::NODE_BYTES).sum::<usize>() + write.value.len(),
            // The path of a POST counts for its directory and for its key.
            overhead: path.len() + VERSION_OVERHEAD_BYTES,
            copied_values: 0,
            is_v2: true,
        })
    }
}

impl Op {
    /// Returns the space for a put, a transaction that contains a put, a lease grant or a v2 write. Deletions and
    /// revocations need none, because they take extra space only until the next compaction.
    pub(crate) fn growth(&self) -> Option<Growth> {
        self.growth_with(&|_| 0)
    }

    fn growth_with(&self, copy_bytes: CopySize<'_>) -> Option<Growth> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "few operations add data")]
        match self {
            Op::Put(put) => Some(Growth::of_put(put, copy_bytes)),
            Op::Txn(txn) => Growth::of_txn(txn, copy_bytes),
            Op::LeaseGrant(_) => Some(Growth {
                bytes: LEASE_BYTES,
                ..Growth::default()
            }),
            Op::V2(command) => match &command.op {
                v2::Op::Write(write) => Growth::of_v2(write),
                op => Some(Growth {
                    bytes: op.auth_bytes_max(),
                    is_v2: true,
                    ..Growth::default()
                })
                .filter(|growth| growth.bytes > 0),
            },
            _ => None,
        }
    }

    /// Whether the alarm NOSPACE stops the operation. It does not concern the v2 API.
    pub fn grows(&self) -> bool {
        !matches!(self, Op::V2(_)) && self.growth().is_some()
    }

    /// Returns the size of the keys, values and leases that the request adds, without the values that it copies.
    pub(crate) fn added_bytes(&self) -> usize {
        self.growth().map_or(0, |growth| growth.bytes)
    }
}

impl State {
    /// Returns the size of the values that `op` would store again.
    pub(crate) fn copied_bytes(&self, op: &Op, values: &dyn KvValueSource) -> usize {
        // A failed read stops the member.
        let len_of = |put: &Put| values.value_len(self.kv.newest(&put.key)?.at).ok();
        let growth = op.growth_with(&|put| len_of(put).unwrap_or(0));
        growth.map_or(0, |growth| growth.bytes) - op.added_bytes()
    }

    /// If `op`, a request of `request_bytes`, adds a user, a role or a grant, returns the size of all users and roles then.
    pub(crate) fn auth_bytes_after(&self, op: &Op, request_bytes: usize) -> Option<usize> {
        self.auth.total_bytes_after(op, request_bytes)
    }

    /// Whether leases and v2 data count towards the quota.
    pub(crate) fn counts_all_data(&self) -> bool {
        self.version >= Version::V0_6
    }

    /// Returns the space that counts towards the quota beside the versions of keys.
    pub(crate) fn other_quota_bytes(&self) -> usize {
        match self.counts_all_data() {
            true => self.kv.leases.count() * LEASE_BYTES + self.v2().quota_bytes(),
            false => 0,
        }
    }
}
