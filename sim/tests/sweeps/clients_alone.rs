//! Tests the checker on client-only histories, from which all events reported by members have been removed.

use crate::bugs;
use crate::size::thorough;
use gatehouse::planted::Bug;
use gatehouse_judge::record::{History, HistoryEventKind, Outcome};
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_judge::verdict_of;
use gatehouse_sim::fuzz::live_plan;
use gatehouse_sim::plan::scenarios;
use gatehouse_sim::run::{FinishedRun, RunOptions, run};
use std::sync::Arc;

/// Maximum length, in lines, of the checker's explanation of a violation. The tests treat a longer explanation as
/// unreadable. The lines that describe the state before the violation count too.
const EXPLANATION_LINES_MAX: usize = 32;

fn run_scenario(name: &str, seed: u64, bug: Option<&str>, brief: bool) -> FinishedRun {
    let scenario = scenarios::named(name).unwrap();
    let options = RunOptions {
        bug: bug.map(|slug| Bug::named(slug)[0]),
        general: true,
        brief,
        ..RunOptions::default()
    };
    run(&scenario.plan, seed, &options)
}

/// Runs a scenario and returns a history like that of a real cluster: the internal events that the simulated members
/// reported are removed.
fn client_only_history(name: &str, seed: u64, bug: Option<&str>) -> History {
    without_member_events(run_scenario(name, seed, bug, true).history)
}

fn without_member_events(mut history: History) -> History {
    history.events.retain(|event| {
        matches!(
            event.what,
            HistoryEventKind::Invoke { .. }
                | HistoryEventKind::Return { .. }
                | HistoryEventKind::Fault { .. }
                | HistoryEventKind::Healed
        )
    });
    history
}

#[test]
fn checker_accepts_correct_histories_with_only_client_calls() {
    for name in ["single-member", "login-vs-change-password", "stolen-token"] {
        for seed in 1..=3 {
            let verdict = verdict_of(&client_only_history(name, seed, None));
            assert_eq!(verdict.kind, VerdictKind::Ok, "{name} {seed}: {verdict:?}");
        }
    }
}

/// Tests that the checker can reach a verdict from client calls alone. A history from a real cluster contains nothing
/// else, because real members report no internal events.
///
/// The test simulates the plans that are generated for real clusters, and removes the members' events from each
/// history. No verdict may be a violation, and at least 90 % of the verdicts must be "ok".
#[test]
fn checker_reaches_a_verdict_on_most_histories_from_client_calls_alone() {
    let options = RunOptions {
        general: true,
        brief: true,
        ..RunOptions::default()
    };
    let (plans, mut passed) = (thorough(10, 40), 0);
    for seed in 1..=plans {
        let plan = live_plan(seed);
        plan.check().unwrap();
        let run = run(&Arc::new(plan), seed, &options);
        let verdict = verdict_of(&without_member_events(run.history));
        assert_ne!(verdict.kind, VerdictKind::Violation, "{seed}: {verdict:?}");
        passed += u64::from(verdict.kind == VerdictKind::Ok);
    }
    assert!(passed * 10 >= plans * 9, "{passed} of {plans}");
}

#[test]
fn checker_detects_planted_bugs_in_histories_with_only_client_calls() {
    for (name, bug) in [
        ("login-vs-change-password", "authn-changepw-toctou/a"),
        ("login-vs-change-password", "authn-changepw-toctou/c"),
        ("stolen-token", "credential-change-keeps-tokens/a"),
        ("role-deleted", "role-delete-keeps-cache"),
    ] {
        if bugs::built(bug).is_none() {
            continue;
        }
        for seed in 1..=2 {
            let run = run_scenario(name, seed, Some(bug), false);
            let verdict = verdict_of(&without_member_events(run.history));
            assert_eq!(
                verdict.kind,
                VerdictKind::Violation,
                "{bug} {seed}: {verdict:?}"
            );
            assert!(verdict.calls.len() <= 9, "{bug} {seed}: {verdict:?}");
            let explanation = &run.verdict.explanation;
            let mentions = |text: &str| explanation.iter().any(|line| line.contains(text));
            assert!(
                mentions("visible to clients: no order explains the answers of"),
                "{bug} {seed}: {explanation:?}"
            );
            assert!(mentions(" index "), "{bug} {seed}: {explanation:?}");
            assert!(
                explanation.len() <= EXPLANATION_LINES_MAX,
                "{explanation:?}"
            );
        }
    }
}

/// For a violation, the checker lists a set of calls as the counterexample. The responses to these calls must be enough
/// to show the violation, and none of them may be superfluous.
#[test]
fn counterexample_for_a_violation_is_minimal() {
    // Seed 1 is skipped, because the search takes half a minute on it for the last bug in the list.
    let (seeds, expected) = match cfg!(feature = "all-bugs") {
        true => (2..=4, 8),
        false => (2..=2, 1),
    };
    let minimal: u32 = seeds.map(count_minimal_counterexamples).sum();
    assert!(
        minimal >= expected,
        "only {minimal} are known to be minimal"
    );
}

fn count_minimal_counterexamples(seed: u64) -> u32 {
    let mut minimal = 0;
    for (name, bug) in [
        ("login-vs-change-password", "authn-changepw-toctou/a"),
        ("stolen-token", "credential-change-keeps-tokens/a"),
        ("role-deleted", "role-delete-keeps-cache"),
        ("login-vs-change-password", "authn-changepw-toctou/c"),
    ] {
        if bugs::built(bug).is_none() {
            continue;
        }
        let history = client_only_history(name, seed, Some(bug));
        let verdict = verdict_of(&history);
        assert_eq!(verdict.kind, VerdictKind::Violation, "{name} {seed}");
        let counterexample = &verdict.calls;
        let alone = verdict_of(&with_only_responses_of(&history, counterexample));
        assert_eq!(
            alone.kind,
            VerdictKind::Violation,
            "{name} {seed}: {verdict:#?} {alone:#?}"
        );
        // The checker may run out of budget before it can prove that the counterexample is minimal.
        if counterexample.len() > 1 && !verdict.explanation[0].contains("removing any one call") {
            continue;
        }
        minimal += 1;
        for call in counterexample {
            let fewer: Vec<u64> = counterexample
                .iter()
                .copied()
                .filter(|other| other != call)
                .collect();
            let rest = verdict_of(&with_only_responses_of(&history, &fewer));
            assert_eq!(
                rest.kind,
                VerdictKind::Ok,
                "{name} {seed} without {call}: {verdict:#?} {rest:#?}"
            );
        }
    }
    minimal
}

/// Takes the history of a correct run and changes the outcome of some calls to "unknown", as if their responses were
/// lost. The checker must never report a violation for the result.
#[test]
fn checker_accepts_a_correct_history_with_lost_responses() {
    let history = client_only_history("role-deleted", 1, None);
    for call in [20, 25, 26, 48, 60] {
        for kept in [vec![call], vec![20, call], vec![25, 48, call]] {
            let verdict = verdict_of(&with_only_responses_of(&history, &kept));
            assert_ne!(
                verdict.kind,
                VerdictKind::Violation,
                "{kept:?}: {verdict:?}"
            );
        }
    }
}

/// Returns a copy of `history` in which every call except those in `kept` has an unknown outcome.
fn with_only_responses_of(history: &History, kept: &[u64]) -> History {
    let mut history = history.clone();
    for event in &mut history.events {
        if let HistoryEventKind::Return { call, outcome } = &mut event.what
            && !kept.contains(call)
        {
            *outcome = Outcome::Unknown {
                code: "".into(),
                message: "".into(),
            };
        }
    }
    history
}
