//! Tests of whole simulation runs. They cover the verdicts for lack of progress, insufficient coverage and unmet
//! scenario expectations. They also cover the injection and healing of each kind of fault, and the recording of whether
//! raft messages were delivered.

#![expect(clippy::unwrap_used, reason = "tests panic on unexpected errors")]

#[path = "../bugs/mod.rs"]
mod bugs;
mod concurrent_steps;
mod fault_timing;
mod goals;
mod large_values;
mod lost_calls;
mod matrix;
mod orders;
mod own_scenarios;
mod pages;
mod races;
mod reasons;
mod recorded_logs;
mod short_plans;
mod shrinking;
#[path = "../size/mod.rs"]
mod size;
#[path = "../tutorial/mod.rs"]
mod tutorial;
mod untested_removals;

use gatehouse_judge::record::{
    Event, HistoryEventKind, RaftMessageDeliveryOutcome, RaftMessageGroup,
};
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_sim::plan::{Plan, scenarios};
use gatehouse_sim::run::{FinishedRun, RunOptions, run};
use std::sync::Arc;

/// Base plan: three members, auth disabled, and one client that writes.
const BASE: &str = r#"
version = 1
name = "small"
[[client]]
name = "writer"
member = [1, 2, 3]
steps = [{ do = "put", key = "k", value = "v", after_ms = [50, 150], repeat = 20, timeout_ms = 500 }]
"#;

/// A plan whose call gets no response before the time limit.
const UNANSWERED: &str = r#"
version = 1
name = "unanswered"
limit_ms = 30000
cluster.members = 1
client = [{ name = "c", steps = [{ do = "get", key = "k", after_ms = 10, repeat = 99 }] }]
fault = [{ kind = "pause", member = 1 }]
"#;

fn run_plan(text: &str, general: bool) -> FinishedRun {
    let plan: Plan = toml::from_str(text).unwrap();
    plan.check().unwrap();
    run(
        &Arc::new(plan),
        1,
        &RunOptions {
            general,
            ..RunOptions::default()
        },
    )
}

fn verdict(run: &FinishedRun) -> (VerdictKind, Option<&str>) {
    (run.verdict.kind, run.verdict.property.as_deref())
}

#[test]
fn verdict_is_ok_if_a_run_reaches_the_required_minimum_of_calls() {
    let run = run_plan(&format!("{BASE}[expect]\nallowed = 20\n"), false);
    assert_eq!(
        verdict(&run),
        (VerdictKind::Ok, None),
        "{}",
        run.verdict.sentence
    );
    assert!(run.marks["commit-to-publish"] > 0);
}

#[test]
fn verdict_is_undecided_if_a_run_has_too_few_calls() {
    for general in [false, true] {
        let run = run_plan(&format!("{BASE}[expect]\ndenied = 1\n"), general);
        assert_eq!(verdict(&run), (VerdictKind::Undecided, Some("coverage")));
        assert!(
            run.verdict
                .sentence
                .contains("denied calls: 0, expected at least 1"),
            "{}",
            run.verdict.sentence
        );
    }
}

#[test]
fn verdict_is_undecided_if_a_fault_outlasts_the_time_limit() {
    let run = run_plan(UNANSWERED, false);
    assert_eq!(verdict(&run), (VerdictKind::Undecided, Some("P17")));
    let (limit, open) = run.verdict.sentence.split_once("; call ").unwrap();
    assert!(limit.starts_with("the run did not finish within 30000 ms of virtual time (limit_ms)"));
    assert!(open.ends_with(") waits for a response from n1"), "{open}");
    assert!(
        !run.history.events.is_empty(),
        "the events before the time limit must be kept"
    );
}

