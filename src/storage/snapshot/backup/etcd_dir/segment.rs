//! Reads the records of one segment file of etcd's write-ahead log, and tells an interrupted last write from damage.
//!
//! A record is preceded by 8 little-endian bytes. The lower 7 hold its length. The highest is 0, or 0x80 plus the
//! number of zero bytes that pad the record to a multiple of 8. etcd preallocates the file, so zeros follow the last
//! record.

use super::error::EtcdDirError;
use super::messages::WalRecord;
use bytes::Bytes;
use crc32c::crc32c_append;
use prost::Message as _;
use std::io::{self, BufRead as _, BufReader, Read};
use std::path::Path;

/// Size in bytes of the length field that precedes each record in etcd's write-ahead log. Records are also padded to a
/// multiple of this size.
const FRAME_BYTES: u64 = 8;

/// Size in bytes of the smallest unit that a disk writes completely or not at all.
const SECTOR_BYTES: usize = 512;

/// Upper bound on the size in bytes of the fields that precede a record's data.
const RECORD_HEAD_BYTES_MAX: usize = 16;

static ZEROS: [u8; 1 << 16] = [0; 1 << 16];

/// The result of reading the next record from a segment file of etcd's write-ahead log.
pub(super) enum WalSegmentItem {
    /// An intact record.
    Record(WalRecord),
    /// A torn record: a crash interrupted its write. It was never synced, and no record follows it.
    Torn,
    End,
}

/// Reader for one segment file of etcd's write-ahead log.
pub(super) struct SegmentReader<'a, F> {
    path: &'a Path,
    file: BufReader<F>,
    /// File offset at which the latest call of `next` started to read.
    pub(super) offset: u64,
    next_offset: u64,
    /// Running CRC of the data of all records so far, including those in earlier segment files. It is `None` until the
    /// first record of the oldest segment has been read.
    pub(super) crc: Option<u32>,
}

impl<'a, F: Read> SegmentReader<'a, F> {
    /// Creates a reader for `file`. `crc` is the last CRC of the previous segment, if there is one.
    pub(super) fn new(path: &'a Path, file: F, crc: Option<u32>) -> Self {
        SegmentReader {
            path,
            file: BufReader::with_capacity(ZEROS.len(), file),
            offset: 0,
            next_offset: 0,
            crc,
        }
    }

    /// Builds an [`EtcdDirError::Damaged`] with the given `reason`. The error names this file and the offset of the
    /// record that was read last.
    pub(super) fn damaged(&self, reason: &'static str) -> EtcdDirError {
        EtcdDirError::Damaged {
            path: self.path.to_owned(),
            offset: self.offset,
            reason,
        }
    }

    /// Reads the next record of the segment file.
    ///
    /// # Errors
    /// Returns [`EtcdDirError::Damaged`] if the record is invalid, unless it is a torn write at the end of the file.
    pub(super) fn next(&mut self) -> Result<WalSegmentItem, EtcdDirError> {
        self.offset = self.next_offset;
        let frame = self.read_up_to(FRAME_BYTES)?;
        if is_zero(&frame) {
            return match (self.offset, self.rest_is_zero()?) {
                (0, true) => Err(self.damaged("the file is empty")),
                (_, true) => Ok(WalSegmentItem::End),
                (_, false) => {
                    Err(self.damaged("a record's length field is zero, but more data follows"))
                }
            };
        }
        let Some(frame) = frame.first_chunk::<8>() else {
            return Err(self.damaged("the file ends in the middle of a record's length field"));
        };
        let length = u64::from_le_bytes(*frame) & (u64::MAX >> 8);
        let padding = length.wrapping_neg() % FRAME_BYTES;
        if u64::from(frame[7]) != if padding == 0 { 0 } else { 0x80 | padding } {
            return Err(self.damaged("a record has an invalid length"));
        }
        let body = self.read_up_to(length + padding)?;
        let is_complete = body.len() as u64 == length + padding;
        self.next_offset += FRAME_BYTES + length + padding;
        let encoded = usize::try_from(length).ok().filter(|_| is_complete);
        let record = encoded.and_then(|length| WalRecord::decode(body.slice(..length)).ok());
        if let Some(record) = record
            && self.extend_crc(&record)?
        {
            return Ok(WalSegmentItem::Record(record));
        }
        // etcd treats the first record with a sector of zeros as torn, and drops it and all later records. In the
        // middle of the log, that would silently lose acknowledged writes. Here, only the very last record can count as
        // torn.
        let is_unfinished = !is_complete || self.has_blank_sector(&body);
        if self.offset > 0
            && is_unfinished
            && confirms_length(&body, length)
            && self.rest_is_zero()?
        {
            return Ok(WalSegmentItem::Torn);
        }
        Err(self.damaged("a record does not match its length or checksum"))
    }

