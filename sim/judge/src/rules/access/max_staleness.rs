//! Checks the bound on staleness (P37): the state that decides a call has every entry that any member had applied that long
//! before the call was sent. No fault suspends the rule.
//!
//! `--max-staleness` covers all calls, also those of the v2 API. The default bound covers the calls that get keys from a
//! state with a user. Unless the bound is `off`, that of a backup is zero.

use crate::facts::clocks::drift_bounds;
use crate::facts::timeline::{Timeline, events};
use crate::property::Property;
use crate::record::calls::Call;
use crate::record::{HistoryEventKind, Op, Outcome};
use crate::report::coverage::{Rule, RuleCoverage};
use crate::subjects::Subjects;
use crate::verdict::Verdict;
use std::collections::BTreeMap;

/// Returns the first violation.
pub(crate) fn check(timeline: &Timeline<'_>, coverage: &mut RuleCoverage) -> Option<Verdict> {
    let history = timeline.history;
    let limits = history.header.limits?;
    let bound_ms = limits.max_staleness_ms.or(limits.key_staleness_ms)?;
    let (mut commits_us, mut served) = (BTreeMap::new(), BTreeMap::new());
    // The change in the number of users, by log index.
    let mut user_changes = BTreeMap::new();
    for (at, what) in events(history) {
        if let HistoryEventKind::Applied(entry) = what {
            commits_us.entry(entry.index).or_insert(at.at_us);
            match (&*entry.kind, &*entry.decision) {
                ("user-add", "ok") => user_changes.insert(entry.index, 1),
                ("user-delete", "ok") => user_changes.insert(entry.index, -1),
                _ => None,
            };
        }
    }
    for (call, index) in &timeline.served {
        served.entry(*call).or_insert(*index);
    }
    timeline.calls_in_order().filter(is_decided_alone).find_map(|call| {
        let index = *served.get(&call.number)?;
        let has_users = || user_changes.range(..=index).map(|it| it.1).sum::<i64>() > 0;
        // A backup has every write that was committed before the call.
        let is_backup = matches!(call.op, Op::Snapshot {}) && call.reply().is_some();
        if limits.max_staleness_ms.is_none() && !is_backup && !(has_got_keys(&call) && has_users()) {
            return None;
        }
        let bound_ms = if is_backup { 0 } else { bound_ms };
        let bound_us = drift_bounds(u128::from(bound_ms) * 1_000, history.header.tokens).1;
        coverage.count(Rule::Staleness, true);
        let (missed, committed_us) = commits_us.range(index.checked_add(1)?..).next()?;
        let stale_us = call.sent_us.checked_sub(*committed_us).filter(|it| *it > bound_us)?;
        let sentence = format!(
            "{call} was decided at index {index}, but index {missed} had been committed {} ms before the call; \
             the limit is {bound_ms} ms",
            stale_us / 1_000
        );
        let subjects = Subjects::at(&[call.member], Some(*missed)).with_calls([call.number]);
        Some(Verdict::violation(Property::P37, sentence).citing_property().about(subjects))
    })
}

/// Other calls must be linearizable, which is stricter.
fn is_decided_alone(call: &Call<'_>) -> bool {
    matches!(call.outcome, Some(Outcome::Ok(_) | Outcome::Refused { .. }))
        && (call.op.is_local() || matches!(call.op, Op::Snapshot {} | Op::V2 { .. }))
}

fn has_got_keys(call: &Call<'_>) -> bool {
    let reads_keys = matches!(call.op, Op::Get { .. } | Op::Txn { .. });
    call.reply().is_some() && (reads_keys || call.op.is_watch())
}
