//! Command line of the simulator: parses the arguments, runs the command and returns its exit code.

mod args;
mod checked_args;
mod checkout_path;
mod commands;
mod error;
mod etcd;
mod expected_coverage;
mod found_plans;
mod interrupt;
mod member_states;
mod options;
mod output;
mod progress;
mod report_directory;
mod results_file;
mod run_log;
mod seed_args;
mod stored_result;

use args::{ExploreArgs, SimulatorArgs, SimulatorCommand};
use checked_args::ValidatedArgs;
use clap::Parser as _;
use commands::{
    ExitStatus, bugs, check, explore, fuzz, matrix, mutant_worker, replay, report, run, scenarios,
    shrink, signatures, twice, why,
};
use error::CommandError;
use gatehouse_check::closed_stdout;
use gatehouse_judge::abbreviate::abbreviated;
use gatehouse_judge::verdict::Verdict;
use gatehouse_sim::etcd::EtcdBuildError;
use rustix::process::{Signal, set_parent_process_death_signal};
use seed_args::SeedArgs;
use std::io::{self, BufWriter, Write};
use std::process::ExitCode;

pub(crate) fn main() -> ExitCode {
    gatehouse_sim::run::log_lines::report_panics();
    #[cfg(feature = "manual")]
    if let Some(written) = gatehouse_args::manual::generate_if_requested(
        <SimulatorArgs as clap::CommandFactory>::command(),
    ) {
        // The generator is part of the server, on which `gatehouse-check` must not depend.
        let check = <gatehouse_check::args::CheckCommand as clap::CommandFactory>::command();
        return gatehouse_args::manual::generate_if_requested(check)
            .filter(|_| written == ExitCode::SUCCESS)
            .unwrap_or(written);
    }
    let args = match SimulatorArgs::try_parse() {
        Ok(args) => args,
        Err(clap_error) => return ExitCode::from(print_clap_output(&clap_error)),
    };
    if closed_stdout::was_closed() {
        return ExitCode::from(report_error(&stdout_closed_error()));
    }
    if std::env::var_os("MADSIM_TEST_SEED").is_some() {
        // A failed write to stderr cannot be reported.
        let _ = writeln!(
            io::stderr(),
            "gatehouse-sim: warning: MADSIM_TEST_SEED applies only to `cargo test`; use --seed or --seeds here"
        );
    }
    mutant_worker::activate_from_environment();
    let mut out = BufWriter::new(io::stdout().lock());
    let result = execute(args, &mut out).and_then(|exit| Ok(out.flush().map(|()| exit)?));
    match result {
        Ok(exit) => ExitCode::from(exit as u8),
        Err(failure) => ExitCode::from(report_error(&failure)),
    }
}

/// Prints `failure` to stderr and returns the exit code.
fn report_error(failure: &CommandError) -> u8 {
    // A broken pipe means that the reader has exited, so no message is printed. The exit code is still non-zero,
    // because the unread output may have contained a violation.
    if !matches!(failure, CommandError::Io(error) if error.kind() == io::ErrorKind::BrokenPipe) {
        // A failed write to stderr cannot be reported.
        let _ = writeln!(
            io::stderr(),
            "gatehouse-sim: {}",
            abbreviated(&failure.to_string())
        );
    }
    match failure {
        CommandError::Etcd(EtcdBuildError::Checkout(_)) => ExitStatus::Untestable as u8,
        _ => ExitStatus::Usage as u8,
    }
}

fn stdout_closed_error() -> CommandError {
    CommandError::Usage("cannot print results: stdout is closed".to_owned())
}

/// Prints clap's own output (help and version to stdout, usage errors to stderr) and returns the exit code.
fn print_clap_output(clap_error: &clap::Error) -> u8 {
    if clap_error.use_stderr() {
        // A failed write to stderr cannot be reported.
        let _ = clap_error.print();
        return ExitStatus::Usage as u8;
    }
    if closed_stdout::was_closed() {
        return report_error(&stdout_closed_error());
    }
    match clap_error.print().and_then(|()| io::stdout().flush()) {
        Ok(()) => ExitStatus::Success as u8,
        Err(error) => report_error(&CommandError::Io(error)),
    }
}

