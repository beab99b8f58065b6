//! Keeps histories in the report directory: of every failing run, and of the first run of each scenario.

use gatehouse_judge::history_file::{HistoryError, load_history, save_history};
use gatehouse_judge::record::{History, What};
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_sim::plan::{Plan, text};
use gatehouse_sim::run::Run;
use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};

/// The directory, and what it already holds of this batch.
pub(crate) struct ReportDirectory {
    directory: PathBuf,
    seen: BTreeSet<(String, Option<&'static str>)>,
    written: BTreeSet<PathBuf>,
}

impl ReportDirectory {
    /// The one at `directory`, which is made if it is not there. It is tried out at once: runs whose histories could not
    /// be kept would be made in vain.
    ///
    /// # Errors
    /// The file system's.
    pub(crate) fn new(directory: PathBuf) -> Result<ReportDirectory, HistoryError> {
        let trial = directory.join(format!(".trial-{}", std::process::id()));
        std::fs::create_dir_all(&directory)
            .and_then(|()| File::create(&trial))
            .and_then(|_| std::fs::remove_file(&trial))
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

    /// Keeps the run's history if it is one to keep; gives the file.
    ///
    /// # Errors
    /// The file system's.
    pub(crate) fn offer(&mut self, run: &Run) -> Result<Option<PathBuf>, HistoryError> {
        let first = self.seen.insert((run.scenario.clone(), run.bug));
        if !first && run.verdict.kind == VerdictKind::Ok {
            return Ok(None);
        }
        let bug = run
            .bug
            .map(|slug| format!("-{}", slug.replace('/', "-")))
            .unwrap_or_default();
        let name = format!("{}-{}{bug}", run.scenario, run.seed);
        let path = self.free(&name);
        if load_history(&path).is_ok_and(|stored| is_of_another_plan(&stored, &run.history)) {
            self.set_aside(&path, &name)?;
        }
        save_history(&path, &run.history)?;
        if !run.trace.is_empty() {
            let file = path.with_extension("trace");
            std::fs::write(&file, run.trace.join("\n"))
                .map_err(|cause| HistoryError::Io { file, cause })?;
        }
        Ok(Some(path))
    }

    /// Gives the history that an earlier command stored at `path`, and its plan, the next free number.
    fn set_aside(&self, path: &Path, name: &str) -> Result<(), HistoryError> {
        let mut paths = (2..).map(|number| self.directory.join(format!("{name}.{number}.jsonl")));
        let aside = paths
            .find(|path| !path.exists())
            .expect("there is always another number");
        for extension in ["jsonl", "toml"] {
            let file = path.with_extension(extension);
            // A plan stays as well: it may be the very one that somebody has changed and runs.
            if file.exists() {
                std::fs::copy(&file, aside.with_extension(extension))
                    .map_err(|cause| HistoryError::Io { file, cause })?;
            }
        }
        Ok(())
    }

    /// Where the next history of this name goes. Two plans may have one name, and each keeps its own.
    fn free(&mut self, name: &str) -> PathBuf {
        let names = (2..).map(|number| format!("{name}.{number}"));
        let names = std::iter::once(name.to_owned()).chain(names);
        let mut paths = names.map(|name| self.directory.join(format!("{name}.jsonl")));
        let path = paths.find(|path| !self.written.contains(path));
        let path = path.expect("there is always another number");
        self.written.insert(path.clone());
        path
    }

    /// Keeps the history of a failing run, and its plan beside it; gives the plan's file.
    ///
    /// # Errors
    /// The file system's.
    pub(crate) fn offer_with_plan(
        &mut self,
        run: &Run,
        plan: &Plan,
    ) -> Result<PathBuf, HistoryError> {
        let history = self.offer(run)?;
        let history = history.expect("the history of a failing run is always kept");
        write_plan(&history, plan)
    }
}

/// One build, plan and seed are one run: so if other things happened, the plan was another. Not every command keeps messages.
fn is_of_another_plan(stored: &History, new: &History) -> bool {
    let [a, b] = [stored, new].map(|history| {
        history
            .events
            .iter()
            .filter(|event| !matches!(event.what, What::Messages { .. } | What::Over { .. }))
    });
    stored.header.commit == new.header.commit && !a.eq(b)
}

/// Writes a plan beside the history of a run of it: whoever wants to cut it down needs no seed for it. Gives its file.
///
/// # Errors
/// The file system's.
pub(crate) fn write_plan(history: &Path, plan: &Plan) -> Result<PathBuf, HistoryError> {
    let file = history.with_extension("toml");
    match std::fs::write(&file, text(plan)) {
        Ok(()) => Ok(file),
        Err(cause) => Err(HistoryError::Io { file, cause }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_command_replaces_the_history_of_the_same_plan_only() {
        let directory = tempfile::TempDir::new().unwrap();
        for (key, files) in [("a", 1), ("a", 1), ("b", 2)] {
            let text = format!(
                "version = 1\nname = 'mine'\n[[client]]\nname = 'c'\nsteps = [{{ do = 'get', key = '{key}' }}]"
            );
            let plan: Plan = toml::from_str(&text).unwrap();
            let run = gatehouse_sim::run::run(&plan.into(), 1, &Default::default());
            let mut reports = ReportDirectory::new(directory.path().to_owned()).unwrap();
            assert!(
                reports
                    .offer(&run)
                    .unwrap()
                    .unwrap()
                    .ends_with("mine-1.jsonl")
            );
            assert_eq!(directory.path().read_dir().unwrap().count(), files);
        }
    }

    #[test]
    fn two_plans_of_one_name_keep_a_history_each() {
        let directory = tempfile::TempDir::new().unwrap();
        let mut reports = ReportDirectory::new(directory.path().to_owned()).unwrap();
        let names = ["mine-1", "mine-1", "mine-2", "mine-1"].map(|name| {
            let path = reports.free(name);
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
