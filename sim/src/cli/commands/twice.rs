//! The `twice` command: checks determinism by executing the same runs in two processes and comparing their trace hashes
//! (a hash of all events of a run). One process has logging disabled and executes one run at a time. The other logs
//! everything and executes two runs at a time, in reverse order.

use super::run::print_verdict;
use super::{CommandError, ExitStatus};
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::etcd;
use crate::cli::interrupt::InterruptFlag;
use crate::cli::options::OutputFormat;
use crate::cli::output::json_line;
use crate::cli::report_directory::bug_suffix;
use crate::cli::seed_args::SeedArgs;
use gatehouse_sim::fuzz::FuzzProfile;
use gatehouse_sim::plan::scenarios::Scenario;
use gatehouse_sim::run_name;
use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::io::{self, Read as _, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::thread;
use std::time::Duration;

const INTERRUPT_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Settings of one child process of the `twice` command. That command checks determinism by executing the same runs in
/// two child processes. The two get different settings on purpose, for example for logging, to show that these settings
/// do not affect a run.
struct ChildProcessConfig {
    name: &'static str,
    jobs: &'static str,
    /// Log filter of the child process. The determinism check enables full logging in one of its two child processes,
    /// to show that logging does not change a run. The log output itself is discarded.
    log: &'static str,
    /// Whether the child process executes the runs in reverse order. Reversing the order tests that a run leaves no
    /// state in the process that affects the next run.
    backwards: bool,
}

const CHILD_CONFIGS: [ChildProcessConfig; 2] = [
    ChildProcessConfig {
        name: "one run at a time, no logging",
        jobs: "1",
        log: "off",
        backwards: false,
    },
    ChildProcessConfig {
        name: "two runs at a time, full logging, reverse order",
        jobs: "2",
        log: "gatehouse=trace,trace",
        backwards: true,
    },
];

/// Result of one run, as a child process of the `twice` command prints it in JSON. It holds only the fields that are
/// needed to compare the results of the two child processes.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
struct ChildProcessRunResult {
    scenario: String,
    seed: u64,
    bug: Option<String>,
    verdict: String,
    trace_hash: String,
    ops: u64,
    virtual_ms: u64,
}

/// Runs the `twice` command, which checks determinism. It executes each run once in each of two child processes, and
/// compares the two results.
///
/// # Errors
/// Returns an error if the arguments are invalid, a child process cannot be started or fails, or stdout cannot be
/// written.
pub(crate) fn execute(
    files: &[PathBuf],
    profile: Option<FuzzProfile>,
    seed_args: &SeedArgs,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    let mut scenarios = Vec::new();
    let command_args: Vec<OsString> = if let Some(profile) = profile {
        args.generator(profile).map(drop)?;
        ["fuzz", "--no-shrink", "--profile", profile.name()]
            .map(OsString::from)
            .into()
    } else {
        // Load the scenarios here too, so that invalid input is reported once and in full.
        scenarios = super::run::scenarios(files, args)?;
        let files = files.iter().map(|file| file.clone().into_os_string());
        [OsString::from("run")].into_iter().chain(files).collect()
    };
    let interrupt = InterruptFlag::install()?;
    let scratch = ScratchDirectory::new(args)?;
    let seeds = seed_arguments(seed_args);
    let [mut first, second] = run_children(&command_args, &seeds, args, &scratch, &interrupt)?;
    let is_interrupted = interrupt.is_set();
    if is_interrupted {
        // The second process has begun at the end.
        let own = scenarios
            .iter()
            .map(|it| super::run::seeds(seed_args, it).len());
        let generated = profile.and(seed_args.given()).map_or(0, Iterator::count);
        let total = (own.sum::<usize>() + generated) * args.bug_runs().len();
        first.drain(..first.len().min(total.saturating_sub(second.len())));
    } else if first.len() != second.len() || first.is_empty() {
        let (one, other) = (first.len(), second.len());
        return Err(CommandError::Usage(format!(
            "cannot compare the two child processes: one reported {one} runs and the other {other}; use the `run` \
             command to investigate"
        )));
    }
    for (one, other) in first.iter().zip(&second) {
        if one != other {
            print_mismatch(one, other, &scenarios, args, out)?;
            if args.format == OutputFormat::Text && !is_interrupted {
                print_first_difference(one, &command_args, args, &scratch, &interrupt, out)?;
            }
            return print_verdict(
                ExitStatus::Nondeterminism,
                false,
                "the same seed gave two different runs",
                args,
                out,
            );
        }
        if args.format == OutputFormat::Json {
            json_line(out, one)?;
        }
    }
    let same = format!(
        "{}, each with the same trace hash in both processes",
        gatehouse_plans::plural::counted(first.len() as u64, "run")
    );
    if is_interrupted {
        return print_verdict(
            ExitStatus::Undecided,
            false,
            &format!("interrupted after {same}"),
            args,
            out,
        );
    }
    print_verdict(ExitStatus::Success, false, &same, args, out)
}

fn seed_arguments(seed_args: &SeedArgs) -> Vec<String> {
    match seed_args.given() {
        Some(range) => vec![
            "--seeds".to_owned(),
            format!("{}..{}", range.start(), range.end()),
        ],
        None => Vec::new(),
    }
}

/// Runs both child processes concurrently and returns their results. The processes share no state.
fn run_children(
    command_args: &[OsString],
    seeds: &[String],
    args: &ValidatedArgs,
    scratch: &ScratchDirectory,
    interrupt: &InterruptFlag,
) -> Result<[Vec<ChildProcessRunResult>; 2], CommandError> {
    let program = std::env::current_exe()?;
    let mut running = Vec::new();
    for (number, config) in CHILD_CONFIGS.iter().enumerate() {
        let mut command = Command::new(&program);
        command
            .args(command_args)
            .args(seeds)
            .arg("--end-with-parent");
        command.args([
            "--format",
            "json",
            "--jobs",
            config.jobs,
            "--log-level",
            config.log,
        ]);
        command.arg("--report").arg(scratch.child_directory(number));
        if let Some(bug) = &args.bug_name {
            command.args(["--bug", bug]);
        }
        if args.general {
            command.arg("--general");
        }
        command.args(
            args.simulated_etcd()
                .iter()
                .flat_map(|etcd| &etcd.arguments),
        );
        if config.backwards {
            command.arg("--backwards");
        }
        command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            // Only the first process shows its progress.
            .stderr(match number {
                0 => Stdio::inherit(),
                _ => Stdio::null(),
            });
        running.push(command.spawn()?);
    }
    let (outputs, mut results) = (read_outputs(&mut running, interrupt)?, Vec::new());
    for ((config, mut child), output) in CHILD_CONFIGS.iter().zip(running).zip(outputs) {
        let status = child.wait()?;
        // A signal kills a process that has not begun its runs.
        let has_failed = |code| code == ExitStatus::Usage as i32;
        if status.code().map_or(!interrupt.is_set(), has_failed) {
            let problem = format!("the child process ({}) failed with {status}", config.name);
            return Err(CommandError::Usage(problem));
        }
        let mut lines = parse(&output)?;
        if config.backwards {
            lines.reverse();
        }
        results.push(lines);
    }
    let [first, second] = <[Vec<ChildProcessRunResult>; 2]>::try_from(results)
        .expect("there are exactly two child processes");
    Ok([first, second])
}

/// Reads the output of `children` to its end. After an interruption, asks them to stop.
fn read_outputs(children: &mut [Child], interrupt: &InterruptFlag) -> io::Result<Vec<Vec<u8>>> {
    let pipes = Vec::from_iter(children.iter_mut().filter_map(|it| it.stdout.take()));
    thread::scope(|scope| {
        let read = |mut pipe: ChildStdout| {
            scope.spawn(move || {
                let mut bytes = Vec::new();
                pipe.read_to_end(&mut bytes).map(|_| bytes)
            })
        };
        let readers = Vec::from_iter(pipes.into_iter().map(read));
        while !readers.iter().all(|it| it.is_finished()) && !interrupt.is_set() {
            thread::sleep(INTERRUPT_POLL_INTERVAL);
        }
        for child in children.iter().filter(|_| interrupt.is_set()) {
            kill_process(Pid::from_child(child), Signal::TERM)?;
        }
        let outputs = readers
            .into_iter()
            .map(|it| it.join().expect("reading a pipe does not panic"));
        outputs.collect()
    })
}

fn parse(stdout: &[u8]) -> Result<Vec<ChildProcessRunResult>, CommandError> {
    let lines = stdout
        .split(|byte| *byte == b'\n')
        .filter(|line| !line.is_empty());
    let parsed: Result<Vec<ChildProcessRunResult>, _> = lines.map(serde_json::from_slice).collect();
    parsed.map_err(|error| CommandError::Io(io::Error::new(io::ErrorKind::InvalidData, error)))
}

/// JSON output line for a run that differed between the two processes.
#[derive(Serialize)]
struct NondeterministicRunJsonLine<'d> {
    scenario: &'d str,
    seed: u64,
    verdict: &'static str,
    bug: Option<&'d str>,
    trace_hash: &'d str,
    other_trace_hash: &'d str,
}

