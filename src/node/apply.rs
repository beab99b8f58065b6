//! Carries out a raft `Ready` on the state and the store: installs a snapshot, applies committed entries and appends
//! new ones.

use super::ProposalOutcome;
use super::conf_change::{command_in, conf_change};
use super::digests::StateHashHistory;
use super::failure::MemberError;
use super::log::RaftLogStore;
use super::proposal::{ProposalReply, ProposalTracker};
use super::versions::check_readable;
use super::watch::AppliedEntryEffects;
use crate::audit::AuditLog;
use crate::metrics::MemberMetrics;
use crate::observer::{ObservedEvent, Observer};
use crate::platform::{Clock, Disk, blocking, drop_in_background};
use crate::state::{
    ApplyResponse, ByteUse, Command, KeyOrAuthChangeEvent, LeaseRecord, MeteredValues, Op,
    PersistedStateRecords, State, StoreWrite, Version,
};
use crate::storage::{
    CommitDurability, DatabaseCommitCounter, Storage, StorageError, StoreTransaction,
};
use crate::tuning;
use raft::eraftpb::{ConfChangeV2, Entry, HardState, SnapshotMetadata};
use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// Threshold for the slow-apply metric. A batch of log entries counts as slow if applying it takes longer than this.
/// The value is the default of etcd's `--warning-apply-duration`, although etcd times each entry rather than each
/// batch.
pub(super) const SLOW_APPLY: Duration = Duration::from_millis(100);

/// Bytes that the entries of a batch may compare, read and copy before the batch counts as long, and ends.
const LOADED_BYTES_MAX: usize = 8 << 20;

/// Results of applying a batch of log entries, or of installing a raft snapshot. The event loop acts on these results
/// when it makes the new state visible to readers.
#[derive(Default)]
pub(super) struct AppliedBatchResults {
    /// Whether the member has applied at least one log entry or has installed a raft snapshot.
    pub(super) applied: bool,
    /// Whether the applied log entries include the first entry of a new raft term.
    pub(super) term_began: bool,
    /// Index of the latest such entry, or 0 if it is part of a snapshot.
    pub(super) term_start_index: u64,
    /// Whether the applied entries may have deleted so many keys that freeing their effects takes long.
    pub(super) is_large_deletion: bool,
    /// Upper bound on the keys that the entries have deleted or read, up to a limit for each. Denied entries count as 0.
    pub(super) keys_visited: usize,
    /// Number of keys that the applied transactions have returned. It is counted only in a simulation.
    pub(super) rows_read: usize,
    /// Size of the keys and values that the entries have compared, read and copied.
    pub(super) loaded_bytes: usize,
    /// Whether a raft snapshot was installed.
    pub(super) installed: bool,
    /// The changes that each applied log entry made. They are used to notify watches.
    pub(super) effects: Vec<AppliedEntryEffects>,
    /// The leases that the applied entries changed. Each item holds a lease id and the lease's new record. The record
    /// is `None` if the lease was deleted.
    pub(super) leases: Vec<(i64, Option<LeaseRecord>)>,
    /// Membership changes that the state machine has accepted. The event loop must pass them on to raft.
    pub(super) conf_changes: Vec<ConfChangeV2>,
    /// Whether the applied entries include a membership change, that is, a change to the set of voters or learners. The
    /// field is true even if the state machine rejected that change.
    pub(super) includes_membership_change: bool,
    /// Whether the stored record of any cluster member has changed.
    pub(super) members_changed: bool,
    /// Outcomes of the applied proposals that callers on this member are waiting for. Each outcome is paired with the
    /// channel on which it must be sent to its caller.
    pub(super) answers: Vec<(oneshot::Sender<ProposalReply>, ProposalOutcome)>,
}

impl AppliedBatchResults {
    /// Returns a result that claims that entries were applied, although none were. This makes the event loop give
    /// readers a new snapshot of the state. The purpose is to drop the previous snapshot, which may keep deleted data
    /// alive.
    pub(super) fn republish() -> AppliedBatchResults {
        AppliedBatchResults {
            applied: true,
            ..AppliedBatchResults::default()
        }
    }
}

