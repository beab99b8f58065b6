//! Writes the summary of a campaign as an HTML page without scripts, and as Markdown.

use super::results::{Campaign, FailureGroup, StoredFailure, minimised_plan_path};
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::commands::history_page::{StoredRun, write_page};
use crate::cli::commands::{CommandError, ExitStatus};
use crate::cli::etcd;
use crate::cli::options::OutputFormat;
use crate::cli::progress::print_stderr;
use crate::cli::stored_result::StoredRunResult;
use gatehouse_check::file_error::with_path;
use gatehouse_check::static_page::{page, table, tag};
use gatehouse_judge::history_file::load_history;
use gatehouse_judge::summary::VerdictSummary;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_plans::findings::{RunConditions, Triage};
use gatehouse_plans::plural::counted;
use gatehouse_sim::quoting::quoted;
use gatehouse_sim::run_name;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

/// Last line of the summaries, by which they are told from a user's files.
const SIGNATURE: &str = "<!-- summary written by gatehouse-sim -->\n";

/// Number of runs that are listed for a group of failures.
const RUNS_SHOWN_MAX: usize = 10;

/// The details of a group of failures on the campaign's page.
#[derive(Default)]
struct FailureExample {
    headline: String,
    names: Vec<String>,
    race: Vec<String>,
    page: Option<PathBuf>,
    replay: Option<String>,
    /// The text of the smallest minimised plan.
    plan: Option<String>,
}

/// Prints the path of a campaign's page. An error is only a warning, because the directory may be read-only, or hold
/// another command's files.
pub(crate) fn print_page_path(
    page: Result<PathBuf, CommandError>,
    args: &ValidatedArgs,
    out: &mut impl io::Write,
) -> io::Result<()> {
    match page {
        Ok(page) if args.format == OutputFormat::Text => {
            writeln!(out, "summary: {}", page.display())?
        }
        Ok(_) => {}
        Err(error) => print_stderr(&format!("cannot write the summary page: {error}")),
    }
    Ok(())
}

impl Campaign {
    fn name_of(run: &StoredRunResult) -> String {
        let file = run
            .history
            .as_ref()
            .filter(|_| !run_name::is_generated(&run.scenario));
        match file.and_then(|file| Some((file, load_history(file).ok()?))) {
            Some((file, history)) => StoredRun::find(file, &history).name,
            None => run_name::of_scenario(&run.scenario, &format!("{}{}", run.seed, run.variation)),
        }
    }

    /// Writes the page of the group's first run, and returns what the campaign's page shows of the group.
    fn example(
        &self,
        group: &FailureGroup<'_>,
        args: &ValidatedArgs,
    ) -> Result<FailureExample, CommandError> {
        let mut example = FailureExample {
            headline: group.runs[0].sentence.clone(),
            names: Vec::from_iter(
                group
                    .runs
                    .iter()
                    .take(RUNS_SHOWN_MAX)
                    .map(|run| Self::name_of(run)),
            ),
            ..FailureExample::default()
        };
        let mut conditions = RunConditions::default();
        if let Some(StoredFailure {
            file,
            history,
            checked,
        }) = Self::first_stored(group)?
        {
            example.headline = VerdictSummary::new(&checked.verdict, &history).headline;
            conditions = RunConditions::of(&history);
            example.race = gatehouse_sim::report::race(&history, &checked.verdict);
            let page = write_page(&file, &history, &checked.verdict, &checked.findings, args)?;
            example.page = page.strip_prefix(&self.directory).ok().map(Path::to_owned);
            example.replay = Some(
                StoredRun::find(&file, &history)
                    .commands(&checked.verdict, args)
                    .join("\n"),
            );
        }
        if let Some(signature) = group.finding {
            let builds = group.runs.iter().filter_map(|run| run.etcd.as_ref());
            for version in BTreeSet::from_iter(builds.map(|etcd| etcd.versions())) {
                let mut triage = Triage::in_run(signature, &version, &conditions);
                if args.baseline.is_some() {
                    triage.defer_to_baseline();
                }
                example.headline += &format!(". On {version}: {}", triage.advice);
            }
        }
        let minimised = group.runs.iter().filter_map(|run| {
            let file = minimised_plan_path(&run.folder, (&run.scenario, run.seed), group.finding);
            let text = std::fs::read_to_string(&file)
                .ok()
                .filter(|_| run.bug.is_none())?;
            Some((text, file, run))
        });
        if let Some((text, file, run)) = minimised.min_by_key(|(text, ..)| text.len()) {
            let options = etcd::arguments(run.etcd.as_ref());
            example.replay = Some(format!(
                "{} replay {}{options}",
                args.program,
                quoted(&file)
            ));
            example.plan = Some(text);
        }
        Ok(example)
    }

