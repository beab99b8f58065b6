//! Generates plans in which a compaction, defragmentation or snapshot is slow enough to overlap with other calls or
//! with a fault.

use super::steps::{add_client, add_fault, add_small_calls, labelled, up_to};
use crate::fuzz::ops::{add_user, plain_get, plain_put, plain_txn};
use crate::fuzz::steps::{LEADER, after, after_pause, exactly, repeated, set_delay};
use crate::plan::{FaultKind, LinkDirection, MemberRole, MemberSelector, Plan, PlanStep};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Number of keys that one transaction overwrites.
pub(super) const KEYS: u64 = 6;

/// Election timeout and heartbeat interval, in milliseconds. The election timeout is short on purpose. A compaction of
/// even a small number of database rows then takes longer than the election timeout.
pub(super) const TIMING_MS: (u64, u64) = (500, 50);

/// Fills `plan` with a compaction that takes longer than the election timeout. Other calls run during the compaction.
pub(super) fn compaction_under_load(plan: &mut Plan, rng: &mut Rng) {
    (plan.cluster.election_ms, plan.cluster.heartbeat_ms) = TIMING_MS;
    plan.cluster.row_us = Some(up_to(rng.between(5_000, 6_000), 20));
    let rounds = rng.between(70, 90);
    let compact = Op::Compact {
        revision: revision_after(rounds),
    };
    let mut steps = vec![overwrite(rounds), PlanStep::plain(compact)];
    if rng.chance(0.5) {
        let mut defragment = PlanStep::plain(Op::Defragment {});
        let role = rng.one_of(&[MemberRole::Leader, MemberRole::Follower]);
        defragment.when.member = Some(MemberSelector::Named(role));
        steps.insert(rng.one_of(&[1, 2]), defragment);
    }
    steps.push(repeated(plain_put("later", "1"), 6, 600));
    add_client(plan, "bulk", MemberSelector::Rotate(vec![1, 2, 3]), steps);
    add_small_calls(plan, 4, 800);
}

/// Fills `plan` with a test in which a member crashes during a compaction. The last write before the compaction deletes
/// a key, and the plan compacts at the revision of that deletion.
pub(super) fn crash_in_compaction(plan: &mut Plan, rng: &mut Rng) {
    plan.cluster.members = rng.one_of(&[1, 3]);
    plan.cluster.row_us = Some(exactly(1_000));
    let rounds = rng.between(10, 20);
    let delete = Op::delete("k0", "");
    let compact = Op::Compact {
        revision: revision_after(rounds + 1),
    };
    let steps = vec![
        overwrite(rounds),
        PlanStep::plain(delete),
        labelled(compact, "compacted"),
        after(800, 800, plain_get("k1")),
    ];
    add_client(plan, "bulk", MemberSelector::One(1), steps);
    // Each version is examined in the index and then removed from the store.
    let at_ms = rng.between(0, 5 * rounds * KEYS / 2);
    let member = MemberSelector::One(1);
    add_fault(
        plan,
        FaultKind::Kill { member },
        Some("compacted"),
        at_ms,
        100,
    );
}

/// Fills `plan` with a defragmentation, often under concurrent writes, and with a crash of the member during or soon
/// after the defragmentation.
pub(super) fn crash_in_defragmentation(plan: &mut Plan, rng: &mut Rng) {
    plan.cluster.members = rng.one_of(&[1, 3]);
    plan.cluster.row_us = Some(exactly(2_000));
    let steps = vec![
        overwrite(rng.between(1, 5)),
        labelled(plain_put("last", "1"), "written"),
        PlanStep::plain(Op::Defragment {}),
        after(500, 500, plain_get("last")),
    ];
    add_client(plan, "bulk", MemberSelector::One(1), steps);
    if rng.chance(0.7) {
        // Each truncation of the log is a store transaction, which the copy must catch up with.
        plan.cluster.snapshot_count = rng.between(4, 12);
        let writes = repeated(plain_put("meanwhile", "a value"), rng.between(20, 60), 0);
        add_client(plan, "writer", MemberSelector::One(1), vec![writes]);
    }
    let (member, at_ms) = (MemberSelector::One(1), rng.between(0, 600));
    add_fault(
        plan,
        FaultKind::Kill { member },
        Some("written"),
        at_ms,
        100,
    );
}

/// Fills `plan` with a race between two snapshots. While one snapshot is still on its way to a lagging member, the
/// leader changes, and the new leader sends a second snapshot. The first snapshot contains a user that was deleted
/// before the second snapshot was taken.
pub(super) fn replaced_snapshot(plan: &mut Plan, rng: &mut Rng) {
    (plan.cluster.election_ms, plan.cluster.heartbeat_ms) = TIMING_MS;
    (
        plan.cluster.snapshot_count,
        plan.cluster.snapshot_part_bytes,
    ) = (4, 100);
    let user = "alice";
    plan.setup.push(PlanStep::plain(add_user(user)));
    let move_leader = |to, pause_ms| {
        let mut step = after_pause(exactly(pause_ms), Op::MoveLeader { to });
        step.when.member = Some(LEADER);
        step
    };
    let steps = vec![
        move_leader(1, 0),
        labelled(plain_put("first", "1"), "begun"),
        overwrite(8),
        after_pause(
            exactly(rng.between(2_000, 3_000)),
            Op::UserDelete { user: user.into() },
        ),
        move_leader(2, rng.between(0, 200)),
        after(500, 500, plain_get("first")),
    ];
    add_client(plan, "bulk", MemberSelector::Rotate(vec![1, 2]), steps);
    let (member, direction) = (MemberSelector::One(3), LinkDirection::Both);
    add_fault(
        plan,
        FaultKind::CutOff { member, direction },
        Some("begun"),
        0,
        1_700,
    );
    let name = gatehouse::window::ServerDelayPoint::SnapshotPartToNext.name();
    set_delay(&mut plan.windows, name, None, up_to(200, 2));
}

/// Returns a step that sends `rounds` transactions, each of which overwrites the same keys.
fn overwrite(rounds: u64) -> PlanStep {
    let puts = (0..KEYS).map(|key| plain_put(&format!("k{key}"), "v"));
    repeated(plain_txn(puts.collect()), rounds, 0)
}

/// Returns the revision that an empty store reaches after `writes` writes.
fn revision_after(writes: u64) -> i64 {
    i64::try_from(writes).expect("the number of writes in a plan fits in i64") + 1
}
