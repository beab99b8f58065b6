//! Checks that a fault-free cluster, however slow, serves every call and keeps its leader (property P22), and that
//! compaction, defragmentation and large deletions cause no leader election (P23). The header says whether
//! these properties apply.

use crate::property::Property;
use crate::record::operations::leaf_ops;
use crate::record::{Event, History, HistoryEventKind, Op, Outcome, words};
use crate::subjects::Subjects;
use crate::verdict::Verdict;
use std::collections::{BTreeMap, BTreeSet};

/// Returns the first violation.
pub(super) fn check(History { header, events }: &History) -> Option<Verdict> {
    let clients = BTreeSet::from_iter(header.healthy_clients.iter().map(String::as_str));
    let mut pending = BTreeMap::new();
    let (mut leader, mut maintenance) = (None, None);
    // The cluster counts as formed once any member has served a client call.
    let mut has_served = BTreeSet::new();
    for Event { at_us, what } in events {
        match what {
            HistoryEventKind::Invoke {
                call,
                client,
                member,
                op,
                ..
            } if clients.contains(client.as_str()) => {
                pending.insert(*call, (*member, &**op));
                if leaf_ops(op).any(is_maintenance) {
                    maintenance = Some((*call, &**op));
                }
            }
            HistoryEventKind::Return { call, outcome } => {
                let Some((member, op)) = pending.remove(call) else {
                    continue;
                };
                if matches!(outcome, Outcome::Ok(_)) {
                    has_served.insert(member);
                }
                // `docs/running.md`: "With `--initial-corrupt-check`, a member makes this comparison before it serves clients."
                let is_starting = header.compares_at_start && !has_served.contains(&member);
                // `docs/running.md`: "A large store takes longer than `etcdctl` waits by default".
                let may_time_out = matches!(op, Op::Defragment {});
                if is_unanswered(outcome) && !is_starting && !may_time_out {
                    let (op, outcome) = (words::describe_op(op), words::outcome(outcome));
                    let sentence = format!(
                        "no fault was injected, but n{member} did not serve call {call}, {op}: {outcome}"
                    );
                    return Some(Verdict::violation(Property::P22, sentence).about(vec![*call]));
                }
            }
            HistoryEventKind::Role {
                member,
                leader: is_leader,
                ..
            } => {
                if let Some(former) = leader.filter(|_| !has_served.is_empty()) {
                    return Some(leadership_loss_verdict(former, *at_us, maintenance));
                }
                leader = if *is_leader {
                    Some(*member)
                } else {
                    leader.filter(|current| current != member)
                };
            }
            _ => {}
        }
    }
    None
}

fn is_maintenance(op: &Op) -> bool {
    match op {
        Op::Delete { range_end, .. } => !range_end.is_empty(),
        Op::Compact { .. } | Op::Defragment {} | Op::LeaseRevoke { .. } => true,
        _ => false,
    }
}

fn is_unanswered(outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Ok(_) => false,
        Outcome::Refused { code, .. } => code == "Unavailable" || code == "DeadlineExceeded",
        Outcome::Unknown { .. } => true,
    }
}

fn leadership_loss_verdict(leader: u64, at_us: u64, maintenance: Option<(u64, &Op)>) -> Verdict {
    let ms = at_us / 1_000;
    let lost = format!("no fault was injected, but n{leader} lost leadership at {ms} ms");
    match maintenance {
        Some((call, op)) => {
            let sentence = format!("{lost}, after call {call}, {}", words::describe_op(op));
            Verdict::violation(Property::P23, sentence)
                .about(Subjects::at(&[leader], None).with_calls([call]))
        }
        None => {
            let mut subjects = Subjects::at(&[leader], None);
            subjects.at_us = Some(at_us);
            Verdict::violation(Property::P22, lost).about(subjects)
        }
    }
}
