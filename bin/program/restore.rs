//! `gatehouse restore`: creates a member's data directory from a backup, an etcd snapshot or etcd's data directory.

use super::background_sync::with_background_sync;
use super::data_dir::{
    STORE_FILE, create_private, is_member_file, lock_temporary, move_store_files, rename_durably,
};
use super::error::ProgramError;
use super::etcd_files::{self, DATABASE, LockedEtcdDataFiles, MEMBER_DIR};
use super::output::print_line;
use super::runtime::run_to_completion;
use super::second_store::{self, LAST_START_FILE};
use gatehouse::internal::node;
use gatehouse::internal::storage::{BackupError, BackupFile, WalReplayOptions};
use gatehouse::platform::Disk;
use gatehouse_args::commands::backup::{RestoreArgs, RestoreSettings};
use gatehouse_args::usage::usage_error;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// Subdirectory in which `gatehouse restore` builds the store if the data directory already exists.
const STAGING_DIR: &str = "restoring";

/// Suffix of the directory in which the store is built otherwise.
const STAGING_SUFFIX: &str = ".restoring";

/// etcd's default of `--bcrypt-cost`.
const BCRYPT_COST: u32 = 10;

pub(super) fn run(args: RestoreArgs) -> Result<(), ProgramError> {
    let restore = args
        .settings()
        .unwrap_or_else(|error| usage_error(error).exit());
    // This removes a trailing slash, so that appending a suffix names a sibling directory and not a child.
    let data_dir: PathBuf = restore.data_dir.components().collect();
    let unusable = |error| ProgramError::data_dir(&data_dir, error);
    // An existing directory may be a mount point, which a rename cannot replace.
    let exists = exists_empty(&data_dir).map_err(unusable)?;
    let [inside, beside] = staging_dirs(&data_dir);
    let staging = if exists { &inside } else { &beside };
    let (mut backup, locked) = open_source(&restore)?;
    warn_of_unused_flags(&restore, locked.is_some());
    let invalid = |error| ProgramError::backup(&restore.file, error);
    if let Some(amount) = restore.bump_revision {
        backup.bump_revision(amount).map_err(invalid)?;
    }
    for remark in backup.remarks().map_err(invalid)? {
        eprintln!("note: {remark}");
    }
    if exists && beside.is_dir() {
        let _locked = empty_staging_dir(&beside)?;
        create_private(&inside)
            .and_then(|()| fs::remove_dir(&beside))
            .map_err(unusable)?;
    }
    let _locked = empty_staging_dir(staging)?;
    build_store(staging, async |disk| {
        node::restore(&restore.member, disk, backup).await
    })?;
    match exists {
        true => move_store_files(staging, &data_dir).map_err(unusable)?,
        false => rename_durably(staging, &data_dir).map_err(unusable)?,
    }
    print_line(format_args!("restored to {}", restore.data_dir.display()))
}

/// Returns the two places for the unfinished store of `data_dir`: inside it, and beside it.
fn staging_dirs(data_dir: &Path) -> [PathBuf; 2] {
    let mut sibling = data_dir.components().collect::<PathBuf>().into_os_string();
    sibling.push(STAGING_SUFFIX);
    [data_dir.join(STAGING_DIR), sibling.into()]
}

/// Creates `staging`, or removes what an interrupted restore has left in it. Returns a lock that keeps other restores out.
fn empty_staging_dir(staging: &Path) -> Result<File, ProgramError> {
    let empty = || {
        create_private(staging)?;
        let locked = lock_temporary(staging)?;
        let files = staging.read_dir()?.map(|entry| Ok(entry?.path()));
        let files = files.collect::<io::Result<Vec<_>>>()?;
        // A member that has run there has left this file.
        let is_foreign = |file: &&PathBuf| !is_member_file(file) || file.ends_with(LAST_START_FILE);
        if let Some(other) = files.iter().find(is_foreign) {
            let reason = format!("it exists already, and contains {}", other.display());
            return Err(io::Error::other(reason));
        }
        files.iter().try_for_each(fs::remove_file)?;
        Ok(locked)
    };
    empty().map_err(|error| ProgramError::data_dir(staging, error))
}

/// Creates the temporary directory `staging`, and calls `fill` to write a store into it. The caller moves the store
/// into the data directory only when it is complete, so a member can never start from a partial store.
pub(super) fn build_store(
    staging: &Path,
    fill: impl AsyncFnOnce(&Disk) -> Result<(), node::MemberError>,
) -> Result<(), ProgramError> {
    create_private(staging).map_err(|error| ProgramError::data_dir(staging, error))?;
    let disk = Disk::file(staging.join(STORE_FILE));
    let built = with_background_sync(staging, || {
        run_to_completion(async { Ok(fill(&disk).await?) })
    });
    if built.is_err() {
        // The partial directory is useless. If it cannot be removed, the next attempt deals with it.
        let _ = fs::remove_dir_all(staging);
    }
    built
}

/// Returns an error if `gatehouse restore` began to write to `data_dir` but did not finish. Without this check, the
/// member would start without data.
pub(super) fn reject_unfinished(data_dir: &Path) -> io::Result<()> {
    if let Some(staging) = staging_dirs(data_dir).into_iter().find(|it| it.is_dir())
        && !data_dir.join(STORE_FILE).exists()
        && !data_dir.join(MEMBER_DIR).is_dir()
    {
        return Err(io::Error::other(format!(
            "a restore into it has not finished; run `gatehouse restore` again, or remove {} to start without data",
            staging.display()
        )));
    }
    Ok(())
}

