//! Runs every scenario on its pinned seeds, which are the seeds listed in its file. Each planted bug that a scenario
//! lists is run on the first of these seeds. Further tests check determinism and that no password leaks, for the topics
//! about auth or, with `GATEHOUSE_THOROUGH`, for all. Each case is a separately named test, so that a failure identifies
//! the case. `MADSIM_TEST_SEED` and `MADSIM_TEST_NUM` replace the pinned seeds of the runs without a planted bug. The path of
//! a plan, or the name of a run, selects only that.

#![expect(clippy::unwrap_used, reason = "tests panic on unexpected errors")]

mod size;

use gatehouse::planted::Bug;
use gatehouse_judge::history_file::{load_history, save_history};
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_judge::{Effort, judge};
use gatehouse_sim::description::RunDescription;
use gatehouse_sim::fuzz::{self, FuzzProfile};
use gatehouse_sim::matrix::Cell;
use gatehouse_sim::plan::scenarios::{self, Scenario};
use gatehouse_sim::plan::{BUG_ENTRIES, BugEntry, ExpectedBug, Plan, check_bug_name};
use gatehouse_sim::run::{FinishedRun, PASSWORD_MARKER, RunOptions, RunSpec, log_lines, run, test};
use gatehouse_sim::run_name;
use libtest_mimic::{Arguments, Failed, Trial};
use size::thorough;
use std::collections::BTreeMap;
use std::error::Error;
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;
use std::sync::{Arc, Mutex, OnceLock};

