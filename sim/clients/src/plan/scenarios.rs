//! Finds scenarios (stored test plans). They come from files that the user names or from the `scenarios/` directory. If
//! that directory has none, the scenarios built into the program are used.

use super::suggestions::nearest;
use super::{Plan, PlanReadError, read};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

// Defines `BUILT_IN`, `BUILT_IN_FOUND` and `BUILT_IN_ETCD`: the name and text of each scenario, of each plan that found a
// real bug, and of each plan for a bug of etcd. See the build script.
include!(concat!(env!("OUT_DIR"), "/built_in.rs"));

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

/// Returns the directory in which to look for scenario files.
///
/// The result is `./scenarios` if that directory exists, or if scenarios were embedded in the program at build time.
/// Otherwise the result is the `scenarios` directory of the source tree from which the program was built.
pub fn directory() -> PathBuf {
    let here = PathBuf::from("scenarios");
    if here.is_dir() || !BUILT_IN.is_empty() {
        return here;
    }
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let root = package.ancestors().nth(2).unwrap_or(package);
    root.join("scenarios")
}

/// Returns all scenarios in the scenario directory, sorted by file name. If the directory has no scenarios, returns the
/// scenarios that were embedded in the program at build time.
///
/// # Errors
/// Returns an error if a file cannot be loaded, or if there are no scenarios at all.
pub fn all() -> Result<Vec<Scenario>, ScenarioError> {
    load_directory(directory(), BUILT_IN)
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
    // The name comes from a history file, so it is untrusted and must not be able to form a path.
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    if !name.chars().all(is_plain) {
        return None;
    }
    let file = format!("{name}.toml");
    let texts = all_directories()
        .into_iter()
        .map(|folder| std::fs::read_to_string(folder.join(&file)));
    texts.flatten().next()
}

/// Returns the plan of the built-in scenario called `name`, which may also be one of those in `scenarios/found`.
pub fn built_in(name: &str) -> Option<Arc<Plan>> {
    Some(parse_built_in(&(name, &text_of(name)?)).ok()?.plan)
}

fn all_built_in() -> impl Iterator<Item = &'static (&'static str, &'static str)> {
    BUILT_IN.iter().chain(BUILT_IN_FOUND).chain(BUILT_IN_ETCD)
}

fn all_directories() -> [PathBuf; 3] {
    [
        directory(),
        directory().join("found"),
        directory().join("etcd"),
    ]
}

/// Returns the scenario files in the directory `path`, sorted by name.
fn scenario_files(path: &Path) -> Result<Vec<PathBuf>, ScenarioError> {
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
    files.sort();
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

fn from_file(file: &Path) -> Result<Scenario, ScenarioError> {
    let cause = match read(file) {
        Ok(plan) => {
            return Ok(Scenario {
                file: file.to_owned(),
                plan: Arc::new(plan),
            });
        }
        Err(cause) => cause,
    };
    let is_missing = matches!(&cause, PlanReadError::Io { cause, .. } if cause.kind() == io::ErrorKind::NotFound);
    // A directory may happen to have the same name as a scenario.
    if !is_missing && !file.is_dir() {
        return Err(cause.into());
    }
    let is_name = file.components().count() == 1 && file.extension().is_none();
    for directory in all_directories() {
        let in_directory = directory.join(file).with_extension("toml");
        if is_name && in_directory.is_file() {
            return from_file(&in_directory);
        }
    }
    let mut built_in = all_built_in();
    if let Some(own) = built_in.find(|(name, _)| Path::new(name) == file) {
        return parse_built_in(own);
    }
    if !is_missing {
        return Err(cause.into());
    }
    // Ignore errors in other scenarios, because they do not explain why this file is missing.
    let known = all().unwrap_or_default();
    let typed = file.file_stem().and_then(|stem| stem.to_str());
    let names = known.iter().map(|known| known.plan.name.as_str());
    let near = nearest(typed.unwrap_or_default(), names);
    match known
        .iter()
        .find(|known| Some(known.plan.name.as_str()) == near)
    {
        Some(Scenario { file, .. }) => Err(ScenarioError::Missing {
            cause,
            near: file.clone(),
        }),
        None => Err(cause.into()),
    }
}

/// Returns the scenario called `name`.
///
/// # Errors
/// Fails in the same cases as [`all`]. Also fails if no scenario has this name, and then suggests the most similar
/// name.
pub fn named(name: &str) -> Result<Scenario, ScenarioError> {
    let scenarios = all()?;
    let names = scenarios.iter().map(|scenario| scenario.plan.name.as_str());
    match scenarios.iter().find(|scenario| scenario.plan.name == name) {
        Some(scenario) => Ok(scenario.clone()),
        None => Err(ScenarioError::Unknown {
            name: name.to_owned(),
            near: nearest(name, names).unwrap_or_default().to_owned(),
            directory: directory(),
        }),
    }
}
