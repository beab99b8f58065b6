//! Generates the faults of a broad plan. The fuzzing profile selects the kinds of faults. Each fault starts at a random
//! time while the clients run.

use crate::fuzz::choices::WeightedChoices;
use crate::fuzz::config::drift;
use crate::fuzz::profile::FuzzProfile;
use crate::fuzz::steps::{LEADER, exactly};
use crate::plan::{
    ClusterSpec, DiskOperation, Fault, FaultKind, FaultTime, LinkDirection, MemberRole,
    MemberSelector, RandomRange,
};
use crate::rng::Rng;

/// Latest start of a fault, in milliseconds after the clients have started.
const START_MS_MAX: u64 = 7_000;

/// Upper bounds on the duration of a fault, in milliseconds. For each fault, one bound is picked at random, and then a
/// duration up to that bound.
const LONGEST_MS: [u64; 3] = [300, 1_500, 4_000];

/// Longest duration of a fault during which no member can serve requests, in milliseconds.
const ALL_DOWN_MS_MAX: u64 = 700;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum GeneratedFaultKind {
    Kill,
    KillAll,
    Pause,
    CutOff,
    CutPeers,
    Isolate,
    Partition,
    SlowLink,
    Latency,
    Loss,
    ClockDrift,
    ClockJump,
    PowerCut,
    DiskError,
    DiskFull,
    DiskStall,
    DiskSlow,
    DiskRot,
}

const CRASHES: [(u64, GeneratedFaultKind); 3] = [
    (4, GeneratedFaultKind::Kill),
    (1, GeneratedFaultKind::KillAll),
    (4, GeneratedFaultKind::PowerCut),
];

const NETWORK: [(u64, GeneratedFaultKind); 8] = [
    (2, GeneratedFaultKind::Pause),
    (4, GeneratedFaultKind::CutOff),
    (3, GeneratedFaultKind::CutPeers),
    (2, GeneratedFaultKind::Isolate),
    (3, GeneratedFaultKind::Partition),
    (2, GeneratedFaultKind::SlowLink),
    (1, GeneratedFaultKind::Latency),
    (1, GeneratedFaultKind::Loss),
];

const DISKS: [(u64, GeneratedFaultKind); 5] = [
    (3, GeneratedFaultKind::DiskError),
    (2, GeneratedFaultKind::DiskFull),
    (2, GeneratedFaultKind::DiskStall),
    (2, GeneratedFaultKind::DiskSlow),
    (2, GeneratedFaultKind::DiskRot),
];

const CLOCKS: [(u64, GeneratedFaultKind); 2] = [
    (1, GeneratedFaultKind::ClockDrift),
    (1, GeneratedFaultKind::ClockJump),
];

/// The clock faults, each with a higher weight than usual, so that they are chosen more often. The `jwt` fuzzing
/// profile uses these weights, because the expiry of a JWT depends on the members' clocks.
const FREQUENT_CLOCK_FAULTS: [(u64, GeneratedFaultKind); 2] = [
    (6, GeneratedFaultKind::ClockDrift),
    (14, GeneratedFaultKind::ClockJump),
];

fn fault_choices(profile: FuzzProfile, rng: &mut Rng) -> WeightedChoices<GeneratedFaultKind> {
    let all = match profile {
        FuzzProfile::Default => [&CRASHES[..], &NETWORK, &DISKS, &CLOCKS].concat(),
        FuzzProfile::Auth | FuzzProfile::V2 | FuzzProfile::Mirror | FuzzProfile::Greedy => {
            [&CRASHES[..1], &NETWORK, &CLOCKS].concat()
        }
        FuzzProfile::Disk => [&CRASHES[..], &NETWORK[1..3], &DISKS].concat(),
        FuzzProfile::Jwt => [&CRASHES[..1], &NETWORK, &FREQUENT_CLOCK_FAULTS].concat(),
    };
    WeightedChoices::random_subset(&all, rng)
}

pub(in crate::fuzz) fn generate(
    profile: FuzzProfile,
    cluster: &ClusterSpec,
    rng: &mut Rng,
) -> Vec<Fault> {
    let choices = fault_choices(profile, rng);
    let min_faults = u64::from(profile == FuzzProfile::Disk);
    let mut faults = Vec::new();
    // Limit disk corruption, so that the undamaged members always form a quorum.
    let mut may_rot = (cluster.members - 1) / 2;
    for _ in 0..rng.between(min_faults, 5) {
        let kind = choices.choose(rng);
        if kind == GeneratedFaultKind::DiskRot {
            if may_rot == 0 {
                continue;
            }
            may_rot -= 1;
        }
        let mut when = random_timing(rng);
        if kind == GeneratedFaultKind::KillAll || cluster.members == 1 {
            // No member serves during this fault. Keep it short, because clients give up after retrying for about a
            // second.
            when.for_ms = Some(exactly(rng.between(20, ALL_DOWN_MS_MAX)));
        }
        if kind == GeneratedFaultKind::KillAll {
            faults.extend((1..=cluster.members).map(|member| Fault {
                kind: FaultKind::Kill {
                    member: MemberSelector::One(member),
                },
                when: when.clone(),
            }));
            continue;
        }
        let kind = generate_fault(kind, cluster, rng);
        if !kind.lasts() {
            when.for_ms = None;
        }
        faults.push(Fault { kind, when });
    }
    faults
}

