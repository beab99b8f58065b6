//! Finds and locks the files of a stopped etcd member.

use super::error::ProgramError;
use gatehouse::internal::storage::{EtcdMemberData, EtcdMemberPaths, WalReplayOptions};
use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

/// Subdirectory of etcd's data directory that holds all its data.
pub(super) const MEMBER_DIR: &str = "member";

/// Subdirectory of the data directory into which the conversion moves etcd's `member` directory, as a backup.
pub(super) const BACKUP_DIR: &str = "etcd-backup";

/// Path of etcd's database in its `member` directory.
pub(super) const DATABASE: &str = "snap/db";

/// The database and write-ahead log files of a stopped etcd member. This value holds a lock on the database, so etcd
/// cannot start on these files until it is dropped.
pub(super) struct LockedEtcdDataFiles {
    paths: EtcdMemberPaths,
    /// Path of the database. A copy need not have the name `db`.
    database: PathBuf,
    /// etcd's database file, which is kept open to hold a lock on it. etcd needs an exclusive lock on this file to run.
    _locked: File,
}

impl LockedEtcdDataFiles {
    /// Lists the files in `wal_dir`, and locks `database` with `try_lock`.
    ///
    /// # Errors
    /// Returns an error if the database or the write-ahead log is missing, or if etcd is running.
    pub(super) fn lock(
        database: &Path,
        wal_dir: &Path,
        try_lock: fn(&File) -> Result<(), TryLockError>,
    ) -> Result<LockedEtcdDataFiles, ProgramError> {
        let snap_dir = database.parent().unwrap_or(database);
        let member_dir = snap_dir.parent().filter(|_| database.ends_with(DATABASE));
        let refuse = |reason: String| {
            ProgramError::data_dir(member_dir.unwrap_or(database), io::Error::other(reason))
        };
        let locked = File::open(database).map_err(|error| {
            refuse(format!(
                "it should hold the data of an etcd member, but {} cannot be opened: {error}",
                database.display()
            ))
        })?;
        // A file system without locks, such as a read-only backup medium, is no reason to fail.
        if matches!(try_lock(&locked), Err(TryLockError::WouldBlock)) {
            let reason = "another process is using it; stop etcd first, or restore a file from `etcdctl snapshot save`";
            return Err(refuse(reason.to_owned()));
        }
        let wal_files = list_wal(wal_dir).map_err(|error| {
            refuse(format!(
                "cannot read etcd's write-ahead log in {}: {error}. If etcd ran with --wal-dir, give the same flag. \
                 If the log is lost, `gatehouse restore {} --skip-hash-check` without --wal-dir restores the database \
                 alone, which lacks the latest writes",
                wal_dir.display(),
                database.display()
            ))
        })?;
        Ok(LockedEtcdDataFiles {
            paths: EtcdMemberPaths {
                snap_dir: snap_dir.to_owned(),
                wal_files,
            },
            database: database.to_owned(),
            _locked: locked,
        })
    }

    /// Reads the database and applies the write-ahead log to it in memory.
    pub(super) fn read(
        &self,
        options: WalReplayOptions,
    ) -> Result<EtcdMemberData<File>, ProgramError> {
        let usual_path = self.paths.snap_dir.join("db");
        let open = |path: &Path| match path == usual_path {
            true => File::open(&self.database),
            false => File::open(path),
        };
        Ok(EtcdMemberData::read(&self.paths, open, options)?)
    }
}

/// Returns the path of etcd's `member` directory. `directory` may be etcd's data directory, or the `member` directory
/// itself.
pub(super) fn member_dir_in(directory: &Path) -> PathBuf {
    match directory.join("snap").is_dir() {
        true => directory.to_owned(),
        false => directory.join(MEMBER_DIR),
    }
}

/// Returns the directory of etcd's write-ahead log: the value of `--wal-dir`, or else its default in `member_dir`.
pub(super) fn wal_dir_of(member_dir: &Path, flag: Option<&Path>) -> PathBuf {
    flag.map_or_else(|| member_dir.join("wal"), Path::to_owned)
}

/// Returns etcd's `member` directory if `file` is the database `snap/db` inside it, and if that directory also holds a
/// write-ahead log. Returns `None` otherwise.
pub(super) fn member_dir_of_database(file: &Path) -> Option<PathBuf> {
    let file = file
        .canonicalize()
        .ok()
        .filter(|file| file.ends_with(DATABASE))?;
    let member_dir = file.parent()?.parent()?;
    let wal_files = list_wal(&wal_dir_of(member_dir, None));
    wal_files.is_ok().then(|| member_dir.to_owned())
}

/// Returns the files in `wal_dir`, or an error if none of them is a segment of etcd's write-ahead log.
pub(super) fn list_wal(wal_dir: &Path) -> io::Result<Vec<PathBuf>> {
    let files = wal_dir.read_dir()?.map(|entry| Ok(entry?.path()));
    let files = files.collect::<io::Result<Vec<_>>>()?;
    if !files
        .iter()
        .any(|file| file.extension().is_some_and(|extension| extension == "wal"))
    {
        return Err(io::Error::other("it contains no .wal file"));
    }
    Ok(files)
}
