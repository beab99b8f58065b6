//! Stores histories in the report directory, for every failing run and for the first run of each scenario. A stored
//! failure is never replaced by another run.

use super::progress::print_stderr;
use super::run_log;
use gatehouse_judge::history_file::{HistoryError, load_history, save_history};
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_judge::verdict_of;
use gatehouse_sim::explore::OrderSummary;
use gatehouse_sim::plan::{Plan, text};
use gatehouse_sim::run::FinishedRun;
use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

/// The directory in which a command stores the histories of its runs. This type also remembers which histories the
/// current command has stored there.
pub(crate) struct ReportDirectory {
    directory: PathBuf,
    seen: BTreeSet<(String, Option<&'static str>)>,
    written: BTreeSet<PathBuf>,
}

impl ReportDirectory {
    /// Opens the report directory `directory`, creating it if necessary. Also tests that the directory is writable, so
    /// that the command fails before it spends time on runs whose histories it cannot store.
    pub(crate) fn new(directory: PathBuf) -> Result<ReportDirectory, HistoryError> {
        let probe = directory.join(format!(".trial-{}", std::process::id()));
        std::fs::create_dir_all(&directory)
            .and_then(|()| File::create(&probe))
            .and_then(|_| std::fs::remove_file(&probe))
            .map_err(|cause| HistoryError::Io {
                file: directory.clone(),
                cause,
            })?;
        Ok(ReportDirectory {
            directory,
            seen: BTreeSet::new(),
            written: BTreeSet::new(),
        })
    }

    /// Logs the run, and writes its history to a file if it failed, or if it is the first of its scenario. Returns the
    /// path of the file, or `None` if no file was written.
    pub(crate) fn store_if_needed(
        &mut self,
        run: &FinishedRun,
    ) -> Result<Option<PathBuf>, HistoryError> {
        let history = self.store_history(run)?;
        run_log::append(&self.directory, run, history.as_deref())?;
        Ok(history)
    }

    fn store_history(&mut self, run: &FinishedRun) -> Result<Option<PathBuf>, HistoryError> {
        let first = self.seen.insert((run.scenario.clone(), run.bug));
        if !first && run.verdict.kind == VerdictKind::Ok {
            return Ok(None);
        }
        let bug = bug_suffix(run.bug);
        let seed = run
            .name()
            .replace('/', "-b")
            .replace(':', "-")
            .replace('+', "-d")
            .replace('@', "-c")
            .replace('%', "-p")
            .replace('=', "-");
        let server = super::etcd::file_suffix(run.history.header.etcd.as_ref());
        let name = format!("{}-{seed}{bug}{server}", run.scenario);
        let history = run.history_with_plan();
        let path = loop {
            let path = self.reserve_path(&name);
            match load_history(&path) {
                // `twice` keeps traces, in a temporary directory, and finds them by their names.
                Ok(stored) if stored == history || !run.trace.is_empty() => {}
                Ok(stored) if verdict_of(&stored).kind != VerdictKind::Ok => continue,
                Ok(stored) if stored.header.plan_hash != run.history.header.plan_hash => {
                    self.back_up(&path, &name)?
                }
                // A later release may have stored this failure.
                Err(_) if path.is_file() => continue,
                _ => {}
            }
            break path;
        };
        save_history(&path, &history)?;
        if !run.trace.is_empty() {
            let file = path.with_extension("trace");
            std::fs::write(&file, run.trace.join("\n"))
                .map_err(|cause| HistoryError::Io { file, cause })?;
        }
        Ok(Some(path))
    }

    /// Backs up the history file at `path`, which an earlier command wrote, and the plan file next to it. The backups
    /// are named `<name>.<n>.jsonl` and `<name>.<n>.toml`, where `n` is the first unused number from 2 upwards.
    fn back_up(&self, path: &Path, name: &str) -> Result<(), HistoryError> {
        let mut paths = (2..).map(|number| self.directory.join(format!("{name}.{number}.jsonl")));
        let backup = paths
            .find(|path| !path.exists() && !path.with_extension("toml").exists())
            .expect("some numbered file name is always unused");
        for extension in ["jsonl", "toml"] {
            let file = path.with_extension(extension);
            // The plan is copied, not moved, because the user may have edited this very file and be running it.
            if file.exists() {
                std::fs::copy(&file, backup.with_extension(extension))
                    .map_err(|cause| HistoryError::Io { file, cause })?;
            }
        }
        Ok(())
    }

    /// Reserves a file path for a history called `name`. If this command has already used the name, a number is
    /// appended, so that two plans of the same name get separate files.
    fn reserve_path(&mut self, name: &str) -> PathBuf {
        let names = (2..).map(|number| format!("{name}.{number}"));
        let names = std::iter::once(name.to_owned()).chain(names);
        let mut paths = names.map(|name| self.directory.join(format!("{name}.jsonl")));
        let path = paths.find(|path| !self.written.contains(path));
        let path = path.expect("some numbered file name is always unused");
        self.written.insert(path.clone());
        path
    }

