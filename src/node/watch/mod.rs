//! Open watches and their undelivered events. The event loop queues the changes of each entry, in order, just before it
//! publishes the view that contains them. Streams fetch the changes at their own pace. A slow watch never blocks the
//! loop: if its queue overflows, it reads the missed changes from the store.
//!
//! Each auth change rechecks every watch at the change's position among the key changes, so that no later event reaches
//! a caller who has lost the permission.

mod queue;

pub use queue::News;

use super::View;
use crate::planted::{Bug, planted};
use crate::platform::Setter;
use crate::state::{ApplyError, Caller, KvRecord, KvRevision, RawRange, State, Write};
use bytes::Bytes;
use queue::Queue;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

/// Effects of one applied entry that are relevant to watches.
pub(super) struct Happened {
    /// The entry's writes.
    pub(super) writes: Vec<Write>,
    /// The state after the entry, if the entry changed auth.
    pub(super) auth: Option<State>,
}

/// Counts of open watches and undelivered events, for metrics.
pub(crate) struct Census {
    pub(crate) streams: usize,
    pub(crate) watches: usize,
    /// Number of watches that have fallen behind and read from the store.
    pub(crate) slow: usize,
    /// Number of changes queued for all watches.
    pub(crate) pending: usize,
}

/// All open watches of a member.
pub struct Watches {
    /// Whether auth changes cancel watches that lose their permission (`--watch-auth`).
    rechecks: bool,
    open: Mutex<Open>,
}

struct Open {
    /// Newest view whose changes have all been queued.
    view: Arc<View>,
    /// Next id for a stream or a watch. Ids are never reused.
    next: u64,
    watches: BTreeMap<u64, Watch>,
    /// Ids of single-key watches, by key.
    of_key: BTreeMap<Bytes, BTreeSet<u64>>,
    /// Ids of range watches.
    of_range: BTreeSet<u64>,
    streams: BTreeMap<u64, Stream>,
}

struct Watch {
    stream: u64,
    caller: Caller,
    range: RawRange,
    queue: Queue,
}

struct Stream {
    signals: Arc<Signals>,
    /// Ids of the stream's open watches.
    watches: BTreeSet<u64>,
    /// Ids of the stream's watches that have an update to fetch.
    news: BTreeSet<u64>,
    /// Whether every auth change also wakes the stream.
    hears_of_auth: bool,
}

/// Signals to the task that serves a stream.
#[derive(Default)]
struct Signals {
    wake: Notify,
    /// See [`WatchStream::has_missed_auth_changes`].
    missed_auth_changes: AtomicBool,
}

impl Watches {
    pub(super) fn new(view: Arc<View>, rechecks: bool) -> Watches {
        Watches {
            rechecks,
            open: Mutex::new(Open {
                view,
                next: 1,
                watches: BTreeMap::new(),
                of_key: BTreeMap::new(),
                of_range: BTreeSet::new(),
                streams: BTreeMap::new(),
            }),
        }
    }

    /// Queues the entries' changes for the watches and publishes `view` to readers. Both happen under one lock, so that
    /// a client never sees reads ahead of watches or the reverse. `installed` means that a snapshot replaced the state
    /// first.
    pub(super) fn announce(
        &self,
        happened: Vec<Happened>,
        installed: bool,
        view: Arc<View>,
        published: &Setter<Arc<View>>,
    ) {
        let mut open = self.open();
        if installed {
            open.jump(&view.state, self.rechecks);
        }
        for Happened { writes, auth } in happened {
            for write in writes {
                if let Write::Kv(at, record) = write {
                    open.changed(at, &record);
                    if planted(Bug::WatchEventDuplicated) && at.sub == 1 {
                        open.changed(at, &record);
                    }
                }
            }
            if let Some(state) = auth {
                open.tell_of_auth();
                if self.rechecks {
                    let revision = state.meta().kv_revision;
                    open.recheck(&state, revision);
                }
            }
        }
        let before = std::mem::replace(&mut open.view, Arc::clone(&view));
        published.set(view);
        drop(open);
        // Drop the old view outside the lock, because the last holder of a view frees its data.
        drop(before);
    }

