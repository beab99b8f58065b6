//! Validated settings from the command line and the environment. They contain no clap types, and no other module of the
//! CLI reads environment variables.

use crate::cli::error::CommandError;
use crate::cli::etcd;
use crate::cli::options::{CommonOptions as Typed, OutputFormat};
use crate::cli::run_log;
use gatehouse::planted::Bug;
use gatehouse_judge::record::SimulatedEtcd;
use gatehouse_sim::etcd::Etcd;
use gatehouse_sim::fuzz::{self, ETCD_PROFILES, FuzzProfile};
use gatehouse_sim::matrix::Cell;
use gatehouse_sim::plan::{Plan, select_bugs};
use gatehouse_sim::run::RunOptions;
use gatehouse_sim::run::log_lines;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Default report directory, where histories are stored.
const DEFAULT_REPORT_DIRECTORY: &str = "reports/latest";

/// Validated command-line settings that all commands share.
#[derive(Clone, Debug)]
pub(crate) struct ValidatedArgs {
    /// Planted bugs selected by `--bug`; empty without that flag.
    pub(crate) bugs: Vec<Bug>,
    /// The value of `--bug` exactly as the user typed it. It is passed on to child processes.
    pub(crate) bug_name: Option<String>,
    /// The etcd that the members run instead of Gatehouse.
    pub(crate) etcd: Option<Arc<Etcd>>,
    /// The etcd whose findings do not count as failures.
    pub(crate) baseline: Option<Arc<Etcd>>,
    /// Whether a comparison with the baseline continues after the first new finding.
    pub(crate) all_findings: bool,
    /// Whether to check only the general correctness properties, which apply to every run. If true, the expected
    /// outcomes that a scenario states for its own steps are not checked.
    pub(crate) general: bool,
    pub(crate) jobs: usize,
    pub(crate) format: OutputFormat,
    /// Directory in which the histories of runs are stored.
    pub(crate) report: PathBuf,
    /// Command that starts this program, for use in printed replay instructions.
    pub(crate) program: String,
    /// Log filter directives, or `None` if logging is off.
    pub(crate) log: Option<String>,
    /// Whether to write the event trace of each run to a file, which is stored next to the run's history file.
    pub(crate) keep_trace: bool,
    /// Whether to execute the runs in reverse order.
    pub(crate) backwards: bool,
    /// Whether to print the details of every run. If false, details are printed only for runs whose verdict is not
    /// "ok".
    pub(crate) details: bool,
    /// Whether a failure is printed with its proof.
    pub(crate) verbose: bool,
    /// The reason why the selected plan may not be the one that the user means, so that its passing proves nothing.
    pub(crate) plan_mismatch: Option<String>,
}

impl ValidatedArgs {
    /// Validates the shared options and fills in defaults from the environment. With `--etcd`, also builds etcd.
    ///
    /// # Errors
    /// Returns an error if the planted bug is unknown, the log level is invalid, or etcd cannot be used.
    pub(crate) fn new(given: &Typed) -> Result<ValidatedArgs, CommandError> {
        let Typed {
            server,
            etcd,
            jobs,
            kept,
            compared,
            output,
        } = given;
        let bugs = match &server.bug {
            None => Vec::new(),
            Some(slug) => select_bugs(slug).map_err(CommandError::Usage)?,
        };
        let level = kept.log_level.clone();
        let level = level.or_else(|| std::env::var("RUST_LOG").ok());
        let cores = || std::thread::available_parallelism().map_or(1, usize::from);
        let report = kept.report.clone();
        let log = level
            .as_deref()
            .map_or(Ok(None), log_directives)
            .map_err(CommandError::Usage)?;
        let prepare = |source: &String| etcd::prepare(source, etcd, &etcd_cache()?);
        Ok(ValidatedArgs {
            bugs,
            bug_name: server.bug.clone(),
            etcd: etcd.etcd.as_ref().map(prepare).transpose()?,
            baseline: None,
            all_findings: false,
            general: server.general,
            jobs: jobs.jobs.map_or_else(cores, usize::from),
            format: output.format,
            report: report.unwrap_or_else(|| PathBuf::from(DEFAULT_REPORT_DIRECTORY)),
            program: program_command(
                std::env::var_os("CARGO_MANIFEST_DIR"),
                std::env::args_os().next(),
            ),
            log,
            keep_trace: compared.keep_trace,
            backwards: compared.backwards,
            details: false,
            verbose: false,
            plan_mismatch: None,
        })
    }

