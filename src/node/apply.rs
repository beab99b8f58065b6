//! What a `Ready` does to state and store: a snapshot in place of everything, committed entries applied, new ones appended.

use super::Outcome;
use super::conf_change::{command_in, conf_change};
use super::digests::Digests;
use super::failure::MemberError;
use super::log::Log;
use super::proposal::{Answer, Proposals};
use super::versions::check_readable;
use super::watch::Happened;
use crate::metrics::MemberMetrics;
use crate::observer::{Observed, Observer};
use crate::planted::{Bug, planted};
use crate::platform::{Clock, Disk, blocking};
use crate::state::{Caller, Command, Event, Image, LeaseRecord, Op, State, Version, Write};
use crate::storage::{Commits, Durability, Rebuilt, Storage, StorageError};
use crate::wire::entry;
use raft::eraftpb::{ConfChangeV2, Entry, HardState, SnapshotMetadata};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// A batch of entries that takes longer to apply counts as slow: the default of etcd's `--warning-apply-duration`, for one entry.
const SLOW_APPLY: Duration = Duration::from_millis(100);

/// Answers that become true once the view has been published.
#[derive(Default)]
pub(super) struct Done {
    /// Whether anything was applied, or installed.
    pub(super) applied: bool,
    /// Whether everything that was applied was refused.
    all_refused: bool,
    /// Whether an entry of a later term than before was applied.
    pub(super) term_began: bool,
    /// Whether a snapshot was installed.
    pub(super) installed: bool,
    /// What the entries did, for watches.
    pub(super) happened: Vec<Happened>,
    /// What became of leases.
    pub(super) leases: Vec<(i64, Option<LeaseRecord>)>,
    /// What raft must know of the members.
    pub(super) conf_changes: Vec<ConfChangeV2>,
    /// Whether a change of who votes or learns was decided, accepted or not.
    pub(super) members_decided: bool,
    /// Whether the members, or what is known of them, have changed.
    pub(super) members_changed: bool,
    /// Who gets which outcome.
    pub(super) answers: Vec<(oneshot::Sender<Answer>, Outcome)>,
}

impl Done {
    /// What publishes the same state once more, in a view that does not keep what the last one does.
    pub(super) fn nothing_new() -> Done {
        Done {
            applied: true,
            ..Done::default()
        }
    }
}

/// The replicated state with everything that applying needs.
pub(super) struct Applier {
    pub(super) storage: Storage,
    pub(super) disk: Disk,
    pub(super) commits: Commits,
    pub(super) state: State,
    /// What this member understands.
    pub(super) version: Version,
    pub(super) digests: Arc<Digests>,
    pub(super) clock: Clock,
    pub(super) metrics: Arc<MemberMetrics>,
}

impl Applier {
    /// Puts a snapshot that has been staged in the place of everything, durably.
    ///
    /// # Errors
    /// Any. The state may then be ahead of the store: the member must stop.
    pub(super) async fn install(
        &mut self,
        snapshot: &SnapshotMetadata,
        hard_state: Option<HardState>,
        log: &mut Log,
        proposals: &mut Proposals,
        observer: &dyn Observer,
    ) -> Result<Done, MemberError> {
        let mut hard_state = hard_state.unwrap_or_else(|| log.hard_state().clone());
        hard_state.commit = hard_state.commit.max(snapshot.index);
        let (image, number) = self.commit(|| {
            let transaction = self.storage.begin(Durability::Synced)?;
            let image = transaction.tables().install(snapshot)?;
            transaction.tables().put_hard_state(&hard_state)?;
            Ok::<_, StorageError>((image, transaction.commit()?))
        })?;
        self.await_disk(number).await?;
        log.set_hard_state(hard_state);
        log.installed(snapshot);
        proposals.overtaken();
        self.restore(image, observer)?;
        Ok(Done {
            applied: true,
            installed: true,
            members_changed: true,
            term_began: true,
            ..Done::default()
        })
    }

