//! Reads files with keys or certificates, which a member polls for changes.

use std::collections::BTreeMap;
use std::io::{Error, Read as _};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

/// Largest file. It has room for 10,000 certificates, or a CRL with 300,000 entries.
const BYTES_MAX: u64 = 16 << 20;

/// Reads a pipe only once: a second read would find it empty, or wait for ever.
///
/// # Errors
/// Fails if `path` cannot be read, or is larger than 16 MiB.
pub fn read_file_or_pipe(path: &Path) -> std::io::Result<Vec<u8>> {
    static PIPES: Mutex<BTreeMap<PathBuf, Vec<u8>>> = Mutex::new(BTreeMap::new());
    let pipes = || PIPES.lock().unwrap_or_else(PoisonError::into_inner);
    if path.is_file() {
        return read_limited(path);
    }
    if let Some(bytes) = pipes().get(path) {
        return Ok(bytes.clone());
    }
    let bytes = read_limited(path)?;
    // A regular file may have been absent for a moment, while it was replaced.
    if std::fs::metadata(path).is_ok_and(|metadata| !metadata.is_file()) {
        pipes().insert(path.to_owned(), bytes.clone());
    }
    Ok(bytes)
}

fn read_limited(path: &Path) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    std::fs::File::open(path)?
        .take(BYTES_MAX + 1)
        .read_to_end(&mut bytes)?;
    match bytes.len() as u64 <= BYTES_MAX {
        true => Ok(bytes),
        false => Err(Error::other("the file is larger than the limit of 16 MiB")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_beyond_the_limit_is_refused_even_if_it_never_ends() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(BYTES_MAX).unwrap();
        assert_eq!(read_file_or_pipe(file.path()).unwrap().len(), 16 << 20);
        file.as_file().set_len(BYTES_MAX + 1).unwrap();
        for path in [file.path(), Path::new("/dev/zero")] {
            let error = read_file_or_pipe(path).unwrap_err().to_string();
            assert!(error.contains("limit of 16 MiB"), "{error}");
        }
    }
}