#[test]
fn verdict_is_violation_if_a_step_has_an_unexpected_outcome() {
    let text = BASE.replacen("repeat = 20", "repeat = 20, expect = \"refused\"", 1);
    let run = run_plan(&text, false);
    assert_eq!(verdict(&run), (VerdictKind::Violation, Some("scenario")));
    let call = run.verdict.calls[0];
    assert_eq!(
        run.verdict.sentence,
        format!(
            "client \"writer\", call {call}: the scenario expects the outcome \"refused\" for put k, but the call was done with revision 2"
        )
    );
    assert_eq!(verdict(&run_plan(&text, true)), (VerdictKind::Ok, None));
}

#[test]
fn verdict_is_stuck_if_a_client_waits_longer_than_the_scenario_allows() {
    let faulty = format!(
        "{}[expect]\nmax_gap_ms = 300\n[[fault]]\nkind = \"kill\"\nmember = \"leader\"\nat_ms = 300\nfor_ms = 3000\n",
        BASE.replacen("member = [1, 2, 3]", "member = [1, 2, 3]\nretry = true", 1)
    );
    let run = run_plan(&faulty, false);
    assert_eq!(verdict(&run), (VerdictKind::Stuck, Some("P17")));
    assert!(
        run.verdict.sentence.contains("the scenario allows 300 ms"),
        "{}",
        run.verdict.sentence
    );
    assert_eq!(verdict(&run_plan(&faulty, true)), (VerdictKind::Ok, None));
}

#[test]
fn verdict_is_ok_if_a_plan_leaves_an_alarm_raised() {
    let plan = r#"
version = 1
name = "alarm"
client = [{ name = "operator", steps = [{ do = "alarm-raise", of = 1, expect = "ok" }] }]
"#;
    let run = run_plan(plan, false);
    assert_eq!(verdict(&run), (VerdictKind::Ok, None), "{}", run.verdict);
}

#[test]
fn verdict_is_undecided_if_the_cluster_rejects_a_setup_step() {
    let text = BASE.replacen(
        "name = \"small\"",
        "name = \"small\"\nsetup = [{ do = \"user-delete\", user = \"nobody\" }]",
        1,
    );
    let run = run_plan(&text, false);
    assert_eq!(verdict(&run), (VerdictKind::Undecided, Some("setup")));
    assert_eq!(
        run.verdict.sentence,
        "call 1: set-up step \"user-delete nobody\" was refused: etcdserver: user name not found"
    );
}

#[test]
fn cluster_recovers_from_every_kind_of_injected_fault() {
    let faults = [
        ("kind = \"kill\"\nmember = \"leader\"", "kill n"),
        ("kind = \"kill\"\nmember = 1\nfor_ms = 300", "restart n1"),
        ("kind = \"restart\"\nmember = 2", "restart n2"),
        (
            "kind = \"pause\"\nmember = [2, 3]\nfor_ms = 700",
            "resume n",
        ),
        ("kind = \"resume\"\nmember = 2", ""),
        (
            "kind = \"isolate\"\nmember = \"follower\"\nfor_ms = 700",
            "rejoin n",
        ),
        (
            "kind = \"cut-off\"\nmember = \"last-follower\"\nfor_ms = 700",
            "join n",
        ),
        (
            "kind = \"partition\"\na = [1]\nb = [2, 3]\ndirection = \"one-way\"",
            "cut n1 -> n2+n3",
        ),
        (
            "kind = \"slow-link\"\na = [1]\nb = [2]\nms = [5, 40]",
            "slow n1 <-> n2, bursts of 5 to 40 ms",
        ),
        (
            "kind = \"latency\"\nms = [20, 60]\nfor_ms = 500",
            "latency as before",
        ),
        (
            "kind = \"loss\"\nrate = 0.2\nfor_ms = 500",
            "loss as before",
        ),
        (
            "kind = \"messages\"\nfates = { lost = 0.2, twice = 0.2, late = 0.3, ms = [0, 100] }\nfor_ms = 500",
            "messages as before",
        ),
        ("kind = \"heal\"", "heal"),
    ];
    for (fault, expected_prefix) in faults {
        let run = run_plan(
            &format!("{BASE}[[fault]]\nat_ms = [200, 400]\n{fault}\n"),
            false,
        );
        assert_eq!(
            verdict(&run),
            (VerdictKind::Ok, None),
            "{fault}: {}",
            run.verdict.sentence
        );
        let mut recorded = run
            .history
            .events
            .iter()
            .filter_map(|event| match &event.what {
                HistoryEventKind::Fault { what } => Some(what.to_string()),
                _ => None,
            });
        assert!(
            expected_prefix.is_empty() || recorded.any(|what| what.starts_with(expected_prefix)),
            "{fault}"
        );
    }
}

