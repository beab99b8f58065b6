//! The option `--etcd`: builds etcd, adapts plans to it, and names it in commands and files.

use crate::cli::error::CommandError;
use crate::cli::options::EtcdOptions;
use crate::cli::progress::print_stderr;
use crate::cli::quoting::quoted;
use gatehouse_clients::plural::counted;
use gatehouse_judge::record::SimulatedEtcd;
use gatehouse_sim::etcd::{Etcd, EtcdBuildError, EtcdSettings};
use gatehouse_sim::fuzz::adapt_to_etcd;
use gatehouse_sim::plan::Plan;
use gatehouse_sim::run::{RunOptions, run};
use std::path::Path;
use std::sync::Arc;

/// A plan that only starts a member.
const START_PLAN: &str = "version = 1\nname = 'start'\ncluster = { members = 1 }";

/// Builds the etcd that `source` names in `cache`, and checks that it accepts the user's flags.
pub(crate) fn prepare(
    source: &str,
    options: &EtcdOptions,
    cache: &Path,
) -> Result<Arc<Etcd>, CommandError> {
    let mut settings = EtcdSettings::default();
    source.clone_into(&mut settings.source);
    settings.flags.clone_from(&options.etcd_flag);
    settings.ignored.clone_from(&options.ignore);
    let etcd = Arc::new(Etcd::build(settings, cache, &print_stderr)?);
    if options.etcd_flag.is_empty() {
        return Ok(etcd);
    }
    let plan = toml::from_str(START_PLAN).expect("the plan is valid");
    let options = RunOptions {
        etcd: Some(Arc::clone(&etcd)),
        ..RunOptions::default()
    };
    let verdict = run(&Arc::new(plan), 1, &options).verdict;
    // Any other failure is not the fault of the flags, and the command's own runs report it.
    if verdict.property.as_deref() != Some("settings") {
        return Ok(etcd);
    }
    let problem = format!("--etcd-flag: {}", verdict.sentence);
    Err(match etcd.is_checkout() {
        true => EtcdBuildError::Checkout(problem).into(),
        false => CommandError::Usage(problem),
    })
}

/// Returns `plan` as it runs on etcd, and tells the user what it lacks.
///
/// # Errors
/// Returns a message that names the features which the plan needs and which are not supported.
pub(crate) fn adapted(plan: &Plan) -> Result<Plan, String> {
    let (name, mut plan) = (&plan.name, plan.clone());
    let removed = adapt_to_etcd(&mut plan);
    let unsupported = |reason: String| format!("{name} cannot run on etcd: {reason}");
    if !removed.features.is_empty() {
        return Err(unsupported(format!(
            "it needs {}",
            removed.features.join("; ")
        )));
    }
    if let Err(error) = plan.check() {
        return Err(unsupported(format!(
            "without the steps that cannot be checked there, {error}"
        )));
    }
    let parts = [
        (removed.steps, "uncheckable step"),
        (removed.windows, "delay window"),
    ];
    let parts = parts.iter().filter(|(count, _)| *count > 0);
    let parts: Vec<_> = parts
        .map(|(count, noun)| counted(*count as u64, noun))
        .collect();
    if !parts.is_empty() {
        print_stderr(&format!(
            "{name} runs on etcd without {}",
            parts.join(" and ")
        ));
    }
    Ok(plan)
}

/// Returns the arguments that select `etcd`, quoted for a shell and each preceded by a space.
pub(crate) fn arguments(etcd: Option<&SimulatedEtcd>) -> String {
    let arguments = etcd.iter().flat_map(|etcd| &etcd.arguments);
    arguments
        .map(|argument| format!(" {}", quoted(argument)))
        .collect()
}

/// Returns the part of a file name that tells the runs on `etcd` from others, such as `-etcd-3-7-4`.
pub(crate) fn file_suffix(etcd: Option<&SimulatedEtcd>) -> String {
    let suffix = etcd.map(|etcd| format!("-etcd-{}", etcd.version.replace('.', "-")));
    suffix.unwrap_or_default().to_lowercase()
}
