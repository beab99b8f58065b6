//! Generates key-value calls.

use super::cast::{KEYS, RANGES};
use super::menu::Menu;
use crate::chance::Rng;
use gatehouse_judge::record::{Compare, Op, Operand};

/// The kind of a generated key-value call.
#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    Put,
    Get,
    GetLocal,
    GetOld,
    GetInParts,
    Delete,
    Txn,
}

/// Relative weight of each kind of call.
const KINDS: [(u64, Kind); 7] = [
    (6, Kind::Put),
    (5, Kind::Get),
    (3, Kind::GetLocal),
    (1, Kind::GetOld),
    (1, Kind::GetInParts),
    (1, Kind::Delete),
    (3, Kind::Txn),
];

/// Maximum nesting depth of transactions, counting the outermost.
const DEPTH_MAX: u64 = 3;

/// Generates key-value calls from the subset of kinds that one seed has selected.
pub(super) struct DataCalls {
    kinds: Menu<Kind>,
    values: u64,
}

impl DataCalls {
    pub(super) fn new(rng: &mut Rng) -> DataCalls {
        DataCalls {
            kinds: Menu::some_of(&KINDS, rng),
            values: 0,
        }
    }

    /// Generates one random call.
    pub(super) fn draw(&mut self, rng: &mut Rng) -> Op {
        match self.kinds.draw(rng) {
            Kind::Put => self.put(rng),
            Kind::Get => get(rng, false, 0, false),
            Kind::GetLocal => get(rng, true, 0, false),
            Kind::GetInParts => get(rng, false, 0, true),
            // The revision may be before the first write, within the history, or in the future.
            Kind::GetOld => {
                let revision = i64::try_from(rng.between(1, 25)).expect("small");
                get(rng, false, revision, false)
            }
            Kind::Delete => delete(rng),
            Kind::Txn => self.txn(rng, DEPTH_MAX),
        }
    }

    /// Generates a put whose value is unique within the plan.
    pub(super) fn put(&mut self, rng: &mut Rng) -> Op {
        self.values += 1;
        Op::Put {
            key: key(rng).into(),
            value: format!("v{}", self.values).into(),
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
    let number = i64::try_from(rng.between(0, 4)).expect("small");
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
pub(super) fn local_get(key: &str) -> Op {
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