/// Member n1 signs JWTs with a TTL of two seconds, and its clock is ten seconds behind the other members' clocks.
#[test]
fn client_stops_retrying_if_every_new_jwt_appears_expired_due_to_clock_skew() {
    let text = r#"
version = 1
name = "apart"
limit_ms = 60000
setup = [
  { do = "user-add", user = "root", password = "root-1" },
  { do = "grant-role", user = "root", role = "root" },
  { do = "auth-enable" },
]
[cluster]
signed_tokens = { method = "EdDSA", ttl_s = 2, verify_only = [2, 3] }
[liveness]
user = "root"
password = "root-1"
[[client]]
name = "writer"
member = [2, 3]
retry = true
steps = [
  { do = "login", user = "root", password = "root-1", member = 1 },
  { do = "put", key = "k", value = "v", repeat = 100 },
]
[[fault]]
kind = "clock-jump"
member = 2
ms = 10000
at_ms = 0
[[fault]]
kind = "clock-jump"
member = 3
ms = 10000
at_ms = 0
"#;
    let run = run_plan(text, false);
    assert_eq!(verdict(&run), (VerdictKind::Ok, None), "{}", run.verdict);
}

/// Returns one tuple for each raft message of a run. The tuple holds the time at which the message was sent, whether it
/// arrived, and its contents. The history stores the contents only once for all identical messages, in a
/// `RaftMessageGroup` value.
fn messages(run: &FinishedRun) -> Vec<(u64, &RaftMessageDeliveryOutcome, &RaftMessageGroup)> {
    let events = run.history.events.iter();
    let groups = events.flat_map(|event| match &event.what {
        HistoryEventKind::Messages { messages } => &messages[..],
        _ => &[],
    });
    groups
        .flat_map(|group| group.sent.iter().map(move |(at, end)| (*at, end, group)))
        .collect()
}

#[test]
fn raft_messages_arrive_promptly_in_a_fault_free_run() {
    let run = run_plan(BASE, false);
    let end_ms = run.history.events.last().unwrap().at_us / 1000;
    for (sent, end, group) in messages(&run) {
        let is_expected = match end {
            // The network latency is at most 10 ms, and no message here is queued behind another.
            RaftMessageDeliveryOutcome::Arrived(at) => (1..15).contains(&(at - sent)),
            // Messages can be lost at first, because the members start one after another.
            RaftMessageDeliveryOutcome::Lost(_) => sent < 1_000,
            RaftMessageDeliveryOutcome::Open => sent + 15 > end_ms,
        };
        assert!(is_expected, "{sent} ms, {end:?}: {group:?}");
    }
    let kinds = [
        ("app", 40),
        ("app-resp", 40),
        ("heartbeat", 10),
        ("prop", 10),
        ("vote-resp", 1),
    ];
    for (kind, minimum) in kinds {
        let messages = messages(&run);
        let count = messages
            .iter()
            .filter(|(.., message)| &*message.kind == kind)
            .count();
        assert!(count >= minimum, "{kind}: {count}");
    }
}

