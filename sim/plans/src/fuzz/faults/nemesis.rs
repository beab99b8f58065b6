//! The fault scenarios (nemeses) of focused plans, each with the cluster configuration that it needs.

use super::messages;
use crate::fuzz::choices::WeightedChoices;
use crate::fuzz::config;
use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::ops::plain_put;
use crate::fuzz::profile::FuzzProfile;
use crate::fuzz::steps::{LEADER, after, repeated, set_delay};
use crate::fuzz::topics::membership;
use crate::plan::{FaultKind, LinkDirection, MemberSelector, PlanStep, RandomRange};
use crate::rng::Rng;
use gatehouse::state::Version;
use gatehouse_judge::record::Op;

/// The pattern of faults in a focused plan, which is a short generated test plan with one workload. The name comes from
/// Jepsen, where the nemesis is the part of a test that injects faults.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::fuzz) enum Nemesis {
    /// The plan has no faults and only a single member. It tests only whether the responses are correct.
    None,
    /// The only member of a single-member cluster loses power and restarts, up to three times. The member has no peers
    /// from which to recover lost data.
    Restarts,
    /// A member is unavailable for so long that it needs a snapshot to catch up. Afterwards it may become leader.
    Snapshot,
    /// One member receives all messages from its peers late.
    Lag,
    /// Messages between members are delayed and reordered.
    LateMessages,
    /// Raft leadership is transferred repeatedly. Faults such as power losses happen during the transfers.
    Elections,
    /// All members lose power at the same time. One member restarts long before the other members.
    Outage,
    /// A new member joins.
    Join,
    /// The members start with an earlier release, and are upgraded one after the other.
    Upgrade,
    /// Three members, and no faults apart from those that are added to the finished workload.
    Healthy,
    /// A member is cut off while the others restart, and so needs a snapshot. Nothing else truncates the log of etcd 3.5
    /// far enough.
    SnapshotAfterRestarts,
    /// The leader is paused beyond an election, and each direction of its links recovers at its own time.
    PausedLeader,
}

impl Nemesis {
    pub(in crate::fuzz) fn choose(profile: FuzzProfile, rng: &mut Rng) -> Nemesis {
        let (network, disks) = match profile {
            FuzzProfile::Disk => (0, 2),
            FuzzProfile::Default => (1, 2),
            FuzzProfile::Auth
            | FuzzProfile::Jwt
            | FuzzProfile::V2
            | FuzzProfile::Mirror
            | FuzzProfile::Greedy => (1, 1),
        };
        let weighted = [
            (4 * network, Nemesis::None),
            (disks, Nemesis::Restarts),
            (2 * disks, Nemesis::Snapshot),
            (2 * network, Nemesis::Lag),
            (network, Nemesis::LateMessages),
            (disks, Nemesis::Elections),
            (disks, Nemesis::Outage),
            (disks, Nemesis::Join),
        ];
        WeightedChoices::all_of(&weighted).choose(rng)
    }

    pub(in crate::fuzz) fn apply(self, builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
        let cluster = &mut builder.plan.cluster;
        (cluster.heartbeat_ms, cluster.election_ms) = (60, 360);
        (cluster.members, builder.duration_ms) = match self {
            Nemesis::None => (1, 600),
            Nemesis::Restarts => (1, 1_500),
            _ => (3, 1_500),
        };
        if matches!(self, Nemesis::Snapshot) || rng.chance(0.15) {
            cluster.snapshot_count = rng.between(3, 8);
            cluster.snapshot_part_bytes = rng.one_of(&[300, 3_000]);
        }
        builder.plan.windows = config::windows(cluster, (4, 30), rng);
        builder.plan.windows.retain(|_| rng.chance(0.4));
        match self {
            Nemesis::None | Nemesis::Healthy => {}
            Nemesis::SnapshotAfterRestarts => snapshot_after_restarts(builder, rng),
            Nemesis::PausedLeader => paused_leader(builder, rng),
            Nemesis::Restarts => restarts(builder, rng),
            Nemesis::Snapshot => snapshot(builder, rng),
            Nemesis::Lag => lag(builder, rng),
            Nemesis::LateMessages => messages::add_focused(builder, rng),
            Nemesis::Elections => elections(builder, rng),
            Nemesis::Outage => outage(builder, rng),
            Nemesis::Join => membership::add_focused(builder, rng),
            Nemesis::Upgrade => upgrade(builder, rng),
        }
    }
}

