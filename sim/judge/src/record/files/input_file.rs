//! Opens an input file named by the user. Only regular files are accepted: opening a FIFO can block forever, and a
//! device may never reach its end.

use std::fs::{File, FileType};
use std::io;
use std::os::unix::fs::FileTypeExt as _;
use std::path::Path;

/// Opens the regular file at `path` for reading.
///
/// A pipe is accepted too if the path names a file descriptor that the shell has already opened, such as `/dev/stdin`,
/// or `/dev/fd/63` from `<(…)`. Such a pipe already has a writer, so opening it does not block.
///
/// # Errors
/// Returns the operating system's error, or an `InvalidInput` error that names the file type if `path` is not a regular
/// file.
pub fn open(path: &Path) -> io::Result<File> {
    let kind = std::fs::metadata(path)?.file_type();
    match describe_special_file(kind) {
        Some(what) if !is_inherited_descriptor(path) => {
            let what = format!("{what}, not a file");
            Err(io::Error::new(io::ErrorKind::InvalidInput, what))
        }
        _ => File::open(path),
    }
}

fn describe_special_file(kind: FileType) -> Option<&'static str> {
    let kinds = [
        (kind.is_dir(), "a directory"),
        (kind.is_fifo(), "a FIFO"),
        (kind.is_socket(), "a socket"),
        (kind.is_char_device() || kind.is_block_device(), "a device"),
    ];
    kinds.into_iter().find_map(|(is, what)| is.then_some(what))
}

fn is_inherited_descriptor(path: &Path) -> bool {
    let prefixes = ["/dev/stdin", "/dev/fd", "/proc/self/fd"];
    prefixes.iter().any(|prefix| path.starts_with(prefix))
}