/// Applies committed raft log entries. It owns the in-memory replicated state and the on-disk store, which the entries
/// modify.
pub(super) struct LogEntryApplier {
    pub(super) storage: Storage,
    pub(super) disk: Disk,
    pub(super) commits: DatabaseCommitCounter,
    pub(super) state: State,
    /// Gatehouse version of this member.
    pub(super) version: Version,
    pub(super) digests: Arc<StateHashHistory>,
    pub(super) clock: Clock,
    pub(super) metrics: Arc<MemberMetrics>,
    /// The audit log, which records the applied auth changes. It must be synced to disk before each sync of the store.
    /// Otherwise a crash could lose an audit record for good, because a restart does not apply entries again that the
    /// store already has.
    pub(super) audit: AuditLog,
    /// Receiver of the results of the self-checks.
    pub(super) observer: Arc<dyn Observer>,
}

impl LogEntryApplier {
    /// Installs a raft snapshot that has been received completely. The snapshot replaces both the member's state and
    /// its raft log, and the change is durable when the method returns.
    ///
    /// # Errors
    /// Every error is fatal. The in-memory state may then differ from the store, so the member must stop.
    pub(super) async fn install(
        &mut self,
        snapshot: &SnapshotMetadata,
        hard_state: Option<HardState>,
        log: &mut RaftLogStore,
        proposals: &mut ProposalTracker,
        observer: &dyn Observer,
    ) -> Result<AppliedBatchResults, MemberError> {
        let mut hard_state = hard_state.unwrap_or_else(|| log.hard_state().clone());
        // A higher commit index is stored later, together with its entries.
        hard_state.commit = snapshot.index;
        self.audit
            .skipping(self.state.meta().applied_index + 1, snapshot.index);
        let installed = self.commit_and_sync(|transaction| {
            let image = transaction.tables().install(snapshot)?;
            transaction.tables().put_hard_state(&hard_state)?;
            Ok(image)
        });
        let image = installed.await?;
        log.set_hard_state(hard_state);
        log.installed(snapshot);
        proposals.snapshot_installed();
        self.restore(image, observer);
        self.compare_derived(log)?;
        Ok(AppliedBatchResults {
            applied: true,
            installed: true,
            members_changed: true,
            term_began: true,
            ..AppliedBatchResults::default()
        })
    }

    /// Applies the `committed` log entries to the state. The resulting changes are buffered in memory, and the next
    /// store transaction writes them to disk. If the member crashes before that transaction, it applies the entries
    /// again after the restart.
    ///
    /// Each auth change keeps a copy of the state until the results are published. The method therefore stops once these
    /// copies are as large as a batch may be. The results have one item in `effects` for each applied entry.
    ///
    /// If the entries delete or read many keys, `before_large_deletion` is called once, before that work begins.
    /// `during_long_load` is called for each load beyond [`LOADED_BYTES_MAX`], and the method stops after that entry.
    ///
    /// # Errors
    /// Every error is fatal. The in-memory state may then contain changes that the store lacks, so the member must
    /// stop.
    pub(super) fn apply(
        &mut self,
        committed: &[Entry],
        log: &mut RaftLogStore,
        proposals: &mut ProposalTracker,
        observer: &dyn Observer,
        before_large_deletion: impl FnOnce(),
        during_long_load: impl Fn(),
    ) -> Result<AppliedBatchResults, MemberError> {
        let Some(last) = committed.last() else {
            return Ok(AppliedBatchResults::default());
        };
        let (mut copied_bytes, bytes_max) = (0, tuning::apply_batch_bytes());
        let started = self.clock.mono();
        let mut results = AppliedBatchResults {
            applied: true,
            ..AppliedBatchResults::default()
        };
        let mut hard_state = log.hard_state().clone();
        // On restart, raft rejects an applied index above the commit index.
        hard_state.commit = hard_state.commit.max(last.index);
        let (mut announce, large) = (Some(before_large_deletion), tuning::large_deletion_keys());
        let loaded = Cell::new(0);
        let count = |bytes, _| {
            loaded.update(|loaded| loaded + bytes);
            if loaded.get() > LOADED_BYTES_MAX {
                during_long_load();
            }
            true
        };
        for entry in committed {
            let command = self.decode(entry)?;
            let op = command.as_ref().map(|command| &command.op);
            let keys = op.map_or(0, |op| self.state.keys_visited_by(op, large));
            if let Some(notify) = announce.take_if(|_| results.keys_visited + keys >= large) {
                results.is_large_deletion = true;
                notify();
            }
            let replaced = op.map_or(0, |op| self.state.auth_bytes_replaced_by(op, bytes_max));
            let is_denied = self.apply_one(
                (entry, command),
                &count,
                &hard_state,
                &mut results,
                proposals,
                observer,
            )?;
            results.keys_visited += if is_denied { 0 } else { keys };
            let is_copied = results.effects.last().is_some_and(|it| it.auth.is_some());
            copied_bytes += if is_copied { replaced } else { 0 };
            results.loaded_bytes = loaded.get();
            if copied_bytes >= bytes_max || results.loaded_bytes > LOADED_BYTES_MAX {
                break;
            }
        }
        let committed = &committed[..results.effects.len()];
        let meta = self.state.meta();
        let applied = self.clock.mono();
        if blocking(|| self.storage.buffer_applied_state(meta, &hard_state))? {
            self.metrics.store_commits.observe(self.since(applied));
        }
        if self.since(started) > SLOW_APPLY {
            self.metrics.slow_applies.add(1);
        }
        log.set_hard_state(hard_state);
        let limit = tuning::truncation_step_entries() as u64 + 2 * committed.len() as u64;
        let first_index = log.stored_first_index();
        self.truncate(!results.conf_changes.is_empty(), limit, log, observer)?;
        if cfg!(simulated) {
            log.assert_truncation_step(first_index, self.state.meta().applied_index, limit);
        }
        Ok(results)
    }

