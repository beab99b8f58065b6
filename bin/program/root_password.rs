//! `gatehouse reset-root-password`: leaves the hash of a new password for `root` in a member's data directory. The
//! member passes it to the cluster at its next start, and then removes the file.
//!
//! The command does not edit the store, because that member would then differ from the others.

use super::data_dir::{STORE_FILE, rename_durably};
use super::error::ProgramError;
use super::output::print_line;
use gatehouse::internal::state::PasswordHash;
use gatehouse_args::commands::root_password::ResetRootPasswordArgs;
use std::fs::{self, File};
use std::io::{self, IsTerminal as _, Read, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::{Path, PathBuf};
use tokio::sync::oneshot;

/// Name of the file in the data directory that holds the bcrypt hash of the new password.
const RESET_FILE: &str = "root-password.reset";

/// Maximum number of bytes that are read from standard input. It is well above the maximum length of a password, so
/// that a password that is too long is detected.
const INPUT_BYTES_MAX: u64 = 1024;

/// Runs `gatehouse reset-root-password`, which reads the new password from standard input.
pub(super) fn run(args: &ResetRootPasswordArgs) -> Result<(), ProgramError> {
    let unusable = |error| ProgramError::data_dir(&args.data_dir, error);
    let store =
        fs::metadata(args.data_dir.join(STORE_FILE)).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => unusable(io::Error::other("it contains no member's store; if it is etcd's directory, first start Gatehouse on it once")),
            _ => unusable(error),
        })?;
    if io::stdin().is_terminal() {
        let reason = "a terminal would show it; use `read -rs PASSWORD`, and pipe `printf %s \"$PASSWORD\"` into this \
                      command";
        return Err(ProgramError::Password(reason.to_owned()));
    }
    let password = read_password(io::stdin()).map_err(ProgramError::Password)?;
    let hash = bcrypt::hash(password, args.bcrypt_cost);
    let hash = hash.map_err(|error| ProgramError::Password(error.to_string()))?;
    write_hash(&args.data_dir, &hash, &store).map_err(unusable)?;
    print_line(format_args!(
        "the password of root changes when this member is next started and reaches a quorum"
    ))
}

/// Reads a password that consists of one line, and strips the line ending and any byte order mark. Error messages never
/// contain the input.
fn read_password(input: impl Read) -> Result<String, String> {
    let mut text = String::new();
    let read = input.take(INPUT_BYTES_MAX).read_to_string(&mut text);
    read.map_err(|error| error.to_string())?;
    let password = text.trim_start_matches('\u{feff}');
    let password = password.trim_end_matches(['\r', '\n']);
    if password.is_empty() {
        Err("it is empty".to_owned())
    } else if password.contains(['\r', '\n', '\0']) {
        Err("the password must be one line of UTF-8 text".to_owned())
    } else if password.len() > PasswordHash::PASSWORD_BYTES_MAX {
        Err(format!(
            "the password is longer than {} bytes",
            PasswordHash::PASSWORD_BYTES_MAX
        ))
    } else {
        Ok(password.to_owned())
    }
}

fn write_hash(data_dir: &Path, hash: &str, store: &fs::Metadata) -> io::Result<()> {
    let temporary = data_dir.join(format!("{RESET_FILE}.new"));
    // The command may run under sudo, while the directory belongs to the user that runs the member. That user could
    // have put a symbolic link here, which must not be followed.
    if fs::symlink_metadata(&temporary).is_ok() {
        fs::remove_file(&temporary)?;
    }
    let mut options = File::options();
    options.write(true).create_new(true).mode(0o600);
    let mut file = options.open(&temporary)?;
    // The member must be able to read the file, although the command may run under sudo.
    fchown(&file, Some(store.uid()), None)?;
    file.write_all(hash.as_bytes())?;
    file.sync_all()?;
    rename_durably(&temporary, &data_dir.join(RESET_FILE))
}

/// Returns the hash of the new `root` password that `gatehouse reset-root-password` has stored in `data_dir`. Returns
/// `None` if no reset is pending.
///
/// # Errors
/// Returns an error if the file cannot be read or holds no bcrypt hash.
pub(super) fn pending(data_dir: &Path) -> io::Result<Option<PasswordHash>> {
    let invalid = |reason: &dyn std::fmt::Display| {
        io::Error::other(format!(
            "cannot read {RESET_FILE}: {reason}; remove the file, or run `gatehouse reset-root-password` again"
        ))
    };
    let text = match fs::read_to_string(data_dir.join(RESET_FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read.map_err(|error| invalid(&error))?,
    };
    let hash = text.trim();
    match hash.parse::<bcrypt::HashParts>() {
        Ok(_) => Ok(Some(PasswordHash(hash.to_owned().into()))),
        Err(_) => Err(invalid(&"it holds no bcrypt hash")),
    }
}

/// Spawns a task that deletes the file written by `gatehouse reset-root-password` from `data_dir`. If the file stayed,
/// the next start would reset the password of `root` again.
///
/// Returns a sender, which the member must signal once it has set the password and is ready. The task waits for that
/// signal, deletes the file unless it holds a newer password than `applied`, and then passes the signal on to `ready`.
pub(super) fn remove_when_ready(
    data_dir: PathBuf,
    applied: PasswordHash,
    ready: oneshot::Sender<()>,
) -> oneshot::Sender<()> {
    let (done, is_done) = oneshot::channel();
    tokio::spawn(async move {
        if is_done.await.is_err() {
            return;
        }
        let path = data_dir.join(RESET_FILE);
        let is_newer = matches!(pending(&data_dir), Ok(Some(hash)) if hash != applied);
        if !is_newer
            && let Err(error) =
                fs::remove_file(&path).and_then(|()| File::open(&data_dir)?.sync_all())
        {
            tracing::error!(
                "cannot remove {}: {error}; remove the file manually, or every restart will reset root's password",
                path.display()
            );
        }
        // The receiver may have been dropped.
        let _ = ready.send(());
    });
    done
}
