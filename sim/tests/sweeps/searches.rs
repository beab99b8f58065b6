//! Command-line tests whose commands search many seeds, branches or schedules.

use crate::program::{
    assert_has, assert_rejected, explore, json_lines, json_result, run_line, simulate, stdout,
    with_members, without_orders,
};
use crate::size::thorough;

/// `docs/differences.md` lists the auth anomalies that etcd's v2 API can show. This array holds, for each anomaly, the phrase
/// that appears in the checker's verdict when it finds that anomaly.
const V2_ANOMALIES: [&str; 7] = [
    "a read was decided by outdated permissions",
    "a write was decided by outdated permissions",
    "a member used an outdated auth setting or guest role",
    "a member used an outdated password",
    "a check combined a user's roles and their permissions from different states",
    "a change of a user or a role was overwritten by a concurrent one",
    "a watch continued after its permission was revoked",
];

#[test]
fn fuzzing_finds_all_known_auth_anomalies_of_etcd_v2_api() {
    let report = tempfile::tempdir().unwrap();
    let mut missing = V2_ANOMALIES[..thorough(1, 7)].to_vec();
    // These seeds currently show the anomalies, in their order. The ranges keep the test valid when the server's timing changes.
    let known = [53, 55, 1, 64, 21, 9, 3].map(|seed| (seed, seed));
    let ranges = (1..500).step_by(20).map(|first| (first, first + 19));
    for (first, last) in known.into_iter().chain(ranges) {
        let seeds = format!("{first}..{last}");
        let fuzz = ["fuzz", "--profile", "v2", "--seeds", &seeds, "--no-shrink"];
        let bug = ["--bug", "v2-decided-by-receiver", "--format", "json"];
        let runs = json_lines(&simulate(report.path(), &[&fuzz[..], &bug].concat()));
        let sentences = runs.iter().filter_map(|run| run["sentence"].as_str());
        let sentences: Vec<&str> = sentences.collect();
        missing.retain(|name| !sentences.iter().any(|sentences| sentences.contains(name)));
        if missing.is_empty() {
            return;
        }
    }
    panic!("anomalies not found within 500 seeds: {missing:?}");
}

#[test]
fn why_command_reports_the_event_that_made_a_failure_inevitable() {
    let report = tempfile::tempdir().unwrap();
    let plan = with_members(report.path(), "race-revoked-write", 1);
    let window = "[[window]]\nname = \"token-resolved-to-proposed\"\nms = 200\nchance = 0.3\n";
    std::fs::write(&plan, std::fs::read_to_string(&plan).unwrap() + window).unwrap();
    let (plan, bug) = (plan.as_str(), "check-at-api-layer/a");
    let runs = simulate(
        report.path(),
        &[
            "run", plan, "--seeds", "1..20", "--bug", bug, "--format", "json",
        ],
    );
    let runs = json_lines(&runs);
    let seed = &runs
        .iter()
        .find(|run| run["verdict"] == "violation")
        .unwrap()["seed"];

    let why = json_result(
        report.path(),
        &format!("why {plan} --seed {seed} --bug {bug} --jobs 1"),
        0,
    );
    // The failure needs the write to be delayed and the later revocation not to be, so the revocation decides it.
    let decisive = &why["decisive"];
    assert!(
        decisive["sentence"]
            .as_str()
            .unwrap()
            .contains("revoke-role"),
        "{why}"
    );
    assert!(
        decisive["in_flight"][0]
            .as_str()
            .unwrap()
            .contains("alice: put k"),
        "{why}"
    );
    assert!(
        (5..100).contains(&why["seeds_to_confirm"].as_u64().unwrap()),
        "{why}"
    );
    let page = std::fs::read_to_string(why["page"].as_str().unwrap()).unwrap();
    assert!(page.contains("\"why\":{\"decisive\":{"));

    assert_rejected(
        report.path(),
        &["why", "race-login"],
        "does not fail, so there is nothing to explain",
    );
}

