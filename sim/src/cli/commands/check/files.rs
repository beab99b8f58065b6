//! Finds the history files for the path arguments of `check`.

use crate::cli::commands::Failure;
use crate::cli::file_error::at;
use std::path::{Path, PathBuf};

/// File extensions of histories.
const ENDS: [&str; 4] = ["jsonl", "edn", "log", "txt"];

/// File name suffix of fuzz results files, which are stored next to histories but are not histories.
const RESULTS: &str = ".runs.jsonl";

/// Returns the files in `paths`, with each directory replaced by the histories below it, sorted by name.
///
/// # Errors
/// Returns an error if a directory cannot be read or contains no history.
pub(super) fn histories(paths: &[PathBuf]) -> Result<Vec<PathBuf>, Failure> {
    let mut files = Vec::new();
    for path in paths {
        if !path.is_dir() {
            files.push(path.clone());
            continue;
        }
        let mut found = below(path)?;
        if found.is_empty() {
            return Err(Failure::Usage(format!(
                "{}: no history in this directory, whose name would end with .{}",
                path.display(),
                ENDS.join(", .")
            )));
        }
        found.sort();
        files.append(&mut found);
    }
    Ok(files)
}

fn below(folder: &Path) -> Result<Vec<PathBuf>, Failure> {
    let (mut found, mut folders) = (Vec::new(), vec![folder.to_owned()]);
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder).map_err(at(&folder))? {
            let entry = entry.map_err(at(&folder))?;
            let path = entry.path();
            // Symlinks to directories are not followed, because they may form a cycle.
            if entry.file_type().map_err(at(&path))?.is_dir() {
                folders.push(path);
            } else if is_history(&path) && path.is_file() {
                found.push(path);
            }
        }
    }
    Ok(found)
}

fn is_history(path: &Path) -> bool {
    let end = path.extension().and_then(|end| end.to_str());
    let is_result = path.to_string_lossy().ends_with(RESULTS);
    !is_result && end.is_some_and(|end| ENDS.contains(&end))
}
