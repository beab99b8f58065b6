//! Compares the state that the members reported after applying a log entry with the model's state.

use super::step::{ModelDivergence, ReplayResult};
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::facts::gatehouse::{AgreedLogEntry, describe};
use crate::passes::attribution::name_reuse;
use crate::property::Property;
use crate::record::Op;
use crate::report::findings::CheckFindings;
use crate::subjects::Subjects;

/// Compares the state that the members reported after applying `entry` with the state of the reference model. Three
/// values must be equal: the auth revision, the key-value revision, and whether auth is enabled.
pub(super) fn compare(
    pass: &RaftLogReplayState<'_>,
    findings: &mut CheckFindings,
    entry: &AgreedLogEntry<'_>,
) -> ReplayResult {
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
    let wrong = facts
        .iter()
        .find(|(_, expected, reported)| expected != reported);
    let Some((field, expected, reported)) = wrong else {
        return Ok(());
    };
    let index = applied.index;
    let call = entry.call.map(|call| pass.evidence.run.call(call));
    let after = call.map_or_else(|| "an internal entry".to_owned(), describe::call);
    let sentence = format!(
        "after {after} at index {index}, {field} was {reported} and should have been {expected}"
    );
    // If a recreated name wrongly inherited the role, granting it again changes nothing. That indicates P15.
    let property = match call.map(|call| call.op) {
        Some(Op::GrantRole { user, role })
            if name_reuse::lost_role(pass, user, role, index.saturating_sub(1)).is_some() =>
        {
            Property::P15
        }
        _ => Property::P1,
    };
    let subjects = Subjects::at(&[], entry.call.is_none().then_some(index)).with_calls(entry.call);
    findings.violation(entry.first_applied.event, property, &sentence, subjects);
    Err(ModelDivergence)
}