fn execute(mut args: SimulatorArgs, out: &mut impl Write) -> Result<ExitStatus, CommandError> {
    let options = args.options();
    if options.compared.end_with_parent {
        set_parent_process_death_signal(Some(Signal::KILL)).map_err(io::Error::from)?;
    }
    let mut checked = ValidatedArgs::new(&options)?;
    if let Some(comparison) = args.baseline()
        && let Some(source) = &comparison.baseline
    {
        checked.add_baseline(source, &options)?;
        checked.all_findings = comparison.all_findings;
    }
    let mut stored_failure = None;
    if let Some(
        SimulatorCommand::Replay { what, .. }
        | SimulatorCommand::Why { what, .. }
        | SimulatorCommand::Shrink { what, .. }
        | SimulatorCommand::Explore(ExploreArgs { what, .. }),
    ) = &mut args.command
    {
        stored_failure = commands::history_plan::resolve(what, &mut checked)?;
    }
    // The other commands store nothing there, or must find their results again.
    let stores_histories = matches!(
        args.command,
        None | Some(
            SimulatorCommand::Run { .. }
                | SimulatorCommand::Replay { .. }
                | SimulatorCommand::Matrix(_)
                | SimulatorCommand::Why { .. }
                | SimulatorCommand::Explore(ExploreArgs { resume: false, .. })
        )
    );
    if stores_histories && options.kept.report.is_none() {
        checked.report = report_directory::writable_or_temporary(checked.report)?;
    }
    let is_checkout = checked.etcd.as_ref().is_some_and(|etcd| etcd.is_checkout());
    match dispatch(args.command, checked, stored_failure.as_ref(), out)? {
        ExitStatus::Undecided if is_checkout => Ok(ExitStatus::Untestable),
        exit => Ok(exit),
    }
}

fn dispatch(
    command: Option<SimulatorCommand>,
    checked: ValidatedArgs,
    stored_failure: Option<&Verdict>,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    match command {
        None => run::execute(&[], &SeedArgs::default(), &checked, out),
        Some(SimulatorCommand::Run { files, seeds, .. }) => {
            run::execute(&files, &seeds, &checked, out)
        }
        Some(SimulatorCommand::Fuzz(fuzz_args)) => fuzz::execute(&fuzz_args, &checked, out),
        Some(SimulatorCommand::Matrix(command)) => matrix::execute(&command, &checked, out),
        Some(SimulatorCommand::Replay {
            what,
            verbose,
            until,
            ..
        }) => replay::execute(&what, verbose, until, stored_failure, checked, out),
        Some(SimulatorCommand::Why { what, .. }) => why::execute(&what, &checked, out),
        Some(SimulatorCommand::Explore(command)) => explore::execute(&command, &checked, out),
        Some(SimulatorCommand::Shrink { what, minutes, .. }) => {
            shrink::execute(&what, minutes, &checked, out)
        }
        Some(SimulatorCommand::Twice {
            files,
            seeds,
            profile,
            ..
        }) => twice::execute(&files, profile, &seeds, &checked, out),
        Some(SimulatorCommand::Bugs(bugs_args)) => bugs::execute(&bugs_args, &checked, out),
        Some(SimulatorCommand::Check {
            histories, jepsen, ..
        }) => check::execute(&histories, &jepsen, &checked, out),
        Some(SimulatorCommand::Scenarios { export, .. }) => {
            scenarios::execute(export.as_deref(), &checked, out)
        }
        Some(SimulatorCommand::Signatures { signature, .. }) => {
            signatures::execute(signature.as_deref(), &checked, out)
        }
        Some(SimulatorCommand::MutantWorker) => mutant_worker::execute(out),
        Some(SimulatorCommand::Report { run, jepsen, .. }) => {
            report::execute(&run, &jepsen, &checked, out)
        }
    }
}