#[test]
fn lost_raft_message_is_recorded_with_the_reason_for_its_loss() {
    let rows = [
        ("kind = \"cut-off\"\nmember = 2\nfor_ms = 3000", "partition"),
        ("kind = \"isolate\"\nmember = 2\nfor_ms = 3000", "partition"),
        (
            "kind = \"kill\"\nmember = 2\nfor_ms = 1000",
            "receiver unavailable",
        ),
        (
            "kind = \"pause\"\nmember = 2\nfor_ms = 3000",
            "receiver unavailable",
        ),
        (
            "kind = \"messages\"\nfates = { lost = 0.3, twice = 0.2, late = 0.2, ms = [0, 100] }\nfor_ms = 3000",
            "message loss",
        ),
    ];
    for (fault, reason) in rows {
        let run = run_plan(&format!("{BASE}[[fault]]\nat_ms = 500\n{fault}\n"), false);
        let mut lost = messages(&run);
        lost.retain(|(_, end, _)| **end == RaftMessageDeliveryOutcome::Lost(reason.into()));
        let is_append_to_n2 =
            |(.., group): &(u64, &RaftMessageDeliveryOutcome, &RaftMessageGroup)| {
                &*group.kind == "app" && group.to == 2
            };
        assert!(lost.iter().any(is_append_to_n2), "{fault}");
        let is_affected = |group: &RaftMessageGroup| {
            reason == "message loss" || [group.from, group.to].contains(&2)
        };
        assert!(lost.iter().all(|(.., group)| is_affected(group)), "{fault}");
    }
}

#[test]
fn recording_raft_messages_does_not_change_the_trace_hash() {
    let scenario = gatehouse_sim::plan::scenarios::named("new-enemy").unwrap();
    let [with, without] = [false, true].map(|brief| {
        let options = RunOptions {
            brief,
            ..RunOptions::default()
        };
        run(&scenario.plan, 1, &options)
    });
    assert_eq!(with.trace_hash, without.trace_hash);
    assert!(messages(&without).is_empty());
    let bytes = |run: &FinishedRun| serde_json::to_vec(&run.history).unwrap().len();
    let (with, without) = (bytes(&with), bytes(&without));
    assert!(
        with < without + without / 2,
        "{with} bytes instead of {without}"
    );
}

#[test]
fn history_records_whether_the_run_completed() {
    let stuck = run_plan(UNANSWERED, false);
    let checked = gatehouse_judge::verdict_of(&stuck.history);
    assert_eq!(checked.kind, VerdictKind::Undecided);
    assert_eq!(checked.sentence, stuck.verdict.sentence);
    let ended = run_plan(BASE, false).history;
    assert_eq!(ended.end(), Some(Ok(())));
}

#[test]
fn explanation_of_a_violation_mentions_one_of_the_offending_calls() {
    let scenario = gatehouse_sim::plan::scenarios::named("login-vs-change-password").unwrap();
    let options = RunOptions {
        bug: Some(gatehouse::planted::Bug::AuthnChangepwToctouA),
        ..RunOptions::default()
    };
    let found = run(&scenario.plan, 1, &options).verdict;
    let mut lines = found.explanation.iter();
    let summary = lines
        .find(|line| line.contains("explains the answers of"))
        .unwrap();
    let is_mentioned = |call: &u64| {
        summary
            .split([' ', ','])
            .any(|word| word == call.to_string())
    };
    assert!(
        found.calls.iter().any(is_mentioned),
        "{found}\n{}",
        found.explanation.join("\n")
    );
}

#[test]
fn verdict_is_undecided_if_the_liveness_check_hits_the_auth_token_limit() {
    let plan = r#"
version = 1
name = "full"
setup = [
  { do = "user-add", user = "root", password = "root-1" },
  { do = "grant-role", user = "root", role = "root" },
  { do = "user-add", user = "admin", password = "admin-1" },
  { do = "grant-role", user = "admin", role = "root" },
  { do = "user-add", user = "alice", password = "alice-1" },
  { do = "auth-enable" },
]
tokens = { per_user_max = 3, total_max = 4 }
liveness = { user = "admin", password = "admin-1" }
client = [{ name = "alice", steps = [{ do = "login", user = "alice", password = "alice-1", repeat = 3 }] }]
"#;
    let run = run_plan(plan, false);
    assert_eq!(verdict(&run), (VerdictKind::Undecided, Some("P17")));
    assert!(run.verdict.sentence.contains("tokens.total_max = 4"));
    let with_higher_limit = run_plan(&plan.replace("total_max = 4", "total_max = 6"), false);
    assert_eq!(verdict(&with_higher_limit), (VerdictKind::Ok, None));
}

