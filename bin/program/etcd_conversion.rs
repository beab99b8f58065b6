//! Converts etcd's data directory in place when the server starts on it. Each step is durable before the next begins:
//!
//! 1. Build the store in [`STAGING_DIR`].
//! 2. Write the file [`EARLY_GUARD`]. From now on, etcd refuses to start.
//! 3. Move etcd's `member` directory into [`BACKUP_DIR`].
//! 4. Rename the guard file to `member`, so that etcd cannot create that directory and bootstrap an empty store.
//! 5. Move the store into the data directory.
//!
//! After a crash before step 3, the conversion starts again, because etcd may have run in the meantime. After a later
//! crash, it continues with step 4.

use super::data_dir::{STORE_FILE, create_private, move_store_files, rename_durably};
use super::error::ProgramError;
use super::etcd_files::{
    BACKUP_DIR, DATABASE, LockedEtcdDataFiles, MEMBER_DIR, list_wal, wal_dir_of,
};
use super::restore::build_store;
use super::second_store;
use gatehouse::internal::node;
use gatehouse::internal::state::Version;
use gatehouse::internal::storage::{EtcdDataDirOrigin, EtcdMembership, WalReplayOptions};
use gatehouse_args::ServerSettings;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

/// Subdirectory of the data directory in which Gatehouse's store is built while etcd's data is being converted.
const STAGING_DIR: &str = "converting";

/// Name of a guard file that keeps etcd from starting while its data directory is being converted.
///
/// etcd reserves the name `proxy` for the data directory of its v2 proxy mode. A file with this name stops etcd in both
/// stages of the conversion:
///
/// - While etcd's `member` directory exists, etcd refuses to start because both `member` and `proxy` are present.
/// - After `member` has been moved away, etcd fails because `proxy` is not a directory.
const EARLY_GUARD: &str = "proxy";

const GUARD_TEXT: &str = "\
Gatehouse has taken over this data directory. This file keeps etcd from starting here with old or no data.
etcd's files from before the conversion are in etcd-backup/member. To return to etcd, see docs/moving.md of Gatehouse.
";

/// Converts the data directory if it holds etcd's data, or finishes an interrupted conversion.
///
/// # Errors
/// Returns an error, with the steps that the operator must take, if the directory cannot be converted.
pub(super) fn convert_if_needed(settings: &ServerSettings) -> Result<(), ProgramError> {
    let data_dir = &settings.data_dir;
    let unusable = |error| ProgramError::data_dir(data_dir, error);
    let refuse = |reason: String| Err(unusable(io::Error::other(reason)));
    let (member, staging) = (data_dir.join(MEMBER_DIR), data_dir.join(STAGING_DIR));
    let backup = data_dir.join(BACKUP_DIR).join(MEMBER_DIR);
    let has_store = data_dir.join(STORE_FILE).exists();
    match (member.is_dir(), has_store) {
        (true, false) if backup.exists() => refuse(format!(
            "it holds the data of an etcd member, but {} is left from an earlier conversion; move that away",
            backup.display()
        )),
        (true, false) => convert(settings),
        (true, true) => {
            let warning = second_store::reject_if_new(data_dir).map_err(unusable)?;
            warning.inspect(|warning| tracing::warn!("{warning}"));
            Ok(())
        }
        (false, _) if staging.is_dir() && backup.is_dir() => {
            tracing::info!("finishing the interrupted conversion of etcd's data directory");
            finish(data_dir).map_err(unusable)
        }
        (false, true) if !member.exists() && second_store::was_converted(data_dir) => {
            refuse(format!(
                "it was converted from etcd, and {0} has been removed, as to wipe an etcd member. Gatehouse's data is still \
             there, in the files member.*. To start without data, empty the directory. To keep the data, create {0} \
             again as an empty file",
                member.display()
            ))
        }
        (false, false) if member.is_file() => refuse(format!(
            "it was converted from etcd, but {STORE_FILE} is missing. Restore a backup, or empty the directory and \
             remove any --wal-dir to start without data"
        )),
        (false, _) => match &settings.etcd_wal_dir {
            Some(wal_dir) if !has_store && list_wal(wal_dir).is_ok() => refuse(format!(
                "it holds no data, but --wal-dir {} holds the write-ahead log of an etcd member. Correct --data-dir, \
                 or remove --wal-dir to start without data",
                wal_dir.display()
            )),
            Some(_) => {
                tracing::warn!(
                    "--wal-dir has no effect: the write-ahead log is always in --data-dir"
                );
                Ok(())
            }
            None => Ok(()),
        },
    }
}

