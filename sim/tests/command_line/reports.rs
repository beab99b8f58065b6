//! Command-line tests for the explanation of failures, the summary of a campaign, and the wording of help and errors.

use super::program::{assert_has, explore, run_line, without_orders};
use super::size::thorough;
use super::{command, json_lines, simulate, stderr, stdout};
use gatehouse_sim::fuzz::{self, FuzzProfile};
use std::path::Path;
use std::process::Command;

#[test]
fn failing_order_is_explained_by_explore_and_on_its_page() {
    let report = tempfile::tempdir().unwrap();
    let line = "explore race-stale-follower --bug stale-member-check/a";
    let conclusion = "fails whenever \"write\" is checked before \"revoke\" is applied at n3";
    let parts = [
        "n3 is kept from seeing \"revoke\" until",
        "5 of 5 orders reached, and 2 did not pass",
        "violation P2 (2): CRskcAar CRskAcar\n",
        conclusion,
    ];
    assert_has(&stdout(&run_line(report.path(), line)), &parts);
    let history = (report.path()).join("race-stale-follower-3-CRskcAar-stale-member-check-a.jsonl");
    let page = || {
        let output = simulate(report.path(), &["report", history.to_str().unwrap()]);
        (
            std::fs::read_to_string(history.with_extension("html")).unwrap(),
            stderr(&output),
        )
    };
    assert_has(&page().0, &[&conclusion.replace('"', "\\\"")]);
    std::fs::write(history.with_extension("orders"), "{").unwrap();
    assert_has(&page().1, &[".orders: ", "the page leaves out the orders"]);
}

#[test]
fn scheduled_delay_is_named_by_replay_and_report() {
    let report = tempfile::tempdir().unwrap();
    let plan = report.path().join("plan.toml");
    let text = gatehouse_sim::plan::scenarios::text_of("race-stale-follower");
    std::fs::write(&plan, text.unwrap()).unwrap();
    let plan = without_orders(plan.to_str().unwrap());
    let options = &format!("{plan} --bug stale-member-check/a");
    assert_has(
        &stderr(&run_line(report.path(), &format!("run {options}"))),
        &["explore "],
    );
    let [name, history] = explore(report.path(), options);
    let replay = stdout(&run_line(
        report.path(),
        &format!("replay {options} --seed {name}"),
    ));
    let summary = stdout(&simulate(report.path(), &["report", &history]));
    let mut texts = vec![replay, summary];
    if thorough(false, true) {
        let line = format!("why {options} --seed {name}");
        texts.push(stdout(&run_line(report.path(), &line)));
    }
    for text in texts {
        assert_has(
            &text,
            &[
                "is delayed by 250 ms",
                "n3 had checked the caller at auth revision 7",
            ],
        );
        assert!(!text.contains("healed"), "{text}");
    }
}

#[test]
fn campaign_with_a_missing_foreign_or_cut_shard_is_incomplete() {
    let report = tempfile::tempdir().unwrap();
    let fuzz = |flags| run_line(report.path(), &format!("fuzz --profile v2 {flags}"));
    let summary = || {
        stdout(&simulate(
            report.path(),
            &["report", report.path().to_str().unwrap()],
        ))
    };
    let incomplete = ", but the campaign is incomplete\n";
    fuzz("--seeds 1..2 --shard 1/3");
    assert_has(&summary(), &[incomplete, "no results from fuzz-v2-2-of-3"]);
    let keep_only_request = |name: &str| {
        let file = report.path().join(name);
        let text = std::fs::read_to_string(&file).unwrap();
        std::fs::write(file, text.split_inclusive('\n').next().unwrap()).unwrap();
    };
    keep_only_request("fuzz-v2-1-of-3.runs.jsonl");
    assert_has(&summary(), &[incomplete, "fuzz-v2-1-of-3 is incomplete"]);
    fuzz("--seeds 1..2 --shard 1/3 --resume");
    fuzz("--seeds 3..4 --shard 2/3");
    assert_has(&summary(), &[incomplete, "different seeds"]);
    fuzz("--seeds 1..2 --shard 2/3");
    assert!(
        !summary().contains(incomplete),
        "the third shard has no seeds"
    );
    keep_only_request("fuzz-v2-2-of-3.runs.jsonl");
    assert_has(&summary(), &[incomplete, "fuzz-v2-2-of-3 is incomplete"]);
    fuzz("--seeds 1..2 --shard 2/3 --resume");
    assert!(!summary().contains(incomplete));
}