    /// Writes `index.html`, the same in brief as `summary.md`, and a page for each group of failures. Returns the path of
    /// `index.html`.
    pub(crate) fn write_pages(&self, args: &ValidatedArgs) -> Result<PathBuf, CommandError> {
        let mut failures = Vec::new();
        for group in self.failure_groups() {
            let example = self.example(&group, args)?;
            failures.push((group, example));
        }
        replace(&self.directory, "summary.md", &self.markdown(&failures))?;
        Ok(replace(
            &self.directory,
            "index.html",
            &self.html(&failures),
        )?)
    }

    /// Returns whether the campaign passed, and a sentence that says so.
    pub(crate) fn verdict(&self) -> (bool, String) {
        let (status, clean) = (self.status(), self.clean_runs().count());
        if clean == 0 && self.gaps().is_empty() {
            return self.planted_bug_verdict();
        }
        let passed = self
            .clean_runs()
            .filter(|run| run.verdict == VerdictKind::Ok)
            .count();
        let kind = if clean < self.runs.len() {
            " without a planted bug"
        } else {
            ""
        };
        let empty = status
            .empty_plans()
            .map(|sentence| format!(" ({sentence})"))
            .unwrap_or_default();
        let runs = format!(
            "{passed} of {}{kind} passed{empty}",
            counted(clean as u64, "run")
        );
        let missed = self.coverage().values().filter(|runs| **runs == 0).count() as u64;
        match status.exit_status() {
            ExitStatus::Success if !self.gaps().is_empty() => (
                false,
                format!("undecided: {runs}, but the campaign is incomplete"),
            ),
            ExitStatus::Success if missed == 0 => (true, format!("ok: {runs}")),
            ExitStatus::Success => (
                false,
                format!(
                    "undecided: {runs}, but they missed {}",
                    counted(missed, "coverage point")
                ),
            ),
            ExitStatus::Undecided => (false, format!("undecided: {runs}")),
            _ => {
                let failed = self
                    .clean_runs()
                    .filter(|run| !matches!(run.verdict, VerdictKind::Ok | VerdictKind::Undecided));
                let all = counted(clean as u64, "run");
                (
                    false,
                    format!("failed: {} of {all}{kind} failed", failed.count()),
                )
            }
        }
    }

    fn planted_bug_verdict(&self) -> (bool, String) {
        let mut found: BTreeMap<_, bool> = BTreeMap::new();
        for run in &self.runs {
            *found.entry(&run.bug).or_default() |=
                run.verdict == VerdictKind::Violation && !run.missed_bug;
        }
        let count = found.values().filter(|is_found| **is_found).count();
        (
            count == found.len(),
            format!(
                "found {count} of {}",
                counted(found.len() as u64, "planted bug")
            ),
        )
    }

    fn totals(&self) -> String {
        let summaries = || self.runs.iter().map(|run| run.summary());
        let calls = summaries().map(|run| run.ops).fold(0, u64::saturating_add);
        let minutes = summaries()
            .map(|run| run.virtual_time.as_secs_f64())
            .fold(0.0, |sum, seconds| sum + seconds / 60.0);
        let gaps = String::from_iter(self.gaps().iter().map(|gap| format!("; {gap}")));
        let commits = BTreeSet::from_iter(
            self.runs
                .iter()
                .map(|run| run.commit().unwrap_or("unknown")),
        );
        let etcd = BTreeSet::from_iter(self.runs.iter().filter_map(|run| run.etcd.as_ref()));
        let etcd = String::from_iter(etcd.into_iter().map(|etcd| format!(", etcd {etcd}")));
        let commits = match commits.is_empty() {
            true => "unknown".to_owned(),
            false => Vec::from_iter(commits).join(" and "),
        };
        format!(
            "{}, {calls} calls, {minutes:.1} simulated minutes; commit {commits}{etcd}{gaps}",
            counted(self.runs.len() as u64, "run")
        )
    }

