//! Runs the plans for real clusters in the simulator, and checks them as `gatehouse-live` does: from the clients' calls
//! alone.

use crate::bugs;
use gatehouse::planted::Bug;
use gatehouse_judge::black_box::RuleSet;
use gatehouse_judge::record::{History, HistoryEventKind, Op, SimulatedEtcd};
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_judge::{Diagnosis, Effort, judge};
use gatehouse_sim::fuzz::{
    FuzzProfile, SharedOrDisposableCluster, adapt_to_cluster, etcd_plan, generate_live_plan,
};
use gatehouse_sim::plan::{Plan, scenarios};
use gatehouse_sim::run::{RunOptions, run};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Runs `plan` in the simulator, with the planted bug `bug` enabled if one is given. Then checks only the clients'
/// requests and responses, as for a real Gatehouse cluster.
fn run_and_check(plan: Plan, seed: u64, bug: Option<&str>) -> Diagnosis {
    check(client_history(plan, seed, bug), RuleSet::Gatehouse)
}

fn check(mut history: History, rules: RuleSet) -> Diagnosis {
    history.header.rules = Some(rules);
    judge(&history, Effort::Full)
}

fn client_history(plan: Plan, seed: u64, bug: Option<&str>) -> History {
    let options = RunOptions {
        bug: bug.map(|slug| *Bug::named(slug).first().unwrap()),
        general: true,
        brief: true,
        ..RunOptions::default()
    };
    let mut history = run(&Arc::new(plan), seed, &options).history;
    // The simulator records the writes that a member makes for a Lock or Election call as calls of their own.
    let mut client_calls = BTreeSet::new();
    history.events.retain(|event| match &event.what {
        HistoryEventKind::Invoke { call, client, .. } => {
            !client.contains(" by n") && client_calls.insert(*call)
        }
        HistoryEventKind::Return { call, .. } => client_calls.contains(call),
        HistoryEventKind::Signed(_) | HistoryEventKind::Clock { .. } => true,
        _ => false,
    });
    history
}

#[test]
fn etcds_rules_detect_that_a_server_accepts_expired_jwts() {
    let check = |seed, bug| {
        let mut plan = etcd_plan(FuzzProfile::Jwt, seed);
        // Without etcd's log, the checker cannot decide calls with options.
        for step in plan.clients.iter_mut().flat_map(|client| &mut client.steps) {
            if step.op.has_options() {
                (step.op, step.when.at_revision, step.when.in_flight) =
                    (Op::AuthStatus {}, None, None);
            }
        }
        let mut history = client_history(plan, seed, bug);
        history.header.etcd = Some(SimulatedEtcd::new("", "", Vec::new()));
        check(history, RuleSet::Etcd)
    };
    let is_detected = |seed: &u64| {
        signatures(&check(*seed, Some(Bug::ClaimExpiryIgnored.slug())))
            .contains(&"token/invalid-accepted/kv/jwt/expired")
    };
    // The first seed currently exposes the bug.
    let seed = (90..=300).find(is_detected).unwrap();
    let report = check(seed, None);
    assert_eq!(report.verdict.kind, VerdictKind::Ok, "{report:#?}");
}

fn signatures(report: &Diagnosis) -> Vec<&str> {
    report
        .findings
        .iter()
        .map(|finding| &*finding.signature)
        .collect()
}

#[test]
fn generated_plans_pass_on_a_correct_server() {
    for seed in 1..=10 {
        let report = run_and_check(
            generate_live_plan(seed, SharedOrDisposableCluster::Disposable),
            seed,
            None,
        );
        assert_eq!(report.verdict.kind, VerdictKind::Ok, "{seed}: {report:#?}");
    }
}

#[test]
fn generated_plans_expose_each_planted_bug_with_the_expected_violations() {
    let administration = [
        "alarm/permission",
        "compact/permission",
        "membership/permission",
    ];
    let rows: [(&str, u64, &[&str]); 10] = [
        ("nested-txn-unchecked/a", 6, &["txn/nested"]),
        ("nested-txn-unchecked/b", 10, &["txn/nested"]),
        ("maintenance-unguarded/a", 9, &["maintenance/permission"]),
        ("maintenance-unguarded/b", 83, &administration),
        ("maintenance-unguarded/c", 1, &["permission/wrongly-denied"]),
        ("lease-keys-leak", 73, &["lease-time-to-live/keys"]),
        ("watch-range-rewritten", 6, &["watch/open-ended"]),
        ("watch-event-duplicated", 55, &["watch/wrong-events"]),
        ("lock-for-whoever-wakes", 795, &["lock/wrong-holder"]),
        ("token-activation-lag", 19, &["token/valid-rejected"]),
    ];
    for (bug, first_seed, expected) in rows {
        if bugs::built(bug).is_none() {
            continue;
        }
        // The plan of `first_seed` exposes the bug. Further plans keep the test valid when the server's timing changes.
        let mut found = BTreeSet::new();
        for seed in first_seed..first_seed + 200 {
            let plan = generate_live_plan(seed, SharedOrDisposableCluster::Disposable);
            let report = run_and_check(plan, seed, Some(bug));
            found.extend(signatures(&report).into_iter().map(str::to_owned));
            if found.len() >= expected.len() {
                break;
            }
        }
        assert_eq!(Vec::from_iter(found), expected, "{bug}");
    }
}

#[test]
fn planted_bugs_are_still_detected_after_adapting_scenarios_to_a_real_cluster() {
    for (name, bug, expected) in [
        (
            "watch-across-revocation",
            "watch-survives-revocation",
            &["watch/outlives-permission"][..],
        ),
        (
            "values-before",
            "prev-kv-unguarded/a",
            &["kv/prev-kv", "txn/prev-kv"],
        ),
        ("values-before", "prev-kv-unguarded/b", &["kv/prev-kv"]),
    ] {
        if bugs::built(bug).is_none() {
            continue;
        }
        let mut plan = Plan::clone(&scenarios::named(name).unwrap().plan);
        adapt_to_cluster(&mut plan, SharedOrDisposableCluster::Disposable);
        let report = run_and_check(plan, 1, Some(bug));
        assert_eq!(signatures(&report), expected, "{bug}");
    }
}
