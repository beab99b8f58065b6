//! Generates short plans in which root, users with some or no permissions, and an anonymous client call the whole v3
//! API.

use super::base::{GeneratedPlanPart, empty_plan, liveness, part_rng};
use super::calls::whole_api::{LEASE_TTL_S, LEASES, V3ApiCallGenerator};
use super::initial_state::{InitialKeysAndPermissions, KEYS, ORDINARY_USERS};
use super::ops::login_as;
use super::profile::FuzzProfile;
use super::steps::{ANY_MEMBER, after, new_client};
use crate::plan::{ClientSpec, ClusterSpec, MemberSelector, NetworkSpec, Plan, PlanStep};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Maximum pause before a call, in milliseconds.
const PAUSE_MS: u64 = 8;

/// Timeout of Lock, Campaign and Observe calls, in milliseconds. These calls can block while they wait for other
/// clients.
const QUEUE_TIMEOUT_MS: u64 = 150;

/// Generates, from `seed`, a short plan with calls from the whole v3 API. Some of the calls, such as Compact, are
/// unsafe on a cluster that other people use.
pub(super) fn plan(seed: u64) -> Plan {
    let rng = &mut part_rng(FuzzProfile::Auth, seed, GeneratedPlanPart::WholeApi);
    let cluster = ClusterSpec {
        spares: 1,
        ..ClusterSpec::default()
    };
    let calls = &mut V3ApiCallGenerator::new(cluster.machines(), rng);
    let setup = setup(rng);
    let mut clients = vec![root_client(calls, rng)];
    let callers = ORDINARY_USERS.map(Some).into_iter().chain([None]);
    for user in callers {
        if user == Some("alice") || rng.chance(0.75) {
            clients.push(ordinary_client(user, &cluster, calls, rng));
        }
    }
    Plan {
        setup,
        clients,
        liveness: Some(liveness()),
        ..empty_plan(FuzzProfile::Auth, seed, cluster, NetworkSpec::default())
    }
}

/// Returns set-up steps that create users, roles, keys and leases, and then enable auth. About half of the leases get a
/// key.
fn setup(rng: &mut Rng) -> Vec<PlanStep> {
    let mut state = InitialKeysAndPermissions::generate(rng);
    state.auth_on = false;
    let mut ops = Vec::new();
    for lease in LEASES {
        ops.push(Op::LeaseGrant {
            lease,
            ttl: LEASE_TTL_S,
        });
        if rng.chance(0.5) {
            let (key, value) = (rng.one_of(&KEYS).into(), format!("leased{lease}").into());
            ops.push(Op::Put {
                key,
                value,
                prev_kv: false,
                lease,
            });
        }
    }
    ops.push(Op::AuthEnable {});
    let mut steps = state.setup();
    steps.extend(ops.into_iter().map(PlanStep::plain));
    steps
}

/// Returns a client that logs in as `root`. It changes users and roles, writes keys for the other clients to read, and
/// makes other random calls.
fn root_client(calls: &mut V3ApiCallGenerator, rng: &mut Rng) -> ClientSpec {
    let auth_share = rng.one_of(&[0.0, 0.15, 0.3]);
    let mut ops = vec![login_as("root")];
    for _ in 0..rng.between(8, 14) {
        if rng.chance(auth_share) {
            ops.extend(calls.auth_calls(rng));
        } else if rng.chance(0.5) {
            ops.push(calls.put(rng));
        } else {
            ops.extend(calls.generate(rng));
        }
    }
    // Disabling auth invalidates root's token. A client that retries would recover too, but could prolong the plan.
    let with_logins = ops.into_iter().flat_map(|op| {
        let login = (op == Op::AuthEnable {}).then(|| login_as("root"));
        [op].into_iter().chain(login)
    });
    new_client("admin", ANY_MEMBER, steps(with_logins.collect()))
}

/// Returns a client that makes random calls as `user`, or without a token if `user` is `None`. The client sometimes
/// logs in again, for two reasons:
///
/// - an auth change by `root` may have invalidated its token;
/// - new tokens need testing, because a lagging member is most likely to reject those.
fn ordinary_client(
    user: Option<&str>,
    cluster: &ClusterSpec,
    calls: &mut V3ApiCallGenerator,
    rng: &mut Rng,
) -> ClientSpec {
    let mut ops = Vec::new();
    for number in 0..rng.between(6, 12) {
        if number == 0 || rng.chance(0.1) {
            ops.extend(user.map(login_as));
        }
        ops.extend(calls.generate(rng));
    }
    let member = match rng.chance(0.3) {
        true => MemberSelector::One(rng.between(1, cluster.members)),
        false => ANY_MEMBER,
    };
    new_client(user.unwrap_or("anonymous"), member, steps(ops))
}

/// Converts `ops` to plan steps, each with a short random pause before it. A step that directly follows a login gets no
/// pause.
fn steps(ops: Vec<Op>) -> Vec<PlanStep> {
    let mut follows_login = false;
    let step = |op: Op| {
        let mut step = if follows_login {
            PlanStep::plain(op)
        } else {
            after(0, PAUSE_MS, op)
        };
        follows_login = matches!(step.op, Op::Login { .. });
        if matches!(
            step.op,
            Op::Lock { .. } | Op::Campaign { .. } | Op::Observe { .. }
        ) {
            step.when.timeout_ms = Some(QUEUE_TIMEOUT_MS);
        }
        step
    };
    ops.into_iter().map(step).collect()
}
