//! Runs every scenario on its pinned seeds, which are the seeds listed in its file. Each planted bug that a scenario
//! lists is run on the first of these seeds. Further tests check determinism and that no password leaks. Each case is a
//! separately named test, so that a failure identifies the case.

#![expect(clippy::unwrap_used, reason = "tests panic on unexpected errors")]

use gatehouse::planted::Bug;
use gatehouse_judge::history_file::save_history;
use gatehouse_judge::record::What;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_sim::plan::ExpectedBug;
use gatehouse_sim::plan::scenarios::{self, Scenario};
use gatehouse_sim::run::{FinishedRun, PASSWORD_MARKER, RunOptions, log_lines, run};
use libtest_mimic::{Arguments, Failed, Trial};
use std::io::{self, Write};
use std::process::ExitCode;
use std::sync::{Arc, Mutex};

fn main() -> ExitCode {
    log_lines::report_panics();
    let arguments = Arguments::from_args();
    let scenarios = match scenarios::all() {
        Ok(scenarios) => scenarios,
        Err(error) => {
            eprintln!("{error}");
            return ExitCode::FAILURE;
        }
    };
    let mut trials: Vec<Trial> = Vec::new();
    for scenario in &scenarios {
        trials.extend(pinned_seed_tests(scenario));
        trials.extend(bug_detection_tests(scenario));
        trials.push(determinism_test(scenario));
        trials.push(password_leak_test(scenario));
    }
    trials.push(bug_coverage_test(&scenarios));
    match scenarios::found() {
        Ok(found) => trials.extend(found.iter().flat_map(pinned_seed_tests)),
        Err(error) => {
            eprintln!("{error}");
            return ExitCode::FAILURE;
        }
    }
    libtest_mimic::run(&arguments, trials).exit_code()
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

/// Returns one test for each seed listed in the scenario file. Each test checks that the scenario passes without a
/// planted bug.
fn pinned_seed_tests(scenario: &Scenario) -> impl Iterator<Item = Trial> {
    scenario.plan.seeds.clone().into_iter().map(|seed| {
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

/// Builds two tests for each planted bug that the scenario file lists. Both tests run the scenario's first seed with
/// the bug enabled, and require that the bug is detected. One test also checks the expectations written in the scenario
/// file, and the other ignores them.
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
            What::Invoke { call, client, .. } if *call == number => Some(&**client),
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
        let other = hash(seed + 1, &quiet);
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
