//! Combines an etcd member's database, write-ahead log and snapshot files. Decides which log entries are applied, and
//! describes the result for the operator.

use super::super::error::BackupError;
use super::super::etcd::{EtcdBuckets, EtcdRelease, EtcdSnapshotFile};
use super::super::file::BackupFile;
use super::error::EtcdDirError;
use super::membership::{EtcdDataDirOrigin, EtcdMembership, MembershipReplay, is_of_other_cluster};
use super::messages::{ConfState, Entry, PartlyDecodedRequest, Request, WalSnapshotRecord};
use super::replay::replay;
use super::snap_file::SnapFile;
use super::wal::Wal;
use prost::Message as _;
use std::collections::BTreeMap;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

/// Locations of an etcd member's files.
#[derive(Clone, Debug)]
pub struct EtcdMemberPaths {
    /// The directory `member/snap`.
    pub snap_dir: PathBuf,
    /// All files in the directory of the write-ahead log.
    pub wal_files: Vec<PathBuf>,
}

/// Settings for applying etcd's write-ahead log.
#[derive(Clone, Copy, Debug)]
pub struct WalReplayOptions {
    /// Whether to also apply the log entries after the member's commit index. The cluster may or may not have committed
    /// them. If the member is the only voter, they are always applied.
    pub apply_uncommitted: bool,
    /// The bcrypt cost with which the replay hashes passwords. It is needed because etcd 3.4 writes passwords to its
    /// write-ahead log in plaintext.
    pub bcrypt_cost: u32,
}

/// The data that was read from the data directory of a stopped etcd member.
#[non_exhaustive]
pub struct EtcdMemberData<F> {
    /// The member's data as a backup that can be restored. It consists of etcd's database and the changes from etcd's
    /// write-ahead log that the database did not contain yet.
    pub backup: BackupFile<F>,
    /// The id and the members of the cluster to which this etcd member belonged.
    pub membership: EtcdMembership,
    /// Whether the member has keys or users of etcd's v2 API. Such data is not included in `backup`.
    pub has_v2_data: bool,
    /// Messages for the operator that say which entries of etcd's write-ahead log were applied.
    pub notes: Vec<String>,
    /// Warnings for the operator about data that may be missing from `backup` or may differ from etcd's. An example is
    /// a log entry that is not known to be committed.
    pub warnings: Vec<String>,
}

struct EtcdDatabaseFile<F> {
    path: PathBuf,
    file: EtcdSnapshotFile<F>,
    buckets: EtcdBuckets,
    /// Index of the last log entry whose changes are in this database. etcd calls it the consistent index.
    applied: u64,
}

impl<F: Read + Seek> EtcdDatabaseFile<F> {
    fn open(path: PathBuf, open: &impl Fn(&Path) -> io::Result<F>) -> Result<Self, EtcdDirError> {
        let read = || -> Result<_, BackupError> {
            let mut file = open(&path)?;
            let length = file.seek(SeekFrom::End(0))?;
            // A backup that was copied into the directory keeps its checksum, although etcd changes the contents.
            let mut file = EtcdSnapshotFile::open(file, length, false)?;
            file.has_checksum = false;
            let buckets = EtcdBuckets::read(&mut file.database)?;
            Ok((file, buckets.consistent_index()?, buckets))
        };
        let (file, applied, buckets) = read().map_err(EtcdDirError::in_file(&path))?;
        Ok(EtcdDatabaseFile {
            path,
            file,
            buckets,
            applied,
        })
    }

    /// Returns the database to which the entries of `wal` apply. That is `self`, unless etcd stopped before it had
    /// replaced its database with one from the leader.
    fn newest(
        mut self,
        wal: &Wal,
        snap_dir: &Path,
        open: &impl Fn(&Path) -> io::Result<F>,
    ) -> Result<Self, EtcdDirError> {
        let newest = wal.snapshots.last();
        if let Some(newest) = newest.filter(|newest| newest.index > self.applied) {
            let received = snap_dir.join(format!("{:016x}.snap.db", newest.index));
            match EtcdDatabaseFile::open(received, open) {
                Err(error) if error.is_not_found() => {}
                opened => self = opened?,
            }
        }
        if let Some(version) = &wal.cluster_version {
            let release = EtcdRelease::parse(version).map_err(EtcdDirError::in_file(&self.path))?;
            self.buckets.release = Some(release);
        }
        Ok(self)
    }