    /// Creates a watch stream without watches. Dropping the stream closes all its watches.
    pub fn stream(self: &Arc<Self>) -> WatchStream {
        let signals = Arc::<Signals>::default();
        let mut open = self.open();
        let number = open.number();
        let stream = Stream {
            signals: Arc::clone(&signals),
            watches: BTreeSet::new(),
            news: BTreeSet::new(),
            hears_of_auth: false,
        };
        open.streams.insert(number, stream);
        drop(open);
        WatchStream {
            watches: Arc::clone(self),
            number,
            signals,
        }
    }

    /// Returns the current counts of streams, watches and queued changes.
    pub(crate) fn census(&self) -> Census {
        let open = self.open();
        let queues = || open.watches.values().map(|watch| &watch.queue);
        Census {
            streams: open.streams.len(),
            watches: open.watches.len(),
            slow: queues().filter(|queue| queue.is_behind()).count(),
            pending: queues().map(Queue::len).sum(),
        }
    }

    fn open(&self) -> MutexGuard<'_, Open> {
        // Poisoning is ignored: only an allocation failure can panic in the middle of an update.
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Open {
    fn number(&mut self) -> u64 {
        let number = self.next;
        self.next += 1;
        number
    }

    fn changed(&mut self, at: KvRevision, record: &KvRecord) {
        let single = self.of_key.get(&record.key).into_iter().flatten();
        let watches = &self.watches;
        let in_range = |number: &&u64| watches[*number].range.contains(&record.key);
        let ranges = self.of_range.iter().filter(in_range);
        let numbers: Vec<u64> = single.chain(ranges).copied().collect();
        for number in numbers {
            if let Some(watch) = self.watches.get_mut(&number)
                && watch.queue.push(at, record)
            {
                tell(&mut self.streams, watch.stream, number);
            }
        }
    }

    /// Cancels the watches whose callers lack permission in `state`. They receive no events after `revision`.
    fn recheck(&mut self, state: &State, revision: i64) {
        if planted(Bug::WatchSurvivesRevocation) {
            return;
        }
        for (number, watch) in &mut self.watches {
            if let Err(reason) = state.permit_open_watch(&watch.caller, &watch.range)
                && watch.queue.end(revision, reason)
            {
                tell(&mut self.streams, watch.stream, *number);
            }
        }
    }

    fn tell_of_auth(&self) {
        let streams = self.streams.values();
        for stream in streams.filter(|stream| stream.hears_of_auth) {
            stream.signals.wake.notify_one();
        }
    }

    /// Handles a snapshot install. The changes between the last view and the snapshot were never queued, so watches
    /// must read them from the store.
    fn jump(&mut self, state: &State, rechecks: bool) {
        let seen = self.view.state.meta().kv_revision;
        self.tell_of_auth();
        if rechecks {
            self.recheck(state, seen);
        }
        let hides_auth_changes = rechecks
            && state.auth_revision() != self.view.state.auth_revision()
            && !planted(Bug::WatchSurvivesSnapshot);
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
            tell(&mut self.streams, watch.stream, *number);
        }
    }

    fn close(&mut self, number: u64) {
        let Some(watch) = self.watches.remove(&number) else {
            return;
        };
        self.of_range.remove(&number);
        if let Some(others) = self.of_key.get_mut(&watch.range.key) {
            others.remove(&number);
            if others.is_empty() {
                self.of_key.remove(&watch.range.key);
            }
        }
        if let Some(stream) = self.streams.get_mut(&watch.stream) {
            stream.watches.remove(&number);
            stream.news.remove(&number);
        }
    }
}

fn tell(streams: &mut BTreeMap<u64, Stream>, stream: u64, watch: u64) {
    if let Some(stream) = streams.get_mut(&stream) {
        stream.news.insert(watch);
        stream.signals.wake.notify_one();
    }
}