    /// Removes up to `limit` old entries from the start of the raft log, if a truncation is due. A truncation is due
    /// once enough entries have been applied. It is also due after a membership change, which the caller indicates with
    /// `members_changed`.
    pub(super) fn truncate(
        &self,
        members_changed: bool,
        limit: u64,
        log: &mut RaftLogStore,
        observer: &dyn Observer,
    ) -> Result<(), MemberError> {
        let Some((removed, term)) =
            log.truncation_step(self.state.meta().applied_index, members_changed, limit)
        else {
            return Ok(());
        };
        let first_index = removed.end;
        self.commit(|| {
            let transaction = self.storage.begin(CommitDurability::Deferred)?;
            transaction.tables().truncate(removed, term)?;
            transaction.commit()
        })?;
        log.truncated(first_index);
        observer.observe(ObservedEvent::Truncated { first_index });
        Ok(())
    }

    /// Truncates the raft log up to `index`, which must have been applied already, and then syncs the store to disk.
    /// The sync is needed because the store can reuse the freed space only after a sync.
    ///
    /// # Errors
    /// Every error is fatal: the member must stop.
    pub(super) async fn truncate_and_sync(
        &self,
        index: u64,
        log: &mut RaftLogStore,
        observer: &dyn Observer,
    ) -> Result<(), MemberError> {
        let first_index = log.stored_first_index();
        log.request_truncation(index);
        self.truncate(false, u64::MAX, log, observer)?;
        assert!(
            !cfg!(simulated)
                || log.has_offers()
                || log.stored_first_index() > first_index.min(index),
            "only a snapshot may keep old entries in the log"
        );
        self.commit_and_sync(|_| Ok(())).await
    }

    /// Appends `entries` to the raft log and updates raft's hard state. If `entries` is not empty, or if `must_sync` is
    /// set, the method waits until both changes are durable.
    ///
    /// # Errors
    /// Every error is fatal. It is unknown whether the data was stored, so the member must stop.
    pub(super) async fn append(
        &self,
        entries: Vec<Entry>,
        hard_state: Option<HardState>,
        must_sync: bool,
        log: &mut RaftLogStore,
        observer: &dyn Observer,
    ) -> Result<(), MemberError> {
        let hard_state = hard_state.unwrap_or_else(|| log.hard_state().clone());
        if must_sync || !entries.is_empty() {
            if self.audit.is_on() && self.storage.is_sync_due() {
                self.audit.sync_changes().await;
            }
            let started = self.clock.mono();
            let (number, is_journaled) =
                self.write_entries(&entries, &hard_state, log, observer)?;
            self.wait_until_durable(number).await?;
            let histogram = match is_journaled {
                true => &self.metrics.journal_syncs,
                false => &self.metrics.store_commits,
            };
            histogram.observe(self.since(started));
        }
        // A change of the commit index alone is not stored here. It is only useful together with the effects of the
        // entries that it commits.
        log.set_hard_state(hard_state);
        log.appended(entries);
        Ok(())
    }

