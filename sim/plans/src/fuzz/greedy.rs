//! Generates plans in which greedy clients compete with an ordinary user, or have the cluster to themselves.

use super::base::{GeneratedPlanPart, empty_plan, part_rng};
use super::profile::FuzzProfile;
use crate::plan::{
    ClusterSpec, GreedyClient, GreedyKind, GreedySpec, GreedyToken, NetworkSpec, Plan, RandomRange,
};
use crate::rng::Rng;

/// Each kind of client, with its highest numbers of connections and of requests on each.
const KINDS: [(GreedyKind, u64, u64); 9] = [
    (GreedyKind::Renewals, 8, 500),
    (GreedyKind::Puts, 4, 250),
    (GreedyKind::LargePuts, 2, 40),
    (GreedyKind::UnfinishedPuts, 3, 20),
    // SECURITY.md: "A client with many connections can delay or prevent logins".
    (GreedyKind::Logins, 1, 200),
    (GreedyKind::ResumedWatches, 2, 150),
    (GreedyKind::UnreadWatches, 2, 150),
    (GreedyKind::UnreadRanges, 2, 2),
    (GreedyKind::UnreadBackups, 3, 2),
];

/// The same for clients that are alone. Each load fits into the request timeout and the memory of a simulated member,
/// also together with one of the first [`LIGHT_LOADS`].
const LOADS: [(GreedyKind, u64, u64); 9] = [
    (GreedyKind::Renewals, 4, 400),
    (GreedyKind::Streams, 1, 1_300),
    (GreedyKind::Puts, 4, 250),
    (GreedyKind::LargePuts, 2, 16),
    (GreedyKind::LargeTxns, 1, 9),
    (GreedyKind::Logins, 64, 5),
    (GreedyKind::SharedWatches, 2, 80),
    (GreedyKind::SharedWatches, 2, 30),
    (GreedyKind::Renewals, 1, 12_000),
];
const LIGHT_LOADS: usize = 1;

pub(super) fn plan(seed: u64) -> Plan {
    let rng = &mut part_rng(FuzzProfile::Greedy, seed, GeneratedPlanPart::Config);
    let cluster = ClusterSpec {
        members: rng.one_of(&[1, 3]),
        heartbeat_ms: 250,
        election_ms: 1_250,
        ..ClusterSpec::default()
    };
    let high = rng.one_of(&[3, 10]);
    let network = NetworkSpec {
        latency_ms: RandomRange { low: 1, high },
        ..NetworkSpec::default()
    };
    let rng = &mut part_rng(FuzzProfile::Greedy, seed, GeneratedPlanPart::Clients);
    let clients = (0..rng.between(1, 3)).map(|_| client(cluster.members, rng));
    let mut greedy = GreedySpec {
        clients: clients.collect(),
        duration_ms: rng.between(3_000, 5_000),
        alone: rng.chance(0.35),
    };
    if greedy.alone {
        greedy.clients = vec![heavy_client(&LOADS, cluster.members, rng)];
        if greedy.clients[0].kind == GreedyKind::Logins {
            // Connections take turns, so those of one client are too few to fill the queue of password checks.
            greedy.clients.push(greedy.clients[0].clone());
        }
        if rng.chance(0.5) {
            let light = heavy_client(&LOADS[..LIGHT_LOADS], cluster.members, rng);
            greedy.clients.push(light);
        }
    }
    Plan {
        greedy: Some(greedy),
        ..empty_plan(FuzzProfile::Greedy, seed, cluster, network)
    }
}

fn client(members: u64, rng: &mut Rng) -> GreedyClient {
    let (kind, connections, count) = rng.one_of(&KINDS);
    let token = match rng.chance(0.6) {
        true => GreedyToken::Valid,
        false => rng.one_of(&[GreedyToken::None, GreedyToken::None, GreedyToken::Forged]),
    };
    GreedyClient {
        kind,
        token,
        member: rng.between(1, members),
        at_ms: rng.between(0, 1_500),
        connections: rng.between(1, connections),
        count: rng.between(count / 2, count),
    }
}

fn heavy_client(loads: &[(GreedyKind, u64, u64)], members: u64, rng: &mut Rng) -> GreedyClient {
    let (kind, connections, count) = rng.one_of(loads);
    GreedyClient {
        kind,
        token: GreedyToken::Valid,
        member: rng.between(1, members),
        at_ms: rng.between(0, 200),
        connections: rng.between(1, connections),
        count: rng.between(count * 2 / 3, count),
    }
}
