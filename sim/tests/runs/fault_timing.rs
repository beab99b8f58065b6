//! Tests of faults whose effect depends on what has happened just before them.

use crate::run_plan;
use gatehouse_judge::record::HistoryEventKind;

#[test]
fn clock_jump_replaces_what_a_drift_has_added() {
    let plan = r#"
version = 1
name = "jump"
cluster = { members = 1, signed_tokens = { method = "EdDSA", ttl_s = 300 } }
client = [{ name = "c", steps = [{ do = "get", key = "k", after_ms = 3000 }] }]
fault = [
  { kind = "clock-drift", member = 1, ppm = 100000, for_ms = 1000 },
  { kind = "clock-jump", member = 1, ms = -200, at_ms = 2000 },
]"#;
    let events = run_plan(plan, false).history.events;
    let errors_us = events.iter().filter_map(|event| match event.what {
        HistoryEventKind::Clock { ahead_us, .. } => Some(ahead_us),
        _ => None,
    });
    let lowest_us = errors_us.min().unwrap();
    assert!(lowest_us.abs_diff(-200_000) < 1_000, "{lowest_us}");
}

#[test]
fn faults_that_wait_for_a_step_begin_in_order_before_the_next_request_leaves() {
    let plan = r#"
version = 1
name = "overtaken"
network = { latency_ms = 50 }
client = [{ name = "c", member = 1, steps = [{ do = "get", key = "k", label = "a" }, { do = "put", key = "k", value = "1" }] }]
fault = [
  { kind = "pause", member = 3, wait_for = "a" },
  { kind = "isolate", member = 2, wait_for = "a" },
  { kind = "isolate", member = 1, wait_for = "a" },
]"#;
    let events = run_plan(plan, false).history.events;
    let events = events.iter().map(|event| &event.what);
    let before_healing = events.take_while(|what| **what != HistoryEventKind::Healed);
    let seen = before_healing.filter_map(|what| match what {
        HistoryEventKind::Fault { what } => Some(what.to_string()),
        HistoryEventKind::Proposed { .. } => Some("the put is proposed".to_owned()),
        _ => None,
    });
    let seen = Vec::from_iter(seen.filter(|it| *it != "resume n3"));
    assert_eq!(seen, ["pause n3", "isolate n2", "isolate n1"]);
}
