//! Names the parts of a plan that its failure did not need.

use gatehouse_plans::plan::{Fault, Plan};
use gatehouse_plans::plural::counted;

/// Number of parts of one kind that are named. Of more, only the number is given.
const NAMED_MAX: usize = 3;

/// Describes the faults, windows, holds, clients and members that `original` has and `shrunk` lacks.
pub fn removed_parts(original: &Plan, shrunk: &Plan) -> Vec<String> {
    let mut parts = Vec::new();
    let mut add = |kind: &str, names: fn(&Plan) -> Vec<String>| {
        let mut removed = names(original);
        for kept in names(shrunk) {
            removed
                .iter()
                .position(|it| *it == kept)
                .map(|at| removed.remove(at));
        }
        match removed.len() {
            ..=NAMED_MAX => parts.extend(removed.iter().map(|it| format!("the {kind} {it}"))),
            count => parts.push(counted(count as u64, kind)),
        }
    };
    add("fault", |plan| plan.faults.iter().map(describe).collect());
    add("window", |plan| {
        plan.windows.iter().map(|it| it.name.clone()).collect()
    });
    add("hold", |plan| {
        plan.race
            .holds
            .iter()
            .map(|it| format!("of \"{}\"", it.step))
            .collect()
    });
    add("client", |plan| {
        plan.clients
            .iter()
            .map(|it| format!("\"{}\"", it.name))
            .collect()
    });
    let members = original
        .cluster
        .members
        .saturating_sub(shrunk.cluster.members);
    parts.extend((members > 0).then(|| counted(members, "member")));
    parts
}

/// Returns the kind of a fault and the role that it hits, such as `crash of the leader`. Shrinking changes neither.
fn describe(fault: &Fault) -> String {
    let fields = serde_json::json!(fault);
    let role = fields["member"]
        .as_str()
        .filter(|it| *it != "any")
        .map(|it| format!(" of the {it}"));
    format!(
        "{}{}",
        fields["kind"].as_str().unwrap_or_default(),
        role.unwrap_or_default()
    )
}
