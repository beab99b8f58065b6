//! Measures the keys and values that a write would load, so that a member can reserve its response, or refuse it, before
//! it is proposed.

use super::command::{CompareOperand, DeleteRange, KeyAndRangeEnd, Op, Put, Range, Txn, TxnOp};
use super::outcome::{TxnOpResponse, TxnResponse};
use super::values::KvValueSource;
use super::{State, kv};

/// Size of the keys and values in one response. A gRPC message cannot be larger.
pub(crate) const RESPONSE_BYTES_MAX: usize = i32::MAX as usize;

/// The reads that applying a write may make.
#[derive(Default)]
pub(crate) struct WriteReads {
    /// The reads that end up in the response, for each branch. Both branches of a nested transaction count.
    returned: [Vec<Range>; 2],
    /// The reads for comparisons, and for puts that keep the value.
    others: Vec<Range>,
    /// Size of the puts so far, which a later read may return.
    put_bytes: usize,
    /// Upper bound on the size of what the write reads of its own puts.
    reread_bytes: usize,
}

/// The bytes that applying a write would load.
pub(crate) struct WriteCost {
    /// Those in its response.
    pub(crate) returned: usize,
    /// All of them.
    pub(crate) loaded: usize,
}

impl WriteReads {
    /// Returns `None` if the write `op` loads no value, and looks only at single keys.
    pub(crate) fn of(op: &Op) -> Option<WriteReads> {
        let mut reads = WriteReads::default();
        #[expect(clippy::wildcard_enum_match_arm, reason = "the size decides no entry")]
        match op {
            Op::Put(put) => reads.add_put(put, 0),
            Op::DeleteRange(delete) => reads.add_deletion(delete, 0),
            Op::Txn(txn) => reads.add_txn(txn, [0, 1]),
            _ => return None,
        }
        Some(reads).filter(|it| it.ranges().next().is_some())
    }

    pub(crate) fn ranges(&self) -> impl Iterator<Item = &Range> {
        self.returned.iter().flatten().chain(&self.others)
    }

    /// `branches` are the positions in `returned` for the two branches of `txn`.
    fn add_txn(&mut self, txn: &Txn, branches: [usize; 2]) {
        for compare in &txn.compares {
            let keys_only = !matches!(compare.operand, CompareOperand::Value(_));
            if !(keys_only && compare.range.is_single()) {
                let read = read_of(compare.range.clone());
                self.others.push(Range { keys_only, ..read });
            }
        }
        for (ops, branch) in [&txn.success, &txn.failure].into_iter().zip(branches) {
            for op in ops {
                match op {
                    TxnOp::Range(range) => {
                        self.reread_bytes += self.put_bytes;
                        self.returned[branch].push(range.clone());
                    }
                    TxnOp::Put(put) => self.add_put(put, branch),
                    TxnOp::DeleteRange(delete) => self.add_deletion(delete, branch),
                    TxnOp::Txn(nested) => self.add_txn(nested, [branch; 2]),
                }
            }
        }
    }

    fn add_put(&mut self, put: &Put, branch: usize) {
        self.put_bytes += put.key.len() + put.value.len();
        let previous = || read_of(KeyAndRangeEnd::single(&put.key));
        if put.prev_kv {
            self.returned[branch].push(previous());
        } else if put.ignore_value {
            self.others.push(previous());
        }
    }

    fn add_deletion(&mut self, delete: &DeleteRange, branch: usize) {
        self.returned[branch].extend(delete.prev_kv.then(|| read_of(delete.range.clone())));
    }
}

fn read_of(range: KeyAndRangeEnd) -> Range {
    Range {
        range,
        ..Range::default()
    }
}

impl TxnResponse {
    /// Whether reads were dropped at apply, because the keys had grown beyond the limit since they were measured.
    pub(crate) fn lacks_reads(&self) -> bool {
        self.responses.iter().any(|response| match response {
            TxnOpResponse::Range(found) => found.more && found.kvs.is_empty(),
            TxnOpResponse::Txn(nested) => nested.lacks_reads(),
            TxnOpResponse::Put(_) | TxnOpResponse::DeleteRange(_) => false,
        })
    }
}

impl State {
    /// Returns the cost of a write with these `reads`, without loading a value. It may stop counting beyond `limit`.
    pub(crate) fn write_cost(
        &self,
        reads: &WriteReads,
        values: &dyn KvValueSource,
        limit: usize,
    ) -> WriteCost {
        let measure = |ranges: &Vec<Range>| {
            let add = |bytes: usize, range| match limit.checked_sub(bytes) {
                Some(room) => bytes + kv::read_bytes(&self.kv, range, values, room),
                None => bytes,
            };
            ranges.iter().fold(0, add)
        };
        let returned = measure(&reads.returned[0]).max(measure(&reads.returned[1]));
        let loaded = returned + measure(&reads.others) + reads.reread_bytes;
        WriteCost { returned, loaded }
    }
}

#[cfg(test)]
mod tests {
    use super::super::digest::TxnDigest;
    use super::super::{KeyValue, RangeResult, StateMeta};
    use super::*;

    #[test]
    fn reads_beyond_the_room_of_a_response_are_dropped_at_apply() {
        let mut digest = TxnDigest::begin(&StateMeta::default(), 1, 2_500);
        let lacks_read = |value_bytes: usize| {
            let kv = KeyValue {
                key: "k".into(),
                value: vec![0; value_bytes].into(),
                create_revision: 1,
                mod_revision: 1,
                version: 1,
                lease: 0,
            };
            let mut read = TxnOpResponse::Range(RangeResult {
                kvs: vec![kv],
                more: false,
                count: 1,
            });
            digest.operation(&mut read);
            let nested = TxnResponse {
                succeeded: true,
                responses: vec![read],
            };
            TxnResponse {
                succeeded: true,
                responses: vec![TxnOpResponse::Txn(nested)],
            }
            .lacks_reads()
        };
        assert_eq!(
            [1_000, 1_000, 1_000, 0].map(lacks_read),
            [false, false, true, true]
        );
    }
}
