//! Tests that a plan passes only if, for each removal of access, the model refuses some call that it would otherwise allow.

use super::goals::{ADMIN, ALICE, conclusion, plan_with};
use super::size::thorough;
use gatehouse_judge::counterfactual::tested_removals;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_plans::rng::{Rng, RngPurpose};
use gatehouse_sim::plan::Plan;
use gatehouse_sim::run::{RunOptions, run};
use std::collections::BTreeSet;
use std::time::Instant;

/// The steps of one API. Each user has a role and a key with its name, which replaces `X`. `KEY` is the key of a call.
struct Api {
    root: &'static str,
    user: &'static str,
    enable: &'static str,
    login: &'static str,
    put: &'static str,
    /// `ROLE` is the user's role, or its spare one.
    removals: &'static [&'static str],
}

const V3: Api = Api {
    root: "{ do = 'user-add', user = 'root', password = 'p' }, { do = 'grant-role', user = 'root', role = 'root' },",
    user: "{ do = 'user-add', user = 'X', password = 'p' }, { do = 'role-add', role = 'r-X' }, { do = 'role-add', role = 's-X' },
        { do = 'grant-permission', role = 'r-X', grant = { kind = 'readwrite', key = '/X' } },
        { do = 'grant-permission', role = 's-X', grant = { kind = 'readwrite', key = '/spare' } },
        { do = 'grant-role', user = 'X', role = 'r-X' }, { do = 'grant-role', user = 'X', role = 's-X' },",
    enable: "{ do = 'auth-enable' }",
    login: "{ do = 'login', user = 'X', password = 'p' },",
    put: "do = 'put', key = 'KEY'",
    removals: &[
        "do = 'revoke-role', user = 'X', role = 'ROLE'",
        "do = 'revoke-permission', role = 'ROLE', key = 'KEY'",
        "do = 'grant-permission', role = 'ROLE', grant = { kind = 'read', key = 'KEY' }",
        "do = 'role-delete', role = 'ROLE'",
        "do = 'user-delete', user = 'X'",
        "do = 'change-password', user = 'X', password = 'q'",
    ],
};

const V2: Api = Api {
    root: "{ do = 'v2', ask.user = { name = 'root', password = 'p' } },",
    user: "{ do = 'v2', ask.role = { role = 'r-X', write = ['/X'] } }, { do = 'v2', ask.role = { role = 's-X', write = ['/spare'] } },
        { do = 'v2', ask.user = { name = 'X', password = 'p', roles = ['r-X', 's-X'] } },",
    enable: "{ do = 'v2', ask.enable = {} }",
    login: "",
    put: "do = 'v2', user = 'X', password = 'p', ask.put = { key = 'KEY', value = 'v' }",
    removals: &[
        "do = 'v2', user = 'root', password = 'p', ask.revoke = { name = 'X', role = 'ROLE' }",
        "do = 'v2', user = 'root', password = 'p', ask.forbid = { role = 'ROLE', pattern = 'KEY' }",
        "do = 'v2', user = 'root', password = 'p', ask.role-delete = { role = 'ROLE' }",
        "do = 'v2', user = 'root', password = 'p', ask.user-delete = { name = 'X' }",
        "do = 'v2', user = 'root', password = 'p', ask.user = { name = 'X', password = 'q' }",
    ],
};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Slip {
    None,
    OtherKey,
    OtherUser,
    OtherRole,
    NoLaterCall,
}