    /// Builds the baseline `source`, with the flags and the ignored findings of the tested etcd.
    pub(crate) fn add_baseline(&mut self, source: &str, given: &Typed) -> Result<(), CommandError> {
        self.baseline = Some(etcd::prepare_baseline(source, &given.etcd, &etcd_cache()?)?);
        Ok(())
    }

    /// Returns the list of planted bugs to test. All runs are repeated once for each element of the list, with only
    /// that bug enabled. If `--bug` was not given, the list has the single element `None`, which means no bug.
    pub(crate) fn bug_runs(&self) -> Vec<Option<Bug>> {
        if self.bugs.is_empty() {
            vec![None]
        } else {
            self.bugs.iter().copied().map(Some).collect()
        }
    }

    /// Returns the options for a fast run, whose verdict has no detailed explanation. `bug` is the planted bug to
    /// enable, if any.
    ///
    /// A fast run records no raft messages. Its checker skips the linearizability search, and relies on the events that
    /// the members report instead.
    pub(crate) fn brief_options(&self, bug: Option<Bug>) -> RunOptions {
        RunOptions {
            brief: true,
            ..self.options(bug)
        }
    }

    /// Returns the options for a simulation run. `bug` is the planted bug to enable in that run, if any.
    pub(crate) fn options(&self, bug: Option<Bug>) -> RunOptions {
        RunOptions {
            bug,
            general: self.general,
            brief: false,
            keep_trace: self.keep_trace,
            log: self.log.as_deref().map(match self.details {
                true => log_lines::to_stderr,
                false => log_lines::to_stderr_with_seed,
            }),
            observer: None,
            inspect_at: None,
            loop_limit: None,
            etcd: self.etcd.clone(),
            plan_file: None,
            is_stored_copy: false,
        }
    }

    /// Like [`Self::options`], for the plan in `file`, which may also be the name of a built-in plan.
    pub(crate) fn options_for(&self, file: &Path, bug: Option<Bug>) -> RunOptions {
        let original = run_log::original_run(file);
        RunOptions {
            is_stored_copy: original.as_ref().is_some_and(run_log::has_edited_source),
            plan_file: match original {
                Some(run) => run.plan_file.map(|it| Path::new(&it).into()),
                None => Some(file.canonicalize().as_deref().unwrap_or(file).into()),
            },
            ..self.options(bug)
        }
    }

    pub(crate) fn simulated_etcd(&self) -> Option<SimulatedEtcd> {
        self.etcd.as_deref().map(Etcd::description)
    }

    /// Returns the arguments that `replay` needs besides the plan and the seed, each preceded by a space.
    pub(crate) fn replay_options(&self, bug: Option<&str>) -> String {
        let bug = bug.map(|slug| format!(" --bug {slug}")).unwrap_or_default();
        let general = if self.general { " --general" } else { "" };
        format!(
            "{bug}{general}{}",
            etcd::arguments(self.simulated_etcd().as_ref())
        )
    }

    /// Returns the function that generates the plan of a seed in `profile`, for the selected server.
    ///
    /// # Errors
    /// Returns an error if the profile has no plans for that server.
    pub(crate) fn generator(
        &self,
        profile: FuzzProfile,
    ) -> Result<impl Fn(u64) -> Plan + Copy + use<>, CommandError> {
        let generate = match &self.etcd {
            None => fuzz::plan,
            Some(etcd) if ETCD_PROFILES.contains(&profile) => {
                match etcd.initial().has_range_stream() {
                    true => fuzz::etcd_plan_with_range_stream,
                    false => fuzz::etcd_plan,
                }
            }
            Some(_) => {
                let (name, names) = (
                    profile.name(),
                    ETCD_PROFILES.map(FuzzProfile::name).join(", "),
                );
                let problem =
                    format!("the profile {name} cannot run on etcd; expected one of {names}");
                return Err(CommandError::Usage(problem));
            }
        };
        Ok(move |seed| generate(profile, seed))
    }

