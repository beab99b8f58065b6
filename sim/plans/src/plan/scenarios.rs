//! Finds scenarios (stored test plans). A name is looked up in the directory `scenarios/` and its folders, and then among
//! the scenarios that are built into the program.

use super::suggestions::nearest;
use super::{Plan, PlanReadError, read};
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

// Defines `BUILT_IN`, `BUILT_IN_FOUND` and `BUILT_IN_ETCD`: the name and text of each scenario, of each plan that found a
// real bug, and of each plan for a bug of etcd. It also defines `BUILT_IN_FOLDERS` and `OTHER_FOLDERS`. See the
// build script.
include!(concat!(env!("OUT_DIR"), "/built_in.rs"));

/// The folders of the built-in scenarios.
const TOPICS: [&str; 8] = [
    "auth",
    "cluster",
    "data",
    "load",
    "mirror",
    "races",
    "sequences",
    "v2",
];

/// A scenario (a stored test plan), with the file that it came from.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// Path of the scenario's file, or only the name for a built-in scenario.
    pub file: PathBuf,
    /// The scenario's plan.
    pub plan: Arc<Plan>,
}

/// An error from finding or loading scenarios.
#[derive(Debug, thiserror::Error)]
pub enum ScenarioError {
    /// A scenario file could not be loaded.
    #[error(transparent)]
    Read(#[from] PlanReadError),
    /// The directory cannot be listed.
    #[error("{}: {cause}", path.display())]
    Directory {
        /// The directory that was searched.
        path: PathBuf,
        /// The I/O error.
        cause: io::Error,
    },
    /// The directory contains no scenario files.
    #[error("{}: the directory contains no *.toml files", path.display())]
    Empty {
        /// The directory that was searched.
        path: PathBuf,
    },
    /// No scenario has the requested name.
    #[error(
        "there is no scenario \"{name}\"; did you mean \"{near}\"? See the directory {} for all scenarios",
        directory.display()
    )]
    Unknown {
        /// The requested name.
        name: String,
        /// The most similar existing name.
        near: String,
        /// The directory that holds the scenarios.
        directory: PathBuf,
    },
    /// The requested plan file does not exist.
    #[error("{cause}; did you mean {}?", near.display())]
    Missing {
        /// The error from opening the file.
        cause: PlanReadError,
        /// The file of the scenario with the most similar name.
        near: PathBuf,
    },
}

/// Returns the directory of the user's scenarios: `./scenarios` if it has any, and otherwise that of the built-in ones.
pub fn directory() -> PathBuf {
    let here = PathBuf::from("scenarios");
    let has_plans = || scenario_files(&here).is_ok_and(|files| !files.is_empty());
    source_directory().filter(|_| !has_plans()).unwrap_or(here)
}

/// Returns the directory from which a development build reads its built-in scenarios. Other builds embed them.
fn source_directory() -> Option<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2)?;
    BUILT_IN.is_empty().then(|| root.join("scenarios"))
}

/// Returns all scenarios in the scenario directory, sorted by file name. If the directory has no scenarios, returns the
/// scenarios that were embedded in the program at build time.
///
/// # Errors
/// Returns an error if a file cannot be loaded, or if there are no scenarios at all.
pub fn all() -> Result<Vec<Scenario>, ScenarioError> {
    load_directory(directory(), BUILT_IN)
}

/// Returns the user's scenarios that can be loaded, and the built-in scenarios of other names.
pub fn with_built_in() -> Vec<Scenario> {
    let files = roots().flat_map(|root| scenario_files(&root).unwrap_or_default());
    let loaded = files
        .map(read_file)
        .chain(BUILT_IN.iter().map(parse_built_in));
    let mut names = BTreeSet::new();
    loaded
        .flatten()
        .filter(|it| names.insert(it.plan.name.clone()))
        .collect()
}

/// Returns the plans in `scenarios/found`, sorted by file name. Each of them once exposed a real bug.
///
/// # Errors
/// Fails in the same cases as [`all`].
pub fn found() -> Result<Vec<Scenario>, ScenarioError> {
    load_directory(directory().join("found"), BUILT_IN_FOUND)
}

