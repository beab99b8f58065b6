//! The audit log: a file of JSON lines that says who did what, and what was denied. `docs/audit.md` describes it.
//!
//! Every member records the auth changes that it applies. The member that receives a call records the call ([`call`]).
//! The task in which an event happens formats the record and adds it to a bounded [`queue`], without waiting. A single
//! task, the [`writer`], appends the queued records to the file and syncs the file about once a second.
//!
//! The record of an auth change must survive a crash. If the store was not synced after the change, the member applies
//! the log entry again after the crash, and so records it again. It is therefore enough that the record is durable
//! before the store's next sync, which [`AuditLog::sync_changes`] ensures. Apart from that, no request waits for a sync
//! of the audit log.
//!
//! This module never sees a password or a token. It copies neither password hashes nor the values of keys into a record
//! ([`subject`]).

mod call;
mod line;
mod missing;
mod queue;
mod subject;
mod writer;

pub(crate) use call::{
    CallAuditRecorder, CallOutcome, CallProtocol, ClientAddressAndProtocol, CredentialKind,
};
pub(crate) use queue::AuditLogStats;
pub(crate) use subject::{AuditedRequestResources, v2_call_name};

use crate::config::{AuditConfig, AuditLevel};
use crate::observer::Observer;
use crate::planted::{Bug, planted};
use crate::platform::{Clock, Disk, HangupSignal, WatchChannelReceiver, watched};
use crate::state::{AppliedEntry, ApplyResponse, Command, Op, StateMeta};
use queue::AuditRecordQueue;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use writer::AuditWriter;

/// Maximum time for which a member waits for a sync of the audit log. The member requests such a sync before it syncs
/// its store, and before it exits.
const SYNC_WAIT_MAX: Duration = Duration::from_secs(2);

/// Handle to a member's audit log. Clones refer to the same log. The default value is a log that is switched off.
#[derive(Clone, Default)]
pub(crate) struct AuditLog(Option<Arc<EnabledAuditLog>>);

struct EnabledAuditLog {
    level: AuditLevel,
    queue: Arc<AuditRecordQueue>,
    /// Serial number of the latest sync request that the audit log's writer task has handled. A request counts as
    /// handled even if the sync failed. Sync requests are numbered from 1.
    answered: WatchChannelReceiver<u64>,
    observer: Arc<dyn Observer>,
}

/// Handle to the task that writes the audit log. Dropping the handle aborts the task.
pub(crate) struct AuditWriterTask(JoinHandle<()>);

impl Drop for AuditWriterTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl AuditLog {
    /// Opens the audit log file and starts the task that writes to it. Nothing is written until [`AuditLog::started`]
    /// is called.
    ///
    /// # Errors
    /// Returns an I/O error that names the file.
    pub(crate) fn open(
        config: &AuditConfig,
        disk: &Disk,
        clock: Clock,
        observer: Arc<dyn Observer>,
    ) -> io::Result<(AuditLog, AuditWriterTask)> {
        let file = disk.append_file(&config.path).map_err(|error| {
            io::Error::new(error.kind(), format!("cannot open the audit log {error}"))
        })?;
        let queue = Arc::new(AuditRecordQueue::new(clock));
        let (answer, answered) = watched(0);
        let writer = AuditWriter::new(file, config.path.clone(), Arc::clone(&queue), answer);
        let task = AuditWriterTask(tokio::spawn(writer.run(HangupSignal::listen()?)));
        let open = EnabledAuditLog {
            level: config.level,
            queue,
            answered,
            observer,
        };
        Ok((AuditLog(Some(Arc::new(open))), task))
    }

    pub(crate) fn is_on(&self) -> bool {
        self.0.is_some()
    }

    /// Returns the audit log's counts of records and errors, for `/metrics`.
    pub(crate) fn counts(&self) -> AuditLogStats {
        let counts = self.0.as_ref().map(|log| log.queue.counts());
        counts.unwrap_or_default()
    }

    /// Starts to collect the audit record of a client call. `call` is the name of the RPC.
    pub(crate) fn begin_call(
        &self,
        call: &'static str,
        origin: ClientAddressAndProtocol,
    ) -> CallAuditRecorder {
        match &self.0 {
            Some(log) => CallAuditRecorder::begin(&log.queue, log.level, call, origin),
            None => CallAuditRecorder::default(),
        }
    }

    /// Adds a `start` record to the audit log, once the member has loaded its store. `meta` supplies the store's
    /// applied index and auth revision.
    pub(crate) fn started(&self, name: &str, member_id: u64, cluster_id: u64, meta: &StateMeta) {
        let Some(log) = &self.0 else { return };
        log.queue.set_member(member_id);
        let mut line = log.queue.begin("start");
        line.bytes("name", name.as_bytes());
        line.id("cluster", cluster_id);
        line.text("level", level_name(log.level));
        line.position(meta.applied_index, meta.auth_revision);
        log.queue.push(line);
    }

