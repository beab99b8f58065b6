//! Runs every scenario on its pinned seeds, which are the seeds listed in its file. Each planted bug that a scenario
//! lists is run on the first of these seeds. Further tests check determinism and that no password leaks. Each case is a
//! separately named test, so that a failure identifies the case. `MADSIM_TEST_SEED` and `MADSIM_TEST_NUM` replace the
//! pinned seeds of the runs without a planted bug.

#![expect(clippy::unwrap_used, reason = "tests panic on unexpected errors")]

use gatehouse::planted::Bug;
use gatehouse_judge::history_file::save_history;
use gatehouse_judge::record::HistoryEventKind;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_sim::plan::ExpectedBug;
use gatehouse_sim::plan::scenarios::{self, Scenario};
use gatehouse_sim::run::{FinishedRun, PASSWORD_MARKER, RunOptions, log_lines, run};
use libtest_mimic::{Arguments, Failed, Trial};
use std::error::Error;
use std::io::{self, Write};
use std::process::ExitCode;
use std::sync::{Arc, Mutex};

fn main() -> ExitCode {
    log_lines::report_panics();
    let arguments = Arguments::from_args();
    match trials() {
        Ok(trials) => libtest_mimic::run(&arguments, trials).exit_code(),
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn trials() -> Result<Vec<Trial>, Box<dyn Error>> {
    let scenarios = scenarios::all()?;
    let chosen = seeds_from(|name| std::env::var(name).ok())?;
    let mut trials: Vec<Trial> = Vec::new();
    for scenario in &scenarios {
        let seeds = chosen.as_ref().unwrap_or(&scenario.plan.seeds);
        trials.extend(passing_tests(scenario, seeds));
        trials.extend(bug_detection_tests(scenario));
        trials.push(determinism_test(scenario));
        trials.push(password_leak_test(scenario));
    }
    trials.push(bug_coverage_test(&scenarios));
    trials.push(seed_variables_test());
    // A minimised plan reproduces its bug only with its own seed.
    for found in scenarios::found()? {
        trials.extend(passing_tests(&found, &found.plan.seeds));
    }
    Ok(trials)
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

fn first_seed(scenario: &Scenario) -> Result<u64, Failed> {
    Ok(*scenario
        .plan
        .seeds
        .first()
        .ok_or("the scenario pins no seed")?)
}

fn describe_verdict(run: &FinishedRun) -> String {
    format!(
        "{:?} {:?}: {}",
        run.verdict.kind, run.verdict.property, run.verdict.sentence
    )
}

/// Returns one test for each of `seeds`, which checks that the scenario passes without a planted bug.
fn passing_tests(scenario: &Scenario, seeds: &[u64]) -> impl Iterator<Item = Trial> {
    seeds.iter().map(|&seed| {
        let plan = Arc::clone(&scenario.plan);
        Trial::test(
            test_name("passes", scenario, &format!("seed_{seed}")),
            move || {
                let run = run(&plan, seed, &RunOptions::default());
                match run.verdict.kind {
                    VerdictKind::Ok => Ok(()),
                    _ => Err(describe_verdict(&run).into()),
                }
            },
        )
    })
}

/// Builds two tests for each planted bug that the scenario file lists. Both run the scenario's first seed with the bug
/// enabled, and require that the bug is detected. They differ in the checks that may detect it:
///
/// - one test uses only the correctness properties that apply to every run;
/// - the other also uses the expected outcomes written in the scenario file.
fn bug_detection_tests(scenario: &Scenario) -> impl Iterator<Item = Trial> {
    let bugs_of = |shown: &ExpectedBug| {
        let by = shown.by.clone();
        Bug::named(&shown.bug)
            .into_iter()
            .map(move |bug| (bug, by.clone()))
    };
    let bugs = scenario.plan.shows.iter().flat_map(bugs_of);
    bugs.flat_map(|(bug, by)| [(bug, by.clone(), false), (bug, by, true)])
        .map(|(bug, by, general)| {
            let scenario = scenario.clone();
            let mode = if general { "general" } else { "scenario" };
            let name = test_name("finds", &scenario, &format!("{}::{mode}", bug.slug()));
            Trial::test(name, move || {
                let seed = first_seed(&scenario)?;
                let run = run(
                    &scenario.plan,
                    seed,
                    &RunOptions {
                        bug: Some(bug),
                        general,
                        // The linearizability search is the slowest part, so only one of the two variants runs it.
                        brief: general,
                        ..RunOptions::default()
                    },
                );
                let property = run.verdict.property.as_deref().unwrap_or_default();
                let client = run
                    .verdict
                    .calls
                    .first()
                    .and_then(|call| caller(&run, *call));
                let is_expected_client =
                    by.is_empty() || client.is_some_and(|name| by.iter().any(|by| by == name));
                if run.found_bug() && bug.properties().contains(&property) && is_expected_client {
                    Ok(())
                } else {
                    let expected = bug.properties().join(" or ");
                    Err(format!(
                        "expected a violation of {expected} by one of the clients {by:?}, got {}",
                        describe_verdict(&run)
                    )
                    .into())
                }
            })
        })
}

/// Returns the name of the client that made the call with this number.
fn caller(run: &FinishedRun, number: u64) -> Option<&str> {
    run.history
        .events
        .iter()
        .find_map(|event| match &event.what {
            HistoryEventKind::Invoke { call, client, .. } if *call == number => Some(&**client),
            _ => None,
        })
}

/// Returns a determinism test for the scenario. The same seed must always produce the same trace hash, with or without
/// logging and regardless of earlier runs in the process. A different seed must produce a different hash.
fn determinism_test(scenario: &Scenario) -> Trial {
    let scenario = scenario.clone();
    Trial::test(test_name("repeats", &scenario, "same_hash"), move || {
        let seed = first_seed(&scenario)?;
        let hash = |seed, options: &RunOptions| run(&scenario.plan, seed, options).trace_hash;
        let quiet = RunOptions {
            brief: true,
            ..RunOptions::default()
        };
        let logged = RunOptions {
            log: Some(log_lines::to("trace", io::sink)),
            ..RunOptions::default()
        };
        let first = hash(seed, &quiet);
        let other = hash(seed.wrapping_add(1), &quiet);
        if hash(seed, &quiet) != first {
            return Err("the same seed produced different trace hashes".into());
        }
        if hash(seed, &logged) != first {
            return Err("enabling the log changed the trace hash".into());
        }
        if other == first {
            return Err("two different seeds produced the same trace hash".into());
        }
        Ok(())
    })
}

/// Builds a test which checks that no password appears in the scenario's history or in Gatehouse's log. The test
/// enables logging at trace level.
fn password_leak_test(scenario: &Scenario) -> Trial {
    let scenario = scenario.clone();
    Trial::test(
        test_name("keeps_secrets", &scenario, "log_and_history"),
        move || {
            let lines = LogBuffer::default();
            let written = lines.clone();
            let log = log_lines::to("warn,gatehouse=trace,gatehouse_sim=trace", move || {
                written.clone()
            });
            let options = RunOptions {
                log: Some(log),
                ..RunOptions::default()
            };
            let run = run(&scenario.plan, first_seed(&scenario)?, &options);
            let directory = tempfile::tempdir().map_err(|error| error.to_string())?;
            let file = directory.path().join("history.jsonl");
            save_history(&file, &run.history).map_err(|error| error.to_string())?;
            let history = std::fs::read_to_string(&file).map_err(|error| error.to_string())?;
            let log = lines.text();
            if log.is_empty() || history.is_empty() {
                return Err("cannot search for passwords: the log or the history is empty".into());
            }
            if log.contains(PASSWORD_MARKER) {
                return Err("the log contains a password".into());
            }
            if history.contains(PASSWORD_MARKER) {
                return Err("the history contains a password".into());
            }
            Ok(())
        },
    )
}

/// Builds a test which checks that every planted bug is covered by a scenario. A scenario covers a bug if it lists the
/// bug in its `shows` field.
fn bug_coverage_test(scenarios: &[Scenario]) -> Trial {
    let shown: Vec<Bug> = scenarios
        .iter()
        .flat_map(|scenario| &scenario.plan.shows)
        .flat_map(|shown| Bug::named(&shown.bug))
        .collect();
    Trial::test("finds::every_bug_has_a_scenario", move || {
        let uncovered: Vec<&str> = Bug::ALL
            .into_iter()
            .filter(|bug| !shown.contains(bug))
            .map(Bug::slug)
            .collect();
        if uncovered.is_empty() {
            Ok(())
        } else {
            Err(format!(
                "no scenario covers these planted bugs: {}",
                uncovered.join(", ")
            )
            .into())
        }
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
