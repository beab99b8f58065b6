//! Draws faults of every kind. The fuzzing profile selects the kinds.

use crate::fuzz::choices::WeightedChoices;
use crate::fuzz::config::drift;
use crate::fuzz::profile::FuzzProfile;
use crate::fuzz::steps::{LEADER, exactly};
use crate::fuzz::target::Target;
use crate::plan::{
    ClusterSpec, DiskOperation, Fault, FaultKind, FaultTime, LinkDirection, MemberRole,
    MemberSelector, MessageFaultRates, RandomRange,
};
use crate::rng::{Rng, RngPurpose};

/// Latest start of a fault, in milliseconds after the clients have started.
const START_MS_MAX: u64 = 7_000;

/// Upper bounds on the duration of a fault, in milliseconds. For each fault, one bound is picked at random, and then a
/// duration up to that bound.
const LONGEST_MS: [u64; 3] = [300, 1_500, 4_000];

/// Longest delay of a message or a sync, in milliseconds. It exceeds most election timeouts.
const DELAY_MS_MAX: u64 = 1_023;

/// Longest duration of a fault during which no member can serve requests, in milliseconds.
const ALL_DOWN_MS_MAX: u64 = 700;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::fuzz) enum GeneratedFaultKind {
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
    Messages,
    ClockDrift,
    ClockJump,
    PowerCut,
    DiskError,
    DiskFull,
    DiskStall,
    DiskSlow,
    DiskRot,
    DiskLoss,
}

impl GeneratedFaultKind {
    pub(in crate::fuzz) fn needs_peers(self) -> bool {
        use GeneratedFaultKind::{CutOff, CutPeers, Messages, Partition, SlowLink};
        self.loses_data() || matches!(self, CutOff | CutPeers | Messages | Partition | SlowLink)
    }

    /// Whether the member may never return.
    pub(in crate::fuzz) fn loses_data(self) -> bool {
        matches!(self, Self::DiskRot | Self::DiskLoss)
    }
}

const CRASHES: [(u64, GeneratedFaultKind); 3] = [
    (8, GeneratedFaultKind::Kill),
    (1, GeneratedFaultKind::KillAll),
    (4, GeneratedFaultKind::PowerCut),
];

const NETWORK: [(u64, GeneratedFaultKind); 9] = [
    (2, GeneratedFaultKind::Pause),
    (4, GeneratedFaultKind::CutOff),
    (3, GeneratedFaultKind::CutPeers),
    (2, GeneratedFaultKind::Isolate),
    (3, GeneratedFaultKind::Partition),
    (2, GeneratedFaultKind::SlowLink),
    (1, GeneratedFaultKind::Latency),
    (1, GeneratedFaultKind::Loss),
    (2, GeneratedFaultKind::Messages),
];

