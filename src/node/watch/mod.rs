//! Open watches and their undelivered events. The event loop queues the key changes of each applied log entry, in
//! order. Right afterwards it publishes the read view (the state snapshot that serves reads) that contains those
//! changes. Watch streams fetch the changes at their own pace. A slow watch never blocks the event loop: if its queue
//! overflows, it reads the missed changes from the store.
//!
//! After each auth change, the watches of the users that it affects are checked again, before any later key change is
//! queued. No later event therefore reaches a caller who has lost the permission.

mod queue;
mod range_index;
mod self_check;

pub use queue::WatchUpdate;

use super::ReadView;
use crate::planted::{Bug, planted};
use crate::platform::WatchChannelSender;
use crate::preemption;
use crate::state::{
    ApplyError, Caller, CallerIdentity, KeyAndRangeEnd, KvRecord, KvRevision, State, StoreWrite,
    UserName, Version,
};
use crate::tuning;
use queue::{SHARED_BYTES_MIN, WatchQueue};
use range_index::RangeIndex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// Effects of one applied log entry that are relevant to watches.
pub(super) struct AppliedEntryEffects {
    /// The writes that applying the log entry produced.
    pub(super) writes: Vec<StoreWrite>,
    /// The member's state after this log entry was applied. It is set only if the entry changed the auth state.
    pub(super) auth: Option<State>,
}

/// Counts of open watches and undelivered events, for metrics.
pub(crate) struct WatchStats {
    pub(crate) streams: usize,
    pub(crate) watches: usize,
    /// Number of watches that have fallen behind and are therefore reading their events from the store.
    pub(crate) slow: usize,
    /// Number of changes queued for all watches.
    pub(crate) pending: usize,
}

/// All open watches of a member.
pub struct OpenWatches {
    member_id: u64,
    /// Whether a watch is cancelled when an auth change takes away its caller's permission to read the watched keys
    /// (`--watch-auth`).
    cancels_on_permission_loss: bool,
    registry: Mutex<WatchRegistry>,
}

struct WatchRegistry {
    /// The newest read view, which is an immutable snapshot of the member's state and data. All key changes that the
    /// read view includes have already been queued for the watches.
    view: Arc<ReadView>,
    /// The id that the next watch stream or watch will get. Ids are never reused.
    next_id: u64,
    /// Boxed, because the nodes of a map with ascending keys stay half empty.
    watches: BTreeMap<u64, Box<RegisteredWatch>>,
    /// The watches whose queues accept changes. It may also have others, until their next change.
    by_range: RangeIndex,
    /// Ids of the watches, by the name of their user. Anonymous callers have none.
    by_user: BTreeMap<Option<UserName>, BTreeSet<u64>>,
    /// Sum of `queued_bytes` over all streams.
    queued_bytes: usize,
    streams: BTreeMap<u64, RegisteredWatchStream>,
    last_auth_change: Option<Instant>,
}

struct RegisteredWatch {
    stream: u64,
    caller: Caller,
    range: KeyAndRangeEnd,
    queue: WatchQueue,
    /// See [`WatchStream::oldest_revision`].
    oldest_complete_revision: i64,
}

struct RegisteredWatchStream {
    signals: Arc<WatchStreamTaskNotifier>,
    /// Ids of the stream's open watches.
    watches: BTreeSet<u64>,
    /// Ids of those watches of this stream that have an update which the stream has not fetched yet.
    ready: BTreeSet<u64>,
    /// Id of the watch whose update was fetched last. The watches take turns.
    last_fetched: u64,
    /// Whether the task that serves this watch stream is woken after every change to the auth state, even if none of
    /// the stream's watches has an update.
    wakes_on_auth_change: bool,
    /// Size of the changes that are queued for the stream's watches.
    queued_bytes: usize,
    /// The latest large change that was queued for one of the watches, with the size of its key and value.
    newest_shared: Option<(KvRevision, Weak<usize>)>,
}

/// Signals from the event loop to the task that serves one watch stream. They consist of a wake-up notification and a
/// flag that says whether the member has missed auth changes.
#[derive(Default)]
struct WatchStreamTaskNotifier {
    wake: Notify,
    /// Whether this member has skipped auth changes by installing a raft snapshot. The watches could not be checked
    /// against each of those changes. See [`WatchStream::has_missed_auth_changes`].
    missed_auth_changes: AtomicBool,
}

