//! The task that moves audit records from the queue to the file. It keeps every record in memory until a sync has made
//! it durable. A failed write or sync therefore loses nothing, and is retried.

use super::queue::AuditRecordQueue;
use crate::platform::{AppendFile, HangupSignal, WatchChannelSender};
use crate::tuning;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Time for which the writer collects audit records, so that it can write many of them at once.
const WRITE_DELAY: Duration = Duration::from_millis(50);

/// Delay between writing an audit record to the file and syncing the file.
const SYNC_DELAY: Duration = Duration::from_secs(1);

/// Delay before the next attempt after writing or syncing the audit log has failed.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Interval at which a sync checks whether the reader of a pipe has read everything.
const PIPE_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Time after which the sync of a pipe that has not been read counts as failed.
const PIPE_WAIT_MAX: Duration = Duration::from_secs(1);

pub(super) struct AuditWriter {
    file: AppendFile,
    path: PathBuf,
    queue: Arc<AuditRecordQueue>,
    /// Channel on which this writer publishes the serial number of the last sync request that it has handled. A task
    /// that requests a sync of the audit log waits until the number of its request appears here.
    answer: WatchChannelSender<u64>,
    last_request: u64,
    /// Audit records, as complete JSON lines, that the writer has taken from the queue but has not synced yet.
    unsynced: Vec<u8>,
    /// Time at which the writer took the oldest unsynced audit record from the queue.
    unsynced_since: Instant,
    /// Number of bytes at the start of the buffer `unsynced` that have already been written to the file. Only complete
    /// lines are counted.
    written: usize,
    /// Length of the start of the next line that is already in a full pipe. A pipe cannot be mended like a file, so the
    /// line is continued.
    partly_written: usize,
    /// Sequence number of the last record that was taken from the queue.
    taken: u64,
    /// Whether the audit log file may end with an incomplete line.
    may_be_torn: bool,
    /// Whether the last sync of the audit log failed. If so, the writer writes the unsynced records again, so they may
    /// appear twice in the file. It first writes a `rewrite` record, which warns readers of these duplicates.
    is_rewriting: bool,
    is_failing: bool,
}

impl AuditWriter {
    pub(super) fn new(
        file: AppendFile,
        path: PathBuf,
        queue: Arc<AuditRecordQueue>,
        answer: WatchChannelSender<u64>,
    ) -> AuditWriter {
        AuditWriter {
            file,
            path,
            queue,
            answer,
            last_request: 0,
            unsynced: Vec::new(),
            unsynced_since: Instant::now(),
            written: 0,
            partly_written: 0,
            taken: 0,
            may_be_torn: true,
            is_rewriting: false,
            is_failing: false,
        }
    }

    /// Writes records until the task is aborted.
    pub(super) async fn run(mut self, mut hangup: HangupSignal) {
        loop {
            let must_reopen = tokio::select! {
                biased;
                () = hangup.next() => true,
                () = self.queue.urgent.notified() => false,
                () = self.wait_for_batch() => false,
            };
            if must_reopen {
                self.reopen().await;
            }
            let request = self.queue.sync_requests();
            let result = self.write_queue(request > self.last_request).await;
            self.report(result);
            if request > self.last_request {
                self.last_request = request;
                self.answer.set(request);
            }
        }
    }

    async fn wait_for_batch(&self) {
        if self.queue.counts().pending == 0 {
            self.queue.filled.notified().await;
        }
        let delay = match self.is_failing {
            true => RETRY_DELAY,
            false => WRITE_DELAY,
        };
        sleep(delay).await;
    }

    async fn write_queue(&mut self, must_sync: bool) -> io::Result<()> {
        if self.is_failing {
            self.flush(true).await?;
        }
        let (lines, sequence) = self.queue.take();
        if self.unsynced.is_empty() {
            self.unsynced_since = Instant::now();
        }
        self.unsynced.extend(lines);
        self.taken = sequence;
        let is_due = self.unsynced_since.elapsed() >= SYNC_DELAY
            || self.unsynced.len() >= tuning::audit_unsynced_bytes();
        self.flush(must_sync || is_due).await
    }

