//! Generates key-value requests with all their options.

use crate::fuzz::initial_state::{KEYS, LEASES, RANGES};
use crate::plan::TXN_OPS_MAX;
use crate::rng::Rng;
use gatehouse_judge::record::{
    Compare, CompareOperatorKind, CompareTargetValue, GetOptions, Op, PutOptions, SortBy,
    WatchOptions, WatchRequest,
};
use gatehouse_judge::text::Text;

/// Generates the key-value requests of one plan.
pub(in crate::fuzz) struct RequestGenerator {
    /// Fraction of the puts that have a lease.
    lease_share: f64,
    pub(in crate::fuzz) keys: Vec<&'static str>,
    pub(in crate::fuzz) ranges: Vec<(&'static str, &'static str)>,
    pub(in crate::fuzz) leases: Vec<i64>,
    /// Revisions at which the plan's Compact calls compact the store. Generated reads and watches aim at these
    /// revisions, and at the revisions directly before and after them.
    pub(in crate::fuzz) revisions: [i64; 3],
    /// Length of the longest values.
    pub(in crate::fuzz) value_bytes: u64,
    value_counter: u64,
}

impl RequestGenerator {
    pub(in crate::fuzz) fn new(lease_share: f64, rng: &mut Rng) -> RequestGenerator {
        let revisions = [
            rng.between_i64(3, 8),
            rng.between_i64(7, 14),
            rng.between_i64(12, 24),
        ];
        RequestGenerator {
            lease_share,
            keys: KEYS.into(),
            // Alice may use the range from `a` to `c` from the start.
            ranges: [&RANGES[..], &[("a", "c"); 6]].concat(),
            leases: LEASES.into(),
            revisions,
            value_bytes: 220,
            value_counter: 0,
        }
    }

    /// Returns a value that is unique within the plan.
    pub(in crate::fuzz) fn value(&mut self) -> Text {
        self.value_counter += 1;
        format!("v{}", self.value_counter).into()
    }

    /// Returns a single key or a range.
    pub(in crate::fuzz) fn range(&self, rng: &mut Rng) -> (Text, Text) {
        let (key, range_end) = match rng.chance(0.3) {
            true => (rng.one_of(&self.keys), ""),
            false => rng.one_of(&self.ranges),
        };
        (key.into(), range_end.into())
    }

    /// Returns the lease of a put, or 0.
    fn lease(&self, rng: &mut Rng) -> i64 {
        let is_leased = rng.chance(self.lease_share);
        let lease = rng.pick(&self.leases).filter(|_| is_leased);
        lease.map_or(0, |it| *it)
    }

    pub(in crate::fuzz) fn put(&mut self, rng: &mut Rng) -> Op {
        let (key, prev_kv) = (rng.one_of(&self.keys).into(), rng.chance(0.3));
        let options = PutOptions {
            ignore_value: rng.chance(0.12),
            ignore_lease: rng.chance(0.12),
        };
        let lease = self.lease(rng) * i64::from(!options.ignore_lease);
        // Large values are stored through a different code path.
        let width = usize::try_from(self.value_bytes * u64::from(rng.chance(0.1)));
        let value = match options.ignore_value {
            true => Text::default(),
            false => format!("{}{}", self.value(), "x".repeat(width.unwrap_or(0))).into(),
        };

        Op::Put {
            key,
            value,
            prev_kv,
            lease,
            options,
        }
    }