#[test]
fn report_combines_the_shards_in_the_folders_below_it() {
    let night = tempfile::tempdir().unwrap();
    for (shard, is_missing) in [(1, true), (2, false)] {
        let line = format!("fuzz --profile v2 --seeds 1..2 --shard {shard}/2");
        run_line(&night.path().join(format!("a/shard-{shard}")), &line);
        let summary = stdout(&simulate(
            night.path(),
            &["report", night.path().to_str().unwrap()],
        ));
        assert_has(&summary, &[&format!("{shard} of {shard} run")]);
        assert_eq!(
            summary.contains("no results from fuzz-v2-2-of-2"),
            is_missing,
            "{summary}"
        );
    }
}

#[test]
fn campaign_page_shows_the_smallest_plan_of_a_real_failure() {
    let report = tempfile::tempdir().unwrap();
    let file = |name: &str| report.path().join(name);
    run_line(report.path(), "fuzz --seeds 1..2 --profile v2");
    let results = std::fs::read_to_string(file("fuzz-v2.runs.jsonl")).unwrap();
    let failed = results.replace("\"verdict\":\"ok\"", "\"verdict\":\"violation\"");
    std::fs::write(file("fuzz-v2.runs.jsonl"), failed).unwrap();
    std::fs::write(file("fuzz-v2-1.min.toml"), "# a longer plan").unwrap();
    std::fs::write(file("fuzz-v2-2.min.toml"), "# <small>").unwrap();
    let summary = simulate(report.path(), &["report", report.path().to_str().unwrap()]);
    assert_eq!(summary.status.code(), Some(1));
    let page = std::fs::read_to_string(file("index.html")).unwrap();
    assert_has(
        &page,
        &[
            "failed: 2 of 2 runs failed",
            "# &lt;small>",
            "fuzz-v2-2.min.toml",
        ],
    );
}

#[test]
fn failures_of_several_properties_are_grouped_by_their_reason() {
    let report = tempfile::tempdir().unwrap();
    for name in [
        "race-stale-follower:3=CRskcAar",
        "race-revoked-write:1=sCRkcAar",
    ] {
        run_line(
            report.path(),
            &format!("replay {name} --bug stale-member-check/a"),
        );
    }
    simulate(report.path(), &["report", report.path().to_str().unwrap()]);
    let summary = std::fs::read_to_string(report.path().join("summary.md")).unwrap();
    let group = "violation (allowed access whose grant had ended)";
    assert_eq!(summary.matches(group).count(), 1, "{summary}");
}

#[test]
fn check_and_report_take_the_initial_value_of_a_register() {
    let folder = tempfile::tempdir().unwrap();
    let history = folder.path().join("history.txt");
    std::fs::write(&history, "0\t:invoke\t:read\tnil\n0\t:ok\t:read\t0\n").unwrap();
    let (file, directory) = (history.to_str().unwrap(), folder.path().to_str().unwrap());
    for arguments in [["check", file], ["report", directory]] {
        let failed = simulate(folder.path(), &arguments);
        assert_eq!(failed.status.code(), Some(1));
        assert_has(&stdout(&failed), &["use --initial-value"]);
        let passed = simulate(
            folder.path(),
            &[&arguments[..], &["--initial-value", "0"]].concat(),
        );
        assert_eq!(passed.status.code(), Some(0), "{}", stderr(&passed));
    }
    assert_eq!(
        simulate(folder.path(), &["report", file]).status.code(),
        Some(0)
    );
    let page = std::fs::read_to_string(folder.path().join("history.txt.html")).unwrap();
    assert_has(&page, &["<h1>violation", "use --initial-value"]);
}