    /// Stores the history of a failing run with its plan next to it, and returns the path of the plan.
    pub(crate) fn store_with_plan(
        &mut self,
        run: &FinishedRun,
        plan: &Plan,
    ) -> Result<PathBuf, HistoryError> {
        let history = self.store_if_needed(run)?;
        let history = history.expect("the history of a failing run is always written to a file");
        write_plan(&history, plan)
    }
}

/// Returns the part of a file name that names a planted bug or a finding, such as `-audit-log-a`.
pub(crate) fn bug_suffix(slug: Option<&str>) -> String {
    // The signature of a crash has the name of a Go function, and the name of a plan has no capitals or dots.
    let name = |slug: &str| slug.to_lowercase().replace(['/', '.'], "-");
    slug.map_or_else(String::new, |slug| format!("-{}", name(slug)))
}

/// Returns `directory` if it can be written, and otherwise a new temporary directory, which is kept.
pub(crate) fn writable_or_temporary(directory: PathBuf) -> io::Result<PathBuf> {
    let Err(error) = ReportDirectory::new(directory.clone()) else {
        return Ok(directory);
    };
    let temporary = tempfile::Builder::new()
        .prefix("gatehouse-reports-")
        .tempdir();
    let temporary = temporary
        .map_err(|_| io::Error::other(error.to_string()))?
        .keep();
    print_stderr(&format!(
        "{error}; writing to {} instead",
        temporary.display()
    ));
    Ok(temporary)
}

/// Writes `plan` to a file next to the history file `history`, and returns the path of the new file. This copy
/// is for the user to read and edit. A different file of that name, which the
/// user may have edited, is kept as `<name>.<n>.toml`.
pub(crate) fn write_plan(history: &Path, plan: &Plan) -> Result<PathBuf, HistoryError> {
    let file = history.with_extension("toml");
    let text = text(plan);
    let written = back_up_plan(&file, &text).and_then(|()| std::fs::write(&file, text));
    match written {
        Ok(()) => Ok(file),
        Err(cause) => Err(HistoryError::Io { file, cause }),
    }
}

/// Writes the orders of the search that has found the run in `history` next to that file, for the run's page.
pub(crate) fn write_orders(history: &Path, orders: &OrderSummary) -> Result<(), HistoryError> {
    let file = history.with_extension("orders");
    let text = serde_json::to_string(orders).expect("the summary can be serialised as JSON");
    std::fs::write(&file, text).map_err(|cause| HistoryError::Io { file, cause })
}

/// Reads what [`write_orders`] has written, and warns if that file is damaged.
pub(crate) fn read_orders(history: &Path) -> Option<OrderSummary> {
    let file = history.with_extension("orders");
    let read = || -> io::Result<_> { Ok(serde_json::from_slice(&std::fs::read(&file)?)?) };
    let warn = |error: &io::Error| {
        print_stderr(&format!(
            "{}: {error}; the page leaves out the orders",
            file.display()
        ))
    };
    file.exists().then(read)?.inspect_err(warn).ok()
}

/// Copies `file` to a numbered name, unless it is absent, holds `new_text`, or has such a copy already.
fn back_up_plan(file: &Path, new_text: &str) -> io::Result<()> {
    let old = match std::fs::read(file) {
        Ok(old) if old != new_text.as_bytes() => old,
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => return Ok(()),
    };
    for number in 2.. {
        let backup = file.with_extension(format!("{number}.toml"));
        match std::fs::read(&backup) {
            Ok(copy) if copy == old => break,
            // That name belongs to the plan of the numbered history.
            Err(_) if backup.with_extension("jsonl").exists() => {}
            Err(_) => return std::fs::write(backup, old),
            Ok(_) => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_of_a_different_plan_is_backed_up_before_being_overwritten() {
        let directory = tempfile::TempDir::new().unwrap();
        for (key, files) in [("a", 2), ("a", 2), ("b", 3)] {
            let text = format!(
                "version = 1\nname = 'mine'\n[[client]]\nname = 'c'\nsteps = [{{ do = 'get', key = '{key}' }}]"
            );
            let plan: Plan = toml::from_str(&text).unwrap();
            let run = gatehouse_sim::run::run(&plan.into(), 1, &Default::default());
            let mut reports = ReportDirectory::new(directory.path().to_owned()).unwrap();
            assert!(
                reports
                    .store_if_needed(&run)
                    .unwrap()
                    .unwrap()
                    .ends_with("mine-1.jsonl")
            );
            assert_eq!(directory.path().read_dir().unwrap().count(), files);
        }
    }

    #[test]
    fn edited_plan_beside_a_history_is_backed_up_once() {
        let directory = tempfile::TempDir::new().unwrap();
        let path = |name| directory.path().join(name);
        let plan = gatehouse_sim::plan::scenarios::named("race-login")
            .unwrap()
            .plan;
        for edit in ["not a plan", "not a plan", "another edit"] {
            std::fs::write(path("mine-1.toml"), edit).unwrap();
            write_plan(&path("mine-1.jsonl"), &plan).unwrap();
        }
        let texts = ["mine-1.toml", "mine-1.2.toml", "mine-1.3.toml"]
            .map(|name| std::fs::read_to_string(path(name)).unwrap());
        assert_eq!(texts, [&text(&plan), "not a plan", "another edit"]);
    }

    #[test]
    fn plans_with_the_same_name_get_separate_history_files() {
        let directory = tempfile::TempDir::new().unwrap();
        let mut reports = ReportDirectory::new(directory.path().to_owned()).unwrap();
        let names = ["mine-1", "mine-1", "mine-2", "mine-1"].map(|name| {
            let path = reports.reserve_path(name);
            path.file_name().unwrap().to_str().unwrap().to_owned()
        });
        assert_eq!(
            names,
            [
                "mine-1.jsonl",
                "mine-1.2.jsonl",
                "mine-2.jsonl",
                "mine-1.3.jsonl"
            ]
        );
    }
}
