//! Tests of holds, and of the search over the orders of a race. The oracle for the orders filters all permutations.

use super::size::thorough;
use crate::bugs::built;
use gatehouse::planted::Bug;
use gatehouse_judge::record::{AnnotationKind, CallStage, Event, HistoryEventKind};
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_sim::explore::{OrderSummary, explore_orders};
use gatehouse_sim::plan::{HeldAt, MaxStaleness, Plan, RaceOrder, RandomRange, scenarios};
use gatehouse_sim::run::{FinishedRun, PlanProof, RunOptions, RunSpec, run};
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

const PUT: &str = "do = 'put', key = 'k', value = 'v'";
const GET: &str = "do = 'get', key = 'k'";
const LOGIN: &str = "do = 'login', user = 'alice', password = 'a'";
const REVOKE: &str = "do = 'revoke-role', user = 'alice', role = 'root'";

/// Returns a plan in which alice makes the step `call` at a follower, and root the step `change` at the leader. `rest` holds
/// further fields of the plan.
fn plan(call: &str, change: &str, rest: &str) -> Plan {
    let text = format!(
        "version = 1\nname = 'p'\nliveness = {{ user = 'root', password = 'r' }}\n\
         race.from = 'call'\nrace.until = 'change'\n{rest}\n\
         setup = [{{ do = 'user-add', user = 'root', password = 'r' }}, {{ do = 'grant-role', user = 'root', role = 'root' }},\
         {{ do = 'user-add', user = 'alice', password = 'a' }}, {{ do = 'grant-role', user = 'alice', role = 'root' }},\
         {{ do = 'lease-grant', lease = 1, ttl = 600 }}, {{ do = 'auth-enable' }}]\n\
         [[client]]\nname = 'root'\nmember = 'leader'\n\
         steps = [{{ do = 'login', user = 'root', password = 'r', label = 'ready' }}, {{ {change}, label = 'change' }}]\n\
         [[client]]\nname = 'alice'\nmember = 'follower'\n\
         steps = [{{ {LOGIN}, wait_for = 'ready', label = 'in' }}, {{ {call}, label = 'call' }}]"
    );
    let mut plan: Plan = toml::from_str(&text).unwrap();
    // With a bound, the first serializable read would wait until its member has caught up.
    plan.cluster.max_staleness_ms = Some(MaxStaleness::Off);
    plan.check().unwrap();
    plan
}

fn search(plan: Plan, bug: Option<&str>) -> OrderSummary {
    let spec = RunSpec {
        seed: plan.first_seed(),
        plan: Arc::new(plan),
        options: RunOptions {
            bug: bug.map(|slug| Bug::named(slug)[0]),
            ..RunOptions::default()
        },
    };
    let go_on = |_| ControlFlow::Continue(());
    let found = explore_orders(&spec, 1, &mut PlanProof::default(), go_on);
    found.unwrap().summary
}

fn names<'o>(orders: impl IntoIterator<Item = &'o RaceOrder>) -> BTreeSet<String> {
    orders.into_iter().map(ToString::to_string).collect()
}

fn permutations(letters: &str) -> Vec<String> {
    letters
        .chars()
        .fold(vec![String::new()], |shorter, letter| {
            let insertions = |it: &String| {
                Vec::from_iter(
                    (0..=it.len()).map(|at| format!("{}{letter}{}", &it[..at], &it[at..])),
                )
            };
            shorter.iter().flat_map(insertions).collect()
        })
}

/// Returns the permutations of `letters` that obey `rules`. The rule `xy` says that x precedes y. `xy>uv` says that u precedes v
/// if x precedes y. `xy>-uv` says that u and v do not happen if x precedes y. A rule about other letters does not apply.
fn oracle(letters: &str, rules: &str) -> BTreeSet<String> {
    let rules = format!("sk kc ca ar kr CA CR KR cC>aA Cc>Aa {rules}");
    let is_known = |rule: &&str| {
        rule.chars()
            .all(|it| letters.contains(it) || ">-".contains(it))
    };
    let rules = Vec::from_iter(rules.split_whitespace().filter(is_known));
    let obeying = permutations(letters).into_iter().filter_map(|order| {
        let holds = |pair: &str| order.find(&pair[..1]) < order.find(&pair[1..]);
        let mut dropped = "";
        for rule in &rules {
            match rule.split_once('>') {
                Some((condition, _)) if !holds(condition) => {}
                Some((_, result)) if result.starts_with('-') => dropped = result,
                parts if !holds(parts.map_or(rule, |it| it.1)) => return None,
                _ => {}
            }
        }
        Some(order.replace(|it| dropped.contains(it), ""))
    });
    obeying.collect()
}

