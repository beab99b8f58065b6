//! Generates plans in which a deletion of many keys takes longer than the election timeout.

use super::maintenance::{KEYS, TIMING_MS};
use super::steps::{add_client, add_fault, add_small_calls, labelled, up_to};
use crate::fuzz::ops::{plain_get, plain_put, plain_txn};
use crate::fuzz::steps::{LEADER, after, exactly, repeated};
use crate::plan::{FaultKind, MemberSelector, Plan, PlanStep, RandomRange};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Fills `plan` with a deletion that takes longer than the election timeout: of a range, of a range in a transaction, or
/// of the keys of a lease. Other calls run meanwhile, and in some plans a member crashes.
pub(super) fn large_deletion(plan: &mut Plan, rng: &mut Rng) {
    const LEASE: i64 = 1;
    // With two members, any difference between their speeds puts the quorum at risk.
    let members = rng.one_of(&[2, 2, 3]);
    plan.cluster.members = members;
    (plan.cluster.election_ms, plan.cluster.heartbeat_ms) = TIMING_MS;
    plan.cluster.row_us = Some(up_to(rng.between(11_000, 13_000), 20));
    let range = delete_filled_keys(rng.chance(0.3));
    let (deletion, lease) = match rng.between(1, 3) {
        1 => (range, rng.one_of(&[0, LEASE])),
        2 => (plain_txn(vec![range, plain_put("emptied", "1")]), 0),
        _ => (Op::LeaseRevoke { lease: LEASE }, LEASE),
    };
    let grant = Op::LeaseGrant {
        lease: LEASE,
        ttl: 600,
    };
    let mut steps = vec![PlanStep::plain(grant)];
    steps.extend(fill(rng.between(24, 30), lease));
    steps.push(labelled(plain_get("k1"), "filled"));
    steps.push(PlanStep::plain(deletion));
    steps.push(repeated(plain_get("k1"), 3, 400));
    add_client(
        plan,
        "bulk",
        MemberSelector::Rotate((1..=members).collect()),
        steps,
    );
    add_small_calls(plan, 6, 800);
    if rng.chance(0.3) {
        let member = MemberSelector::One(rng.between(1, members));
        let at_ms = rng.between(0, 1_500);
        add_fault(plan, FaultKind::Kill { member }, Some("filled"), at_ms, 100);
    }
}

/// Fills `plan` with a deletion that can take a member longer than the TTL of a lease that is renewed at this member.
pub(super) fn renewals_during_deletion(plan: &mut Plan, rng: &mut Rng) {
    const TTL_SECONDS: i64 = 4;
    (plan.cluster.election_ms, plan.cluster.heartbeat_ms) = (1_000, 100);
    // The deletion takes up to 5.3 s, which is less than the request timeout.
    plan.cluster.row_us = Some(RandomRange {
        low: rng.between(25_000, 35_000),
        high: 55_000,
    });
    let mut steps = fill(16, 0);
    steps.push(labelled(plain_get("k1"), "filled"));
    steps.push(after(1_000, 2_000, delete_filled_keys(rng.chance(0.3))));
    add_client(plan, "bulk", MemberSelector::Rotate(vec![1, 2, 3]), steps);
    for (member, lease) in (1..=3).zip(1..) {
        let ttl = TTL_SECONDS;
        let mut grant = PlanStep::plain(Op::LeaseGrant { lease, ttl });
        grant.when.wait_for = Some("filled".to_owned());
        let steps = vec![
            grant,
            repeated(Op::LeaseKeepAlive { lease }, 12, 400),
            PlanStep::plain(Op::LeaseRevoke { lease }),
        ];
        let name = format!("holder-{member}");
        add_client(plan, &name, MemberSelector::One(member), steps);
    }
}

/// Fills `plan` with a large deletion that the leader applies at about the time when its defragmentation ends.
pub(super) fn deletion_during_defragmentation(plan: &mut Plan, rng: &mut Rng) {
    (plan.cluster.election_ms, plan.cluster.heartbeat_ms) = (600, 60);
    let row_us = rng.between(3_500, 4_500);
    plan.cluster.row_us = Some(exactly(row_us));
    let mut steps = fill(45, 0);
    steps.push(labelled(plain_get("k1"), "filled"));
    steps.push(PlanStep::plain(Op::Defragment {}));
    add_client(plan, "bulk", LEADER, steps);
    // The store has about 330 rows: the keys and the log entries.
    let [earliest_ms, latest_ms] = [300, 350].map(|rows| rows * row_us / 1_000);
    let mut deletion = after(earliest_ms, latest_ms, delete_filled_keys(rng.chance(0.3)));
    deletion.when.wait_for = Some("filled".to_owned());
    let steps = vec![deletion, repeated(plain_get("k1"), 4, 600)];
    add_client(plan, "deleter", LEADER, steps);
}

/// Returns `rounds` transactions that each create [`KEYS`] keys, attached to `lease` unless that is 0.
fn fill(rounds: u64, lease: i64) -> Vec<PlanStep> {
    let put = |key: u64| Op::leased_put(format!("k{key}").as_str(), "v", lease);
    let txn = |round| plain_txn((round * KEYS..(round + 1) * KEYS).map(put).collect());
    (0..rounds).map(txn).map(PlanStep::plain).collect()
}

/// Returns a deletion of all keys that [`fill`] creates.
fn delete_filled_keys(prev_kv: bool) -> Op {
    Op::Delete {
        key: "k".into(),
        range_end: "l".into(),
        prev_kv,
    }
}