#[test]
fn explore_command_finds_bugs_that_need_a_crash() {
    let report = tempfile::tempdir().unwrap();
    let members = thorough(1, 3);
    let plan = with_members(report.path(), "race-restart", members);
    let search = format!("explore {plan} --delays 0 --crashes 1");
    let clean = json_result(report.path(), &search, 0);
    assert_eq!(
        clean["schedules"],
        members * clean["delay_points"].as_u64().unwrap() + 1
    );
    // The first bug needs a second member.
    with_members(report.path(), "race-restart", members.max(2));
    // A member's comparison of its memory with its store reveals the second bug even before a crash.
    for (bug, prefix) in [
        ("serves-while-starting/a", "1@"),
        ("token-table-volatile", "1"),
    ] {
        let found = json_result(report.path(), &format!("{search} --bug {bug}"), 0);
        let name = found["run"].as_str().unwrap();
        assert!(name.starts_with(prefix), "{found}");
        let replayed = json_result(
            report.path(),
            &format!("replay {plan} --seed {name} --bug {bug}"),
            0,
        );
        assert_eq!(replayed["property"], found["property"]);
    }
}

#[test]
fn scheduled_delay_is_named_by_why() {
    let report = tempfile::tempdir().unwrap();
    let plan = with_members(report.path(), "race-revoked-write", 1);
    let options = format!("{plan} --bug check-at-api-layer/a");
    if thorough(false, true) {
        let why = stdout(&run_line(
            report.path(),
            &format!("why {options} --seed 1=skCARcar"),
        ));
        assert_has(
            &why,
            &[
                "the race is held to the order skCARcar",
                "which runs every order",
            ],
        );
    }
    without_orders(&plan);
    let [name, _] = explore(report.path(), &options);
    let line = format!("why {options} --seed {name} --jobs 1");
    let why = stdout(&run_line(report.path(), &line));
    assert_has(
        &why,
        &[
            "scheduled cause at",
            "is delayed by 250 ms",
            "it had checked the caller earlier",
            "confirm a fix with `explore --delays 1`",
        ],
    );
    assert!(!why.contains("healed"), "{why}");
}

#[test]
fn why_names_no_event_if_every_branch_fails_without_a_call() {
    let report = tempfile::tempdir().unwrap();
    let plan = with_members(report.path(), "race-restart", 1);
    let line = format!("why {plan} --bug token-table-volatile --jobs 1");
    let why = stdout(&run_line(report.path(), &line));
    assert_has(&why, &["inevitable from the start"]);
}

#[test]
fn campaign_page_counts_every_run_and_shows_each_kind_of_failure() {
    let report = tempfile::tempdir().unwrap();
    let read = |name: &str| std::fs::read_to_string(report.path().join(name)).unwrap();
    run_line(
        report.path(),
        "fuzz --seeds 1..4 --profile auth --shard 1/2",
    );
    assert_has(
        &read("index.html"),
        &[
            "2 of 2 runs passed",
            "no results from fuzz-auth-2-of-2",
            "never reached",
            "a revoked watch ends",
        ],
    );
    assert!(
        !read("index.html").contains("claim-expired"),
        "the profile has no JWTs"
    );
    let found = run_line(
        report.path(),
        "fuzz --seeds 6..9 --profile auth --bug enabled-flag-lost-on-boot",
    );
    run_line(
        report.path(),
        "fuzz --seeds 7..9 --profile disk --bug enabled-flag-lost-on-boot",
    );
    assert_has(&stdout(&found), &["index.html"]);
    std::fs::remove_file(report.path().join("index.html")).unwrap();
    let summary = simulate(report.path(), &["report", report.path().to_str().unwrap()]);
    assert_eq!(summary.status.code(), Some(5), "coverage is incomplete");
    for text in [read("index.html"), read("summary.md")] {
        assert_has(&text, &["9 runs, ", "with the planted bug", " replay "]);
    }
    let page = read("index.html");
    assert_has(
        &page,
        &["fuzz-auth-1-of-2.runs.jsonl", "whether auth is enabled"],
    );
    let link = page
        .split("href=\"")
        .nth(1)
        .unwrap()
        .split('"')
        .next()
        .unwrap();
    assert_has(&read(link), &["\"race\":[{"]);
}

#[test]
fn slice_finds_a_bug_and_names_its_cell() {
    let report = tempfile::tempdir().unwrap();
    let output = run_line(report.path(), "bugs --matrix range-merge-edges/d");
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert_has(&stdout(&output), &["found by P14 in ", "again: "]);
}

#[test]
fn cell_can_be_explored() {
    let report = tempfile::tempdir().unwrap();
    let cell = "put--role-revoked--follower--after--simple--grpc--default";
    let output = run_line(report.path(), &format!("explore {cell} --delays 0"));
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert_has(&stdout(&output), &["orders reached"]);
}
