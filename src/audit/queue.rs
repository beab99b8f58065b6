//! The bounded queue between the tasks that create audit records and the task that writes them. A record that does not
//! fit is dropped and counted. A `dropped` record with the count is later written where the dropped records would have
//! been.
//!
//! The queue treats two kinds of record specially. A `change` record describes an auth change. A `gap` record names the
//! log entries that the member skipped by installing a raft snapshot.

use super::line::AuditLineBuilder;
use crate::platform::{Clock, rfc3339};
use crate::tuning;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use tokio::sync::Notify;

/// Maximum total size, in bytes, of the audit records that are held in memory because they are not durable yet. Records
/// that would exceed the limit are dropped.
const PENDING_BYTES_MAX: usize = 16 << 20;

/// Queue space, in bytes, that is reserved for two kinds of audit record: `change` (an auth change) and `gap` (log
/// entries skipped by a raft snapshot). Records of client calls cannot use this space, so a flood of calls cannot cause
/// a `change` or `gap` record to be dropped.
const RESERVED_BYTES: usize = 16 << 20;

/// Counts of the audit log's records and errors since the member started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct AuditLogStats {
    /// Number of records that were accepted for writing.
    pub(crate) records: u64,
    /// Number of records that were dropped because the queue was full.
    pub(crate) dropped: u64,
    /// Number of audit records that are not durable yet.
    ///
    /// A record that was lost because the queue was full also counts, until the `dropped` record that reports its loss
    /// is durable.
    pub(crate) pending: u64,
    /// Number of failed attempts to write, sync or reopen the file.
    pub(crate) errors: u64,
}

/// Bounded queue of the audit records that have not been written to the file yet.
pub(super) struct AuditRecordQueue {
    clock: Clock,
    /// Id of this member in hexadecimal. It is set after the queue is created, because a member that joins a cluster
    /// learns its id only during startup.
    member: OnceLock<String>,
    state: Mutex<AuditQueueState>,
    /// Wakes the audit log's writer task when a record is added to the empty queue.
    pub(super) filled: Notify,
    /// Wakes the audit log's writer task to write at once, instead of collecting more records first. It is signalled
    /// when a sync is requested or many records are queued.
    pub(super) urgent: Notify,
}

#[derive(Default)]
struct AuditQueueState {
    lines: Vec<u8>,
    /// Total size, in bytes, of the audit records that are not durable yet. It includes the queued records in `lines`,
    /// and the records that the writer task has taken from the queue but not yet synced.
    pending_bytes: usize,
    counts: AuditLogStats,
    /// Number of audit records that were dropped because the queue was full, and whose loss the audit log does not
    /// mention yet. The next record of the kind `dropped` will report this number.
    unreported: u64,
    /// First and last raft log index of the `change` records (auth changes) and `gap` records (skipped log entries)
    /// that were lost because the queue was full. The field is cleared once a record of the kind `dropped` has reported
    /// the loss.
    unreported_changes: Option<(u64, u64)>,
    /// First and last raft log index of the `change` records (auth changes) and `gap` records (log entries skipped by a
    /// raft snapshot) that may not be durable yet.
    unsynced_changes: Option<(u64, u64)>,
    /// Sequence number of the latest audit record of the kind `change` (an auth change) or `gap` (log entries skipped
    /// by a raft snapshot).
    last_change: u64,
    sync_requests: u64,
}

impl AuditQueueState {
    /// Returns the sequence number of the latest audit record. Records are numbered from 1, and a record that was
    /// dropped because the queue was full has a number too.
    fn sequence(&self) -> u64 {
        self.counts.records + self.counts.dropped
    }
}

impl AuditRecordQueue {
    pub(super) fn new(clock: Clock) -> AuditRecordQueue {
        AuditRecordQueue {
            clock,
            member: OnceLock::new(),
            state: Mutex::default(),
            filled: Notify::new(),
            urgent: Notify::new(),
        }
    }

    pub(super) fn set_member(&self, id: u64) {
        self.member.get_or_init(|| format!("{id:x}"));
    }

    pub(super) fn has_member(&self) -> bool {
        self.member.get().is_some()
    }

    /// Starts a new audit record with the fields that every record has: `time`, `member` and `event`.
    pub(super) fn begin(&self, event: &str) -> AuditLineBuilder {
        let mut line = AuditLineBuilder::new();
        line.text("time", &rfc3339(self.clock.unix_nanos()));
        line.text("member", self.member.get().map_or("", String::as_str));
        line.text("event", event);
        line
    }

    /// Queues an audit record. If the queue is full, the record is dropped and the loss is counted.
    pub(super) fn push(&self, line: AuditLineBuilder) {
        let line = line.finish();
        self.add(&mut self.state(), &line, PENDING_BYTES_MAX);
    }

    /// Queues a `change` record (an auth change) or a `gap` record (log entries skipped by a raft snapshot). `first`
    /// and `last` are the indexes of the raft log entries that the record covers.
    ///
    /// Unlike records of client calls, these records may use the extra queue space [`RESERVED_BYTES`].
    pub(super) fn push_change(&self, line: AuditLineBuilder, first: u64, last: u64) {
        let line = line.finish();
        let extended = |range: Option<(u64, u64)>| Some((range.map_or(first, |old| old.0), last));
        let state = &mut *self.state();
        if !self.add(state, &line, PENDING_BYTES_MAX + RESERVED_BYTES) {
            state.unreported_changes = extended(state.unreported_changes);
        }
        state.unsynced_changes = extended(state.unsynced_changes);
        state.last_change = state.sequence();
    }

