//! Finds the plan of a stored history, so that the history can stand for its run on the command line.
//!
//! The history contains its plan, unless an earlier release wrote it. A plan with the same hash is preferred, because its
//! runs have their usual names.

use super::CommandError;
use super::selection::generated_plans;
use crate::cli::args::PlanSelectionArgs;
use crate::cli::checked_args::{ValidatedArgs, etcd_cache};
use crate::cli::etcd;
use crate::cli::progress::print_stderr;
use gatehouse_judge::history_file::load_history;
use gatehouse_judge::record::Header;
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_judge::verdict_of;
use gatehouse_sim::fuzz::{self, FuzzProfile};
use gatehouse_sim::plan::{self, Plan, scenarios};
use gatehouse_sim::quoting::quoted;
use gatehouse_sim::run::{COMMIT, plan_hash};
use gatehouse_sim::run_name::{SimulationRunId, generated, profile_of};
use std::path::{Path, PathBuf};

pub(super) enum StoredPlan {
    Generated(FuzzProfile, Box<Plan>),
    File(PathBuf),
    /// The scenario that the header names.
    Scenario,
}

/// Returns the plan of the history in `file`. Without a hash in `header`, the plan beside the file is trusted, and
/// then the name.
pub(super) fn find_plan(file: &Path, header: &Header) -> Option<StoredPlan> {
    find_plan_with_hash(file, header, header.plan_hash.as_deref()).or_else(|| {
        let plan = (header.was_upgraded).then(|| find_plan_with_hash(file, header, None))??;
        print_stderr(&format!("warning: {}", unverified_plan(file)));
        Some(plan)
    })
}

fn unverified_plan(file: &Path) -> String {
    let file = file.display();
    format!("{file}: an earlier release wrote it, and its plan may have changed")
}

fn find_plan_with_hash(file: &Path, header: &Header, hash: Option<&str>) -> Option<StoredPlan> {
    let beside = file.with_extension("toml");
    let hash_beside = || Some(plan_hash(&plan::read(&beside).ok()?));
    let hash = hash.map(str::to_owned).or_else(hash_beside);
    let has_hash = |plan: &Plan| hash.as_ref().is_none_or(|hash| *hash == plan_hash(plan));
    let matches = |mut plan: Plan| {
        if header.etcd.is_some() && !has_hash(&plan) {
            fuzz::adapt_scenario_to_etcd(&mut plan);
        }
        has_hash(&plan)
    };
    let generated = || {
        let profile = profile_of(&header.scenario)?;
        let mut plans = generated_plans(profile, header.seed);
        let for_gatehouse = plans.next();
        let plan = match header.etcd {
            None => for_gatehouse.filter(has_hash),
            Some(_) => plans.find(has_hash),
        };
        Some(StoredPlan::Generated(profile, plan?.into()))
    };
    // `shrink` saves a plan under its own name.
    let minimised = file.with_file_name(format!("{}.toml", header.scenario.replace('/', "")));
    let mut files = [beside, minimised].into_iter();
    let mut stored = || files.find(|file| plan::read(file).is_ok_and(matches));
    let scenario = || {
        scenarios::named(&header.scenario)
            .ok()
            .filter(|it| matches(Plan::clone(&it.plan)))
    };
    generated()
        .or_else(|| stored().map(StoredPlan::File))
        .or_else(|| scenario().map(|_| StoredPlan::Scenario))
        .or_else(|| {
            header
                .plan
                .as_ref()
                .map(|_| StoredPlan::File(file.to_owned()))
        })
}

/// If `selection` names a history file, replaces it by that run's plan and seed, and applies its options. Returns
/// its verdict if it has failed.
pub(crate) fn resolve(
    selection: &mut PlanSelectionArgs,
    args: &mut ValidatedArgs,
) -> Result<Option<Verdict>, CommandError> {
    let file = PathBuf::from(&selection.what);
    if file.extension() != Some("jsonl".as_ref()) {
        return Ok(None);
    }
    let usage = |problem: &str| CommandError::Usage(format!("{}: {problem}", file.display()));
    if selection.seed.is_some() {
        return Err(usage("a history cannot be used with --seed"));
    }
    let history = load_history(&file)?;
    let (verdict, header) = (verdict_of(&history), history.header);
    if header.rules.is_some() && header.etcd.is_none() {
        return Err(usage("the simulator cannot repeat a run on a real cluster"));
    }
    if header.commit.as_deref() != COMMIT {
        let [stored, own] =
            [header.commit.as_deref(), COMMIT].map(|it| it.unwrap_or("unknown").escape_debug());
        print_stderr(&format!(
            "{} is from commit {stored}, but this build is from commit {own}, so the run may differ",
            file.display()
        ));
    }
    let stored_etcd = etcd::arguments(header.etcd.as_ref());
    if let (Some(stored), None) = (&header.etcd, &args.etcd) {
        let options = etcd::stored_options(stored)
            .filter(|_| args.bugs.is_empty())
            .ok_or_else(|| {
                let given = Vec::from_iter(std::env::args_os().skip(1).map(quoted)).join(" ");
                usage(&format!(
                    "this is a run on etcd; if you trust its options, run: {} {given}{stored_etcd}",
                    args.program
                ))
            })?;
        let source = options.etcd.as_deref().unwrap_or_default();
        args.etcd = Some(etcd::prepare(source, &options, &etcd_cache()?)?);
    }
    if let Some(stored) = header
        .etcd
        .as_ref()
        .filter(|_| header.etcd != args.simulated_etcd())
    {
        print_stderr(&format!(
            "the stored run had another etcd or other options: {stored},{stored_etcd}"
        ));
    }
    if let (Some(slug), None) = (&header.bug, &args.bug_name) {
        args.bugs = plan::select_bugs(slug).map_err(|problem| usage(&problem))?;
        args.bug_name = Some(slug.clone());
    }
    args.general |= header.general;
    let name: SimulationRunId = header.run_name().parse().map_err(|it: String| usage(&it))?;
    let hash = header.plan_hash.as_deref();
    if hash.is_none() || find_plan_with_hash(&file, &header, hash).is_none() {
        args.plan_mismatch = Some(format!(
            "{}; name a plan file and --seed instead",
            unverified_plan(&file)
        ));
    }
    let missing = "its plan is missing or has changed; name a plan file and --seed instead";
    (selection.what, selection.seed) =
        match find_plan(&file, &header).ok_or_else(|| usage(missing))? {
            StoredPlan::Generated(profile, _) => (generated(profile, header.run_name()), None),
            StoredPlan::Scenario => (header.scenario, Some(name)),
            StoredPlan::File(plan) => (plan.display().to_string(), Some(name)),
        };
    Ok(Some(verdict).filter(|it| it.kind != VerdictKind::Ok))
}