    /// Applies entries that are durable on a quorum. What they do is stored with the next transaction: after a crash they are
    /// applied again.
    ///
    /// # Errors
    /// Any. The state may then be ahead of the store: the member must stop.
    pub(super) fn apply(
        &mut self,
        committed: &[Entry],
        log: &mut Log,
        proposals: &mut Proposals,
        observer: &dyn Observer,
    ) -> Result<Done, MemberError> {
        let Some(last) = committed.last() else {
            return Ok(Done::default());
        };
        let began = self.clock.mono();
        let stored_index = self.state.meta().applied_index;
        let mut done = Done {
            applied: true,
            all_refused: true,
            ..Done::default()
        };
        for entry in committed {
            self.apply_one(entry, &mut done, proposals, observer)?;
        }
        let mut hard_state = log.hard_state().clone();
        // After a restart raft refuses to have applied more than was committed.
        hard_state.commit = hard_state.commit.max(last.index);
        let mut meta = self.state.meta();
        if planted(Bug::AuthIndexNotAtomic) && committed.iter().all(changes_auth) {
            meta.applied_index = stored_index;
        }
        let is_stored = !(planted(Bug::DeniedEntrySkipsIndex) && done.all_refused);
        let applied = self.clock.mono();
        if blocking(|| self.storage.applied(is_stored.then_some(meta), &hard_state))? {
            self.metrics.store_commits.observe(self.since(applied));
        }
        if self.since(began) > SLOW_APPLY {
            self.metrics.slow_applies.add(1);
        }
        log.set_hard_state(hard_state);
        self.truncate(!done.conf_changes.is_empty(), log, observer)?;
        Ok(done)
    }

    /// Lets go of the log's beginning, if enough has been applied, or the cluster has `grown`.
    fn truncate(
        &self,
        grown: bool,
        log: &mut Log,
        observer: &dyn Observer,
    ) -> Result<(), MemberError> {
        let Some((gone, term)) = log.truncatable(self.state.meta().applied_index, grown) else {
            return Ok(());
        };
        let first_index = gone.end;
        self.commit(|| {
            let transaction = self.storage.begin(Durability::Deferred)?;
            transaction.tables().truncate(gone, term)?;
            transaction.commit()
        })?;
        log.truncated(first_index);
        observer.observe(Observed::Truncated { first_index });
        Ok(())
    }

    /// Lets go of the log up to `index`, which has been applied, and syncs the store: before that it uses no room again.
    ///
    /// # Errors
    /// Any: the member must stop.
    pub(super) async fn let_go(
        &self,
        index: u64,
        log: &mut Log,
        observer: &dyn Observer,
    ) -> Result<(), MemberError> {
        log.outlive(index);
        self.truncate(false, log, observer)?;
        let number = self.commit(|| self.storage.begin(Durability::Synced)?.commit())?;
        self.await_disk(number).await
    }

    /// Appends `entries` to the log and takes a new hard state, and waits until both survive a power cut, if they must.
    ///
    /// # Errors
    /// Any: whether they are stored is then unknown, so the member must stop.
    pub(super) async fn append(
        &self,
        entries: Vec<Entry>,
        hard_state: Option<HardState>,
        must_sync: bool,
        log: &mut Log,
        observer: &dyn Observer,
    ) -> Result<(), MemberError> {
        let mut hard_state = hard_state.unwrap_or_else(|| log.hard_state().clone());
        hard_state.commit = hard_state.commit.max(log.hard_state().commit);
        if must_sync && !planted(Bug::VoteNotStored) || !entries.is_empty() {
            let began = self.clock.mono();
            let (number, is_journaled) = self.store(&entries, &hard_state, log, observer)?;
            self.await_disk(number).await?;
            let times = match is_journaled {
                true => &self.metrics.journal_syncs,
                false => &self.metrics.store_commits,
            };
            times.observe(self.since(began));
        }
        // Where only the commit index moved, it is worth nothing without the entries that it lets apply.
        log.set_hard_state(hard_state);
        log.appended(entries);
        Ok(())
    }

    /// Journals entries and hard state, and stores them if they cannot wait or take the place of others. Gives the number that
    /// the disk is to be awaited for, and whether the journal was enough.
    fn store(
        &self,
        entries: &[Entry],
        hard_state: &HardState,
        log: &Log,
        observer: &dyn Observer,
    ) -> Result<(u64, bool), MemberError> {
        if log.is_continued_by(entries)
            && let Some(number) = blocking(|| self.storage.journal(entries, hard_state))?
        {
            return Ok((number, true));
        }
        let transaction = self.storage.begin(Durability::Journaled)?;
        let last = log.stored_last_index();
        let mut tables = transaction.tables();
        tables.put_hard_state(hard_state)?;
        let left_over = tables.append(entries, last)?;
        drop(tables);
        let number = blocking(|| transaction.commit())?;
        if let Some(first) = left_over {
            observer.observe(Observed::TailRemoved { first, last });
        }
        Ok((number, false))
    }