fn load_directory(
    path: PathBuf,
    built_in: &[(&str, &str)],
) -> Result<Vec<Scenario>, ScenarioError> {
    let files = match scenario_files(&path) {
        Ok(files) if !files.is_empty() => files,
        _ if !built_in.is_empty() => return built_in.iter().map(parse_built_in).collect(),
        Ok(_) => return Err(ScenarioError::Empty { path }),
        Err(error) => return Err(error),
    };
    from_files(&files)
}

fn parse_built_in((name, text): &(&str, &str)) -> Result<Scenario, ScenarioError> {
    let file = PathBuf::from(name);
    let plan = Arc::new(read::parse(&file, text)?);
    Ok(Scenario { file, plan })
}

/// Returns the name and the TOML text of every scenario. If scenarios were embedded in the program at build time,
/// returns those instead of the files on disk.
///
/// # Errors
/// Fails in the same cases as [`all`].
pub fn texts() -> Result<Vec<(String, String)>, ScenarioError> {
    if !BUILT_IN.is_empty() {
        let owned = |(name, text): &(&str, &str)| ((*name).to_owned(), (*text).to_owned());
        return Ok(BUILT_IN.iter().map(owned).collect());
    }
    let text = |Scenario { file, plan }| Ok((plan.name.clone(), read::read_text(&file)?));
    all()?.into_iter().map(text).collect()
}

/// Returns the TOML text of the scenario called `name`. The scenario may also be one of the plans in `scenarios/found` or `scenarios/etcd`.
pub fn text_of(name: &str) -> Option<String> {
    let is_own = |(own, _): &&(&str, &str)| *own == name;
    if let Some((_, text)) = all_built_in().find(is_own) {
        return Some((*text).to_owned());
    }
    std::fs::read_to_string(file_of(name)?).ok()
}

/// Returns the plan of the built-in scenario called `name`, which may also be one of those in `scenarios/found`.
pub fn built_in(name: &str) -> Option<Arc<Plan>> {
    Some(parse_built_in(&(name, &text_of(name)?)).ok()?.plan)
}

/// Returns the folder of the built-in scenario called `name`, or `None` if the scenario is the user's own.
pub fn topic_of(name: &str) -> Option<&'static str> {
    let source = source_directory();
    TOPICS.into_iter().find(|topic| match &source {
        Some(root) => root.join(topic).join(format!("{name}.toml")).is_file(),
        None => BUILT_IN_FOLDERS.contains(&(name, topic)),
    })
}

fn all_built_in() -> impl Iterator<Item = &'static (&'static str, &'static str)> {
    BUILT_IN.iter().chain(BUILT_IN_FOUND).chain(BUILT_IN_ETCD)
}

/// Returns the directories of the user's scenarios and of the built-in ones, if these differ.
fn roots() -> impl Iterator<Item = PathBuf> {
    let here = PathBuf::from("scenarios");
    let source = source_directory().filter(|it| it.canonicalize().ok() != here.canonicalize().ok());
    std::iter::once(here).chain(source)
}

/// Returns the file `<name>.toml` in the first directory of scenarios that has one.
fn file_of(name: &str) -> Option<PathBuf> {
    // The name may come from a history file, so it must not be able to form a path.
    if name.contains(['/', '.']) {
        return None;
    }
    let folders = roots().flat_map(|root| {
        let (topics, others) = (topics(&root), OTHER_FOLDERS.map(|it| root.join(it)));
        std::iter::once(root).chain(topics).chain(others)
    });
    let mut files = folders.map(|folder| folder.join(format!("{name}.toml")));
    files.find(|file| file.is_file())
}

/// Returns the name by which [`from_files`] finds `file`, if there is one.
pub fn name_of(file: &Path) -> Option<&str> {
    let name = file.file_stem()?.to_str()?;
    let is_same = file_of(name)?.canonicalize().ok()? == file.canonicalize().ok()?;
    (is_same && !Path::new(name).is_file()).then_some(name)
}

/// Returns the folders of `root` that hold scenarios, sorted by name.
fn topics(root: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(root).into_iter().flatten().flatten();
    let mut folders: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    folders.retain(|it| it.is_dir() && !OTHER_FOLDERS.iter().any(|other| it.ends_with(other)));
    folders.sort();
    folders
}

