//! Tests of whole runs: the verdicts for lack of progress, insufficient coverage and unmet scenario expectations; the
//! injection and healing of each kind of fault; and the recorded outcomes of raft messages.

#![expect(
    clippy::unwrap_used,
    reason = "a test stops at what it does not expect"
)]

use gatehouse_judge::record::{MessageEnd, Messages, What};
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_sim::plan::Plan;
use gatehouse_sim::run::{Options, Run, run};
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

fn simulated(text: &str, general: bool) -> Run {
    let plan: Plan = toml::from_str(text).unwrap();
    plan.check().unwrap();
    run(
        &Arc::new(plan),
        1,
        &Options {
            general,
            ..Options::default()
        },
    )
}

fn verdict(run: &Run) -> (VerdictKind, Option<&str>) {
    (run.verdict.kind, run.verdict.property.as_deref())
}

#[test]
fn a_run_that_saw_enough_is_ok() {
    let run = simulated(&format!("{BASE}[expect]\nallowed = 20\n"), false);
    assert_eq!(
        verdict(&run),
        (VerdictKind::Ok, None),
        "{}",
        run.verdict.sentence
    );
    assert!(run.marks["commit-to-publish"] > 0);
}

#[test]
fn a_run_that_saw_too_little_is_undecided_even_without_the_scenarios_expectations() {
    for general in [false, true] {
        let run = simulated(&format!("{BASE}[expect]\ndenied = 1\n"), general);
        assert_eq!(verdict(&run), (VerdictKind::Undecided, Some("coverage")));
        assert!(
            run.verdict
                .sentence
                .contains("denied calls: 0 of at least 1"),
            "{}",
            run.verdict.sentence
        );
    }
}

#[test]
fn a_run_over_its_limit_is_stuck() {
    let run = simulated(
        &BASE.replacen("name = \"small\"", "name = \"small\"\nlimit_ms = 2000", 1),
        false,
    );
    assert_eq!(verdict(&run), (VerdictKind::Stuck, Some("P17")));
    assert_eq!(
        run.verdict.sentence,
        "the run was not over after 2000 ms of virtual time"
    );
    assert!(
        !run.history.events.is_empty(),
        "what happened until then is kept"
    );
}

#[test]
fn an_expectation_of_the_scenario_counts_unless_the_properties_alone_judge() {
    let text = BASE.replacen("repeat = 20", "repeat = 20, expect = \"refused\"", 1);
    let run = simulated(&text, false);
    assert_eq!(verdict(&run), (VerdictKind::Violation, Some("scenario")));
    let call = run.verdict.calls[0];
    assert_eq!(
        run.verdict.sentence,
        format!(
            "client \"writer\", call {call}: the scenario expects \"refused\" of put k, and it was done with revision 2"
        )
    );
    assert_eq!(verdict(&simulated(&text, true)), (VerdictKind::Ok, None));
}

#[test]
fn a_gap_longer_than_the_scenario_allows_is_stuck() {
    let faulty = format!(
        "{}[expect]\nmax_gap_ms = 300\n[[fault]]\nkind = \"kill\"\nmember = \"leader\"\nat_ms = 300\nfor_ms = 3000\n",
        BASE.replacen("member = [1, 2, 3]", "member = [1, 2, 3]\nretry = true", 1)
    );
    let run = simulated(&faulty, false);
    assert_eq!(verdict(&run), (VerdictKind::Stuck, Some("P17")));
    assert!(
        run.verdict.sentence.contains("the scenario allows 300 ms"),
        "{}",
        run.verdict.sentence
    );
    assert_eq!(verdict(&simulated(&faulty, true)), (VerdictKind::Ok, None));
}

#[test]
fn a_setup_that_is_refused_is_no_run() {
    let text = BASE.replacen(
        "name = \"small\"",
        "name = \"small\"\nsetup = [{ do = \"user-delete\", user = \"nobody\" }]",
        1,
    );
    let run = simulated(&text, false);
    assert_eq!(verdict(&run), (VerdictKind::Undecided, Some("setup")));
    assert_eq!(
        run.verdict.sentence,
        "call 1: set-up step \"user-delete nobody\" was refused: etcdserver: user name not found"
    );
}

#[test]
fn every_kind_of_fault_strikes_and_heals() {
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
    for (fault, said) in faults {
        let run = simulated(
            &format!("{BASE}[[fault]]\nat_ms = [200, 400]\n{fault}\n"),
            false,
        );
        assert_eq!(
            verdict(&run),
            (VerdictKind::Ok, None),
            "{fault}: {}",
            run.verdict.sentence
        );
        let mut told = run
            .history
            .events
            .iter()
            .filter_map(|event| match &event.what {
                What::Fault { what } => Some(what.as_str()),
                _ => None,
            });
        assert!(
            said.is_empty() || told.any(|what| what.starts_with(said)),
            "{fault}"
        );
    }
}

/// Member n1 signs JWTs with a TTL of two seconds, and its clock is ten seconds behind the other members' clocks.
#[test]
fn a_client_gives_up_where_no_new_token_can_be_good() {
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
    let run = simulated(text, false);
    assert_eq!(verdict(&run), (VerdictKind::Ok, None), "{}", run.verdict);
}

/// Returns the send time, the outcome and the group of every raft message in a run.
fn messages(run: &Run) -> Vec<(u64, &MessageEnd, &Messages)> {
    let events = run.history.events.iter();
    let groups = events.flat_map(|event| match &event.what {
        What::Messages { messages } => &messages[..],
        _ => &[],
    });
    groups
        .flat_map(|group| group.sent.iter().map(move |(at, end)| (*at, end, group)))
        .collect()
}