impl OpenWatches {
    pub(super) fn new(member_id: u64, view: Arc<ReadView>, rechecks: bool) -> OpenWatches {
        OpenWatches {
            member_id,
            cancels_on_permission_loss: rechecks,
            registry: Mutex::new(WatchRegistry {
                view,
                next_id: 1,
                watches: BTreeMap::new(),
                by_range: RangeIndex::default(),
                by_user: BTreeMap::new(),
                queued_bytes: 0,
                streams: BTreeMap::new(),
                last_auth_change: None,
            }),
        }
    }

    /// Queues the key changes of newly applied log entries for the watches. Also publishes `view`, an immutable
    /// snapshot of the new state, from which reads are then served.
    ///
    /// Both steps happen under one lock. A client therefore never sees a change in a read before the change is
    /// available to its watches, or the other way round.
    ///
    /// `installed` is true if a raft snapshot replaced the state before these entries were applied.
    pub(super) fn queue_changes_and_publish(
        &self,
        effects: &[AppliedEntryEffects],
        installed: bool,
        view: Arc<ReadView>,
        published: &WatchChannelSender<Arc<ReadView>>,
    ) {
        let mut registry = self.lock();
        let before = std::mem::replace(&mut registry.view, Arc::clone(&view));
        // A snapshot comes from a peer, so a real member does not assert on its state.
        if cfg!(simulated) {
            assert!(
                view.state.meta().applied_index >= before.state.meta().applied_index,
                "a published view must not be older than its predecessor"
            );
        }
        if installed {
            registry.skip_to_snapshot(&before.state, &view.state, self.cancels_on_permission_loss);
        }
        let compacted = view.state.meta().compact_revision;
        if before.state.version() < Version::V0_3
            && compacted > before.state.meta().compact_revision
        {
            for watch in registry.watches.values_mut() {
                watch.oldest_complete_revision = compacted + 1;
            }
        }
        let mut checked = &before.state;
        for AppliedEntryEffects { writes, auth } in effects {
            registry.queue_changes(writes);
            if let Some(state) = auth {
                registry.notify_auth_change();
                if self.cancels_on_permission_loss {
                    let revision = state.meta().kv_revision;
                    registry.cancel_unauthorised_watches(checked, state, revision);
                    checked = state;
                }
            }
        }
        published.set(view);
        drop(registry);
        // Drop the old view outside the lock, because the last holder of a view frees its data.
        drop(before);
    }

