//! Deletes and recreates an admin while a member delays that admin's call, after it has looked up the token.

use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::ops::{add_user, grant_role};
use crate::fuzz::steps::{after, login_step, new_client, set_delay};
use crate::plan::{MemberSelector, PlanStep, RandomRange};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

const ADMIN: &str = "boss";
const SENT_LABEL: &str = "in-flight";

pub(super) fn add(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let plan = &mut builder.plan;
    let member = rng.between(1, plan.cluster.members);
    let ms = RandomRange {
        low: 400,
        high: 500,
    };
    set_delay(
        &mut plan.windows,
        "token-resolved-to-proposed",
        Some(member),
        ms,
    );
    let mut delayed = after(
        0,
        300,
        Op::RoleAdd {
            role: "of-nobody".into(),
        },
    );
    delayed.when.label = Some(SENT_LABEL.to_owned());
    let steps = vec![login_step(ADMIN), delayed];
    plan.clients
        .push(new_client("deputy", MemberSelector::One(member), steps));

    let mut deletion = after(0, 40, Op::UserDelete { user: ADMIN.into() });
    deletion.when.wait_for_start = Some(SENT_LABEL.to_owned());
    let steps = vec![
        login_step("root"),
        deletion,
        PlanStep::plain(add_user(ADMIN)),
        after(0, 300, grant_role(ADMIN, "root")),
    ];
    let other = MemberSelector::One(member % plan.cluster.members + 1);
    plan.clients.push(new_client("reviser", other, steps));
}
