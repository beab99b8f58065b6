//! Adds a client that sends boundary values, where an off-by-one error changes the response. The client does one of the
//! following:
//!
//! - watches from exactly the newest revision;
//! - reads at and next to the compacted revision;
//! - compares a missing key with an empty or zero value;
//! - reads a range whose end is not after its start;
//! - reads its own user record, which every user may do.

use crate::fuzz::cast::login_as;
use crate::plan::{Client, MemberRole, MemberSelector, Span, Step, StepOptions};
use crate::rng::Rng;
use gatehouse_judge::record::{Compare, Op, Operand};

/// Fraction of the seeds that have this client.
const SEED_SHARE: f64 = 0.3;

/// A range end that sorts after all keys of a plan.
const KEYS_END: &str = "z";

/// Duration of a watch, in milliseconds. It can be short, because the expected events exist when the watch starts.
const WATCH_MS: u64 = 40;

/// For some seeds, adds the client. It is appended, so that the other clients keep their numbers.
pub(in crate::fuzz) fn add(setup: &[Step], clients: &mut Vec<Client>, rng: &mut Rng) {
    if !rng.chance(SEED_SHARE) {
        return;
    }
    let writes = setup
        .iter()
        .filter(|step| matches!(step.op, Op::Put { .. }));
    // An empty store has revision 1.
    let newest = 1 + i64::try_from(writes.count()).expect("a set-up is short");
    let (user, pause, ops) = match rng.between(1, 5) {
        1 => ("root", 0, watches(newest)),
        2 => ("root", 300, around_a_compaction(newest, rng)),
        3 => ("root", 300, missing_key_comparisons(rng)),
        4 => ("dave", 300, inverted_ranges()),
        _ => ("alice", 600, own_user_reads("alice")),
    };
    let mut steps = vec![Step::plain(login_as(user))];
    steps.extend(ops.into_iter().map(|op| Step {
        op,
        when: StepOptions {
            after_ms: (pause > 0).then_some(Span {
                low: 0,
                high: pause,
            }),
            ..StepOptions::default()
        },
    }));
    clients.push(Client {
        name: "surveyor".to_owned(),
        member: MemberSelector::Named(MemberRole::Any),
        retry: false,
        copies: None,
        certificate: None,
        steps,
    });
}

/// Returns watches from consecutive revisions, so that one of them starts at exactly the newest revision.
fn watches(newest: i64) -> Vec<Op> {
    let watch = |start_revision| Op::Watch {
        key: "a".into(),
        range_end: KEYS_END.into(),
        start_revision,
        for_ms: WATCH_MS,
    };
    (newest..newest + 12).map(watch).collect()
}

/// Returns compactions, each followed by reads at and next to the compacted revision. A value that was overwritten just
/// after that revision must still be readable at it.
fn around_a_compaction(newest: i64, rng: &mut Rng) -> Vec<Op> {
    let mut ops = Vec::new();
    let mut revision = newest;
    for _ in 0..4 {
        revision += i64::try_from(rng.between(1, 4)).expect("the step fits in i64");
        ops.push(Op::Compact { revision });
        ops.extend((-1..=1).map(|beside| get("a", KEYS_END, revision + beside)));
    }
    ops
}

fn missing_key_comparisons(rng: &mut Rng) -> Vec<Op> {
    let txn = |empty_operand: Operand| Op::Txn {
        compare: vec![Compare {
            key: "nobody".into(),
            equals: empty_operand,
        }],
        success: vec![get("a", "", 0)],
        failure: vec![get("b", "", 0)],
    };
    let empty_operand = [
        Operand::Value("".into()),
        Operand::Version(0),
        Operand::ModRevision(0),
    ];
    (0..rng.between(3, 6))
        .map(|_| txn(rng.pick(&empty_operand).expect("not empty").clone()))
        .collect()
}

/// Returns reads of empty and inverted ranges. The caller is not permitted to read all keys between the two bounds.
fn inverted_ranges() -> Vec<Op> {
    let ranges = [("c", "a"), ("a", "a"), ("d", "b"), ("b", "a")];
    ranges.map(|(key, end)| get(key, end, 0)).into()
}

fn own_user_reads(user: &str) -> Vec<Op> {
    vec![Op::UserGet { user: user.into() }; 5]
}

fn get(key: &str, range_end: &str, revision: i64) -> Op {
    Op::Get {
        key: key.into(),
        range_end: range_end.into(),
        serializable: false,
        limit: 0,
        revision,
        count_only: false,
        in_parts: false,
    }
}