#[test]
fn replay_works_if_the_default_report_directory_cannot_be_written() {
    let [folder, temporary] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    // Unlike a missing permission, this also stops root.
    std::fs::write(folder.path().join("reports"), "").unwrap();
    let mut replay = Command::new(env!("CARGO_BIN_EXE_gatehouse-sim"));
    replay.args(["replay", "race-login", "--format", "json"]);
    let output = replay
        .current_dir(&folder)
        .env("TMPDIR", temporary.path())
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    let history = json_lines(&output)[0]["history"]
        .as_str()
        .map(Path::new)
        .map(Path::to_owned)
        .unwrap();
    assert!(history.starts_with(&temporary) && history.is_file());
}

#[test]
fn help_fits_the_terminal() {
    let output = command(Path::new(""), &["bugs", "--help"])
        .env("COLUMNS", "70")
        .output()
        .unwrap();
    let help = stdout(&output);
    assert!(
        help.lines().all(|line| line.chars().count() <= 70),
        "{help}"
    );
    assert!(help.lines().count() < 80, "{help}");
}

#[test]
fn error_does_not_repeat_a_long_line_of_input() {
    let folder = tempfile::tempdir().unwrap();
    let long = "x".repeat(5_000);
    for (command, name, text) in [
        (
            "run",
            "plan.toml",
            format!(
                "version = 1\nname = \"t\"\n[[client]]\nname = \"c\"\nsteps = [{{ do = \"{long}\" }}]"
            ),
        ),
        (
            "check",
            "history.edn",
            format!("{{:type :invoke :f :{long} :process 1 :value 3}}"),
        ),
        (
            "report",
            "a.runs.jsonl",
            format!("{{\"seed\":\"{long}\"}}\n"),
        ),
    ] {
        let file = folder.path().join(name);
        std::fs::write(&file, text).unwrap();
        let path = if command == "report" {
            folder.path()
        } else {
            &file
        };
        let error = stderr(&simulate(folder.path(), &[command, path.to_str().unwrap()]));
        assert!(error.contains(name) && error.len() < 2_000, "{error}");
    }
}

#[test]
fn report_repeats_a_failure_of_an_edited_scenario_beside_fuzz_results() {
    let report = tempfile::tempdir().unwrap();
    let file = |name: &str| report.path().join(name);
    let scenario = include_str!("../../../scenarios/races/race-token-lag.toml");
    std::fs::write(
        file("mine.toml"),
        scenario.replace("expect = \"ok\"", "expect = \"denied\""),
    )
    .unwrap();
    std::fs::write(file("index.html"), "mine").unwrap();
    run_line(report.path(), "fuzz --seed 1 --profile v2");
    let run = simulate(report.path(), &["run", file("mine.toml").to_str().unwrap()]);
    assert_eq!(run.status.code(), Some(1));
    let summary = simulate(report.path(), &["report", report.path().to_str().unwrap()]);
    assert_eq!(summary.status.code(), Some(1), "{}", stdout(&summary));
    assert!(stdout(&summary).ends_with("\nfailed: 1 of 2 runs failed\n"));
    let read = |name: &str| std::fs::read_to_string(file(name)).unwrap();
    assert_eq!(read("index.html"), "mine");
    assert_has(
        &read("gatehouse-index.html"),
        &["failed: 1 of 2 runs failed", "race-token-lag-1.jsonl:1"],
    );
    assert_has(&read("race-token-lag-1.jsonl"), &["denied"]);
}

