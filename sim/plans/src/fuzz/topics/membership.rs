//! Fault scenarios in which a member joins while another workload runs.

use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::steps::{LEADER, after};
use crate::plan::{FaultKind, MemberSelector};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Makes a fourth member join the three-member cluster. In some plans, the new member restarts while it catches up.
pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let (new, learner) = (4, rng.chance(0.5));
    let label = || Some("added".to_owned());
    builder.plan.cluster.spares = 1;
    let operator = builder.add_client("root", LEADER, Vec::new());
    let mut add = after(0, 300, Op::MemberAdd { new, learner });
    add.when.label = label();
    operator.steps.push(add);
    if learner && rng.chance(0.5) {
        operator
            .steps
            .push(after(300, 800, Op::MemberPromote { new }));
    }
    let at_ms = rng.between(0, 200);
    let joins = builder.add_fault(FaultKind::Join { member: new }, at_ms, 0);
    (joins.wait_for, joins.for_ms) = (label(), None);
    if rng.chance(0.4) {
        let kill = FaultKind::Kill {
            member: MemberSelector::One(new),
        };
        builder
            .add_fault(kill, at_ms + rng.between(20, 400), 20)
            .wait_for = label();
    }
    builder.starting_member = Some(new);
}
