//! Generates plans in which clients move from one cluster to another while a mirror copies their keys.

use super::base::{GeneratedPlanPart, empty_plan, part_rng};
use super::profile::FuzzProfile;
use crate::plan::{
    ClusterSpec, JwtConfig, MirrorFault, MirrorFaultKind, MirrorSide, MirrorSpec, MovingClient,
    NetworkSpec, Plan, RandomRange,
};
use crate::rng::Rng;

const SIDES: [MirrorSide; 2] = [MirrorSide::Source, MirrorSide::Destination];

pub(super) fn plan(seed: u64) -> Plan {
    let rng_of = |part| part_rng(FuzzProfile::Mirror, seed, part);
    let rng = &mut rng_of(GeneratedPlanPart::Config);
    // Heartbeats take most of the time of a run with several members.
    let cluster = ClusterSpec {
        members: rng.one_of(&[1, 1, 1, 1, 3]),
        heartbeat_ms: 250,
        election_ms: 1_250,
        ..ClusterSpec::default()
    };
    let high = rng.one_of(&[3, 10, 40]);
    let mut network = NetworkSpec {
        latency_ms: RandomRange { low: 1, high },
        ..NetworkSpec::default()
    };
    let duration_ms = rng.between(6_000, 14_000);
    let faults = faults(duration_ms, &mut rng_of(GeneratedPlanPart::Faults));
    let mut mirror = MirrorSpec {
        prefix: rng.chance(0.5),
        overwrite: rng.chance(0.5),
        max_txn_ops: rng.one_of(&[2, 3, 128, 128]),
        duration_ms,
        clients: clients(
            duration_ms,
            &faults,
            &mut rng_of(GeneratedPlanPart::Clients),
        ),
        faults,
        ..MirrorSpec::default()
    };
    if rng.chance(0.25) && high <= 10 {
        mirror.clients.push(lease_per_put_client(1_500, rng));
        let last_end = mirror.faults.iter().map(|it| it.at_ms + it.for_ms).max();
        mirror.duration_ms = last_end.map_or(20_000, |end| end + 40_000);
    } else if high > 10 && rng.chance(0.1) {
        network.latency_ms = RandomRange { low: 20, high: 30 };
        mirror.clients = (0..6).map(|_| lease_per_put_client(20, rng)).collect();
        (mirror.faults, mirror.max_txn_ops, mirror.duration_ms) = (Vec::new(), 128, 20_000);
    } else if high > 10 && rng.chance(0.1) {
        // The keys of this client change faster than the mirror can copy their values one by one.
        let client = &mut mirror.clients[0];
        (client.pause_ms.high, client.move_ms) = (20, None);
        (mirror.faults, mirror.max_txn_ops, mirror.duration_ms) = (Vec::new(), 128, 16_000);
    } else if rng.chance(0.03) {
        // The lease of such a slow client often has no key for a while.
        let client = |_| MovingClient {
            lease_per_put: false,
            ..lease_per_put_client(3_000, rng)
        };
        mirror.clients = (0..32).map(client).collect();
        (mirror.faults, mirror.max_txn_ops, mirror.duration_ms) = (Vec::new(), 128, 25_000);
    } else if high > 10 && rng.chance(0.04) {
        // Leases expire during an interruption, after which the mirror stays busy.
        network.latency_ms = RandomRange { low: 20, high: 30 };
        let writer = MovingClient {
            lease_s: None,
            lease_per_put: false,
            ..lease_per_put_client(200, rng)
        };
        let holder = MovingClient {
            lease_s: Some(10),
            held_leases: Some(20),
            ..writer.clone()
        };
        mirror.clients = vec![holder, writer];
        let (kind, cluster) = (MirrorFaultKind::KillMirror, MirrorSide::Source);
        mirror.faults = vec![MirrorFault {
            kind,
            cluster,
            at_ms: 6_000,
            for_ms: 11_000,
        }];
        mirror.duration_ms = 54_000;
    }
    let mut plan = empty_plan(FuzzProfile::Mirror, seed, cluster, network);
    add_routine_work(&mut plan, &mut mirror, rng);
    plan.mirror = Some(mirror);
    plan
}

