//! Follows the write-ahead log of a running member. The simulator reads it between two steps, when no record is half
//! written, so the checksums are not verified. The server's reader is for logs that have ended, and reads them whole.

use bytes::Bytes;
use prost::Message;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

/// Size of the length that precedes each record. Records are padded to a multiple of it.
const FRAME_BYTES: usize = 8;

/// Number of bytes that are read at once, unless a record is longer.
const READ_BYTES: usize = 4 << 10;

/// Longest record that is read. etcd's requests are far smaller.
const RECORD_BYTES_MAX: usize = 256 << 20;

#[derive(Message)]
struct Record {
    #[prost(int64, tag = "1")]
    kind: i64,
    #[prost(bytes = "bytes", tag = "3")]
    data: Bytes,
}

const ENTRY_RECORD: i64 = 2;
const SNAPSHOT_RECORD: i64 = 5;

/// An entry of the raft log.
#[derive(Clone, Message)]
pub(crate) struct RaftEntry {
    /// 0 for a request, and 1 for a membership change.
    #[prost(int32, tag = "1")]
    pub(crate) kind: i32,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(uint64, tag = "3")]
    pub(crate) index: u64,
    #[prost(bytes = "bytes", tag = "4")]
    pub(crate) data: Bytes,
}

#[derive(Message)]
struct SnapshotRecord {
    #[prost(uint64, tag = "1")]
    index: u64,
    #[prost(uint64, tag = "2")]
    term: u64,
}

/// The part of one member's log that has been read.
pub(crate) struct WalFollower {
    directory: PathBuf,
    /// The segment that is being read, and the offset of its next record.
    position: Option<(PathBuf, u64)>,
    entries: BTreeMap<u64, RaftEntry>,
    /// Index of the last snapshot that the member has received, as opposed to having taken it.
    pub(crate) received_snapshot: u64,
    /// Index of the first entry that has been read since this field was last cleared.
    pub(crate) first_appended: Option<u64>,
}

impl WalFollower {
    pub(crate) fn new(data_directory: PathBuf) -> WalFollower {
        WalFollower {
            directory: data_directory.join("member/wal"),
            position: None,
            entries: BTreeMap::new(),
            received_snapshot: 0,
            first_appended: None,
        }
    }

    pub(crate) fn entry(&self, index: u64) -> Option<&RaftEntry> {
        self.entries.get(&index)
    }

    /// Whether the last entry is not a membership change.
    pub(crate) fn ends_with_request(&self) -> bool {
        self.entries
            .last_key_value()
            .is_some_and(|(_, entry)| entry.kind == 0)
    }

    /// Reads the records that have been written since the last call.
    pub(crate) fn catch_up(&mut self) -> io::Result<()> {
        let files = fs::read_dir(&self.directory)?.map(|file| Ok(file?.path()));
        let mut segments = files.collect::<io::Result<Vec<PathBuf>>>()?;
        segments.retain(|path| path.extension().is_some_and(|extension| extension == "wal"));
        segments.sort();
        for segment in segments {
            let offset = match &self.position {
                Some((current, _)) if segment < *current => continue,
                Some((current, offset)) if segment == *current => *offset,
                _ => 0,
            };
            let offset = self.read_segment(&File::open(&segment)?, offset)?;
            self.position = Some((segment, offset));
        }
        Ok(())
    }

    /// Reads the complete records from `offset` on, and returns the offset after them.
    fn read_segment(&mut self, file: &File, mut offset: u64) -> io::Result<u64> {
        let mut wanted = READ_BYTES;
        loop {
            let mut buffer = vec![0; wanted];
            let count = file.read_at(&mut buffer, offset)?;
            let (mut rest, mut size) = (&buffer[..count], FRAME_BYTES);
            while let Some((frame, body)) = rest.split_first_chunk::<FRAME_BYTES>() {
                // The highest byte describes the padding. Zeros follow the last record.
                let length = usize::try_from(u64::from_le_bytes(*frame) << 8 >> 8);
                let length = match length {
                    Ok(0) => return Ok(offset),
                    Ok(length) if length <= RECORD_BYTES_MAX => length,
                    _ => return Err(io::Error::other("a record has an invalid length")),
                };
                size = FRAME_BYTES + length.next_multiple_of(FRAME_BYTES);
                if size > rest.len() {
                    break;
                }
                let record = Record::decode(&body[..length]);
                // etcd buffers a record that needs no sync, and may have written only its beginning.
                if record.and_then(|record| self.add(record)).is_err() {
                    return Ok(offset);
                }
                (rest, offset) = (&rest[size..], offset + size as u64);
            }
            if count < wanted {
                return Ok(offset);
            }
            wanted = size.max(READ_BYTES);
        }
    }

    fn add(&mut self, record: Record) -> Result<(), prost::DecodeError> {
        if record.kind == ENTRY_RECORD {
            let entry = RaftEntry::decode(record.data)?;
            self.first_appended.get_or_insert(entry.index);
            // A new leader overwrites the end of a follower's log.
            self.entries.split_off(&entry.index);
            self.entries.insert(entry.index, entry);
        } else if record.kind == SNAPSHOT_RECORD {
            let SnapshotRecord { index, term } = SnapshotRecord::decode(record.data)?;
            // Raft installs a snapshot only if the log lacks its last entry.
            if index > self.received_snapshot && self.entry(index).is_none_or(|it| it.term != term)
            {
                self.received_snapshot = index;
                self.entries.clear();
            }
        }
        Ok(())
    }
}
