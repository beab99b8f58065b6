//! Finds the history files for the path arguments of `check`.

use crate::cli::commands::CommandError;
use crate::cli::file_error::with_path;
use std::path::{Path, PathBuf};

/// File extensions of histories.
const EXTENSIONS: [&str; 4] = ["jsonl", "edn", "log", "txt"];

/// File name suffix of the results files that the `fuzz` command writes. They are stored next to histories but are not
/// histories.
const RESULTS_SUFFIX: &str = ".runs.jsonl";

/// Expands `paths` into a list of history files. A path to a file is kept as it is. A path to a directory is replaced
/// by the history files below that directory, sorted by name.
///
/// # Errors
/// Returns an error if a directory cannot be read or contains no history.
pub(super) fn find_histories(paths: &[PathBuf]) -> Result<Vec<PathBuf>, CommandError> {
    let mut files = Vec::new();
    for path in paths {
        if !path.is_dir() {
            files.push(path.clone());
            continue;
        }
        let mut found = find_recursively(path)?;
        if found.is_empty() {
            return Err(CommandError::Usage(format!(
                "{}: no history in this directory (looked for files ending in .{})",
                path.display(),
                EXTENSIONS.join(", .")
            )));
        }
        found.sort();
        files.append(&mut found);
    }
    Ok(files)
}

fn find_recursively(folder: &Path) -> Result<Vec<PathBuf>, CommandError> {
    let (mut found, mut folders) = (Vec::new(), vec![folder.to_owned()]);
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder).map_err(with_path(&folder))? {
            let entry = entry.map_err(with_path(&folder))?;
            let path = entry.path();
            // Symlinks to directories are not followed, because they may form a cycle.
            if entry.file_type().map_err(with_path(&path))?.is_dir() {
                folders.push(path);
            } else if is_history(&path) && path.is_file() {
                found.push(path);
            }
        }
    }
    Ok(found)
}

fn is_history(path: &Path) -> bool {
    let extension = path.extension().and_then(|extension| extension.to_str());
    let is_result = path.to_string_lossy().ends_with(RESULTS_SUFFIX);
    !is_result && extension.is_some_and(|extension| EXTENSIONS.contains(&extension))
}
