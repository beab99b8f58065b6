//! Detects etcd's `member` directory beside Gatehouse's store, as a restore script for etcd leaves it. Only the operator
//! knows which of the two has the right data, so the server does not start.
//!
//! Releases up to 0.7.0 ignored such a directory. One that they have run with is still ignored, until it changes.

use super::data_dir::{STORE_FILE, rename_durably};
use super::etcd_files::{BACKUP_DIR, MEMBER_DIR};
use gatehouse::internal::platform::is_store_file;
use std::fs::{self, File, Metadata};
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// File that lists what the `member` directory contained at the last start. It is usually empty.
pub(super) const LAST_START_FILE: &str = "member.last-start";

/// Contents of [`LAST_START_FILE`] if `member` was the file that keeps etcd out of a converted directory.
const GUARD_LISTING: &str = "guard\n";

/// Whether `data_dir` is known to have been converted from etcd's.
pub(super) fn was_converted(data_dir: &Path) -> bool {
    data_dir.join(BACKUP_DIR).join(MEMBER_DIR).is_dir()
        || fs::read(data_dir.join(LAST_START_FILE)).is_ok_and(|it| it == GUARD_LISTING.as_bytes())
}

/// Returns an error if there is a `member` directory beside the store that has appeared or changed since the last start.
/// Returns a warning if there is one that has not.
pub(super) fn reject_if_new(data_dir: &Path) -> io::Result<Option<String>> {
    if !data_dir.join(STORE_FILE).exists() || !data_dir.join(MEMBER_DIR).is_dir() {
        return Ok(None);
    }
    if data_dir.join(BACKUP_DIR).exists() {
        return Err(refusal(data_dir, &format!("member.* {BACKUP_DIR}")));
    }
    let files = etcd_files(data_dir);
    let is_new = match fs::read(data_dir.join(LAST_START_FILE)) {
        Ok(recorded) => recorded != listing(&files).as_bytes(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            is_newer_than_store(data_dir, &files)?
        }
        Err(error) => return Err(error),
    };
    if is_new && !files.is_empty() {
        return Err(refusal(data_dir, "member.*"));
    }
    Ok(Some(format!(
        "{} is ignored, because the data directory also has a store of Gatehouse; move it away",
        data_dir.join(MEMBER_DIR).display()
    )))
}

/// Lets an offline command read Gatehouse's store only if the server would serve it.
pub(super) fn check_offline(data_dir: &Path) -> io::Result<()> {
    if let Some(warning) = reject_if_new(data_dir)? {
        eprintln!("warning: {warning}");
    }
    Ok(())
}

/// Returns an error if `gatehouse restore` is given a directory with both stores.
pub(super) fn reject_as_source(data_dir: &Path) -> io::Result<()> {
    if data_dir.join(STORE_FILE).exists() && !etcd_files(data_dir).is_empty() {
        return Err(io::Error::other(format!(
            "it holds two stores. To restore etcd's, give the path {}. To restore Gatehouse's, move that directory away, \
             and make a backup with `gatehouse snapshot save`",
            data_dir.join(MEMBER_DIR).display()
        )));
    }
    Ok(())
}

/// Records the contents of the `member` directory for the next start.
pub(super) fn record_start(data_dir: &Path) -> io::Result<()> {
    let path = data_dir.join(LAST_START_FILE);
    let listing = match data_dir.join(MEMBER_DIR).is_file() {
        true => GUARD_LISTING.to_owned(),
        false => listing(&etcd_files(data_dir)),
    };
    if fs::read(&path).is_ok_and(|recorded| recorded == listing.as_bytes()) {
        return Ok(());
    }
    let temporary = path.with_added_extension("new");
    let mut file = File::create(&temporary)?;
    file.write_all(listing.as_bytes())?;
    file.sync_all()?;
    rename_durably(&temporary, &path)
}

/// Returns the error for a data directory with two stores. `own_files` names Gatehouse's files for a shell.
fn refusal(data_dir: &Path, own_files: &str) -> io::Error {
    let data_dir = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_owned());
    let quoted = data_dir.display().to_string().replace('\'', r"'\''");
    let mut names = (1..u32::MAX).map(|number| format!("unused-{number}"));
    let away = names
        .find(|name| !data_dir.join(name).exists())
        .unwrap_or_default();
    let move_away = |files| format!("cd '{quoted}' && mkdir -m 700 {away} && mv {files} {away}");
    let guard = if was_converted(&data_dir) {
        " && touch member"
    } else {
        ""
    };
    io::Error::other(format!(
        "it holds two stores: Gatehouse's {}, and etcd's {}, which is new or has changed since the last start. \
         Nothing has been changed. To serve etcd's data, as after a restore, run `{}`. To keep Gatehouse's data, run \
         `{}{guard}`. Make the same choice on every member, and start it again",
        data_dir.join(STORE_FILE).display(),
        data_dir.join(MEMBER_DIR).display(),
        move_away(own_files),
        move_away(MEMBER_DIR),
    ))
}

/// Returns the files in the `member` directory and in its subdirectories, sorted by their paths within `data_dir`. A
/// directory that cannot be read counts as a file.
fn etcd_files(data_dir: &Path) -> Vec<(PathBuf, Metadata)> {
    let entries_of = |path: PathBuf| match data_dir.join(&path).read_dir() {
        Ok(entries) => Vec::from_iter(entries.flatten().map(|it| path.join(it.file_name()))),
        Err(_) => vec![path],
    };
    let member = Some(PathBuf::from(MEMBER_DIR)).filter(|it| data_dir.join(it).is_dir());
    let mut paths = Vec::from_iter(member.into_iter().flat_map(entries_of).flat_map(entries_of));
    paths.sort();
    let with_metadata = |path: PathBuf| data_dir.join(&path).metadata().ok().map(|it| (path, it));
    paths.into_iter().filter_map(with_metadata).collect()
}

/// The listing has whole seconds and no inode numbers, so that it also fits a copy of the data directory.
fn listing(files: &[(PathBuf, Metadata)]) -> String {
    let line = |(path, file): &(PathBuf, Metadata)| {
        format!("{} {} {}\n", file.mtime(), file.len(), path.display())
    };
    files.iter().map(line).collect()
}

/// Whether the `member` directory with its `files` was written or moved into `data_dir` after the store's last write.
fn is_newer_than_store(data_dir: &Path, files: &[(PathBuf, Metadata)]) -> io::Result<bool> {
    let modified = |file: &Metadata| (file.mtime(), file.mtime_nsec());
    let changed = |file: &Metadata| (file.ctime(), file.ctime_nsec());
    let (mut last_write, mut last_change) = ((0, 0), (0, 0));
    for entry in data_dir.read_dir()? {
        let path = entry?.path();
        if is_store_file(&path) {
            let file = path.metadata()?;
            last_write = last_write.max(modified(&file));
            last_change = last_change.max(changed(&file));
        }
    }
    let mut moved = changed(&data_dir.join(MEMBER_DIR).symlink_metadata()?);
    if last_change > last_write {
        // `chown -R` or `cp -a` has set the change time of every file. Unlike a move, neither modifies `data_dir`.
        moved = moved.min(modified(&data_dir.metadata()?));
    }
    Ok(moved > last_write || files.iter().any(|(_, file)| modified(file) > last_write))
}