/// Opens a backup file, and verifies its checksum if `verify` is true.
pub(super) fn open_backup(file: &Path, verify: bool) -> Result<BackupFile<File>, ProgramError> {
    let opened = File::open(file).map_err(BackupError::Failed);
    let backup = opened.and_then(|opened| BackupFile::open_with(opened, verify));
    backup.map_err(|error| ProgramError::backup(file, error))
}

/// Checks that `data_dir` is either empty or absent, and returns an error otherwise. Returns true if it is an empty
/// directory, and false if it does not exist. It may contain `lost+found`, which a new file system has,
/// [`LAST_START_FILE`], and what an interrupted restore has left.
fn exists_empty(data_dir: &Path) -> io::Result<bool> {
    let entries = match data_dir.read_dir() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        Err(error) if error.kind() == io::ErrorKind::NotADirectory && data_dir.exists() => {
            return Err(io::Error::other(
                "the path exists already and is not a directory",
            ));
        }
        entries => entries?,
    };
    let is_interrupted = data_dir.join(STAGING_DIR).is_dir();
    for entry in entries {
        let name = entry?.file_name();
        let is_left = name == STAGING_DIR || is_member_file(name.as_ref()) && name != STORE_FILE;
        if !(name == "lost+found" || name == LAST_START_FILE || is_interrupted && is_left) {
            let name = name.display();
            return Err(io::Error::other(format!(
                "the directory exists already and is not empty: it contains `{name}`"
            )));
        }
    }
    Ok(true)
}

/// Prints a warning for each given flag that does not apply to the source of the restore. These flags are not errors,
/// because commands that were written for `etcdutl` have them.
fn warn_of_unused_flags(restore: &RestoreSettings, reads_wal: bool) {
    let source = restore.file.display();
    let warn = |is_unused: bool, flag: &str, reason: &str| {
        if is_unused {
            eprintln!("warning: --{flag} has no effect: {reason}");
        }
    };
    let no_wal =
        format!("{source} is restored without a write-ahead log, so it has no later writes");
    warn(restore.wal_dir.is_some() && !reads_wal, "wal-dir", &no_wal);
    warn(
        restore.apply_uncommitted == Some(true) && !reads_wal,
        "apply-uncommitted",
        &no_wal,
    );
    let no_checksum = "etcd's database has no checksum to skip";
    warn(
        restore.skip_hash_check && reads_wal,
        "skip-hash-check",
        no_checksum,
    );
    let no_map = "the store is not mapped into memory";
    warn(
        restore.has_memory_map_size,
        "initial-memory-map-size",
        no_map,
    );
}

/// Opens the source of a restore: a backup file, an etcd snapshot, or etcd's database with its log. In the last case,
/// the returned `LockedEtcdDataFiles` keeps the database locked until it is dropped.
fn open_source(
    restore: &RestoreSettings,
) -> Result<(BackupFile<File>, Option<LockedEtcdDataFiles>), ProgramError> {
    let (source, flag) = (&restore.file, restore.wal_dir.as_deref());
    let (database, wal_dir) = if source.is_dir() {
        second_store::reject_as_source(source)
            .map_err(|error| ProgramError::data_dir(source, error))?;
        let member_dir = etcd_files::member_dir_in(source);
        (
            member_dir.join(DATABASE),
            etcd_files::wal_dir_of(&member_dir, flag),
        )
    } else if let Some(member_dir) = etcd_files::member_dir_of_database(source) {
        // In a command for etcdutl, the flag names the new member's log, which does not exist yet.
        let new_dir = flag.filter(|wal_dir| exists_empty(wal_dir).is_ok());
        if let Some(new_dir) = new_dir {
            let (new_dir, member_dir) = (new_dir.display(), member_dir.display());
            eprintln!(
                "warning: --wal-dir has no effect: {new_dir} holds no log, so the one in {member_dir} is used"
            );
        }
        let flag = flag.filter(|_| new_dir.is_none());
        (
            member_dir.join(DATABASE),
            etcd_files::wal_dir_of(&member_dir, flag),
        )
    } else {
        let backup = open_backup(source, !restore.skip_hash_check)?;
        // Only a command for etcdutl needs --skip-hash-check here. Its --wal-dir names the new member's log.
        let is_new = |wal_dir: &&Path| restore.skip_hash_check && exists_empty(wal_dir).is_ok();
        match (
            backup.has_checksum(),
            flag.filter(|wal_dir| !is_new(wal_dir)),
        ) {
            (true, _) => return Ok((backup, None)),
            (false, Some(wal_dir)) => (source.clone(), wal_dir.to_owned()),
            (false, None) => {
                let risk = "it has no checksum: it is an incomplete backup, or a copy of etcd's member/snap/db. Unless etcd \
                    was stopped cleanly, such a copy lacks the latest acknowledged writes, which are only in the \
                    write-ahead log. To keep them, restore etcd's whole data directory (`gatehouse restore DIR`), or give \
                    the log's directory with --wal-dir";
                if !restore.skip_hash_check {
                    let refusal = format!("{risk}. --skip-hash-check restores the file as it is");
                    return Err(ProgramError::Unverified {
                        path: source.display().to_string(),
                        reason: refusal,
                    });
                }
                eprintln!("warning: {}: {risk}", source.display());
                return Ok((backup, None));
            }
        }
    };
    let files = LockedEtcdDataFiles::lock(&database, &wal_dir, File::try_lock_shared)?;
    let member = files.read(WalReplayOptions {
        apply_uncommitted: restore.apply_uncommitted.unwrap_or(true),
        bcrypt_cost: BCRYPT_COST,
    })?;
    for note in &member.notes {
        eprintln!("note: {note}");
    }
    for warning in &member.warnings {
        eprintln!("warning: {warning}");
    }
    Ok((member.backup, Some(files)))
}
