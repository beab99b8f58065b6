//! Reports raft messages and their arrival to the simulator.
//!
//! Sender and receiver run on the same thread, so a message's id reaches the receiver through a thread-local table. The
//! bytes on the network are therefore the same with and without an observer. A real build has no observer, and these
//! hooks cost nothing.

use super::Fate;
#[cfg(simulated)]
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};

/// Summary of a raft message for observers, without the contents of its entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Letter {
    /// Raft id of the sender.
    pub from: u64,
    /// Raft id of the receiver.
    pub to: u64,
    /// Message type, named as in etcd's raft without the `Msg` prefix, such as `app` or `heartbeat-resp`. The name of a
    /// rejection ends in `-reject`.
    pub kind: &'static str,
    /// The sender's term.
    pub term: u64,
    /// Log index that the message refers to: the index before the first entry of an append, the last index that a
    /// response acknowledges, a candidate's last index, or the index of a snapshot.
    pub index: u64,
    /// Number of entries in the message.
    pub entries: u64,
    /// The sender's commit index, if the message carries one.
    pub commit: u64,
}

/// Identifies a raft message that is sent as a separate RPC instead of on a peer stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Call {
    /// A batch of proposals forwarded to the leader, identified by the request id of its first entry.
    Proposal(u64),
    /// A snapshot, identified by its id.
    Snapshot(u64),
}

/// Observes the raft messages of one simulation, on the simulation's thread. An implementation must not block or use
/// the random number generator.
pub trait Onlooker {
    /// Called when a member sends a message, before the message reaches a connection. `fate` is the injected fault, if
    /// any. Returns the id that identifies the message from then on.
    fn sent(&mut self, letter: Letter, fate: Fate) -> u64;

    /// Called when the receiver gets the message with this id. Called twice for a duplicated message.
    fn arrived(&mut self, number: u64);
}

/// The installed observer and the ids of the messages in flight.
#[cfg_attr(not(simulated), allow(dead_code, reason = "nobody watches"))]
struct Post {
    onlooker: Box<dyn Onlooker>,
    /// Ids of the messages in flight on each stream, in arrival order.
    streams: Vec<VecDeque<u64>>,
    /// Index of the latest stream for each sender, receiver and connection.
    newest: BTreeMap<(u64, u64, u8), usize>,
    /// Message ids of the RPCs in flight, by receiver and RPC.
    calls: BTreeMap<(u64, Call), u64>,
}

#[cfg(simulated)]
thread_local! {
    static POST: RefCell<Option<Post>> = const { RefCell::new(None) };
}

/// Sets the message observer for the simulation on this thread. `None` removes it.
#[cfg(simulated)]
pub fn watch(onlooker: Option<Box<dyn Onlooker>>) {
    POST.set(onlooker.map(|onlooker| Post {
        onlooker,
        streams: Vec::new(),
        newest: BTreeMap::new(),
        calls: BTreeMap::new(),
    }));
}

#[cfg(simulated)]
fn with<T>(look: impl FnOnce(&mut Post) -> T) -> Option<T> {
    POST.with_borrow_mut(|post| post.as_mut().map(look))
}

#[cfg(not(simulated))]
#[inline(always)]
fn with<T>(_look: impl FnOnce(&mut Post) -> T) -> Option<T> {
    None
}

/// Id that the observer assigned to a message; `None` if there is no observer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mark(Option<u64>);

/// Reports an outgoing message and its `fate` to the observer, and returns the message's id.
pub(crate) fn sent(fate: Fate, letter: impl FnOnce() -> Letter) -> Mark {
    Mark(with(|post| post.onlooker.sent(letter(), fate)))
}

impl Mark {
    /// Records that the message is sent to member `to` as a separate RPC.
    pub(crate) fn call(self, to: u64, call: Call) {
        if let Some(number) = self.0 {
            with(|post| post.calls.insert((to, call), number));
        }
    }
}

impl Call {
    /// Reports that member `to` has received the whole RPC.
    pub(crate) fn arrived(self, to: u64) {
        with(|post| {
            if let Some(number) = post.calls.remove(&(to, self)) {
                post.onlooker.arrived(number);
            }
        });
    }
}

/// Tracks the ids of the messages on one peer stream, which delivers them in order and without gaps.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Stream(Option<usize>);

impl Stream {
    /// Registers a new stream and returns the sender's end.
    pub(crate) fn open(from: u64, to: u64, connection: u8) -> Stream {
        Stream(with(|post| {
            post.streams.push(VecDeque::new());
            let stream = post.streams.len() - 1;
            post.newest.insert((from, to, connection), stream);
            stream
        }))
    }

    /// Returns the receiver's end of the latest stream. A sender opens its streams one at a time and uses a stream only
    /// after the receiver has responded on it.
    pub(crate) fn newest(from: u64, to: u64, connection: u8) -> Stream {
        Stream(with(|post| post.newest.get(&(from, to, connection)).copied()).flatten())
    }

    /// Records that the message with this id is the next one sent on the stream.
    pub(crate) fn put(self, mark: Mark) {
        if let (Some(stream), Some(number)) = (self.0, mark.0) {
            with(|post| post.streams[stream].push_back(number));
        }
    }

    /// Removes the next `messages` ids from the stream. If the member accepted them (`arrived`), reports them to the
    /// observer.
    pub(crate) fn take(self, messages: usize, arrived: bool) {
        let Some(stream) = self.0 else { return };
        with(|post| {
            let waiting = &mut post.streams[stream];
            let came = waiting.drain(..messages.min(waiting.len()));
            if arrived {
                came.for_each(|number| post.onlooker.arrived(number));
            }
        });
    }
}
