//! Reads all segments of etcd's write-ahead log into the raft log that they describe. A later entry replaces the
//! entries from its index on, as when a new leader overwrites a follower's log.

use super::error::EtcdDirError;
use super::messages::{
    ConfChange, Entry, HardState, PartlyDecodedRequest, WalOwnerIds, WalRecord, WalSnapshotRecord,
};
use super::segment::{SegmentReader, WalSegmentItem};
use bytes::Bytes;
use prost::Message;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// The contents of an etcd member's write-ahead log, read from all its segment files.
#[derive(Default)]
pub(super) struct Wal {
    pub(super) owner: WalOwnerIds,
    pub(super) hard_state: HardState,
    /// Raft index at which the write-ahead log ends: the index of its last entry, or of a newer snapshot.
    pub(super) last_index: u64,
    /// Raft term at which the write-ahead log ends: the term of its last entry, or of a newer snapshot.
    pub(super) last_term: u64,
    /// The log entries that etcd's database does not contain yet. If the log has a gap, only the entries after the last
    /// gap are kept.
    pub(super) entries: Vec<Entry>,
    /// All membership changes with their indexes.
    pub(super) conf_changes: Vec<(u64, ConfChange)>,
    /// The raft snapshots that are listed in the write-ahead log, oldest first. Snapshots beyond the commit index are
    /// left out. If the log starts at entry 1, the list begins with an empty snapshot at index 0.
    pub(super) snapshots: Vec<WalSnapshotRecord>,
    /// Index of the last log entry that writes a key, user or role of the v2 API. It is 0 if there is no such entry.
    pub(super) last_v2_write: u64,
    /// The cluster version from the last log entry that sets it, or `None` if no entry does.
    pub(super) cluster_version: Option<Bytes>,
    /// File and offset of the log's last record if a crash left that record partly written, and `None` otherwise.
    pub(super) torn: Option<(PathBuf, u64)>,
}

impl Wal {
    /// Reads etcd's write-ahead log from the segment files in `files`. Other files in that list are ignored. Only the
    /// log entries after index `applied` are kept in memory.
    ///
    /// # Errors
    /// Returns an error if a segment is unreadable, damaged or missing.
    pub(super) fn read<F: Read>(
        files: &[PathBuf],
        open: &impl Fn(&Path) -> io::Result<F>,
        applied: u64,
    ) -> Result<Wal, EtcdDirError> {
        let segments = segments(files)?;
        let (mut wal, mut crc) = (Wal::default(), None);
        for (number, path) in (1..).zip(&segments) {
            let file = open(path).map_err(EtcdDirError::in_file(path))?;
            let mut reader = SegmentReader::new(path, file, crc);
            loop {
                match reader.next()? {
                    WalSegmentItem::Record(record) => {
                        wal.add(record, applied)
                            .map_err(|reason| reader.damaged(reason))?;
                    }
                    WalSegmentItem::Torn if number < segments.len() => {
                        return Err(
                            reader.damaged("the segment ends in an incomplete record, although another segment follows")
                        );
                    }
                    WalSegmentItem::Torn => {
                        wal.torn = Some((path.to_path_buf(), reader.offset));
                        break;
                    }
                    WalSegmentItem::End => break,
                }
            }
            crc = reader.crc;
        }
        wal.apply_snapshots();
        let (commit, last) = (wal.hard_state.commit, wal.last_index);
        if commit > last {
            let what = format!("it ends at entry {last}, but entry {commit} is committed");
            return Err(EtcdDirError::Incomplete(what));
        }
        Ok(wal)
    }