fn restarts(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    for round in 0..rng.between(1, 3) {
        let kill = FaultKind::Kill {
            member: MemberSelector::One(1),
        };
        builder.add_fault(
            kill,
            500 * round + rng.between(200, 600),
            rng.between(5, 50),
        );
    }
    builder.starting_member = rng.chance(0.5).then_some(1);
    // Defragmenting syncs the store, so that a restart reads rows from the store instead of replaying the write-ahead
    // log (WAL).
    if rng.chance(0.5) {
        builder.add_client("root", MemberSelector::One(1), vec![Op::Defragment {}; 2]);
    }
}

fn upgrade(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let earlier = rng.one_of(&[Version::OLDEST, Version::V0_2, Version::V0_3, Version::V0_4]);
    builder.plan.cluster.versions = vec![earlier.to_string(); 3];
    builder.duration_ms = 3_000;
    let first = rng.between(0, 2);
    // Some plans end with mixed versions.
    for turn in 0..rng.one_of(&[1, 2, 3, 3, 3]) {
        let restart = FaultKind::Restart {
            member: MemberSelector::One((first + turn) % 3 + 1),
            version: Some(Version::CURRENT.to_string()),
        };
        builder
            .add_fault(restart, 600 * turn + rng.between(100, 500), 0)
            .for_ms = None;
    }
}

fn outage(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let (first, at_ms) = (rng.between(1, 3), rng.between(200, 700));
    for member in 1..=3 {
        let for_ms = if member == first {
            rng.between(5, 100)
        } else {
            rng.between(300, 900)
        };
        builder.add_fault(
            FaultKind::Kill {
                member: MemberSelector::One(member),
            },
            at_ms,
            for_ms,
        );
    }
    builder.starting_member = Some(first);
}

fn snapshot(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let lagging_member = rng.between(1, 3);
    builder.lagging_member = Some(lagging_member);
    let (member, direction) = (MemberSelector::One(lagging_member), LinkDirection::Both);
    let (start_ms, downtime_ms) = (rng.between(100, 500), rng.between(400, 900));
    if rng.chance(0.4) {
        builder.add_fault(FaultKind::Kill { member }, start_ms, downtime_ms);
        builder.starting_member = rng.chance(0.5).then_some(lagging_member);
        if rng.chance(0.6) {
            interrupt_transfer(builder, lagging_member, start_ms + downtime_ms, rng);
        }
    } else {
        // Keep the partition until the connection breaks, because only then are the entries in transit lost.
        builder.duration_ms += 1_200;
        builder.add_fault(
            FaultKind::CutOff { member, direction },
            start_ms,
            downtime_ms + 1_200,
        );
    }
    let recovered_ms = builder.duration_ms;
    match rng.between(1, 4) {
        1 => {}
        2 => {
            let kill = FaultKind::Kill {
                member: MemberSelector::One(lagging_member),
            };
            builder.add_fault(kill, recovered_ms + rng.between(0, 200), 20);
        }
        _ => {
            let mover = builder.add_client("root", LEADER, Vec::new());
            mover.steps.push(after(
                recovered_ms,
                recovered_ms + 400,
                Op::MoveLeader { to: lagging_member },
            ));
        }
    }
}

/// Interrupts the transfer of a snapshot to `lagging_member`. The transfer is slowed down, and then either
/// `lagging_member` or the leader loses power. `back_ms` is the time at which `lagging_member` restarts and begins to
/// catch up.
fn interrupt_transfer(
    builder: &mut SingleFeaturePlanBuilder,
    lagging_member: u64,
    back_ms: u64,
    rng: &mut Rng,
) {
    let name = gatehouse::window::ServerDelayPoint::SnapshotPartToNext.name();
    builder.plan.cluster.snapshot_part_bytes = 300;
    set_delay(
        &mut builder.plan.windows,
        name,
        None,
        RandomRange { low: 10, high: 40 },
    );
    let member = if rng.chance(0.8) {
        MemberSelector::One(lagging_member)
    } else {
        LEADER
    };
    let downtime_ms = rng.one_of(&[20, 600, 2_000]);
    builder.add_fault(
        FaultKind::Kill { member },
        back_ms + rng.between(150, 450),
        downtime_ms,
    );
    builder.duration_ms += downtime_ms;
}