/// Adds what clusters in use have beside their clients: authentication, compactions and keys that never change.
fn add_routine_work(plan: &mut Plan, mirror: &mut MirrorSpec, rng: &mut Rng) {
    if rng.chance(0.4) {
        mirror.auth_ms = Some(rng.between(0, mirror.duration_ms) * u64::from(rng.chance(0.6)));
        plan.cluster.signed_tokens = rng.chance(0.6).then(|| JwtConfig {
            method: "HS256".to_owned(),
            ttl_s: rng.logarithmic(3, 15),
            ..JwtConfig::default()
        });
    }
    if rng.chance(0.3) {
        mirror.compact_every_ms = Some(rng.between(1_500, 4_000));
        mirror.idle_keys = rng.chance(0.6).then(|| rng.logarithmic(16, 255));
        // Small pages make a comparison outlast the history, but must leave time to list the keys.
        let pages = [
            ("mirror_page_bytes", 4_096),
            ("mirror_first_page_keys", 128),
        ];
        plan.tuning
            .extend(pages.map(|(name, value)| (name.to_owned(), value)));
    }
    let first = &mut mirror.clients[0];
    if first.lease_s.is_none()
        && first.move_ms.is_none()
        && first.pause_ms.high > 20
        && rng.chance(0.5)
    {
        first.burst = Some(rng.between(2, 5));
    }
}

fn lease_per_put_client(high: u64, rng: &mut Rng) -> MovingClient {
    MovingClient {
        pause_ms: RandomRange { low: 0, high },
        move_ms: None,
        hasty: false,
        lease_s: Some(rng.between(3, 6)),
        only_renews: false,
        renews_in_source: false,
        lease_per_put: true,
        held_leases: None,
        burst: None,
    }
}

fn clients(duration_ms: u64, faults: &[MirrorFault], rng: &mut Rng) -> Vec<MovingClient> {
    let count = rng.between(1, 3);
    let client = |_| {
        let hasty = rng.chance(0.5);
        // A hasty client races with the mirror if it moves while a fault delays the copying.
        let move_ms = match rng.pick(faults).filter(|_| hasty) {
            Some(fault) => fault.at_ms + rng.between(1, fault.for_ms.clamp(1, 3_000)),
            None => rng.between(1_000, duration_ms * 2 / 3),
        };
        MovingClient {
            pause_ms: RandomRange {
                low: 0,
                high: rng.one_of(&[200, 600, 1_500]),
            },
            move_ms: rng.chance(0.8).then_some(move_ms),
            hasty,
            lease_s: {
                let ttl_s = rng.between(2, 6);
                rng.chance(0.6).then_some(ttl_s)
            },
            only_renews: rng.chance(0.2),
            // `docs/moving.md`: "no lease of its keys may be renewed in the old cluster any more".
            renews_in_source: false,
            lease_per_put: false,
            held_leases: None,
            burst: None,
        }
    };
    (0..count).map(client).collect()
}

fn faults(duration_ms: u64, rng: &mut Rng) -> Vec<MirrorFault> {
    let mut faults = Vec::new();
    for _ in 0..rng.between(0, 4) {
        let longest = rng.one_of(&[300, 3_000, 3_000, 7_000, 25_000]);
        let fault = MirrorFault {
            kind: rng.one_of(&[
                MirrorFaultKind::Compact,
                MirrorFaultKind::KillMember,
                MirrorFaultKind::IsolateMember,
                MirrorFaultKind::Partition,
                MirrorFaultKind::BlockResponses,
                MirrorFaultKind::KillMirror,
                MirrorFaultKind::KillMirror,
                MirrorFaultKind::PauseMirror,
            ]),
            cluster: rng.one_of(&SIDES),
            at_ms: rng.between(0, duration_ms),
            for_ms: rng.between(0, longest),
        };
        // A compaction matters most shortly before the mirror recovers.
        for cluster in SIDES {
            if rng.chance(0.4) {
                faults.push(MirrorFault {
                    kind: MirrorFaultKind::Compact,
                    cluster,
                    at_ms: fault.at_ms,
                    for_ms: fault.for_ms * rng.between(60, 100) / 100,
                });
            }
        }
        faults.push(fault);
    }
    faults
}