/// Returns a plan in which each of `removals` ends the access of its own user, with the slip beside it.
fn plan_of(api: &Api, removals: &[(&str, Slip)]) -> Plan {
    let mut setup = api.root.to_owned() + &api.user.replace('X', "bystander");
    let (mut admin, mut clients) = (api.login.replace('X', "root"), String::new());
    for (number, (removal, slip)) in removals.iter().enumerate() {
        let user = format!("u{number}");
        setup += &api.user.replace('X', &user);
        let (role, key) = if *slip == Slip::OtherRole {
            ("s-X", "/spare")
        } else {
            ("r-X", "/X")
        };
        let target = if *slip == Slip::OtherUser {
            "bystander"
        } else {
            &user
        };
        let removal = removal
            .replace("ROLE", role)
            .replace("KEY", key)
            .replace('X', target);
        admin += &format!("{{ {removal}, wait_for = 'used-{user}', label = 'removed-{user}' }},");
        let put = |key| api.put.replace("KEY", key);
        let later = match slip {
            Slip::NoLaterCall => String::new(),
            Slip::OtherKey => format!("{{ {}, wait_for = 'removed-X' }}", put("/misspelt")),
            _ => format!("{{ {}, wait_for = 'removed-X' }}", put("/X")),
        };
        let steps = format!(
            "{} {{ {}, label = 'used-X' }}, {later}",
            api.login,
            put("/X")
        );
        clients += &format!("{{ name = 'X', steps = [{steps}] }},").replace('X', &user);
    }
    let liveness = if api.login.is_empty() {
        ""
    } else {
        "liveness = { user = 'root', password = 'p' }"
    };
    let text = format!(
        "version = 1\nname = 'p'\ncluster.members = 1\n{liveness}\nsetup = [{setup} {}]
        client = [{clients} {{ name = 'admin', steps = [{admin}] }}]",
        api.enable
    );
    toml::from_str(&text).unwrap()
}

#[test]
fn one_slip_in_any_removal_makes_a_passing_plan_undecided() {
    let mut rng = Rng::new(1, RngPurpose::Faults);
    for api in [&V3, &V2] {
        for removal in api.removals.repeat(thorough(1, 10)) {
            let other = api.removals[usize::try_from(rng.draw()).unwrap() % api.removals.len()];
            let (position, has_counts) =
                (usize::from(rng.between(0, 1) == 1), rng.between(0, 1) == 1);
            let slips = [
                Slip::None,
                Slip::OtherKey,
                Slip::OtherUser,
                Slip::OtherRole,
                Slip::NoLaterCall,
            ];
            for slip in slips
                .into_iter()
                .filter(|it| *it != Slip::OtherRole || removal.contains("ROLE"))
            {
                let mut removals = vec![(other, Slip::None)];
                removals.insert(position, (removal, slip));
                let mut plan = plan_of(api, &removals);
                plan.expect.denied = u64::from(has_counts && api.login.is_empty());
                plan.expect.allowed = u64::from(has_counts && !api.login.is_empty());
                let verdict = conclusion(plan, &[]);
                let step = position + 1 + usize::from(!api.login.is_empty());
                let problem =
                    format!("untested: no refusal depends on step {step} of client \"admin\"");
                match slip {
                    Slip::None => assert!(verdict.is_ok(), "{removals:?}: {verdict}"),
                    _ => assert!(
                        verdict.sentence.starts_with(&problem),
                        "{removals:?}: {verdict}"
                    ),
                }
            }
        }
    }
}

const REVOKE: &str = "{ do = 'revoke-role', user = 'alice', role = 'app' }";
const GRANT: &str = "{ do = 'grant-role', user = 'alice', role = 'app' }";
const FORBID: &str = "{ do = 'revoke-permission', role = 'app', key = 'a' }";
const PASSWORD: &str = "{ do = 'change-password', user = 'alice', password = 'q' }";
const PUT: &str = "{ do = 'put', key = 'a' }";
const LOGIN: &str = "{ do = 'login', user = 'alice', password = 'p' }";

/// Returns a plan in which root makes `changes`, and then alice makes `calls` with the token that she had before.
fn changes_then(changes: &[&str], calls: &[&str]) -> Plan {
    let admin = format!(
        "{{ do = 'login', user = 'root', password = 'p', wait_for = 'first' }}, {}, {{ do = 'user-list', label = 'done' }}",
        changes.join(", ")
    );
    let alice = format!(
        "{LOGIN}, {{ do = 'put', key = 'a', label = 'first' }}, {{ do = 'auth-status', wait_for = 'done' }}, {}",
        calls.join(", ")
    );
    let mut plan = plan_with(&admin, &alice);
    plan.cluster.members = 1;
    plan
}

