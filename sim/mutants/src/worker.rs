//! Runs plans in a child process of the mutated simulator, because a mutant may loop forever or abort the process.

use crate::error::MutantsError;
use crate::outcome::{GeneratedPlan, RunOutcome, RunVerdict};
use crate::search::PlanRunner;
use serde_json::json;
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::Duration;

/// Limit for the address space of a child process, which stops a mutant that allocates without end.
const ADDRESS_SPACE_MAX: u64 = 8 << 30;

/// Runs one plan at a time in a child process, and replaces the process if it fails.
pub(crate) struct SimulatorWorker {
    program: PathBuf,
    time_limit: Duration,
    process: Option<WorkerProcess>,
}

impl SimulatorWorker {
    /// Returns a worker that gives each run of `program` at most `time_limit`.
    pub(crate) fn new(program: PathBuf, time_limit: Duration) -> Self {
        SimulatorWorker {
            program,
            time_limit,
            process: None,
        }
    }

    fn error(&self, problem: impl ToString) -> MutantsError {
        MutantsError::program(&self.program.display().to_string(), problem)
    }

    fn start(&self) -> Result<WorkerProcess, MutantsError> {
        let mut command = Command::new(&self.program);
        command
            .arg("mutant-worker")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null());
        let mut child = command.spawn().map_err(|error| self.error(error))?;
        let (Some(requests), Some(output)) = (child.stdin.take(), child.stdout.take()) else {
            return Err(self.error("the process has no pipes"));
        };
        if let Ok(pid) = child.id().try_into() {
            // This fails only if a lower limit is in force already.
            let _ = rlimit::prlimit(
                pid,
                rlimit::Resource::AS,
                Some((ADDRESS_SPACE_MAX, ADDRESS_SPACE_MAX)),
                None,
            );
        }
        let (sender, responses) = mpsc::channel();
        thread::spawn(move || {
            BufReader::new(output)
                .lines()
                .map_while(Result::ok)
                .try_for_each(|line| sender.send(line))
        });
        Ok(WorkerProcess {
            child,
            requests,
            responses,
        })
    }
}

impl PlanRunner for SimulatorWorker {
    fn run(&mut self, plan: GeneratedPlan, mutants: &[usize]) -> Result<RunOutcome, MutantsError> {
        let mut process = self.process.take().map_or_else(|| self.start(), Ok)?;
        let request = json!({ "profile": plan.profile, "seed": plan.seed, "mutants": mutants });
        writeln!(process.requests, "{request}").map_err(|error| self.error(error))?;
        match process.responses.recv_timeout(self.time_limit) {
            Ok(line) => {
                let outcome: RunOutcome =
                    serde_json::from_str(&line).map_err(|error| self.error(error))?;
                // A run that ends in a panic leaks its simulated machines, and so does one that madsim aborts as stuck.
                let has_leaked = outcome.verdict == RunVerdict::Stuck
                    || outcome.property.as_deref() == Some("panic");
                self.process = (!has_leaked).then_some(process);
                Ok(outcome)
            }
            Err(RecvTimeoutError::Timeout) => {
                Ok(RunOutcome::without_details(RunVerdict::OutOfTime))
            }
            Err(RecvTimeoutError::Disconnected) => {
                Ok(RunOutcome::without_details(RunVerdict::Crash))
            }
        }
    }
}

/// A running child process, which is killed when this value is dropped.
struct WorkerProcess {
    child: Child,
    requests: ChildStdin,
    responses: Receiver<String>,
}

impl Drop for WorkerProcess {
    fn drop(&mut self) {
        // Both calls fail only if the process has ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Returns an executable file with `script`, and the temporary directory that holds it.
    pub(crate) fn write_script(script: &str) -> (tempfile::TempDir, PathBuf) {
        let directory = tempfile::tempdir().unwrap();
        let program = directory.path().join("script");
        // Another process writes the script: a file that this process has open for writing while another test forks
        // cannot be executed.
        let mut writer = Command::new("sh");
        writer.args(["-c", r#"printf %s "$0" >"$1" && chmod +x "$1""#, script]);
        assert!(writer.arg(&program).status().unwrap().success());
        (directory, program)
    }

    #[test]
    fn worker_continues_after_a_hang_and_after_a_crash() {
        let script = r#"#!/bin/sh
            while read -r request; do case $request in
                *'[1]'*) read -r never ;;
                *'[2]'*) exit 1 ;;
                *) echo '{"verdict": "ok", "reached": [7]}' ;;
            esac; done"#;
        let (_directory, program) = write_script(script);
        let mut worker = SimulatorWorker::new(program, Duration::from_secs(2));
        let verdicts = [1, 0, 2, 0].map(|mutant| {
            worker
                .run(
                    GeneratedPlan {
                        profile: "auth",
                        seed: 1,
                    },
                    &[mutant],
                )
                .unwrap()
                .verdict
        });
        assert_eq!(
            verdicts,
            [
                RunVerdict::OutOfTime,
                RunVerdict::Ok,
                RunVerdict::Crash,
                RunVerdict::Ok
            ]
        );
    }
}
