//! The nemeses of focused plans: each is a fault scenario, with the cluster configuration that it needs.

use super::stage::{Stage, after};
use crate::chance::Rng;
use crate::fuzz::menu::Menu;
use crate::fuzz::profile::Profile;
use crate::fuzz::shape;
use crate::plan::{Direction, FaultKind, MemberName, Members, MessageFates, Span, Window};
use gatehouse_judge::record::Op;

/// The fault scenario of a focused plan.
#[derive(Clone, Copy)]
pub(super) enum Trouble {
    /// No faults, and a single member. Only the correctness of the responses is tested.
    None,
    /// A single member loses power, and has no peers from which to recover lost data.
    Restarts,
    /// A member is unavailable until it needs a snapshot, and may then become leader.
    Snapshot,
    /// One member receives all messages from its peers late.
    Lag,
    /// Messages between members are delayed and reordered.
    LateMessages,
    /// Leadership is transferred repeatedly, with faults such as power losses during the transfers.
    Elections,
    /// All members lose power, and one restarts long before the others.
    Outage,
    /// A new member joins.
    Join,
}

impl Trouble {
    pub(super) fn draw(profile: Profile, rng: &mut Rng) -> Trouble {
        let (network, disks) = match profile {
            Profile::Disk => (0, 2),
            Profile::Default => (1, 2),
            Profile::Auth | Profile::Jwt | Profile::V2 => (1, 1),
        };
        let weighted = [
            (4 * network, Trouble::None),
            (disks, Trouble::Restarts),
            (2 * disks, Trouble::Snapshot),
            (2 * network, Trouble::Lag),
            (network, Trouble::LateMessages),
            (disks, Trouble::Elections),
            (disks, Trouble::Outage),
            (disks, Trouble::Join),
        ];
        Menu::all_of(&weighted).draw(rng)
    }

    pub(super) fn arrange(self, stage: &mut Stage, rng: &mut Rng) {
        let cluster = &mut stage.plan.cluster;
        (cluster.heartbeat_ms, cluster.election_ms) = (60, 360);
        (cluster.members, stage.lasts_ms) = match self {
            Trouble::None => (1, 600),
            Trouble::Restarts => (1, 1_500),
            _ => (3, 1_500),
        };
        if matches!(self, Trouble::Snapshot) || rng.chance(0.15) {
            cluster.snapshot_count = rng.between(3, 8);
            cluster.snapshot_part_bytes = rng.one_of(&[300, 3_000]);
        }
        stage.plan.windows = shape::windows(cluster, rng);
        stage.plan.windows.retain(|window| window.ms.high <= 30);
        match self {
            Trouble::None => {}
            Trouble::Restarts => restarts(stage, rng),
            Trouble::Snapshot => snapshot(stage, rng),
            Trouble::Lag => lag(stage, rng),
            Trouble::LateMessages => late_messages(stage, rng),
            Trouble::Elections => elections(stage, rng),
            Trouble::Outage => outage(stage, rng),
            Trouble::Join => join(stage, rng),
        }
    }
}

fn restarts(stage: &mut Stage, rng: &mut Rng) {
    for round in 0..rng.between(1, 3) {
        let kill = FaultKind::Kill {
            member: Members::One(1),
        };
        stage.fault(
            kill,
            500 * round + rng.between(200, 600),
            rng.between(5, 50),
        );
    }
    stage.starting = rng.chance(0.5).then_some(1);
    // Defragmenting syncs the store, so that a restart reads rows from the store instead of replaying the write-ahead
    // log (WAL).
    if rng.chance(0.5) {
        stage.client("root", Members::One(1), vec![Op::Defragment {}; 2]);
    }
}

fn outage(stage: &mut Stage, rng: &mut Rng) {
    let (first, at_ms) = (rng.between(1, 3), rng.between(200, 700));
    for member in 1..=3 {
        let for_ms = if member == first {
            rng.between(5, 100)
        } else {
            rng.between(300, 900)
        };
        stage.fault(
            FaultKind::Kill {
                member: Members::One(member),
            },
            at_ms,
            for_ms,
        );
    }
    stage.starting = Some(first);
}

/// Adds member 4, and in some plans restarts it while it catches up.
fn join(stage: &mut Stage, rng: &mut Rng) {
    let (new, learner) = (4, rng.chance(0.5));
    let label = || Some("added".to_owned());
    stage.plan.cluster.spares = 1;
    let operator = stage.client("root", Members::Named(MemberName::Leader), Vec::new());
    let mut add = after(0, 300, Op::MemberAdd { new, learner });
    add.when.label = label();
    operator.steps.push(add);
    if learner && rng.chance(0.5) {
        operator
            .steps
            .push(after(300, 800, Op::MemberPromote { new }));
    }
    let at_ms = rng.between(0, 200);
    let joins = stage.fault(FaultKind::Join { member: new }, at_ms, 0);
    (joins.wait_for, joins.for_ms) = (label(), None);
    if rng.chance(0.4) {
        let kill = FaultKind::Kill {
            member: Members::One(new),
        };
        stage.fault(kill, at_ms + rng.between(20, 400), 20).wait_for = label();
    }
    stage.starting = Some(new);
}

