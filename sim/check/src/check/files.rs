//! Finds the history files for the path arguments of `check`.

use super::input::Input;
use super::jepsen;
use crate::CheckError;
use crate::file_error::with_path;
use crate::jepsen::HistoryFormat;
use gatehouse_judge::history_file::HistoryError;
use gatehouse_judge::record::FORMAT;
use std::io;
use std::path::{Path, PathBuf};

/// End of the names of the files with the results of `gatehouse-sim`, which are not histories.
pub const RESULTS_SUFFIX: &str = ".runs.jsonl";

const EXTENSIONS: [&str; 4] = ["jsonl", "edn", "log", "txt"];

/// Names of the files in which a run of Jepsen stores its history, in order of preference.
const JEPSEN_HISTORIES: [&str; 4] = ["history.edn", "history.txt", "history.json", "jepsen.log"];

/// Names of files whose presence shows that a directory is the output of one Jepsen run.
const JEPSEN_MARKERS: [&str; 4] = [
    "results.edn",
    "test.jepsen",
    "test.fressian",
    "history.fressian",
];

/// Expands `paths` into a list of history files. A path to a file is kept as it is. A path to a directory is replaced
/// by the history files below that directory, sorted by name.
///
/// # Errors
/// Returns an error if a directory cannot be read or contains no history.
pub fn find_histories(paths: &[PathBuf]) -> Result<Vec<PathBuf>, CheckError> {
    let mut files = Vec::new();
    for path in paths {
        if !path.is_dir() {
            files.push(path.clone());
            continue;
        }
        let mut found = find_recursively(path)?;
        if found.is_empty() {
            return Err(CheckError::Usage(format!(
                "{}: no history in this directory (looked for files that end in .{} or begin with events)",
                path.display(),
                EXTENSIONS.join(", .")
            )));
        }
        found.sort();
        files.append(&mut found);
    }
    Ok(files)
}

/// Returns the name of the history that consists of `files`.
pub(crate) fn names(files: &[PathBuf]) -> String {
    Vec::from_iter(files.iter().map(|file| file.to_string_lossy())).join(" + ")
}

fn find_recursively(folder: &Path) -> Result<Vec<PathBuf>, CheckError> {
    let (mut found, mut folders) = (Vec::new(), vec![folder.to_owned()]);
    let mut has_robustness_file = false;
    while let Some(folder) = folders.pop() {
        if let Some(history) = jepsen_history_in(&folder) {
            found.push(history);
            continue;
        }
        for entry in std::fs::read_dir(&folder).map_err(with_path(&folder))? {
            let entry = entry.map_err(with_path(&folder))?;
            let path = entry.path();
            // Symlinks to directories are not followed, because they may form a cycle.
            if entry.file_type().map_err(with_path(&path))?.is_dir() {
                folders.push(path);
            } else if path.is_file() && is_history(&path) {
                found.push(path);
            } else {
                has_robustness_file |= is_robustness_file(&path);
            }
        }
    }
    if found.is_empty() && has_robustness_file {
        return Err(robustness_error(folder).into());
    }
    Ok(found)
}

/// Whether `path` is named like a client's file in a report of etcd's robustness suite.
pub(super) fn is_robustness_file(path: &Path) -> bool {
    let folder = path.parent().and_then(Path::file_name).unwrap_or_default();
    folder.to_string_lossy().starts_with("client-")
        && (path.ends_with("operations.json") || path.ends_with("watch.json"))
}

pub(super) fn robustness_error(path: &Path) -> HistoryError {
    let what = "this is a report of etcd's robustness suite, and that format is not read; check it with etcd's own validators";
    HistoryError::Io {
        file: path.to_owned(),
        cause: io::Error::new(io::ErrorKind::Unsupported, what),
    }
}

/// Returns the history file in `folder` if `folder` is the output directory of one Jepsen run, and `None` otherwise.
/// Only one file is returned, because the directory's other files are copies of the same history, results or logs.
fn jepsen_history_in(folder: &Path) -> Option<PathBuf> {
    let find = |name: &str| {
        let paths = [folder.join(name), folder.join(format!("{name}.gz"))];
        paths.into_iter().find(|path| path.is_file())
    };
    let exists = |name: &&str| find(name).is_some();
    let history = JEPSEN_HISTORIES.into_iter().find(exists)?;
    // A run that was interrupted has no results, but it has the history and the log.
    let is_run =
        JEPSEN_MARKERS.iter().any(exists) || (history != "jepsen.log" && exists(&"jepsen.log"));
    find(history).filter(|_| is_run)
}

/// Whether `path` is named like a history, or begins like one.
fn is_history(path: &Path) -> bool {
    let name = path
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .to_lowercase();
    let extension = name.rsplit_once('.').map_or("", |(_, extension)| extension);
    if name.ends_with(RESULTS_SUFFIX) {
        return false;
    }
    // A file that cannot be read is included, so that the error is reported.
    EXTENSIONS.contains(&extension)
        || Input::open(path).map_or(true, |input| begins_with_events(&input.prefix))
}

fn begins_with_events(prefix: &[u8]) -> bool {
    let text = String::from_utf8_lossy(prefix);
    match HistoryFormat::of(text.trim_start_matches('\u{feff}')) {
        Some(HistoryFormat::Json) => jepsen::is_json(prefix) || text.contains(FORMAT),
        // A comment of many languages looks like a tag of EDN, and the source of a test names Jepsen's loggers.
        Some(HistoryFormat::Edn) => text
            .split(|it: char| it.is_whitespace() || "{,".contains(it))
            .any(|it| it == ":f"),
        Some(HistoryFormat::Log) => text.contains("INFO"),
        format => format.is_some(),
    }
}