    /// Checks the CRC in `record` against the running CRC of the log, and returns whether they match. If they do, the
    /// running CRC advances past the record.
    fn extend_crc(&mut self, record: &WalRecord) -> Result<bool, EtcdDirError> {
        let expected = match (self.offset, record.kind) {
            (0, WalRecord::CRC) if self.crc.is_none_or(|crc| crc == record.crc) => record.crc,
            (0, _) => {
                return Err(
                    self.damaged("the file does not start with the previous segment's last CRC")
                );
            }
            (_, 0) => return Ok(false),
            _ => crc32c_append(self.crc.unwrap_or(0), &record.data),
        };
        self.crc = Some(expected).filter(|crc| *crc == record.crc).or(self.crc);
        Ok(expected == record.crc)
    }

    /// Returns whether `body`, the current record, occupies a disk sector in which all its bytes are zero. That is a
    /// sign of a torn write, because etcd preallocates the file with zeros.
    fn has_blank_sector(&self, body: &[u8]) -> bool {
        let to_boundary = (self.offset + FRAME_BYTES).wrapping_neg() % SECTOR_BYTES as u64;
        let to_boundary =
            usize::try_from(to_boundary).expect("a remainder of the sector size fits in usize");
        // Skip the bytes that share a sector with the length field, because that sector has been written.
        let rest = body.get(to_boundary..).unwrap_or_default();
        rest.chunks(SECTOR_BYTES).any(is_zero)
    }

    fn read_up_to(&mut self, length: u64) -> Result<Bytes, EtcdDirError> {
        let mut bytes = Vec::new();
        let read = (&mut self.file).take(length).read_to_end(&mut bytes);
        read.map_err(EtcdDirError::in_file::<io::Error>(self.path))?;
        Ok(bytes.into())
    }

    fn rest_is_zero(&mut self) -> Result<bool, EtcdDirError> {
        loop {
            let bytes = self
                .file
                .fill_buf()
                .map_err(EtcdDirError::in_file(self.path))?;
            let length = bytes.len();
            if length == 0 || !is_zero(bytes) {
                return Ok(length == 0);
            }
            self.file.consume(length);
        }
    }
}

fn is_zero(bytes: &[u8]) -> bool {
    bytes
        .chunks(ZEROS.len())
        .all(|chunk| *chunk == ZEROS[..chunk.len()])
}

/// Returns whether a record's length field, `length`, agrees with the length that the protobuf fields in its `body`
/// give. Also returns true if too little of `body` was written for a comparison.
///
/// Without this check, a corrupt length that points past the end of the log would look like a torn write.
fn confirms_length(body: &[u8], length: u64) -> bool {
    if is_zero(body.get(RECORD_HEAD_BYTES_MAX..).unwrap_or_default()) {
        return true;
    }
    // The head is six varints: the keys and values of `kind` and `crc`, and the key and length of `data`.
    let mut rest = body;
    let data_length = (0..6).try_fold(0, |_, _| prost::decode_length_delimiter(&mut rest));
    let head_length = body.len() - rest.len();
    data_length.is_ok_and(|data_length| head_length.saturating_add(data_length) as u64 == length)
}
