//! Tests that a reported counterexample has no valid order whatever the other calls returned, and that it is minimal.

use super::super::{LinearizationResult, SearchOutcome, calls, find_order, solve};
use super::agreement::AMPLE_BUDGET;
use super::small_histories;
use crate::record::{History, HistoryEventKind, Outcome};
use crate::support::random::Rng;
use crate::support::random::thorough;
use crate::synthetic::workload::{WorkloadParams, generate};
use std::collections::BTreeSet;

/// Returns a copy of `history` in which only the calls in `kept` have a response. The return events of all other calls
/// are removed.
fn with_answers_of(history: &History, kept: &BTreeSet<u64>) -> History {
    let mut history = history.clone();
    history.events.retain(|event| match &event.what {
        HistoryEventKind::Return { call, .. } => kept.contains(call),
        _ => true,
    });
    history
}

fn has_order(history: &History) -> bool {
    let calls = calls::read(history).expect("the generator produces only known errors");
    match solve(&calls, |_| true, AMPLE_BUDGET) {
        LinearizationResult::Order(_) => true,
        LinearizationResult::NoOrder(_) => false,
        LinearizationResult::OverBudget { .. } => {
            panic!("the budget must suffice for a dozen calls")
        }
    }
}

fn mutated(seed: u64) -> Option<History> {
    small_histories::mutate(small_histories::generate(seed), &mut Rng(!seed))
}

#[test]
fn counterexample_is_not_linearizable_and_is_minimal() {
    let (mut named_several, mut minimal) = (0, 0);
    let cases = thorough(300, 3_000);
    for history in (0..u64::from(cases)).filter_map(mutated) {
        let SearchOutcome::Impossible(found) = find_order(&history, AMPLE_BUDGET) else {
            continue;
        };
        let named: BTreeSet<u64> = found.calls.iter().copied().collect();
        assert!(!has_order(&with_answers_of(&history, &named)), "{found:#?}");
        named_several += u32::from(named.len() > 1);
        if found.is_minimal {
            minimal += 1;
            for call in &named {
                let mut fewer = named.clone();
                fewer.remove(call);
                let rest = with_answers_of(&history, &fewer);
                assert!(has_order(&rest), "without {call}: {found:#?}");
            }
        }
    }
    assert!(
        named_several > cases / 20 && minimal > cases / 3,
        "{named_several} sets of several calls, {minimal} that are minimal"
    );
}

/// The test empties the permission list in a RoleGet response. A search over the calls of that one role finds the
/// violation, but this search does not track the caller. The explanation shows the caller and the role's permissions,
/// so it must take its state from a second search over all calls.
#[test]
fn explanation_of_a_wrong_role_get_response_shows_the_actual_permissions() {
    let mut explained = 0;
    for seed in 1..=12 {
        let size = WorkloadParams {
            clients: 8,
            calls: 300,
            unknown_percent: 20,
            wrong: false,
        };
        let mut history = generate(seed, size);
        if !clear_last_permissions(&mut history) {
            continue;
        }
        let SearchOutcome::Impossible(found) = find_order(&history, AMPLE_BUDGET) else {
            continue;
        };
        let text = found.lines.join("\n");
        assert!(!text.contains("there is no user"), "{text}");
        assert!(text.contains("root has password"), "{text}");
        let roles = ["app", "ops", "log", "web"];
        let is_shown = |role| text.contains(&format!("  role {role} gives"));
        explained += u32::from(roles.into_iter().any(is_shown));
    }
    assert!(explained >= 2, "{explained}");
}

/// Finds the last response in `history` that lists permissions, and empties its list. Returns whether there was such a
/// response.
fn clear_last_permissions(history: &mut History) -> bool {
    for event in history.events.iter_mut().rev() {
        if let HistoryEventKind::Return {
            outcome: Outcome::Ok(reply),
            ..
        } = &mut event.what
            && !reply.permissions.is_empty()
        {
            reply.permissions.clear();
            return true;
        }
    }
    false
}

/// In this history, a put is rejected with "no leader", but a read returns the put's value. The counterexample must
/// include the rejection, although that error normally says nothing about the state. Without the rejection, the put
/// could have written the value.
#[test]
fn counterexample_includes_the_rejected_put_if_a_read_returned_the_rejected_value() {
    let parse_history = |text: &str| -> History {
        let events = text
            .lines()
            .map(|line| serde_json::from_str(line).expect("the line is a valid event"));
        History {
            header: crate::record::Header::default(),
            events: events.collect(),
        }
    };
    let history = parse_history(
        r#"{"at_us":1,"event":"invoke","call":1,"client":"a","member":1,"token":null,"op":{"do":"put","key":"x","value":"1"}}
{"at_us":2,"event":"return","call":1,"outcome":{"outcome":"refused","code":"Unavailable","message":"etcdserver: no leader"}}
{"at_us":3,"event":"invoke","call":2,"client":"a","member":1,"token":null,"op":{"do":"put","key":"y","value":"1"}}
{"at_us":4,"event":"return","call":2,"outcome":{"outcome":"unknown","code":"","message":""}}
{"at_us":5,"event":"invoke","call":3,"client":"b","member":1,"token":null,"op":{"do":"get","key":"x"}}
{"at_us":6,"event":"return","call":3,"outcome":{"outcome":"ok","revision":2,"count":1,"kvs":[{"key":"x","value":"1","create_revision":2,"mod_revision":2,"version":1}]}}"#,
    );
    let SearchOutcome::Impossible(found) = find_order(&history, AMPLE_BUDGET) else {
        panic!("reading a rejected write must be a violation");
    };
    assert_eq!(found.calls, [1, 3], "{found:#?}");
    assert!(found.is_minimal, "{found:#?}");
    assert!(
        found.sentence.contains("which no call can have written"),
        "{found:#?}"
    );
}

#[test]
fn ignoring_a_response_is_equivalent_to_deleting_the_response_from_the_history() {
    for history in (0..300).filter_map(mutated) {
        let mut rng = Rng(history.events.len() as u64);
        let calls = calls::read(&history).expect("the generator produces only known errors");
        let kept: BTreeSet<usize> = (0..calls.len()).filter(|_| rng.chance(50)).collect();
        let numbers = kept.iter().map(|id| calls[*id].number).collect();
        let lost = with_answers_of(&history, &numbers);
        let mut expected = calls::read(&lost).expect("a subset of readable responses is readable");
        let found = calls::with_answers_of(&calls, &kept, history.header.tokens);
        for (found, expected) in found.iter().zip(&mut expected) {
            // Removing events shifts the event indices, so ignore those.
            (expected.call.sent, expected.call.ended) = (found.sent, found.ended);
            assert_eq!(format!("{found:?}"), format!("{expected:?}"));
        }
    }
}