    /// Returns the plan of a scenario as it runs on the selected server.
    ///
    /// # Errors
    /// Returns a message if the plan cannot run on that server.
    pub(crate) fn adapted(&self, plan: &Arc<Plan>) -> Result<Arc<Plan>, String> {
        match self.etcd {
            None => match fuzz::etcd_only_parts(plan).join(" and ") {
                parts if parts.is_empty() => Ok(Arc::clone(plan)),
                parts => Err(format!(
                    "{} needs --etcd, because it has {parts}",
                    plan.name
                )),
            },
            Some(_) => etcd::adapted(plan, self.etcd.iter().chain(&self.baseline)).map(Arc::new),
        }
    }

    /// Returns the plan of `cell` for the selected server.
    pub(crate) fn plan_of(&self, cell: &Cell) -> Plan {
        match self.etcd {
            None => cell.plan(),
            Some(_) => cell.plan_for_etcd(),
        }
    }
}

/// Returns the directory for builds of etcd.
pub(crate) fn etcd_cache() -> Result<PathBuf, CommandError> {
    let below = |variable: &str, path: &str| {
        let value = std::env::var_os(variable).filter(|value| !value.is_empty())?;
        Some(PathBuf::from(value).join(path))
    };
    let cache = below("GATEHOUSE_CACHE", "etcd")
        .or_else(|| below("XDG_CACHE_HOME", "gatehouse/etcd"))
        .or_else(|| below("HOME", ".cache/gatehouse/etcd"));
    let problem = "--etcd needs a directory for its builds: set GATEHOUSE_CACHE or HOME";
    cache.ok_or_else(|| CommandError::Usage(problem.to_owned()))
}

/// Returns the command that the user can type to start this program. This is `cargo run --` if `manifest_dir` (the
/// value of `CARGO_MANIFEST_DIR`) is set. Otherwise it is `argv0`, the name under which the program was started.
fn program_command(manifest_dir: Option<OsString>, argv0: Option<OsString>) -> String {
    match argv0 {
        Some(argv0) if manifest_dir.is_none() => argv0.to_string_lossy().into_owned(),
        _ => "cargo run --".to_owned(),
    }
}

/// Converts the value of `--log-level` to log filter directives. Returns `None` if logging is off.
///
/// A plain level such as `debug` applies only to this project's crates. Other crates then log only warnings and errors,
/// because some of them log every byte at the trace level.
fn log_directives(level: &str) -> Result<Option<String>, String> {
    let project_only = |level: &str| Some(format!("warn,gatehouse={level},gatehouse_sim={level}"));
    let filter = match level {
        "off" | "" => None,
        "error" => Some("error".to_owned()),
        "warn" | "info" | "debug" | "trace" => project_only(level),
        other => Some(other.to_owned()),
    };
    if let Some(filter) = &filter {
        log_lines::check(filter).map_err(|error| format!("log level \"{level}\": {error}"))?;
    }
    Ok(filter)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_level_without_a_target_applies_only_to_project_crates() {
        assert_eq!(log_directives("off"), Ok(None));
        assert_eq!(
            log_directives("debug"),
            Ok(Some("warn,gatehouse=debug,gatehouse_sim=debug".to_owned()))
        );
        assert_eq!(
            log_directives("raft=info"),
            Ok(Some("raft=info".to_owned()))
        );
        assert!(
            log_directives("gatehouse=loud")
                .unwrap_err()
                .starts_with("log level \"gatehouse=loud\"")
        );
    }

    #[test]
    fn planted_bug_name_selects_all_variants_of_the_bug() {
        assert_eq!(select_bugs("authn-changepw-toctou").unwrap().len(), 3);
        assert_eq!(
            select_bugs("authn-changepw-toctou/b").unwrap(),
            [Bug::AuthnChangepwToctouB]
        );
        assert!(
            select_bugs("none")
                .unwrap_err()
                .starts_with("there is no planted bug \"none\"; did you mean \"")
        );
    }
}