    /// Removes obsolete versions from the store, which is then synced if `sync` says so. A crash before the next sync brings them back.
    ///
    /// # Errors
    /// Any: the member must stop.
    pub(super) async fn remove_versions(
        &self,
        writes: &[Write],
        sync: bool,
    ) -> Result<(), MemberError> {
        let durability = match sync {
            true => Durability::Synced,
            false if writes.is_empty() => return Ok(()),
            false => Durability::Deferred,
        };
        let number = self.commit(|| {
            let transaction = self.storage.begin(durability)?;
            transaction.tables().put_writes(writes)?;
            transaction.commit()
        })?;
        if sync {
            self.await_disk(number).await?;
        }
        Ok(())
    }

    /// Stores and syncs all that waits for a transaction.
    ///
    /// # Errors
    /// Any: the member must stop.
    pub(super) async fn sync_store(&self) -> Result<(), MemberError> {
        if planted(Bug::DefragmentStoresIndexOnly) {
            return self.await_disk(self.storage.sync_without_writes()?).await;
        }
        let number = self.commit(|| self.storage.begin(Durability::Synced)?.commit())?;
        self.await_disk(number).await
    }

    /// Builds the store anew, without the room that what is gone has left in it. Gives whether that succeeded; if not, the old one
    /// goes on. Nothing may have been written since [`Applier::sync_store`], so that both stores hold everything.
    ///
    /// # Errors
    /// Any: the member must stop.
    pub(super) async fn defragment(&self) -> Result<bool, MemberError> {
        let before = self.storage.size_bytes();
        let rebuilt = match blocking(|| self.build_anew()) {
            Ok(rebuilt) => rebuilt,
            Err(cause) => {
                tracing::error!(%cause, "the store cannot be built anew, and stays as it is");
                self.disk.discard().map_err(MemberError::Disk)?;
                return Ok(false);
            }
        };
        self.disk.replace().map_err(MemberError::Disk)?;
        self.disk.barrier().await.map_err(MemberError::Disk)?;
        self.storage.go_on_in(rebuilt);
        let after = self.storage.size_bytes();
        tracing::info!(before, after, "built the store anew; sizes in bytes");
        Ok(true)
    }

    fn build_anew(&self) -> Result<Rebuilt, String> {
        let second = self.disk.second().map_err(|cause| cause.to_string())?;
        let rebuilt = self.storage.rebuild(second);
        rebuilt.map_err(|cause| cause.to_string())
    }

    /// Runs a transaction of the store, which blocks on the disk.
    fn commit<T>(
        &self,
        transaction: impl FnOnce() -> Result<T, StorageError>,
    ) -> Result<T, StorageError> {
        let began = self.clock.mono();
        let done = blocking(transaction)?;
        self.metrics.store_commits.observe(self.since(began));
        Ok(done)
    }

    fn since(&self, began: Duration) -> Duration {
        self.clock.mono().saturating_sub(began)
    }

    /// Waits until transaction `number`, which has been synced, survives a power cut.
    async fn await_disk(&self, number: u64) -> Result<(), MemberError> {
        if planted(Bug::CommitSkipsSync) {
            return Ok(());
        }
        self.disk.barrier().await.map_err(MemberError::Disk)?;
        self.commits.note(number).map_err(MemberError::Disk)
    }

    /// Puts the state that has been installed in the store in the place of the one in memory.
    fn restore(&mut self, image: Image, observer: &dyn Observer) -> Result<(), MemberError> {
        let installed = State::restore(image);
        let before = std::mem::replace(&mut self.state, installed);
        if planted(Bug::PermCacheStaleAfterSnapshotA) {
            self.state.keep_rights_of(&before);
        }
        if planted(Bug::PermCacheStaleAfterSnapshotB) {
            self.state.forget_rights();
        }
        let meta = self.state.meta();
        self.digests.installed(&meta);
        tracing::info!(index = meta.applied_index, "installed a snapshot");
        observer.observe(Observed::Installed { meta });
        self.compare_derived(observer)
    }

