//! Writes the HTML page of a stored history, with its plan and the commands that repeat its run.

use super::check::jepsen;
use super::static_page::{self, tag};
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::etcd;
use crate::cli::file_error::with_path;
use crate::cli::quoting::quoted;
use gatehouse_judge::jepsen::JepsenHistory;
use gatehouse_judge::record::History;
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_sim::plan::scenarios;
use gatehouse_sim::report;
use std::io;
use std::path::{Path, PathBuf};

/// Writes the page of `history` next to `file`, in which the history is stored. Returns the path of the page.
pub(super) fn write_page(
    file: &Path,
    history: &History,
    verdict: &Verdict,
    args: &ValidatedArgs,
) -> io::Result<PathBuf> {
    let page = file.with_extension("html");
    // `shrink` and `fuzz` save the plan next to the history or among the scenarios.
    let plan = std::fs::read_to_string(file.with_extension("toml")).ok();
    let plan = plan.or_else(|| scenarios::text_of(&history.header.scenario));
    let text = report::page_with_plan(
        history,
        verdict,
        &replay_commands(file, history, args),
        plan.as_deref(),
    );
    std::fs::write(&page, text).map_err(with_path(&page))?;
    Ok(page)
}

/// Writes the page of a Jepsen history next to `file`. The extension is appended, because Jepsen stores several files that
/// differ only in it.
pub(super) fn write_jepsen_page(
    file: &Path,
    history: &JepsenHistory,
    verdict: &Verdict,
) -> io::Result<PathBuf> {
    let summary = jepsen::summary(verdict);
    let (headline, details) = summary.split_once('\n').unwrap_or((&summary, ""));
    let (model, calls) = (history.model.name(), history.len());
    let subtitle = format!("{}: {calls} calls, checked as {model}", file.display());
    let sections = [details.to_owned(), verdict.explanation.join("\n")];
    let body = String::from_iter(
        sections
            .iter()
            .filter(|text| !text.is_empty())
            .map(|text| tag("pre", text)),
    );
    let text = static_page::page(verdict.kind == VerdictKind::Ok, headline, &subtitle, &body);
    let page = file.with_added_extension("html");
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
    let options = bug.unwrap_or_default() + &etcd::arguments(header.etcd.as_ref());
    let (plan, name) = (file.with_extension("toml"), quoted(header.run_name()));
    if header.rules.is_some() && header.etcd.is_none() {
        // The simulator cannot repeat a run on a real cluster.
        let command = format!(
            "gatehouse-live --server SERVER --seed {name} {}",
            quoted(&plan)
        );
        return Vec::from_iter(plan.is_file().then_some(command));
    }
    let plan_args = match header.scenario.strip_prefix("fuzz-") {
        Some(profile) if gatehouse_sim::fuzz::FuzzProfile::named(profile).is_some() => {
            format!("{name} --profile {profile}")
        }
        _ if plan.is_file() => format!("{} --seed {name}", quoted(&plan)),
        _ if scenarios::named(&header.scenario).is_ok() => {
            format!("{name} --scenario {}", header.scenario)
        }
        // The history records only the plan's name, so the path of any other plan is unknown.
        _ => format!("PLAN.toml --seed {name}"),
    };
    ["replay", "shrink"]
        .map(|command| format!("{} {command} {plan_args}{options}", args.program))
        .into()
}