/// The watches of one client stream.
pub struct WatchStream {
    watches: Arc<Watches>,
    number: u64,
    signals: Arc<Signals>,
}

impl WatchStream {
    /// Opens a watch from revision `start`, or from the next change if `start` is 0. The permission is checked on the
    /// newest view whose changes have been queued. Returns that view, and the watch's id or the permission error.
    pub fn open(
        &self,
        caller: Caller,
        range: RawRange,
        start: i64,
    ) -> (Arc<View>, Result<u64, ApplyError>) {
        let mut open = self.watches.open();
        let view = Arc::clone(&open.view);
        if let Err(refusal) = view.state.permit_watch(&caller, &range) {
            return (view, Err(refusal));
        }
        let revision = view.state.meta().kv_revision;
        let number = open.number();
        let mut queue = Queue::default();
        queue.not_before(start);
        if start > 0 && start <= revision {
            queue.fall_behind(start);
            tell(&mut open.streams, self.number, number);
        }
        if range.is_single() {
            let key = range.key.clone();
            open.of_key.entry(key).or_default().insert(number);
        } else {
            open.of_range.insert(number);
        }
        let watch = Watch {
            stream: self.number,
            caller,
            range,
            queue,
        };
        open.watches.insert(number, watch);
        if let Some(stream) = open.streams.get_mut(&self.number) {
            stream.watches.insert(number);
        }
        (view, Ok(number))
    }

    /// Makes [`WatchStream::wait`] also return after every auth change.
    pub fn hear_of_auth(&self) {
        if let Some(stream) = self.watches.open().streams.get_mut(&self.number) {
            stream.hears_of_auth = true;
        }
    }

    /// Whether the member has skipped auth changes by installing a snapshot. A watch may have lost and regained its
    /// permission in between, so no watch of the stream may deliver further events. Check this after fetching events
    /// and before sending them.
    pub(crate) fn has_missed_auth_changes(&self) -> bool {
        self.signals.missed_auth_changes.load(Ordering::Acquire)
    }

    /// Closes a watch. An unknown id is ignored.
    pub fn close(&self, watch: u64) {
        self.watches.open().close(watch);
    }

    /// Waits until a watch of this stream may have an update.
    pub async fn wait(&self) {
        self.signals.wake.notified().await;
    }

    /// Removes and returns the pending update of one watch, with the watch's id.
    pub fn news(&self) -> Option<(u64, News)> {
        let mut open = self.watches.open();
        let stream = open.streams.get_mut(&self.number)?;
        let number = stream.news.pop_first()?;
        let view = Arc::clone(&open.view);
        let watch = open.watches.get_mut(&number)?;
        Some((number, watch.queue.take(view)))
    }

    /// Switches a lagging watch back to queued events after it has read everything before `revision` from the store.
    ///
    /// # Errors
    /// Returns the newest view if it already contains `revision`. The watch must then continue reading from that view.
    pub fn caught_up(&self, watch: u64, revision: i64) -> Result<(), Arc<View>> {
        let mut open = self.watches.open();
        let view = Arc::clone(&open.view);
        if view.state.meta().kv_revision >= revision {
            return Err(view);
        }
        if let Some(watch) = open.watches.get_mut(&watch) {
            watch.queue.go_on();
        }
        Ok(())
    }

    /// Returns the revision for a progress notification, or `None` if a watch of this stream has an unfetched update.
    pub fn progress(&self) -> Option<i64> {
        let open = self.watches.open();
        let has_news = !open.streams.get(&self.number)?.news.is_empty();
        (!has_news).then(|| open.view.state.meta().kv_revision)
    }

    /// Returns the newest view whose changes have all been queued for watches.
    pub fn view(&self) -> Arc<View> {
        Arc::clone(&self.watches.open().view)
    }
}

impl Drop for WatchStream {
    fn drop(&mut self) {
        let mut open = self.watches.open();
        let stream = open.streams.remove(&self.number);
        for number in stream.into_iter().flat_map(|stream| stream.watches) {
            open.close(number);
        }
    }
}
