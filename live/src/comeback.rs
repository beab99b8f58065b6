//! Discards local reads from members that are catching up after a restart.
//!
//! A killed member restarts from the state on its disk, which may predate the plan. Until the member has caught up, the
//! plan's calls cannot explain its local state.

use gatehouse_judge::record::{Event, Outcome, What};
use std::collections::BTreeMap;

/// Prefix of the text of a kill fault in a history. The member's number follows it.
const KILL: &str = "kill n";

/// Number of times a member has been killed, now and at its last successful linearizable call.
#[derive(Clone, Copy, Default)]
struct Lives {
    killed: u32,
    caught_up: u32,
}

/// A call that has not returned yet.
struct Open {
    member: u64,
    is_local: bool,
    /// Kill counts of the member when the call was sent.
    lives: Lives,
}

/// Marks the outcome of a local read as unknown if its member had been killed and had not caught up yet.
pub(crate) fn forget(events: &mut [Event]) {
    let mut members: BTreeMap<u64, Lives> = BTreeMap::new();
    let mut calls = BTreeMap::new();
    for event in events {
        match &mut event.what {
            What::Fault { what } => {
                let killed = what.strip_prefix(KILL);
                if let Some(killed) = killed.and_then(|member| member.parse().ok()) {
                    members.entry(killed).or_default().killed += 1;
                }
            }
            What::Invoke {
                call, member, op, ..
            } => {
                let open = Open {
                    member: *member,
                    is_local: op.is_local(),
                    lives: *members.entry(*member).or_default(),
                };
                calls.insert(*call, open);
            }
            What::Return { call, outcome } => {
                let Some(open) = calls.remove(call) else {
                    continue;
                };
                let now = members.entry(open.member).or_default();
                let was_killed = now.killed != open.lives.killed;
                if open.is_local && (was_killed || open.lives.killed != open.lives.caught_up) {
                    *outcome = unknown("the member came back");
                } else if !open.is_local && !was_killed && matches!(outcome, Outcome::Ok(_)) {
                    now.caught_up = now.killed;
                }
            }
            _ => {}
        }
    }
}

/// Marks the outcome of every call as unknown.
pub(crate) fn forget_all(events: &mut [Event]) {
    for event in events {
        if let What::Return { outcome, .. } = &mut event.what {
            *outcome = unknown("the cluster was down before its revisions were read");
        }
    }
}

fn unknown(why: &str) -> Outcome {
    Outcome::Unknown {
        code: "Unknown".into(),
        message: why.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gatehouse_judge::record::Op;

    #[test]
    fn a_member_is_believed_again_once_it_has_caught_up() {
        let get = |serializable| Op::Get {
            key: "a".into(),
            range_end: "".into(),
            serializable,
            limit: 0,
            revision: 0,
            count_only: false,
            in_parts: false,
        };
        let ask = |call, member, local| What::Invoke {
            call,
            client: "alice".into(),
            member,
            token: None,
            op: Box::new(get(local)),
        };
        let told = |call| What::Return {
            call,
            outcome: Outcome::Ok(Box::default()),
        };
        let what = KILL.to_owned() + "1";
        let events = [
            ask(1, 1, true),
            told(1),
            ask(2, 1, true),
            What::Fault { what },
            told(2),
            ask(3, 1, true),
            ask(4, 2, true),
            told(3),
            told(4),
            ask(5, 1, false),
            told(5),
            ask(6, 1, true),
            told(6),
        ];
        let events = events.into_iter().map(|what| Event { at_us: 0, what });
        let mut events: Vec<Event> = events.collect();
        forget(&mut events);
        let believed = events.iter().filter_map(|event| match &event.what {
            What::Return { call, outcome } => matches!(outcome, Outcome::Ok(_)).then_some(*call),
            _ => None,
        });
        assert_eq!(believed.collect::<Vec<_>>(), [1, 4, 5, 6]);
    }

    #[test]
    fn what_cannot_be_compared_is_taken_back_whole() {
        let outcome = Outcome::Ok(Box::default());
        let told = What::Return { call: 1, outcome };
        let mut events = [Event {
            at_us: 0,
            what: told,
        }];
        forget_all(&mut events);
        let What::Return { outcome, .. } = &events[0].what else {
            unreachable!("it was an answer")
        };
        assert!(matches!(outcome, Outcome::Unknown { .. }));
    }
}
