//! Tests that the lines of a race name its cause, for several kinds of failure.

use crate::bugs::built;
use crate::size::thorough;
use gatehouse::planted::Bug;
use gatehouse_judge::record::HistoryEventKind;
use gatehouse_plans::plan::scenarios::{self, Scenario};
use gatehouse_sim::report::{RunPage, race};
use gatehouse_sim::run::{FinishedRun, RunOptions, run};
use std::sync::LazyLock;

/// Runs the first scenario that shows `bug`, on the first of its seeds that does.
pub(super) fn failing_run(bug: Bug) -> Option<FinishedRun> {
    static SCENARIOS: LazyLock<Vec<Scenario>> = LazyLock::new(|| scenarios::all().unwrap());
    let shows = |scenario: &&Scenario| scenario.plan.is_expected_to_show(bug);
    let plan = &SCENARIOS.iter().find(shows)?.plan;
    let options = RunOptions {
        bug: Some(bug),
        ..RunOptions::default()
    };
    let seeds = [plan.first_seed()]
        .into_iter()
        .chain(plan.seeds.iter().skip(1).copied());
    seeds
        .map(|seed| run(plan, seed, &options))
        .find(FinishedRun::found_bug)
}

#[derive(Debug, serde::Deserialize)]
struct DiagramStep {
    #[cfg(feature = "all-bugs")]
    at_us: u64,
    label: String,
    text: String,
    is_blamed: bool,
}

fn diagram(run: &FinishedRun) -> Vec<DiagramStep> {
    let mut data =
        super::pages::embedded_data(&RunPage::new(&run.history, &run.verdict, &[]).to_html());
    serde_json::from_value(data["race"].take()).unwrap()
}

#[test]
fn race_names_the_cause_in_at_most_twelve_lines() {
    let rows = [
        (
            "token-activation-lag",
            &["answers call", "is committed, so it lacks call"][..],
        ),
        (
            "enabled-flag-lost-on-boot",
            &["restarts from its disk", "whether auth is enabled"],
        ),
        (
            "perm-cache-stale-after-snapshot/a",
            &["installs a snapshot", "the permission cache"],
        ),
        ("audit-log/a", &["restarts from its disk"]),
        ("journal-unsynced", &["fault: power of n"]),
        ("auth-index-not-atomic", &["before its restart"]),
        ("watch-event-duplicated", &["txn of"]),
        ("key-rotation/a", &["reloads its JWT key files"]),
        ("key-rotation/d", &["JWT key file"]),
        ("recovery-keeps-tokens/a", &["force a new cluster"]),
        ("request-options/a", &["ignore_lease"]),
        ("prev-kv-unguarded/a", &["with prev_kv"]),
        ("refused-change-reaches-raft", &["raft's members"]),
        ("role-delete-keeps-membership", &["role-delete"]),
        ("provider-token/b", &["provider's token for root"]),
        ("forwarded-in-any-term", &["and again in term"]),
        ("shared-identity-slot/a", &["(alice"]),
        ("shared-identity-slot/b", &["the entry names the user"]),
        ("serves-while-starting/b", &["without"]),
        (
            "maintenance-role/c",
            &["revoke-role", "the permission cache"],
        ),
        ("slow-peers/a", &["is lost (no connection)"]),
        ("compacted-read-in-txn", &["get a [revision=2]"]),
        ("stale-alarm/a", &["user-delete alice"]),
        ("lock-outlives-permission", &["grant-permission app read"]),
        ("invalid-token-cancels-watch", &["change-password alice"]),
        ("running-backup/b", &["login"]),
        (
            "authn-changepw-toctou/b",
            &["applies call", "change-password alice"],
        ),
        ("storage-miscount/a", &["truncates its log"]),
        ("storage-miscount/b", &["compacts its keys"]),
        ("audit-log/g", &["indeterminate"]),
        ("mirror-reverts-moved-clients", &["compact the source"]),
    ];
    let rows = rows
        .into_iter()
        .filter_map(|(bug, expected)| Some((built(bug)?, expected)));
    for (bug, expected) in rows.take(thorough(8, usize::MAX)) {
        let run = failing_run(bug).unwrap();
        let lines = race(&run.history, &run.verdict);
        assert!(lines.len() <= 12, "{bug:?}: {lines:#?}");
        for part in expected {
            assert!(
                lines.iter().any(|line| line.contains(part)),
                "{bug:?}, {part}: {lines:#?}"
            );
        }
    }
}

#[cfg(feature = "all-bugs")]
#[test]
fn race_of_a_providers_token_has_the_deletion_of_its_user() {
    let text = "version = 1
        name = 'deleted-user'
        bug = 'provider-token/c'
        cluster = { members = 1, signed_tokens = { method = 'EdDSA', key_files = { rotations = 0 } } }
        liveness = { user = 'root', password = 'root-1' }
        setup = [
          { do = 'user-add', user = 'root', password = 'root-1' },
          { do = 'grant-role', user = 'root', role = 'root' },
          { do = 'user-add', user = 'alice', password = 'alice-1' },
          { do = 'auth-enable' },
        ]
        [[client]]
        name = 'admin'
        steps = [
          { do = 'login', user = 'root', password = 'root-1' },
          { do = 'auth-status', issue = { provider = true, ttl_s = 300, user = 'alice' }, session = 'alice' },
          { do = 'user-delete', user = 'alice' },
          { do = 'leases', session = 'alice' },
        ]";
    let plan: gatehouse_plans::plan::Plan = toml::from_str(text).unwrap();
    let run = run(&plan.into(), 1, &RunOptions::default());
    let lines = race(&run.history, &run.verdict);
    assert!(lines.concat().contains("user-delete alice"), "{lines:#?}");
}

