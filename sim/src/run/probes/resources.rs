//! Checks the members' use of resources (P33): a healthy cluster stays within a budget of messages and syncs, and no
//! member holds work after the clients have left.

use super::liveness::{LivenessCheckTimeouts, RETRY_DELAY};
use crate::run::context::RunContext;
use gatehouse_judge::property::Property;
use gatehouse_judge::record::{Event, HistoryEventKind, Op, Outcome};
use gatehouse_judge::verdict::Verdict;
use madsim::runtime::Handle;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Raft messages for each call and follower. A login needs three round trips: a ReadIndex, the entry and its commit.
const MESSAGES_PER_CALL: u64 = 6;

/// Syncs for each call and member: one of the journal or of the blob file, and a share of the store's.
const SYNCS_PER_CALL: u64 = 3;

/// Number of calls that the start of a member counts as.
const CALLS_PER_START: u64 = 10;

/// The files whose tasks remain without clients, with their highest numbers for the member and for each of its peers.
const LASTING_TASKS: [(&str, u64, u64); 13] = [
    // The member's program, its event loop, and its background work.
    ("src/sim/runtime/mod.rs", 1, 0),
    ("src/platform/dedicated_thread.rs", 1, 0),
    ("src/server/listeners.rs", 2, 0),
    ("src/server/mod.rs", 3, 0),
    ("src/audit/mod.rs", 1, 0),
    ("src/credential/jwt.rs", 1, 0),
    // A peer has a connection for entries, one for heartbeats, and one for corruption checks, in each direction.
    ("src/node/corruption_check/mod.rs", 0, 1),
    ("src/node/peer/mod.rs", 0, 2),
    ("src/node/peer/service.rs", 0, 2),
    ("src/platform/net/dial.rs", 0, 3),
    ("src/platform/net/serve.rs", 0, 3),
    ("src/platform/net/runtime/coalescing.rs", 0, 3),
    ("src/platform/net/runtime/mod.rs", 0, 6),
];

/// Checks the number of raft messages and of syncs so far, if the plan describes a healthy cluster.
pub(crate) fn check_budget(context: &RunContext) -> Result<(), Verdict> {
    let (plan, cluster) = (&context.plan, &context.plan.cluster);
    if !plan.is_healthy() || context.cluster.etcd().is_some() {
        return Ok(());
    }
    let (calls, messages) = context.recorder.calls_and_messages();
    let (elapsed_ms, waiting_ms) = context
        .recorder
        .with_events(|events| elapsed_and_waiting_ms(events, cluster.heartbeat_ms));
    // Each heartbeat has a response. While a call is slow, a tick may also repeat an append and a ReadIndex request.
    let periodic = (2 * elapsed_ms + 4 * waiting_ms) / cluster.heartbeat_ms;
    let work = calls + CALLS_PER_START;
    let defragment_syncs = context.recorder.with_events(defragmentations) * plan.defragment_syncs();
    for (what, used, budget) in [
        (
            "raft messages",
            messages,
            (cluster.members - 1) * (MESSAGES_PER_CALL * work + periodic),
        ),
        (
            "syncs",
            context.cluster.syncs(),
            cluster.members * SYNCS_PER_CALL * work + defragment_syncs,
        ),
    ] {
        if used > budget {
            return violation(format!(
                "no fault was injected, but {calls} calls in {elapsed_ms} ms took {used} {what}; the budget is {budget}"
            ));
        }
    }
    Ok(())
}

/// Returns the number of Defragment calls that were not refused.
fn defragmentations(events: &[Event]) -> u64 {
    let mut calls = BTreeSet::new();
    for event in events {
        match &event.what {
            HistoryEventKind::Invoke { call, op, .. } if **op == Op::Defragment {} => {
                calls.insert(call)
            }
            HistoryEventKind::Return {
                call,
                outcome: Outcome::Refused { .. },
            } => calls.remove(call),
            _ => continue,
        };
    }
    calls.len() as u64
}

