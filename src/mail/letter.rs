//! What a simulation is told of messages between members. Both ends of a message are on one thread, so its number can be left
//! for the receiver where only the receiver looks: no byte on the network tells whether anybody watches. In a real build
//! nobody does, and nothing here takes time.

use super::Fate;
#[cfg(simulated)]
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};

/// A message as it is told: what it is about, and nothing of what entries say.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Letter {
    /// Raft id of the sender.
    pub from: u64,
    /// Raft id of the member that it is for.
    pub to: u64,
    /// What it is, by the name that etcd's raft has for it without its `Msg`: `app`, `heartbeat-resp`. A response that refuses ends
    /// in `-reject`.
    pub kind: &'static str,
    /// The sender's term.
    pub term: u64,
    /// The log index that it is about: of the entry before the first one that it brings, of the last one that a response
    /// confirms, of a candidate's last one, of a snapshot.
    pub index: u64,
    /// Entries that it brings.
    pub entries: u64,
    /// Up to which index the sender knows the log to be committed, where it says so.
    pub commit: u64,
}

/// A message that a member makes as a call of its own, by its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Call {
    /// A proposal for the leader, by the request id of its first entry.
    Proposal(u64),
    /// A snapshot, by its id.
    Snapshot(u64),
}

/// Watches the mail of one simulation, on its own thread. It never waits and never draws.
pub trait Onlooker {
    /// A member has something to say to another one, and this is what becomes of it before any connection. Gives the number by
    /// which the message is known from then on.
    fn sent(&mut self, letter: Letter, fate: Fate) -> u64;

    /// The member that the message is for has it; a second time if it was doubled.
    fn arrived(&mut self, number: u64);
}

#[cfg_attr(not(simulated), allow(dead_code, reason = "nobody watches"))]
struct Post {
    onlooker: Box<dyn Onlooker>,
    /// Messages on each stream, in the order in which they arrive.
    streams: Vec<VecDeque<u64>>,
    /// The last stream from one member to another, on each of their connections.
    newest: BTreeMap<(u64, u64, u8), usize>,
    /// Calls on their way to a member.
    calls: BTreeMap<(u64, Call), u64>,
}

#[cfg(simulated)]
thread_local! {
    static POST: RefCell<Option<Post>> = const { RefCell::new(None) };
}

/// Installs who watches the mail of the simulation that runs on this thread; without it nobody does.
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

/// The number of a message, if somebody watches.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mark(Option<u64>);

/// A member sends a message, and `fate` is what becomes of it.
pub(crate) fn sent(fate: Fate, letter: impl FnOnce() -> Letter) -> Mark {
    Mark(with(|post| post.onlooker.sent(letter(), fate)))
}

impl Mark {
    /// The message goes out as a call to member `to`.
    pub(crate) fn call(self, to: u64, call: Call) {
        if let Some(number) = self.0 {
            with(|post| post.calls.insert((to, call), number));
        }
    }
}

impl Call {
    /// Member `to` has all of the call.
    pub(crate) fn arrived(self, to: u64) {
        with(|post| {
            if let Some(number) = post.calls.remove(&(to, self)) {
                post.onlooker.arrived(number);
            }
        });
    }
}

/// One stream of messages from one member to another: what arrives on it does so in order and without a gap.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Stream(Option<usize>);

impl Stream {
    /// The sender's end of a new one.
    pub(crate) fn open(from: u64, to: u64, connection: u8) -> Stream {
        Stream(with(|post| {
            post.streams.push(VecDeque::new());
            let stream = post.streams.len() - 1;
            post.newest.insert((from, to, connection), stream);
            stream
        }))
    }

    /// The receiver's end of the last one. A sender opens one after the other, and none before the receiver has answered it.
    pub(crate) fn newest(from: u64, to: u64, connection: u8) -> Stream {
        Stream(with(|post| post.newest.get(&(from, to, connection)).copied()).flatten())
    }

    /// The next message goes out on it.
    pub(crate) fn put(self, mark: Mark) {
        if let (Some(stream), Some(number)) = (self.0, mark.0) {
            with(|post| post.streams[stream].push_back(number));
        }
    }

    /// So many messages have come out of it. `arrived` says whether the member has taken them.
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