    /// Turns the database into a backup by applying `requests`, which come from the write-ahead log `wal`. `index`
    /// becomes the backup's applied index.
    ///
    /// Returns the backup and the log indexes of the ambiguous requests. A request is ambiguous if etcd's files do not
    /// show whether etcd accepted it.
    fn into_backup(
        mut self,
        wal: &Wal,
        requests: Vec<(u64, Request)>,
        index: u64,
        bcrypt_cost: u32,
    ) -> Result<(BackupFile<F>, Vec<u64>), EtcdDirError> {
        let in_file = EtcdDirError::in_file::<BackupError>(&self.path);
        let ambiguous = replay(
            &mut self.file.database,
            &mut self.buckets,
            requests,
            bcrypt_cost,
        );
        let ambiguous = ambiguous.map_err(&in_file)?;
        self.buckets
            .meta
            .set("consistent_index", &index.to_be_bytes());
        // Keep etcd's term, because some clients treat a member as stale if its term has decreased.
        self.buckets
            .meta
            .set("term", &wal.hard_state.term.to_be_bytes());
        // Suppress the general warning about v2 data. `EtcdMemberData::read` warns only if such data really exists.
        self.buckets.may_have_v2 = false;
        self.file.replayed = Some(self.buckets);
        Ok((BackupFile::from_etcd(self.file), ambiguous))
    }
}

impl<F: Read + Seek> EtcdMemberData<F> {
    /// Reads the database, the write-ahead log and the snapshot files of a stopped etcd member. `paths` locates the
    /// files, and the function `open` opens each of them.
    ///
    /// # Errors
    /// Returns an [`EtcdDirError`] if a file is unreadable or damaged. Also returns one if a log entry is in neither
    /// the database nor the write-ahead log.
    pub fn read(
        paths: &EtcdMemberPaths,
        open: impl Fn(&Path) -> io::Result<F>,
        options: WalReplayOptions,
    ) -> Result<EtcdMemberData<F>, EtcdDirError> {
        let database = EtcdDatabaseFile::open(paths.snap_dir.join("db"), &open)?;
        let wal = Wal::read(&paths.wal_files, &open, database.applied)?;
        let database = database.newest(&wal, &paths.snap_dir, &open)?;
        let (applied, may_have_v2) = (database.applied, database.buckets.may_have_v2);
        let pending = pending_entries(&wal, applied)?;
        let (base_index, base) = newest_snapshot(&wal, &paths.snap_dir, &open)?;
        // A restored database keeps the members of the old cluster until etcd has run on it.
        let is_restore_snapshot = |it: &WalSnapshotRecord| it.index == base_index && it.term == 1;
        let is_just_restored =
            applied <= base_index && wal.snapshots.iter().any(is_restore_snapshot);
        if !is_just_restored && is_of_other_cluster(&wal, &base, &database.buckets) {
            return Err(EtcdDirError::OtherCluster(database.path));
        }
        let commit = wal.hard_state.commit.max(applied);
        let members =
            MembershipReplay::run(&wal, (base_index, &base), (applied, &database.buckets));
        // etcd syncs an entry before it responds to the client, but it does not sync the commit index. Entries after
        // the stored commit index may therefore have been acknowledged. If the member is the only voter, etcd would
        // commit all of them at its next start.
        let applies_all = members.commits_alone || options.apply_uncommitted;
        let end = if applies_all {
            wal.last_index.max(commit)
        } else {
            commit
        };
        let mut requests = decode_requests(pending)?;
        let mut notes = Vec::new();
        let mut warnings = log_warnings(&wal, applied, &members);
        if end > applied {
            let first = applied + 1;
            let entries = format!("entries {first} to {end}");
            notes.push(format!(
                "applied {entries} of etcd's write-ahead log, which its database lacked"
            ));
        }
        if let Some(entries) = describe_after(commit, &requests) {
            match (members.commits_alone, applies_all) {
                (true, _) => notes.push(format!(
                    "{entries} were not marked as committed. They are applied, as etcd would do at its next start, \
                     because they may have been acknowledged"
                )),
                (false, true) => warnings.push(format!("{entries} are applied, but may never have been committed")),
                (false, false) => warnings.push(format!(
                    "it is unknown whether {entries} were committed. This member has not marked them as committed, \
                     but they may have been acknowledged. They are not applied, because of --apply-uncommitted=false"
                )),
            }
        }
        requests.retain(|(index, _)| *index <= end);
        let (backup, ambiguous) = database.into_backup(&wal, requests, end, options.bcrypt_cost)?;
        warnings.extend(ambiguous.into_iter().map(|index| {
            format!(
                "it is unknown whether etcd accepted the request in entry {index}, because early and current patch \
                 releases of etcd check it differently, or because one of its key ranges ends before it begins. The \
                 request is applied if the current patch releases' rules permit it"
            )
        }));
        let has_v2_data = base.has_v2_data || wal.last_v2_write > base_index;
        if has_v2_data {
            warnings.push(
                "keys and users of etcd's v2 API are not restored; copy them with a v2 client"
                    .to_owned(),
            );
        } else if base.is_missing && may_have_v2 {
            warnings.push("etcd's .snap file is missing, so it is unknown whether etcd had keys or users of its v2 API, which are not restored".to_owned());
        }
        Ok(EtcdMemberData {
            backup,
            membership: members.membership,
            has_v2_data,
            notes,
            warnings,
        })
    }
}