    /// In simulations, compares the state with what a start would make of the store.
    ///
    /// # Errors
    /// The store's.
    pub(super) fn compare_derived(&self, observer: &dyn Observer) -> Result<(), MemberError> {
        if cfg!(simulated) {
            self.storage.store_ahead()?;
            let equal = State::restore(self.storage.image()?) == self.state;
            let index = self.state.meta().applied_index;
            observer.observe(Observed::Compared { index, equal });
        }
        Ok(())
    }

    /// Stops before an entry that is not for members of this version.
    fn check_version(&self, index: u64, command: &Command) -> Result<(), MemberError> {
        let readable = check_readable(self.version, command);
        readable.map_err(|cause| MemberError::Entry { index, cause })?;
        match command.op {
            Op::ClusterVersion(cluster) if cluster > self.version => Err(MemberError::Outdated {
                own: self.version,
                cluster,
            }),
            _ => Ok(()),
        }
    }

    fn apply_one(
        &mut self,
        entry: &Entry,
        done: &mut Done,
        proposals: &mut Proposals,
        observer: &dyn Observer,
    ) -> Result<(), MemberError> {
        let (index, term) = (entry.index, entry.term);
        if term > self.state.meta().applied_term {
            proposals.term_began(term);
            done.term_began = true;
        }
        let command = command_in(entry);
        let mut command = command.map_err(|cause| MemberError::Entry { index, cause })?;
        if let Some(command) = &command {
            self.check_version(index, command)?;
        }
        if planted(Bug::InternalOpIdentityMixed) {
            mix_identity(command.as_mut(), proposals);
        }
        let observed = command.clone();
        let values = self.storage.reader()?;
        let mut applied = self.state.apply(index, term, command, &values)?;
        let meta = self.state.meta();
        self.digests.applied(&meta);
        done.all_refused &= applied.result.is_err();
        self.storage.wrote(&applied.writes);
        if let Some(command) = &observed {
            let is_own = || proposals.is_waiting(command.request_id);
            self.metrics.entries.applied(&command.op, &applied, is_own);
        }
        done.leases.extend(leases_in(&applied.writes));
        let mut writes = applied.writes.iter();
        done.members_changed |= writes.any(|write| matches!(write, Write::Member(..)));
        // raft never hears of what was refused.
        let change = observed
            .as_ref()
            .and_then(|command| conf_change(&command.op));
        done.members_decided |= change.is_some();
        if applied.result.is_ok() || planted(Bug::RefusedChangeReachesRaft) {
            done.conf_changes.extend(change);
        }
        observer.observe(Observed::Applied {
            term,
            command: observed.as_ref(),
            applied: &applied,
            meta,
        });
        let auth_changed = applied.events.contains(&Event::AuthChanged);
        done.happened.push(Happened {
            writes: std::mem::take(&mut applied.writes),
            auth: auth_changed.then(|| self.state.clone()),
        });
        if let Some(answer) = observed.and_then(|command| proposals.applied(command.request_id)) {
            let (revision, result) = (applied.revision, applied.result);
            let outcome = Outcome {
                index,
                term,
                revision,
                result,
            };
            done.answers.push((answer, outcome));
        }
        Ok(())
    }
}

fn leases_in(writes: &[Write]) -> impl Iterator<Item = (i64, Option<LeaseRecord>)> {
    writes.iter().filter_map(|write| match write {
        Write::Lease(id, lease) => Some((*id, *lease)),
        _ => None,
    })
}

/// For the planted bug that takes the cluster's own identity from memory.
fn mix_identity(command: Option<&mut Command>, proposals: &Proposals) {
    if let Some(command) = command
        && matches!(command.op, Op::LeaseExpire(..))
        && !proposals.is_waiting(command.request_id)
    {
        command.caller = Caller::ANONYMOUS;
    }
}

/// For the planted bug that stores some indexes and others not.
fn changes_auth(entry: &Entry) -> bool {
    entry::decode(&entry.data).is_ok_and(|command| {
        !matches!(
            command.op,
            Op::Put(_)
                | Op::DeleteRange(_)
                | Op::Txn(_)
                | Op::Authenticate(_)
                | Op::TokenRefresh(_)
                | Op::TokenExpire(_)
                | Op::LeaseGrant(_)
                | Op::LeaseRevoke(_)
                | Op::LeaseRenew(_)
                | Op::LeaseExpire(..)
                | Op::LeaseCheckpoint(_)
                | Op::Member(_)
                | Op::V2(_)
                | Op::ClusterVersion(_)
        )
    })
}
