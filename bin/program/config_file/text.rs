//! Reads a configuration file as text, in UTF-8 or UTF-16.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

/// Maximum size of a configuration file, in bytes.
const BYTES_MAX: u64 = 1 << 20;

/// Reads and decodes the file at `path`.
///
/// # Errors
/// Returns a message that names the file if it is unreadable, too large or not valid text.
pub(super) fn read(path: &Path) -> Result<String, String> {
    let with_path = |reason: String| {
        let path = path.display().to_string();
        format!(
            "cannot read the configuration file {}: {reason}",
            path.escape_debug()
        )
    };
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(BYTES_MAX + 1).read_to_end(&mut bytes));
    read.map_err(|error| with_path(error.to_string()))?;
    if bytes.len() as u64 > BYTES_MAX {
        return Err(with_path(format!(
            "the file is larger than {BYTES_MAX} bytes"
        )));
    }
    // A byte order mark can select UTF-16.
    match encoding_rs::UTF_8.decode(&bytes) {
        (text, _, false) => Ok(text.into_owned()),
        (_, encoding, true) => Err(with_path(format!(
            "the file is not valid {}",
            encoding.name()
        ))),
    }
}