#[cfg(feature = "all-bugs")]
#[test]
fn race_leaves_out_the_calls_and_delays_of_other_clients() {
    for (bug, other) in [
        ("range-merge-edges/a", "(dave: "),
        ("maintenance-role/b", "setup"),
        ("disable-keeps-tokens/b", "proposing the write"),
    ] {
        let run = failing_run(built(bug).unwrap()).unwrap();
        let lines = race(&run.history, &run.verdict);
        assert!(!lines.concat().contains(other), "{bug:?}: {lines:#?}");
    }
}

#[cfg(feature = "all-bugs")]
#[test]
fn failure_without_a_call_lists_what_the_members_logged() {
    for (bug, line) in [
        ("snapshot-transfer-forgotten", "sending a snapshot"),
        ("unread-stream-pins-store/a", "ending a backup"),
    ] {
        let text = failing_run(built(bug).unwrap())
            .unwrap()
            .verdict
            .explanation
            .join("\n");
        assert!(text.contains(line), "{text}");
    }
}

#[test]
fn v2_finding_names_the_call_that_has_no_place() {
    let run = failing_run(Bug::V2DecidedByReceiver).unwrap();
    let named = format!("(call {}) has no place", run.verdict.subjects.calls[0]);
    assert!(run.verdict.sentence.contains(&named), "{}", run.verdict);
}

#[test]
fn race_shows_the_calls_if_the_history_has_no_events_of_members() {
    let mut run = failing_run(Bug::StaleMemberCheckA).unwrap();
    let is_call = |what: &HistoryEventKind| {
        matches!(
            what,
            HistoryEventKind::Invoke { .. } | HistoryEventKind::Return { .. }
        )
    };
    run.history.events.retain(|event| is_call(&event.what));
    let lines = race(&run.history, &run.verdict);
    assert!(lines.len() >= 4, "{lines:#?}");
    assert!(
        lines
            .iter()
            .all(|line| line.contains(" sends call ") || line.contains(" returns: ")),
        "{lines:#?}"
    );
}

#[cfg(feature = "all-bugs")]
#[test]
fn random_delay_is_shown_only_if_a_step_of_the_race_follows_its_end() {
    let run = failing_run(built("auth-revision-ignored/a").unwrap()).unwrap();
    let steps = diagram(&run);
    let delays = Vec::from_iter(
        steps
            .iter()
            .filter(|step| step.text.contains("proposing the write")),
    );
    assert!(!delays.is_empty(), "{steps:#?}");
    for delay in delays {
        let (_, duration) = delay.text.split_once("by ").unwrap();
        let ms: u64 = duration.split(' ').next().unwrap().parse().unwrap();
        let end_ms = delay.at_us / 1_000 + ms;
        assert!(
            steps
                .iter()
                .any(|step| (end_ms..end_ms + 12).contains(&(step.at_us / 1_000))),
            "{steps:#?}"
        );
    }
}

#[test]
fn passing_run_has_no_race() {
    let run = run(
        &scenarios::named("race-login").unwrap().plan,
        1,
        &RunOptions::default(),
    );
    assert!(race(&run.history, &run.verdict).is_empty());
}

#[cfg(feature = "all-bugs")]
#[test]
fn verdict_names_the_cause() {
    for (bug, expected) in [
        (
            "snapshot-staging-kept",
            "at the end, only n3 has the user alice",
        ),
        ("buffered-size-too-low", "[\"step "),
        (
            "shared-identity-slot/a",
            "has ever granted read access to a/x",
        ),
    ] {
        let run = failing_run(built(bug).unwrap()).unwrap();
        let text = format!("{} {:?}", run.verdict, run.verdict.explanation);
        assert!(text.contains(expected), "{text}");
        assert!(!text.contains("lost access"), "{text}");
    }
}

fn scheduled_run(scenario: &str, variation: &str, bug: &str) -> FinishedRun {
    let mut plan = (*scenarios::named(scenario).unwrap().plan).clone();
    (plan.variation, plan.bug) = (variation.parse().unwrap(), Some(bug.to_owned()));
    run(&plan.into(), 1, &RunOptions::default())
}

#[test]
fn login_with_an_old_password_is_marked_and_not_the_use_of_its_token() {
    let run = scheduled_run("race-login", "+11", "authn-changepw-toctou/a");
    let mut steps = diagram(&run);
    steps.retain(|step| step.is_blamed);
    assert!(!steps.is_empty());
    assert!(steps.iter().all(|step| step.text.contains("login alice")));
}

#[test]
fn revoked_write_shows_its_check_and_what_fixes_the_order() {
    let run = scheduled_run("race-revoked-write", "+4", "check-at-api-layer/a");
    let lines = race(&run.history, &run.verdict).concat();
    assert!(lines.contains("it had checked the caller earlier, at auth revision 7"));
    assert!(diagram(&run).iter().all(|it| !it.label.contains("checked")));
    assert!(run.verdict.sentence.contains("n2 had checked the caller"));
    let order = "call 11 (revision 1) took effect before call 10 (revision 2)";
    assert!(run.verdict.explanation.concat().contains(order));
}
