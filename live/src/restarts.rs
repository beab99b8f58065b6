//! Discards the outcomes of local reads, such as serializable gets, at members that are catching up after a restart.
//!
//! A killed member restarts from the state on its disk, which may be older than the test plan. Until the member has
//! caught up, it can return data that none of the plan's calls wrote.

use gatehouse_judge::record::{Event, HistoryEventKind, Outcome};
use std::collections::BTreeMap;

/// Two counts of how often a member has been killed. `killed` is the current count. `caught_up` is the count at the
/// time when the member last served a linearizable call. If the two differ, the member may still be catching up after a
/// restart.
#[derive(Clone, Copy, Default)]
struct MemberKillCounts {
    killed: u32,
    caught_up: u32,
}

/// A call that has not returned yet.
struct PendingCall {
    member: u64,
    is_local: bool,
    /// The member's kill counts at the time when the call was sent.
    kills: MemberKillCounts,
}

/// Sets the outcome of possibly stale local reads to unknown, so that the checker ignores their results.
///
/// A local read, such as a serializable get, is served from one member's own state. It counts as possibly stale if that
/// member had been killed and was still catching up.
pub(crate) fn discard_stale_local_reads(events: &mut [Event]) {
    let mut members: BTreeMap<u64, MemberKillCounts> = BTreeMap::new();
    let mut calls = BTreeMap::new();
    for event in events {
        match &mut event.what {
            HistoryEventKind::Fault { what } => {
                if let Some(killed) = what.borrowed().killed_member() {
                    members.entry(killed).or_default().killed += 1;
                }
            }
            HistoryEventKind::Invoke {
                call, member, op, ..
            } => {
                let pending = PendingCall {
                    member: *member,
                    is_local: op.is_local(),
                    kills: *members.entry(*member).or_default(),
                };
                calls.insert(*call, pending);
            }
            HistoryEventKind::Return { call, outcome } => {
                let Some(pending) = calls.remove(call) else {
                    continue;
                };
                let current = members.entry(pending.member).or_default();
                let was_killed = current.killed != pending.kills.killed;
                if pending.is_local
                    && (was_killed || pending.kills.killed != pending.kills.caught_up)
                {
                    *outcome = unknown("the member restarted and may have served stale data");
                } else if !pending.is_local && !was_killed && matches!(outcome, Outcome::Ok(_)) {
                    current.caught_up = current.killed;
                }
            }
            _ => {}
        }
    }
}

/// Sets the outcome of every call to unknown, so that the checker draws no conclusions from the responses.
pub(crate) fn discard_all_outcomes(events: &mut [Event]) {
    for event in events {
        if let HistoryEventKind::Return { outcome, .. } = &mut event.what {
            *outcome = unknown("the cluster went down before its revisions could be read");
        }
    }
}

fn unknown(reason: &str) -> Outcome {
    Outcome::Unknown {
        code: "Unknown".into(),
        message: reason.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gatehouse_judge::record::FaultEvent;
    use gatehouse_judge::record::Op;

    #[test]
    fn serializable_reads_are_discarded_while_a_restarted_member_catches_up() {
        let get = |serializable| Op::Get {
            key: "a".into(),
            range_end: "".into(),
            serializable,
            limit: 0,
            revision: 0,
            count_only: false,
            in_parts: false,
            options: None,
        };
        let invoke = |call, member, local| HistoryEventKind::Invoke {
            call,
            client: "alice".into(),
            member,
            token: None,
            op: Box::new(get(local)),
        };
        let response = |call| HistoryEventKind::Return {
            call,
            outcome: Outcome::Ok(Box::default()),
        };
        let events = [
            invoke(1, 1, true),
            response(1),
            invoke(2, 1, true),
            FaultEvent::Kill { member: 1 }.into(),
            response(2),
            invoke(3, 1, true),
            invoke(4, 2, true),
            response(3),
            response(4),
            invoke(5, 1, false),
            response(5),
            invoke(6, 1, true),
            response(6),
        ];
        let events = events.into_iter().map(|what| Event { at_us: 0, what });
        let mut events: Vec<Event> = events.collect();
        discard_stale_local_reads(&mut events);
        let kept = events.iter().filter_map(|event| match &event.what {
            HistoryEventKind::Return { call, outcome } => {
                matches!(outcome, Outcome::Ok(_)).then_some(*call)
            }
            _ => None,
        });
        assert_eq!(kept.collect::<Vec<_>>(), [1, 4, 5, 6]);
    }

    #[test]
    fn discarding_outcomes_marks_every_call_as_unknown() {
        let outcome = Outcome::Ok(Box::default());
        let response = HistoryEventKind::Return { call: 1, outcome };
        let mut events = [Event {
            at_us: 0,
            what: response,
        }];
        discard_all_outcomes(&mut events);
        let HistoryEventKind::Return { outcome, .. } = &events[0].what else {
            unreachable!("the event is a return")
        };
        assert!(matches!(outcome, Outcome::Unknown { .. }));
    }
}