    /// Writes log entries and raft's hard state to the write-ahead log (WAL). Falls back to a store transaction if
    /// there is no room to buffer the entries, or if they overwrite existing entries.
    ///
    /// Returns a pair:
    /// - The sequence number of the write. The caller uses it to wait until the write is durable.
    /// - Whether the WAL was used.
    fn write_entries(
        &self,
        entries: &[Entry],
        hard_state: &HardState,
        log: &RaftLogStore,
        observer: &dyn Observer,
    ) -> Result<(u64, bool), MemberError> {
        if log.is_continued_by(entries)
            && let Some(number) = blocking(|| self.storage.journal(entries, hard_state))?
        {
            return Ok((number, true));
        }
        let transaction = self.storage.begin(CommitDurability::Journaled)?;
        let last = log.stored_last_index();
        let mut tables = transaction.tables();
        tables.put_hard_state(hard_state)?;
        let left_over = tables.append(entries, last)?;
        drop(tables);
        let number = blocking(|| transaction.commit())?;
        if let Some(first) = left_over {
            observer.observe(ObservedEvent::TailRemoved { first, last });
        }
        Ok((number, false))
    }

    /// Deletes from the store the old key versions that a compaction has made obsolete. `writes` holds the deletions.
    /// If `sync` is set, the store is also synced to disk. Otherwise, a crash before the next sync undoes the
    /// deletions.
    ///
    /// # Errors
    /// Every error is fatal: the member must stop.
    pub(super) async fn remove_versions(
        &self,
        writes: &[StoreWrite],
        sync: bool,
    ) -> Result<(), MemberError> {
        if sync {
            let synced =
                self.commit_and_sync(|transaction| transaction.tables().put_writes(writes));
            return synced.await;
        }
        if !writes.is_empty() {
            self.commit(|| {
                let transaction = self.storage.begin(CommitDurability::Deferred)?;
                transaction.tables().put_writes(writes)?;
                transaction.commit()
            })?;
        }
        Ok(())
    }

    /// Writes all buffered changes to the store, and syncs the store to disk.
    ///
    /// # Errors
    /// Every error is fatal: the member must stop.
    pub(super) async fn sync_store(&self) -> Result<(), MemberError> {
        self.commit_and_sync(|_| Ok(())).await
    }

    /// Makes `change` in a store transaction, and waits until the store is durable. The audit log is synced first.
    async fn commit_and_sync<T>(
        &self,
        change: impl FnOnce(&StoreTransaction) -> Result<T, StorageError>,
    ) -> Result<T, MemberError> {
        self.audit.sync_changes().await;
        let (result, number) = self.commit(|| {
            let transaction = self.storage.begin(CommitDurability::Synced)?;
            let result = change(&transaction)?;
            Ok((result, transaction.commit()?))
        })?;
        self.wait_until_durable(number).await?;
        Ok(result)
    }

    /// Runs `transaction`, a closure that performs a store transaction and may block. The duration of the transaction
    /// is recorded in the metrics.
    fn commit<T>(
        &self,
        transaction: impl FnOnce() -> Result<T, StorageError>,
    ) -> Result<T, StorageError> {
        let started = self.clock.mono();
        let result = blocking(transaction)?;
        self.metrics.store_commits.observe(self.since(started));
        Ok(result)
    }

    fn since(&self, started: Duration) -> Duration {
        self.clock.mono().saturating_sub(started)
    }

    /// Waits until the store's write with the sequence number `number` is durable on disk.
    async fn wait_until_durable(&self, number: u64) -> Result<(), MemberError> {
        self.disk.barrier().await.map_err(MemberError::Disk)?;
        self.check_durable(number);
        self.commits.record(number).map_err(MemberError::Disk)
    }

    /// Replaces the in-memory state with `image`, the contents of the raft snapshot that has just been installed.
    fn restore(&mut self, image: PersistedStateRecords, observer: &dyn Observer) {
        self.state = State::restore(image);
        let meta = self.state.meta();
        self.digests.installed(&meta);
        tracing::info!(index = meta.applied_index, "installed a snapshot");
        observer.observe(ObservedEvent::Installed { meta });
    }

