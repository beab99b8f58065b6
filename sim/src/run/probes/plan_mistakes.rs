//! Recognises a liveness check that fails because of its plan. If the server was wrong to reject a recorded call, the
//! checker reports a violation, which takes precedence.

use gatehouse_clients::plan::{Plan, SimpleTokenConfig};
use gatehouse_judge::finding::RunFinding;
use gatehouse_judge::property::Property;
use gatehouse_judge::record::Op;

pub(super) const NO_SPACE: &str = "database space exceeded";

/// Returns an error if `plan` explains why the cluster keeps rejecting `op` with `message`.
pub(super) fn check(plan: &Plan, op: &Op, message: &str) -> Result<(), RunFinding> {
    let limit = plan.tokens.total_max;
    let problem = match message.trim_start_matches("etcdserver: ") {
        text if text.contains("authentication failed") => {
            "cannot log in: liveness.user and liveness.password must be valid after the last step"
                .to_owned()
        }
        "permission denied" => {
            "was denied: liveness.user must have the role root after the last step".to_owned()
        }
        // `docs/auth.md`: "At that limit, a login is refused with `too many requests`, unless it replaces one of the
        // user's tokens."
        "too many requests"
            if matches!(op, Op::Login { .. }) && limit < SimpleTokenConfig::default().total_max =>
        {
            format!("needs one token per member, but tokens.total_max = {limit} is too low")
        }
        text if text.ends_with(NO_SPACE) && plan.cluster.quota_bytes.is_some() => {
            "cannot write: cluster.quota_bytes must leave room after the last step".to_owned()
        }
        _ => return Ok(()),
    };
    Err(RunFinding::undecided(
        Property::P17,
        format!("the liveness check {problem}"),
    ))
}