const DISKS: [(u64, GeneratedFaultKind); 6] = [
    (3, GeneratedFaultKind::DiskError),
    (2, GeneratedFaultKind::DiskFull),
    (2, GeneratedFaultKind::DiskStall),
    (2, GeneratedFaultKind::DiskSlow),
    // Few plans can afford to lose a member, and each only once.
    (12, GeneratedFaultKind::DiskRot),
    (12, GeneratedFaultKind::DiskLoss),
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

/// Returns the kinds of faults that `profile` has and `target` can run, with their weights.
pub(in crate::fuzz) fn fault_kinds(
    profile: FuzzProfile,
    target: Target,
) -> Vec<(u64, GeneratedFaultKind)> {
    let mut all = match profile {
        FuzzProfile::Default => [&CRASHES[..], &NETWORK, &DISKS, &CLOCKS].concat(),
        FuzzProfile::Auth | FuzzProfile::V2 | FuzzProfile::Mirror | FuzzProfile::Greedy => {
            [&CRASHES[..1], &NETWORK, &CLOCKS].concat()
        }
        FuzzProfile::Disk => [&CRASHES[..], &NETWORK[1..3], &NETWORK[8..], &DISKS].concat(),
        FuzzProfile::Jwt => [&CRASHES[..1], &NETWORK, &FREQUENT_CLOCK_FAULTS].concat(),
    };
    let (cluster, rng) = (ClusterSpec::default(), &mut Rng::new(0, RngPurpose::Faults));
    all.retain(|(_, kind)| target.runs_fault(generate_fault(*kind, LEADER, &cluster, rng)));
    all
}

/// Returns faults at random times in a plan of several seconds. `profile` must have no faults that lose data.
pub(in crate::fuzz) fn generate(
    profile: FuzzProfile,
    cluster: &ClusterSpec,
    rng: &mut Rng,
) -> Vec<Fault> {
    let choices = WeightedChoices::random_subset(&fault_kinds(profile, Target::Gatehouse), rng);
    let mut faults = Vec::new();
    for _ in 0..rng.between(0, 5) {
        let (kind, mut when) = (choices.choose(rng), random_timing(rng));
        if cluster.members == 1 {
            // No member serves during this fault. Keep it short, because clients give up after retrying for about a
            // second.
            when.for_ms = Some(exactly(rng.between(20, ALL_DOWN_MS_MAX)));
        }
        let kind = generate_fault(kind, random_target(cluster, rng), cluster, rng);
        faults.push(Fault { kind, when });
    }
    faults
}

/// Returns the faults of one kind that begin together. They hit `member`, unless the kind hits all members.
pub(in crate::fuzz) fn faults_of(
    kind: GeneratedFaultKind,
    member: MemberSelector,
    cluster: &ClusterSpec,
    rng: &mut Rng,
) -> Vec<FaultKind> {
    let members = match kind {
        GeneratedFaultKind::KillAll => (1..=cluster.members).map(MemberSelector::One).collect(),
        _ => vec![member],
    };
    let faults = members.into_iter();
    faults
        .map(|member| generate_fault(kind, member, cluster, rng))
        .collect()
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

/// Splits the members at random into two groups. `member` is in the second, or else in the first. Returns `None` if one group is empty, which is always the case in a
/// single-member cluster.
fn random_groups(
    member: &MemberSelector,
    cluster: &ClusterSpec,
    rng: &mut Rng,
) -> Option<(Vec<MemberSelector>, Vec<MemberSelector>)> {
    let alone = match member {
        MemberSelector::One(member) => *member,
        _ => rng.between(1, cluster.members),
    };
    let (a, b): (Vec<u64>, Vec<u64>) =
        (1..=cluster.members).partition(|member| *member != alone && rng.chance(0.8));
    let (a, b) = (MemberSelector::group(a), MemberSelector::group(b));
    let is_split = !a.is_empty() && !b.is_empty();
    is_split.then(|| if rng.chance(0.7) { (a, b) } else { (b, a) })
}

/// Returns a range of delays on a logarithmic scale, in milliseconds.
fn delay(rng: &mut Rng) -> RandomRange {
    let high = rng.logarithmic(8, DELAY_MS_MAX);
    RandomRange {
        low: rng.one_of(&[1, high / 2]),
        high,
    }
}

fn generate_fault(
    kind: GeneratedFaultKind,
    member: MemberSelector,
    cluster: &ClusterSpec,
    rng: &mut Rng,
) -> FaultKind {
    match kind {
        GeneratedFaultKind::Kill | GeneratedFaultKind::KillAll => FaultKind::Kill { member },
        GeneratedFaultKind::Pause => FaultKind::Pause { member },
        GeneratedFaultKind::CutOff => FaultKind::CutOff {
            member,
            direction: direction(rng),
        },
        GeneratedFaultKind::CutPeers => FaultKind::CutPeers { member },
        GeneratedFaultKind::Isolate => FaultKind::Isolate { member },
        GeneratedFaultKind::Partition => match random_groups(&member, cluster, rng) {
            Some((a, b)) => FaultKind::Partition {
                a,
                b,
                direction: direction(rng),
            },
            None => FaultKind::Isolate { member },
        },
        GeneratedFaultKind::SlowLink => match random_groups(&member, cluster, rng) {
            Some((a, b)) => FaultKind::SlowLink {
                a,
                b,
                ms: delay(rng),
                direction: direction(rng),
            },
            None => FaultKind::Pause { member },
        },
        GeneratedFaultKind::Latency => FaultKind::Latency { ms: delay(rng) },
        GeneratedFaultKind::Loss => FaultKind::Loss {
            rate: rng.one_of(&[0.05, 0.2, 0.5]),
        },
        GeneratedFaultKind::Messages => {
            let [lost, twice, late] = [(); 3].map(|()| rng.one_of(&[0.0, 0.02, 0.1, 0.3]));
            let ms = delay(rng);
            let fates = MessageFaultRates {
                lost,
                twice,
                late,
                ms,
            };
            FaultKind::Messages { fates }
        }
        GeneratedFaultKind::ClockDrift => FaultKind::ClockDrift {
            member,
            ppm: drift(rng),
        },
        GeneratedFaultKind::ClockJump => {
            let ms = rng.logarithmic(256, 3_600_000).cast_signed() * rng.one_of(&[-1, 1]);
            FaultKind::ClockJump { member, ms }
        }
        GeneratedFaultKind::PowerCut
        | GeneratedFaultKind::DiskError
        | GeneratedFaultKind::DiskFull
        | GeneratedFaultKind::DiskStall
        | GeneratedFaultKind::DiskSlow
        | GeneratedFaultKind::DiskLoss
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
        GeneratedFaultKind::DiskLoss => FaultKind::DiskLoss { member },
        GeneratedFaultKind::DiskSlow => FaultKind::DiskSlow {
            member,
            ms: delay(rng),
        },
        GeneratedFaultKind::DiskRot => FaultKind::DiskRot {
            member,
            bytes: rng.between(1, 20),
            running: rng.chance(0.5),
        },
        _ => FaultKind::PowerCut {
            member,
            operations: exactly(rng.logarithmic(1, 63) - 1),
        },
    }
}
