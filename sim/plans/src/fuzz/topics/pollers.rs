//! Generates clients that poll one member with calls that the member serves from its local state, such as serializable
//! reads and health checks. The member may be running, starting or joining.

use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::initial_state::KEYS;
use crate::fuzz::ops::{serializable_get, watch_with_progress};
use crate::fuzz::steps::{LEADER, after, login_step, new_client};
use crate::plan::{ClientSpec, MemberSelector};
use crate::rng::Rng;
use gatehouse_judge::record::{HealthProbe, Op};

/// Number of calls that a polling client makes after its login.
const CALLS: u64 = 24;

const PROBES: [HealthProbe; 4] = [
    HealthProbe::Grpc,
    HealthProbe::Health,
    HealthProbe::Readyz,
    HealthProbe::Livez,
];

/// Adds a client that polls `builder.starting_member`, the member that restarts or joins. Does nothing if there is no
/// such member.
pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    if let Some(member) = builder.starting_member {
        builder
            .plan
            .clients
            .push(poller(member, builder.duration_ms, rng));
    }
}

/// Returns a client that makes `CALLS` calls to `member`, spread over about `lasts_ms` milliseconds. Some calls carry
/// no auth token. The client sends its login to the leader instead, because `member` may not be running yet.
fn poller(member: u64, lasts_ms: u64, rng: &mut Rng) -> ClientSpec {
    let mut login = login_step(rng.one_of(&["root", "root", "alice"]));
    login.when.member = Some(LEADER);
    let mut steps = vec![login];
    for _ in 0..CALLS {
        let mut step = after(0, 2 * lasts_ms / CALLS, local_call(rng));
        step.when.timeout_ms = Some(rng.one_of(&[100, 400]));
        step.when.anonymous = rng.chance(0.3);
        step.when.json = step.has_json_form() && rng.chance(0.25);
        steps.push(step);
    }
    new_client("poller", MemberSelector::One(member), steps)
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
