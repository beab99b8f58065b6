//! Generates key-value calls.

use crate::fuzz::choices::WeightedChoices;
use crate::fuzz::initial_state::{KEYS, RANGES};
use crate::rng::Rng;
use gatehouse_judge::record::{Compare, CompareTargetValue, Op};

#[derive(Clone, Copy, Debug)]
pub(in crate::fuzz) enum KeyValueCallKind {
    Put,
    Get,
    SerializableGet,
    GetAtRevision,
    StreamedGet,
    Delete,
    Txn,
}

const KIND_WEIGHTS: [(u64, KeyValueCallKind); 7] = [
    (6, KeyValueCallKind::Put),
    (5, KeyValueCallKind::Get),
    (3, KeyValueCallKind::SerializableGet),
    (1, KeyValueCallKind::GetAtRevision),
    (1, KeyValueCallKind::StreamedGet),
    (1, KeyValueCallKind::Delete),
    (3, KeyValueCallKind::Txn),
];

/// Maximum nesting depth of transactions, counting the outermost.
const DEPTH_MAX: u64 = 3;

/// Generator of random key-value calls. Each generator picks a random subset of the kinds of calls when it is created,
/// and produces only those kinds.
pub(in crate::fuzz) struct KeyValueCallGenerator {
    kinds: WeightedChoices<KeyValueCallKind>,
    value_counter: u64,
}

impl KeyValueCallGenerator {
    pub(in crate::fuzz) fn new(rng: &mut Rng) -> KeyValueCallGenerator {
        KeyValueCallGenerator {
            kinds: WeightedChoices::random_subset(&KIND_WEIGHTS, rng),
            value_counter: 0,
        }
    }

    pub(in crate::fuzz) fn generate(&mut self, rng: &mut Rng) -> Op {
        match self.kinds.choose(rng) {
            KeyValueCallKind::Put => self.put(rng),
            KeyValueCallKind::Get => get(rng, false, 0, false),
            KeyValueCallKind::SerializableGet => get(rng, true, 0, false),
            KeyValueCallKind::StreamedGet => get(rng, false, 0, true),
            // The revision may be before the first write, within the history, or in the future.
            KeyValueCallKind::GetAtRevision => {
                let revision = rng.between_i64(1, 25);
                get(rng, false, revision, false)
            }
            KeyValueCallKind::Delete => delete(rng),
            KeyValueCallKind::Txn => self.txn(rng, DEPTH_MAX),
        }
    }

    /// Generates a put whose value is unique within the plan.
    pub(in crate::fuzz) fn put(&mut self, rng: &mut Rng) -> Op {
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
    rng.one_of(&KEYS)
}

/// Returns a random single key or range, as `(key, range_end)`.
fn target(rng: &mut Rng) -> (&'static str, &'static str) {
    if rng.chance(0.5) {
        (key(rng), "")
    } else {
        rng.one_of(&RANGES)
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
    let number = rng.between_i64(0, 4);
    let equals = match rng.between(1, 3) {
        1 => CompareTargetValue::Value("first".into()),
        2 => CompareTargetValue::Version(number),
        _ => CompareTargetValue::ModRevision(number),
    };
    Compare {
        key: key(rng).into(),
        equals,
    }
}
