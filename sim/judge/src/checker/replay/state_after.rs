//! Compares the state that the members reported after an entry with the model's state.

use super::step::{Diverged, Step};
use crate::checker::blame::names;
use crate::checker::evidence::{Entry, describe};
use crate::checker::findings::Findings;
use crate::checker::pass::Pass;
use crate::record::Op;

/// Checks the auth revision, auth setting and key-value revision that the members reported after `entry`.
pub(super) fn compare(pass: &Pass<'_>, findings: &mut Findings, entry: &Entry<'_>) -> Step {
    let applied = entry.applied;
    let accounts = pass.model.accounts();
    if accounts.revision() == applied.auth_revision
        && accounts.is_enabled() == applied.auth_enabled
        && pass.model.kv_revision() == applied.kv_revision
    {
        return Ok(());
    }
    let flag = |on: bool| if on { "on" } else { "off" }.to_owned();
    let facts = [
        (
            "auth revision",
            accounts.revision().to_string(),
            applied.auth_revision.to_string(),
        ),
        (
            "auth",
            flag(accounts.is_enabled()),
            flag(applied.auth_enabled),
        ),
        (
            "key-value revision",
            pass.model.kv_revision().to_string(),
            applied.kv_revision.to_string(),
        ),
    ];
    let wrong = facts.iter().find(|(_, right, said)| right != said);
    let Some((what, right, said)) = wrong else {
        return Ok(());
    };
    let index = applied.index;
    let call = entry.call.map(|call| pass.evidence.run.call(call));
    let after = call.map_or_else(
        || "an entry of the cluster's own".to_owned(),
        describe::call,
    );
    let sentence =
        format!("after {after} at index {index}, {what} was {said} and should have been {right}");
    // If a recreated name wrongly inherited the role, granting it again changes nothing. That indicates P15.
    let property = match call.map(|call| call.op) {
        Some(Op::GrantRole { user, role })
            if names::lost(pass, user, role, index.saturating_sub(1)).is_some() =>
        {
            "P15"
        }
        _ => "P1",
    };
    let calls = entry.call.into_iter().collect();
    findings.violation(entry.seen.event, property, &sentence, calls);
    Err(Diverged)
}