    fn html(&self, failures: &[(FailureGroup<'_>, FailureExample)]) -> String {
        let (has_passed, verdict) = self.verdict();
        let mut body = String::new();
        body.extend(
            failures
                .iter()
                .map(|(group, example)| failure_html(group, example)),
        );
        let mut plans: BTreeMap<String, [usize; 2]> = BTreeMap::new();
        for run in &self.runs {
            let bug = run
                .bug
                .as_ref()
                .map(|bug| format!(" +{bug}"))
                .unwrap_or_default();
            let [runs, failed] = plans.entry(format!("{}{bug}", run.scenario)).or_default();
            *runs += 1;
            *failed += usize::from(run.verdict != VerdictKind::Ok);
        }
        let plans = plans
            .into_iter()
            .map(|(name, [runs, failed])| [name, runs.to_string(), failed.to_string()]);
        body += &table("Plans", ["plan", "runs", "not passed"], plans);
        let rules = self.rules().map(|(rule, cases)| {
            [
                rule.description().to_owned(),
                cases.judged.to_string(),
                cases.excused.to_string(),
            ]
        });
        body += &table("Cases of each rule", ["rule", "judged", "excused"], rules);
        let mut coverage = Vec::from_iter(self.coverage());
        coverage.sort_by_key(|(_, runs)| *runs);
        let coverage = coverage
            .into_iter()
            .map(|(name, runs)| [name, run_count(runs)]);
        body += &table(
            "Coverage points, rarest first",
            ["situation", "runs"],
            coverage,
        );
        let shards = self.shards.iter().map(|shard| {
            let seeds = shard
                .seeds
                .map(|(first, last)| format!("{first} to {last}"));
            [
                shard.file.display().to_string(),
                seeds.unwrap_or_default(),
                shard.runs.to_string(),
                shard.failures.to_string(),
            ]
        });
        body += &table("Shards", ["results", "seeds", "runs", "not passed"], shards);
        page(has_passed, &verdict, &self.totals(), &body)
    }

    /// Returns the summary for a CI job. Everything that comes from a run is in indented code blocks, and so stays text.
    fn markdown(&self, failures: &[(FailureGroup<'_>, FailureExample)]) -> String {
        let code = |text: &str| {
            String::from_iter(text.split(['\n', '\r']).map(|line| format!("    {line}\n")))
        };
        let mut text = format!("### {}\n\n{}", self.verdict().1, code(&self.totals()));
        for (group, example) in failures {
            let replay = example.replay.as_deref().unwrap_or_default();
            text += &code(&format!(
                "\n{}: {} run(s)\n{}\n{replay}",
                group.name,
                group.runs.len(),
                example.headline
            ));
        }
        let missed = Vec::from_iter(
            self.coverage()
                .into_iter()
                .filter(|(_, runs)| *runs == 0)
                .map(|(name, _)| name),
        );
        if !missed.is_empty() {
            text += &code(&format!("\nnever reached: {}", missed.join(", ")));
        }
        text
    }
}

fn run_count(runs: u64) -> String {
    match runs {
        0 => "never reached".to_owned(),
        _ => runs.to_string(),
    }
}

fn failure_html(group: &FailureGroup<'_>, example: &FailureExample) -> String {
    let more = if group.runs.len() > RUNS_SHOWN_MAX {
        ", …"
    } else {
        ""
    };
    let mut html = tag(
        "h2",
        &format!("{}: {} run(s)", group.name, group.runs.len()),
    );
    html += &tag("p", &format!("Runs: {}{more}", example.names.join(", ")));
    html += &tag("p", &example.headline);
    if !example.race.is_empty() {
        html += &tag("pre", &example.race.join("\n"));
    }
    if let Some(name) = &example.page {
        let encoded = name.as_os_str().as_encoded_bytes().iter().map(|byte| {
            match byte.is_ascii_alphanumeric() || b"-./".contains(byte) {
                true => char::from(*byte).to_string(),
                false => format!("%{byte:02X}"),
            }
        });
        html += &format!(
            "<p><a href=\"{}\">The page of the first run</a></p>\n",
            String::from_iter(encoded)
        );
    }
    html.extend(example.replay.iter().map(|command| tag("pre", command)));
    if let Some(plan) = &example.plan {
        html += &format!(
            "<details><summary>The smallest plan</summary>{}</details>\n",
            tag("pre", plan)
        );
    }
    format!("<section>{html}</section>\n")
}

/// Writes the summary `name` atomically, because several shards may share `directory`. Returns its path, which has a
/// prefix if the name is taken by another file.
fn replace(directory: &Path, name: &str, text: &str) -> io::Result<PathBuf> {
    let mut file = directory.join(name);
    if std::fs::read(&file).is_ok_and(|present| !present.ends_with(SIGNATURE.as_bytes())) {
        file = directory.join(format!("gatehouse-{name}"));
    }
    let temporary = file.with_extension(format!("{}.tmp", std::process::id()));
    let written = std::fs::write(&temporary, format!("{text}\n{SIGNATURE}"));
    written
        .and_then(|()| std::fs::rename(&temporary, &file))
        .map_err(with_path(&file))?;
    Ok(file)
}
