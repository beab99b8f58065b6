//! Names a plan's file in the same way in every checkout of a project.

use std::path::{Path, PathBuf};

/// Returns the path of `file` from the top of its Git checkout, or else from the working directory. Returns the whole path
/// if it lies in neither.
pub(crate) fn path_in_checkout(file: &Path) -> PathBuf {
    let file = file.canonicalize().unwrap_or_else(|_| file.to_owned());
    let checkout = file.ancestors().find(|it| it.join(".git").exists());
    let top = checkout
        .map(Path::to_owned)
        .or_else(|| std::env::current_dir().ok());
    let below = top.and_then(|top| file.strip_prefix(top).ok());
    below.unwrap_or(&file).to_owned()
}