    /// Generates a random read. Usually it is a Range request. If `outside_txn` is set, it may be a RangeStream request
    /// instead. A transaction cannot contain a RangeStream request.
    pub(in crate::fuzz) fn get(&self, outside_txn: bool, rng: &mut Rng) -> Op {
        let (key, range_end) = self.range(rng);
        let (serializable, limit) = (rng.chance(0.25), rng.one_of(&[0, 0, 1, 2, 3]));
        let revision = self.revision(0.25, rng);
        if rng.chance(0.4) {
            let (count_only, in_parts) = (rng.chance(0.25), outside_txn && rng.chance(0.3));
            return Op::Get {
                key,
                range_end,
                serializable,
                limit,
                revision,
                count_only,
                in_parts,
                options: None,
            };
        }
        let fields = [
            SortBy::Version,
            SortBy::CreateRevision,
            SortBy::ModRevision,
            SortBy::Value,
        ];
        let options = Some(Box::new(GetOptions {
            sort_by: if rng.chance(0.5) {
                rng.one_of(&fields)
            } else {
                SortBy::Key
            },
            descending: rng.chance(0.3),
            keys_only: rng.chance(0.2),
            min_mod_revision: self.revision(0.12, rng),
            max_mod_revision: self.revision(0.12, rng),
            min_create_revision: self.revision(0.12, rng),
            max_create_revision: self.revision(0.12, rng),
        }));
        Op::Get {
            key,
            range_end,
            serializable,
            limit,
            revision,
            count_only: false,
            in_parts: false,
            options,
        }
    }

    pub(in crate::fuzz) fn delete(&self, rng: &mut Rng) -> Op {
        let (key, range_end) = self.range(rng);
        Op::Delete {
            key,
            range_end,
            prev_kv: rng.chance(0.4),
        }
    }

    /// Generates a transaction with at most `depth` levels of nested transactions.
    pub(in crate::fuzz) fn txn(&mut self, depth: u64, rng: &mut Rng) -> Op {
        if rng.chance(0.4) {
            return self.single_part_txn(depth, rng);
        }
        let compare = (0..rng.between(0, 2)).map(|_| self.compare(rng)).collect();
        let last = if rng.chance(0.3) { 4 } else { 10 };
        let [success, failure] = [(); 2].map(|()| {
            let ops = (0..rng.between(0, 3)).map(|_| match rng.between(1, last) {
                1..=4 => self.get(false, rng),
                5 => self.delete(rng),
                6 if depth > 0 => self.txn(depth - 1, rng),
                _ => self.put(rng),
            });
            ops.collect()
        });
        Op::Txn {
            compare,
            success,
            failure,
        }
    }

    /// Generates a transaction that puts many keys, up to as many as a plan allows.
    pub(in crate::fuzz) fn wide_txn(&mut self, rng: &mut Rng) -> Op {
        let (first, lease) = (rng.one_of(&self.keys), self.lease(rng));
        let most = TXN_OPS_MAX as u64;
        let count = rng.logarithmic(4, most).min(rng.logarithmic(4, most));
        let puts = (0..count)
            .map(|number| Op::leased_put(format!("{first}-{number}"), self.value(), lease));
        txn(Vec::new(), [puts.collect(), Vec::new()])
    }

    /// Generates a transaction that contains either one comparison or one operation, and nothing else. A single
    /// permission check then decides whether the transaction is allowed.
    fn single_part_txn(&mut self, depth: u64, rng: &mut Rng) -> Op {
        let (mut compare, mut success, mut failure) = (Vec::new(), Vec::new(), Vec::new());
        let branch = if rng.chance(0.7) {
            &mut success
        } else {
            &mut failure
        };
        match rng.between(1, 5) {
            1 => compare.push(self.compare(rng)),
            2 => branch.push(self.get(false, rng)),
            3 => branch.push(self.delete(rng)),
            4 if depth > 0 => branch.push(self.single_part_txn(depth - 1, rng)),
            _ => branch.push(self.put(rng)),
        }
        Op::Txn {
            compare,
            success,
            failure,
        }
    }

    /// Generates a call whose only access is to the given range, or to its first key if it is a put. The access may be
    /// nested in transactions.
    pub(in crate::fuzz) fn single_access(
        &mut self,
        key: &str,
        range_end: &str,
        rng: &mut Rng,
    ) -> Op {
        // A plan may nest eight transactions, and a comparison needs one of its own.
        self.nested_access(key, range_end, 7, rng)
    }

