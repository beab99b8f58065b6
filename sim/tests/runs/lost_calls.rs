//! Tests that an unmet `expect` is a failure, unless a call without a decision can explain it.

use super::goals::{conclusion, plan_with};
use gatehouse_judge::verdict::VerdictKind::{Undecided, Violation};

#[test]
fn only_a_lost_call_that_changes_the_answer_excuses_an_expectation() {
    let (put, denied) = (
        "do = 'put', key = 'a'",
        "do = 'put', key = 'a', expect = 'denied'",
    );
    let other_key = "do = 'put', key = 'b', expect = 'ok'";
    let revoke = "do = 'revoke-role', user = 'alice', role = 'app'";
    let permit = |key| {
        format!(
            "do = 'grant-permission', role = 'app', grant = {{ kind = 'write', key = '{key}' }}"
        )
    };
    let leased = "do = 'put', key = 'a', lease = 7, expect = 'ok'";
    let new_role = "do = 'role-add', role = 'new', LOST }, { do = 'grant-permission', role = 'new', grant = { kind = 'write', key = 'b' } },
        { do = 'grant-role', user = 'alice', role = 'new'";
    let login =
        "do = 'login', user = 'root', password = 'p', session = 's', LOST }, { session = 's'";
    for (steps, call, kind) in [
        (format!("{revoke}, LOST"), denied, Undecided),
        (format!("{}, LOST", permit("b")), other_key, Undecided),
        (
            "do = 'lease-grant', lease = 7, ttl = 99, LOST".to_owned(),
            leased,
            Undecided,
        ),
        // The lost call acts through steps that were refused.
        (new_role.to_owned(), other_key, Undecided),
        (format!("{login}, {revoke}"), denied, Undecided),
        (format!("{put}, LOST"), other_key, Violation),
        (format!("{}, LOST", permit("c")), other_key, Violation),
        (format!("{revoke}, LOST"), other_key, Violation),
        (
            "do = 'lease-grant', lease = 8, ttl = 99, LOST".to_owned(),
            leased,
            Violation,
        ),
        (revoke.replace("'app'", "'misspelt'"), denied, Violation),
    ] {
        let steps = steps.replace("LOST", "member = { fault = 1 }, timeout_ms = 200");
        let admin = format!(
            "{{ do = 'login', user = 'root', password = 'p', label = 'in' }}, {{ after_ms = 50, {steps}, label = 'done' }}"
        );
        let alice = format!(
            "{{ do = 'login', user = 'alice', password = 'p' }}, {{ {call}, wait_for = 'done' }}"
        );
        let mut plan = plan_with(&admin, &alice);
        for client in &mut plan.clients {
            client.member = serde_json::from_str("\"leader\"").unwrap();
        }
        let fault = "kind = 'cut-off'\nmember = 'follower'\nwait_for = 'in'";
        plan.faults.push(toml::from_str(fault).unwrap());
        let verdict = conclusion(plan, &[]);
        assert_eq!(verdict.kind, kind, "{steps}: {verdict}");
        assert!(
            kind == Violation || verdict.sentence.contains("it rests on call"),
            "{verdict}"
        );
    }
}
