//! Key-value workloads: boundary values in broad plans, and requests with all their options in focused plans.

use crate::fuzz::calls::mix::WorkloadCallKind::{
    Compact, Delete, Get, PermissionChange, Put, ShortWatch, Txn,
};
use crate::fuzz::calls::mix::{WorkloadGenerator, grant_leases};
use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::ops::{plain_get, range_get};
use crate::fuzz::steps::{ANY_MEMBER, after, login_step, new_client};
use crate::plan::{ClientSpec, PlanStep};
use crate::rng::Rng;
use gatehouse_judge::record::{Compare, CompareTargetValue, Op};

/// Probability that a broad plan (a generated test plan with many workloads) gets an extra client that sends boundary
/// values, to detect off-by-one errors.
const SEED_SHARE: f64 = 0.3;

/// A range end that sorts after all keys of a plan.
const KEYS_END: &str = "z";

/// Time for which a watch stays open, in milliseconds. A short time is enough, because the expected events have already
/// happened when the watch starts.
const WATCH_MS: u64 = 40;

/// In a random share of the plans, adds a client that sends boundary values, where an off-by-one error changes the
/// response. The client does one of the following:
///
/// - watches from exactly the newest revision;
/// - reads at the compacted revision and at the revisions next to it;
/// - compares a missing key with an empty or zero value;
/// - reads a range whose end is not after its start;
/// - reads its own user record, which every user may do.
pub(in crate::fuzz) fn add_broad(setup: &[PlanStep], clients: &mut Vec<ClientSpec>, rng: &mut Rng) {
    if !rng.chance(SEED_SHARE) {
        return;
    }
    let writes = setup
        .iter()
        .filter(|step| matches!(step.op, Op::Put { .. }));
    // An empty store has revision 1.
    let setup_revision =
        1 + i64::try_from(writes.count()).expect("the number of set-up writes fits in i64");
    let (user, pause, ops) = match rng.between(1, 5) {
        1 => ("root", 0, watches(setup_revision)),
        2 => ("root", 300, around_a_compaction(setup_revision, rng)),
        3 => ("root", 300, missing_key_comparisons(rng)),
        4 => ("dave", 300, inverted_ranges()),
        _ => ("alice", 600, own_user_reads("alice")),
    };
    let mut steps = vec![login_step(user)];
    steps.extend(ops.into_iter().map(|op| match pause {
        0 => PlanStep::plain(op),
        _ => after(0, pause, op),
    }));
    clients.push(new_client("surveyor", ANY_MEMBER, steps));
}

/// Returns watches with consecutive start revisions, beginning with `setup_revision`, the store's revision after the
/// plan's set-up steps.
///
/// The aim is that one watch starts at exactly the store's current revision. Several are needed because other clients
/// write concurrently, so that revision is not known in advance.
fn watches(setup_revision: i64) -> Vec<Op> {
    let watch = |start_revision| Op::Watch {
        key: "a".into(),
        range_end: KEYS_END.into(),
        start_revision,
        for_ms: WATCH_MS,
    };
    (setup_revision..setup_revision + 12).map(watch).collect()
}

/// Returns several compactions, each followed by reads at the compacted revision and at the revisions just before and
/// after it. The reads test that a value stays readable at the compacted revision, even if the next revision overwrote
/// it.
///
/// All compactions are at revisions after `setup_revision`, the store's revision after the plan's set-up steps.
fn around_a_compaction(setup_revision: i64, rng: &mut Rng) -> Vec<Op> {
    let mut ops = Vec::new();
    let mut revision = setup_revision;
    for _ in 0..4 {
        revision += rng.between_i64(1, 4);
        ops.push(Op::Compact { revision });
        ops.extend((-1..=1).map(|beside| range_get("a", KEYS_END, revision + beside)));
    }
    ops
}

fn missing_key_comparisons(rng: &mut Rng) -> Vec<Op> {
    let txn = |empty_operand: CompareTargetValue| Op::Txn {
        compare: vec![Compare {
            key: "nobody".into(),
            equals: empty_operand,
        }],
        success: vec![plain_get("a")],
        failure: vec![plain_get("b")],
    };
    let empty_operand = [
        CompareTargetValue::Value("".into()),
        CompareTargetValue::Version(0),
        CompareTargetValue::ModRevision(0),
    ];
    (0..rng.between(3, 6))
        .map(|_| txn(rng.pick(&empty_operand).expect("not empty").clone()))
        .collect()
}

/// Returns reads of key ranges whose end is equal to or before their start. These reads are sent by a user who lacks
/// read permission on some of the keys between the two bounds.
fn inverted_ranges() -> Vec<Op> {
    let ranges = [("c", "a"), ("a", "a"), ("d", "b"), ("b", "a")];
    ranges.map(|(key, end)| range_get(key, end, 0)).into()
}

fn own_user_reads(user: &str) -> Vec<Op> {
    vec![Op::UserGet { user: user.into() }; 5]
}

/// Adds reads, writes and transactions, interleaved with compactions.
pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    grant_leases(builder, 60);
    let mut workload = WorkloadGenerator::new(0.2, rng);
    let mix = [
        (8, Put),
        (8, Get),
        (2, Delete),
        (8, Txn),
        (2, Compact),
        (1, ShortWatch),
    ];
    workload.add(builder, "root", 30, &mix, rng);
    workload.add(builder, "boss", 10, &[(3, Get), (1, PermissionChange)], rng);
    workload.add_users(builder, 12, &mix, rng);
}
