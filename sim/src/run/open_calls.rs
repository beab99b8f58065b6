//! Adds to the verdict of an unfinished run the calls that were still open at its end, and what each of them waited for.

use super::time_limit;
use gatehouse_judge::calls::{self, Call};
use gatehouse_judge::record::{History, Op, Outcome};
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_plans::plan::Plan;
use std::collections::BTreeMap;

const NAMED_CALLS_MAX: usize = 4;

/// Extends `finding` if its run is stuck or has reached its time limit, and it blames no call. The open calls become only related subjects, because any of them
/// may be a victim, and a smaller plan may be stuck in another.
pub(super) fn add(finding: &mut Verdict, plan: &Plan, history: &History) {
    if finding.kind != VerdictKind::Stuck && finding.signature != time_limit::SIGNATURE
        || !finding.calls.is_empty()
    {
        return;
    }
    let mut calls = calls::read(history);
    calls.retain(|_, call| {
        call.is_setup() || plan.clients.iter().any(|it| it.is_called(call.client))
    });
    let open = Vec::from_iter(calls.values().filter(|call| call.outcome.is_none()));

    for call in open.iter().take(NAMED_CALLS_MAX) {
        let holder = holder(&calls, call);
        let awaited = match holder {
            Some((name, held)) => {
                format!(
                    "{name}, which {} holds since call {}",
                    held.client, held.number
                )
            }
            None => format!("a response from n{}", call.member),
        };
        finding.add_remark(&format!("{call} waits for {awaited}"));
        let related = &mut finding.subjects.related_calls;
        related.push(call.number);
        related.extend(holder.map(|(_, held)| held.number));
    }
    if open.len() > NAMED_CALLS_MAX {
        finding.add_remark(&format!("{} calls are open in all", open.len()));
    }
}

/// If `waiter` is a lock call or a campaign, returns its name and the last call that acquired it, unless that has been
/// released.
fn holder<'c, 'h>(
    calls: &'c BTreeMap<u64, Call<'h>>,
    waiter: &Call<'h>,
) -> Option<(&'h str, &'c Call<'h>)> {
    let (wanted, own_lease) = acquired(waiter.op)?;
    let done = calls
        .values()
        .filter(|it| matches!(it.outcome, Some(Outcome::Ok(_))));
    let holders = done
        .clone()
        .filter(|it| acquired(it.op).is_some_and(|(name, _)| name == wanted));
    let held = holders.max_by_key(|it| it.ended_us)?;
    let (_, held_lease) = acquired(held.op)?;
    let is_released = done
        .filter(|it| it.ended_us > held.ended_us)
        .any(|it| match it.op {
            Op::Unlock { name, lease } | Op::Resign { name, lease, .. } => {
                (name.as_str(), *lease) == (wanted, held_lease)
            }
            Op::LeaseRevoke { lease } => *lease == held_lease,
            _ => false,
        });
    (!is_released && held_lease != own_lease).then_some((wanted, held))
}

fn acquired(op: &Op) -> Option<(&str, i64)> {
    match op {
        Op::Lock { name, lease } | Op::Campaign { name, lease, .. } => {
            Some((name.as_str(), *lease))
        }
        _ => None,
    }
}