fn main() -> ExitCode {
    log_lines::report_panics();
    let mut arguments = Arguments::from_args();
    match trials(&mut arguments) {
        Ok(trials) => libtest_mimic::run(&arguments, trials).exit_code(),
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn trials(arguments: &mut Arguments) -> Result<Vec<Trial>, Box<dyn Error>> {
    let chosen = seeds_from(|name| std::env::var(name).ok())?;
    let is_plan = |word: &mut String| word.ends_with(".toml") || run_name::split(word).is_some();
    if let Some(word) = arguments.filter.take_if(is_plan) {
        let scenario = load(&word)?;
        let seeds = chosen.as_deref().unwrap_or(pinned_seeds(&scenario));
        let mut trials = Vec::from_iter(passing_tests(&scenario, seeds, &CleanRuns::of(&scenario)));
        trials.extend(bug_detection_tests(&scenario));
        return Ok(trials);
    }
    let scenarios = scenarios::all()?;
    let mut trials: Vec<Trial> = Vec::new();
    for scenario in &scenarios {
        let seeds = chosen.as_deref().unwrap_or(pinned_seeds(scenario));
        let runs = CleanRuns::of(scenario);
        trials.extend(passing_tests(scenario, seeds, &runs));
        trials.extend(bug_detection_tests(scenario));
        // The nightly run repeats the other topics too. A user's own scenario has no topic.
        let topic = scenarios::topic_of(&scenario.plan.name);
        if thorough(matches!(topic, None | Some("races" | "auth" | "v2")), true) {
            trials.push(determinism_and_secrets_test(scenario, runs));
        }
    }
    trials.push(bug_coverage_test(&scenarios));
    trials.push(seed_variables_test());
    trials.push(failure_text_test());
    // A minimised plan reproduces its bug only with its own seed.
    for found in scenarios::found()? {
        trials.extend(passing_tests(
            &found,
            pinned_seeds(&found),
            &CleanRuns::of(&found),
        ));
        trials.extend(bug_detection_tests(&found));
    }
    Ok(trials)
}

/// Loads the plan that a path or the name of a run selects.
fn load(word: &str) -> Result<Scenario, Box<dyn Error>> {
    let (plan, run) = run_name::split(word).map_or((word, None), |(plan, run)| (plan, Some(run)));
    // Cargo starts a test in the folder of its package, and not where the user is.
    let typed = Path::new(&std::env::var_os("PWD").unwrap_or_default()).join(plan);
    let file = if typed.is_file() { typed } else { plan.into() };
    let mut scenario = match FuzzProfile::named(plan).zip(run.as_ref()) {
        Some((profile, run)) => Scenario {
            file: run_name::generated(profile, run.seed).into(),
            plan: Arc::new(fuzz::plan(profile, run.seed)),
        },
        None => match Cell::named(plan) {
            Some(cell) if cell.why_impossible().is_none() => Scenario {
                file,
                plan: Arc::new(cell.plan()),
            },
            _ => scenarios::from_files(&[file])?.remove(0),
        },
    };
    if let Some(run) = run {
        run.apply_to(Arc::make_mut(&mut scenario.plan));
    }
    Ok(scenario)
}

fn failure_text_test() -> Trial {
    Trial::test(
        "failure_has_its_race_and_a_name_that_selects_its_run",
        || {
            let cell = "put--role-revoked--leader--after--jwt--grpc--unbounded";
            assert_eq!(load(&format!("{cell}:2")).unwrap().plan.name, cell);
            let name = "race-revoked-write:1+4";
            let mut scenario = load(name).map_err(|error| error.to_string())?;
            let bug = "check-at-api-layer/a";
            Arc::make_mut(&mut scenario.plan).bug = Some(bug.to_owned());
            let failed = CleanRuns::of(&scenario).get(1).result.unwrap_err();
            let text = failed.message().unwrap();
            assert!(text.starts_with(&format!("{name}: violation")), "{text}");
            assert!(text.contains("the race:"), "{text}");
            assert!(
                text.contains(&format!("cargo run -- replay {name} --bug {bug}")),
                "{text}"
            );
            Ok(())
        },
    )
}

/// Returns the seeds that the environment variables `MADSIM_TEST_SEED` (first seed) and `MADSIM_TEST_NUM` (count)
/// select, or `None` if neither is set. `variable` looks up an environment variable by name.
fn seeds_from(variable: impl Fn(&str) -> Option<String>) -> Result<Option<Vec<u64>>, String> {
    let number = |name: &str| {
        let parse = |text: String| {
            text.parse::<u64>()
                .map_err(|error| format!("{name}={text:?} is not a number: {error}"))
        };
        variable(name).map(parse).transpose()
    };
    let (first, count) = (number("MADSIM_TEST_SEED")?, number("MADSIM_TEST_NUM")?);
    let seeds = (0..count.unwrap_or(1)).map(|offset| first.unwrap_or(1).wrapping_add(offset));
    Ok(first.or(count).map(|_| seeds.collect()))
}

fn seed_variables_test() -> Trial {
    Trial::test("madsim_variables_select_the_seeds", || {
        let seeds = |seed: Option<&str>, count: Option<&str>| {
            seeds_from(|name| {
                if name == "MADSIM_TEST_SEED" {
                    seed
                } else {
                    count
                }
                .map(str::to_owned)
            })
        };
        assert_eq!(seeds(None, None), Ok(None));
        assert_eq!(seeds(Some("7"), None), Ok(Some(vec![7])));
        assert_eq!(seeds(Some("7"), Some("2")), Ok(Some(vec![7, 8])));
        assert!(
            seeds(Some("x"), None)
                .unwrap_err()
                .contains("MADSIM_TEST_SEED")
        );
        Ok(())
    })
}

fn test_name(kind: &str, scenario: &Scenario, rest: &str) -> String {
    format!("{kind}::{}::{rest}", scenario.plan.name)
}

fn pinned_seeds(scenario: &Scenario) -> &[u64] {
    match &scenario.plan.seeds[..] {
        [] => &[1],
        seeds => seeds,
    }
}

fn describe(scenario: &Scenario, run: &FinishedRun) -> String {
    let (name, mut text) = (run_name::of(&scenario.file, &run.name()), Vec::new());
    let options = run
        .bug
        .map(|bug| format!(" --bug {bug}"))
        .unwrap_or_default();
    RunDescription::of_run(&name, run, "cargo run --", &options)
        .print(&mut text)
        .unwrap();
    String::from_utf8(text).unwrap()
}

/// The runs of a scenario with default options. Several tests need the same runs, so each is made only once.
struct CleanRuns {
    scenario: Scenario,
    by_seed: Mutex<BTreeMap<u64, Arc<OnceLock<CleanRun>>>>,
}

#[derive(Clone)]
struct CleanRun {
    trace_hash: u64,
    result: Result<(), Failed>,
}

impl CleanRuns {
    fn of(scenario: &Scenario) -> Arc<CleanRuns> {
        Arc::new(CleanRuns {
            scenario: scenario.clone(),
            by_seed: Mutex::default(),
        })
    }

    fn get(&self, seed: u64) -> CleanRun {
        let slot = Arc::clone(self.by_seed.lock().unwrap().entry(seed).or_default());
        let simulate = || {
            let spec = RunSpec {
                plan: Arc::clone(&self.scenario.plan),
                seed,
                options: RunOptions::default(),
            };
            let run = test(&spec, pinned_seeds(&self.scenario));
            CleanRun {
                trace_hash: run.trace_hash,
                result: match run.verdict.kind {
                    VerdictKind::Ok => Ok(()),
                    _ => Err(describe(&self.scenario, &run).into()),
                },
            }
        };
        slot.get_or_init(simulate).clone()
    }
}

/// Returns one test for each of `seeds`, which checks that the scenario passes without a planted bug.
fn passing_tests(
    scenario: &Scenario,
    seeds: &[u64],
    runs: &Arc<CleanRuns>,
) -> impl Iterator<Item = Trial> {
    seeds.iter().map(|&seed| {
        let runs = Arc::clone(runs);
        let name = test_name("passes", scenario, &format!("seed_{seed}"));
        Trial::test(name, move || runs.get(seed).result)
    })
}

/// Builds a test for each planted bug of this build that the scenario must show. It runs the scenario's first seed with the bug
/// enabled. One of the bug's general properties must detect it, in the checker's fast mode and in its full mode, which
/// only the nightly run uses for more than the scenario's first bug. The stored history must give the finding of its run.
fn bug_detection_tests(scenario: &Scenario) -> impl Iterator<Item = Trial> {
    let bugs_of = |ExpectedBug { bug, by }| {
        Bug::named(&bug)
            .into_iter()
            .map(move |bug| (bug, by.clone()))
    };
    let bugs = scenario.plan.expected_bugs().into_iter().flat_map(bugs_of);
    bugs.enumerate().map(|(number, (bug, by))| {
        let (scenario, brief) = (scenario.clone(), thorough(number > 0, false));
        Trial::test(test_name("finds", &scenario, bug.slug()), move || {
            let options = RunOptions {
                bug: Some(bug),
                brief,
                ..RunOptions::default()
            };
            let mut run = run(&scenario.plan, pinned_seeds(&scenario)[0], &options);
            expect_detection(&scenario, &run, bug, &by)?;
            let file = tempfile::NamedTempFile::new()?;
            save_history(&file, &run.history)?;
            let stored = load_history(&file)?;
            let effort = if brief { Effort::Brief } else { Effort::Full };
            assert_eq!(judge(&stored, effort).verdict, run.verdict);
            // The checker derives these violations from the calls, so the simulator must not have recorded them.
            if let Some("P23" | "P30" | "P31" | "P35" | "P36") = run.verdict.property.as_deref() {
                let recorded = stored
                    .end()
                    .and_then(Result::err)
                    .and_then(|it| it.property.as_ref());
                assert_ne!(recorded, run.verdict.property.as_ref());
            }
            run.verdict = judge(&stored, Effort::Brief).verdict;
            expect_detection(&scenario, &run, bug, &by)
        })
    })
}

/// Checks that the verdict of `run` names a property of `bug`, and first a call by one of the clients `by`, if any.
fn expect_detection(
    scenario: &Scenario,
    run: &FinishedRun,
    bug: Bug,
    by: &[String],
) -> Result<(), Failed> {
    if run.shows(bug, by) {
        return Ok(());
    }
    let (expected, got) = (bug.properties().join(" or "), describe(scenario, run));
    Err(
        format!("expected a violation of {expected} by one of the clients {by:?}, got\n{got}")
            .into(),
    )
}

/// Builds a test which runs the scenario's first seed without a log, then another seed, and then the first seed with a
/// log at trace level. Only the same seed may give the same trace hash, and no password may appear in the log or in
/// the history.
fn determinism_and_secrets_test(scenario: &Scenario, runs: Arc<CleanRuns>) -> Trial {
    let scenario = scenario.clone();
    let name = test_name("repeats", &scenario, "same_hash_and_no_secrets");
    Trial::test(name, move || {
        let seed = pinned_seeds(&scenario)[0];
        let first = runs.get(seed).trace_hash;
        let other = scenario.plan.seeds.iter().copied().find(|it| *it != seed);
        // The scenarios with a single seed are the slow ones.
        let other = other.or(thorough(None, Some(seed.wrapping_add(1))));
        if other.is_some_and(|other| runs.get(other).trace_hash == first) {
            return Err("two different seeds produced the same trace hash".into());
        }
        // These two libraries log every frame and every poll, which takes several times as long as the run.
        let level = match scenario.plan.name.starts_with("race-") {
            true => "trace",
            false => thorough("trace,h2=info,madsim=info", "trace"),
        };
        let lines = LogBuffer::default();
        let written = lines.clone();
        let options = RunOptions {
            log: Some(log_lines::to(level, move || written.clone())),
            // A brief run must have the same hash too. A full one adds the raft messages to the searched history.
            brief: thorough(true, false),
            ..RunOptions::default()
        };
        let logged = run(&scenario.plan, seed, &options);
        if logged.trace_hash != first {
            return Err("the same seed produced another trace hash with the log enabled".into());
        }
        expect_no_password(&lines.text(), &logged)
    })
}

fn expect_no_password(log: &str, run: &FinishedRun) -> Result<(), Failed> {
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("history.jsonl");
    save_history(&file, &run.history)?;
    for (name, text) in [("log", log), ("history", &std::fs::read_to_string(&file)?)] {
        if text.is_empty() {
            return Err(format!("cannot search for passwords: the {name} is empty").into());
        }
        if memchr::memmem::find(text.as_bytes(), PASSWORD_MARKER.as_bytes()).is_some() {
            return Err(format!("the {name} contains a password").into());
        }
    }
    Ok(())
}

/// Builds a test which checks that a scenario or the slice of the matrix shows every planted bug, and that the entries of
/// bugs name only scenarios, clients and profiles that exist.
fn bug_coverage_test(scenarios: &[Scenario]) -> Trial {
    let plans = Vec::from_iter(scenarios.iter().map(|it| Arc::clone(&it.plan)));
    Trial::test("finds::every_bug_has_a_scenario", move || {
        let listed = include_str!("../mutants/auth-bugs.txt").lines();
        let is_in_slice = |name: &str| listed.clone().any(|it| it == name);
        for bug in Bug::ALL {
            let is_shown = plans.iter().any(|plan| plan.is_expected_to_show(bug));
            let name = bug.slug();
            assert!(
                is_shown || is_in_slice(name),
                "neither a scenario nor the slice shows {name}"
            );
        }
        for line in listed.clone().filter(|it| !it.starts_with('#')) {
            check_bug_name(line.split(':').next().unwrap())?;
        }
        for BugEntry {
            name,
            scenarios,
            profile,
        } in &*BUG_ENTRIES
        {
            assert!(FuzzProfile::named(profile).is_some(), "{name}: {profile}");
            assert!(
                !scenarios.is_empty() || is_in_slice(name),
                "neither a scenario nor the slice shows {name}"
            );
            for scenario in scenarios {
                let mut plan = Plan::clone(&scenarios::named(&scenario.name)?.plan);
                plan.shows = plan.expected_bugs();
                plan.check().map_err(|error| format!("{name}: {error}"))?;
            }
        }
        Ok(())
    })
}

/// In-memory buffer for log output. Clones share the same buffer.
#[derive(Clone, Default)]
struct LogBuffer(Arc<Mutex<Vec<u8>>>);

impl LogBuffer {
    fn text(&self) -> String {
        String::from_utf8_lossy(&self.0.lock().unwrap()).into_owned()
    }
}

impl Write for LogBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