    /// Returns the command in `entry`, or `None` for one of raft's own entries. Fails if the entry cannot be decoded, or
    /// if this member's Gatehouse version is too old to apply it.
    fn decode(&self, entry: &Entry) -> Result<Option<Command>, MemberError> {
        let index = entry.index;
        let unreadable = |cause| MemberError::Entry { index, cause };
        let Some(command) = command_in(entry).map_err(unreadable)? else {
            return Ok(None);
        };
        check_readable(self.version, &command).map_err(unreadable)?;
        match command.op {
            Op::ClusterVersion(cluster) if cluster > self.version => Err(MemberError::Outdated {
                own: self.version,
                cluster,
            }),
            _ => Ok(Some(command)),
        }
    }

    /// Passes the writes of the entry that has just been applied to the store.
    fn store_writes(
        &self,
        writes: &[StoreWrite],
        hard_state: &HardState,
    ) -> Result<(), StorageError> {
        if writes.len() < tuning::unbuffered_writes() {
            self.storage.buffer_writes(writes);
            return Ok(());
        }
        let meta = self.state.meta();
        self.commit(|| self.storage.store_writes(writes, &meta, hard_state))
    }

    /// Returns whether the entry was denied.
    fn apply_one(
        &mut self,
        (entry, command): (&Entry, Option<Command>),
        count: &dyn Fn(usize, ByteUse) -> bool,
        hard_state: &HardState,
        results: &mut AppliedBatchResults,
        proposals: &mut ProposalTracker,
        observer: &dyn Observer,
    ) -> Result<bool, MemberError> {
        let (index, term) = (entry.index, entry.term);
        if term > self.state.meta().applied_term {
            proposals.term_began(term);
            results.term_began = true;
            results.term_start_index = index;
        }
        let (observed, response) = (command.clone(), proposals.response_to(command.as_ref()));
        let values = self.storage.reader()?;
        let mut applied = self.state.apply_for(
            response,
            index,
            term,
            command,
            &MeteredValues::new(&values, count),
        )?;
        let (meta, is_denied) = (self.state.meta(), applied.is_denied());
        self.digests.applied(&meta);
        if let Some(command) = &observed {
            let is_own = || proposals.is_waiting(command.request_id);
            self.metrics.entries.applied(&command.op, &applied, is_own);
            self.audit.applied(command, &applied, &meta);
        }
        if cfg!(simulated)
            && let Ok(ApplyResponse::Txn(done)) = &applied.result
        {
            results.rows_read += done.keys_read();
        }
        assert!(
            !cfg!(simulated)
                || results.is_large_deletion
                || !matches!(&applied.result, Ok(ApplyResponse::DeleteRange(done))
                    if done.deleted.unsigned_abs() >= tuning::large_deletion_keys() as u64),
            "a large deletion must be announced before it begins"
        );
        results.leases.extend(leases_in(&applied.writes));
        let mut writes = applied.writes.iter();
        results.members_changed |= writes.any(|write| matches!(write, StoreWrite::Member(..)));
        // A rejected membership change is never passed to raft.
        let change = observed
            .as_ref()
            .and_then(|command| conf_change(&command.op));
        results.includes_membership_change |= change.is_some();
        if applied.result.is_ok() {
            results.conf_changes.extend(change);
        }
        observer.observe(ObservedEvent::Applied {
            term,
            command: observed.as_ref(),
            applied: &applied,
            meta,
        });
        self.store_writes(&applied.writes, hard_state)?;
        let auth_changed = applied.events.contains(&KeyOrAuthChangeEvent::AuthChanged);
        if auth_changed {
            self.note_outdated_permissions();
        }
        if applied.events.len() >= tuning::large_deletion_keys() {
            drop_in_background(std::mem::take(&mut applied.events));
        }
        results.effects.push(AppliedEntryEffects {
            writes: std::mem::take(&mut applied.writes),
            auth: auth_changed.then(|| self.state.clone()),
        });
        if let Some(answer) = observed.and_then(|command| proposals.applied(command.request_id)) {
            let (revision, result) = (applied.revision, applied.result);
            let explains = result.is_err() && self.audit.is_on();
            let outcome = ProposalOutcome {
                index,
                term,
                revision,
                result,
                auth_revision: meta.auth_revision,
                rejected_in: explains.then(|| Box::new(self.state.clone())),
            };
            results.answers.push((answer, outcome));
        }
        Ok(is_denied)
    }
}

fn leases_in(writes: &[StoreWrite]) -> impl Iterator<Item = (i64, Option<LeaseRecord>)> {
    writes.iter().filter_map(|write| match write {
        StoreWrite::Lease(id, lease) => Some((*id, *lease)),
        _ => None,
    })
}
