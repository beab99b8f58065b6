//! Tests that a plan does not pass if no call shows the effect of its removal of access.

use super::evidence::{ADMIN, ALICE, conclusion, plan_with};

#[test]
fn removal_needs_a_later_answer_to_an_affected_client() {
    let bob = "{ do = 'user-add', user = 'bob', password = 'p' }, { do = 'change-password', user = 'bob', password = 'q'";
    let other_user = ("{ do = 'revoke-role', user = 'alice', role = 'app'", bob);
    let (first, _) = ALICE.rsplit_once(",\n").unwrap();
    for (admin, alice, is_ok) in [
        (ADMIN.to_owned(), ALICE.to_owned(), true),
        (ADMIN.to_owned(), first.to_owned(), false),
        (
            ADMIN.replace("'revoke' }", "'revoke', expect = 'ok' }"),
            first.to_owned(),
            true,
        ),
        (
            ADMIN.to_owned(),
            ALICE.replace("'revoke' }", "'revoke', timeout_ms = 1 }"),
            false,
        ),
        (
            ADMIN.replace(other_user.0, other_user.1),
            ALICE.to_owned(),
            false,
        ),
    ] {
        let verdict = conclusion(plan_with(&admin, &alice), &[]);
        assert_eq!(verdict.is_ok(), is_ok, "{admin} {alice}: {verdict}");
        let problem = "no affected client got an answer after step";
        assert!(is_ok || verdict.sentence.contains(problem), "{verdict}");
    }
}

#[test]
fn call_with_a_borrowed_token_tests_a_removal() {
    let alice = "{ do = 'login', user = 'alice', password = 'p', label = 'in' }, { do = 'put', key = 'a', label = 'first' }";
    let mut plan = plan_with(ADMIN, alice);
    let other = "name = 'other'
        steps = [
          { do = 'login', user = 'root', password = 'p' },
          { do = 'put', key = 'a', use_token_of = 'in', wait_for = 'revoke' },
          { do = 'put', key = 'a' },
        ]";
    plan.clients.push(toml::from_str(other).unwrap());
    let verdict = conclusion(plan, &[]);
    assert!(verdict.is_ok(), "{verdict}");
}
