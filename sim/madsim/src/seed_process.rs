//! Starts the test's program again to run one seed, and reads its result.

use crate::fault_selection::FAULTS;
use crate::repeat_command::SEED;
use std::env;
use std::io::{self, Read as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::time::Duration;

/// Variable that tells the process of a seed which of the test's calls of `simulate` it runs.
pub(crate) const CALL: &str = "GATEHOUSE_MADSIM_CALL";

/// Exit code of a seed that has passed. The test harness also exits with 0 if it has run nothing.
pub(crate) const PASSED: i32 = 77;

/// First words of the report of a failure.
pub(crate) const REPORT_HEADING: &str = "The last faults and changes of access";

/// The output of a seed that has passed, or its failure.
pub(crate) type RunResult = Result<String, Failure>;

pub(crate) struct Failure {
    pub(crate) output: String,
    /// IDs of the faults that `inject_faults` has caused.
    pub(crate) faults: Vec<String>,
}

impl Failure {
    pub(crate) fn without_faults(output: String) -> Failure {
        let faults = Vec::new();
        Failure { output, faults }
    }

    /// Separates the output of a failed process from the list of faults that ends it.
    fn parse(output: &str) -> Failure {
        let (output, faults) = output
            .rsplit_once(&format!("{FAULTS}="))
            .unwrap_or((output, ""));
        let faults = faults.lines().next().unwrap_or_default();
        Failure {
            output: output.to_owned(),
            faults: faults.split_terminator(',').map(Into::into).collect(),
        }
    }

    /// Returns the place in the source at which the test has panicked.
    pub(crate) fn location(&self) -> Option<&str> {
        self.output.rsplit_once(" panicked at ")?.1.lines().next()
    }

    /// Returns the report without the test's own output, which may have thread IDs and real times.
    pub(crate) fn report(&self) -> Option<&str> {
        Some(self.output.rsplit_once(REPORT_HEADING)?.1)
    }
}

/// One call of `simulate`.
pub(crate) struct Simulation<'a> {
    pub(crate) test: &'a str,
    pub(crate) call: &'a str,
}

impl Simulation<'_> {
    /// Runs `seed`. `faults` replaces the value of [`FAULTS`]. After the real time `limit`, the run fails without a report.
    pub(crate) fn run(
        &self,
        seed: u64,
        faults: Option<&str>,
        limit: Option<Duration>,
    ) -> RunResult {
        let cannot_start = |error| format!("cannot start the test: {error}");
        self.run_process(seed, faults, limit)
            .map_err(|error| Failure::without_faults(cannot_start(error)))?
    }

    fn run_process(
        &self,
        seed: u64,
        faults: Option<&str>,
        limit: Option<Duration>,
    ) -> io::Result<RunResult> {
        let (mut reader, writer) = io::pipe()?;
        let mut process = own_program(limit)?
            .arg(self.test)
            .args(["--exact", "--include-ignored", "--nocapture", "--quiet"])
            .env(CALL, self.call)
            .env(SEED, seed.to_string())
            .envs(faults.map(|faults| (FAULTS, faults)))
            .stdin(Stdio::null())
            .stdout(writer.try_clone()?)
            .stderr(writer)
            .spawn()?;
        let mut output = Vec::new();
        reader.read_to_end(&mut output)?;
        let output = String::from_utf8_lossy(&output).replacen("\nrunning 1 test\n", "", 1);
        let status = process.wait()?;
        Ok(match status.code() {
            Some(PASSED) => Ok(output),
            Some(1) => Err(Failure::parse(&output)),
            _ => Err(Failure::without_faults(format!(
                "{output}the process did not finish the simulation ({status})\n"
            ))),
        })
    }
}

/// Returns a command for this program that ends after `limit`, and has no address randomisation unless a container forbids
/// that. `hashbrown` and `ahash` mix addresses into the seeds of their hash tables.
#[expect(unsafe_code, reason = "the standard library has neither system call")]
fn own_program(limit: Option<Duration>) -> io::Result<Command> {
    // An alarm of zero seconds is none.
    let seconds = limit.map_or(0, |it| u32::try_from(it.as_secs() + 1).unwrap_or(u32::MAX));
    let prepare = move || {
        // SAFETY: the system call takes no pointer.
        unsafe { libc::personality(libc::ADDR_NO_RANDOMIZE as libc::c_ulong) };
        // SAFETY: the system call takes no pointer.
        unsafe { libc::alarm(seconds) };
        Ok(())
    };
    let mut command = Command::new(env::current_exe()?);
    // SAFETY: the closure only makes system calls, which is allowed between `fork` and `exec`.
    unsafe { command.pre_exec(prepare) };
    Ok(command)
}
