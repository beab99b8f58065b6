//! The bounded queue between the tasks that make audit records and the task that writes them. A record that does not
//! fit is dropped and counted, and a `dropped` record with the count takes its place.

use super::line::AuditLineBuilder;
use crate::planted::{Bug, planted};
use crate::platform::{Clock, rfc3339};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use tokio::sync::Notify;

/// Maximum size in bytes of the records that are not durable yet. Further records are dropped.
const PENDING_BYTES_MAX: usize = 16 << 20;

/// Additional room in bytes for records of auth changes and gaps, so that a flood of calls cannot displace them.
const RESERVED_BYTES: usize = 16 << 20;

/// Size of the queued records, in bytes, at which the writer is told not to wait for more.
const BATCH_BYTES: usize = 1 << 20;

/// Figures of the audit log since the member started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct AuditCounts {
    /// Number of records that were accepted for writing.
    pub(crate) records: u64,
    /// Number of records that were dropped because the queue was full.
    pub(crate) dropped: u64,
    /// Number of records that are not durable yet, including dropped ones whose count is not durable yet.
    pub(crate) pending: u64,
    /// Number of failed attempts to write, sync or reopen the file.
    pub(crate) errors: u64,
}

/// Records that wait for the writer.
pub(super) struct RecordQueue {
    clock: Clock,
    /// Id of this member in hexadecimal. A joining member learns it only when it starts.
    member: OnceLock<String>,
    state: Mutex<AuditQueueState>,
    /// Tells the writer that the queue is no longer empty.
    pub(super) filled: Notify,
    /// Tells the writer to act without delay.
    pub(super) urgent: Notify,
}

#[derive(Default)]
struct AuditQueueState {
    lines: Vec<u8>,
    /// Size of `lines` and of the lines that the writer has taken but not made durable.
    pending_bytes: usize,
    counts: AuditCounts,
    /// Number of records that were dropped since the last `dropped` record.
    unreported: u64,
    /// First and last log index of the auth changes and gaps among those records.
    unreported_changes: Option<(u64, u64)>,
    /// First and last log index of the auth changes and gaps whose records may not be durable.
    unsynced_changes: Option<(u64, u64)>,
    /// Sequence number of the latest record of an auth change or a gap.
    last_change: u64,
    sync_requests: u64,
}

impl AuditQueueState {
    /// Returns the sequence number of the latest record, whether it was accepted or dropped.
    fn sequence(&self) -> u64 {
        self.counts.records + self.counts.dropped
    }
}

impl RecordQueue {
    pub(super) fn new(clock: Clock) -> RecordQueue {
        RecordQueue {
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

    /// Begins a record with the fields that all records have.
    pub(super) fn begin(&self, event: &str) -> AuditLineBuilder {
        let mut line = AuditLineBuilder::new();
        line.text("time", &rfc3339(self.clock.unix_nanos()));
        line.text("member", self.member.get().map_or("", String::as_str));
        line.text("event", event);
        line
    }

    /// Adds a record, or counts it as dropped.
    pub(super) fn push(&self, line: AuditLineBuilder) {
        let line = line.finish();
        self.add(&mut self.state(), &line, PENDING_BYTES_MAX);
    }

    /// Adds the record of an auth change or a gap that concerns the log entries from `first` to `last`.
    pub(super) fn push_change(&self, line: AuditLineBuilder, first: u64, last: u64) {
        let line = line.finish();
        let extended = |range: Option<(u64, u64)>| Some((range.map_or(first, |old| old.0), last));
        let state = &mut *self.state();
        if !self.add(state, &line, PENDING_BYTES_MAX + RESERVED_BYTES) {
            state.unreported_changes = extended(state.unreported_changes);
        } else if planted(Bug::AuditChangesReordered) {
            state.lines.rotate_right(line.len());
        }
        state.unsynced_changes = extended(state.unsynced_changes);
        state.last_change = state.sequence();
    }

    /// Adds `line` unless the pending bytes would then exceed `limit`. Returns whether it was added.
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
        if queued < BATCH_BYTES && state.lines.len() >= BATCH_BYTES {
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

    /// Removes all queued lines. Returns them with the sequence number of the last record.
    pub(super) fn take(&self) -> (Vec<u8>, u64) {
        let state = &mut *self.state();
        self.report_dropped(state);
        (std::mem::take(&mut state.lines), state.sequence())
    }

    /// Frees the room of `bytes` that the writer has made durable.
    pub(super) fn release(&self, bytes: usize) {
        self.state().pending_bytes -= bytes;
    }

    /// Notes that all records up to the sequence number `sequence` are durable.
    pub(super) fn synced(&self, sequence: u64) {
        let state = &mut *self.state();
        state.counts.pending = state.sequence() - sequence;
        if sequence >= state.last_change {
            state.unsynced_changes = None;
        }
    }

    /// Returns the first and last log index of the auth changes and gaps whose records may not be durable.
    pub(super) fn unsynced_changes(&self) -> Option<(u64, u64)> {
        self.state().unsynced_changes
    }

    /// Asks the writer to sync all records now. Returns the number of this request.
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

    pub(super) fn counts(&self) -> AuditCounts {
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
    fn large(queue: &RecordQueue, event: &str) -> AuditLineBuilder {
        let mut line = queue.begin(event);
        line.text("padding", &"p".repeat((1 << 20) - 1000));
        line
    }

    #[test]
    fn full_audit_queue_counts_dropped_records_in_their_place_and_keeps_room_for_changes() {
        let queue = RecordQueue::new(Clock::system());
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