#[test]
fn report_tells_a_generated_plan_from_its_edited_copy() {
    let report = tempfile::tempdir().unwrap();
    let file = |name: &str| report.path().join(name).to_str().unwrap().to_owned();
    let page = |run: &str| {
        simulate(report.path(), &["report", &file(&format!("{run}.jsonl"))]);
        std::fs::read_to_string(file(&format!("{run}.html"))).unwrap()
    };
    run_line(report.path(), "fuzz --seed 1 --profile v2");
    let failing = "version = 1\nname = 'fuzz-v2'\n[[client]]\nname = 'c'\n\
                   steps = [{ do = 'get', key = 'k', expect = 'denied' }]";
    std::fs::write(file("fuzz-v2-1.toml"), failing).unwrap();
    assert_has(&page("fuzz-v2-1"), &["replay v2:1"]);
    simulate(
        report.path(),
        &["run", &file("fuzz-v2-1.toml"), "--seed", "1"],
    );
    let replay = format!("replay {}:1", file("edited-fuzz-v2-1.jsonl"));
    assert_has(&page("edited-fuzz-v2-1"), &[&replay]);
    run_line(report.path(), "replay v2:1");
    let summary = simulate(report.path(), &["report", &file("")]);
    assert_eq!(summary.status.code(), Some(1), "{}", stdout(&summary));
}

#[test]
fn copy_of_a_generated_plan_needs_evidence_only_once_it_is_edited() {
    let report = tempfile::tempdir().unwrap();
    let file = report.path().join("copy.toml");
    let original = fuzz::plan(FuzzProfile::V2, 1);
    let late_fault = "[[fault]]\nkind = 'crash'\nmember = 1\nat_ms = 100000\nfor_ms = 10";
    for (edit, name, code) in [(late_fault, "edited-fuzz-v2", 5), ("", "fuzz-v2", 0)] {
        let text = format!("{}\n{edit}", gatehouse_sim::plan::text(&original));
        std::fs::write(&file, text).unwrap();
        let output = simulate(
            report.path(),
            &["run", file.to_str().unwrap(), "--format", "json"],
        );
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert_eq!(json_lines(&output)[0]["scenario"], name);
        let summary = simulate(report.path(), &["report", report.path().to_str().unwrap()]);
        assert_eq!(summary.status.code(), Some(code), "{summary:?}");
    }
}

#[test]
fn history_stands_for_its_run_even_if_its_plan_changes() {
    let report = tempfile::tempdir().unwrap();
    let file = |name: &str| report.path().join(name).to_str().unwrap().to_owned();
    let plan =
        "version = 1\nname = 'mine'\n[[client]]\nname = 'c'\nsteps = [{ do = 'get', key = 'k' }]";
    std::fs::write(file("mine-3.toml"), plan).unwrap();
    let hash = |what: &str| {
        let text = stdout(&run_line(report.path(), &format!("replay {what}")));
        text.split_once("trace hash ").unwrap().1[..16].to_owned()
    };
    for (run, history) in [
        (
            "race-revoked-write --seed 1+4 --bug check-at-api-layer/a",
            "race-revoked-write-1-d4-check-at-api-layer-a.jsonl",
        ),
        ("v2:1", "fuzz-v2-1.jsonl"),
        (&format!("{} --seed 3", file("mine-3.toml")), "mine-3.jsonl"),
    ] {
        assert_eq!(hash(run), hash(&file(history)));
    }
    let before = hash(&file("mine-3.jsonl"));
    std::fs::write(file("mine-3.toml"), plan.replace("'k'", "'other'")).unwrap();
    assert_eq!(hash(&file("mine-3.jsonl")), before);
    assert_ne!(hash(&format!("{}:3", file("mine-3.toml"))), before);
}

#[test]
fn failure_names_its_settings_and_its_history_keeps_the_flag_general() {
    let report = tempfile::tempdir().unwrap();
    let run = "run certificate-without-flag --seed 1 --bug certificate-name-without-flag --general";
    let text = stdout(&run_line(report.path(), run));
    assert_has(
        &text,
        &["settings: ignores_certificate_names=true tls=true"],
    );
    let history = text
        .lines()
        .find_map(|line| line.strip_prefix("    history: "));
    let again = simulate(report.path(), &["replay", history.unwrap()]);
    assert_has(&stdout(&again), &["--general --verbose"]);
}
