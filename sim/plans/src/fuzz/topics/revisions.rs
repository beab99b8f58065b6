//! Workloads about the history of the keys: compactions, reads and watches of old and future revisions, and watches that
//! fall behind.

use crate::fuzz::calls::requests::RequestGenerator;
use crate::fuzz::choices::WeightedChoices;
use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::initial_state::KEYS;
use crate::fuzz::ops::{plain_delete, plain_put, plain_txn, range_get};
use crate::fuzz::steps::{after, repeated};
use crate::plan::RelativeRevision::{self, Compacted, Latest};
use crate::plan::{EtcdLimit, MemberSelector, PlanStep};
use crate::rng::Rng;
use gatehouse_judge::record::{Op, PutOptions, WatchOptions, WatchRequest};

/// Length of a watch of old events, in milliseconds. etcd sends those every 100 ms.
const CATCH_UP_MS: u64 = 150;

/// Label of the first compaction.
const COMPACTED: &str = "compacted";

/// With these, a stream of three watches with previous values exceeds the client's flow-control window of 2 MiB.
const LARGE_VALUE_BYTES: usize = 32 << 10;
const LARGE_PUTS: u64 = 14;

const READ_REVISIONS: [(u64, RelativeRevision); 5] = [
    (2, Compacted(-1)),
    (5, Compacted(0)),
    (1, Compacted(1)),
    (1, Latest(-1)),
    (1, Latest(3)),
];

/// Adds a client that writes, maintains the store and reads its history in turn, and watches that outlast it.
pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let (requests, duration_ms) = (RequestGenerator::new(0.0, rng), builder.duration_ms);
    let (rounds, has_txns) = (rng.between(2, 4), rng.chance(0.15));
    let compaction_share = rng.one_of(&[0.0, 0.6, 0.9]);
    let mut steps = Vec::new();
    for round in 0..rounds {
        let value = format!("v{round}");
        steps.push(after(0, duration_ms / rounds, plain_put("a", &value)));
        steps.extend(writes(&value, rng));
        if rng.chance(compaction_share) {
            steps.push(compaction(rng));
        } else if rng.chance(0.5) {
            steps.push(PlanStep::plain(Op::Defragment {}));
        }
        steps.extend(
            rng.chance(0.5)
                .then(|| after(0, 30, plain_put("c", &value))),
        );
        let reads = [
            rng.chance(0.5).then(|| range_get("a", "z", 0)),
            Some(wide_watch(&requests, CATCH_UP_MS, rng)),
            has_txns.then(|| plain_txn(vec![plain_put("d", &value), requests.get(false, rng)])),
        ];
        for read in reads.into_iter().flatten() {
            let revision = WeightedChoices::all_of(&READ_REVISIONS).choose(rng);
            steps.push(at(revision, after(0, 30, read)));
        }
    }
    let mut compactions = steps
        .iter_mut()
        .filter(|step| matches!(step.op, Op::Compact { .. }));
    if let Some(first) = compactions.next() {
        first.when.label = Some(COMPACTED.to_owned());
        // By now, the member has finished the work that a compaction leaves to the background.
        steps.push(at(
            Compacted(0),
            after(300, 500, wide_watch(&requests, CATCH_UP_MS, rng)),
        ));
        for _ in 0..rng.one_of(&[0, 4, 4, 8]) {
            // These watchers have missed the compaction, as after a lost connection.
            let mut watch = at(Latest(-100), after(0, 50, wide_watch(&requests, 600, rng)));
            watch.when.wait_for = Some(COMPACTED.to_owned());
            builder
                .add_client("root", builder.random_member(rng), Vec::new())
                .steps
                .push(watch);
        }
    }
    let member = match builder.lagging_member {
        Some(_) => builder.up_to_date_members(),
        None => MemberSelector::One(rng.between(1, builder.plan.cluster.members)),
    };
    builder
        .add_client("root", member, Vec::new())
        .steps
        .extend(steps);
    for _ in 0..rng.between(2, 5) {
        // The later a watch starts, the more likely its revision is compacted.
        let (first, start_ms) = rng.one_of(&[
            (0, 0),
            (0, 0),
            (10, 0),
            (100, 0),
            (2, duration_ms / 2),
            (5, duration_ms / 2),
        ]);
        let mut watch = wide_watch(&requests, duration_ms - start_ms + 300, rng);
        if let Op::Watch(WatchRequest { start_revision, .. }) = &mut watch {
            *start_revision = first;
        }
        let watcher = builder.add_client("root", builder.random_member(rng), Vec::new());
        watcher.steps.push(after(start_ms, start_ms + 50, watch));
    }
    let last = after(duration_ms, duration_ms, plain_put("a", "last"));
    builder
        .add_client("root", builder.up_to_date_members(), Vec::new())
        .steps
        .push(last);
}

