//! Generates clients that poll one member with calls that it serves from local state, whether it is up, starting or
//! joining.

use super::cast::{KEYS, login_as};
use super::data_calls::serializable_get;
use crate::plan::{Client, Cluster, MemberRole, MemberSelector, Span, Step};
use crate::rng::Rng;
use gatehouse_judge::record::{HealthProbe, Op, WatchOptions};

/// Fraction of the broad plans that have a poller.
const SEED_SHARE: f64 = 0.25;

/// Time over which a broad plan's poller spreads its calls, in milliseconds. It equals the period in which faults can
/// start.
const BROAD_PLAN_MS: u64 = 7_000;

const PROBES: [HealthProbe; 4] = [
    HealthProbe::Grpc,
    HealthProbe::Health,
    HealthProbe::Readyz,
    HealthProbe::Livez,
];

/// For some seeds, adds a client that polls a random machine, which may be a spare.
pub(super) fn add(clients: &mut Vec<Client>, cluster: &Cluster, rng: &mut Rng) {
    if rng.chance(SEED_SHARE) {
        let member = rng.between(1, cluster.machines());
        clients.push(poller("poller", member, 24, BROAD_PLAN_MS, rng));
    }
}

/// Returns a client that makes `count` calls to `member` within about `lasts_ms`, some with a token and some without.
/// The client logs in at the leader, because `member` may not be running yet.
pub(super) fn poller(name: &str, member: u64, count: u64, lasts_ms: u64, rng: &mut Rng) -> Client {
    let mut login = Step::plain(login_as(rng.one_of(&["root", "root", "alice"])));
    login.when.member = Some(MemberSelector::Named(MemberRole::Leader));
    let mut steps = vec![login];
    for _ in 0..count {
        let mut step = Step::plain(local_call(rng));
        step.when.after_ms = Some(Span {
            low: 0,
            high: 2 * lasts_ms / count,
        });
        step.when.timeout_ms = Some(rng.one_of(&[100, 400]));
        step.when.anonymous = rng.chance(0.3);
        step.when.json = step.has_json_form() && rng.chance(0.25);
        steps.push(step);
    }
    Client {
        name: name.to_owned(),
        certificate: None,
        member: MemberSelector::One(member),
        retry: false,
        copies: None,
        steps,
    }
}

fn local_call(rng: &mut Rng) -> Op {
    match rng.between(1, 20) {
        1..=7 => serializable_get(rng.one_of(&KEYS)),
        8..=10 => Op::Status {},
        11..=13 => Op::MemberList {
            serializable: rng.chance(0.8),
        },
        14..=17 => Op::Health {
            probe: rng.one_of(&PROBES),
        },
        18 => Op::Snapshot {},
        _ => watch_with_progress(40),
    }
}

/// Returns a watch on all keys that requests progress notifications.
pub(super) fn watch_with_progress(for_ms: u64) -> Op {
    Op::WatchWith {
        key: "\0".into(),
        range_end: "\0".into(),
        start_revision: 0,
        for_ms,
        options: WatchOptions {
            progress: true,
            ..WatchOptions::default()
        },
    }
}