#[test]
fn mirror_says_when_it_cannot_catch_up() {
    let warnings = |settings: &str| {
        let plan = format!("version = 1\nname = 'slow'\ncluster.members = 1\n{settings}");
        let run = run_plan(&plan, false);
        assert_eq!(verdict(&run), (VerdictKind::Ok, None), "{}", run.verdict);
        let texts = run
            .history
            .events
            .into_iter()
            .filter_map(|event| match event.what {
                HistoryEventKind::Fault { what } => Some(what.to_string()),
                _ => None,
            });
        String::from_iter(texts.filter(|text| text.contains("cannot catch up")))
    };
    let busy = |latency_ms| {
        warnings(&format!(
            "network.latency_ms = [{latency_ms}, {latency_ms}]
            mirror = {{ max_txn_ops = 2, duration_ms = 100000, clients = [{0}, {0}, {0}, {0}] }}",
            "{ pause_ms = [500, 1000] }"
        ))
    };
    assert!(busy(200).contains("the keys change faster"));
    assert_eq!(busy(5), "");
    let compacted = warnings(
        "network.latency_ms = [50, 50]
        tuning = { mirror_page_bytes = 64, mirror_first_page_keys = 1 }
        mirror = { idle_keys = 40, compact_every_ms = 500, duration_ms = 15000, clients = [{ pause_ms = [100, 200] }] }",
    );
    assert!(compacted.contains("compacts its history"));
}

#[test]
fn malformed_history_of_the_mirror_is_undecided() {
    let plan = scenarios::named("mirror-moved-clients").unwrap().plan;
    let mut history = run(&plan, plan.seeds[0], &RunOptions::default()).history;
    history.events[0].at_us = u64::MAX;
    let verdict = gatehouse_judge::verdict_of(&history);
    assert_eq!(verdict.kind, VerdictKind::Undecided, "{verdict}");
    assert!(verdict.sentence.contains("time goes back"), "{verdict}");
}

#[test]
fn early_internal_error_of_the_v2_api_is_no_timeout() {
    let plan = scenarios::built_in("v2-auth-change-times-out").unwrap();
    let runs = plan.seeds.iter();
    let mut histories = runs.map(|seed| run(&plan, *seed, &RunOptions::default()).history);
    let has_error = |event: &Event| format!("{event:?}").contains("Internal Server Error");
    let mut history = histories
        .find(|it| it.events.iter().any(has_error))
        .unwrap();
    assert_eq!(gatehouse_judge::verdict_of(&history).kind, VerdictKind::Ok);

    let error = history.events.iter().position(has_error).unwrap();
    let early_us = history.events[error].at_us - 2_000_000;
    for event in &mut history.events[..=error] {
        event.at_us = event.at_us.min(early_us);
    }
    let verdict = gatehouse_judge::verdict_of(&history);
    assert_eq!(verdict.property.as_deref(), Some("P22"), "{verdict}");
}

#[test]
fn delays_of_a_gatehouse_history_show_no_password() {
    let plan = scenarios::named("stolen-token").unwrap().plan;
    let history = run(&plan, 1, &RunOptions::default()).history;
    let changes = gatehouse_check::delays::measure(&history).changes;
    let mut passwords = changes
        .iter()
        .filter_map(|it| it.change.split_once("password "))
        .peekable();
    assert!(passwords.peek().is_some());
    assert!(passwords.all(|(_, rest)| rest.starts_with("(hidden)")));
}
