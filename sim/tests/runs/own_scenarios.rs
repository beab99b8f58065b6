//! Tests that the mistakes and the unusual settings of a user's plan get the right verdict.

use super::tutorial::{assert_passes, shrunk, tutorial};
use super::{run_plan, verdict};
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_plans::reduce::removal::ShrinkablePlanSection;
use gatehouse_sim::plan::{MemberSelector, Plan};
use gatehouse_sim::run::PlanProof;

#[test]
fn shrinking_keeps_the_reasons_of_an_expectation_that_is_the_failure() {
    let wrong = tutorial().replace("\"denied\" },", "'ok' },\n{ do = 'get', key = 'later' },");
    let fault = "fault = [{ kind = 'latency', ms = 5, for_ms = 50 }]";
    let plan: Plan = toml::from_str(&format!("{fault}\n{wrong}")).unwrap();
    let shrunk = shrunk(&plan, 100);
    assert_eq!(
        (&shrunk.setup, shrunk.calls()),
        (&plan.setup, plan.calls() - 1)
    );
    assert_eq!(shrunk.faults, []);
}

#[test]
fn lost_answer_is_undecided_if_the_disks_are_too_slow_for_the_election_timeout() {
    for (sync_ms, kind) in [(244, VerdictKind::Violation), (245, VerdictKind::Undecided)] {
        let plan = format!(
            "version = 1\nname = 'p'\nbug = 'unanswered-read/a'\ncluster.sync_ms = [1, {sync_ms}]\n[[client]]\nname = 'c'\n\
             steps = [{{ do = 'get', key = 'missing', timeout_ms = 60000 }}]"
        );
        assert_eq!(verdict(&run_plan(&plan, false)), (kind, Some("P22")));
    }
}

#[test]
fn deadlines_allow_for_truncations_values_that_are_stored_again_and_lost_pings() {
    let (defragment, value) = (
        "{ do = 'defragment', after_ms = [800, 900], timeout_ms = 60000 }",
        "x".repeat(500_000),
    );
    for settings in [
        format!(
            "tuning = {{ blob_truncation_bytes = 1024, blob_growth_bytes = 1048576 }}\nnetwork.latency_ms = [1, 1]
            client = [{{ name = 'a', member = 1, steps = [{{ do = 'put', key = 'k', value = 'value', repeat = 3, after_ms = 700 }}] }},
              {{ name = 'b', member = 1, copies = 2, steps = [{defragment}] }}]"
        ),
        format!(
            "tuning.blob_truncation_bytes = 1024\nsetup = [{{ do = 'put', key = 'k', value = '{value}' }}]
            [[client]]\nname = 'c'\nmember = 1
            steps = [{{ do = 'put-with', key = 'k', options.ignore_value = true, repeat = 12 }}, {{ do = 'delete', key = 'k' }},
              {{ do = 'compact', revision = 15 }}, {defragment}]"
        ),
        "network = { latency_ms = [100, 100], loss = 0.3 }\ncluster.election_ms = 3000
        client = [{ name = 'c', member = 1, steps = [{ do = 'put', key = 'k', value = 'v', repeat = 60, timeout_ms = 20000 }] }]"
            .to_owned(),
    ] {
        let plan = format!("version = 1\nname = 'p'\nlimit_ms = 900000\n{settings}");
        let verdict = run_plan(&plan, false).verdict;
        assert_eq!(verdict.kind, VerdictKind::Ok, "{verdict}");
    }
}

#[test]
fn budget_of_syncs_allows_for_defragmentations() {
    let plan = "version = 1\nname = 'p'
        client = [{ name = 'c', member = 1, steps = [{ do = 'defragment', after_ms = 300, repeat = 10, timeout_ms = 60000 }] }]";
    assert!(toml::from_str::<Plan>(plan).unwrap().is_healthy());
    let verdict = run_plan(plan, false).verdict;
    assert_eq!(verdict.kind, VerdictKind::Ok, "{verdict}");
}

#[test]
fn plan_that_destroys_its_quorum_is_undecided() {
    let plan = "version = 1\nname = 'p'\nfault = [{ kind = 'disk-loss', member = 2, wait_for = 'removal' }]
        client = [{ name = 'c', steps = [{ do = 'member-remove', old = 3, after_ms = 6000, label = 'removal' }, { do = 'get', key = 'k', after_ms = 9 }] }]";
    let verdict = run_plan(plan, false).verdict;
    assert_eq!(verdict.kind, VerdictKind::Undecided, "{verdict}");
    assert!(verdict.sentence.contains("1 of 2 voters"), "{verdict}");
}

