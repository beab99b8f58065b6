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
    decode(&bytes).map_err(|reason| with_path(reason.to_owned()))
}

/// Decodes the file's bytes as UTF-8 or UTF-16. The encoding is detected as the YAML specification describes: by a byte
/// order mark, or by a zero byte in the first character.
fn decode(bytes: &[u8]) -> Result<String, &'static str> {
    match bytes {
        [0xFF, 0xFE, rest @ ..] => utf_16(rest, u16::from_le_bytes),
        [0xFE, 0xFF, rest @ ..] => utf_16(rest, u16::from_be_bytes),
        [1..=0xFF, 0, ..] => utf_16(bytes, u16::from_le_bytes),
        [0, 1..=0xFF, ..] => utf_16(bytes, u16::from_be_bytes),
        [0xEF, 0xBB, 0xBF, rest @ ..] => utf_8(rest),
        _ => utf_8(bytes),
    }
}

fn utf_8(bytes: &[u8]) -> Result<String, &'static str> {
    let text = String::from_utf8(bytes.to_vec());
    text.map_err(|_| "the file is not valid UTF-8 or UTF-16")
}

fn utf_16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, &'static str> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
    match text {
        Ok(text) if rest.is_empty() => Ok(text),
        _ => Err("the file looks like UTF-16 but is not valid UTF-16"),
    }
}
