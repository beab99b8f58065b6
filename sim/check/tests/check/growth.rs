//! Tests that the work and the counterexample do not grow faster than they must with the length of a history.

use crate::{sequential, verdict};
use fastrand::Rng;
use gatehouse_judge::verdict::VerdictKind;
use std::fs;

/// Returns the CPU time of this thread in clock ticks, which other tests and programs do not affect.
fn cpu_time() -> u64 {
    let stat = fs::read_to_string("/proc/thread-self/stat").unwrap();
    let mut fields = stat.rsplit_once(") ").unwrap().1.split(' ');
    fields.nth(11).unwrap().parse().unwrap()
}

#[test]
fn rule_that_covers_many_names_takes_linear_time() {
    // Each round has the same calls, with its number in place of `#`.
    let rounds = [
        "grant {:user a :action read :prefix d}; read {:user a :resource d#}; revoke {:user a :action read :prefix d}; read {:user a :resource d#} :denied",
        "grant {:everyone true :action read :prefix d}; read {:user u# :resource d}; revoke {:everyone true :action read :prefix d}; read {:user u# :resource d} :denied",
        "grant {:user a :action read :prefix d}; grant {:user a :action read :resource d# :deny true}; ask {:user a :action read :prefix d} :denied; revoke {:user a :action read :resource d# :deny true}; ask {:user a :action read :prefix d}",
        "grant {:role r# :action read :resource d#}; give-role {:everyone true :role r#}; read {:user u# :resource d#}; take-role {:everyone true :role r#}; read {:user u# :resource d#} :denied",
    ];
    for round in rounds {
        let [short, long] = [300, 3_000].map(|count| {
            let calls = Vec::from_iter(round.split("; "));
            let text = String::from_iter(
                (0..count).map(|it| sequential(&calls).replace('#', &it.to_string())),
            );
            let start = cpu_time();
            assert_eq!(verdict(&text, None).kind, VerdictKind::Ok, "{round}");
            cpu_time() - start
        });
        assert!(long < 25 * (short + 1), "{short} and {long} ticks: {round}");
    }
}

#[test]
fn counterexample_of_transactions_stays_small() {
    let rounds = (1..1_000).map(|it| {
        format!(
            "txn [[:r {} {}] [:w {} {it}]]",
            (it - 1) % 5,
            it - 1,
            it % 5
        )
    });
    let rounds = Vec::from_iter(rounds);
    let calls = ["txn [[:w 0 0]]"]
        .into_iter()
        .chain(rounds.iter().map(String::as_str));
    let stale = ["txn [[:w 1 x]]", "txn [[:w 1 y]]", "txn [[:r 1 x]]"];
    let verdict = verdict(&sequential(&Vec::from_iter(calls.chain(stale))), None);
    assert!((2..=3).contains(&verdict.calls.len()), "{verdict}");
}

#[test]
fn counterexample_stays_small_after_thousands_of_correct_calls() {
    let (mut rng, mut value, mut calls) = (Rng::with_seed(1), 0, vec!["write 0".to_owned()]);
    for _ in 0..3_000 {
        let old = std::mem::replace(&mut value, rng.u8(..5));
        calls.push(if rng.bool() {
            format!("write {value}")
        } else {
            format!("cas [{old} {value}]")
        });
    }
    let correct = sequential(&Vec::from_iter(calls.iter().map(String::as_str)));
    // Many earlier calls have written 1, but none 7.
    for (stale, length) in [
        (["write 7", "write 8", "read 7"], 3),
        (["write 1", "write 2", "read 1"], 2),
    ] {
        let verdict = verdict(&(correct.clone() + &sequential(&stale)), None);
        assert_eq!(verdict.calls.len(), length, "{verdict}");
    }
}