    /// Writes the lines that have been taken from the queue, and syncs them if `must_sync` is set.
    async fn flush(&mut self, must_sync: bool) -> io::Result<()> {
        let result = self.write().await;
        // If the disk is full, the lines that did fit are synced. They then need not be written again if the log is
        // reopened as a new file.
        if self.written > 0 && (must_sync || result.is_err()) {
            self.sync().await?;
        }
        result
    }

    async fn write(&mut self) -> io::Result<()> {
        if self.written == self.unsynced.len() {
            return Ok(());
        }
        let mut preface = Vec::new();
        if self.may_be_torn && self.file.has_partial_line().await? {
            preface.push(b'\n');
        }
        if self.is_rewriting {
            // The failed sync may have left a damaged line. The `rewrite` record also separates the next record from
            // that line.
            preface.extend(self.queue.begin("rewrite").finish());
        }
        self.may_be_torn = true;
        if !preface.is_empty() {
            self.file.append(&preface, self.is_failing).await.1?;
        }
        self.is_rewriting = false;
        let (lines, start) = (&self.unsynced[self.written..], self.partly_written);
        let (count, result) = self.file.append(&lines[start..], self.is_failing).await;
        let count = start + count;
        let last_break = lines[..count].iter().rposition(|byte| *byte == b'\n');
        let complete = last_break.map_or(0, |at| at + 1);
        self.written += complete;
        let is_pipe_full = result.as_ref().is_err_and(is_unread);
        self.partly_written = if is_pipe_full { count - complete } else { 0 };
        self.may_be_torn = result.is_err();
        result
    }

    async fn sync(&mut self) -> io::Result<()> {
        let result = self.sync_or_wait_for_reader().await;
        if result.as_ref().is_err_and(is_unread) {
            return result;
        }
        let written = std::mem::take(&mut self.written);
        // A failed sync may lose written pages, and a second sync would not bring them back. After a failure, the lines
        // are therefore written again.
        self.is_rewriting = result.is_err();
        result?;
        self.unsynced.drain(..written);
        self.queue.release(written);
        if self.unsynced.is_empty() {
            self.queue.synced(self.taken);
        }
        Ok(())
    }

    async fn sync_or_wait_for_reader(&self) -> io::Result<()> {
        let start = Instant::now();
        loop {
            let result = self.file.sync().await;
            if !result.as_ref().is_err_and(is_unread)
                || self.is_failing
                || start.elapsed() >= PIPE_WAIT_MAX
            {
                return result;
            }
            sleep(PIPE_POLL_INTERVAL).await;
        }
    }

    async fn reopen(&mut self) {
        // Lines that cannot be written to the old file stay in memory, and are written to the new file.
        let result = self.write_queue(true).await;
        self.report(result);
        match self.file.reopen().await {
            Ok(is_other_file) => {
                self.may_be_torn = true;
                if is_other_file {
                    // Lines that are unread in the old pipe are written again.
                    self.is_rewriting |= self.written > 0;
                    (self.written, self.partly_written) = (0, 0);
                }
                tracing::info!(path = %self.path.display(), "reopened the audit log");
            }
            Err(error) => {
                self.queue.count_error();
                tracing::error!(%error, "cannot reopen the audit log; the previous file stays in use");
            }
        }
    }

    /// Counts and logs the `result` of an attempt to write the audit log. Every failure is counted. A message is logged
    /// only when writing starts to fail and when it works again.
    fn report(&mut self, result: io::Result<()>) {
        let path = self.path.display();
        match (&result, self.is_failing) {
            (Err(error), false) => tracing::error!(
                %path, %error,
                "cannot write the audit log; records are queued in memory, and are dropped when the queue is full"
            ),
            (Ok(()), true) => tracing::info!(%path, "the audit log can be written again"),
            (Err(_), true) | (Ok(()), false) => {}
        }
        self.is_failing = result.is_err();
        if self.is_failing {
            self.queue.count_error();
        }
    }
}

/// Whether a write or a sync failed only because a pipe has not been read yet.
fn is_unread(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::WouldBlock
}
