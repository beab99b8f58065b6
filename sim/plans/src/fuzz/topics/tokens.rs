//! Workloads for the expiry and eviction of simple tokens.

use crate::fuzz::calls::admin::AdminCallGenerator;
use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::initial_state::{ALICES_ROLE, USERS};
use crate::fuzz::ops::{add_user, grant_role, login_as, password, plain_put, serializable_get};
use crate::fuzz::steps::{after, login_step, new_client};
use crate::plan::{PlanStep, SimpleTokenConfig};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// TTL of simple tokens, in milliseconds. It applies to the focused plans (short generated test plans with one
/// workload) that test tokens.
const FOCUSED_TTL_MS: u64 = 1_000;

/// Smallest limit on the total number of tokens. It leaves the liveness check one token for each member.
const SMALL_TOTAL_MAX: u64 = 4;

/// Adds users with several short-lived tokens each. Some tokens stay in use, some expire unused, and some are
/// evicted by newer ones.
pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let tokens = &mut builder.plan.tokens;
    tokens.ttl_ms = FOCUSED_TTL_MS;
    if rng.chance(0.5) {
        tokens.per_user_max = rng.between(3, 4);
        tokens.total_max = rng.one_of(&[SMALL_TOTAL_MAX, SMALL_TOTAL_MAX + 1, tokens.total_max]);
    }
    let reaches_total_max = tokens.total_max < SimpleTokenConfig::default().total_max;
    for user in ["alice", "alice", "boss"] {
        let pause = 2 * builder.duration_ms.max(2 * FOCUSED_TTL_MS) / 14;
        let client = builder.add_client(user, builder.random_member(rng), Vec::new());
        client.retry = false;
        let mut sessions = 0;
        for _ in 0..14 {
            let (op, session) = if sessions == 0 || rng.chance(0.2) {
                sessions += 1;
                (login_as(user), sessions)
            } else if rng.chance(0.5) {
                (serializable_get("a"), rng.between(1, sessions))
            } else {
                (plain_put("a", user), rng.between(1, sessions))
            };
            let mut step = after(0, pause, op);
            step.when.session = Some(format!("token-{session}"));
            client.steps.push(step);
        }
        if rng.chance(0.25) {
            // This put uses the client's first token, which must have expired by then.
            client.steps.push(after(
                4 * FOCUSED_TTL_MS,
                5 * FOCUSED_TTL_MS,
                plain_put("a", "late"),
            ));
        }
    }
    let calls = AdminCallGenerator::new(rng);
    let ops = (0..rng.between(0, 4))
        .flat_map(|_| calls.generate(rng))
        .collect();
    builder.add_client("root", builder.up_to_date_members(), ops);
    if reaches_total_max {
        add_revocations(builder, rng);
    }
}

/// Adds an administrator who revokes all tokens of a user and then logs in as a random user. The revoked tokens must no
/// longer count towards the limits.
fn add_revocations(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let mut steps = vec![login_step("root")];
    for _ in 0..3 {
        let user = rng.one_of(&["alice", "boss"]);
        if rng.chance(0.5) {
            let (user, password) = (user.into(), password(user, 1).into());
            steps.push(after(100, 600, Op::ChangePassword { user, password }));
        } else {
            let role = if user == "boss" { "root" } else { ALICES_ROLE };
            steps.push(after(100, 600, Op::UserDelete { user: user.into() }));
            steps.extend([add_user(user), grant_role(user, role)].map(PlanStep::plain));
        }
        let mut login = login_step(rng.one_of(&USERS));
        login.when.session = Some("other".to_owned());
        steps.push(login);
    }
    let revoker = new_client("revoker", builder.up_to_date_members(), steps);
    builder.plan.clients.push(revoker);
}
