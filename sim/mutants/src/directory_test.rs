//! Tests mutants of the code that reads etcd's data directories. The test generates a directory with the real etcd, and
//! compares what the real server reads from it with what etcd has after a restart.

use crate::error::MutantsError;
use crate::outcome::{GeneratedPlan, RunOutcome, RunVerdict};
use crate::search::PlanRunner;
use std::fs;
use std::io;
use std::path::PathBuf;
use std::process::{Command, Stdio};

const TEST: &str = "migration::etcd_takeover::replay::generated_etcd_directory_gives_the_same_data_and_members_as_a_restart_of_etcd";

/// Limit of real time for one directory, in seconds. The test's own timeouts are shorter.
const TIME_LIMIT: &str = "180";

/// Exit code of a test program whose test has failed.
const TEST_FAILED: i32 = 101;

/// Returns an error unless etcd is installed. Without etcd, the test would pass without running the server.
pub(crate) fn require_etcd() -> Result<(), MutantsError> {
    let version = Command::new("etcd").arg("--version").output();
    let problem =
        |error| format!("{error}; the unsimulated code is tested against the etcd in PATH");
    version
        .map(drop)
        .map_err(|error| MutantsError::program("etcd", problem(error)))
}

/// Runs the test for one directory at a time.
pub(crate) struct DirectoryTest {
    program: PathBuf,
}

impl DirectoryTest {
    /// `program` contains the tests of the real server.
    pub(crate) fn new(program: PathBuf) -> Self {
        DirectoryTest { program }
    }

    fn run_test(&self, seed: u64, mutants: &[usize]) -> io::Result<RunOutcome> {
        // `src/hooks/mutant.rs` describes the files in this folder.
        let switches = tempfile::tempdir()?;
        for number in mutants {
            fs::write(switches.path().join(format!("{number}.active")), "")?;
        }
        // `timeout` also ends the servers that the test has started.
        let output = Command::new("timeout")
            .arg(TIME_LIMIT)
            .arg(&self.program)
            .args(["--exact", TEST])
            .env("GATEHOUSE_ETCD_SEED", seed.to_string())
            .env("GATEHOUSE_ETCD_KILLS", "1")
            .env("GATEHOUSE_MUTANT_SWITCHES", switches.path())
            .stdin(Stdio::null())
            .output()?;
        let printed = String::from_utf8_lossy(&output.stdout);
        let verdict = match output.status.code() {
            Some(0) if printed.contains(" 1 passed;") => RunVerdict::Ok,
            Some(0) => return Err(io::Error::other(format!("there is no test {TEST}"))),
            Some(TEST_FAILED) => RunVerdict::Violation,
            _ => RunVerdict::OutOfTime,
        };
        let mut outcome = RunOutcome::without_details(verdict);
        outcome.property = Some("the comparison with etcd".to_owned());
        let mut from_panic = printed
            .lines()
            .skip_while(|line| !line.contains("panicked at"));
        outcome.sentence = from_panic.nth(1).unwrap_or_default().to_owned();
        for file in fs::read_dir(&switches)? {
            let name = file?.file_name();
            let number = name.to_str().and_then(|name| name.strip_suffix(".reached"));
            outcome
                .reached
                .extend(number.and_then(|number| number.parse::<usize>().ok()));
        }
        outcome.reached.sort_unstable();
        Ok(outcome)
    }
}

impl PlanRunner for DirectoryTest {
    fn run(&mut self, plan: GeneratedPlan, mutants: &[usize]) -> Result<RunOutcome, MutantsError> {
        let outcome = self.run_test(plan.seed, mutants);
        outcome.map_err(|error| MutantsError::program(&self.program.display().to_string(), error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalogue::repository_root;
    use crate::worker::tests::write_script;

    #[test]
    fn outcome_has_the_verdict_and_the_reached_mutants() {
        let script = r#"#!/bin/sh
            cd "$GATEHOUSE_MUTANT_SWITCHES" && touch 10.reached 9.reached
            if [ -e 9.active ]; then printf 'panicked at a.rs\nseed %s differs' "$GATEHOUSE_ETCD_SEED"; exit 101; fi
            if [ -e 10.active ]; then echo 'ok. 0 passed;'; else echo 'ok. 1 passed;'; fi"#;
        let (_directory, program) = write_script(script);
        let test = DirectoryTest::new(program);
        let passed = test.run_test(4, &[]).unwrap();
        assert_eq!(
            (passed.verdict, passed.reached),
            (RunVerdict::Ok, vec![9, 10])
        );
        let failed = test.run_test(4, &[9]).unwrap();
        assert_eq!(
            (failed.verdict, &*failed.sentence),
            (RunVerdict::Violation, "seed 4 differs")
        );
        assert!(
            test.run_test(4, &[10])
                .unwrap_err()
                .to_string()
                .contains("there is no test")
        );
    }

    #[test]
    fn named_test_exists() {
        let source = fs::read_to_string(
            repository_root().join("tests/it/migration/etcd_takeover/replay.rs"),
        );
        assert!(source.unwrap().contains(TEST.rsplit(':').next().unwrap()));
    }
}