#[test]
fn listed_orders_are_the_permutations_that_causality_and_the_waits_allow() {
    for (call, change, letters) in [
        (PUT, REVOKE, "skcarCAR"),
        (GET, REVOKE, "skrCAR"),
        (GET, GET, "skrKR"),
    ] {
        for (call_waits, change_waits, rules) in [
            ("", "", ""),
            ("", ", wait_for = 'in'", ""),
            (", wait_for_start = 'change'", "", ""),
            ("", ", wait_for_start = 'call'", "sC sK"),
            (", wait_for = 'change'", "", "Rs"),
            // Of two reads, the awaited one is the change.
            (
                "",
                ", wait_for = 'call'",
                if change == GET { "Rs" } else { "rC" },
            ),
        ] {
            let plan = plan(
                &format!("{call}{call_waits}"),
                &format!("{change}{change_waits}"),
                "",
            );
            let listed = plan.racing_steps().unwrap().orders();
            assert_eq!(names(&listed), oracle(letters, rules), "{letters} {rules}");
            assert_eq!(names(&listed).len(), listed.len());
        }
    }
}

#[test]
fn wait_counts_through_other_steps() {
    let mut plan = plan(PUT, REVOKE, "");
    let mut between = plan.clients[0].steps[0].clone();
    (between.when.label, between.when.wait_for_start) = (None, Some("call".to_owned()));
    plan.clients[0].steps.insert(1, between.clone());
    assert_eq!(
        names(&plan.racing_steps().unwrap().orders()),
        oracle("skcarCAR", "sC")
    );
    (between.when.label, between.when.wait_for_start) = (Some("later".to_owned()), None);
    plan.clients[1].steps.push(between);
    plan.clients[0].steps[1].when.wait_for_start = Some("later".to_owned());
    assert_eq!(
        names(&plan.racing_steps().unwrap().orders()),
        oracle("skcarCAR", "rC")
    );
}

/// Asserts that the search of `plan` passes, and reaches exactly the orders of the oracle.
fn assert_reaches(plan: Plan, letters: &str, rules: &str) -> usize {
    let found = search(plan, None);
    assert_eq!(names(&found.passed), oracle(letters, rules), "{found:#?}");
    assert_eq!(
        (found.reached, found.possible),
        (found.passed.len(), found.passed.len()),
        "{found:#?}"
    );
    found.reached
}

/// The letters and the rules of the [`oracle`] for a race, and the number of its orders.
type Orders = (&'static str, &'static str, usize);

/// Asserts that the scenario `name` passes in each of its `orders`, and that with `bug` it fails in exactly those
/// orders that have each pair of events in `separation`.
fn assert_race(name: &str, orders: Orders, bug: &str, separation: &[[char; 2]]) {
    let (letters, rules, count) = orders;
    let plan = Plan::clone(&scenarios::named(name).unwrap().plan);
    assert_eq!(assert_reaches(plan.clone(), letters, rules), count);
    let found = search(plan, Some(bug));
    assert_eq!(found.separation, separation, "{found:#?}");
    assert!(found.unreached.is_empty(), "{found:#?}");
}

#[test]
fn race_of_a_login_fails_only_with_its_bug() {
    // A member that has the new password rejects the login without a log entry.
    let orders = ("skcarCAR", "sC Ak>-ca", 42);
    let separation = [['k', 'A'], ['C', 'c']];
    assert_race("race-login", orders, "authn-changepw-toctou/a", &separation);
}

#[test]
fn race_of_a_revoked_write_fails_only_with_its_bug() {
    let orders = ("skcarCAR", "sC", 44);
    let separation = [['k', 'A'], ['C', 'c']];
    assert_race(
        "race-revoked-write",
        orders,
        "check-at-api-layer/a",
        &separation,
    );
}