fn print_mismatch(
    one: &ChildProcessRunResult,
    other: &ChildProcessRunResult,
    scenarios: &[Scenario],
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> io::Result<()> {
    match args.format {
        OutputFormat::Json => json_line(
            out,
            &NondeterministicRunJsonLine {
                scenario: &one.scenario,
                seed: one.seed,
                verdict: "nondeterminism",
                bug: one.bug.as_deref(),
                trace_hash: &one.trace_hash,
                other_trace_hash: &other.trace_hash,
            },
        ),
        OutputFormat::Text => {
            let seed = one.seed.to_string();
            let name = match scenarios.iter().find(|it| it.plan.name == one.scenario) {
                Some(scenario) => run_name::of(&scenario.file, &seed),
                None => run_name::of_scenario(&one.scenario, &seed),
            };
            writeln!(out, "{name}: nondeterminism")?;
            for (config, line) in CHILD_CONFIGS.iter().zip([one, other]) {
                writeln!(
                    out,
                    "    {}: trace hash {}, {} calls, {} ms of virtual time, {}",
                    config.name, line.trace_hash, line.ops, line.virtual_ms, line.verdict
                )?;
            }
            Ok(())
        }
    }
}

/// Number of matching trace lines to show before the first difference.
const CONTEXT_LINES: usize = 5;

/// Prints where the two executions of a nondeterministic run diverge. `line` identifies the run, which gave different
/// trace hashes in two child processes.
///
/// The function repeats that run in both processes, and prints the first line in which their event traces differ.
fn print_first_difference(
    line: &ChildProcessRunResult,
    command_args: &[OsString],
    args: &ValidatedArgs,
    scratch: &ScratchDirectory,
    interrupt: &InterruptFlag,
    out: &mut impl Write,
) -> Result<(), CommandError> {
    let seed = [
        "--seed".to_owned(),
        line.seed.to_string(),
        "--keep-trace".to_owned(),
    ];
    run_children(command_args, &seed, args, scratch, interrupt)?;
    let bug = bug_suffix(line.bug.as_deref());
    let server = etcd::file_suffix(args.simulated_etcd().as_ref());
    let name = format!("{}-{}{bug}{server}.trace", line.scenario, line.seed);
    let read = |side| std::fs::read_to_string(scratch.child_directory(side).join(&name));
    let (one, other) = (read(0)?, read(1)?);
    let (one, other): (Vec<&str>, Vec<&str>) = (one.lines().collect(), other.lines().collect());
    let equal = one
        .iter()
        .zip(&other)
        .take_while(|(one, other)| one == other)
        .count();
    if equal == one.len() && equal == other.len() {
        writeln!(
            out,
            "    both traces match when this run is repeated on its own, so the difference came from other runs in \
             the same process"
        )?;
        return Ok(());
    }
    writeln!(
        out,
        "    when this run is repeated alone, the two traces diverge after {equal} lines:"
    )?;
    for line in &one[equal.saturating_sub(CONTEXT_LINES)..equal] {
        writeln!(out, "      both  {line}")?;
    }
    writeln!(out, "      one   {}", one.get(equal).unwrap_or(&"(end)"))?;
    writeln!(out, "      other {}", other.get(equal).unwrap_or(&"(end)"))?;
    Ok(())
}

/// Temporary directory for the histories of both child processes, removed on drop.
struct ScratchDirectory(PathBuf);

impl ScratchDirectory {
    fn new(args: &ValidatedArgs) -> io::Result<ScratchDirectory> {
        let parent = args
            .etcd
            .as_ref()
            .map(|etcd| etcd.temporary_directory().to_owned());
        let path = parent
            .unwrap_or_else(std::env::temp_dir)
            .join(format!("gatehouse-twice-{}", std::process::id()));
        std::fs::create_dir_all(&path)?;
        Ok(ScratchDirectory(path))
    }

    fn child_directory(&self, number: usize) -> PathBuf {
        Path::new(&self.0).join(number.to_string())
    }
}

impl Drop for ScratchDirectory {
    fn drop(&mut self) {
        // A failure is harmless, because the directory is in the system's temporary directory.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