    /// Adds a `change` record to the audit log if the applied log entry was an auth change. An auth change modifies a
    /// user or a role, or enables or disables auth.
    pub(crate) fn applied(&self, command: &Command, applied: &AppliedEntry, meta: &StateMeta) {
        let Some(log) = &self.0 else { return };
        let Some(name) = subject::auth_change_name(&command.op) else {
            return;
        };
        if matches!(applied.result, Err(_) | Ok(ApplyResponse::V2(Err(_)))) {
            return;
        }
        let mut line = log.queue.begin("change");
        let (user, credential) = match &command.op {
            Op::V2(command) => CredentialKind::of_v2(&command.caller),
            _ => CredentialKind::of(&command.caller),
        };
        call::write_identity(&mut line, user, credential);
        line.text("call", name);
        AuditedRequestResources::of(&command.op).write_to(&mut line);
        line.text("decision", "allowed");
        line.position(applied.index, meta.auth_revision);
        log.queue.push_change(line, applied.index, applied.index);
    }

    /// Adds a `handshake` record for a TLS connection that `client` could not open at a `port` for clients or peers.
    pub(crate) fn refused_handshake(
        &self,
        port: &str,
        client: &str,
        cause: &io::Error,
        suppressed: u64,
    ) {
        let Some(log) = &self.0 else { return };
        let mut line = log.queue.begin("handshake");
        line.text("port", port);
        line.text("client", client);
        line.text("decision", "denied");
        line.bytes("reason", cause.to_string().as_bytes());
        line.number("suppressed", suppressed);
        log.queue.push(line);
    }

    /// Adds a `force-new-cluster` record to the audit log. `meta` describes the first state of the new cluster.
    pub(crate) fn forced_new_cluster(&self, meta: &StateMeta) {
        let Some(log) = &self.0 else { return };
        let mut line = log.queue.begin("force-new-cluster");
        let index = meta.applied_index;
        line.position(index, meta.auth_revision);
        log.queue.push_change(line, index, index);
    }

    /// Adds a `gap` record to the audit log before the member installs a raft snapshot. The record says that the raft
    /// log entries from `first` to `last` are missing from this audit log, because the member will never apply them.
    pub(crate) fn skipping(&self, first: u64, last: u64) {
        let Some(log) = &self.0 else { return };
        let mut line = log.queue.begin("gap");
        line.text("reason", "snapshot");
        line.number("first_index", first);
        line.number("last_index", last);
        log.queue.push_change(line, first, last);
    }

    /// Waits until the audit log's records of auth changes (`change`) and of skipped log entries (`gap`) are durable.
    /// Call this before the member's store is synced.
    ///
    /// The wait ends after [`SYNC_WAIT_MAX`], because a full audit disk must not stop the cluster. Any client could
    /// fill that disk by making calls that are denied.
    ///
    /// After a timeout, the records stay queued, and their raft log indexes are logged as an error.
    pub(crate) async fn sync_changes(&self) {
        let Some(log) = &self.0 else { return };
        if log.queue.unsynced_changes().is_none() || planted(Bug::AuditSyncedAfterStore) {
            return;
        }
        log.sync().await;
        if let Some((first_index, last_index)) = log.queue.unsynced_changes() {
            tracing::error!(
                first_index,
                last_index,
                "cannot sync the audit log; its records of these log entries are lost if the member stops now"
            );
            log.observer.audit_log_lagged(first_index, last_index);
        }
    }

    /// Adds a `stop` record to the audit log, and waits until all records are durable. The wait ends after
    /// [`SYNC_WAIT_MAX`].
    pub(crate) async fn close(&self) {
        let Some(log) = self.0.as_ref().filter(|log| log.queue.has_member()) else {
            return;
        };
        log.queue.push(log.queue.begin("stop"));
        log.sync().await;
        let records = log.queue.counts().pending;
        if records > 0 {
            tracing::error!(
                records,
                "cannot sync the audit log; its last records are lost"
            );
        }
    }
}

impl EnabledAuditLog {
    /// Asks the writer task to sync the audit log. Waits until the writer has made the attempt, but no longer than
    /// [`SYNC_WAIT_MAX`].
    async fn sync(&self) {
        let request = self.queue.request_sync();
        // If an earlier request is still unanswered, the disk hangs. The member has already waited for that request,
        // and does not wait again.
        if self.answered.get() + 1 >= request {
            let answered = self.answered.wait_for(|answered| *answered >= request);
            // The caller looks at the queue for the result.
            let _ = timeout(SYNC_WAIT_MAX, answered).await;
        }
    }
}

fn level_name(level: AuditLevel) -> &'static str {
    match level {
        AuditLevel::Auth => "auth",
        AuditLevel::Writes => "writes",
        AuditLevel::Reads => "reads",
    }
}
