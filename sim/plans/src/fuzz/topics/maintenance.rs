//! A workload in which root and callers without permission manage alarms and learners, in random order.

use crate::fuzz::calls::requests::{RequestGenerator, lease_call};
use crate::fuzz::focused_builder::{ANONYMOUS, SingleFeaturePlanBuilder};
use crate::plan::MemberSelector;
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Adds clients that make maintenance and membership calls to a plan with a single member. The clients add learners to
/// the cluster, but those learners never start. The single member therefore remains a quorum on its own.
pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    builder.plan.cluster.spares = 2;
    let learner = |new| Op::MemberAdd { new, learner: true };
    let calls = [
        learner(2),
        learner(3),
        Op::MemberPromote { new: 3 },
        Op::MemberPromote { new: 2 },
        Op::MemberList {
            serializable: false,
        },
        Op::MoveLeader { to: 2 },
        Op::Defragment {},
        Op::Downgrade {},
        Op::Alarms {},
        Op::AlarmRaise { of: 1 },
        Op::AlarmDisarm { of: 1 },
    ];
    for user in ["root", "alice", ANONYMOUS] {
        let mut ops: Vec<Op> = (0..14).filter_map(|_| rng.pick(&calls).cloned()).collect();
        ops.extend([2, 2, 1].map(|old| Op::MemberRemove { old }));
        ops.push(Op::AlarmDisarm { of: 1 });
        let client = builder.add_client(user, MemberSelector::One(1), ops);
        client.retry = user == "root";
    }
    let mut requests = RequestGenerator::new(0.1, rng);
    let ops = (0..40).map(|_| match rng.between(1, 5) {
        1 => requests.put(rng),
        2 => requests.delete(rng),
        3 => lease_call(rng),
        _ => requests.txn(1, rng),
    });
    builder.add_client("boss", MemberSelector::One(1), ops.collect());
}
