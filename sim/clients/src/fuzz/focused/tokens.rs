//! Generates users with several short-lived tokens each. Some tokens stay in use, some expire unused, and some are
//! evicted by newer ones.

use super::stage::{FocusedPlanBuilder, after};
use crate::fuzz::admin_calls::AdminCallGenerator;
use crate::fuzz::cast::login_as;
use crate::fuzz::data_calls::{plain_put, serializable_get};
use crate::rng::Rng;

const TTL_MS: u64 = 1_000;

pub(super) fn add(builder: &mut FocusedPlanBuilder, rng: &mut Rng) {
    let tokens = &mut builder.plan.tokens;
    tokens.ttl_ms = TTL_MS;
    if rng.chance(0.5) {
        tokens.per_user_max = rng.between(3, 4);
        tokens.total_max = rng.one_of(&[6, 8, tokens.total_max]);
    }
    for user in ["alice", "alice", "boss"] {
        let pause = 2 * builder.duration_ms.max(2 * TTL_MS) / 14;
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
            client
                .steps
                .push(after(4 * TTL_MS, 5 * TTL_MS, plain_put("a", "late")));
        }
    }
    let calls = AdminCallGenerator::new(rng);
    let ops = (0..rng.between(0, 4))
        .flat_map(|_| calls.generate(rng))
        .collect();
    builder.add_client("root", builder.up_to_date_members(), ops);
}