/// Turns some kills of any generated plan into crashes of the process.
pub(in crate::fuzz) fn mix_in_crashes(faults: &mut [Fault], rng: &mut Rng) {
    let share = rng.one_of(&[0.0, 0.0, 0.5, 0.5, 1.0]);
    for fault in faults {
        if let FaultKind::Kill { member } = fault.kind.clone()
            && rng.chance(share)
        {
            fault.kind = FaultKind::Crash { member };
        }
    }
}

fn random_timing(rng: &mut Rng) -> FaultTime {
    let at = rng.between(0, START_MS_MAX);
    let longest = rng.one_of(&LONGEST_MS);
    let lasts = rng.between(20, longest);
    FaultTime {
        at_ms: exactly(at),
        for_ms: Some(exactly(lasts)),
        ..FaultTime::default()
    }
}

fn random_target(cluster: &ClusterSpec, rng: &mut Rng) -> MemberSelector {
    match rng.between(1, 4) {
        1 => LEADER,
        2 => MemberSelector::Named(MemberRole::Follower),
        _ => MemberSelector::One(rng.between(1, cluster.members)),
    }
}

fn direction(rng: &mut Rng) -> LinkDirection {
    if rng.chance(0.3) {
        LinkDirection::OneWay
    } else {
        LinkDirection::Both
    }
}

/// Splits the members at random into two groups. Returns `None` if one group is empty, which is always the case in a
/// single-member cluster.
fn random_groups(cluster: &ClusterSpec, rng: &mut Rng) -> Option<(Vec<u64>, Vec<u64>)> {
    let alone = rng.between(1, cluster.members);
    let (a, b): (Vec<u64>, Vec<u64>) =
        (1..=cluster.members).partition(|member| *member == alone || rng.chance(0.3));
    (!b.is_empty()).then_some((a, b))
}

fn generate_fault(kind: GeneratedFaultKind, cluster: &ClusterSpec, rng: &mut Rng) -> FaultKind {
    let member = random_target(cluster, rng);
    match kind {
        GeneratedFaultKind::Kill | GeneratedFaultKind::KillAll => FaultKind::Kill { member },
        GeneratedFaultKind::Pause => FaultKind::Pause { member },
        GeneratedFaultKind::CutOff => FaultKind::CutOff {
            member,
            direction: direction(rng),
        },
        GeneratedFaultKind::CutPeers => FaultKind::CutPeers { member: LEADER },
        GeneratedFaultKind::Isolate => FaultKind::Isolate { member },
        GeneratedFaultKind::Partition => match random_groups(cluster, rng) {
            Some((a, b)) => FaultKind::Partition {
                a,
                b,
                direction: direction(rng),
            },
            None => FaultKind::Isolate { member },
        },
        GeneratedFaultKind::SlowLink => match random_groups(cluster, rng) {
            Some((a, b)) => FaultKind::SlowLink {
                a,
                b,
                ms: RandomRange { low: 10, high: 200 },
                direction: direction(rng),
            },
            None => FaultKind::Pause { member },
        },
        GeneratedFaultKind::Latency => FaultKind::Latency {
            ms: RandomRange { low: 1, high: 150 },
        },
        GeneratedFaultKind::Loss => FaultKind::Loss { rate: 0.2 },
        GeneratedFaultKind::ClockDrift => FaultKind::ClockDrift {
            member,
            ppm: drift(rng),
        },
        GeneratedFaultKind::ClockJump => {
            let ms = rng.between_i64(0, 7_200_000) - 3_600_000;
            FaultKind::ClockJump { member, ms }
        }
        GeneratedFaultKind::PowerCut
        | GeneratedFaultKind::DiskError
        | GeneratedFaultKind::DiskFull
        | GeneratedFaultKind::DiskStall
        | GeneratedFaultKind::DiskSlow
        | GeneratedFaultKind::DiskRot => generate_disk_fault(kind, member, rng),
    }
}

fn generate_disk_fault(
    kind: GeneratedFaultKind,
    member: MemberSelector,
    rng: &mut Rng,
) -> FaultKind {
    match kind {
        GeneratedFaultKind::DiskError => {
            let operation = if rng.chance(0.5) {
                DiskOperation::Write
            } else {
                DiskOperation::Sync
            };
            let few = rng.chance(0.5);
            FaultKind::DiskError {
                member,
                operation,
                next: few.then(|| rng.between(1, 5)),
            }
        }
        GeneratedFaultKind::DiskFull => FaultKind::DiskFull {
            member,
            room: exactly(4_096 * rng.between(0, 16)),
        },
        GeneratedFaultKind::DiskStall => FaultKind::DiskStall { member },
        GeneratedFaultKind::DiskSlow => FaultKind::DiskSlow {
            member,
            ms: exactly(rng.between(5, 500)),
        },
        GeneratedFaultKind::DiskRot => FaultKind::DiskRot {
            member,
            bytes: rng.between(1, 20),
            running: rng.chance(0.4),
        },
        _ => FaultKind::PowerCut {
            member,
            operations: exactly(rng.between(0, 60)),
        },
    }
}