/// Adds a client that stops reading its watches, while another fills their stream, writes and compacts.
pub(in crate::fuzz) fn add_slow_watcher(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let unread_ms = rng.between(400, 1_200);
    let options = WatchOptions {
        prev_kv: true,
        progress: rng.chance(0.3),
        twin: true,
        twin_behind: true,
        ..WatchOptions::default()
    };
    let mut watch = PlanStep::plain(Op::Watch(WatchRequest {
        key: "a".into(),
        range_end: "z".into(),
        start_revision: 0,
        for_ms: unread_ms + 1_600,
        options,
    }));
    watch.when.unread_ms = Some(unread_ms);
    builder
        .add_client("root", builder.random_member(rng), Vec::new())
        .steps
        .push(watch);
    builder
        .plan
        .etcd
        .insert(EtcdLimit::WatchBuffer, rng.between(1, 8));
    let options = PutOptions {
        ignore_value: true,
        ignore_lease: false,
    };
    let again = Op::Put {
        key: "large".into(),
        value: "".into(),
        prev_kv: false,
        lease: 0,
        options,
    };
    let mut steps = vec![
        after(50, 50, plain_put("large", &"x".repeat(LARGE_VALUE_BYTES))),
        repeated(again, LARGE_PUTS, 0),
    ];
    for round in 0..4 {
        steps.push(after(
            0,
            unread_ms / 2,
            plain_put("a", &format!("v{round}")),
        ));
        steps.extend(writes("small", rng));
        steps.extend(rng.chance(0.4).then(|| compaction(rng)));
    }
    steps.push(after(unread_ms / 2, unread_ms, plain_delete("large")));
    if rng.chance(0.4) {
        // One response with all the large values needs fragments.
        let request_bytes = 2 * LARGE_VALUE_BYTES as u64;
        builder
            .plan
            .etcd
            .insert(EtcdLimit::RequestBytes, request_bytes);
        let options = WatchOptions {
            prev_kv: true,
            ..WatchOptions::default()
        };
        let watch = Op::Watch(WatchRequest {
            key: "large".into(),
            range_end: "".into(),
            start_revision: 1,
            for_ms: CATCH_UP_MS,
            options,
        });
        steps.insert(2, PlanStep::plain(watch));
    }
    builder
        .add_client("root", builder.up_to_date_members(), Vec::new())
        .steps
        .extend(steps);
}

fn writes(value: &str, rng: &mut Rng) -> Vec<PlanStep> {
    let mut ops = Vec::new();
    for _ in 0..rng.between(1, 2) {
        let key = rng.one_of(&KEYS);
        ops.push(plain_put(key, value));
        ops.extend(match rng.between(1, 6) {
            1..=3 => Some(plain_delete(key)),
            4 => Some(plain_txn(vec![plain_delete(key), plain_put("e", value)])),
            _ => None,
        });
    }
    ops.into_iter().map(PlanStep::plain).collect()
}

fn compaction(rng: &mut Rng) -> PlanStep {
    at(
        Latest(rng.one_of(&[0, 0, 0, -1, -2])),
        PlanStep::plain(Op::Compact { revision: 0 }),
    )
}

/// Returns a watch with random options, usually of all keys and with others on its stream.
fn wide_watch(requests: &RequestGenerator, for_ms: u64, rng: &mut Rng) -> Op {
    let mut watch = requests.watch(for_ms, rng);
    if let Op::Watch(WatchRequest {
        key,
        range_end,
        options,
        ..
    }) = &mut watch
        && rng.chance(0.8)
    {
        (*key, *range_end) = ("a".into(), "z".into());
        (options.twin, options.twin_behind) = (rng.chance(0.7), rng.chance(0.7));
    }
    watch
}

fn at(revision: RelativeRevision, mut step: PlanStep) -> PlanStep {
    step.when.at_revision = Some(revision);
    step
}
