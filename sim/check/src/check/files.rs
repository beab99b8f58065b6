//! Finds the history files for the path arguments of `check`.

use super::input::Input;
use super::jepsen;
use crate::CheckError;
use crate::file_error::with_path;
use crate::jepsen::HistoryFormat;
use gatehouse_judge::history_file::HistoryError;
use std::io;
use std::path::{Path, PathBuf};

/// End of the names of the files with the results of `gatehouse-sim fuzz`, which are not histories.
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
                "{}: no history in this directory (looked for files ending in .{})",
                path.display(),
                EXTENSIONS.join(", .") + ", .json, .csv, .gz"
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

fn is_history(path: &Path) -> bool {
    let extension = path.extension().and_then(|extension| extension.to_str());
    // Most files with these extensions are not histories. One that cannot be read is included, so that the error is
    // reported.
    let begins_like = |is_history: fn(&[u8]) -> bool| {
        Input::open(path).map_or(true, |input| is_history(&input.prefix))
    };
    let has_events = |prefix: &[u8]| match HistoryFormat::of(
        String::from_utf8_lossy(prefix).trim_start_matches('\u{feff}'),
    ) {
        Some(HistoryFormat::Json) => jepsen::is_json(prefix),
        format => format.is_some(),
    };
    match extension {
        Some("json") => return begins_like(jepsen::is_json),
        Some("csv") => return begins_like(has_events),
        Some("gz") => {
            let plain = path.with_extension("");
            let mut known = EXTENSIONS.iter().chain(&["json", "csv"]);
            return known.any(|it| plain.extension() == Some(it.as_ref()))
                && !plain.exists()
                && begins_like(has_events);
        }
        _ => {}
    }
    let is_result = path.to_string_lossy().ends_with(RESULTS_SUFFIX);
    !is_result && extension.is_some_and(|extension| EXTENSIONS.contains(&extension))
}
