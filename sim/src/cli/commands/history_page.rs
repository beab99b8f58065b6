//! Writes the HTML page of a stored history, with its plan and the commands that repeat its run.

use super::history_plan::{StoredPlan, find_plan};
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::etcd;
use crate::cli::quoting::quoted;
use crate::cli::report_directory::read_orders;
use crate::cli::run_name;
use gatehouse_check::file_error::with_path;
use gatehouse_judge::record::History;
use gatehouse_sim::plan::{self, scenarios};
use gatehouse_sim::report::{self, CheckedRun};
use std::io;
use std::path::{Path, PathBuf};

/// Writes the page of `history` next to `file`, in which the history is stored. Returns the path of the page.
pub(super) fn write_page(
    file: &Path,
    history: &History,
    checked: &CheckedRun,
    args: &ValidatedArgs,
) -> io::Result<PathBuf> {
    let page = file.with_extension("html");
    let plan = find_plan(file, &history.header).and_then(|plan| match plan {
        StoredPlan::Generated(_, plan) => Some(plan::text(&plan)),
        StoredPlan::File(file) => std::fs::read_to_string(file).ok(),
        StoredPlan::Scenario => scenarios::text_of(&history.header.scenario),
    });
    let text = report::page_with_orders(
        history,
        checked,
        &replay_commands(file, history, args),
        plan.as_deref(),
        read_orders(file).as_ref(),
    );
    std::fs::write(&page, text).map_err(with_path(&page))?;
    Ok(page)
}

/// Returns the command lines that repeat and minimise the run in `history`, which is stored in `file`.
pub(super) fn replay_commands(file: &Path, history: &History, args: &ValidatedArgs) -> Vec<String> {
    let header = &history.header;
    let bug = header
        .bug
        .as_ref()
        .map(|slug| format!(" --bug {}", quoted(slug)));
    let general = if header.general { " --general" } else { "" };
    let options = bug.unwrap_or_default() + general + &etcd::arguments(header.etcd.as_ref());
    let (plan, name) = (file.with_extension("toml"), quoted(header.run_name()));
    if header.rules.is_some() && header.etcd.is_none() {
        // The simulator cannot repeat a run on a real cluster.
        let command = format!(
            "gatehouse-live --server SERVER --seed {name} {}",
            quoted(&plan)
        );
        return Vec::from_iter(plan.is_file().then_some(command));
    }
    let plan_args = match find_plan(file, header) {
        Some(StoredPlan::Generated(profile, _)) => run_name::generated(profile, name),
        Some(StoredPlan::File(plan)) => format!("{} --seed {name}", quoted(&plan)),
        Some(StoredPlan::Scenario) => format!("{name} --scenario {}", header.scenario),
        None => format!("PLAN.toml --seed {name}"),
    };
    ["replay", "shrink"]
        .map(|command| format!("{} {command} {plan_args}{options}", args.program))
        .into()
}
