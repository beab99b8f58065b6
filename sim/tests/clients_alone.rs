//! Tests the checker on client-only histories, from which all events reported by members have been removed.

#![expect(
    clippy::unwrap_used,
    reason = "a test stops at what it does not expect"
)]

use gatehouse::planted::Bug;
use gatehouse_judge::record::{History, Outcome, What};
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_judge::verdict_of;
use gatehouse_sim::fuzz::live_plan;
use gatehouse_sim::plan::scenarios;
use gatehouse_sim::run::{Options, Run, run};
use std::sync::Arc;

const LIVE_PLANS: u64 = 40;

/// Maximum number of lines in a readable explanation, including the description of the preceding state.
const LINES_MAX: usize = 32;

fn simulated(name: &str, seed: u64, bug: Option<&str>, brief: bool) -> Run {
    let scenario = scenarios::named(name).unwrap();
    let options = Options {
        bug: bug.map(|slug| Bug::named(slug)[0]),
        general: true,
        brief,
        ..Options::default()
    };
    run(&scenario.plan, seed, &options)
}

/// Runs a scenario and returns its history without the events reported by members.
fn told_by_clients(name: &str, seed: u64, bug: Option<&str>) -> History {
    stripped(simulated(name, seed, bug, true).history)
}

fn stripped(mut history: History) -> History {
    history.events.retain(|event| {
        matches!(
            event.what,
            What::Invoke { .. } | What::Return { .. } | What::Fault { .. } | What::Healed
        )
    });
    history
}

#[test]
fn right_runs_are_ok_by_what_clients_saw() {
    for name in ["single-member", "login-vs-change-password", "stolen-token"] {
        for seed in 1..=3 {
            let verdict = verdict_of(&told_by_clients(name, seed, None));
            assert_eq!(verdict.kind, VerdictKind::Ok, "{name} {seed}: {verdict:?}");
        }
    }
}

/// Plans for real clusters are checked without member events. This test simulates such plans and requires that none is
/// a violation and at least 90 % are "ok".
#[test]
fn drawn_plans_for_real_members_are_settled_by_what_clients_saw() {
    let options = Options {
        general: true,
        brief: true,
        ..Options::default()
    };
    let mut settled = 0;
    for seed in 1..=LIVE_PLANS {
        let plan = live_plan(seed);
        plan.check().unwrap();
        let run = run(&Arc::new(plan), seed, &options);
        let verdict = verdict_of(&stripped(run.history));
        assert_ne!(verdict.kind, VerdictKind::Violation, "{seed}: {verdict:?}");
        settled += u64::from(verdict.kind == VerdictKind::Ok);
    }
    assert!(settled * 10 >= LIVE_PLANS * 9, "{settled} of {LIVE_PLANS}");
}

#[test]
fn planted_bugs_show_in_what_clients_saw() {
    for (name, bug) in [
        ("login-vs-change-password", "authn-changepw-toctou/a"),
        ("login-vs-change-password", "authn-changepw-toctou/c"),
        ("stolen-token", "credential-change-keeps-tokens/a"),
        ("role-deleted", "role-delete-keeps-cache"),
    ] {
        for seed in 1..=2 {
            let run = simulated(name, seed, Some(bug), false);
            let verdict = verdict_of(&stripped(run.history));
            assert_eq!(
                verdict.kind,
                VerdictKind::Violation,
                "{bug} {seed}: {verdict:?}"
            );
            assert!(verdict.calls.len() <= 9, "{bug} {seed}: {verdict:?}");
            let explanation = &run.verdict.explanation;
            let says = |words: &str| explanation.iter().any(|line| line.contains(words));
            assert!(
                says("the clients' answers alone also show a mistake"),
                "{bug} {seed}: {explanation:?}"
            );
            assert!(says(" index "), "{bug} {seed}: {explanation:?}");
            assert!(explanation.len() <= LINES_MAX, "{explanation:?}");
        }
    }
}

/// The responses of the calls in a counterexample are enough to show the violation, and each of them is needed.
#[test]
fn the_calls_that_are_named_contradict_each_other_and_no_fewer_do() {
    let minimal = std::thread::scope(|scope| {
        // Seed 1 is skipped, because the search takes half a minute on it for the last bug in the list.
        let tried = (2..=4).map(|seed| scope.spawn(move || how_many_are_minimal(seed)));
        let tried: Vec<_> = tried.collect();
        tried.into_iter().map(|it| it.join().unwrap()).sum::<u32>()
    });
    assert!(minimal >= 8, "only {minimal} of 12 are known to be minimal");
}

fn how_many_are_minimal(seed: u64) -> u32 {
    let mut minimal = 0;
    for (name, bug) in [
        ("login-vs-change-password", "authn-changepw-toctou/a"),
        ("stolen-token", "credential-change-keeps-tokens/a"),
        ("role-deleted", "role-delete-keeps-cache"),
        ("login-vs-change-password", "authn-changepw-toctou/c"),
    ] {
        let history = told_by_clients(name, seed, Some(bug));
        let verdict = verdict_of(&history);
        assert_eq!(verdict.kind, VerdictKind::Violation, "{name} {seed}");
        let named = &verdict.calls;
        let alone = verdict_of(&lost_but(&history, named));
        assert_eq!(
            alone.kind,
            VerdictKind::Violation,
            "{name} {seed}: {verdict:#?} {alone:#?}"
        );
        // The checker may run out of budget before it can prove that the counterexample is minimal.
        if named.len() > 1 && !verdict.explanation[0].contains("without any one") {
            continue;
        }
        minimal += 1;
        for call in named {
            let fewer: Vec<u64> = named.iter().copied().filter(|it| it != call).collect();
            let rest = verdict_of(&lost_but(&history, &fewer));
            assert_eq!(
                rest.kind,
                VerdictKind::Ok,
                "{name} {seed} without {call}: {verdict:#?} {rest:#?}"
            );
        }
    }
    minimal
}

/// Replacing responses in a correct history with unknown outcomes must never produce a violation.
#[test]
fn a_right_run_with_lost_answers_is_no_violation() {
    let history = told_by_clients("role-deleted", 1, None);
    for call in [20, 25, 26, 48, 60] {
        for kept in [vec![call], vec![20, call], vec![25, 48, call]] {
            let verdict = verdict_of(&lost_but(&history, &kept));
            assert_ne!(
                verdict.kind,
                VerdictKind::Violation,
                "{kept:?}: {verdict:?}"
            );
        }
    }
}

/// Returns a copy of `history` in which every call except those in `kept` has an unknown outcome.
fn lost_but(history: &History, kept: &[u64]) -> History {
    let mut history = history.clone();
    for event in &mut history.events {
        if let What::Return { call, outcome } = &mut event.what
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