#[test]
fn race_at_a_stale_follower_fails_only_with_its_bug() {
    let orders = ("skcarCAR", "Rs", 5);
    assert_race(
        "race-stale-follower",
        orders,
        "stale-member-check/a",
        &[['k', 'A']],
    );
}

#[test]
fn race_of_a_new_token_fails_only_with_its_bug() {
    // A member waits for the login of a token.
    let orders = ("skrCAR", "Rs Ar", 4);
    assert_race(
        "race-token-lag",
        orders,
        "token-activation-lag",
        &[['k', 'A']],
    );
}

#[test]
fn reads_and_streams_reach_every_order() {
    // A barrier waits for all that was committed when the call was sent.
    assert_reaches(plan(GET, REVOKE, ""), "skrCAR", "Cs>Ak");
    let after_start = format!("{REVOKE}, wait_for_start = 'call'");
    let streams = [
        "do = 'watch', key = 'k', for_ms = 1500",
        "do = 'snapshot'",
        "do = 'get', key = 'k', serializable = true",
    ];
    for call in &streams[..thorough(1, 3)] {
        assert_reaches(plan(call, &after_start, ""), "skrCAR", "sC");
    }
}

#[test]
fn steps_at_the_leader_or_at_one_member_reach_every_order() {
    // The leader publishes one entry before it commits the next, and a member answers only what it has published.
    let (leader, one_member) = ("cC>aC Cc>Ac", "AR");
    let alone = plan(PUT, REVOKE, "cluster.members = 1");
    assert_reaches(alone, "skcarCAR", &format!("{leader} {one_member}"));
    if thorough(false, true) {
        let at = |step, member| format!("{step}, member = '{member}'");
        assert_reaches(
            plan(&at(PUT, "leader"), &at(REVOKE, "follower"), ""),
            "skcarCAR",
            leader,
        );
        let (call, change) = (at(PUT, "last-follower"), at(REVOKE, "last-follower"));
        assert_reaches(plan(&call, &change, ""), "skcarCAR", one_member);
    }
}

#[test]
fn order_that_needs_a_third_member_is_named_with_its_reason() {
    let call = format!("{PUT}, wait_for = 'change'");
    let found = search(plan(&call, REVOKE, "cluster.members = 2"), None);
    let unreached = Vec::from_iter(
        found
            .unreached
            .iter()
            .map(|(order, reason)| format!("{order}: {reason}")),
    );
    assert_eq!(
        unreached,
        ["CRskcAar: a hold of \"change\" ran out before \"call\" is committed"]
    );
    assert_eq!(
        (found.reached, found.possible, found.prevented.len()),
        (4, 5, 0)
    );
}

#[test]
fn order_that_a_correct_member_prevents_is_run_too() {
    let call = format!("{GET}, wait_for = 'change'");
    let correct = search(plan(&call, REVOKE, ""), None);
    assert_eq!(
        Vec::from_iter(names(correct.prevented.keys())),
        ["CRskAr", "CRskrA"]
    );
    // This member checks the caller before its barrier.
    if let Some(bug) = built("stale-member-check/c") {
        let faulty = search(plan(&call, REVOKE, ""), Some(bug.slug()));
        assert_eq!(Vec::from_iter(names(&faulty.failed)), ["CRskAr"]);
        assert_eq!(faulty.separation, [['k', 'A']]);
    }
}

#[test]
fn order_does_not_depend_on_the_pause_of_the_second_step() {
    for (name, bug, order) in [
        ("race-login", "authn-changepw-toctou/a", "skCRAcar"),
        ("race-revoked-write", "check-at-api-layer/a", "skCRAcar"),
        ("race-stale-follower", "stale-member-check/a", "CRskcAar"),
        ("race-token-lag", "token-activation-lag", "CRskAr"),
    ] {
        let hashes = [0, 350, 2_000].map(|ms| {
            let mut plan = Plan::clone(&scenarios::named(name).unwrap().plan);
            let steps = plan.clients.iter_mut().flat_map(|client| &mut client.steps);
            for pause in steps.filter_map(|step| step.when.after_ms.as_mut()) {
                *pause = RandomRange { low: ms, high: ms };
            }
            (plan.variation.order, plan.bug) = (Some(order.parse().unwrap()), Some(bug.to_owned()));
            let run = run(&plan.into(), 1, &RunOptions::default());
            assert!(run.found_bug(), "{name} {ms}: {}", run.verdict);
            run.trace_hash
        });
        assert_eq!(hashes, [hashes[0]; 3], "{name}");
    }
}

