//! The option `--etcd`: builds etcd, adapts plans to it, and names it in commands and files.

use crate::cli::error::CommandError;
use crate::cli::options::EtcdOptions;
use crate::cli::progress::print_stderr;
use clap::{Args as _, FromArgMatches as _};
use gatehouse_judge::record::SimulatedEtcd;
use gatehouse_sim::etcd::{Etcd, EtcdBuildError, EtcdSettings};
use gatehouse_sim::fuzz::{
    adapt_scenario_to_etcd, gatehouse_only_parts, range_stream_step, step_that_needs,
    unsupported_on_etcd,
};
use gatehouse_sim::plan::{Plan, scenarios};
use gatehouse_sim::quoting::quoted;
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
    settings.rules = options.rules;
    settings.upgrade_from.clone_from(&options.upgrade_from);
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

/// Builds the etcd that `--baseline` names. Its errors are no fault of the tested commit, which a bisection would skip.
pub(crate) fn prepare_baseline(
    source: &str,
    options: &EtcdOptions,
    cache: &Path,
) -> Result<Arc<Etcd>, CommandError> {
    prepare(source, options, cache).map_err(|error| {
        let problem = error.to_string();
        CommandError::Usage(match problem.strip_prefix("--etcd ") {
            Some(rest) => format!("--baseline {rest}"),
            None => format!("--baseline {source}: {problem}"),
        })
    })
}

/// Returns `plan` as it runs on each of `builds`. Only a built-in scenario loses anything: its parts and expectations for
/// Gatehouse.
///
/// # Errors
/// Returns a message that names the parts which cannot run.
pub(crate) fn adapted<'e>(
    plan: &Plan,
    builds: impl Iterator<Item = &'e Arc<Etcd>>,
) -> Result<Plan, String> {
    let (name, mut plan) = (&plan.name, plan.clone());
    let unsupported = |reason: String| Err(format!("{name} cannot run on etcd: {reason}"));
    let located = |feature| match step_that_needs(&plan, feature) {
        Some(step) => format!("{feature} for {step}"),
        None => feature.to_owned(),
    };
    let features = Vec::from_iter(unsupported_on_etcd(&plan).into_iter().map(located));
    if !features.is_empty() {
        return unsupported(format!("it needs {}", features.join("; ")));
    }
    if let Some(step) = range_stream_step(&plan)
        && let Some(etcd) = builds
            .flat_map(|etcd| [etcd.initial(), &**etcd])
            .find(|etcd| !etcd.has_range_stream())
    {
        let version = etcd.description().version;
        return unsupported(format!(
            "{step} calls RangeStream, which etcd {version} lacks"
        ));
    }
    if scenarios::built_in(name).is_some_and(|scenario| *scenario == plan) {
        adapt_scenario_to_etcd(&mut plan);
    }
    match &gatehouse_only_parts(&plan)[..] {
        [] => Ok(plan),
        parts => unsupported(format!(
            "remove what only Gatehouse has: {}",
            parts.join("; ")
        )),
    }
}

/// Returns the options of a stored run, if a file from elsewhere can be trusted with them. They must name a release,
/// because a checkout can hold any code, and the flags must have numbers or booleans as values, not paths.
pub(crate) fn stored_options(etcd: &SimulatedEtcd) -> Option<EtcdOptions> {
    let command = EtcdOptions::augment_args(clap::Command::new("").no_binary_name(true));
    let command = command.arg(clap::Arg::new("bug").long("bug"));
    let options =
        EtcdOptions::from_arg_matches(&command.try_get_matches_from(&etcd.arguments).ok()?).ok()?;
    let source = options.etcd.as_deref()?;
    let mut numbers = source.trim_start_matches('v').split('.');
    let is_release = numbers.all(|it| it.parse::<u16>().is_ok()) && !Path::new(source).exists();
    let is_plain = |flag: &String| {
        let value = flag.rsplit_once('=').map_or("true", |(_, value)| value);
        let is_number = value
            .trim_end_matches(['h', 'm', 's'])
            .parse::<u64>()
            .is_ok();
        flag.starts_with("--")
            && !flag.contains('/')
            && (is_number || value.parse::<bool>().is_ok())
    };
    (is_release && options.etcd_flag.iter().all(is_plain)).then_some(options)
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
