//! Open watches, and what each has not been told yet. The event loop announces what entries did, in their order, right
//! before the view with it is published; streams fetch it at their own pace. Nobody waits for a slow one: what is too much
//! to be kept for it, it reads from the store again.
//!
//! Each auth change re-checks every watch where it stands among the changes of keys, so that nothing that came later is
//! delivered to somebody who may not see it any more.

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

/// What one entry did that a watcher may have to know.
pub(super) struct Happened {
    /// What it wrote.
    pub(super) writes: Vec<Write>,
    /// The state after it, if it changed something about auth.
    pub(super) auth: Option<State>,
}

/// How many watches there are, and what they have not been told.
pub(crate) struct Census {
    pub(crate) streams: usize,
    pub(crate) watches: usize,
    /// Those that read the store, since too much has happened to be kept for them.
    pub(crate) slow: usize,
    /// Changes that are kept for watches.
    pub(crate) pending: usize,
}

/// Every open watch of a member.
pub struct Watches {
    /// Whether auth changes end watches (`--watch-auth`).
    rechecks: bool,
    open: Mutex<Open>,
}

struct Open {
    /// Everything up to here has been announced.
    view: Arc<View>,
    /// Numbers of streams and watches, none used twice.
    next: u64,
    watches: BTreeMap<u64, Watch>,
    /// Watches of a single key, by key.
    of_key: BTreeMap<Bytes, BTreeSet<u64>>,
    /// Watches of a range.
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
    /// Its open watches.
    watches: BTreeSet<u64>,
    /// Those that have news.
    news: BTreeSet<u64>,
    /// Wakes at each auth change, too.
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

    /// Tells watches what entries did, up to `view`, and publishes that for readers under the same lock, so that neither is ever
    /// behind what a client has seen of the other. `installed`: the state has jumped to that of a snapshot first.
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
        // Outside of the lock: the last to hold a view frees what it kept.
        drop(before);
    }

    /// A stream without watches, closed when it is dropped.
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

    /// Counts what there is now.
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
        // Nothing in there panics half-way but a lack of memory.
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

    /// Ends the watches whose callers may not have them in `state`; they get nothing that came after `revision`.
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

    /// Nobody has seen what lies between the last view and the snapshot's state: watches read it from the store.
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

/// The watches of one client's stream.
pub struct WatchStream {
    watches: Arc<Watches>,
    number: u64,
    signals: Arc<Signals>,
}

impl WatchStream {
    /// Opens a watch from `start` on (0: what comes next), decided on everything that has been announced. Gives the view
    /// of that moment, and the watch's number or the decision's refusal.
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

    /// From here on [`WatchStream::wait`] also ends when something about auth has changed.
    pub fn hear_of_auth(&self) {
        if let Some(stream) = self.watches.open().streams.get_mut(&self.number) {
            stream.hears_of_auth = true;
        }
    }

    /// Whether the member has skipped auth changes by installing a snapshot. A watch may have lost its permission and got it back
    /// meanwhile, so none may deliver anything more. Must be asked after events have been fetched, and before they are sent.
    pub(crate) fn has_missed_auth_changes(&self) -> bool {
        self.signals.missed_auth_changes.load(Ordering::Acquire)
    }

    /// Ends a watch; the number may be unknown.
    pub fn close(&self, watch: u64) {
        self.watches.open().close(watch);
    }

    /// Waits until there may be news.
    pub async fn wait(&self) {
        self.signals.wake.notified().await;
    }

    /// What one of the watches has not been told yet.
    pub fn news(&self) -> Option<(u64, News)> {
        let mut open = self.watches.open();
        let stream = open.streams.get_mut(&self.number)?;
        let number = stream.news.pop_first()?;
        let view = Arc::clone(&open.view);
        let watch = open.watches.get_mut(&number)?;
        Some((number, watch.queue.take(view)))
    }

    /// The watch has been told everything before `revision` from the store, and now gets what comes next.
    ///
    /// # Errors
    /// There is more to read already: in this view.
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

    /// The revision up to which everything has been announced, if these watches have been told all of it.
    pub fn progress(&self) -> Option<i64> {
        let open = self.watches.open();
        let has_news = !open.streams.get(&self.number)?.news.is_empty();
        (!has_news).then(|| open.view.state.meta().kv_revision)
    }

    /// The newest view of which everything has been announced.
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
