//! Tests that corrupt generated histories. The checker must reject a history after a deliberate corruption, and must
//! not panic after random corruptions.

use super::{RUNS, generate};
use crate::judgement::verdict_of;
use crate::model::Refusal;
use crate::passes::gatehouse::tests::decisions::swap_entries;
use crate::passes::gatehouse::tests::script::refused;
use crate::record::{EntryAppliedEvent, History, HistoryEventKind, Outcome};
use crate::support::random::{Rng, thorough};
use crate::verdict::VerdictKind;
use crate::{Effort, judge};
use std::collections::BTreeSet;

/// Asserts that the checker does not accept `history`, which the test has corrupted. `mutation` and `seed` appear in
/// the failure message.
#[track_caller]
pub(in crate::passes::gatehouse::tests) fn assert_rejected(
    history: &History,
    mutation: &str,
    seed: u64,
) {
    // The full check spends most of its time on explaining the violation.
    let verdict = match thorough(false, true) {
        true => verdict_of(history),
        false => judge(history, Effort::Brief).verdict,
    };
    assert_ne!(verdict.kind, VerdictKind::Ok, "{mutation}, seed {seed}");
}

/// Returns the indices of the log entries that have a request id and for which `choose` returns true.
fn entries(history: &History, choose: fn(&EntryAppliedEvent) -> bool) -> Vec<u64> {
    let mut indices = BTreeSet::new();
    for event in &history.events {
        if let HistoryEventKind::Applied(applied) = &event.what
            && applied.request_id != 0
            && choose(applied)
        {
            indices.insert(applied.index);
        }
    }
    indices.into_iter().collect()
}

#[test]
fn checker_detects_a_log_entry_with_an_inverted_result() {
    for seed in 0..RUNS {
        let mut random = Rng(seed);
        let mut history = generate(seed);
        // Skip retried logins: issuing a token there may also be correct if the token is never used.
        let indices = entries(&history, |applied| applied.decision != "again");
        let chosen = indices[usize::try_from(random.below(indices.len() as u64)).unwrap()];
        let on_one_member = random.chance(50);
        for event in &mut history.events {
            if let HistoryEventKind::Applied(applied) = &mut event.what
                && applied.index == chosen
                && (!on_one_member || applied.member == 2)
            {
                let flipped = if applied.decision == "ok" {
                    "permission denied"
                } else {
                    "ok"
                };
                applied.decision = flipped.into();
            }
        }
        assert_rejected(&history, "flipped decision", seed);
    }
}

#[test]
fn checker_detects_a_corrupted_hash_of_the_applied_entries() {
    for seed in 0..RUNS {
        let mut random = Rng(seed);
        let mut history = generate(seed);
        let places: Vec<usize> = (0..history.events.len())
            .filter(|at| matches!(history.events[*at].what, HistoryEventKind::Applied(_)))
            .collect();
        let at = places[usize::try_from(random.below(places.len() as u64)).unwrap()];
        if let HistoryEventKind::Applied(applied) = &mut history.events[at].what {
            applied.digest ^= 1;
        }
        assert_rejected(&history, "changed digest", seed);
    }
}

#[test]
fn checker_detects_two_swapped_log_entries() {
    let mut swapped = 0;
    for seed in 0..RUNS {
        let mut history = generate(seed);
        let indices = entries(&history, |applied| {
            applied.kind == "put" && applied.decision == "ok"
        });
        let Some([one, other]) = indices.first_chunk() else {
            continue;
        };
        // The order of two writes with unknown outcomes cannot be observed.
        swap_entries(&mut history, *one, *other);
        let answered = entries_were_answered(&history, [*one, *other]);
        if answered {
            swapped += 1;
            assert_rejected(&history, "swapped positions", seed);
        }
    }
    assert!(swapped > RUNS / 2);
}

fn entries_were_answered(history: &History, indices: [u64; 2]) -> bool {
    let log = history.events.iter().filter_map(|event| match &event.what {
        HistoryEventKind::Applied(applied) if indices.contains(&applied.index) => {
            Some(applied.request_id)
        }
        _ => None,
    });
    let requests: BTreeSet<u64> = log.collect();
    let calls: BTreeSet<u64> = history
        .events
        .iter()
        .filter_map(|event| match event.what {
            HistoryEventKind::Proposed {
                call, request_id, ..
            } if requests.contains(&request_id) => Some(call),
            _ => None,
        })
        .collect();
    history.events.iter().any(|event| {
        matches!(&event.what, HistoryEventKind::Return { call, outcome: Outcome::Ok(_) } if calls.contains(call))
    })
}

#[test]
fn checker_detects_a_response_received_before_the_request_was_processed() {
    for seed in 0..thorough(RUNS / 5, RUNS) {
        let mut random = Rng(seed);
        let mut history = generate(seed);
        let ends: Vec<usize> = (0..history.events.len())
            .filter(|at| {
                matches!(
                    history.events[*at].what,
                    HistoryEventKind::Return {
                        outcome: Outcome::Ok(_),
                        ..
                    }
                )
            })
            .collect();
        let from = ends[usize::try_from(random.below(ends.len() as u64)).unwrap()];
        let HistoryEventKind::Return { call, .. } = history.events[from].what else {
            continue;
        };
        let invoked = history.events.iter().position(
            |event| matches!(event.what, HistoryEventKind::Invoke { call: sent, .. } if sent == call),
        );
        // Move the return to just after the invocation, before the member has processed the call.
        let to = invoked.unwrap() + 1;
        let mut moved = history.events.remove(from);
        moved.at_us = history.events[to - 1].at_us;
        history.events.insert(to, moved);
        assert_rejected(&history, "moved return", seed);
    }
}

#[test]
fn checker_detects_a_success_response_replaced_by_an_error() {
    // Use fewer seeds by default, because explaining each violation is slow.
    for seed in 0..thorough(RUNS / 25, RUNS) {
        let mut random = Rng(seed);
        let mut history = generate(seed);
        let mut ends: Vec<&mut Outcome> = history
            .events
            .iter_mut()
            .filter_map(|event| match &mut event.what {
                HistoryEventKind::Return { outcome, .. } => Some(outcome),
                _ => None,
            })
            .filter(|outcome| matches!(outcome, Outcome::Ok(_)))
            .collect();
        let chosen = usize::try_from(random.below(ends.len() as u64)).unwrap();
        *ends[chosen] = refused(Refusal::PermissionDenied);
        assert_rejected(&history, "flipped answer", seed);
    }
}

#[test]
fn randomly_corrupted_history_gets_a_deterministic_verdict_without_panicking() {
    for seed in 0..RUNS {
        let mut random = Rng(seed);
        let mut history = generate(seed);
        for _ in 0..8 {
            let at = usize::try_from(random.below(history.events.len() as u64)).unwrap();
            scramble(&mut random, &mut history, at);
        }
        let verdict = verdict_of(&history);
        assert_eq!(verdict_of(&history), verdict, "seed {seed}");
    }
}

fn scramble(random: &mut Rng, history: &mut History, at: usize) {
    let number = [0, 1, u64::MAX][usize::try_from(random.below(3)).unwrap()];
    match &mut history.events[at].what {
        HistoryEventKind::Applied(applied) if random.chance(50) => applied.index = number,
        HistoryEventKind::Applied(applied) => applied.request_id = number,
        HistoryEventKind::Served { index, .. } | HistoryEventKind::Started { index, .. } => {
            *index = number
        }
        HistoryEventKind::Proposed { request_id, .. } => *request_id = number,
        HistoryEventKind::Invoke { member, .. } => *member = number,
        _ => {
            history.events.remove(at);
        }
    }
}