fn convert(settings: &ServerSettings) -> Result<(), ProgramError> {
    let (data_dir, config) = (&settings.data_dir, &settings.config);
    let unusable = |error| ProgramError::data_dir(data_dir, error);
    let (member_dir, staging) = (data_dir.join(MEMBER_DIR), data_dir.join(STAGING_DIR));
    tracing::info!("the data directory holds the data of an etcd member; converting it");
    let files = LockedEtcdDataFiles::lock(
        &member_dir.join(DATABASE),
        &wal_dir_of(&member_dir, settings.etcd_wal_dir.as_deref()),
        File::try_lock,
    )?;
    let mut etcd = files.read(WalReplayOptions {
        apply_uncommitted: true,
        bcrypt_cost: config.bcrypt_cost,
    })?;
    for warning in &etcd.warnings {
        tracing::warn!("{warning}");
    }
    if etcd.membership.kind == EtcdDataDirOrigin::Replicated {
        let steps = steps_for_larger_cluster(settings, &etcd.membership);
        return Err(unusable(io::Error::other(steps)));
    }
    if etcd.has_v2_data && settings.extras.http.v2.is_some() {
        let reason = "it holds keys or users of etcd's v2 API, which are not converted. Run `gatehouse restore` on it \
                      with a new --data-dir, start with that directory, and copy the v2 data with a v2 client";
        return Err(unusable(io::Error::other(reason)));
    }
    // A sole member has lost no write, and an emulated release cannot skip revisions.
    if etcd.membership.kind == EtcdDataDirOrigin::Single
        || settings.extras.age.version < Version::V0_10
    {
        let kept = etcd.backup.bump_revision(0);
        kept.map_err(|error| ProgramError::backup(&member_dir.join(DATABASE), error))?;
    }
    let remarks = etcd.backup.remarks();
    let remarks =
        remarks.map_err(|error| ProgramError::backup(&member_dir.join(DATABASE), error))?;
    for note in &etcd.notes {
        tracing::info!("{note}");
    }
    for warning in &remarks {
        tracing::warn!("{warning}");
    }
    if staging.exists() {
        fs::remove_dir_all(&staging).map_err(unusable)?;
    }
    let (membership, backup) = (etcd.membership, etcd.backup);
    build_store(&staging, async |disk| {
        node::restore_etcd_member(&config.name, &membership, disk, backup).await
    })?;
    retire_etcd_files(data_dir)
        .and_then(|()| finish(data_dir))
        .map_err(unusable)
}

/// Takes etcd's files out of use while its data directory is converted to Gatehouse's format.
///
/// The function first creates the file [`EARLY_GUARD`], whose presence keeps etcd from starting. It then moves etcd's
/// `member` directory into [`BACKUP_DIR`].
fn retire_etcd_files(data_dir: &Path) -> io::Result<()> {
    let (backup_dir, guard) = (data_dir.join(BACKUP_DIR), data_dir.join(EARLY_GUARD));
    create_private(&backup_dir)?;
    write_guard(&guard)?;
    File::open(data_dir)?.sync_all()?;
    let (from, to) = (data_dir.join(MEMBER_DIR), backup_dir.join(MEMBER_DIR));
    // A relative symbolic link would point elsewhere from its new place.
    let moved = match from.read_link() {
        Ok(target) if target.is_relative() => Err(io::Error::other(
            "etcd's member directory is a relative symbolic link, and moving the link would break it",
        )),
        Ok(_) | Err(_) => fs::rename(&from, &to),
    };
    if let Err(error) = moved {
        // Nothing has changed, so etcd may run again.
        fs::remove_file(&guard)?;
        fs::remove_dir_all(data_dir.join(STAGING_DIR))?;
        let (from, to) = (from.display(), to.display());
        return Err(io::Error::other(format!(
            "cannot move {from} to {to}: {error}. Run `gatehouse restore` on the directory with a new --data-dir"
        )));
    }
    File::open(backup_dir)?.sync_all()?;
    File::open(data_dir)?.sync_all()
}

/// Completes the conversion of etcd's data directory to Gatehouse's format, in two steps:
///
/// - The guard file [`EARLY_GUARD`] is renamed to `member`. etcd expects a directory under that name, so it still
///   cannot start.
/// - The new store is moved from [`STAGING_DIR`] into the data directory.
fn finish(data_dir: &Path) -> io::Result<()> {
    let (early_guard, guard) = (data_dir.join(EARLY_GUARD), data_dir.join(MEMBER_DIR));
    if !guard.exists() {
        write_guard(&early_guard)?;
        rename_durably(&early_guard, &guard)?;
    }
    move_store_files(&data_dir.join(STAGING_DIR), data_dir)?;
    tracing::info!(
        "converted etcd's data directory; etcd's files are kept in {}, which you can delete",
        data_dir.join(BACKUP_DIR).display()
    );
    Ok(())
}

fn write_guard(path: &Path) -> io::Result<()> {
    let mut file = File::create(path)?;
    file.write_all(GUARD_TEXT.as_bytes())?;
    file.sync_all()
}

/// Returns the error message for an etcd data directory that cannot be converted in place, because its cluster has
/// other members. The message explains how to migrate the whole cluster, and includes the commands for this member.
fn steps_for_larger_cluster(settings: &ServerSettings, etcd: &EtcdMembership) -> String {
    let name = &settings.config.name;
    let mut listed = Vec::new();
    for (id, member) in &etcd.members {
        let name = match (*id == etcd.member_id, member.name.as_str()) {
            (true, _) => name.clone(),
            (false, "") => format!("{id:x}"),
            (false, known) => known.to_owned(),
        };
        listed.extend(member.peer_urls.iter().map(|url| format!("{name}={url}")));
    }
    let Some(own) = etcd.members.get(&etcd.member_id) else {
        return "it holds the data of an etcd member that has been removed from its cluster or has never joined it. \
                Use an empty directory, or import the data with `gatehouse restore`"
            .to_owned();
    };
    let data_dir: PathBuf = settings.data_dir.components().collect();
    let new_dir = format!("{}.gatehouse", data_dir.display());
    format!(
        "it holds the data of an etcd member whose cluster has other members. Gatehouse and etcd cannot form one \
         cluster, so all members must move together. Nothing has been changed. (1) Start etcd here again, stop the \
         clients, and run `etcdctl snapshot save etcd.db`. If etcd cannot run, use a copy of the most up-to-date \
         member's data directory instead of etcd.db. (2) Stop all etcd members, and copy etcd.db to each. (3) Run \
         this here, and the same with their own names and URLs on the others: `gatehouse restore etcd.db --name \
         {name} --data-dir {new_dir} --initial-advertise-peer-urls {} --initial-cluster {}`. (4) Start each member \
         with its new directory, here --data-dir {new_dir}",
        own.peer_urls.join(","),
        listed.join(",")
    )
}