    fn add(&mut self, record: WalRecord, applied: u64) -> Result<(), &'static str> {
        match record.kind {
            WalRecord::METADATA => {
                let owner = decode(record.data)?;
                if self.owner != WalOwnerIds::default() && self.owner != owner {
                    return Err("the segment belongs to another member");
                }
                self.owner = owner;
            }
            WalRecord::ENTRY => self.add_entry(decode(record.data)?, applied)?,
            WalRecord::HARD_STATE => self.hard_state = decode(record.data)?,
            WalRecord::SNAPSHOT => self.snapshots.push(decode(record.data)?),
            WalRecord::CRC => {}
            _ => return Err("a record has an unknown type"),
        }
        Ok(())
    }

    fn add_entry(&mut self, entry: Entry, applied: u64) -> Result<(), &'static str> {
        let index = entry.index;
        self.entries
            .truncate(self.entries.partition_point(|kept| kept.index < index));
        self.conf_changes
            .truncate(self.conf_changes.partition_point(|(at, _)| *at < index));
        // A snapshot from the leader leaves a gap.
        if self
            .entries
            .last()
            .is_some_and(|last| last.index + 1 != index)
        {
            self.entries.clear();
        }
        match entry.kind {
            Entry::NORMAL => self.inspect(
                index,
                PartlyDecodedRequest::of(&entry.data).unwrap_or_default(),
            ),
            Entry::CONF_CHANGE => self.conf_changes.push((index, decode(entry.data.clone())?)),
            _ => return Err("an entry has an unknown type"),
        }
        (self.last_index, self.last_term) = (index, entry.term);
        if index > applied {
            self.entries.push(entry);
        }
        Ok(())
    }

    /// Examines the request in the log entry at `index`, and updates two fields:
    ///
    /// - `cluster_version`, if the request sets the cluster version.
    /// - `last_v2_write`, if the request writes a key, user or role of the v2 API.
    ///
    /// The path of a v2 request tells the two cases apart. `/0` holds the cluster's own data, `/1` the keys, and `/2`
    /// the users and roles.
    fn inspect(&mut self, index: u64, request: PartlyDecodedRequest) {
        if let Some(set) = request.cluster_version {
            self.cluster_version = Some(set.version);
        } else if request.v2_method == "PUT" || request.v2_method == "POST" {
            if request.v2_path == "/0/version" {
                self.cluster_version = Some(request.v2_value);
            } else if !request.v2_path.starts_with(b"/0/") {
                self.last_v2_write = index;
            }
        }
    }

    /// Reconciles the log entries with the raft snapshots that the write-ahead log lists:
    ///
    /// - A snapshot beyond the commit index is discarded, because etcd did not finish installing it.
    /// - If the newest remaining snapshot is ahead of the last log entry, all entries are discarded.
    fn apply_snapshots(&mut self) {
        let commit = self.hard_state.commit;
        self.snapshots.retain(|snapshot| snapshot.index <= commit);
        self.snapshots.sort_by_key(|snapshot| snapshot.index);
        let Some(newest) = self.snapshots.last() else {
            return;
        };
        if self.last_index < newest.index || self.last_term < newest.term {
            (self.last_index, self.last_term) = (newest.index, newest.term);
            self.entries.clear();
            self.conf_changes.retain(|(at, _)| *at <= newest.index);
        }
    }
}

fn decode<M: Message + Default>(data: Bytes) -> Result<M, &'static str> {
    M::decode(data).map_err(|_| "a record cannot be decoded")
}

/// Selects the segment files of etcd's write-ahead log from `files`, and returns them oldest first. A segment file is
/// named `SEQUENCE-INDEX.wal`, with both numbers in hexadecimal. Fails if a sequence number is skipped.
fn segments(files: &[PathBuf]) -> Result<Vec<&Path>, EtcdDirError> {
    let sequence = |path: &Path| {
        let name = path.file_name()?.to_str()?.strip_suffix(".wal")?;
        u64::from_str_radix(name.split_once('-')?.0, 16).ok()
    };
    let numbered = files
        .iter()
        .filter_map(|path| Some((sequence(path)?, path.as_path())));
    let mut numbered: Vec<_> = numbered.collect();
    numbered.sort_unstable();
    if let Some(pair) = numbered.windows(2).find(|pair| pair[1].0 - pair[0].0 != 1) {
        let (before, after) = (pair[0].1.display(), pair[1].1.display());
        let what = format!("{after} is not the segment that follows {before}");
        return Err(EtcdDirError::Incomplete(what));
    }
    Ok(numbered.into_iter().map(|(_, path)| path).collect())
}
