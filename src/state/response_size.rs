//! Measures the keys and values that a request reads, so that a member can refuse a response before it builds it.

use super::command::{DeleteRange, KeyAndRangeEnd, Op, Put, Range, TxnOp};
use super::outcome::{TxnOpResponse, TxnResponse};
use super::record::KvRevision;
use super::values::{KvValueReadError, KvValueSource};
use super::{State, kv};
use bytes::Bytes;
use std::cell::Cell;

/// Size of the keys and values in one response. A gRPC message cannot be larger.
pub(crate) const RESPONSE_BYTES_MAX: usize = i32::MAX as usize;

/// A source of values that fails once a read has loaded more than a limit.
pub(crate) struct MeteredValues<'a> {
    values: &'a dyn KvValueSource,
    limit: usize,
    bytes: Cell<usize>,
    /// If this is false, every value is counted and returned empty.
    keeps_values: bool,
}

impl<'a> MeteredValues<'a> {
    pub(crate) fn new(values: &'a dyn KvValueSource, limit: usize) -> MeteredValues<'a> {
        MeteredValues {
            values,
            limit,
            bytes: Cell::new(0),
            keeps_values: true,
        }
    }

    /// Returns the size of what was loaded, or `None` if it exceeds the limit.
    pub(crate) fn bytes(&self) -> Option<usize> {
        Some(self.bytes.get()).filter(|bytes| *bytes <= self.limit)
    }
}

impl KvValueSource for MeteredValues<'_> {
    fn value(&self, at: KvRevision) -> Result<Bytes, KvValueReadError> {
        let value = self.values.value(at)?;
        self.count(value.len())?;
        Ok(if self.keeps_values {
            value
        } else {
            Bytes::new()
        })
    }

    fn count(&self, bytes: usize) -> Result<(), KvValueReadError> {
        self.bytes.set(self.bytes.get().saturating_add(bytes));
        self.bytes().map(drop).ok_or_else(|| KvValueReadError {
            at: KvRevision::default(),
            cause: "the read exceeds its limit".to_owned(),
        })
    }
}

/// The reads of a request that end up in its response.
pub(crate) struct ReturnedReads {
    /// For a transaction, one list for each branch. Both branches of a nested transaction count.
    branches: [Vec<Range>; 2],
}

impl ReturnedReads {
    pub(crate) fn of_range(range: &Range) -> ReturnedReads {
        ReturnedReads {
            branches: [vec![range.clone()], Vec::new()],
        }
    }

    pub(crate) fn of_branches(branches: [&[TxnOp]; 2]) -> ReturnedReads {
        let list = |ops| {
            let mut reads = Vec::new();
            add_reads(ops, &mut reads);
            reads
        };
        ReturnedReads {
            branches: branches.map(list),
        }
    }

    /// Returns `None` if the response to the write `op` has no keys.
    pub(crate) fn of_write(op: &Op) -> Option<ReturnedReads> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "the size decides no entry")]
        let reads = match op {
            Op::Put(put) => ReturnedReads::of_range(&previous_of_put(put)?),
            Op::DeleteRange(delete) => ReturnedReads::of_range(&previous_of_deletion(delete)?),
            Op::Txn(txn) => ReturnedReads::of_branches([&txn.success, &txn.failure]),
            _ => return None,
        };
        Some(reads).filter(|it| it.ranges().next().is_some())
    }

    pub(crate) fn ranges(&self) -> impl Iterator<Item = &Range> {
        self.branches.iter().flatten()
    }
}

fn add_reads(ops: &[TxnOp], reads: &mut Vec<Range>) {
    for op in ops {
        match op {
            TxnOp::Range(range) => reads.push(range.clone()),
            TxnOp::Put(put) => reads.extend(previous_of_put(put)),
            TxnOp::DeleteRange(delete) => reads.extend(previous_of_deletion(delete)),
            TxnOp::Txn(txn) => {
                add_reads(&txn.success, reads);
                add_reads(&txn.failure, reads);
            }
        }
    }
}

fn previous_of_put(put: &Put) -> Option<Range> {
    put.prev_kv
        .then(|| read_of(KeyAndRangeEnd::single(&put.key)))
}

fn previous_of_deletion(delete: &DeleteRange) -> Option<Range> {
    delete.prev_kv.then(|| read_of(delete.range.clone()))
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
    /// Returns the size of the larger branch of `reads`, or `None` if it exceeds `limit`. Needs memory only for the keys
    /// of one read.
    pub(crate) fn response_bytes(
        &self,
        reads: &ReturnedReads,
        values: &dyn KvValueSource,
        limit: usize,
    ) -> Option<usize> {
        let measure = |branch: &Vec<Range>| {
            let meter = MeteredValues {
                keeps_values: false,
                ..MeteredValues::new(values, limit)
            };
            for range in branch {
                // A future revision may exist when a write is applied. The request itself reports any error.
                let revision = range.revision.min(self.kv.revision);
                drop(kv::read_range(
                    &self.kv,
                    &Range {
                        revision,
                        ..range.clone()
                    },
                    &meter,
                ));
                meter.bytes()?;
            }
            meter.bytes()
        };
        Some(measure(&reads.branches[0])?.max(measure(&reads.branches[1])?))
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
