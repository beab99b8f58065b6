//! Checks that a read returns data of a state in which its caller may read it. The other checks look at the permission
//! and at the data separately, and each may find another state during the call.

use crate::facts::calls::call_facts::CallFacts;
use crate::facts::etcd::ReplayedLog;
use crate::record::Reply;
use crate::record::calls::Call;
use crate::report::causes;
use crate::report::findings::CheckFindings;
use crate::rules::keys::etcd_responses::{deciding_indices, expected, fits};

pub(crate) fn check(indexed: &CallFacts<'_>, log: &ReplayedLog<'_>, findings: &mut CheckFindings) {
    for call in indexed.calls.values().filter(|call| call.op.is_data()) {
        let user = indexed.token(call).map_or("", |token| token.user);
        let Some((change, write)) = find_leak(log, call, user) else {
            continue;
        };
        let was_off = !log.states[change - 1].model.accounts().is_enabled();
        let cause = causes::READ_WITHOUT_ACCESS.with(match was_off {
            _ if write < change => "before-grant",
            true => "auth-enabled",
            false => "revoked",
        });
        let verb = if write < change { "began" } else { "ended" };
        let objection = format!(
            "it returned the data of index {write}, and the caller's access {verb} at index {change}"
        );
        let entries = [change, write].into_iter().filter(|index| *index > 0);
        let related = Vec::from_iter(entries.filter_map(|index| log.entry(index).call));
        findings.add_call(cause, call, &objection, &related);
    }
}

/// Returns the index at which the access of `user` changed, and that of the state whose data `call` has wrongly returned.
fn find_leak(log: &ReplayedLog<'_>, call: &Call<'_>, user: &str) -> Option<(usize, usize)> {
    call.reply()?;
    let (allowed, denied): (Vec<usize>, Vec<usize>) =
        deciding_indices(log, call).partition(|index| {
            let state = &log.states[*index];
            !state.model.accounts().is_enabled()
                || state.missing_permission(user, call.op).is_none()
        });
    let first_allowed = *allowed.first()?;
    let read = denied
        .into_iter()
        .find(|index| fits(&log.states[*index], call))?;
    // The response itself can have another order of ties than the model.
    let reply = &expected(&log.states[read], call).ok()?;
    let mut results = allowed
        .iter()
        .flat_map(|index| expected(&log.states[*index], call));
    let revocation = allowed.iter().rfind(|index| **index < read);
    (!results.any(|result| has_same_data(reply, &result)))
        .then(|| (revocation.map_or(first_allowed, |last| last + 1), read))
}

/// Compares two responses apart from the revisions in their headers, which every user may see.
fn has_same_data(one: &Reply, other: &Reply) -> bool {
    let mut parts = one.responses.iter().zip(&other.responses);
    (&one.kvs, one.count, one.succeeded) == (&other.kvs, other.count, other.succeeded)
        && parts.all(|(one, other)| has_same_data(one, other))
}