#[test]
fn removal_is_tested_only_if_a_refusal_depends_on_it() {
    let second_role =
        "{ do = 'role-add', role = 'b' }, { do = 'grant-role', user = 'alice', role = 'b' }";
    let permit = |key| {
        format!(
            "{{ do = 'grant-permission', role = 'b', grant = {{ kind = 'write', key = '{key}' }} }}"
        )
    };
    let (same_key, other_key) = (&permit("a"), &permit("b"));
    let revoke_second = "{ do = 'revoke-role', user = 'alice', role = 'b' }";
    let both_keys =
        "{ do = 'txn', success = [{ do = 'put', key = 'a' }, { do = 'put', key = 'b' }] }";
    let marked = "{ do = 'revoke-role', user = 'alice', role = 'b', ends_no_access = true }";
    let off_and_on = "{ do = 'auth-disable' }, { do = 'auth-enable' }, { do = 'login', user = 'root', password = 'p' }";
    let rows: [(&[&str], &[&str], bool); 17] = [
        // Removals that each end the same access.
        (&[REVOKE, FORBID], &[PUT], true),
        (&[REVOKE, PASSWORD], &[PUT], true),
        (&[PASSWORD, PASSWORD], &[PUT], true),
        (
            &[second_role, same_key, REVOKE, revoke_second],
            &[PUT],
            true,
        ),
        (
            &[second_role, other_key, REVOKE, revoke_second],
            &[both_keys],
            true,
        ),
        // One of the removals is not needed for the refusal.
        (
            &[second_role, other_key, REVOKE, revoke_second],
            &[PUT],
            false,
        ),
        (&[second_role, other_key, REVOKE, marked], &[PUT], true),
        (&[REVOKE, GRANT, REVOKE], &[PUT], false),
        (&[REVOKE, GRANT], &[PUT], false),
        (
            &[&FORBID.replace(" }", ", ends_no_access = true }"), REVOKE],
            &[PUT],
            false,
        ),
        (&[second_role, same_key, REVOKE], &[PUT], false),
        // A login shows only that the password has ended.
        (&[PASSWORD], &[LOGIN], true),
        (&[REVOKE, PASSWORD], &[LOGIN], false),
        (&[REVOKE], &[LOGIN, PUT], true),
        (&[REVOKE], &["{ do = 'get', key = 'a' }"], false),
        // The token would have ended anyway.
        (&[off_and_on], &[PUT], true),
        (&[PASSWORD, off_and_on], &[PUT], false),
    ];
    for (changes, calls, is_ok) in rows {
        let verdict = conclusion(changes_then(changes, calls), &[]);
        assert_eq!(verdict.is_ok(), is_ok, "{changes:?} {calls:?}: {verdict}");
        assert!(
            is_ok || verdict.sentence.contains("`ends_no_access = true`"),
            "{verdict}"
        );
    }
}

#[test]
fn outdated_jwt_and_expired_token_test_nothing() {
    let jwt = "cluster.signed_tokens = { method = 'EdDSA', ttl_s = 300 }";
    let late_password = PASSWORD.replace(" }", ", after_ms = 6000 }");
    let root = "{ do = 'login', user = 'root', password = 'p' }";
    let late_root = root.replace(" }", ", after_ms = 6000 }");
    let rows: [(&str, &[&str], &[&str], bool); 6] = [
        (jwt, &[REVOKE], &[PUT], false),
        (jwt, &[REVOKE], &[LOGIN, PUT], true),
        (jwt, &[PASSWORD], &[PUT], false),
        (
            jwt,
            &[PASSWORD],
            &["{ do = 'user-get', user = 'alice' }"],
            true,
        ),
        ("tokens.ttl_ms = 60000", &[&late_password], &[PUT], true),
        (
            "tokens.ttl_ms = 2000",
            &[&late_root, PASSWORD],
            &[PUT],
            false,
        ),
    ];
    for (settings, changes, calls, is_ok) in rows {
        let mut plan = changes_then(changes, calls);
        let set: Plan = toml::from_str(&format!("version = 1\nname = 'p'\n{settings}")).unwrap();
        (plan.cluster.signed_tokens, plan.tokens) = (set.cluster.signed_tokens, set.tokens);
        let verdict = conclusion(plan, &[]);
        assert_eq!(
            verdict.is_ok(),
            is_ok,
            "{settings} {changes:?} {calls:?}: {verdict}"
        );
    }
}