    /// Creates a watch stream without watches. Dropping the stream closes all its watches.
    pub fn stream(self: &Arc<Self>) -> WatchStream {
        let signals = Arc::<WatchStreamTaskNotifier>::default();
        let mut registry = self.lock();
        let number = registry.allocate_id();
        let stream = RegisteredWatchStream {
            signals: Arc::clone(&signals),
            watches: BTreeSet::new(),
            ready: BTreeSet::new(),
            last_fetched: 0,
            wakes_on_auth_change: false,
            queued_bytes: 0,
            newest_shared: None,
        };
        registry.streams.insert(number, stream);
        drop(registry);
        WatchStream {
            watches: Arc::clone(self),
            id: number,
            signals,
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        let registry = self.lock();
        registry.streams.is_empty()
            && registry.watches.is_empty()
            && registry.by_range.is_empty()
            && registry.by_user.is_empty()
            && registry.queued_bytes == 0
    }

    /// Returns the current counts of streams, watches and queued changes.
    pub(crate) fn stats(&self) -> WatchStats {
        let registry = self.lock();
        let queues = || registry.watches.values().map(|watch| &watch.queue);
        WatchStats {
            streams: registry.streams.len(),
            watches: registry.watches.len(),
            slow: queues().filter(|queue| queue.is_behind()).count(),
            pending: queues().map(WatchQueue::len).sum(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, WatchRegistry> {
        preemption::point(self.member_id);
        // Poisoning is ignored: only an allocation failure can panic in the middle of an update.
        self.registry.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl WatchRegistry {
    fn allocate_id(&mut self) -> u64 {
        let number = self.next_id;
        self.next_id += 1;
        number
    }

    /// Queues the key changes among `writes`, the writes of one log entry, for the watches that cover their keys.
    fn queue_changes(&mut self, writes: &[StoreWrite]) {
        if self.watches.is_empty() {
            return;
        }
        let changes = writes.iter().filter_map(|write| match write {
            StoreWrite::Kv(at, record) => Some((*at, record)),
            _ => None,
        });
        let mut matches = Vec::new();
        for (at, record) in changes {
            self.by_range.find(&record.key, &mut matches);
            for number in matches.drain(..) {
                self.queue_change(number, at, record);
                if planted(Bug::WatchEventDuplicated) && at.sub == 1 {
                    self.queue_change(number, at, record);
                }
            }
            assert!(
                !cfg!(simulated) || {
                    let mut found = Vec::new();
                    self.by_range.find(&record.key, &mut found);
                    found
                        .iter()
                        .all(|it| self.watches[it].queue.accepts_changes())
                },
                "a lagging or cancelled watch must not slow down further writes to a key"
            );
        }
    }

    fn queue_change(&mut self, number: u64, at: KvRevision, record: &KvRecord) {
        let Some(watch) = self.watches.get_mut(&number) else {
            return;
        };
        let Some(stream) = self.streams.get_mut(&watch.stream) else {
            return;
        };
        let limit = match self.queued_bytes < tuning::watch_member_bytes() {
            true => tuning::watch_stream_bytes(),
            false => tuning::watch_reserved_bytes(),
        };
        let newest = stream.newest_shared.as_ref();
        let shared = newest.and_then(|(newest, size)| (*newest == at).then(|| size.upgrade())?);
        // The limit of a stream only keeps room for the others.
        let is_plentiful = self.queued_bytes < tuning::watch_member_bytes() / 2;
        let has_room = is_plentiful || stream.queued_bytes < limit || shared.is_some();
        let before = watch.queue.bytes();
        if watch.queue.push(at, record, has_room) {
            let mut added = watch.queue.bytes().saturating_sub(before);
            assert!(
                !cfg!(simulated)
                    || added == 0
                    || is_plentiful
                    || shared.is_some()
                    || stream.queued_bytes < tuning::watch_reserved_bytes()
                    || stream.queued_bytes < tuning::watch_stream_bytes()
                        && self.queued_bytes < tuning::watch_member_bytes(),
                "beyond its reserve, a stream may grow only within its own and the member's limit"
            );
            let bytes = record.key.len() + record.value.len();
            if added > 0 && bytes >= SHARED_BYTES_MIN {
                added -= shared.as_deref().unwrap_or(&0);
                let size = shared.unwrap_or_else(|| Arc::new(bytes));
                stream.newest_shared = Some((at, Arc::downgrade(&size)));
                watch.queue.share_newest(size);
            }
            stream.queued_bytes += added;
            self.queued_bytes += added;
            stream.mark_ready(number);
        }
        if !watch.queue.accepts_changes() {
            self.by_range.remove(&watch.range, number);
        }
    }

    /// Accounts for the `bytes` that have left a queue of `stream`.
    fn release(&mut self, stream: u64, bytes: usize) {
        self.queued_bytes -= bytes;
        if let Some(stream) = self.streams.get_mut(&stream) {
            stream.queued_bytes -= bytes;
        }
    }

    /// Cancels each watch whose caller does not have permission to read the watched keys according to `state`. A
    /// cancelled watch receives no events after `revision`. `checked` is a state that permits all open watches.
    fn cancel_unauthorised_watches(&mut self, checked: &State, state: &State, revision: i64) {
        if planted(Bug::WatchSurvivesRevocation) {
            return;
        }
        let users = self.by_user.iter();
        let affected =
            users.filter(|(user, _)| !state.has_same_watch_access(checked, user.as_ref()));
        for number in affected.flat_map(|(_, watches)| watches) {
            if let Some(watch) = self.watches.get_mut(number)
                && let Err(reason) = state.permit_open_watch(&watch.caller, &watch.range)
                && watch.queue.cancel(revision, reason)
            {
                mark_ready(&mut self.streams, watch.stream, *number);
            }
        }
    }

    fn notify_auth_change(&mut self) {
        self.last_auth_change = Some(Instant::now());
        let streams = self.streams.values();
        for stream in streams.filter(|stream| stream.wakes_on_auth_change) {
            stream.signals.wake.notify_one();
        }
    }

    /// Makes all watches read their missed changes from the store. Called after a raft snapshot has been installed. The
    /// snapshot skips over a range of revisions, so the key changes in that range were never queued for the watches.
    fn skip_to_snapshot(&mut self, before: &State, state: &State, rechecks: bool) {
        let seen = before.meta().kv_revision;
        self.notify_auth_change();
        if rechecks {
            self.cancel_unauthorised_watches(before, state, seen);
        }
        let hides_auth_changes = rechecks && state.auth_revision() != before.auth_revision();
        for (number, watch) in &mut self.watches {
            if let Some(stream) = self.streams.get(&watch.stream)
                && hides_auth_changes
                && !watch.queue.has_ended()
            {
                stream
                    .signals
                    .missed_auth_changes
                    .store(true, Ordering::Release);
            }
            watch.queue.fall_behind(seen + 1);
            mark_ready(&mut self.streams, watch.stream, *number);
        }
    }

    fn close(&mut self, number: u64) {
        let Some(mut watch) = self.watches.remove(&number) else {
            return;
        };
        self.by_range.remove(&watch.range, number);
        watch.queue.drop_from(0);
        self.release(watch.stream, watch.queue.release());
        let user = user_of(&watch.caller);
        if let Some(others) = self.by_user.get_mut(&user) {
            others.remove(&number);
            if others.is_empty() && !planted(Bug::LeakA) {
                self.by_user.remove(&user);
            }
        }
        if let Some(stream) = self.streams.get_mut(&watch.stream) {
            stream.watches.remove(&number);
            stream.ready.remove(&number);
        }
    }
}

fn mark_ready(streams: &mut BTreeMap<u64, RegisteredWatchStream>, stream: u64, watch: u64) {
    if let Some(stream) = streams.get_mut(&stream) {
        stream.mark_ready(watch);
    }
}

impl RegisteredWatchStream {
    fn mark_ready(&mut self, watch: u64) {
        self.ready.insert(watch);
        self.signals.wake.notify_one();
    }
}

fn user_of(caller: &Caller) -> Option<UserName> {
    match &caller.identity {
        CallerIdentity::User(name, _) => Some(name.clone()),
        CallerIdentity::Anonymous | CallerIdentity::Internal => None,
    }
}

/// The watches of one client stream.
pub struct WatchStream {
    watches: Arc<OpenWatches>,
    id: u64,
    signals: Arc<WatchStreamTaskNotifier>,
}

impl WatchStream {
    /// Opens a watch that starts at revision `start`. If `start` is 0, the watch starts with the next change.
    ///
    /// The permission of `caller` is checked against the newest read view, which is an immutable snapshot of the
    /// member's state. Returns a pair. The first element is that read view. The second is the id of the new watch, or
    /// the error if permission was denied.
    pub fn open(
        &self,
        caller: Caller,
        range: KeyAndRangeEnd,
        start: i64,
    ) -> (Arc<ReadView>, Result<u64, ApplyError>) {
        let mut registry = self.watches.lock();
        let view = Arc::clone(&registry.view);
        if let Err(error) = view.state.permit_watch(&caller, &range) {
            return (view, Err(error));
        }
        let revision = view.state.meta().kv_revision;
        let number = registry.allocate_id();
        let mut queue = WatchQueue::default();
        queue.set_start_revision(start);
        if start > 0 && start <= revision {
            queue.fall_behind(start);
            mark_ready(&mut registry.streams, self.id, number);
        }
        registry.by_range.insert(&range, number);
        let of_user = registry.by_user.entry(user_of(&caller));
        of_user.or_default().insert(number);
        let watch = RegisteredWatch {
            stream: self.id,
            caller,
            range,
            queue,
            oldest_complete_revision: 0,
        };
        registry.watches.insert(number, Box::new(watch));
        if let Some(stream) = registry.streams.get_mut(&self.id) {
            stream.watches.insert(number);
        }
        (view, Ok(number))
    }

    /// Subscribes this stream to auth changes. From now on, [`WatchStream::wait`] also returns after every change to
    /// the auth state.
    pub fn hear_of_auth(&self) {
        if let Some(stream) = self.watches.lock().streams.get_mut(&self.id) {
            stream.wakes_on_auth_change = true;
        }
    }

    /// Returns whether auth changes end watches, one happened within `age`, and all watches of this stream have ended.
    pub(crate) fn is_idle_after_auth_change(&self, age: Duration) -> bool {
        let registry = self.watches.lock();
        let own = registry.streams.get(&self.id).map(|it| &it.watches);
        let mut own = (own.into_iter().flatten()).filter_map(|id| registry.watches.get(id));
        self.watches.cancels_on_permission_loss
            && (registry.last_auth_change).is_some_and(|at| at.elapsed() < age)
            && own.all(|watch| watch.queue.has_ended())
    }

    /// Returns whether this member has skipped auth changes by installing a raft snapshot. If so, no watch of this
    /// stream may deliver further events. The reason is that a snapshot shows only the final permissions: a watcher may
    /// have lost its permission in between, and then regained it.
    ///
    /// Call this after fetching events and before sending them to the client.
    pub(crate) fn has_missed_auth_changes(&self) -> bool {
        self.signals.missed_auth_changes.load(Ordering::Acquire)
    }

    /// Closes a watch. An unknown id is ignored.
    pub fn close(&self, watch: u64) {
        self.watches.lock().close(watch);
    }

    /// Waits until a watch of this stream may have an update.
    pub async fn wait(&self) {
        self.signals.wake.notified().await;
    }

    /// Takes the pending update of one of the stream's watches, and returns it with the watch's id. Returns `None` if
    /// no watch has an update.
    pub fn news(&self) -> Option<(u64, WatchUpdate)> {
        let registry = &mut *self.watches.lock();
        let stream = registry.streams.get_mut(&self.id)?;
        let later = stream.ready.range(stream.last_fetched + 1..).next();
        let number = *later.or(stream.ready.first())?;
        stream.last_fetched = number;
        let view = Arc::clone(&registry.view);
        let queue = &mut registry.watches.get_mut(&number)?.queue;
        let (update, bytes) = (queue.take(view), queue.release());
        if queue.len() == 0 {
            stream.ready.remove(&number);
        }
        registry.release(self.id, bytes);
        Some((number, update))
    }

    /// Drops the watch's queued changes, and queues no more until [`WatchStream::caught_up`].
    pub(crate) fn read_from_store(&self, watch: u64) {
        if let Some(registered) = self.watches.lock().watches.get_mut(&watch) {
            registered.queue.read_from_store();
        }
    }

    /// Switches a lagging watch back to receiving queued events. Call this after the watch has read all changes before
    /// `revision` from the store.
    ///
    /// # Errors
    /// Fails if the store has reached `revision` in the meantime, which means that the watch is still behind. The error
    /// value is the newest read view (an immutable snapshot of the member's data). The watch must continue to read its
    /// missed changes from that read view.
    pub fn caught_up(&self, watch: u64, revision: i64) -> Result<(), Arc<ReadView>> {
        let registry = &mut *self.watches.lock();
        let view = Arc::clone(&registry.view);
        if view.state.meta().kv_revision >= revision {
            return Err(view);
        }
        if let Some(registered) = registry.watches.get_mut(&watch) {
            registered.queue.resume();
            registry.by_range.insert(&registered.range, watch);
        }
        Ok(())
    }

    /// Returns the oldest revision that the watch may read from `view`. Before cluster version 0.3, a compaction also
    /// removes the deletions of its own revision, so the watches that are open at that time can read only later ones.
    pub(crate) fn oldest_revision(&self, watch: u64, view: &ReadView) -> i64 {
        let registry = self.watches.lock();
        let registered = registry.watches.get(&watch);
        let complete = registered.map_or(0, |watch| watch.oldest_complete_revision);
        complete.max(view.state.meta().compact_revision)
    }

    /// If the watch has been cancelled, returns the last revision that it may deliver, and the reason.
    pub(crate) fn cancellation(&self, watch: u64) -> Option<(i64, ApplyError)> {
        let registry = self.watches.lock();
        registry.watches.get(&watch)?.queue.cancellation()
    }

    /// Returns the revision to send in a progress notification. Returns `None` if any watch of this stream has an
    /// update that the stream has not fetched yet.
    pub fn progress(&self) -> Option<i64> {
        let registry = self.watches.lock();
        let has_updates = !registry.streams.get(&self.id)?.ready.is_empty();
        (!has_updates).then(|| registry.view.state.meta().kv_revision)
    }

    /// Returns the newest read view, which is an immutable snapshot of the member's state and data. All key changes
    /// that the read view includes have already been queued for the watches.
    pub fn view(&self) -> Arc<ReadView> {
        Arc::clone(&self.watches.lock().view)
    }
}

impl Drop for WatchStream {
    fn drop(&mut self) {
        let mut registry = self.watches.lock();
        let stream = registry.streams.remove(&self.id);
        for number in stream.into_iter().flat_map(|stream| stream.watches) {
            registry.close(number);
        }
    }
}