/// Returns the entries of `wal` that etcd's database does not contain yet, namely those after index `applied`. Fails if
/// `wal` has a gap directly after index `applied`.
fn pending_entries(wal: &Wal, applied: u64) -> Result<&[Entry], EtcdDirError> {
    let pending = &wal.entries[wal.entries.partition_point(|entry| entry.index <= applied)..];
    let last_missing = pending
        .first()
        .map_or(wal.last_index, |entry| entry.index - 1);
    if last_missing > applied {
        return Err(EtcdDirError::Incomplete(format!(
            "the database's applied index is {applied}, but entries {} to {last_missing} are missing from the log",
            applied + 1
        )));
    }
    Ok(pending)
}

/// Finds the newest raft snapshot with a known list of cluster members. The list comes either from the snapshot's
/// `.snap` file or from the snapshot's record in `wal`. Returns the snapshot's index and contents.
fn newest_snapshot<F: Read>(
    wal: &Wal,
    snap_dir: &Path,
    open: &impl Fn(&Path) -> io::Result<F>,
) -> Result<(u64, SnapFile), EtcdDirError> {
    let found = wal.snapshots.iter().rev().find_map(|marker| {
        let without_file = || {
            let conf_state = marker
                .conf_state
                .clone()
                .or((marker.index == 0).then(ConfState::default))?;
            Some(SnapFile {
                conf_state,
                is_missing: marker.index > 0,
                ..SnapFile::default()
            })
        };
        Some((
            marker.index,
            SnapFile::read(snap_dir, marker, open).or_else(without_file)?,
        ))
    });
    found.ok_or_else(|| {
        let files = snap_dir.join("*.snap");
        EtcdDirError::Incomplete(format!(
            "it refers to no intact .snap file ({}), which must be beside the database",
            files.display()
        ))
    })
}

/// Decodes the requests in `entries`, and returns each with its log index. Skips the entries that do not affect the
/// restored data: membership changes, v2 requests, and requests such as logins.
fn decode_requests(entries: &[Entry]) -> Result<Vec<(u64, Request)>, EtcdDirError> {
    let mut requests = Vec::new();
    for entry in entries.iter().filter(|entry| entry.kind == Entry::NORMAL) {
        if PartlyDecodedRequest::of(&entry.data)
            .is_some_and(|outline| !outline.v2_method.is_empty())
        {
            continue;
        }
        let request =
            Request::decode(entry.data.clone()).map_err(|_| EtcdDirError::Request(entry.index))?;
        if request.change.is_some() {
            requests.push((entry.index, request));
        }
    }
    Ok(requests)
}

/// Summarises the `requests` whose log index is above `commit`, for a message to the operator. An example is
/// `entries 8 to 10 (2 Put, 1 Txn)`. Returns `None` if there are no such requests.
fn describe_after(commit: u64, requests: &[(u64, Request)]) -> Option<String> {
    let requests = &requests[requests.partition_point(|(index, _)| *index <= commit)..];
    let (first, last) = (requests.first()?.0, requests.last()?.0);
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for change in requests
        .iter()
        .filter_map(|(_, request)| request.change.as_ref())
    {
        *counts.entry(change.name()).or_default() += 1;
    }
    let counts: Vec<String> = counts
        .iter()
        .map(|(name, count)| format!("{count} {name}"))
        .collect();
    Some(format!("entries {first} to {last} ({})", counts.join(", ")))
}

/// Returns warnings for the operator about changes that may be missing after the replay of the log `wal`. Each of these
/// cases gives one warning:
///
/// - The last record is torn.
/// - The log ends before `applied`, the applied index of the database.
/// - Other members may have newer entries.
/// - It is unknown whether a learner was added.
fn log_warnings(wal: &Wal, applied: u64, members: &MembershipReplay) -> Vec<String> {
    let (last, term) = (wal.last_index, wal.last_term);
    let mut warnings = Vec::new();
    if let Some((path, offset)) = &wal.torn {
        warnings.push(format!(
            "the last record of etcd's write-ahead log, in {} at offset {offset}, is incomplete and is ignored. That \
             is normal after a crash; if the file is a copy, check that it is complete",
            path.display()
        ));
    }
    if applied > last {
        warnings.push(format!(
            "etcd's write-ahead log ends at entry {last}, before its database (entry {applied}). If the log is an \
             older copy or lacks its last segment, later writes are missing"
        ));
    }
    if members.membership.kind == EtcdDataDirOrigin::Replicated && !members.is_sole_voter {
        warnings.push(format!(
            "this member's log ends in term {term} at entry {last}, and other members may have later writes. Use the \
             directory with the highest term, and among those the highest entry, for all new members"
        ));
    }
    warnings.extend(members.uncertain_learners.iter().map(|id| {
        format!(
            "learner {id:x} is not counted as a member. etcd rejected it unless --max-learners allowed another \
             learner, and etcd's files do not record that flag"
        )
    }));
    warnings
}