    fn nested_access(&mut self, key: &str, range_end: &str, depth: u64, rng: &mut Rng) -> Op {
        let (mut compare, mut branches) = (Vec::new(), [Vec::new(), Vec::new()]);
        let mut op = match rng.between(1, if depth > 0 { 9 } else { 5 }) {
            1 => self.put(rng),
            2 => self.delete(rng),
            3 => self.get(true, rng),
            4 => self.watch(20, rng),
            5 => {
                let (relation, operand) =
                    (CompareOperatorKind::Equals, CompareTargetValue::Version(0));
                compare.push(Compare {
                    key: key.into(),
                    range_end: range_end.into(),
                    operator: relation,
                    operand,
                });
                return txn(compare, branches);
            }
            _ => {
                let mut inner = self.nested_access(key, range_end, depth - 1, rng);
                if let Op::Get { in_parts, .. } = &mut inner {
                    *in_parts = false;
                } else if matches!(inner, Op::Watch { .. }) {
                    return inner;
                }
                branches[usize::from(rng.chance(0.3))].push(inner);
                return txn(compare, branches);
            }
        };
        match &mut op {
            Op::Put { key: own, .. } => *own = key.into(),
            Op::Get {
                key: own,
                range_end: end,
                ..
            }
            | Op::Delete {
                key: own,
                range_end: end,
                ..
            }
            | Op::Watch(WatchRequest {
                key: own,
                range_end: end,
                ..
            }) => (*own, *end) = (key.into(), range_end.into()),
            _ => {}
        }
        op
    }

    pub(in crate::fuzz) fn compact(&self, rng: &mut Rng) -> Op {
        Op::Compact {
            revision: rng.one_of(&self.revisions),
        }
    }

    pub(in crate::fuzz) fn watch(&self, for_ms: u64, rng: &mut Rng) -> Op {
        let (key, range_end) = self.range(rng);
        let twin = rng.chance(0.3);
        let options = WatchOptions {
            no_put: rng.chance(0.1),
            no_delete: rng.chance(0.15),
            prev_kv: rng.chance(0.5),
            progress: rng.chance(0.4),
            twin,
            twin_behind: !twin && rng.chance(0.6),
        };
        Op::Watch(WatchRequest {
            key,
            range_end,
            start_revision: self.revision(0.5, rng),
            for_ms,
            options,
        })
    }

    fn compare(&self, rng: &mut Rng) -> Compare {
        let (key, range_end) = self.range(rng);
        let operand = match rng.between(1, 5) {
            1 => CompareTargetValue::Value(rng.one_of(&["", "first", "v3"]).into()),
            2 => CompareTargetValue::Version(rng.between_i64(0, 3)),
            3 => CompareTargetValue::ModRevision(self.revision(0.8, rng)),
            4 => CompareTargetValue::CreateRevision(self.revision(0.8, rng)),
            _ => CompareTargetValue::Lease(rng.between_i64(0, 2)),
        };
        let relations = [
            CompareOperatorKind::Equals,
            CompareOperatorKind::Differs,
            CompareOperatorKind::Greater,
            CompareOperatorKind::Less,
        ];
        Compare {
            key,
            range_end,
            operator: rng.one_of(&relations),
            operand,
        }
    }

    /// Returns a revision for a request. With probability `chance`, the result is one of the revisions at which the
    /// plan compacts, or a direct neighbour of one. Otherwise the result is 0, which means the current revision.
    pub(in crate::fuzz) fn revision(&self, chance: f64, rng: &mut Rng) -> i64 {
        if rng.chance(chance) {
            rng.one_of(&self.revisions) + rng.one_of(&[-1, 0, 0, 1])
        } else {
            0
        }
    }
}

pub(in crate::fuzz) fn lease_call(rng: &mut Rng) -> Op {
    let lease = rng.one_of(&LEASES);
    match rng.between(1, 12) {
        1..=3 => Op::LeaseGrant {
            lease,
            // The last TTL is one second above the maximum.
            ttl: rng.one_of(&[1, 1, 1, 2, 2, 2, 0, 9_000_000_001]),
        },
        4 | 5 => Op::LeaseRevoke { lease },
        6..=8 => Op::LeaseKeepAlive { lease },
        9 => Op::Leases {},
        _ => Op::LeaseTimeToLive {
            lease,
            keys: rng.chance(0.8),
        },
    }
}

fn txn(compare: Vec<Compare>, [success, failure]: [Vec<Op>; 2]) -> Op {
    Op::Txn {
        compare,
        success,
        failure,
    }
}