/// Returns the scenario files in the directory `path` and its topics, sorted by file name.
fn scenario_files(path: &Path) -> Result<Vec<PathBuf>, ScenarioError> {
    let mut files = plan_files(path)?;
    for topic in topics(path) {
        files.extend(plan_files(&topic)?);
    }
    files.sort_by(|one, other| one.file_name().cmp(&other.file_name()));
    Ok(files)
}

fn plan_files(path: &Path) -> Result<Vec<PathBuf>, ScenarioError> {
    let failed = |cause| ScenarioError::Directory {
        path: path.to_owned(),
        cause,
    };
    let mut files = Vec::new();
    for entry in std::fs::read_dir(path).map_err(failed)? {
        let file = entry.map_err(failed)?.path();
        if file
            .extension()
            .is_some_and(|extension| extension == "toml")
        {
            files.push(file);
        }
    }
    Ok(files)
}

/// Loads the plans in `files`, in order. A path that does not exist is also tried as the name of a scenario, or of a
/// plan in `scenarios/found`.
///
/// # Errors
/// Returns the error for the first file that cannot be loaded.
pub fn from_files(files: &[PathBuf]) -> Result<Vec<Scenario>, ScenarioError> {
    files.iter().map(|file| from_file(file)).collect()
}

fn read_file(file: PathBuf) -> Result<Scenario, ScenarioError> {
    let plan = Arc::new(read(&file)?);
    Ok(Scenario { file, plan })
}

fn from_file(file: &Path) -> Result<Scenario, ScenarioError> {
    let cause = match read_file(file.to_owned()) {
        Err(ScenarioError::Read(cause)) => cause,
        read => return read,
    };
    let is_missing = matches!(&cause, PlanReadError::Io { cause, .. } if cause.kind() == io::ErrorKind::NotFound);
    // A directory may happen to have the same name as a scenario.
    if (is_missing || file.is_dir())
        && let Some(found) = find(&file.to_string_lossy())
    {
        return found;
    }
    let typed = file.file_stem().unwrap_or_default().to_string_lossy();
    match is_missing.then(|| most_similar(&typed)).flatten() {
        Some(near) => Err(ScenarioError::Missing {
            cause,
            near: near.file,
        }),
        None => Err(cause.into()),
    }
}

/// Returns the scenario called `name`. A mistake in another file is no error.
///
/// # Errors
/// Fails if its file cannot be loaded. Also fails if no scenario has this name, and then suggests the most similar name.
pub fn named(name: &str) -> Result<Scenario, ScenarioError> {
    find(name).unwrap_or_else(|| {
        Err(ScenarioError::Unknown {
            name: name.to_owned(),
            near: most_similar(name)
                .map(|it| it.plan.name.clone())
                .unwrap_or_default(),
            directory: directory(),
        })
    })
}

/// Looks for a file with this name, and then for a plan.
fn find(name: &str) -> Option<Result<Scenario, ScenarioError>> {
    let built_in = || all_built_in().find(|(own, _)| *own == name);
    let by_plan = || with_built_in().into_iter().find(|it| it.plan.name == name);
    (file_of(name).map(read_file))
        .or_else(|| built_in().map(parse_built_in))
        .or_else(|| by_plan().map(Ok))
}

fn most_similar(typed: &str) -> Option<Scenario> {
    let known = with_built_in();
    let near = nearest(typed, known.iter().map(|it| it.plan.name.as_str()))?;
    known.iter().find(|it| it.plan.name == near).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write_plan(root: &Path, path: &str) {
        let file = root.join(path);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, "version = 1\nname = 'plan'").unwrap();
    }

    #[test]
    fn scenarios_of_all_topics_are_listed_by_file_name() {
        let root = tempfile::tempdir().unwrap();
        let listed = ["z/a.toml", "b.toml", "auth/c.toml"];
        for path in listed.iter().chain(&["found/d.toml", "etcd/e.toml"]) {
            write_plan(root.path(), path);
        }
        let files = scenario_files(root.path()).unwrap();
        assert_eq!(files, listed.map(|it| root.path().join(it)));
    }

    #[test]
    fn every_scenario_is_found_by_its_name() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios");
        let files = scenario_files(&root).unwrap();
        assert!(files.len() > 100);
        for file in files {
            let name = file.file_stem().unwrap().to_str().unwrap();
            assert_eq!(*named(name).unwrap().plan, read(&file).unwrap());
        }
    }
}