/// Returns the duration of `events`, and the time for which some call had been open for more than `heartbeat_ms`.
fn elapsed_and_waiting_ms(events: &[Event], heartbeat_ms: u64) -> (u64, u64) {
    let (mut now_us, mut waiting_us, mut slow_from_us) = (0, 0, BTreeMap::new());
    for Event { at_us, what } in events {
        if let Some((_, from_us)) = slow_from_us.first_key_value() {
            waiting_us += at_us.saturating_sub(now_us.max(*from_us));
        }
        now_us = *at_us;
        match what {
            HistoryEventKind::Invoke { call, .. } => {
                slow_from_us.insert(call, at_us + 1_000 * heartbeat_ms)
            }
            HistoryEventKind::Return { call, .. } => slow_from_us.remove(call),
            _ => None,
        };
    }
    (now_us / 1_000, waiting_us / 1_000)
}

/// Ends the history, and waits until each running member has been idle once.
pub(crate) async fn check_idle(context: &RunContext) -> Result<(), Verdict> {
    context.recorder.close();
    let (cluster, start) = (&context.cluster, Instant::now());
    // A task that the simulator has delayed ends only with its delay.
    let delay = Duration::from_millis(context.plan.longest_delay_ms());
    let limit = LivenessCheckTimeouts::of(&context.plan).same_index + delay;
    for member in 1..=cluster.size() {
        while (cluster.must_serve(member) || cluster.is_running_learner(member))
            && let Some(part) = first_busy_part(context, member)
        {
            if start.elapsed() >= limit {
                let seconds = limit.as_secs();
                return violation(format!(
                    "{seconds} s after the last client left, n{member} is not idle: see {part}"
                ))
                .map_err(|finding| finding.about_member(member));
            }
            sleep(RETRY_DELAY).await;
        }
    }
    Ok(())
}

fn first_busy_part(context: &RunContext, member: u64) -> Option<String> {
    if let Some(part) = context.recorder.first_busy_part(member) {
        return Some(part.to_owned());
    }
    // The runtime has these numbers only as the text of a map of maps: machine, place of the `spawn`, count.
    let text = Handle::current().metrics().num_tasks_by_node_by_spawn();
    let (_, own) = text
        .split_once(&format!("\"n{member}\": {{"))
        .expect("each member has a machine");
    let mut tasks: BTreeMap<&str, u64> = BTreeMap::new();
    for line in own.lines().skip(1).take_while(|line| !line.contains('}')) {
        let parts = Vec::from_iter(line.split([':', '"', ',']).map(str::trim));
        let count = parts[parts.len() - 2].parse::<u64>();
        *tasks.entry(parts[1]).or_default() += count.expect("the line ends with a count");
    }
    let peers = context.cluster.size() - 1;
    tasks.into_iter().find_map(|(file, count)| {
        let lasting = LASTING_TASKS.iter().find(|(path, ..)| file.ends_with(path));
        let allowed = lasting.map_or(0, |(_, own, per_peer)| own + per_peer * peers);
        (count > allowed).then(|| format!("the tasks from {file} ({count})"))
    })
}

fn violation(sentence: String) -> Result<(), Verdict> {
    Err(Verdict::violation(Property::P33, sentence))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_defragmentation_earns_no_syncs() {
        let invoke = |call| HistoryEventKind::Invoke {
            call,
            client: "c".into(),
            member: 1,
            token: None,
            op: Box::new(Op::Defragment {}),
        };
        let (code, message) = (
            "PermissionDenied".into(),
            "etcdserver: permission denied".into(),
        );
        let outcome = Outcome::Refused { code, message };
        let events = [
            invoke(1),
            HistoryEventKind::Return { call: 1, outcome },
            invoke(2),
        ];
        assert_eq!(
            defragmentations(&events.map(|what| Event { at_us: 0, what })),
            1
        );
    }
}
