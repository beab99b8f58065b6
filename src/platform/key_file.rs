//! Reads files with keys or certificates, which a member polls for changes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

/// Reads a pipe only once: a second read would find it empty, or wait for ever.
///
/// # Errors
/// Fails if `path` cannot be read.
pub fn read_file_or_pipe(path: &Path) -> std::io::Result<Vec<u8>> {
    static PIPES: Mutex<BTreeMap<PathBuf, Vec<u8>>> = Mutex::new(BTreeMap::new());
    let pipes = || PIPES.lock().unwrap_or_else(PoisonError::into_inner);
    if path.is_file() {
        return std::fs::read(path);
    }
    if let Some(bytes) = pipes().get(path) {
        return Ok(bytes.clone());
    }
    let bytes = std::fs::read(path)?;
    // A regular file may have been absent for a moment, while it was replaced.
    if std::fs::metadata(path).is_ok_and(|metadata| !metadata.is_file()) {
        pipes().insert(path.to_owned(), bytes.clone());
    }
    Ok(bytes)
}