#[test]
fn mistake_in_the_plan_is_undecided_and_names_its_field() {
    let root = "user = \"root\"\npassword = \"root-1\"";
    for (old, new, field) in [
        (
            root,
            "user = 'root'\npassword = 'root-0'",
            "liveness.password",
        ),
        (root, "user = 'alice'\npassword = 'alice-1'", "role root"),
        (
            "repeat = 3",
            "after_ms = 50000, repeat = 3",
            "raise limit_ms",
        ),
    ] {
        let verdict = run_plan(&tutorial().replace(old, new), false).verdict;
        assert_eq!(verdict.kind, VerdictKind::Undecided, "{verdict}");
        assert!(verdict.sentence.contains(field), "{verdict}");
    }
}

#[test]
fn fault_excuses_an_expectation_only_if_the_model_would_meet_it() {
    let renewals = "{ do = 'lease-grant', lease = 1, ttl = 2 }, { do = 'lease-keep-alive', lease = 1, repeat = 4, after_ms = 300 },
        { do = 'put', key = 'k', value = 'v', lease = 1, expect = 'ok', member = 'leader' }";
    let watch = "{ do = 'watch', key = 'k', for_ms = 700, expect = 'cancelled' }";
    for (steps, kind) in [
        (renewals, VerdictKind::Undecided),
        (watch, VerdictKind::Violation),
    ] {
        let plan = format!(
            "version = 1\nname = 'p'\nfault = [{{ kind = 'kill', member = 'follower', at_ms = 500 }}]
             [[client]]\nname = 'a'\nmember = {{ fault = 1 }}\nsteps = [{steps}]"
        );
        assert_eq!(run_plan(&plan, false).verdict.kind, kind);
    }
}

#[test]
fn watch_can_be_expected_to_be_cancelled_or_to_stay_open() {
    for (user, expect, kind) in [
        ("alice", "cancelled", VerdictKind::Ok),
        ("root", "cancelled", VerdictKind::Violation),
        ("alice", "open", VerdictKind::Violation),
        ("root", "open", VerdictKind::Ok),
        ("alice", "ok", VerdictKind::Ok),
    ] {
        let login = format!("{{ do = 'login', user = '{user}', password = '{user}-1' }}");
        let watch = format!("{{ do = 'watch', key = 'a/x', for_ms = 1500, expect = '{expect}' }}");
        let run = run_plan(
            &format!(
                "{}[[client]]\nname = 'w'\nsteps = [{login}, {watch}]",
                tutorial()
            ),
            false,
        );
        assert_eq!(run.verdict.kind, kind, "{}", run.verdict);
        let mut proof = PlanProof::default();
        proof.add(&run);
        let notes = Vec::from_iter(proof.notes().map(|it| it.contains("was cancelled")));
        assert_eq!(notes, Vec::from_iter((expect == "ok").then_some(true)));
    }
}

#[test]
fn calls_reach_the_member_that_a_fault_hits() {
    let text = "version = 1\nname = 'hit'\n\
        fault = [{ kind = 'loss', rate = 0.0 }, { kind = 'crash', member = 'any', wait_for = 'up' }]\n\
        [[client]]\nname = 'c'\nmember = { fault = 2 }\nsteps = [{ do = 'status', label = 'up', expect = 'ok' },\
        { do = 'status', after_ms = 50, repeat = 9, expect = 'unavailable' }]";
    let plan: Plan = toml::from_str(text).unwrap();
    assert_passes(plan.clone(), 1..=3);
    let smaller = ShrinkablePlanSection::Faults.without_each_chunk(&plan, 1);
    assert_eq!(
        smaller[0].clients[0].member,
        MemberSelector::HitBy { fault: 1 }
    );
    assert_eq!(smaller[1].clients[0].member, MemberSelector::default());
    for wrong in ["fault = 0", "fault = 1", "fault = 3"] {
        let plan: Plan = toml::from_str(&text.replace("fault = 2", wrong)).unwrap();
        assert_eq!(plan.check().unwrap_err().field, "client \"c\", member");
    }
}

#[test]
fn log_of_an_unfinished_run_names_its_members() {
    let lines = run_plan(super::UNANSWERED, false).verdict.explanation;
    assert!(lines[0].starts_with("n1 last logged"), "{lines:?}");
}