/// Runs `call` with one hold that has the further `fields`, while root makes a put `after_ms` later.
fn held_run(call: &str, fields: &str, after_ms: u64) -> FinishedRun {
    let change = format!("{PUT}, wait_for_start = 'call', after_ms = {after_ms}");
    let holds = format!("race.holds = [{{ step = 'call', until = 'change', {fields} }}]");
    run(
        &plan(call, &change, &holds).into(),
        1,
        &RunOptions::default(),
    )
}

fn time_of(run: &FinishedRun, label: &str, wanted: CallStage) -> u64 {
    let is_wanted = |what: &HistoryEventKind| matches!(what, HistoryEventKind::Stage { step, stage, .. } if **step == *label && *stage == wanted);
    let mut events = run.history.events.iter();
    events.find(|event| is_wanted(&event.what)).unwrap().at_us
}

#[test]
fn call_waits_at_every_point_until_the_other_step_is_answered() {
    // The matrix holds a RangeStream, which needs several keys.
    for at in HeldAt::all().filter(|at| *at != HeldAt::RangeChunk) {
        let call = match at.name() {
            "password-checked-to-proposed" => LOGIN,
            "read-index-to-check" => GET,
            "check-to-read" => "do = 'get', key = 'k', serializable = true",
            "backup-chunk-to-next" => "do = 'snapshot'",
            _ => PUT,
        };
        let run = held_run(call, &format!("at = '{}'", at.name()), 300);
        assert_eq!(run.verdict.kind, VerdictKind::Ok, "{}", run.verdict);
        let released_us = time_of(&run, "change", CallStage::Answered);
        assert!(
            released_us <= time_of(&run, "call", CallStage::Answered),
            "{}",
            at.name()
        );
        let mut holds = run.history.annotations();
        let is_hold = |kind| matches!(kind, AnnotationKind::Hold | AnnotationKind::MessageHold);
        let hold = holds.find(|it| is_hold(it.kind)).unwrap();
        assert!(
            hold.until_us.abs_diff(released_us) < 100 && hold.until_us - hold.from_us > 100_000,
            "{hold:?}"
        );
    }
}

#[test]
fn hold_runs_out_before_an_election_or_a_timeout_and_says_so() {
    let at_leader = format!("{PUT}, member = 'leader'");
    for (call, at) in [
        (PUT, "publication"),
        (&*at_leader, "publication"),
        (PUT, "token-resolved-to-proposed"),
        (PUT, "arrival"),
    ] {
        let run = held_run(
            &format!("{call}, expect = 'ok'"),
            &format!("at = '{at}'"),
            3_000,
        );
        let sentence =
            format!("untested: the hold of \"call\" at {at} ran out before \"change\" is answered");
        assert_eq!(
            (run.verdict.kind, &run.verdict.sentence),
            (VerdictKind::Undecided, &sentence)
        );
        assert_no_election(&run);
    }
    let unreached = held_run(
        &format!("{PUT}, expect = 'denied'"),
        "at = 'check-to-read'",
        0,
    );
    assert_eq!(unreached.verdict.kind, VerdictKind::Undecided);
    assert!(
        unreached.verdict.sentence.contains("was never reached"),
        "{}",
        unreached.verdict
    );
}

fn assert_no_election(run: &FinishedRun) {
    let events = run.history.events.iter().map(|event| &event.what);
    let groups = events.flat_map(|what| match what {
        HistoryEventKind::Messages { messages } => &messages[..],
        _ => &[],
    });
    let votes = groups
        .filter(|it| it.kind.contains("vote"))
        .flat_map(|it| &it.sent);
    let last_vote_ms = votes.map(|(ms, _)| *ms).max().unwrap();
    assert!(last_vote_ms * 1_000 < time_of(run, "call", CallStage::Sent));
}

#[test]
fn holds_of_entries_at_one_member_share_their_time_limit() {
    let holds = ["at = 'publication'"; 6].join(" }, { step = 'call', until = 'change', ");
    assert_no_election(&held_run(
        &format!("{PUT}, member = 'leader'"),
        &holds,
        4_000,
    ));
}

