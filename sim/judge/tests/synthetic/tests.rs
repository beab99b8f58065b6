//! Tests that the checker accepts large generated histories, and finds a single error in them.

use super::*;
use crate::judgement::verdict_of;
use crate::passes::gatehouse::count;
use crate::record::{Event, HistoryEventKind, Outcome};
use crate::support::random::thorough;
use crate::verdict::{Verdict, VerdictKind};

#[test]
fn generated_history_passes_the_checker() {
    let history = generate(20_000, 1);
    assert_eq!(verdict_of(&history), Verdict::ok());
    let counts = count(&history);
    assert!(counts.calls >= 20_000, "{counts:?}");
    let least = [
        counts.logins_ok,
        counts.logins_refused,
        counts.allowed / 10,
        counts.denied,
        counts.unknown,
    ];
    assert!(least.iter().all(|count| *count > 50), "{counts:?}");
}

#[test]
fn checker_finds_one_wrong_auth_decision_among_thousands() {
    let original = generate(thorough(4_000, 20_000), 2);
    for (from, to) in [("ok", "permission denied"), ("permission denied", "ok")] {
        let mut history = original.clone();
        // Flip the last put that has this decision.
        let is_target = |event: &Event| {
            matches!(&event.what, HistoryEventKind::Applied(applied)
            if applied.kind == "put" && applied.decision == from)
        };
        let at = history.events.iter().rposition(is_target).unwrap();
        let HistoryEventKind::Applied(chosen) = history.events[at].what.clone() else {
            unreachable!("the position is that of an applied event");
        };
        for event in &mut history.events {
            if let HistoryEventKind::Applied(applied) = &mut event.what
                && applied.index == chosen.index
            {
                applied.decision = to.into();
            }
        }
        let verdict = verdict_of(&history);
        assert_eq!(verdict.kind, VerdictKind::Violation, "{verdict:?}");
        assert!(
            verdict
                .sentence
                .contains(&format!("index {}", chosen.index))
        );
    }
}

#[test]
fn checker_finds_one_wrongly_denied_read_among_thousands_of_calls() {
    let mut history = generate(thorough(4_000, 20_000), 3);
    let is_read = |event: &Event| {
        matches!(&event.what, HistoryEventKind::Return { outcome: Outcome::Ok(reply), .. }
        if !reply.kvs.is_empty())
    };
    let at = history.events.iter().rposition(is_read).unwrap();
    let HistoryEventKind::Return { call, outcome } = &mut history.events[at].what else {
        unreachable!("the position is that of a return event");
    };
    *outcome = Outcome::Refused {
        code: "PermissionDenied".into(),
        message: "etcdserver: permission denied".into(),
    };
    let call = *call;
    let verdict = verdict_of(&history);
    assert_eq!(verdict.kind, VerdictKind::Violation, "{verdict:?}");
    assert_eq!(verdict.calls[0], call);
}

#[test]
fn same_seed_gives_the_same_history() {
    assert_eq!(generate(500, 4), generate(500, 4));
    assert_ne!(generate(500, 4), generate(500, 5));
}
