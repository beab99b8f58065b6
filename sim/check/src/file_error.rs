//! Adds the file's path to I/O errors, which the operating system reports without it.

use std::io;
use std::path::Path;

/// Returns a function for `map_err` that prefixes an I/O error's message with `path`.
pub fn with_path(path: &Path) -> impl Fn(io::Error) -> io::Error + '_ {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
