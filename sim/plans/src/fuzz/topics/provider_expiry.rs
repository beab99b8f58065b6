//! Clients whose watches, observers and lock calls outlast their token from the identity provider.

use super::key_rotation::{KEY, USER, provider_token};
use crate::fuzz::steps::{ANY_MEMBER, after, new_client};
use crate::plan::{ClientSpec, Plan, PlanStep};
use crate::rng::Rng;
use gatehouse_judge::record::{Op, WatchRequest};

/// Name of the election for which the clients compete.
const ELECTION: &str = "expiry";

/// Lease of the election's leader. The waiting client has the next id. No other workload uses these ids.
const LEASE: i64 = 900;

/// Time for which a client waits or listens, in milliseconds.
const WAIT_MS: u64 = 6_000;

/// If the plan has an identity provider, adds a leader of an election, and clients with short-lived tokens that watch a
/// key, observe the election, and wait for the leader to resign.
pub(in crate::fuzz) fn add(plan: &mut Plan, rng: &mut Rng) {
    let tokens = plan.cluster.signed_tokens.as_ref();
    if tokens.is_some_and(|tokens| tokens.key_files.is_some()) {
        plan.clients.extend(clients(rng));
    }
}

fn clients(rng: &mut Rng) -> [ClientSpec; 4] {
    let (name, lease) = (|| ELECTION.into(), LEASE + 1);
    let watch = Op::Watch(WatchRequest {
        key: rng.one_of(&[KEY, KEY, "never-written"]).into(),
        range_end: "".into(),
        start_revision: 0,
        for_ms: WAIT_MS,
        options: Default::default(),
    });
    let observe = Op::Observe {
        name: name(),
        for_ms: WAIT_MS,
    };
    let mut acquire = PlanStep::plain(match rng.chance(0.5) {
        true => Op::Lock {
            name: name(),
            lease,
        },
        false => Op::Campaign {
            name: name(),
            lease,
            value: "second".into(),
        },
    });
    acquire.when.timeout_ms = Some(WAIT_MS);
    let waiter = vec![PlanStep::plain(Op::LeaseGrant { lease, ttl: 10 }), acquire];
    [
        leader(rng),
        with_short_token("expiring-watcher", vec![PlanStep::plain(watch)], rng),
        with_short_token("expiring-observer", vec![PlanStep::plain(observe)], rng),
        with_short_token("expiring-waiter", waiter, rng),
    ]
}

fn with_short_token(name: &str, mut steps: Vec<PlanStep>, rng: &mut Rng) -> ClientSpec {
    let mut token = after(200, 400, Op::AuthStatus {});
    token.when.issue = provider_token(USER).when.issue;
    if let Some(issue) = &mut token.when.issue {
        issue.ttl_s = rng.between(1, 3);
    }
    steps.insert(0, token);
    new_client(name, ANY_MEMBER, steps)
}

fn leader(rng: &mut Rng) -> ClientSpec {
    let (name, lease, elected) = (|| ELECTION.into(), LEASE, 0);
    let mut steps = vec![
        provider_token(USER),
        PlanStep::plain(Op::LeaseGrant { lease, ttl: 10 }),
        PlanStep::plain(Op::Campaign {
            name: name(),
            lease,
            value: "first".into(),
        }),
    ];
    let proclaim = |number| Op::Proclaim {
        name: name(),
        lease,
        value: format!("first-{number}").into(),
        elected,
    };
    let resign = Op::Resign {
        name: name(),
        lease,
        elected,
    };
    for op in (0..rng.between(1, 4)).map(proclaim).chain([resign]) {
        // The key of the previous token may have been removed.
        steps.extend([provider_token(USER), after(300, 900, op)]);
    }
    new_client("expiry-leader", ANY_MEMBER, steps)
}