#[test]
fn every_message_of_a_calm_run_arrives() {
    let run = simulated(BASE, false);
    let over = run.history.events.last().unwrap().at_us / 1000;
    for (sent, end, group) in messages(&run) {
        let is_right = match end {
            // The network latency is at most 10 ms, and no message here is queued behind another.
            MessageEnd::Arrived(at) => (1..15).contains(&(at - sent)),
            // Messages can be lost at first, because the members start one after another.
            MessageEnd::Lost(_) => sent < 1_000,
            MessageEnd::Open => sent + 15 > over,
        };
        assert!(is_right, "{sent} ms, {end:?}: {group:?}");
    }
    let kinds = [
        ("app", 40),
        ("app-resp", 40),
        ("heartbeat", 10),
        ("prop", 10),
        ("vote-resp", 1),
    ];
    for (kind, least) in kinds {
        let messages = messages(&run);
        let many = messages.iter().filter(|(.., it)| &*it.kind == kind).count();
        assert!(many >= least, "{kind}: {many}");
    }
}

#[test]
fn a_lost_message_says_why() {
    let rows = [
        ("kind = \"cut-off\"\nmember = 2\nfor_ms = 3000", "partition"),
        ("kind = \"isolate\"\nmember = 2\nfor_ms = 3000", "partition"),
        (
            "kind = \"kill\"\nmember = 2\nfor_ms = 1000",
            "receiver away",
        ),
        (
            "kind = \"pause\"\nmember = 2\nfor_ms = 3000",
            "receiver away",
        ),
        (
            "kind = \"messages\"\nfates = { lost = 0.3, twice = 0.2, late = 0.2, ms = [0, 100] }\nfor_ms = 500",
            "message loss",
        ),
    ];
    for (fault, reason) in rows {
        let run = simulated(&format!("{BASE}[[fault]]\nat_ms = 500\n{fault}\n"), false);
        let mut lost = messages(&run);
        lost.retain(|(_, end, _)| **end == MessageEnd::Lost(reason.into()));
        let is_missed = |(.., it): &(u64, &MessageEnd, &Messages)| &*it.kind == "app" && it.to == 2;
        assert!(lost.iter().any(is_missed), "{fault}");
        let is_hit = |it: &Messages| reason == "message loss" || [it.from, it.to].contains(&2);
        assert!(lost.iter().all(|(.., it)| is_hit(it)), "{fault}");
    }
}

#[test]
fn to_keep_messages_changes_no_run_and_costs_little_room() {
    let scenario = gatehouse_sim::plan::scenarios::named("new-enemy").unwrap();
    let [with, without] = [false, true].map(|brief| {
        let options = Options {
            brief,
            ..Options::default()
        };
        run(&scenario.plan, 1, &options)
    });
    assert_eq!(with.trace_hash, without.trace_hash);
    assert!(messages(&without).is_empty());
    let bytes = |run: &Run| serde_json::to_vec(&run.history).unwrap().len();
    let (with, without) = (bytes(&with), bytes(&without));
    assert!(
        with < without + without / 2,
        "{with} bytes instead of {without}"
    );
}

#[test]
fn a_history_says_how_its_run_ended() {
    let limited = BASE.replacen("name = \"small\"", "name = \"small\"\nlimit_ms = 2000", 1);
    let stuck = simulated(&limited, false);
    let judged = gatehouse_judge::verdict_of(&stuck.history);
    assert_eq!(judged.kind, VerdictKind::Stuck);
    assert_eq!(judged.sentence, stuck.verdict.sentence);
    let ended = simulated(BASE, false).history;
    assert_eq!(ended.end(), Some(Ok(())));
}

#[test]
fn what_explains_a_verdict_speaks_of_its_calls() {
    let scenario = gatehouse_sim::plan::scenarios::named("stolen-token").unwrap();
    let options = Options {
        bug: gatehouse::planted::Bug::named("credential-change-keeps-tokens/a")
            .first()
            .copied(),
        ..Options::default()
    };
    let found = run(&scenario.plan, 1, &options).verdict;
    let mut lines = found.explanation.iter();
    let told = lines
        .find(|line| line.contains("explains the answers of"))
        .unwrap();
    let named = |call: &u64| told.split([' ', ',']).any(|word| word == call.to_string());
    assert!(
        found.calls.iter().any(named),
        "{found}\n{}",
        found.explanation.join("\n")
    );
}

#[test]
fn a_final_check_without_room_for_its_tokens_is_undecided() {
    let plan = r#"
version = 1
name = "full"
setup = [
  { do = "user-add", user = "root", password = "root-1" },
  { do = "grant-role", user = "root", role = "root" },
  { do = "user-add", user = "alice", password = "alice-1" },
  { do = "auth-enable" },
]
tokens = { per_user_max = 3, total_max = 4 }
liveness = { user = "root", password = "root-1" }
client = [{ name = "alice", steps = [{ do = "login", user = "alice", password = "alice-1", repeat = 3 }] }]
"#;
    let run = simulated(plan, false);
    assert_eq!(verdict(&run), (VerdictKind::Undecided, Some("P17")));
    assert!(run.verdict.sentence.contains("tokens.total_max = 4"));
    let roomy = simulated(&plan.replace("total_max = 4", "total_max = 6"), false);
    assert_eq!(verdict(&roomy), (VerdictKind::Ok, None));
}