#[test]
fn expectation_that_rests_on_a_long_pause_fails_no_order() {
    let call = |ms| {
        format!(
            "{GET}, serializable = true, wait_for = 'change', after_ms = {ms}, expect = 'denied'"
        )
    };
    assert_eq!(search(plan(&call(5_000), REVOKE, ""), None).failed.len(), 0);
    assert_eq!(
        search(plan(&call(20), REVOKE, ""), None).separation,
        [['k', 'A']]
    );
}

#[test]
fn barrier_of_another_call_does_not_rule_an_order_out() {
    let slow = "window = [{ name = 'check-to-read', ms = 600 }]";
    let mut plan = plan(
        &format!("{GET}, serializable = true, wait_for = 'change'"),
        REVOKE,
        slow,
    );
    plan.clients[1].member = toml::Value::from("last-follower").try_into().unwrap();
    let other = "name = 'other'\nmember = 'last-follower'\nsteps = [{ do = 'auth-status', wait_for = 'change' }]";
    plan.clients.push(toml::from_str(other).unwrap());
    let found = search(plan, None);
    assert_eq!(
        (
            found.prevented.len(),
            Vec::from_iter(names(found.unreached.keys()))
        ),
        (0, vec!["CRskrA".to_owned()])
    );
}

#[test]
fn write_that_is_rejected_without_an_entry_has_the_orders_of_a_read() {
    // The member rejects a token that it does not know, and that is not new, from its own state.
    let mut plan = plan(
        &format!("{PUT}, wait_for = 'change', use_token_of = 'in'"),
        PUT,
        "",
    );
    let delete = "do = 'user-delete'\nuser = 'alice'\nwait_for = 'in'";
    plan.clients[0]
        .steps
        .insert(1, toml::from_str(delete).unwrap());
    plan.clients[0].steps[2].when.after_ms = Some(RandomRange {
        low: 200,
        high: 200,
    });
    assert_reaches(plan, "skrCAR", "Rs");
}

#[test]
fn hold_keeps_an_entry_from_the_member_of_another_step() {
    let holds = "race.holds = [{ step = 'change', at = 'publication', member_of = 'call', until = 'call' }]";
    let call = "do = 'get', key = 'k', serializable = true, wait_for = 'change', after_ms = 200, expect = 'ok'";
    for (rest, verdict) in [(holds, VerdictKind::Ok), ("", VerdictKind::Violation)] {
        let change = format!("{REVOKE}, wait_for = 'in'");
        let run = run(&plan(call, &change, rest).into(), 1, &RunOptions::default());
        assert_eq!(run.verdict.kind, verdict, "{}", run.verdict);
    }
}

#[test]
fn order_holds_a_stream_between_its_chunks() {
    let range = "do = 'get', key = 'a', range_end = 'c', in_parts = true";
    for call in ["do = 'snapshot'", range] {
        let mut plan = plan(call, REVOKE, "tuning.range_chunk_bytes = 1");
        let put = |key| toml::from_str(&format!("do = 'put'\nkey = '{key}'")).unwrap();
        plan.setup.splice(..0, ['a', 'b'].map(put));
        plan.variation.order = Some("skCARr".parse().unwrap());
        let bug = built(if call == range {
            "range-stream-checked-once"
        } else {
            "running-backup/a"
        });
        let plan = Arc::new(plan);
        let clean = run(&plan, 1, &RunOptions::default());
        assert!(clean.verdict.is_ok(), "{}", clean.verdict);
        let number = clean.call_of(&plan, "call").unwrap();
        let denial = gatehouse_judge::calls::read(&clean.history)[&number].denial();
        assert_eq!(
            denial,
            Some(gatehouse_judge::Refusal::PermissionDenied),
            "{call}"
        );
        let has_chunks = |event: &Event| {
            matches!(
                event.what,
                HistoryEventKind::Stage {
                    stage: CallStage::Streaming,
                    ..
                }
            )
        };
        assert!(call != range || clean.history.events.iter().any(has_chunks));
        if bug.is_some() {
            assert!(
                run(
                    &plan,
                    1,
                    &RunOptions {
                        bug,
                        ..RunOptions::default()
                    }
                )
                .found_bug()
            );
        }
    }
}