fn lag(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let lagging_member = rng.between(1, 3);
    builder.lagging_member = Some(lagging_member);
    let slow = FaultKind::SlowLink {
        a: MemberSelector::group((1..=3).filter(|member| *member != lagging_member)),
        b: MemberSelector::group([lagging_member]),
        ms: RandomRange {
            low: 10,
            high: rng.one_of(&[40, 120]),
        },
        direction: LinkDirection::OneWay,
    };
    builder.add_fault(slow, rng.between(0, 200), builder.duration_ms);
}

fn elections(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let candidates = rng.between(2, 3);
    let moves = (0..10).map(|turn| Op::MoveLeader {
        to: turn % candidates + 1,
    });
    let mover = builder.add_client("root", LEADER, moves.collect());
    let label = |number| Some(format!("move-{number}"));
    for (number, step) in (1..).zip(&mut mover.steps[1..]) {
        (step.when.label, step.when.timeout_ms) = (label(number), Some(300));
    }
    match rng.between(1, 5) {
        1 | 2 => messages::add_focused(builder, rng),
        3 => {
            builder.add_fault(
                FaultKind::CutPeers { member: LEADER },
                rng.between(100, 800),
                100,
            );
        }
        _ => {
            for number in [2_u64, 6, 9] {
                let kill = FaultKind::Kill {
                    member: MemberSelector::One(rng.between(1, 3)),
                };
                builder
                    .add_fault(kill, rng.between(10, 40), 10)
                    .wait_for_start = label(number);
            }
        }
    }
}

/// Makes a random member the leader during the set-up. Returns it, followed by the other two.
fn choose_leader(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) -> [u64; 3] {
    let to = rng.between(1, 3);
    let mut step = PlanStep::plain(Op::MoveLeader { to });
    step.when.member = Some(LEADER);
    builder.plan.setup.insert(0, step);
    [to, to % 3 + 1, (to + 1) % 3 + 1]
}

fn snapshot_after_restarts(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let [leader, follower, lagging] = choose_leader(builder, rng);
    let (start_ms, restart_ms) = (rng.between(150, 400), rng.between(900, 1_100));
    (builder.lagging_member, builder.duration_ms) = (Some(lagging), 2_400);
    builder.plan.cluster.snapshot_count = rng.between(2, 4);
    let writer = builder.add_client("root", MemberSelector::One(leader), Vec::new());
    writer
        .steps
        .push(repeated(plain_put("b", "steady"), 12, 120));
    let (member, direction) = (MemberSelector::One(lagging), LinkDirection::Both);
    builder.add_fault(
        FaultKind::CutOff { member, direction },
        start_ms,
        restart_ms + 10 - start_ms,
    );
    for member in [leader, follower].map(MemberSelector::One) {
        builder.add_fault(FaultKind::Kill { member }, restart_ms, 20);
    }
}

fn paused_leader(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let [leader, followers @ ..] = choose_leader(builder, rng);
    let (cluster, election_ms) = (&mut builder.plan.cluster, rng.one_of(&[400, 700, 700, 700]));
    (cluster.heartbeat_ms, cluster.election_ms) = (election_ms / 5, election_ms);
    builder.plan.network.latency_ms = RandomRange { low: 5, high: 15 };
    let (at_ms, for_ms) = (
        rng.between(300, 600),
        rng.between(2 * election_ms, 3 * election_ms),
    );
    (builder.lagging_member, builder.duration_ms) = (Some(leader), at_ms + for_ms);
    let member = MemberSelector::One(leader);
    builder.add_fault(FaultKind::Pause { member }, at_ms, for_ms);
    // One direction fails first and recovers first, so requests and their responses are held apart.
    let (lead_ms, is_inbound_first) = (rng.between(0, 50), rng.chance(0.8));
    for follower in followers {
        for (from, to) in [(leader, follower), (follower, leader)] {
            let (a, b) = (MemberSelector::group([from]), MemberSelector::group([to]));
            let direction = LinkDirection::OneWay;
            let (at_ms, extra_ms) = match (to == leader) == is_inbound_first {
                true => (at_ms - lead_ms, rng.between(50, 250)),
                false => (at_ms, rng.between(200, 400)),
            };
            builder.add_fault(
                FaultKind::Partition { a, b, direction },
                at_ms,
                for_ms + extra_ms,
            );
        }
    }
}
