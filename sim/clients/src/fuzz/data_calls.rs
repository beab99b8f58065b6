//! Generates key-value calls.

use super::cast::{KEYS, RANGES};
use super::menu::WeightedChoices;
use crate::rng::Rng;
use gatehouse_judge::record::{Compare, Op, Operand};

/// The kind of a generated key-value call.
#[derive(Clone, Copy, Debug)]
pub(super) enum DataCallKind {
    Put,
    Get,
    SerializableGet,
    GetAtRevision,
    StreamedGet,
    Delete,
    Txn,
}

/// Relative weight of each kind of call.
const KIND_WEIGHTS: [(u64, DataCallKind); 7] = [
    (6, DataCallKind::Put),
    (5, DataCallKind::Get),
    (3, DataCallKind::SerializableGet),
    (1, DataCallKind::GetAtRevision),
    (1, DataCallKind::StreamedGet),
    (1, DataCallKind::Delete),
    (3, DataCallKind::Txn),
];

/// Maximum nesting depth of transactions, counting the outermost.
const DEPTH_MAX: u64 = 3;

/// Generates key-value calls from the subset of kinds that one seed has selected.
pub(super) struct DataCallGenerator {
    kinds: WeightedChoices<DataCallKind>,
    value_counter: u64,
}

impl DataCallGenerator {
    pub(super) fn new(rng: &mut Rng) -> DataCallGenerator {
        DataCallGenerator {
            kinds: WeightedChoices::random_subset(&KIND_WEIGHTS, rng),
            value_counter: 0,
        }
    }

    /// Generates one random call.
    pub(super) fn generate(&mut self, rng: &mut Rng) -> Op {
        match self.kinds.choose(rng) {
            DataCallKind::Put => self.put(rng),
            DataCallKind::Get => get(rng, false, 0, false),
            DataCallKind::SerializableGet => get(rng, true, 0, false),
            DataCallKind::StreamedGet => get(rng, false, 0, true),
            // The revision may be before the first write, within the history, or in the future.
            DataCallKind::GetAtRevision => {
                let revision = i64::try_from(rng.between(1, 25)).expect("the revision fits in i64");
                get(rng, false, revision, false)
            }
            DataCallKind::Delete => delete(rng),
            DataCallKind::Txn => self.txn(rng, DEPTH_MAX),
        }
    }

    /// Generates a put whose value is unique within the plan.
    pub(super) fn put(&mut self, rng: &mut Rng) -> Op {
        self.value_counter += 1;
        Op::Put {
            key: key(rng).into(),
            value: format!("v{}", self.value_counter).into(),
            prev_kv: rng.chance(0.3),
            lease: 0,
        }
    }

    fn txn(&mut self, rng: &mut Rng, depth: u64) -> Op {
        let compare = (0..rng.between(0, 2)).map(|_| compare(rng)).collect();
        Op::Txn {
            compare,
            success: self.branch(rng, depth),
            failure: self.branch(rng, depth),
        }
    }

    fn branch(&mut self, rng: &mut Rng, depth: u64) -> Vec<Op> {
        let mut ops = Vec::new();
        // A branch must not write the same key twice, so it gets at most one write.
        let mut may_write = true;
        for _ in 0..rng.between(0, 2) {
            let write = may_write && rng.chance(0.5);
            may_write &= !write;
            ops.push(match (write, rng.between(1, 6)) {
                (true, 1) => delete(rng),
                (true, 2) if depth > 1 => self.txn(rng, depth - 1),
                (true, _) => self.put(rng),
                (false, _) => get(rng, false, 0, false),
            });
        }
        ops
    }
}

fn key(rng: &mut Rng) -> &'static str {
    rng.pick(&KEYS).expect("not empty")
}

/// Returns a random single key or range, as `(key, range_end)`.
fn target(rng: &mut Rng) -> (&'static str, &'static str) {
    if rng.chance(0.5) {
        (key(rng), "")
    } else {
        *rng.pick(&RANGES).expect("not empty")
    }
}

fn get(rng: &mut Rng, serializable: bool, revision: i64, in_parts: bool) -> Op {
    let (key, range_end) = target(rng);
    let limited = rng.chance(0.15);
    Op::Get {
        key: key.into(),
        range_end: range_end.into(),
        serializable,
        limit: if limited { 2 } else { 0 },
        revision,
        count_only: rng.chance(0.1),
        in_parts,
    }
}

fn delete(rng: &mut Rng) -> Op {
    let (key, range_end) = target(rng);
    Op::Delete {
        key: key.into(),
        range_end: range_end.into(),
        prev_kv: rng.chance(0.3),
    }
}

fn compare(rng: &mut Rng) -> Compare {
    let number = i64::try_from(rng.between(0, 4)).expect("the number fits in i64");
    let equals = match rng.between(1, 3) {
        1 => Operand::Value("first".into()),
        2 => Operand::Version(number),
        _ => Operand::ModRevision(number),
    };
    Compare {
        key: key(rng).into(),
        equals,
    }
}

/// Returns a put of one key without a lease or options.
pub(super) fn plain_put(key: &str, value: &str) -> Op {
    Op::Put {
        key: key.into(),
        value: value.into(),
        prev_kv: false,
        lease: 0,
    }
}

/// Returns a serializable read of one key.
pub(super) fn serializable_get(key: &str) -> Op {
    Op::Get {
        key: key.into(),
        range_end: String::new().into(),
        serializable: true,
        limit: 0,
        revision: 0,
        count_only: false,
        in_parts: false,
    }
}