#[test]
fn access_that_the_set_up_has_ended_tests_no_removal() {
    for earlier in [FORBID, &PASSWORD.replace("'q'", "'r'")] {
        let (login, removal) = (
            LOGIN.replace(" }", ", wait_for = 'done' }"),
            [REVOKE, PASSWORD],
        );
        let removal = removal[usize::from(earlier != FORBID)].replace(" }", ", label = 'done' }");
        let admin = format!("{{ do = 'login', user = 'root', password = 'p' }}, {removal}");
        let mut plan = plan_with(&admin, &format!("{login}, {PUT}"));
        let step: toml::Table = toml::from_str(&format!("step = {earlier}")).unwrap();
        plan.setup
            .insert(6, step["step"].clone().try_into().unwrap());
        plan.expect.logins_ok = 1;
        let verdict = conclusion(plan, &[]);
        assert!(verdict.sentence.contains("no refusal depends"), "{verdict}");
    }
}

#[test]
fn end_of_a_stream_tests_a_removal() {
    let permit = "{ do = 'grant-permission', role = 'app', grant = { kind = 'read', key = 'w' }, label = 'readable' }";
    let admin = ADMIN.replace("{ do = 'role-add', role = 'other' }", permit);
    let admin = admin.replace("wait_for = 'first'", "wait_for = 'first', after_ms = 300");
    for (for_ms, kind) in [(900, VerdictKind::Ok), (100, VerdictKind::Undecided)] {
        let alice = format!(
            "{LOGIN}, {{ do = 'put', key = 'a', wait_for = 'readable', label = 'first' }}, {{ do = 'watch', key = 'w', for_ms = {for_ms} }}"
        );
        assert_eq!(conclusion(plan_with(&admin, &alice), &[]).kind, kind);
    }
}

#[test]
fn call_with_a_borrowed_token_tests_a_removal() {
    let (alice, _) = ALICE.rsplit_once(",\n").unwrap();
    let mut plan = plan_with(ADMIN, &alice.replacen(" }", ", label = 'in' }", 1));
    let other = "name = 'other'
        steps = [{ do = 'put', key = 'a', use_token_of = 'in', wait_for = 'revoke' }]";
    plan.clients.push(toml::from_str(other).unwrap());
    let verdict = conclusion(plan, &[]);
    assert!(verdict.is_ok(), "{verdict}");
}

#[test]
fn ten_times_the_calls_take_at_most_fifteen_times_as_long_to_prove() {
    let [short, long] = [30, 300].map(|rounds| {
        let denied = "{ do = 'put', key = 'a', session = 'alice' }";
        let round = format!("{REVOKE}, {denied}, {GRANT}, {denied},");
        let admin = format!(
            "{{ do = 'login', user = 'root', password = 'p' }}, {}, {}",
            LOGIN.replace(" }", ", session = 'alice' }"),
            round.repeat(rounds)
        );
        let mut plan = plan_with(&admin, "");
        plan.cluster.members = 1;
        let options = RunOptions {
            brief: true,
            ..RunOptions::default()
        };
        let history = run(&plan.into(), 1, &options).history;
        let times = (0..20).map(|_| {
            let start = Instant::now();
            // The set-up's `auth-enable` is tested too.
            assert_eq!(
                tested_removals(&history, &BTreeSet::new(), None)
                    .tested
                    .len(),
                rounds + 1
            );
            start.elapsed()
        });
        times.min().unwrap()
    });
    assert!(long < short * 15, "{short:?} and {long:?}");
}