    /// Tries to queue the audit record `line`, and returns whether it was queued.
    ///
    /// `limit` is the maximum total size, in bytes, of the records that are not durable yet. If `line` would exceed it,
    /// `line` is discarded and counted as dropped.
    fn add(&self, state: &mut AuditQueueState, line: &[u8], limit: usize) -> bool {
        let queued = state.lines.len();
        if queued == 0 && state.unreported == 0 {
            self.filled.notify_one();
        }
        state.counts.pending += 1;
        if state.pending_bytes + line.len() > limit {
            state.counts.dropped += 1;
            state.unreported += 1;
            return false;
        }
        self.report_dropped(state);
        state.counts.records += 1;
        state.pending_bytes += line.len();
        state.lines.extend_from_slice(line);
        if queued < tuning::audit_batch_bytes() && state.lines.len() >= tuning::audit_batch_bytes()
        {
            self.urgent.notify_one();
        }
        true
    }

    fn report_dropped(&self, state: &mut AuditQueueState) {
        if state.unreported == 0 {
            return;
        }
        let mut line = self.begin("dropped");
        line.number("count", std::mem::take(&mut state.unreported));
        if let Some((first, last)) = state.unreported_changes.take() {
            line.number("first_index", first);
            line.number("last_index", last);
        }
        let line = line.finish();
        state.pending_bytes += line.len();
        state.lines.extend(line);
    }

    /// Removes all audit records from the queue. Returns their JSON lines, and the sequence number of the last record.
    pub(super) fn take(&self) -> (Vec<u8>, u64) {
        let state = &mut *self.state();
        self.report_dropped(state);
        (std::mem::take(&mut state.lines), state.sequence())
    }

    /// Frees `bytes` bytes of the queue's capacity. The writer task calls this after it has synced that many bytes of
    /// audit records.
    pub(super) fn release(&self, bytes: usize) {
        self.state().pending_bytes -= bytes;
    }

    /// Marks all audit records up to the sequence number `sequence` as durable.
    pub(super) fn synced(&self, sequence: u64) {
        let state = &mut *self.state();
        state.counts.pending = state.sequence() - sequence;
        if sequence >= state.last_change {
            state.unsynced_changes = None;
        }
    }

    /// Returns the first and last raft log index of the `change` records (auth changes) and `gap` records (log entries
    /// skipped by a raft snapshot) that may not be durable yet.
    pub(super) fn unsynced_changes(&self) -> Option<(u64, u64)> {
        self.state().unsynced_changes
    }

    /// Asks the writer task to sync the audit log now. Returns the serial number of this sync request, which the writer
    /// publishes once it has handled the request.
    pub(super) fn request_sync(&self) -> u64 {
        let mut state = self.state();
        state.sync_requests += 1;
        self.urgent.notify_one();
        state.sync_requests
    }

    pub(super) fn sync_requests(&self) -> u64 {
        self.state().sync_requests
    }

    pub(super) fn count_error(&self) {
        self.state().counts.errors += 1;
    }

    pub(super) fn counts(&self) -> AuditLogStats {
        self.state().counts
    }

    fn state(&self) -> MutexGuard<'_, AuditQueueState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    /// Returns a record of a little less than 1 MiB.
    fn large(queue: &AuditRecordQueue, event: &str) -> AuditLineBuilder {
        let mut line = queue.begin(event);
        line.text("padding", &"p".repeat((1 << 20) - 1000));
        line
    }

    #[test]
    fn full_audit_queue_drops_call_records_before_auth_change_records() {
        let queue = AuditRecordQueue::new(Clock::system());
        for _ in 0..19 {
            queue.push(large(&queue, "call"));
        }
        for index in 1..=18 {
            queue.push_change(large(&queue, "change"), index, index);
        }
        let (lines, sequence) = queue.take();
        let records = serde_json::Deserializer::from_slice(&lines).into_iter::<Value>();
        let records: Vec<Value> = records.map(Result::unwrap).collect();
        let events: Vec<&Value> = records.iter().map(|record| &record["event"]).collect();
        let expected = [
            &["call"; 16][..],
            &["dropped"],
            &["change"; 16],
            &["dropped"],
        ];
        assert_eq!(events, expected.concat());
        assert_eq!(records[16]["count"], 3);
        let fields = ["count", "first_index", "last_index"].map(|name| records[33][name].as_u64());
        assert_eq!(fields, [Some(2), Some(17), Some(18)]);
        assert_eq!((queue.counts().dropped, queue.counts().pending), (5, 37));
        assert_eq!(queue.unsynced_changes(), Some((1, 18)));

        queue.release(lines.len());
        queue.synced(sequence);
        assert_eq!(queue.unsynced_changes(), None);
        queue.push(large(&queue, "call"));
        assert_eq!((queue.counts().dropped, queue.counts().pending), (5, 1));
    }
}
