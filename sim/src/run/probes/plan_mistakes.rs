//! Recognises a liveness check that fails because of its plan. If the server was wrong to reject a recorded call, the
//! checker reports a violation, which takes precedence.

use crate::run::context::RunContext;
use gatehouse_judge::property::Property;
use gatehouse_judge::record::{HistoryEventKind, Op};
use gatehouse_judge::verdict::Verdict;
use gatehouse_plans::calls::{CallParams, RecordingClient};
use gatehouse_plans::plan::{Plan, SimpleTokenConfig};
use gatehouse_plans::token::ClientToken;
use std::time::Duration;

pub(super) const NO_SPACE: &str = "database space exceeded";

/// Upper bound on what etcd counts against its quota for the put of the liveness check.
const PUT_BYTES_MAX: i64 = 1 << 10;

/// Returns an error if `plan` explains why the cluster keeps rejecting `op` with `message`.
pub(super) fn check(plan: &Plan, op: &Op, message: &str) -> Result<(), Verdict> {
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
    Err(Verdict::undecided(
        Property::P17,
        format!("the liveness check {problem}"),
    ))
}

/// Returns an error if the database of a member of etcd fills the plan's quota. Otherwise nothing explains an alarm that
/// keeps returning.
pub(super) async fn check_etcd_quota(
    context: &RunContext,
    caller: &mut RecordingClient,
    token: Option<&ClientToken>,
    timeout: Duration,
) -> Result<(), Verdict> {
    for member in (1..=context.cluster.size()).filter(|it| !context.cluster.is_out_of_service(*it))
    {
        let op = &Op::Status {};
        let number = caller
            .call(CallParams {
                member,
                op,
                token,
                timeout,
            })
            .await
            .number;
        let mut is_full = false;
        context.recorder.for_each_event(|event| {
            if let HistoryEventKind::Reported { call, cluster } = &event.what
                && let Some(status) = cluster.status.as_ref().filter(|_| *call == number)
                && let Some(quota_bytes) = status.planned_quota_bytes
            {
                is_full = status.size_bytes.saturating_add(PUT_BYTES_MAX) > quota_bytes;
            }
        });
        if is_full {
            let sentence = format!(
                "the liveness check cannot write, because the database of n{member} is full: etcd.quota_kib must leave room after the last step"
            );
            return Err(Verdict::undecided(Property::P17, sentence));
        }
    }
    Ok(())
}