fn snapshot(stage: &mut Stage, rng: &mut Rng) {
    let laggard = rng.between(1, 3);
    stage.laggard = Some(laggard);
    let (member, direction) = (Members::One(laggard), Direction::Both);
    let (from, away) = (rng.between(100, 500), rng.between(400, 900));
    if rng.chance(0.4) {
        stage.fault(FaultKind::Kill { member }, from, away);
        stage.starting = rng.chance(0.5).then_some(laggard);
        if rng.chance(0.6) {
            interrupt_transfer(stage, laggard, from + away, rng);
        }
    } else {
        // Keep the partition until the connection breaks, because only then are the entries in transit lost.
        stage.lasts_ms += 1_200;
        stage.fault(FaultKind::CutOff { member, direction }, from, away + 1_200);
    }
    let back = stage.lasts_ms;
    match rng.between(1, 4) {
        1 => {}
        2 => {
            let kill = FaultKind::Kill {
                member: Members::One(laggard),
            };
            stage.fault(kill, back + rng.between(0, 200), 20);
        }
        _ => {
            let mover = stage.client("root", Members::Named(MemberName::Leader), Vec::new());
            mover
                .steps
                .push(after(back, back + 400, Op::MoveLeader { to: laggard }));
        }
    }
}

/// Slows down the snapshot transfer that begins at `back_ms`, and cuts the power of its sender or receiver.
fn interrupt_transfer(stage: &mut Stage, laggard: u64, back_ms: u64, rng: &mut Rng) {
    let name = gatehouse::window::Window::SnapshotPartToNext
        .name()
        .to_owned();
    stage.plan.cluster.snapshot_part_bytes = 300;
    stage.plan.windows.retain(|window| window.name != name);
    stage.plan.windows.push(Window {
        name,
        member: None,
        ms: Span { low: 10, high: 40 },
        chance: 1.0,
    });
    let member = if rng.chance(0.8) {
        Members::One(laggard)
    } else {
        Members::Named(MemberName::Leader)
    };
    let away = rng.one_of(&[20, 600, 2_000]);
    stage.fault(
        FaultKind::Kill { member },
        back_ms + rng.between(150, 450),
        away,
    );
    stage.lasts_ms += away;
}

fn lag(stage: &mut Stage, rng: &mut Rng) {
    let laggard = rng.between(1, 3);
    stage.laggard = Some(laggard);
    let slow = FaultKind::SlowLink {
        a: (1..=3).filter(|member| *member != laggard).collect(),
        b: vec![laggard],
        ms: Span {
            low: 10,
            high: rng.one_of(&[40, 120]),
        },
        direction: Direction::OneWay,
    };
    stage.fault(slow, rng.between(0, 200), stage.lasts_ms);
}

fn late_messages(stage: &mut Stage, rng: &mut Rng) {
    let fates = MessageFates {
        lost: rng.one_of(&[0.0, 0.1]),
        twice: rng.one_of(&[0.0, 0.3]),
        late: rng.one_of(&[0.15, 0.4]),
        ms: Span {
            low: 0,
            high: rng.one_of(&[150, 500]),
        },
    };
    stage.fault(FaultKind::Messages { fates }, 50, 2 * stage.lasts_ms);
}

fn elections(stage: &mut Stage, rng: &mut Rng) {
    let leader = || Members::Named(MemberName::Leader);
    let rivals = rng.between(2, 3);
    let moves = (0..10).map(|turn| Op::MoveLeader {
        to: turn % rivals + 1,
    });
    let mover = stage.client("root", leader(), moves.collect());
    let label = |number| Some(format!("move-{number}"));
    for (number, step) in (1..).zip(&mut mover.steps[1..]) {
        (step.when.label, step.when.timeout_ms) = (label(number), Some(300));
    }
    match rng.between(1, 5) {
        1 | 2 => late_messages(stage, rng),
        3 => {
            stage.fault(
                FaultKind::CutPeers { member: leader() },
                rng.between(100, 800),
                100,
            );
        }
        _ => {
            for number in [2_u64, 6, 9] {
                let kill = FaultKind::Kill {
                    member: Members::One(rng.between(1, 3)),
                };
                stage.fault(kill, rng.between(10, 40), 10).wait_for_start = label(number);
            }
        }
    }
}
