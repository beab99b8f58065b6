//! Describes a stored history as text and as an HTML page, with its plan and the commands that repeat its run.

use super::history_plan::{StoredPlan, find_plan};
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::etcd;
use crate::cli::report_directory::read_orders;
use gatehouse_check::file_error::with_path;
use gatehouse_judge::record::History;
use gatehouse_judge::verdict::Verdict;
use gatehouse_sim::description::RunDescription;
use gatehouse_sim::plan::{self, scenarios};
use gatehouse_sim::quoting::quoted;
use gatehouse_sim::report::RunPage;
use gatehouse_sim::run::settings;
use gatehouse_sim::run_name;
use gatehouse_sim::shrink::is_failure;
use std::io;
use std::path::{Path, PathBuf};

/// Writes the page of `history` next to `file`, in which the history is stored. Returns the path of the page.
pub(super) fn write_page(
    file: &Path,
    history: &History,
    verdict: &Verdict,
    findings: &[Verdict],
    args: &ValidatedArgs,
) -> io::Result<PathBuf> {
    let page = file.with_extension("html");
    let run = StoredRun::find(file, history);
    let mut it = RunPage::new(history, verdict, findings);
    (it.again, it.plan) = (run.commands(verdict, args), run.plan_text());
    it.orders = read_orders(file).and_then(|orders| serde_json::to_value(orders).ok());
    it.name = run.name;
    std::fs::write(&page, it.to_html()).map_err(with_path(&page))?;
    Ok(page)
}

/// A stored history, with its plan and the name of its run.
pub(super) struct StoredRun<'s> {
    file: &'s Path,
    history: &'s History,
    plan: Option<StoredPlan>,
    pub(super) name: String,
}

impl<'s> StoredRun<'s> {
    pub(super) fn find(file: &'s Path, history: &'s History) -> StoredRun<'s> {
        let (header, run) = (&history.header, history.header.run_name());
        let plan = find_plan(file, header);
        let name = match plan.as_ref().filter(|_| !is_from_real_cluster(history)) {
            Some(StoredPlan::Generated(profile, _)) => quoted(run_name::generated(*profile, run)),
            Some(StoredPlan::File(plan)) => run_name::of(plan, &run),
            Some(StoredPlan::Scenario) => run_name::of(&header.scenario, &run),
            // No argument selects such a run.
            None => format!("{} seed {run}", header.scenario),
        };
        StoredRun {
            file,
            history,
            plan,
            name,
        }
    }

    fn plan_text(&self) -> Option<String> {
        match self.plan.as_ref()? {
            StoredPlan::Generated(_, plan) => Some(plan::text(plan)),
            StoredPlan::File(file) if file == self.file => self.history.header.plan.clone(),
            StoredPlan::File(file) => std::fs::read_to_string(file).ok(),
            StoredPlan::Scenario => scenarios::text_of(&self.history.header.scenario),
        }
    }

    /// Returns the options that `replay` needs besides the name, each preceded by a space.
    fn options(&self) -> String {
        let header = &self.history.header;
        let bug = header
            .bug
            .as_ref()
            .map(|slug| format!(" --bug {}", quoted(slug)));
        let general = if header.general { " --general" } else { "" };
        bug.unwrap_or_default() + general + &etcd::arguments(header.etcd.as_ref())
    }

    /// Returns the command lines that repeat and minimise the run.
    pub(super) fn commands(&self, finding: &Verdict, args: &ValidatedArgs) -> Vec<String> {
        let (plan, run) = (
            self.file.with_extension("toml"),
            quoted(self.history.header.run_name()),
        );
        if is_from_real_cluster(self.history) {
            let command = format!(
                "gatehouse-live --server SERVER --seed {run} {}",
                quoted(&plan)
            );
            return Vec::from_iter(plan.is_file().then_some(command));
        }
        let unknown = format!("PLAN.toml:{run}");
        let name = self.plan.as_ref().map_or(&unknown, |_| &self.name);
        let shrink = is_failure(finding).then_some("shrink");
        let commands = ["replay"].into_iter().chain(shrink);
        Vec::from_iter(commands.map(|it| format!("{} {it} {name}{}", args.program, self.options())))
    }

    pub(super) fn description(
        &self,
        finding: &'s Verdict,
        args: &ValidatedArgs,
    ) -> RunDescription<'s> {
        let mut it = RunDescription::of_history(&self.name, self.history, finding);
        it.file = Some(self.file);
        match self.plan_text().and_then(|text| toml::from_str(&text).ok()) {
            Some(plan) if !is_from_real_cluster(self.history) => {
                it.settings = settings(&plan, finding);
                it.set_replay(&args.program, &self.options());
            }
            _ => it.again = self.commands(finding, args).into_iter().next(),
        }
        it
    }
}

/// The simulator cannot repeat such a run.
fn is_from_real_cluster(history: &History) -> bool {
    history.header.rules.is_some() && history.header.etcd.is_none()
}
